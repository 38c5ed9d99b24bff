//! Makes sure that the rumors which this node has accepted reach another member before it stops.
//!
//! The node waits until it has sent them, and then until a member's digest shows them all. Meanwhile members can still
//! request those that the network has lost. They pass the rumors on among themselves after this node has gone.

use crate::context::Timer;
use crate::node::Node;
use crate::types::{Instant, Phase, Refusal, Span};

/// The time between two checks of the progress.
const CHECK_EVERY: Span = Span::millis(10);
/// The wait for a confirmation ends after this many thousandths of the time limit. Rumors that are sent count as handed
/// over even without one, and a caller with the same limit must learn that in time.
const CONFIRMATION_PERMILLE: u64 = 900;

/// The progress of handing this node's rumors over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RumorHandover {
    /// Whether all rumors were sent in time. `None` while the handover runs.
    pub succeeded: Option<bool>,
    /// The sequence number of the last rumor that was published before the handover began.
    last: u64,
    until: Instant,
    confirmed_by: Instant,
    /// The last time at which rumors were unsent.
    sent_at: Instant,
}

impl Node {
    /// Returns how many of the rumors that this node has published still wait to be sent. They are lost if the node
    /// leaves or stops now; [`Node::hand_over`] waits for them. Rumors that another member has confirmed do not count,
    /// and none does while no other member is up. The number is an upper bound: a member may have requested some of
    /// them out of turn.
    ///
    /// This takes time in proportion to the number of retained rumors.
    #[must_use]
    pub fn unsent_rumors(&self) -> u32 {
        self.rumors.unsent_up_to(&self.cx, &self.members, self.rumors.last_own())
    }

    /// Begins to leave the cluster. Unsent rumors get a last gossip round, ahead of the farewell.
    pub(in crate::node) fn on_leave(&mut self) -> Result<(), Refusal> {
        self.send_unsent_rumors();
        self.members.on_leave_command(&mut self.cx)
    }

    fn send_unsent_rumors(&mut self) {
        if self.cx.phase() == Phase::Joined && self.unsent_rumors() > 0 {
            self.on_gossip_timer();
        }
    }

    pub(super) fn begin_rumor_handover(&mut self, within: Span) {
        let now = self.cx.now();
        self.rumor_handover = Some(RumorHandover {
            succeeded: None,
            last: self.rumors.last_own(),
            until: now + within,
            confirmed_by: now + within.permille(CONFIRMATION_PERMILLE),
            sent_at: Instant::EARLIEST,
        });
        self.send_unsent_rumors();
        self.continue_rumor_handover();
    }

    /// Ends the handover of the rumors if nothing is left to wait for, or if its time is over.
    pub(in crate::node) fn continue_rumor_handover(&mut self) {
        let Self { cx, members, rumors, rumor_handover: Some(handover), .. } = self else { return };
        let now = cx.now();
        let (waits_until, are_sent) = if rumors.unsent_up_to(cx, members, handover.last) > 0 {
            handover.sent_at = now;
            (handover.until, false)
        } else if rumors.awaits_confirmation(cx, members, handover.last, handover.sent_at) {
            (handover.confirmed_by, true)
        } else {
            (now, true)
        };
        if now < waits_until && cx.is_member() {
            cx.arm(Timer::RumorHandover, waits_until.min(now + CHECK_EVERY));
        } else {
            cx.disarm(Timer::RumorHandover);
            handover.succeeded = Some(are_sent);
        }
    }
}
