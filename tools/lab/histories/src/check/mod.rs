//! Checks a simulated cluster (a [`World`]) against rules. Some rules always hold. Others hold only in a *quiet* world,
//! in which all faults are repaired and all updates have spread.
//!
//! [`Checks`] is an [`Observer`] that checks the rules that always hold, while a test runs. [`disquiet`] and
//! [`Checks::missing`] check the present state of a world against the rules for quiet worlds. [`Quiet`] computes how
//! long a world may take to become quiet after the last fault. Most rules have a file of their own. A
//! [`Stage`](crate::swarm::Stage) also checks each [`Promise`], which holds only under certain conditions.
//!
//! ```
//! use bruit_histories::check::{Checks, Quiet, disquiet};
//! use bruit_sim::{Bounds, Spec, World};
//! use bruit::{Config, Params};
//!
//! let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
//! let mut world = World::watched(7, Bounds::default(), Checks::default());
//! let specs = ["a", "b", "c"].map(|name| Spec::new(name, params.clone()));
//! world.form(&specs).expect("good specs");
//! // Here the test causes its faults.
//! let within = Quiet::of(&params, 3, 0).total();
//! assert!(world.run_until(within, |w| disquiet(w).is_empty()).is_some());
//! assert!(world.observer.found().is_empty(), "{:?}", world.observer.found());
//! ```

mod agreement;
mod allocation;
mod budget;
mod capacity;
mod census;
mod coverage;
mod disturbance;
mod exactly_once;
mod excuses;
mod false_death;
mod folders;
mod mirrors;
mod missed_death;
mod opener;
pub(crate) mod oracle;
mod own_record;
mod precedence;
mod promises;
pub(crate) mod questions;
mod quiet;
mod raised;
mod replicas;
mod room;
mod silence;
mod stranger;
#[cfg(test)]
mod tests;
pub(crate) mod views;
mod watchers;

pub use coverage::Coverage;
pub use excuses::Excuse;
pub(crate) use excuses::Judgements;
pub(crate) use promises::Promises;
pub use promises::{CheckedWorld, Promise};
pub use quiet::Quiet;
pub(crate) use room::unfolded;
pub(crate) use watchers::judge_watchers;
pub use watchers::unwatched;

use core::fmt;
use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Event, Instant, MemberView, Node, Notice, Phase, Span};
use bruit_sim::{Build, FolderEvent, HostId, Observer, Passing, World, Written};

use allocation::Allocation;
use budget::Budget;
use census::Census;
use disturbance::Disturbance;
use exactly_once::ExactlyOnce;
use mirrors::Mirrors;
use opener::Opener;
use oracle::Oracle;
use own_record::OwnRecord;
use precedence::Precedence;
use promises::Happening;
use raised::Raised;
use replicas::Replicas;
use stranger::Stranger;

/// The maximum number of violations that [`Checks`] keeps. Later ones are often consequences of the first.
const VIOLATIONS_MAX: usize = 32;

/// The rules against which a simulated cluster is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Check {
    /// A node's record of itself changes only if the node itself changes it.
    OwnRecord,
    /// No member list contains a higher incarnation of a process than the process itself has taken.
    Raised,
    /// A node never replaces its record of a member by an older one.
    Precedence,
    /// A node that has left the cluster has no timers, so it does nothing by itself.
    Silence,
    /// No table of a node holds more than the node's limits allow, and a full store recovers its room.
    Capacity,
    /// No datagram is longer than the sender's parameters allow.
    DatagramSize,
    /// No node exceeds its limits on datagrams and bytes per second. Probes, answers to probes, the messages of
    /// fences, and messages in which a node announces that it leaves do not count.
    Budget,
    /// No node answers a stranger with more bytes than the stranger has sent. Otherwise a forged sender address
    /// could be used to flood a host. A stranger is a sender that is not at the address of a member, and has not
    /// proven that it knows the receiver's boot id.
    Stranger,
    /// No node allocates memory after its start.
    Allocation,
    /// No subscriber receives a rumor twice, changed or in the wrong order, or receives a wrong report that a rumor
    /// is lost.
    ExactlyOnce,
    /// Once all faults are repaired and all updates have spread, each subscriber has received each rumor, or a
    /// report that it is lost.
    MissingRumor,
    /// Once all faults are repaired and all updates have spread, all members hold exactly the keys and values that
    /// were written. At no time does a write of a shared key count twice, or is one dropped without need.
    Replicas,
    /// Once all faults are repaired and all updates have spread, no member considers a living member dead.
    FalseDeath,
    /// Once all faults are repaired and all updates have spread, no member considers a dead or departed process
    /// alive.
    MissedDeath,
    /// Once all faults are repaired and all updates have spread, all members agree on the member list, the rumors
    /// and the replicated state.
    Agreement,
    /// No assertion fails in a node or in the simulator.
    Panicked,
}

impl Check {
    /// Returns the name under which the rule is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::OwnRecord => "own_record",
            Self::Raised => "raised_by_another",
            Self::Precedence => "precedence",
            Self::Silence => "silence",
            Self::Capacity => "capacity",
            Self::DatagramSize => "datagram_size",
            Self::Budget => "budget",
            Self::Stranger => "stranger",
            Self::Allocation => "allocation",
            Self::ExactlyOnce => "exactly_once",
            Self::MissingRumor => "missing_rumor",
            Self::Replicas => "replicas",
            Self::FalseDeath => "false_death",
            Self::MissedDeath => "missed_death",
            Self::Agreement => "agreement",
            Self::Panicked => "panicked",
        }
    }
}

/// A case in which a rule was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule that was broken.
    pub check: Check,
    /// The virtual time at which the violation was found.
    pub at: Instant,
    /// The host whose node broke the rule; `None` if an assertion failed.
    pub host: Option<HostId>,
    /// A description of what is wrong.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.at.as_nanos() / 1_000_000;
        write!(f, "{} at {}.{:03} s", self.check.name(), millis / 1_000, millis % 1_000)?;
        self.host.map_or(Ok(()), |host| write!(f, ", host {}", host.index()))?;
        write!(f, ": {}", self.what)
    }
}

/// An observer that checks all nodes after each step of the simulation, and collects the violations.
#[derive(Debug, Default)]
pub struct Checks {
    own_record: OwnRecord,
    raised: Raised,
    precedence: Precedence,
    budget: Budget,
    stranger: Stranger,
    opener: Opener,
    /// The buffer into which sealed datagrams are decrypted.
    room: Vec<u8>,
    exactly_once: ExactlyOnce,
    replicas: Replicas,
    oracle: Oracle,
    mirrors: Mirrors,
    allocation: Option<Allocation>,
    found: Vec<Violation>,
    /// The judgements of the rules that are checked while time passes.
    pub(crate) judgements: Judgements,
    /// The changes since the promises were last checked. `None` if nobody checks them.
    happenings: Option<Vec<(HostId, Happening)>>,
    /// The hosts whose present node has not been ready yet.
    unready: BTreeSet<HostId>,
    /// The processes that have left the cluster, and whether each has first tried to hand its keys over.
    left: BTreeMap<BootId, bool>,
    /// How often an operator has removed members.
    removals: u32,
}

impl Checks {
    /// Returns whether a second cluster was founded.
    pub(crate) fn has_second_founder(&self) -> bool {
        self.oracle.has_second_founder()
    }

    /// Notes that a node has told its program that a member holds no fence.
    pub(crate) fn note_release(&mut self, host: HostId, member: bruit::NodeId) {
        self.note(host, Happening::Released(member));
    }

    /// Creates checks that include the rule [`Check::Allocation`]. `count` must return how many allocations this thread
    /// has made so far. A test gets this number from a counting allocator.
    #[must_use]
    pub fn counting(count: fn() -> u64) -> Self {
        Self { allocation: Some(Allocation::new(count)), ..Self::default() }
    }

    /// Enables stricter rules for rumors. They hold only if no process is ever cut off, paused or slow.
    #[must_use]
    pub fn undisturbed(mut self) -> Self {
        self.exactly_once.undisturbed();
        self
    }

    /// Returns the first 32 violations, in the order in which they were found.
    #[must_use]
    pub fn found(&self) -> &[Violation] {
        &self.found
    }

    /// Returns a violation for each process that lacks a rumor or a key now, or holds a wrong value. Once all faults
    /// are repaired and all updates have spread, the result must be empty.
    #[must_use]
    pub fn missing<O: Observer>(&self, world: &World<O>) -> Vec<Violation> {
        self.judge_missing(world, &mut Judgements::default())
    }

    /// Does the same as [`Checks::missing`], and counts the judgements.
    pub(crate) fn judge_missing<O: Observer>(&self, world: &World<O>, judgements: &mut Judgements) -> Vec<Violation> {
        let found: [(Check, Found); 3] = [
            (Check::MissingRumor, self.exactly_once.missing(world, judgements)),
            (Check::Replicas, self.replicas.wrong(world, &self.oracle, judgements)),
            (Check::Replicas, self.mirrors.wrong(world)),
        ];
        violations(found, world.now())
    }

    /// Notes that a survey has confirmed that the last write of a shared key at `writer` is on the disk of `host`.
    pub(crate) fn note_stored(&mut self, writer: HostId, host: HostId) {
        self.oracle.stored(writer, host);
    }

    /// Adds a violation that the caller has found, if there is still room for it.
    pub(crate) fn add(&mut self, violation: Violation) {
        if self.found.len() < VIOLATIONS_MAX {
            self.found.push(violation);
        }
    }

    /// Notes that a host belongs to another cluster, so that it is no accident if it stays apart.
    pub(crate) fn note_foreign(&mut self, at: Instant, host: HostId) {
        self.oracle.ignore(at, host);
    }

    fn note_disturbance(&mut self, disturbance: Disturbance) {
        self.exactly_once.disturbance = disturbance;
        self.oracle.note_disturbance(disturbance);
    }

    fn note(&mut self, host: HostId, happening: Happening) {
        if let Some(happenings) = &mut self.happenings {
            happenings.push((host, happening));
        }
    }

    /// Adds a violation if a check has returned an error message, and if there is still room for it.
    fn report(&mut self, check: Check, at: Instant, host: HostId, what: Option<String>) {
        if let Some(what) = what {
            self.add(Violation { check, at, host: Some(host), what });
        }
    }
}

impl Observer for Checks {
    const CHANGES: bool = true;

    fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        self.own_record.started(host, &node.me());
        self.raised.started(node.me().boot);
        self.precedence.started(host);
        self.budget.started(at, host, node.params());
        self.stranger.started(host);
        self.opener.learn(node);
        self.exactly_once.started(at, host, node);
        self.oracle.started(at, host, node);
        self.mirrors.forget(host);
        self.unready.insert(host);
    }

    fn equipped(&mut self, host: HostId, build: Build) {
        self.budget.share_among_loops(host, build.loops());
        self.exactly_once.set_loops(host, build.loops());
    }

    fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent) {
        self.oracle.folder(at, host, event);
        self.note(host, Happening::Folder(event));
    }

    fn clock_rate_changed(&mut self, host: HostId, gains_ppm: i32) {
        self.budget.clock_rate_changed(host, gains_ppm);
        self.exactly_once.clock_rate_changed(host, gains_ppm);
    }

    fn noticed(&mut self, at: Instant, host: HostId, notice: &Notice) {
        if let Notice::Released(member) = notice {
            self.note(host, Happening::Released(member.id));
        } else if let Notice::Fence { .. } = notice {
            self.note(host, Happening::FenceChanged);
        } else if let Notice::WriteDropped { key, writer } = notice {
            self.note(host, Happening::Dropped(*key));
            self.replicas.dropped(key.as_bytes(), *writer);
            let needless = self.oracle.dropped(at, host, key.as_bytes(), *writer, &mut self.judgements);
            self.report(Check::Replicas, at, host, needless);
        } else if let Notice::MoreWritesDropped { .. } = notice {
            let needless = self.oracle.dropped_unnamed(at, host, &mut self.judgements);
            self.report(Check::Replicas, at, host, needless);
        }
    }

    fn loop_stepped(&mut self, at: Instant, host: HostId, index: u8, node: &Node) {
        let wrong = self.exactly_once.stepped(at, host, index, node, &mut self.judgements);
        self.report(Check::ExactlyOnce, at, host, wrong);
    }

    fn profile_changed(&mut self, _at: Instant, host: HostId, node: &Node) {
        self.own_record.profile_changed(host, &node.me());
    }

    fn removed(&mut self) {
        self.oracle.removed();
        self.removals += 1;
    }

    fn rekeyed(&mut self, _host: HostId, node: &Node) {
        self.opener.learn(node);
    }

    fn crashed(&mut self, at: Instant, host: HostId, node: &Node) {
        self.oracle.crashed(at, host, node);
        self.exactly_once.crashed(node);
    }

    fn event(&mut self, _at: Instant, host: HostId, event: &Event) {
        self.exactly_once.event(host, event);
        self.mirrors.event(host, event);
        if let Event::Up(member) = event {
            self.note(host, Happening::Up(*member));
        } else if let Event::Failed(member) = event {
            self.note(host, Happening::Failed(*member));
        } else if let Event::Forgotten(member) = event {
            self.precedence.forgotten(host, member.id);
        } else if let Event::Joined { .. } = event {
            self.note(host, Happening::Joined);
        } else if let Event::NameConflict { theirs, kept: false, .. } = event {
            self.note(host, Happening::NameLost(*theirs));
        } else if let Event::RumorsLost { .. } = event {
            self.note(host, Happening::LossReported);
        }
    }

    fn received(&mut self, _at: Instant, host: HostId, from: SocketAddr, bytes: &[u8]) {
        let body = self.opener.body(bytes, &mut self.room).unwrap_or_default();
        self.stranger.received(host, from, bytes, body);
    }

    fn sent(&mut self, passing: &Passing<'_>) {
        let (at, host) = (passing.at, passing.from);
        let too_long = self.budget.too_long(passing);
        self.report(Check::DatagramSize, at, host, too_long);
        // A datagram that cannot be opened has no section that would exempt it from the budget.
        let body = self.opener.body(passing.bytes, &mut self.room).unwrap_or_default();
        let (overspent, page_without_cookie) = (self.budget.sent(passing, body), self.stranger.sent(passing, body));
        self.report(Check::Budget, at, host, overspent);
        self.report(Check::Stranger, at, host, page_without_cookie);
    }

    fn writing(&mut self, at: Instant, host: HostId, node: &Node, what: &Written<'_>) {
        self.replicas.writing(at, node, what);
        match what {
            Written::Own(_) => self.oracle.forget_request(),
            Written::Shared(write) => self.oracle.writing(at, host, node, write),
        }
    }

    fn expiring(&mut self, ttl: Span) {
        self.oracle.expiring(ttl);
    }

    fn wrote(&mut self, at: Instant, host: HostId, node: &Node) {
        self.replicas.wrote(node);
        let impossible = self.oracle.wrote(host, node, &mut self.judgements);
        self.report(Check::Replicas, at, host, impossible);
    }

    fn changed(&mut self, at: Instant, host: HostId, slot: u32, member: Option<&MemberView<'_>>) {
        let raised = member.and_then(|member| self.raised.changed(member));
        self.report(Check::Raised, at, host, raised);
        let older = self.precedence.changed(host, slot, member);
        self.report(Check::Precedence, at, host, older);
    }

    fn stepped(&mut self, at: Instant, host: HostId, node: &Node) {
        let own = self.own_record.stepped(host, &node.me(), node.phase());
        self.report(Check::OwnRecord, at, host, own);
        self.report(Check::Silence, at, host, silence::broken(node.phase(), node.poll_timeout()));
        self.report(Check::Capacity, at, host, capacity::exceeded(&node.usage()));
        let wrong = self.exactly_once.stepped(at, host, 0, node, &mut self.judgements);
        self.report(Check::ExactlyOnce, at, host, wrong);
        if self.unready.contains(&host) && node.is_ready() {
            self.unready.remove(&host);
            self.note(host, Happening::Ready);
        }
        if node.phase() == Phase::Left {
            self.left.entry(node.me().boot).or_insert(node.handover().is_some());
        }
        self.replicas.stepped(at, node);
        self.mirrors.stepped(host, node);
        let impossible = self.oracle.stepped(at, host, node, &mut self.judgements);
        self.report(Check::Replicas, at, host, impossible);
        let too_long_answer = self.stranger.stepped(host, node, &self.opener);
        self.report(Check::Stranger, at, host, too_long_answer);
    }

    fn calling(&mut self) {
        self.allocation.iter_mut().for_each(Allocation::calling);
    }

    fn called(&mut self, at: Instant, host: HostId) {
        let made = self.allocation.as_ref().and_then(Allocation::called);
        self.report(Check::Allocation, at, host, made);
    }
}

/// Checks the present state of a world against the rules that hold once all faults are repaired and all updates have
/// spread. Leaves out the rules for rumors and keys, which [`Checks::missing`] checks. Returns a violation for each
/// living member that is considered dead, for each dead or departed one that is considered alive, and for each member
/// that disagrees with others. The cost is quadratic in the number of nodes.
#[must_use]
pub fn disquiet<O: Observer>(world: &World<O>) -> Vec<Violation> {
    judge_agreement(world, &mut Judgements::default())
}

/// Does the same as [`disquiet`], and counts the judgements.
pub(crate) fn judge_agreement<O: Observer>(world: &World<O>, judgements: &mut Judgements) -> Vec<Violation> {
    violations_in(&Census::take(world), world.now(), judgements)
}

/// The violations of one rule, each with the host that broke it and a description.
type Found = Vec<(HostId, String)>;

/// Returns the violations of the rules that are checked with a snapshot of the cluster.
fn violations_in(census: &Census, at: Instant, judgements: &mut Judgements) -> Vec<Violation> {
    let found: [(Check, Found); 3] = [
        (Check::FalseDeath, false_death::found(census)),
        (Check::MissedDeath, missed_death::found(census)),
        (Check::Agreement, agreement::found(census, judgements)),
    ];
    violations(found, at)
}

fn violations(found: impl IntoIterator<Item = (Check, Found)>, at: Instant) -> Vec<Violation> {
    let of = |(check, found): (Check, Found)| {
        found.into_iter().map(move |(host, what)| Violation { check, at, host: Some(host), what })
    };
    found.into_iter().flat_map(of).collect()
}
