//! Decides when a new member is *ready*: it holds the replicated state of its cluster, so it may answer for the shared
//! keys, and another member may be stopped.
//!
//! Readiness passes from member to member: a node is ready when it has all state of a ready one. If it finds none, as in
//! a new cluster or after a restart of all, it is ready when it has all state of every member that is up. For that it
//! makes a [`Tour`]. No wait makes a node ready by running out, except that of a *founder*: a node that has started a
//! cluster of its own cannot know whether its cluster exists already, so it gives former members time to find it
//! (`members/repair/reconnect.rs`).
//!
//! `Node::is_ready` also demands that the node has the cluster's key, and `Handle::is_ready` that it knows where rumors
//! begin. The times here are multiples of `revive_interval`, which is called `interval`.

use crate::bounded::MemberSlot;
use crate::config::Params;
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::ReadyStatus;

/// A founder that an unknown node has looked for waits this much longer, in permille of the interval. The two have to
/// exchange their members first.
const SOUGHT_WAIT_PERMILLE: u64 = 1_500;
/// A founder waits at most this many times as long in all. The unknown node may belong to an unrelated cluster, whose
/// member had this address.
const SOUGHT_WAITS_MAX: u32 = 3;
/// A node has stalled if no missing entry has arrived for this many intervals, or for one if its store has refused an entry.
pub(crate) const STALLED_AFTER: u32 = 5;
/// A node has stalled after this many intervals, even if entries still arrive.
const CATCH_UP_MAX: u32 = 60;

/// A founder's knowledge of the processes that ran in its place before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Past {
    /// The system has just chosen its port, so nobody will look for it.
    NewAddress,
    /// Its data folder is empty. So any former process has ended long enough ago to be missed.
    NewFolder,
    /// A former process may have crashed a moment ago, and nobody may have noticed that.
    Unknown,
}

impl Past {
    /// Returns the time in which the members of a former cluster reach the founder.
    pub fn wait(self, params: &Params) -> Span {
        match self {
            Self::NewAddress => Span::ZERO,
            // Two rounds of greetings to a missing seed.
            Self::NewFolder => params.hello_interval.permille(4_250),
            // The next ping of a neighbour.
            Self::Unknown if params.ring_watch => params.probe_interval.permille(1_250),
            Self::Unknown => params.probe_interval * 3,
        }
    }
}

/// Where the keys of a node come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    /// The member to ask first: the source of this node's copy or, if this node has founded a cluster, a member that has
    /// run for longer. When a membership begins, it is set exactly if the node has joined through a seed.
    pub witness: Option<NodeId>,
    /// The last member that has said that it is ready.
    pub ready_member: Option<(NodeId, BootId)>,
    /// Whether the node has copied all state of the witness.
    pub is_copy_complete: bool,
    /// Whether the store has had no room for an entry since this node began to join.
    pub has_refused_entry: bool,
    /// Whether the system has chosen this node's port.
    pub has_new_address: bool,
}

impl Source {
    pub const NONE: Self = Self {
        witness: None,
        ready_member: None,
        is_copy_complete: false,
        has_refused_entry: false,
        has_new_address: false,
    };

    /// Returns the facts that still hold when a member has to join again.
    pub(super) const fn for_next_join(self) -> Self {
        Self { witness: self.witness, ..Self::NONE }
    }
}

/// The wait of a founder to be found by an existing cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FounderWait {
    began_at: Instant,
    until: Instant,
    /// Whether an unknown node has tried to reach a member at this address.
    is_sought: bool,
}

/// One pass over all members that are up, to get the state of each.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tour {
    /// The member whose answer is awaited.
    pub asked: Option<MemberSlot>,
    /// The next slot, and the number of slots that are left. `None` before the tour has begun.
    rest: Option<(u32, u32)>,
    /// Whether a member was passed without its state.
    pub has_gap: bool,
}

impl Tour {
    /// Whether nobody has been asked yet.
    pub const fn is_new(&self) -> bool {
        self.asked.is_none() && self.rest.is_none()
    }

    /// Moves on to the next of `slots` slots for which `is_up` holds. A new tour begins at `first`. Returns `None` at the end.
    pub fn advance(&mut self, slots: u32, first: u32, is_up: impl Fn(MemberSlot) -> bool) -> Option<MemberSlot> {
        let (next, left) = self.rest.get_or_insert((first, slots));
        self.asked = None;
        while self.asked.is_none() && *left > 0 {
            self.asked = Some(MemberSlot::new(*next % slots)).filter(|slot| is_up(*slot));
            (*next, *left) = (*next % slots + 1, *left - 1);
        }
        self.asked
    }
}

/// The progress of a member towards being ready.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Readiness {
    pub source: Source,
    pub tour: Tour,
    /// Whether [`Source::ready_member`] is up or missing. It may have entries that the other members lack.
    pub is_behind: bool,
    /// Whether this node has founded its cluster.
    pub is_founder: bool,
    founder_wait: Option<FounderWait>,
    /// The time from which comparing the state proves something.
    since: Instant,
    has_stalled: bool,
    is_ready: bool,
}

/// The facts about the cluster of a member that is not ready.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cluster {
    /// Whether the witness is a live member.
    pub has_witness: bool,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub has_state: bool,
    /// The time in which a write reaches all members. A fingerprint omits younger writes.
    pub settle_time: Span,
}

/// The next thing that a member has to do to become ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Look again at this time.
    Wait(Instant),
    /// Compare the state with that of a member.
    Compare,
    /// The member is ready from now on.
    Ready,
}

impl Readiness {
    pub(super) const fn new(source: Source) -> Self {
        Self {
            source,
            tour: Tour { asked: None, rest: None, has_gap: false },
            is_behind: false,
            is_founder: false,
            founder_wait: None,
            since: Instant::EARLIEST,
            has_stalled: false,
            is_ready: false,
        }
    }

    pub const fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Whether the node has reported that it cannot get the state. It goes on trying.
    pub const fn has_stalled(&self) -> bool {
        self.has_stalled
    }

    /// Returns what this node tells a member that asks for its state.
    pub const fn status(&self) -> ReadyStatus {
        if self.is_ready {
            ReadyStatus::Ready
        } else if self.founder_wait.is_some() {
            ReadyStatus::Founding
        } else if self.is_behind {
            ReadyStatus::Behind
        } else {
            ReadyStatus::Starting
        }
    }

    /// Decides what a new member waits for. A founder waits for `founder_wait`.
    pub fn begin(&mut self, now: Instant, founder_wait: Span, settle_time: Span) -> Next {
        let Source { witness, ready_member, is_copy_complete, .. } = self.source;
        (self.is_founder, self.is_behind) = (witness.is_none(), ready_member.is_some());
        if self.is_founder {
            self.founder_wait = Some(FounderWait { began_at: now, until: now + founder_wait, is_sought: false });
            return self.on_founder_timer(now, Cluster { settle_time, ..Cluster::default() }, Span::ZERO);
        }
        if is_copy_complete && witness == ready_member.map(|(id, _)| id) {
            return self.finish();
        }
        self.since = if is_copy_complete { now } else { now + settle_time };
        Next::Wait(self.since)
    }

    /// Whether the node waits to be found by an existing cluster.
    pub const fn awaits_cluster(&self) -> bool {
        self.founder_wait.is_some()
    }

    /// Waits longer for an existing cluster, because a member of some cluster has tried to reach a node at this address.
    pub fn note_being_sought(&mut self, now: Instant, interval: Span) {
        let longer = interval.permille(SOUGHT_WAIT_PERMILLE);
        if let Some(wait) = &mut self.founder_wait {
            wait.until = wait.until.max((now + longer).min(wait.began_at + longer * SOUGHT_WAITS_MAX));
            wait.is_sought = true;
        }
    }

    /// Stops waiting for an existing cluster, because this node has met all of it. Returns whether it has been waiting.
    pub fn end_founder_wait(&mut self, compares_from: Instant) -> bool {
        self.founder_wait.take().inspect(|_| self.since = compares_from).is_some()
    }

    /// Returns the next step. A founder looks for its witness after each `pause`.
    pub fn on_timer(&mut self, now: Instant, cluster: Cluster, pause: Span) -> Next {
        if self.is_ready {
            Next::Ready
        } else if self.awaits_cluster() {
            self.on_founder_timer(now, cluster, pause)
        } else {
            self.compare_when_due(now)
        }
    }

    fn on_founder_timer(&mut self, now: Instant, cluster: Cluster, pause: Span) -> Next {
        let Some(FounderWait { until, is_sought, .. }) = self.founder_wait else { return self.compare_when_due(now) };
        if now >= until {
            (self.founder_wait, self.tour) = (None, Tour::default());
            self.since = if cluster.has_witness { self.since.max(now) } else { now };
            let has_nothing_to_get = !is_sought && !cluster.has_state && !self.is_behind;
            return if has_nothing_to_get { self.finish() } else { self.compare_when_due(now) };
        }
        if cluster.has_witness {
            // A witness that is ready ends the wait.
            return self.compare_when_due(now);
        }
        let next = until.min(now + pause);
        self.since = next + cluster.settle_time;
        Next::Wait(next)
    }

    fn compare_when_due(&self, now: Instant) -> Next {
        if now < self.since { Next::Wait(self.since) } else { Next::Compare }
    }

    /// Returns for how long the node has compared its state, if it has stalled just now. `repaired_at` is the time at which the
    /// last missing entry arrived. New writes are no progress.
    pub fn note_stall(&mut self, now: Instant, interval: Span, repaired_at: Instant) -> Option<Span> {
        let patience = if self.source.has_refused_entry { interval } else { interval * STALLED_AFTER };
        let waited = now.since(self.since);
        let is_stuck = now.since(self.since.max(repaired_at)) >= patience || waited >= interval * CATCH_UP_MAX;
        let is_new = is_stuck && !self.has_stalled && !self.awaits_cluster();
        self.has_stalled |= is_new;
        is_new.then_some(waited)
    }

    /// Notes that the asked member still waits for a former cluster. That wait is bounded, so it is no stall.
    pub const fn note_founding_member(&mut self, now: Instant) {
        self.since = now;
    }

    /// Ends the tour, and returns whether it has made the member ready. A node that is behind stays unready, unless it `has_folder`
    /// with stored state: it could have become ready alone, too.
    pub fn end_tour(&mut self, has_folder: bool) -> bool {
        let is_whole = !core::mem::take(&mut self.tour).has_gap;
        self.is_ready |= is_whole && !self.awaits_cluster() && (has_folder || !self.is_behind);
        self.is_ready
    }

    /// Makes the member ready.
    pub const fn finish(&mut self) -> Next {
        (self.is_ready, self.founder_wait) = (true, None);
        Next::Ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Span = Span::secs(2);
    const SECOND: Span = Span::secs(1);

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Span::secs(secs)
    }

    #[test]
    fn only_a_whole_copy_from_a_ready_seed_makes_a_joiner_ready() {
        let (seed, other) = (NodeId::from_u64(1), NodeId::from_u64(2));
        let cases = [
            (Some(seed), true, Next::Ready, "a whole copy from a ready seed"),
            (Some(seed), false, Next::Wait(at(11)), "a partial copy"),
            (Some(other), true, Next::Wait(at(10)), "another seed was the ready one"),
            (None, true, Next::Wait(at(10)), "the seed is not ready"),
        ];
        for (ready, is_copy_complete, expected, why) in cases {
            let ready_member = ready.map(|id| (id, BootId::from_u64(1)));
            let source = Source { witness: Some(seed), ready_member, is_copy_complete, ..Source::NONE };
            assert_eq!(Readiness::new(source).begin(at(10), INTERVAL, SECOND), expected, "{why}");
        }
    }

    #[test]
    fn a_founder_that_is_sought_waits_longer_but_not_for_ever() {
        assert_eq!(Readiness::new(Source::NONE).begin(at(0), Span::ZERO, SECOND), Next::Ready);
        let (mut founder, cluster) = (Readiness::new(Source::NONE), Cluster::default());
        founder.begin(at(0), SECOND, SECOND);
        assert_eq!(founder.status(), ReadyStatus::Founding);
        assert_eq!({ founder }.on_timer(at(1), cluster, INTERVAL), Next::Ready);
        assert_eq!({ founder }.on_timer(at(1), Cluster { has_state: true, ..cluster }, INTERVAL), Next::Compare);
        founder.note_being_sought(at(8), INTERVAL);
        assert_eq!(founder.on_timer(at(8), cluster, INTERVAL), Next::Wait(at(9)));
        assert!(!founder.end_tour(true));
        assert_eq!(founder.on_timer(at(9), cluster, INTERVAL), Next::Compare);
        assert!(founder.end_tour(false));
    }

    #[test]
    fn a_tour_counts_only_if_nothing_is_known_to_be_missing() {
        let cases = [
            (false, false, false, true, "all members were passed"),
            (true, false, true, false, "a member was left out"),
            (false, true, false, false, "a ready member is missing"),
            (false, true, true, true, "the node has its folder"),
        ];
        for (has_gap, is_behind, has_folder, is_ready, why) in cases {
            let mut member = Readiness::new(Source::NONE);
            (member.tour.has_gap, member.is_behind) = (has_gap, is_behind);
            assert_eq!(member.end_tour(has_folder), is_ready, "{why}");
        }
    }

    #[test]
    fn a_tour_visits_each_member_once() {
        let mut tour = Tour::default();
        let visited = core::iter::from_fn(|| tour.advance(5, 3, |slot| slot != MemberSlot::new(0)));
        assert!(visited.eq([3, 4, 1, 2].map(MemberSlot::new)));
    }

    #[test]
    fn a_stall_is_reported_once_and_makes_nobody_ready() {
        let cases = [(false, 119, 9, false), (false, 119, 10, true), (false, 120, 0, true), (true, 5, 2, true)];
        for (has_refused_entry, waited, stalled, expected) in cases {
            let source = Source { witness: Some(NodeId::from_u64(1)), has_refused_entry, ..Source::NONE };
            let mut member = Readiness::new(source);
            member.begin(at(0), SECOND, Span::ZERO);
            let reports = [(); 2].map(|()| member.note_stall(at(waited), INTERVAL, at(waited - stalled)).is_some());
            assert_eq!((reports, member.is_ready()), ([expected, false], false));
        }
    }
}
