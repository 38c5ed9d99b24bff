//! Checks the promises that hold only under certain conditions, such as "a crash is noticed in time if the network has
//! no faults". So these checks see the whole world, and not only the nodes. `conditions` records what has happened to
//! the network and the processes, and the other files derive from it what must be true.

mod conditions;
mod fences;
mod keys;
mod members;
mod names;
mod seats;
mod sides;

use core::fmt;
use core::net::SocketAddr;

use bruit::internals::ParamsFields;
use bruit::{BootId, Instant, Key, MemberRef, Span};
use bruit_sim::{FolderEvent, HostId, World};

use super::disturbance::Disturbance;
use super::{Check, Checks, Excuse, Judgements, Violation};
use crate::check::Coverage;
use conditions::Conditions;
use fences::Fences;
use keys::Keys;
use names::Names;
use sides::Sides;

/// A world whose nodes are checked, and whose counters are summed.
pub type CheckedWorld = World<(Checks, Coverage)>;

macro_rules! promises {
    ($($(#[$doc:meta])* $variant:ident = $name:literal as $check:ident,)*) => {
        /// The promises that hold under certain conditions. Each is a special case of a [`Check`], under which its
        /// violations are reported; [`Violation::promise`] tells them apart.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Promise { $($(#[$doc])* $variant,)* }

        impl Promise {
            /// All promises.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the name under which the promise is counted and printed.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the rule of which this promise is a special case.
            #[must_use]
            pub const fn check(self) -> Check {
                match self { $(Self::$variant => Check::$check,)* }
            }
        }
    };
}

promises! {
    /// A node that becomes ready holds the shared keys that all members held when it started.
    ReadyHoldsState = "ready_holds_state" as Replicas,
    /// All members become ready while the network has no faults, and their stores have room.
    BecomesReady = "becomes_ready" as Replicas,
    /// A shared key reaches all members, and stays while any process that has held it runs, or has handed it over.
    KeysSurvive = "keys_survive" as Replicas,
    /// No member takes a node of another cluster for a member of its own.
    ClustersApart = "clusters_apart" as Agreement,
    /// No member declares another one dead because the route of a third one is bad.
    BadRoute = "bad_route" as FalseDeath,
    /// All members notice a crash in time, in every mixture of zones.
    CrashNoticed = "crash_noticed" as MissedDeath,
    /// Members with a quota of a tenth or more notice a crash in time, and declare no other member dead.
    UnderQuotas = "under_quotas" as MissedDeath,
    /// The members of a zone that is lost or cut off are soon not up any more.
    LostZone = "lost_zone" as MissedDeath,
    /// Two members have valid fences only if they have recently reached the same voter.
    OneFence = "one_fence" as Agreement,
    /// No member is released while its fence is valid.
    Released = "released" as FalseDeath,
    /// All members have valid fences while the network has no faults and a majority of the voters runs.
    FenceHeld = "fence_held" as Agreement,
    /// A member gets a rumor in time if another member holds it, whatever the others publish meanwhile.
    RumorRepaired = "rumor_repaired" as MissingRumor,
    /// A node that is alone can always publish.
    LonePublisher = "lone_publisher" as Capacity,
    /// No node reports the loss of a rumor that was published before its start.
    NoEarlyLoss = "no_early_loss" as ExactlyOnce,
    /// A question is handled at most once by each member, and ends in time with a right answer or a true reason for each.
    /// In a calm cluster, all handlers answer.
    Questions = "questions" as ExactlyOnce,
    /// A side of a partition with fewer than half of the members makes the other side lose no write.
    LargerSideKeeps = "larger_side_keeps" as Replicas,
    /// A process that was declared dead does not take its name back from a healthy one that has replaced it.
    SuccessorStays = "successor_stays" as FalseDeath,
    /// No write is refused while the live keys take less than half of the store, and the totals of the writers that have
    /// ended within `down_retention`, or since a node was stranded, fit beside them.
    NoRefusal = "no_refusal" as Capacity,
    /// A full store can be emptied by unsets, after which all members agree and are ready.
    CanBeEmptied = "can_be_emptied" as Capacity,
}

impl Promise {
    /// Returns a violation of this promise.
    pub(crate) fn broken(self, at: Instant, host: HostId, what: impl fmt::Display) -> Violation {
        Violation { check: self.check(), at, host: Some(host), what: self.describe(what) }
    }

    /// Returns the description of a violation. It begins with the name of the promise.
    pub(super) fn describe(self, what: impl fmt::Display) -> String {
        format!("{}: {what}", self.name())
    }
}

impl Violation {
    /// Returns the promise that was broken, if the violation is more specific than its [`Check`].
    #[must_use]
    pub fn promise(&self) -> Option<Promise> {
        let (name, _) = self.what.split_once(": ")?;
        Promise::ALL.iter().copied().find(|promise| promise.name() == name)
    }

    /// Returns the name of the broken [promise](Self::promise), or else that of the check.
    #[must_use]
    pub fn rule(&self) -> &'static str {
        self.promise().map_or(self.check.name(), Promise::name)
    }
}

/// Something that must be judged at the instant at which it happens.
#[derive(Clone, Copy, Debug)]
pub(super) enum Happening {
    /// The node has become ready.
    Ready,
    /// The node has become a member.
    Joined,
    /// The node has lost its name to the one at this address.
    NameLost(SocketAddr),
    /// The node has added a member.
    Up(MemberRef),
    /// The node holds a member as dead.
    Failed(MemberRef),
    /// The node has released a member, or has told its program that the member holds no fence.
    Released(bruit::NodeId),
    /// The fence of the node has become valid or invalid.
    FenceChanged,
    /// The node has reported lost rumors. The check of rumors judges the report, so it is only counted here.
    LossReported,
    /// The node has reported a dropped write of this key.
    Dropped(Key),
    /// Something has happened to the data folder of the host.
    Folder(FolderEvent),
}

/// The results of the checks at one instant.
#[derive(Debug, Default)]
struct Verdicts(Vec<(Promise, HostId, Option<String>, Option<Excuse>)>);

impl Verdicts {
    /// Notes that the conditions of a promise are met at a host. `wrong` says how the promise is broken, if it is.
    fn judge(&mut self, promise: Promise, host: HostId, wrong: Option<String>) {
        self.judge_unless(promise, host, wrong, None);
    }

    /// Does the same as [`Verdicts::judge`], but lets a broken promise pass if there is an excuse.
    fn judge_unless(&mut self, promise: Promise, host: HostId, wrong: Option<String>, excuse: Option<Excuse>) {
        debug_assert!(excuse.is_none_or(|excuse| excuse.rule == promise.name()), "{excuse:?} for {promise:?}");
        self.0.push((promise, host, wrong, excuse));
    }
}

/// Checks all [`Promise`]s. Violations go to the [`Checks`] of the world. Its [`Coverage`] counts in the group `promise`
/// how often the conditions of each promise were met.
#[derive(Debug, Default)]
pub(crate) struct Promises {
    conditions: Conditions,
    keys: Keys,
    fences: Fences,
    sides: Sides,
    names: Names,
    next_look: Instant,
}

impl Promises {
    /// Notes that a host belongs to another cluster, which has the same label and the same keys.
    pub fn note_foreign(&mut self, host: HostId) {
        self.conditions.foreign.insert(host);
    }

    /// Notes a shared key that is written only once.
    pub fn note_written(&mut self, at: Instant, writer: HostId, key: &str) {
        self.keys.note_written(at, writer, key);
    }

    /// Notes a counter to which nodes only add 1.
    pub fn note_tally(&mut self, key: &str) {
        self.sides.note_tally(key);
    }

    /// Returns the violations of the promises that are judged once all members agree.
    pub fn unsettled(&self, world: &CheckedWorld, judgements: &mut Judgements) -> Vec<Violation> {
        self.sides.fallen(world, &self.conditions, judgements)
    }

    /// Returns whether the running voters hold no majority of the seats, although they are a majority.
    pub const fn lacks_seats(&self) -> bool {
        self.fences.lacks_seats
    }

    /// Returns whether a process has ended without an attempt to hand its keys over.
    pub fn has_ended_abruptly(&self, boot: BootId) -> bool {
        self.conditions.instances.iter().any(|instance| instance.boot == boot && instance.is_abrupt)
    }

    /// Returns whether some keys that were written only once have not reached all members yet, although they must.
    pub fn are_keys_under_way(&self) -> bool {
        self.keys.are_under_way(&self.conditions)
    }

    /// Lets time pass until `end`. The test must not change the world in between.
    pub fn run_to(&mut self, world: &mut CheckedWorld, end: Instant) {
        world.observer.0.happenings.get_or_insert_default();
        self.conditions.note_changes(world);
        let until = self.conditions.disturbed_until(world, end);
        world.observer.0.note_disturbance(Disturbance::until(until));
        self.names.look(world, &self.conditions);
        loop {
            self.judge_happenings(world);
            let stop = self.next_look.min(end);
            if world.step_until(stop) {
                continue;
            }
            if stop < self.next_look {
                return;
            }
            self.look(world);
        }
    }

    fn judge_happenings(&mut self, world: &mut CheckedWorld) {
        let Some(happenings) = world.observer.0.happenings.as_mut().filter(|all| !all.is_empty()) else { return };
        let mut verdicts = Verdicts::default();
        for (host, happening) in core::mem::take(happenings) {
            let conditions = &self.conditions;
            match happening {
                Happening::Up(member) => members::judge_newcomer(conditions, host, &member, &mut verdicts),
                _ if conditions.foreign.contains(&host) => {}
                Happening::Ready => self.keys.judge_ready(world, conditions, host, &mut verdicts),
                Happening::Joined => self.names.note_join(world, conditions, host),
                Happening::NameLost(winner) => self.names.judge_loss(world, host, winner, &mut verdicts),
                Happening::Failed(member) => {
                    self.names.note_death(world, host, &member);
                    members::judge_death(world, conditions, host, &member, &mut verdicts);
                }
                Happening::Released(member) => {
                    self.fences.judge_release(world, conditions, host, member, &mut verdicts)
                }
                Happening::LossReported => verdicts.judge(Promise::NoEarlyLoss, host, None),
                Happening::Dropped(key) => self.keys.note_dropped(key.as_bytes()),
                Happening::Folder(event) => self.fences.seats.note_folder(event),
                Happening::FenceChanged => self.fences.look(world, conditions, &mut verdicts),
            }
        }
        report(world, verdicts);
    }

    /// Checks the promises that have deadlines. This is done once in each probe interval.
    fn look(&mut self, world: &mut CheckedWorld) {
        let interval = world.running().next().map_or(Span::secs(1), |(_, node)| node.params().probe_interval());
        self.next_look = world.now() + interval;
        self.conditions.look(world);
        let mut verdicts = Verdicts::default();
        members::look(world, &self.conditions, &mut verdicts);
        self.keys.look(world, &self.conditions, &mut verdicts);
        self.sides.look(world, &self.conditions, &mut verdicts);
        self.fences.look(world, &self.conditions, &mut verdicts);
        if let Some(since) = self.conditions.together_since {
            let members: Vec<HostId> = self.conditions.members(world).map(|(host, _)| host).collect();
            let Some(params) = members.first().and_then(|host| world.node(*host)).map(|node| node.params().clone())
            else {
                return report(world, verdicts);
            };
            let now = world.now();
            for (host, wrong, excuse) in world.observer.0.exactly_once.overdue(now, since, &members, &params) {
                verdicts.judge_unless(Promise::RumorRepaired, host, wrong, excuse);
            }
        }
        report(world, verdicts);
    }
}

fn report(world: &mut CheckedWorld, verdicts: Verdicts) {
    let now = world.now();
    let (checks, coverage) = &mut world.observer;
    for (promise, host, wrong, excuse) in verdicts.0 {
        coverage.count("promise", promise.name());
        let wrong = checks.judgements.unless(wrong, excuse);
        checks.report(promise.check(), now, host, wrong.map(|what| promise.describe(what)));
    }
}
