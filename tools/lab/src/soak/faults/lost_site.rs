//! Makes all agents of a site crash at once. They return later; before that, an operator may remove them.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::super::fleet::{FIRST, Stop};
use super::{Fault, Scene};

/// The agents return this long after their removal.
const BACK_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct LostSite {
    /// The time shortly before the agents return, and whether they are removed then.
    at: Duration,
    removes: bool,
    zone: Option<String>,
    names: Vec<String>,
}

/// Crashes a random site, but not that of the first agent.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let layout = scene.fleet.plan.features.layout;
    let Some(one) = scene.pick(&scene.seats(|seat| layout.site(seat) != layout.site(FIRST))) else { return Ok(None) };
    let (site, at) = (layout.site(one), scene.after(15_000, 45_000));
    let seats = scene.seats(|seat| layout.site(seat) == site);
    scene.record.act("lost site", format_args!("seats {seats:?}"));
    for seat in &seats {
        scene.fleet.stop(*seat, Stop::Crash, at + BACK_AFTER, scene.record)?;
    }
    let names = seats.iter().map(|seat| scene.fleet.agents[seat].name.clone()).collect();
    Ok(Some(Box::new(LostSite { at, removes: scene.rng.below(2) == 0, zone: layout.zone(site), names })))
}

impl Fault for LostSite {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        if scene.is_healing || scene.record.now() < self.at {
            return Ok(scene.is_healing);
        }
        let layout = scene.fleet.plan.features.layout;
        let is_back = |seat: &usize| self.zone.is_some() && layout.zone(layout.site(*seat)) == self.zone;
        // An agent may have been added to the zone meanwhile.
        if !self.removes || scene.fleet.running().iter().any(is_back) {
            return Ok(true);
        }
        let commands = match &self.zone {
            Some(zone) => vec![vec!["remove", "--zone", zone]],
            None => self.names.iter().map(|name| vec!["remove", name]).collect(),
        };
        for command in commands {
            match scene.fleet.client(FIRST, &command) {
                Ok(_) => scene.record.act("remove", command[1..].join(" ")),
                Err(message) => scene.record.refuse("remove", &message),
            }
        }
        Ok(true)
    }
}
