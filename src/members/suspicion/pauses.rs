//! Keeps a node whose process was paused from accusing others: their answers may still wait in its socket.

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{Phase, Span};
use crate::wire::State;

impl Members {
    /// Whether the datagrams that the node reads now may have waited in the socket for longer than `pause_to_forgive`,
    /// because the process was paused.
    ///
    /// After a pause, datagrams are read before the timers run. So an overdue timer is also a sign of a pause.
    pub(crate) fn reads_old_datagrams(&self, cx: &Context) -> bool {
        let overdue = cx.next_due().map_or(Span::ZERO, |due| cx.now().since(due));
        cx.now() < self.reads_old_until || overdue >= cx.params.pause_to_forgive
    }

    /// Whether this node declares nobody dead for now, because its timers fired late. If so, postpones `timer`.
    pub(super) fn wait_after_lag(&mut self, cx: &mut Context, timer: Timer) -> bool {
        let now = cx.now();
        let must_wait = now < self.grace_until;
        if must_wait {
            cx.arm(timer, self.grace_until);
        }
        must_wait
    }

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
        let now = cx.now();
        let forgiven = cx.params.pause_to_forgive;
        let grace = lag.min(forgiven + cx.params.ack_ceiling);
        self.grace_until = self.grace_until.max(now + grace);
        cx.counters.lag_extensions += 1;
        if cx.is_member() && self.roster.up_count() > 1 {
            self.health.worsen(1);
        }
        if lag >= forgiven {
            self.reads_old_until = self.grace_until;
        }
        if lag >= forgiven && cx.phase() == Phase::Joined {
            // After such a long pause, some members may already suspect this node or have declared it dead. Refute at
            // once, because it can take a while until their claims arrive.
            if let Some(above) = self.table.get(LOCAL_SLOT).incarnation.above() {
                self.raise_incarnation(cx, above, State::Dead);
            }
        }
    }
}
