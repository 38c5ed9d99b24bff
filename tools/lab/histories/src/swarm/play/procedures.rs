//! Plays the procedures of `docs/changes.md` as an operator would: rolling restarts, changes of tags and
//! voters, and the merging of clusters.

use bruit::{Handover, Node, Phase, Span};
use bruit_sim::{Death, HostId};

use super::{PlannedHost, Player, ProcessState, names};
use crate::check::{CheckedWorld, Promises};
use crate::swarm::script::words::time;
use crate::swarm::{Chore, Load};

/// An operator gives up waiting after this many probe intervals.
const PATIENCE_INTERVALS: u32 = 40;
/// An operator looks this often in a probe interval whether the wait is over.
const LOOKS_PER_INTERVAL: u32 = 10;
/// The least time that a node gets to hand its keys over.
const HANDOVER_WITHIN: Span = Span::secs(2);

impl Player<'_> {
    /// Lets time pass until `holds` returns true. All later steps are delayed as much. Returns `None` if the operator has
    /// given up.
    pub(super) fn wait_until(&mut self, holds: impl Fn(&CheckedWorld) -> bool) -> Option<()> {
        for _ in 0..PATIENCE_INTERVALS * LOOKS_PER_INTERVAL {
            if holds(self.world()) {
                break;
            }
            self.wait(self.interval / LOOKS_PER_INTERVAL);
        }
        holds(self.world()).then_some(())
    }

    pub(super) fn wait(&mut self, span: Span) {
        self.try_other_keys();
        self.delay = self.delay + span;
        self.script.run_to(self.world().now() + span);
    }

    /// Returns whether all hosts that should run have a node that is ready.
    fn are_all_ready(&self) -> bool {
        let mut running = self.hosts.values().filter(|host| host.state != ProcessState::Down);
        running.all(|host| self.world().node(host.id).is_some_and(Node::is_ready))
    }

    /// Stops a node as the agent does: it hands its keys over, and leaves.
    fn stop(&mut self, number: u32) -> Option<HostId> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        // Two probe intervals are over ten round trips between zones, which is what the manual advises.
        let within = HANDOVER_WITHIN.max(self.interval * 2);
        self.run(&format!("hand-over n{number} {}", time(within)));
        self.wait_until(|world| world.node(host).and_then(Node::handover) != Some(Handover::Running));
        self.leave(number)?;
        self.wait_until(|world| world.node(host).is_none_or(|node| node.phase() == Phase::Left));
        Some(host)
    }

    /// Waits until a new process is ready, and until it votes if it is a voter.
    fn await_start(&mut self, number: u32) -> Option<()> {
        let host = self.host(number)?;
        self.wait_until(|world| world.node(host).is_some_and(Node::is_ready))?;
        if let Some((_, ttl)) = self.features.fence.filter(|_| self.voters.contains(&number)) {
            self.wait(ttl * 2);
        }
        Some(())
    }

    pub(super) fn roll(&mut self, number: u32) -> Option<()> {
        self.are_all_ready().then_some(())?;
        self.stop(number)?;
        self.restart(number, None)?;
        self.await_start(number);
        Some(())
    }

    pub(super) fn run_job(&mut self, number: u32, death: Option<Death>) -> Option<()> {
        if self.hosts.contains_key(&number) {
            self.restart(number, None)?;
        } else {
            self.start(number, number);
        }
        self.await_start(number);
        self.add_traffic(number, Load::Churn(Chore::Job), self.interval, 1);
        self.wait(self.interval / LOOKS_PER_INTERVAL);
        match death {
            Some(death) => self.crash(number, death),
            None => self.stop(number).map(drop),
        }
    }

    pub(super) fn remove_missing(&mut self, by: u32) -> Option<()> {
        self.world().node(self.host(by)?)?.stranded()?;
        self.run_if_up(by, "remove-missing", "")
    }

    /// Forces new seats if the members have come together after the last fault, and their seats are lost.
    pub(super) fn repair_seats(&mut self) {
        let are_held = |world: &CheckedWorld| {
            let nodes = || world.running().map(|(_, node)| node);
            nodes().all(|node| node.phase() == Phase::Joined) && !Promises::are_seats_lost(nodes())
        };
        if self.features.fence.is_none() || self.wait_until(are_held).is_some() {
            return;
        }
        if Promises::are_seats_lost(self.world().running().map(|(_, node)| node)) {
            let numbers: Vec<u32> = self.hosts.keys().copied().collect();
            if numbers.into_iter().any(|by| self.run_if_up(by, "force-voters-gone", "").is_some()) {
                self.count("act", "force_voters_gone");
            }
        }
    }

    pub(super) fn found(&mut self, number: u32) -> Option<()> {
        self.apart.insert(number);
        self.start(number, number);
        self.separate(&[number])
    }

    pub(super) fn meet(&mut self, number: u32) -> Option<()> {
        self.host_if(number, &[ProcessState::Up, ProcessState::Down])?;
        self.apart.remove(&number).then_some(())?;
        // A process that is down gets the seeds with its next start.
        self.host_if(number, &[ProcessState::Up])?;
        let seeds = self.seeds(number);
        self.used_as_seeds.extend(&seeds);
        self.run_at(number, "join", &names(&seeds))
    }

    /// Returns whether the manual allows a change of the voters: all of them run, and all agents can reload their
    /// configuration.
    fn may_change_voters(&self) -> bool {
        let may_reload = |(number, host): (&u32, &PlannedHost)| match host.state {
            ProcessState::Up => self.world().node(host.id).is_some(),
            ProcessState::Hindered => false,
            ProcessState::Down => !self.voters.contains(number),
        };
        self.features.fence.is_some() && self.are_all_ready() && self.hosts.iter().all(may_reload)
    }

    fn declare_voters(&mut self, count: u32) {
        self.declared_voters = count;
        self.run(&format!("voters {count}"));
    }

    pub(super) fn add_voter(&mut self, number: u32) -> Option<()> {
        self.may_change_voters().then_some(())?;
        self.voters.insert(number);
        self.start(number, number);
        self.await_start(number);
        self.declare_voters(self.voters.len() as u32);
        Some(())
    }

    pub(super) fn remove_voter(&mut self, number: u32) -> Option<()> {
        let (_, ttl) = self.features.fence?;
        (self.may_change_voters() && self.voters.len() > 2 && self.voters.remove(&number)).then_some(())?;
        self.declare_voters(self.voters.len() as u32);
        self.retired.insert(number);
        self.stop(number);
        self.wait(ttl * 2);
        Some(())
    }
}
