//! Decides when a new member is *ready*: it holds the replicated state of its cluster, so another member may be
//! stopped.
//!
//! A joiner that has copied all state is ready at once. If its copy may be incomplete, it is ready when a member has
//! the same fingerprint. A *founder*, which has started a cluster of its own, cannot know whether its cluster exists
//! already. So it first waits until former members would have contacted it (`members/repair/reconnect.rs`). A joiner
//! whose seed is new and has no state waits too, since that seed may be such a founder. Every wait is bounded.
//!
//! The result is [`Life::has_caught_up`](super::Life::has_caught_up), on which folds and the checks of ages depend too. A
//! condition that only programs should see belongs in `Node::is_ready`, which also demands that the node has the
//! cluster's key. `Handle::is_ready` also waits until the node knows where rumors begin.
//!
//! The times here are multiples of `revive_interval`, which is called `interval`.

use crate::types::{Instant, NodeId, Span};

/// How long a node that has founded a cluster waits to be found by an existing one, in permille of the interval. Members
/// send a hello to a missing seed in each interval.
const FOUNDER_WAIT_PERMILLE: u64 = 1_500;
/// Datagrams from unknown nodes extend a founder's wait for an existing cluster, at most by this factor. The limit is
/// needed because they may come from an unrelated cluster, whose member had this address.
const FOUNDER_WAITS_MAX: u32 = 3;
/// A node stops waiting for the state if no missing entry has arrived for this many intervals, or for one if its store
/// has refused an entry.
const STALLED_AFTER: u32 = 5;
/// A node stops waiting for the state after this many intervals, even if entries still arrive.
const CATCH_UP_MAX: u32 = 60;

fn founder_wait(interval: Span) -> Span {
    interval.permille(FOUNDER_WAIT_PERMILLE)
}

/// Where the keys of a node come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    /// A member that should hold the whole state: the source of this node's copy or, if this node has founded a
    /// cluster, a member that has run for longer. Other members may have joined through this node, and lack the same
    /// entries. When a membership begins, it is set exactly if the node has joined through a seed.
    pub witness: Option<NodeId>,
    /// Until when the seed would wait to be found by an existing cluster, by the uptime that it has shown.
    seed_waits_until: Option<Instant>,
    /// Whether the node has copied all state of the witness.
    pub is_copy_complete: bool,
    /// Whether the store has had no room for an entry since this node began to join.
    pub has_refused_entry: bool,
}

impl Source {
    pub const NONE: Self =
        Self { witness: None, seed_waits_until: None, is_copy_complete: false, has_refused_entry: false };

    /// Returns the facts that still hold when a member has to join again.
    pub(super) const fn for_next_join(self) -> Self {
        Self { has_refused_entry: false, ..self }
    }

    /// Notes the uptime of the seed through which this node joins.
    pub fn note_uptime_of_seed(&mut self, now: Instant, interval: Span, uptime_ms: u64) {
        let left = founder_wait(interval).as_millis().saturating_sub(uptime_ms);
        self.seed_waits_until = self.seed_waits_until.max(Some(now + Span::millis(left)));
    }
}

/// The progress of a member towards being ready.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Readiness {
    pub source: Source,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node founded a cluster, or joined a new one, at `at`. It waits for former members until `until`. `is_sought`
    /// is set if an unknown node has tried to reach a member at this address.
    Founded { at: Instant, until: Instant, is_sought: bool },
    /// The node has compared its state with that of members from the time `since` on.
    CatchingUp { since: Instant },
    /// The node has stopped waiting for the replicated state of its cluster.
    Ready,
}

/// The facts about a node that has just become a member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Arrival {
    /// Whether the node was restored from disk, and has met all members that it remembers.
    pub has_met_all_recalled: bool,
    /// The time in which a write reaches all members.
    pub settle_time: Span,
}

/// The facts about the cluster of a member that is not ready.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cluster {
    /// Whether the member table has any other member, up or down.
    pub has_others: bool,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub has_state: bool,
}

/// The next thing that a member has to do to become ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Look again at this time.
    Wait(Instant),
    /// Look again at this time at the latest, and compare the state with that of members from then on.
    CompareFrom(Instant),
    /// Compare the state with that of a member, as it has done since this time.
    Compare { since: Instant },
    /// The member is ready from now on.
    Ready,
}

impl Readiness {
    pub(super) const fn new(source: Source) -> Self {
        Self { source, stage: Stage::CatchingUp { since: Instant::EARLIEST } }
    }

    pub const fn has_caught_up(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// Decides what a new member waits for. `holds_older` says whether the store has an entry that is clearly older than
    /// the given age. Only an entry from before the seed's wait proves that the seed belongs to an existing cluster.
    pub fn begin(
        &mut self,
        now: Instant,
        interval: Span,
        arrival: Arrival,
        holds_older: impl FnOnce(Span) -> bool,
    ) -> Next {
        let wait = founder_wait(interval);
        let young_seed_until = self.source.seed_waits_until.filter(|until| *until > now);
        let until = match self.source.witness {
            // A node that was restored from disk knows that its cluster had no other member, unless a node has answered
            // since.
            None if arrival.has_met_all_recalled && self.source.seed_waits_until.is_none() => Some(now),
            None => Some(now + wait),
            Some(_) => young_seed_until.filter(|until| !holds_older(wait.saturating_sub(until.since(now)))),
        };
        if let Some(until) = until {
            self.stage = Stage::Founded { at: now, until, is_sought: false };
            Next::Wait(until)
        } else if self.source.is_copy_complete && young_seed_until.is_none() {
            self.finish()
        } else {
            // A seed that has just started may still be fetching the state itself. The fingerprint omits recent writes,
            // so comparing it proves nothing until they have had time to spread.
            self.catch_up_from((now + arrival.settle_time).max(young_seed_until.unwrap_or(now)))
        }
    }

    /// Returns the uptime to show to a joiner, which takes a long one as proof that this node holds the state. So until
    /// this node is ready, it shows at most the part of a founder's wait that is over.
    pub fn uptime_for_joiner(&self, now: Instant, interval: Span, uptime: Span) -> Span {
        match self.stage {
            Stage::Founded { until, .. } => uptime.min(founder_wait(interval).saturating_sub(until.since(now))),
            Stage::CatchingUp { .. } => Span::ZERO,
            Stage::Ready => uptime,
        }
    }

    /// Whether the node waits to be found by an existing cluster.
    pub const fn is_founder(&self) -> bool {
        matches!(self.stage, Stage::Founded { .. })
    }

    /// Waits longer for an existing cluster, because a member of some cluster has tried to reach a node at this address.
    pub fn note_being_sought(&mut self, now: Instant, interval: Span) {
        let wait = founder_wait(interval);
        if let Stage::Founded { at, until, is_sought } = &mut self.stage {
            (*until, *is_sought) = ((now + wait).min(*at + wait * FOUNDER_WAITS_MAX), true);
        }
    }

    /// Returns the next step, or `None` if the member is ready already.
    pub fn on_timer(&mut self, now: Instant, cluster: Cluster) -> Option<Next> {
        Some(match self.stage {
            Stage::Founded { until: due, .. } | Stage::CatchingUp { since: due } if now < due => Next::Wait(due),
            Stage::Founded { is_sought, .. } if !cluster.has_others || !is_sought && !cluster.has_state => {
                self.finish()
            }
            Stage::Founded { .. } => self.catch_up_from(now),
            Stage::CatchingUp { since } => Next::Compare { since },
            Stage::Ready => return None,
        })
    }

    /// Whether to stop waiting for the state. `waited` is the total wait so far, and `stalled` the time since the last
    /// missing entry arrived. New writes are no progress.
    pub fn gives_up(&self, interval: Span, waited: Span, stalled: Span) -> bool {
        let patience = if self.source.has_refused_entry { interval } else { interval * STALLED_AFTER };
        stalled >= patience || waited >= interval * CATCH_UP_MAX
    }

    /// Whether the state is complete. `has_agreed` says that a member has had the same fingerprint. If this node has
    /// founded the cluster and all joiners have gone again, no state can be missing either.
    pub const fn is_complete(&self, has_agreed: bool, is_alone: bool) -> bool {
        has_agreed || is_alone && self.source.witness.is_none()
    }

    /// Stops waiting for an existing cluster, because this node has met all of it, and compares the state from the time
    /// `since` on. A seed that has just started gets its time to fetch the state first.
    pub fn end_founder_wait(&mut self, since: Instant) -> Option<Next> {
        let fetches_until = self.source.witness.and(self.source.seed_waits_until);
        self.is_founder().then(|| self.catch_up_from(since.max(fetches_until.unwrap_or(since))))
    }

    /// Compares the state from the time `since` on.
    fn catch_up_from(&mut self, since: Instant) -> Next {
        debug_assert!(!self.has_caught_up(), "a member stays ready");
        self.stage = Stage::CatchingUp { since };
        Next::CompareFrom(since)
    }

    /// Makes the member ready.
    pub const fn finish(&mut self) -> Next {
        self.stage = Stage::Ready;
        Next::Ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Span = Span::secs(2);

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Span::secs(secs)
    }

    #[test]
    fn a_new_member_waits_unless_it_knows_that_it_has_all() {
        let cases = [
            (None, false, false, false, Next::Wait(at(13)), "a founder waits to be found"),
            (None, true, false, false, Next::Wait(at(10)), "unless its folder says that it was alone"),
            (Some(3_000), false, true, false, Next::Ready, "a whole copy from an established seed"),
            (Some(3_000), false, false, false, Next::CompareFrom(at(11)), "a partial copy"),
            (Some(1_000), false, true, false, Next::Wait(at(12)), "the seed may be a founder"),
            (Some(1_000), false, true, true, Next::CompareFrom(at(12)), "it is none, but may still be fetching"),
        ];
        for (seed_uptime_ms, has_met_all_recalled, is_copy_complete, holds_older, expected, why) in cases {
            let mut source = Source { is_copy_complete, ..Source::NONE };
            if let Some(uptime_ms) = seed_uptime_ms {
                source.witness = Some(NodeId::from_u64(1));
                source.note_uptime_of_seed(at(10), INTERVAL, uptime_ms);
            }
            let arrival = Arrival { has_met_all_recalled, settle_time: Span::secs(1) };
            assert_eq!(Readiness::new(source).begin(at(10), INTERVAL, arrival, |_| holds_older), expected, "{why}");
        }
    }

    #[test]
    fn a_founder_that_is_sought_waits_longer_but_not_for_ever() {
        let mut founder = Readiness::new(Source::NONE);
        founder.begin(at(0), INTERVAL, Arrival::default(), |_| false);
        let cluster = Cluster { has_others: true, has_state: false };
        assert_eq!({ founder }.on_timer(at(3), cluster), Some(Next::Ready));
        founder.note_being_sought(at(8), INTERVAL);
        assert_eq!(founder.on_timer(at(8), cluster), Some(Next::Wait(at(9))));
        assert_eq!(founder.on_timer(at(9), cluster), Some(Next::CompareFrom(at(9))));
    }

    #[test]
    fn only_a_ready_member_shows_a_long_uptime() {
        let (mut member, uptime) = (Readiness::new(Source::NONE), Span::secs(60));
        member.begin(at(10), INTERVAL, Arrival::default(), |_| false);
        assert_eq!(member.uptime_for_joiner(at(11), INTERVAL, uptime), Span::secs(1));
        member.catch_up_from(at(13));
        assert_eq!(member.uptime_for_joiner(at(14), INTERVAL, uptime), Span::ZERO);
        member.finish();
        assert_eq!(member.uptime_for_joiner(at(15), INTERVAL, uptime), uptime);
    }

    #[test]
    fn the_wait_for_the_state_is_bounded() {
        let cases = [(false, 119, 9, false), (false, 119, 10, true), (false, 120, 0, true), (true, 5, 2, true)];
        for (has_refused_entry, waited, stalled, expected) in cases {
            let readiness = Readiness::new(Source { has_refused_entry, ..Source::NONE });
            assert_eq!(readiness.gives_up(INTERVAL, Span::secs(waited), Span::secs(stalled)), expected);
        }
    }
}
