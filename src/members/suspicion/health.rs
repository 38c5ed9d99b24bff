//! Keeps a node that is slow itself from accusing others.
//!
//! With Lifeguard's local health multiplier ([`Health`]), a node that may be unhealthy waits longer before it suspects
//! others. After a pause of its process ([`Pauses`]), the answers of the others may still wait in its socket.
//!
//! A pause delays a verdict, but short ones never prevent it. Under a quota of processor time, one pause follows the other,
//! and nearly all timers fire late. So each probe and each verdict waits for only one of them.

use crate::bounded::MemberSlot;
use crate::config::Params;
use crate::context::Context;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{Instant, Phase, Span};
use crate::wire::State;

/// The health score of this node, from 0 (healthy) to a maximum. See Lifeguard (Dadgar, Phillips, Currey 2018) §III.A.
#[derive(Clone, Copy, Debug)]
pub struct Health {
    score: u32,
    max: u32,
}

impl Health {
    /// Creates the score of a healthy node. `max` is the worst score that it can reach.
    #[must_use]
    pub const fn new(max: u32) -> Self {
        Self { score: 0, max }
    }

    /// Returns the score: 0 if this node is healthy, and more if it is not.
    #[must_use]
    pub const fn score(&self) -> u32 {
        self.score
    }

    /// Returns the factor by which this node multiplies its probe intervals and timeouts; 1 if it is healthy.
    #[must_use]
    pub const fn factor(&self) -> u32 {
        self.score + 1
    }

    /// Raises the score, at most to its maximum. The caller does so if a probe fails and no helper responds, if the
    /// timers of this node fire late, or if another member accuses this node.
    pub fn worsen(&mut self, by: u32) {
        self.score = (self.score + by).min(self.max);
    }

    /// Lowers the score by one, because a probe was answered.
    pub fn improve(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    /// Sets the score to 0, because no member is left whose answers could lower it.
    pub fn reset(&mut self) {
        self.score = 0;
    }
}

/// The caution of this node after its process was paused.
#[derive(Debug)]
pub(crate) struct Pauses {
    /// The time until which this node declares no member dead, because its own timers fired late.
    grace_until: Instant,
    /// The time until which received datagrams may be stale, because they were queued during a long pause of this node.
    reads_old_until: Instant,
}

impl Pauses {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { grace_until: now, reads_old_until: now }
    }

    /// Notes that timers have fired late by `lag`. The grace lasts as long as the pause, up to a limit.
    fn note_lag(&mut self, now: Instant, params: &Params, lag: Span) {
        self.grace_until = self.grace_until.max(now + lag.min(params.pause_to_forgive + params.ack_ceiling));
        if lag >= params.pause_to_forgive {
            self.reads_old_until = self.grace_until;
        }
        debug_assert!(self.reads_old_until <= self.grace_until, "stale datagrams cause no verdict");
    }

    /// Returns the end of the grace, if this node declares nobody dead for now.
    pub(crate) fn grace(&self, now: Instant) -> Option<Instant> {
        (now < self.grace_until).then_some(self.grace_until)
    }

    /// Returns until when a probe or a verdict has to wait. One that `has_waited` does so again only after a pause of
    /// `pause_to_forgive`, in which the socket may have overflowed.
    pub(crate) fn wait_until(&self, now: Instant, has_waited: bool) -> Option<Instant> {
        if has_waited && now >= self.reads_old_until { None } else { self.grace(now) }
    }

    /// Whether the datagrams that the node reads now may have waited in the socket for longer than `pause_to_forgive`,
    /// because the process was paused.
    ///
    /// After a pause, datagrams are read before the timers run. So an overdue timer is also a sign of a pause.
    pub(crate) fn reads_old_datagrams(&self, cx: &Context) -> bool {
        let overdue = cx.next_due().map_or(Span::ZERO, |due| cx.now().since(due));
        cx.now() < self.reads_old_until || overdue >= cx.params.pause_to_forgive
    }
}

impl Members {
    /// Probes a few members after a long pause, to learn whether they suspect this node.
    pub(crate) fn probe_after_pause(&mut self, cx: &mut Context, lag: Span) {
        if lag >= cx.params.pause_to_forgive / 2 && cx.phase() == Phase::Joined {
            let mut drawn = [MemberSlot::NONE; 3];
            let found = self.roster.sample(&mut cx.rng, &mut drawn, |_| true);
            drawn[..found].iter().for_each(|slot| self.probe(cx, *slot));
        }
    }

    /// Handles timers that fired late by `lag`, which means that this node was paused. Declares no member dead for as
    /// long as the pause lasted, up to a limit, and raises the local health score, which slows the probes. Only answered
    /// probes lower the score again, so it does not rise while there is nobody to probe.
    pub(crate) fn on_lag(&mut self, cx: &mut Context, lag: Span) {
        self.pauses.note_lag(cx.now(), &cx.params, lag);
        cx.counters.lag_extensions += 1;
        // Timeouts that outlast the pause are long enough.
        let outlasts_it = cx.params.ack_floor * self.health.score() >= lag;
        if cx.is_member() && self.roster.up_count() > 1 && !outlasts_it {
            self.health.worsen(1);
        }
        if lag >= cx.params.pause_to_forgive && cx.phase() == Phase::Joined {
            // After such a long pause, some members may already suspect this node or have declared it dead. Refute at
            // once, because it can take a while until their claims arrive.
            if let Some(above) = self.table.get(LOCAL_SLOT).incarnation.above() {
                self.raise_incarnation(cx, above, State::Dead);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, at};

    #[test]
    fn the_score_stays_within_its_bounds() {
        let mut health = Health::new(3);
        health.improve();
        assert_eq!(health.factor(), 1);
        health.worsen(9);
        assert_eq!((health.score(), health.factor()), (3, 4));
        assert_eq!(Health::new(0).factor(), 1);
    }

    #[test]
    fn the_grace_lasts_as_long_as_the_pause_up_to_a_limit() {
        let fx = Fixture::new(Phase::Joined, 0);
        let (forgiven, limit) =
            (fx.cx.params.pause_to_forgive, fx.cx.params.pause_to_forgive + fx.cx.params.ack_ceiling);
        let short = forgiven.saturating_sub(Span::nanos(1));
        for (lag, grace, reads_old) in [(short, short, false), (forgiven, forgiven, true), (limit * 2, limit, true)] {
            let (mut pauses, end) = (Pauses::new(at(0)), at(0) + grace);
            pauses.note_lag(at(0), &fx.cx.params, lag);
            assert_eq!((pauses.grace(at(0)), pauses.grace(end)), (Some(end), None), "{lag:?}");
            assert_eq!(pauses.reads_old_datagrams(&fx.cx), reads_old, "{lag:?}");
        }
    }
}
