//! Plays the procedures of `docs/operations.md` as an operator would: rolling restarts, and changes of the voters.

use super::{Player, ProcessState};
use crate::node::Phase;
use crate::sim::check::{CheckedWorld, is_ready};
use crate::sim::swarm::script::build_options;
use crate::sim::{Build, HostId};
use crate::time::{Instant, Span};

/// An operator gives up waiting after this many probe intervals.
const PATIENCE_INTERVALS: u32 = 40;
/// An operator looks this often in a probe interval whether the wait is over.
const LOOKS_PER_INTERVAL: u32 = 10;

impl Player<'_> {
    /// Lets time pass until `holds` returns true. All later steps are delayed as much. Returns `None` if the operator has
    /// given up.
    fn wait_until(&mut self, holds: impl Fn(&CheckedWorld) -> bool) -> Option<()> {
        for _ in 0..PATIENCE_INTERVALS * LOOKS_PER_INTERVAL {
            if holds(&self.stage.world) {
                break;
            }
            self.wait(self.interval / LOOKS_PER_INTERVAL);
        }
        holds(&self.stage.world).then_some(())
    }

    fn wait(&mut self, span: Span) {
        self.delay = self.delay + span;
        self.run_to(self.stage.world.now().since(Instant::ZERO) + span);
    }

    /// Returns whether all hosts that should run have a node that is ready.
    fn are_all_ready(&self) -> bool {
        let mut running = self.hosts.values().filter(|host| host.state != ProcessState::Down);
        running.all(|host| self.stage.world.node(host.id).is_some_and(is_ready))
    }

    /// Lets a node leave, and waits until it has.
    fn stop(&mut self, number: u32) -> Option<HostId> {
        let host = self.host(number)?;
        self.leave(number)?;
        self.wait_until(|world| world.node(host).is_none_or(|node| node.phase() == Phase::Left));
        Some(host)
    }

    /// Waits until a new process is ready, and until it votes if it is a voter.
    fn await_start(&mut self, number: u32) -> Option<()> {
        let host = self.host(number)?;
        self.wait_until(|world| world.node(host).is_some_and(is_ready))?;
        if let Some((_, ttl)) = self.features.fence.filter(|_| self.voters.contains(&number)) {
            self.wait(ttl * 2);
        }
        Some(())
    }

    pub(super) fn roll(&mut self, number: u32, upgrades: bool) -> Option<()> {
        self.are_all_ready().then_some(())?;
        let host = self.stop(number)?;
        if upgrades {
            let build = Build::default().with_loops(self.features.build_of(number).loops());
            self.stage.world.install(host, build);
            self.script.push_command(&format!("install n{number}{}", build_options(build)));
        }
        self.restart(number, None)?;
        self.await_start(number);
        Some(())
    }

    pub(super) fn add_voter(&mut self, number: u32) -> Option<()> {
        self.start(number, number);
        self.await_start(number)
    }

    pub(super) fn remove_voter(&mut self, number: u32) -> Option<()> {
        self.roll(number, false)
    }
}
