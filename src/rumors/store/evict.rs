//! Makes room in the store for a new batch.
//!
//! A flood fills the store within milliseconds, which is less than a repair takes. It must not cost other streams their
//! rumors, so not every oldest batch is evicted. Some are renewed instead.

use super::Stored;
use crate::bounded::OriginSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::rumors::Rumors;

/// A batch that only should stay is evicted once it is this many gossip intervals old.
const RECENT_INTERVALS: u32 = 100;
/// A new batch spares those of an origin that has less than this part of what its own origin has.
const SPARED_PART: u32 = 4;
/// Each new batch pays for this many renewals of batches that only should stay.
const RENEWALS_PER_BATCH: u32 = 3;
/// The most batches that must stay, and the most renewals that are saved up. This bounds the work of one call.
const KEPT_MAX: u32 = 8_192;

const _: () = assert!(KEPT_MAX <= u16::MAX as u32, "an origin counts its held batches");

/// The fate of the oldest batch if another one needs room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// It is evicted.
    None,
    /// It is renewed, unless that has been too much work lately.
    ShouldStay,
    /// It is renewed, because it would be lost otherwise.
    MustStay,
}

/// Whether this many batches and bytes are within `eighths` of the store.
pub(crate) fn is_within(limits: &Limits, eighths: u32, batches: u64, bytes: u64) -> bool {
    let part = |whole: u32| u64::from(whole) * u64::from(eighths) / 8;
    batches <= part(limits.rumors.min(KEPT_MAX)) && bytes <= part(limits.rumor_bytes)
}

fn is_recent(cx: &Context, batch: &Stored) -> bool {
    batch.age(cx.now()) < cx.params.gossip_interval * RECENT_INTERVALS
}

impl Rumors {
    /// Returns how much a batch is needed, if a new one of the origin `newcomer` wants its room.
    pub(crate) fn need_of(&self, cx: &Context, batch: &Stored, newcomer: Option<OriginSlot>) -> Need {
        let is_own = batch.hops == 0;
        // A reader that keeps up has had no chance to take it.
        let is_just_due = batch.unread > 0 && cx.deliveries.filled_at == cx.now();
        if batch.held || is_just_due || is_own && !self.flow.own.is_released(batch.first) {
            return Need::MustStay;
        }
        if !is_recent(cx, batch) {
            return Need::None;
        }
        if is_own && !self.flow.own.is_confirmed(batch.last()) {
            return Need::MustStay;
        }
        let retained = |origin| self.origins.get(origin).retained;
        let is_spared = newcomer.is_some_and(|newcomer| retained(batch.origin) * SPARED_PART < retained(newcomer));
        let is_under_way = !is_own && self.flow.streams.is_under_way(cx, batch.origin, batch.last());
        if is_spared || is_under_way || batch.unread > 0 { Need::ShouldStay } else { Need::None }
    }

    /// Evicts or renews the oldest batches until one with `len` bytes fits. Returns `false` if all must stay, or if
    /// `must_wait` says so of the index of one that would be evicted.
    pub(crate) fn make_room(
        &mut self,
        cx: &mut Context,
        newcomer: Option<OriginSlot>,
        len: usize,
        must_wait: impl Fn(&Self, &Context, u32) -> bool,
    ) -> bool {
        self.renewals = (self.renewals + RENEWALS_PER_BATCH).min(self.store.len().min(KEPT_MAX));
        let mut kept_in_a_row = 0;
        while !self.store.has_room(len) {
            let Some((index, oldest)) = self.store.oldest() else { return false };
            match self.need_of(cx, oldest, newcomer) {
                Need::MustStay if kept_in_a_row == self.store.len() => return false,
                Need::MustStay => {
                    kept_in_a_row += 1;
                    self.store.renew_oldest();
                }
                Need::ShouldStay if self.renewals > 0 => {
                    self.renewals -= 1;
                    kept_in_a_row = 0;
                    self.store.renew_oldest();
                }
                Need::ShouldStay | Need::None if must_wait(self, cx, index) => return false,
                Need::ShouldStay | Need::None => {
                    kept_in_a_row = 0;
                    self.evict_oldest(cx);
                }
            }
        }
        true
    }

    /// Removes the oldest batch from the store and from all queues. It must not be one that must stay.
    pub(crate) fn evict_oldest(&mut self, cx: &mut Context) {
        let Some((index, &oldest)) = self.store.oldest() else { return };
        debug_assert!(!oldest.held, "it has arrived, and would never be delivered");
        let is_gossiped = !self.gossip_queue.is_empty() && self.gossip_queue.status(index).is_some();
        if is_gossiped {
            self.gossip_queue.remove(index);
        }
        let was_next = self.flow.links.forget(index);
        if is_gossiped || was_next {
            cx.counters.rumors_evicted_early += u64::from(oldest.count);
        }
        self.origins.get_mut(oldest.origin).note_eviction(oldest.last());
        self.store.pop();
    }
}
