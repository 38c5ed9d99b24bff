//! Adds, removes and replaces members and voters one at a time, as `docs/changes.md` says. The number of voters is
//! raised after a new voter has its seat, and lowered before one leaves. New agents have new names.

use std::collections::VecDeque;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::super::features::Feature;
use super::super::fleet::{FIRST, Stop, VOTERS_MIN};
use super::{Fault, Scene};

/// The most agents beyond the planned number.
pub const EXTRA_MAX: usize = 2;

/// The steps of a change that are still to be done.
#[derive(Debug)]
struct Resizing(VecDeque<Step>);

#[derive(Clone, Copy, Debug)]
enum Step {
    /// An agent starts at this seat. The flag says whether it votes.
    Add(usize, bool),
    /// The agent at this seat leaves for good.
    Remove(usize),
    /// All agents reload a file with this number of voters.
    Declare(usize),
    /// Waits until all running agents with fences have the declared number, and count this many voters.
    AwaitVoters(usize),
    /// Waits until they have the declared number.
    AwaitReloads,
}

/// Chooses a change.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let (adds, kind) = (scene.rng.below(2) == 0, scene.rng.below(3));
    let leaver = |scene: &mut Scene<'_, '_>, is_voter: bool| {
        let agents = &scene.fleet.agents;
        let fits = |seat| seat != FIRST && agents[&seat].is_voter == is_voter;
        scene.pick(&scene.seats(fits)).map(Step::Remove)
    };
    let (old_voter, old_member) = (leaver(scene, true), leaver(scene, false));
    let fleet = &*scene.fleet;
    let (extra, voters) = (fleet.agents.len() - fleet.plan.agents, fleet.voters);
    let free = (0..fleet.agents.len()).find(|seat| !fleet.agents.contains_key(seat)).unwrap_or(fleet.agents.len());
    let add_voter = [Step::Add(free, true), Step::AwaitVoters(voters + 1)];
    let shrinks = extra == EXTRA_MAX || extra > 0 && !adds;
    let steps = match old_voter.filter(|_| fleet.plan.features.has(Feature::Fences)) {
        Some(remove) if shrinks && voters > VOTERS_MIN => {
            vec![Step::Declare(voters - 1), Step::AwaitReloads, remove, Step::AwaitVoters(voters - 1)]
        }
        _ if shrinks => old_member.into_iter().collect(),
        Some(_) if kind == 0 => [add_voter, [Step::Declare(voters + 1), Step::AwaitReloads]].concat(),
        Some(remove) if kind == 1 => [add_voter, [remove, Step::AwaitVoters(voters)]].concat(),
        Some(_) | None => vec![Step::Add(free, false)],
    };
    scene.record.note(format_args!("resizing: {steps:?}"));
    Ok(Some(Box::new(Resizing(steps.into()))))
}

impl Fault for Resizing {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        let is_done = match self.0.front().copied() {
            None => true,
            Some(Step::Add(seat, is_voter)) => {
                scene.record.act(if is_voter { "add a voter" } else { "add a member" }, format_args!("seat {seat}"));
                scene.fleet.add(seat, is_voter, scene.record).map(|()| true)?
            }
            Some(Step::Remove(seat)) => remove(seat, scene)?,
            Some(Step::Declare(voters)) => {
                scene.record.act("declare voters", voters);
                scene.fleet.declare_voters(voters).map(|()| true)?
            }
            Some(Step::AwaitVoters(known)) => all_count(Some(known), scene)?,
            Some(Step::AwaitReloads) => all_count(None, scene)?,
        };
        if is_done {
            self.0.pop_front();
        }
        Ok(self.0.is_empty())
    }
}

/// Makes an agent leave for good. Returns whether it has ended.
fn remove(seat: usize, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
    let agent = &scene.fleet.agents[&seat];
    let (name, act) = (agent.name.clone(), if agent.is_voter { "remove a voter" } else { "remove a member" });
    // Only an agent that is a member and reaches the others can tell them that it leaves.
    let is_whole = scene.record.cuts.last().is_none_or(|cut| cut.to != Duration::MAX);
    if is_whole && scene.fleet.info(seat)?.is_some_and(|info| info["phase"] == "joined") {
        scene.fleet.stop(seat, Stop::Leave, Duration::MAX, scene.record)?;
    }
    let has_ended = scene.fleet.retire(seat);
    if has_ended {
        scene.record.act(act, name);
    }
    Ok(has_ended)
}

/// Whether all running members have the declared number of voters, and count `known` voters if that is
/// given. Agents that are not running read the number when they run again.
fn all_count(known: Option<usize>, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
    for seat in scene.seats(|_| true) {
        let Some(info) = scene.fleet.info(seat)?.filter(|info| info["phase"] == "joined") else { continue };
        if info["voters"]["declared"] != scene.fleet.voters
            || known.is_some_and(|known| info["voters"]["known"] != known)
        {
            return Ok(false);
        }
    }
    Ok(true)
}
