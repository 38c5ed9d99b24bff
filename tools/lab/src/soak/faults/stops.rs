//! Makes single agents crash, pause or leave for a while.

use bruit_agent::terminal::failure::Failure;

use super::super::fleet::{FIRST, Stop};
use super::{Fault, Scene};

/// Stops one random agent, but never the first one. Does nothing if that agent is not running, or if at least a third
/// of all agents are not.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let seat = scene.pick(&scene.seats(|seat| seat != FIRST));
    let back = scene.after(500, 20_500);
    let (act, how) =
        [("crash", Stop::Crash), ("pause", Stop::Pause), ("leave", Stop::Leave)][scene.rng.below(3) as usize];
    let running = scene.fleet.running();
    if let Some(seat) = seat.filter(|seat| running.contains(seat) && running.len() * 3 > scene.fleet.agents.len() * 2) {
        scene.record.count(act);
        scene.fleet.stop(seat, how, back, scene.record)?;
    }
    Ok(None)
}
