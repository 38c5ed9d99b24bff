//! Cuts the network between the agents for a while.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::super::cut::{Cut, Shape};
use super::super::fleet::ip;
use super::resizing::EXTRA_MAX;
use super::{Fault, Scene};

#[derive(Debug)]
struct Cutting {
    until: Duration,
}

/// Cuts off one agent, one site or a random group, in both directions or in one; or cuts only the links from one agent
/// or one site to another site.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let (agents, layout) = (scene.fleet.plan.agents, scene.fleet.plan.features.layout);
    // Agents that are added during the cut are on a side too.
    let seats = 0..agents + EXTRA_MAX;
    let site =
        |of: usize| -> BTreeSet<usize> { seats.clone().filter(|s| layout.site(*s) == layout.site(of)).collect() };
    let one = scene.rng.below(agents as u32) as usize;
    let elsewhere: Vec<usize> = (0..agents).filter(|seat| layout.site(*seat) != layout.site(one)).collect();
    let other = scene.pick(&elsewhere).unwrap_or(one);
    let random = seats.clone().filter(|seat| *seat == one || *seat != other && scene.rng.below(2) == 0).collect();
    let small = if scene.rng.below(2) == 0 { [one].into() } else { site(one) };
    let (act, shape) = match scene.rng.below(6) {
        0 => ("split", Shape::Split(random)),
        1 => ("split", Shape::Split(small)),
        2 => ("one-way cut", Shape::Mute(small)),
        3 => ("one-way cut", Shape::Deaf(small)),
        _ => ("partial cut", Shape::Partial(small, site(other))),
    };
    let pairs = seats.clone().flat_map(|from| seats.clone().map(move |to| (from, to)));
    let links: Vec<_> =
        pairs.filter(|(from, to)| shape.drops(*from, *to)).map(|(from, to)| (ip(from), ip(to))).collect();
    let now = scene.record.now();
    scene.record.ledger.network.pause(now);
    scene.fleet.network.iter().try_for_each(|network| network.drop_only(&links))?;
    scene.record.act(act, format_args!("{shape:?}"));
    scene.record.cuts.push(Cut { shape, from: scene.record.now(), to: Duration::MAX });
    Ok(Some(Box::new(Cutting { until: scene.after(1_000, 35_000) })))
}

impl Fault for Cutting {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        let now = scene.record.now();
        if now < self.until && !scene.is_healing {
            return Ok(false);
        }
        if let Some(cut) = scene.record.cuts.last_mut() {
            cut.to = now;
        }
        scene.fleet.network.iter().try_for_each(|network| network.drop_only(&[]))?;
        let healed = scene.record.now();
        scene.record.ledger.network.resume(healed);
        scene.record.note(format_args!("the cut is healed"));
        Ok(true)
    }
}
