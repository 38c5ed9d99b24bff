//! Restarts all agents one after the other, as `docs/changes.md` says: each must answer `/readyz` with 200 before the
//! next one ends, and a voter must have run for 1.25 times `fence_ttl`.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::super::fleet::{FENCE_TTL, SEEDS};
use super::{Fault, Scene, http};

#[derive(Debug)]
struct RollingRestart {
    /// The number of seeds that the agents have.
    seeds: usize,
    seat: usize,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Restart { at: Duration },
    AwaitReadiness,
}

/// Begins with the first agent, which is the only seed or one of several.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let seeds = [1, SEEDS][scene.rng.below(2) as usize];
    scene.record.act("rolling restart", format_args!("with {seeds} seeds"));
    Ok(Some(Box::new(RollingRestart { seeds, seat: 0, stage: Stage::Restart { at: Duration::ZERO } })))
}

impl Fault for RollingRestart {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        let Some((&seat, agent)) = scene.fleet.agents.range(self.seat..).next() else { return Ok(true) };
        let (now, pause) = (scene.record.now(), if agent.is_voter { FENCE_TTL * 5 / 4 } else { Duration::ZERO });
        match self.stage {
            Stage::Restart { .. } if scene.is_healing => return Ok(true),
            Stage::Restart { at } if at <= now && scene.fleet.process(seat).is_some() => {
                scene.record.count("restart");
                scene.fleet.restart(seat, self.seeds, scene.record)?;
                (self.seat, self.stage) = (seat, Stage::AwaitReadiness);
            }
            Stage::AwaitReadiness if is_ready(scene, seat)? => {
                (self.seat, self.stage) = (seat + 1, Stage::Restart { at: now + pause });
            }
            Stage::Restart { .. } | Stage::AwaitReadiness => {}
        }
        Ok(false)
    }
}

/// Whether an agent runs and is ready. An agent of a version without HTTP is ready when it has joined.
fn is_ready(scene: &mut Scene<'_, '_>, seat: usize) -> Result<bool, Failure> {
    let Some(addr) = scene.fleet.process(seat).and_then(|process| process.http) else {
        return Ok(scene.fleet.info(seat)?.is_some_and(|info| info["phase"] == "joined"));
    };
    Ok(http::get(scene.fleet, addr, "/readyz").is_ok_and(|(status, _)| status == 200))
}
