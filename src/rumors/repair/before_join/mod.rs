//! Decides whether missing rumors were published before this node joined. Such rumors are not reported as lost.
//!
//! The first digest exchange of a new member (`start`) shows only the rumors that one peer knows. Older rumors may turn
//! up at any later time, for example when a partition heals. So before a node gives up the first rumors of an origin,
//! it sends a *start request*: how many rumors had the origin published when this node joined? The origin knows that.
//! If the answer is late, the rumors are given up, but the loss report is deferred (`losses`). If the origin has gone,
//! only the age of one of its rumors or of its end can tell. In doubt, rumors are reported.

mod deferred_losses;
pub(in crate::rumors) mod losses;
pub(super) mod requests;
pub(super) mod time;

use self::deferred_losses::DeferredLosses;
use self::time::JoinTime;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::rumors::origins::{Origin, Origins, Start};
use crate::types::{Instant, Span};

/// How long a new member tries to fetch digests if no peer seems to have rumors, in [`Members::settle_time`]s.
const TRY_FOR: u32 = 2;
/// Replaces [`TRY_FOR`] if a peer's header has shown that it has received rumors.
const TRY_FOR_IF_RUMORS: u32 = 10;
/// How long a node waits to learn which rumors predate its join, before it may give up missing ones. The unit is
/// [`Members::settle_time`].
const ANSWER_WAIT: u32 = 2;
/// A node waits longer to learn which rumors predate its join if their origin is up and able to answer: at least the
/// retention time divided by this number.
const CERTAIN_ANSWER_WAIT_PART: u32 = 4;

/// The time of this node's join, and the losses that are not reported because they may be older.
#[derive(Debug)]
pub(in crate::rumors) struct BeforeJoin {
    /// The time at which this node first became a member. By default, it does not deliver rumors that were published
    /// earlier.
    joined: Option<JoinTime>,
    /// Whether a peer's header has shown that rumors exist, while this node was learning which ones predate its join.
    others_have_rumors: bool,
    deferred: DeferredLosses,
    /// When this node next asks whether the lost rumors in `deferred` predate its join. `None` if there are none.
    next_inquiries: Option<Instant>,
}

impl BeforeJoin {
    /// Creates the state of a node that has not joined, for a table of `origins` origins.
    pub fn new(origins: usize) -> Self {
        Self { joined: None, others_have_rumors: false, deferred: DeferredLosses::new(origins), next_inquiries: None }
    }

    /// Returns the number of bytes that [`BeforeJoin::new`] allocates.
    pub const fn memory_bytes(origins: usize) -> usize {
        DeferredLosses::memory_bytes(origins)
    }

    /// Notes that this node has become a member. Returns `false` if it has been one before.
    pub fn note_join(&mut self, now: Instant) -> bool {
        let is_first = self.joined.is_none();
        self.joined.get_or_insert(JoinTime(now));
        is_first
    }

    /// Returns the time at which this node first became a member.
    pub fn joined_at(&self) -> Option<Instant> {
        self.joined.map(|joined| joined.0)
    }

    /// Notes that a peer has received rumors.
    pub const fn note_rumors_exist(&mut self) {
        self.others_have_rumors = true;
    }

    /// Whether a new member still tries to fetch the digests of all origins.
    pub fn keeps_trying(&self, now: Instant, settle: Span) -> bool {
        debug_assert!(self.joined.is_some(), "only a member tries");
        let try_for = settle * if self.others_have_rumors { TRY_FOR_IF_RUMORS } else { TRY_FOR };
        self.joined_at().is_some_and(|at| now.since(at) < try_for)
    }

    /// Notes that no later loss of an origin's rumors can be from before this node joined. This holds if none is
    /// missing, and the last one was published after the join. Must be called before a gap opens.
    pub fn note_if_start_is_past(&self, origins: &mut Origins, origin: OriginSlot) {
        let record = origins.get(origin);
        // Without a retained rumor, the time of the last publication may be only the estimate of `add_origin`.
        let is_past = || record.retained > 0 && self.joined_at().is_some_and(|at| at < record.last_published);
        if record.start != Start::Known && !record.window.has_gap() && is_past() {
            origins.get_mut(origin).start = Start::Known;
        }
    }

    /// Whether to accept a rumor while this node does not know which rumors of its origin predate the join. Returns
    /// `false` if the rumor would slide the receive window past missing rumors that must not be given up yet. A refused
    /// rumor is requested again later.
    pub fn admits(
        &self,
        cx: &Context,
        members: &Members,
        origins: &mut Origins,
        origin: OriginSlot,
        sequence: u64,
        published_at: Instant,
    ) -> bool {
        self.note_if_start_is_past(origins, origin);
        self.note_if_published_before_join(cx, origins, origin, sequence, published_at);
        let record = origins.get(origin);
        let pushed_out = sequence.saturating_sub(u64::from(cx.params.limits.rumor_window));
        if pushed_out <= record.window.complete().max(record.maybe_before_join) {
            return true;
        }
        if awaits_start(cx, members, record) {
            origins.note_shown(origin, sequence, published_at);
            return false;
        }
        origins.get_mut(origin).end_wait_for_start();
        true
    }

    /// If the publication time `at` is before the join, excludes this rumor and all earlier ones from loss reports.
    pub fn note_if_published_before_join(
        &self,
        cx: &Context,
        origins: &mut Origins,
        origin: OriginSlot,
        sequence: u64,
        at: Instant,
    ) {
        if self.is_before_join(cx, at) {
            origins.get_mut(origin).note_before_join(sequence);
        }
    }

    /// Whether a rumor was published before this node joined; see [`JoinTime::is_after`].
    pub fn is_before_join(&self, cx: &Context, published_at: Instant) -> bool {
        self.joined.is_none_or(|joined| joined.is_after(cx.now(), cx.params.gossip_interval, published_at))
    }

    /// Whether a rumor was published after this node joined, however the clocks have drifted.
    pub fn is_clearly_after_join(&self, cx: &Context, published_at: Instant) -> bool {
        self.joined.is_some_and(|joined| {
            cx.now().since(published_at) + joined.clock_error(cx.now()) < cx.now().since(joined.0)
        })
    }
}

/// Whether the missing rumors of an origin must not be given up yet, because they may be from before the join, and
/// an answer may still come.
pub(super) fn awaits_start(cx: &Context, members: &Members, record: &Origin) -> bool {
    if record.start != Start::Awaited {
        return false;
    }
    let mut wait = members.settle_time() * ANSWER_WAIT;
    if answering_slot(cx, members, record).is_some() {
        wait = wait.max(cx.params.rumor_retention / CERTAIN_ANSWER_WAIT_PART);
    }
    record.gap.is_none_or(|gap| cx.now().since(gap.since) < wait)
}

/// Returns the member slot of an origin, if it is another member that is up. It can say which rumors predate a join.
fn answering_slot(cx: &Context, members: &Members, record: &Origin) -> Option<MemberSlot> {
    members.table.find(record.id).filter(|slot| *slot != LOCAL_SLOT && record.is_up(cx, members))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_tries_for_longer_if_rumors_exist() {
        let at = |millis| Instant::ZERO + Span::millis(millis);
        for (rumors_exist, millis, expected) in
            [(false, 1_999, true), (false, 2_000, false), (true, 9_999, true), (true, 10_000, false)]
        {
            let mut before_join = BeforeJoin::new(1);
            assert!(before_join.note_join(at(0)) && !before_join.note_join(at(1)), "only the first join counts");
            if rumors_exist {
                before_join.note_rumors_exist();
            }
            assert_eq!(before_join.keeps_trying(at(millis), Span::secs(1)), expected, "{rumors_exist}, {millis} ms");
        }
    }
}
