//! The stages of an origin of which no rumor is missing. It is *fresh* while it has new rumors whose digest is not queued.
//! Once it is [settled](crate::rumors#terms), it is added to the fingerprint. Some time after it has died or left, it is
//! forgotten.

use super::{Origin, Origins, Standing, settled_sum};
use crate::bounded::{OriginSlot, boxed_slice};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::rumors::store::evict::Need;
use crate::rumors::{RUMORS_PER_STEP, Rumors, STEP_PAUSE};
use crate::types::{Instant, NodeId, Phase};

/// The number of origins that leave the list in one call.
const STEP: usize = 256;

/// The slots of the origins with new rumors whose digest is not queued yet, in the order of their first such rumor.
///
/// A new rumor only marks its origin as fresh. The digest is queued, and the origin's next check scheduled, in the next
/// gossip round, or earlier if a datagram has room for digests or the rumor timer fires. So urgent rumors are forwarded
/// sooner, and many rumors of one origin share this work.
#[derive(Debug)]
pub struct FreshOrigins {
    /// The first `len` entries are in use. The capacity is that of the table of origins.
    slots: Box<[OriginSlot]>,
    len: usize,
}

impl FreshOrigins {
    /// Creates an empty list for a table of `origins` origins.
    #[must_use]
    pub fn new(origins: usize) -> Self {
        Self { slots: boxed_slice(origins, OriginSlot::FIRST), len: 0 }
    }

    /// Returns the number of bytes that [`FreshOrigins::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(origins: usize) -> usize {
        origins * size_of::<u32>()
    }

    /// Whether no origin has new rumors whose digest is still to be queued.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Notes that an origin has new rumors, and resets its [`Origin::in_fingerprint`] to 0. Returns the previous value,
    /// which the caller must subtract from the fingerprint.
    #[must_use]
    pub fn add(&mut self, slot: OriginSlot, origin: &mut Origin) -> u64 {
        if origin.is_fresh {
            debug_assert_eq!(origin.in_fingerprint, 0, "a fresh origin does not count in the fingerprint");
            return 0;
        }
        origin.is_fresh = true;
        self.slots[self.len] = slot;
        self.len += 1;
        core::mem::take(&mut origin.in_fingerprint)
    }

    /// Removes the last [`STEP`] origins from the list, and returns their slots.
    pub fn take_step(&mut self, origins: &mut Origins) -> &[OriginSlot] {
        let taken = &self.slots[self.len.saturating_sub(STEP)..self.len];
        self.len -= taken.len();
        taken.iter().for_each(|slot| origins.get_mut(*slot).is_fresh = false);
        taken
    }
}

impl Rumors {
    /// Takes a step of queuing the digests of the origins that have new rumors. Also schedules the checks that add these origins to the
    /// fingerprint again, once their rumors have had time to spread.
    pub(crate) fn schedule_fresh_origins(&mut self, cx: &mut Context, members: &Members) {
        // A node that has left may still write an ack that was queued before, but must not arm a timer.
        if self.fresh_origins.is_empty() || cx.phase() == Phase::Left {
            return;
        }
        let slots = self.fresh_origins.take_step(&mut self.origins);
        if cx.params.rumor_digests {
            self.digest_queue.put_all_unsent(slots.iter().copied(), 0);
        }
        let (now, due) = (cx.now(), cx.now() + members.settle_time());
        for &slot in slots {
            self.origins.note_unstored(slot);
            if !self.settling.push((now, slot)) {
                self.next_checks.set_earlier(slot, due);
            }
        }
        cx.arm_earlier(Timer::Rumors, if self.fresh_origins.is_empty() { due } else { now });
    }

    /// Returns the time at which [`Self::check_settling`] has work.
    pub(crate) fn next_settling(&self, members: &Members) -> Option<Instant> {
        self.settling.nth(0).map(|(queued_at, _)| queued_at + members.settle_time())
    }

    /// Checks at most `count` origins whose new rumors have had time to reach all members ([`Members::settle_time`]).
    pub(crate) fn check_settling(&mut self, cx: &mut Context, members: &Members, count: usize) {
        let queued_by = cx.now() - members.settle_time();
        for _ in 0..count {
            let Some((queued_at, origin)) = self.settling.nth(0).filter(|(at, _)| *at <= queued_by) else { return };
            self.settling.pop();
            // Skip an origin that has a gap or a newer rumor: another check is scheduled for it.
            let is_quiet = |record: &Origin| record.gap.is_none() && record.last_arrival <= queued_at;
            if self.origins.at(origin).is_some_and(is_quiet)
                && let Some(next) = self.check_complete_origin(cx, members, origin)
            {
                self.next_checks.set(origin, next);
            }
        }
    }

    /// Checks an origin of which no rumor is missing. Returns the time of the next check, or `None` if no check is
    /// needed until the origin or the membership changes.
    ///
    /// An origin is settled once no new rumor has arrived for [`Members::settle_time`]. It then counts in the
    /// fingerprint while it is up or its last rumor has not expired. An origin that is down is removed from the table
    /// when its last rumor is twice as old as the retention time, and none of its rumors is in the store.
    pub(crate) fn check_complete_origin(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
    ) -> Option<Instant> {
        let now = cx.now();
        let settle = members.settle_time();
        let record = self.origins.get(origin);
        if record.is_fresh || record.withheld > 0 {
            return Some(now + cx.params.gossip_interval);
        }
        debug_assert_eq!(record.held, 0, "no rumor waits for an earlier one if none is missing");
        let settled_at = record.last_arrival + settle;
        if now < settled_at {
            return Some(settled_at);
        }
        if self.sends_digests_of(cx, members, origin) {
            let (sum, expires_at) = (settled_sum(record.last()), record.last_published + cx.params.rumor_retention);
            let is_up = record.is_up(cx, members);
            self.set_in_fingerprint(now, origin, sum);
            return (!is_up).then_some(expires_at);
        }
        let forgotten_at = record.last_published + cx.params.rumor_retention * 2;
        self.set_in_fingerprint(now, origin, 0);
        // If there is no room yet, the origin tries again when it leaves the table.
        let _is_kept = self.marks.keep_last_of(cx, self.origins.get(origin), Standing::Ended);
        if now < forgotten_at {
            return Some(forgotten_at);
        }
        self.evict_expired(cx);
        if self.origins.get(origin).retained > 0 || self.before_join.defers(origin) {
            return Some(if now < self.evicts_from { self.evicts_from } else { now + cx.params.rumor_retention });
        }
        (!self.retire(cx, members, origin)).then(|| now + cx.params.rumor_retention)
    }

    /// Replaces an origin of which no rumor is retained or missing with its mark. Returns `false` if there is no room for that.
    pub(crate) fn retire(&mut self, cx: &mut Context, members: &Members, slot: OriginSlot) -> bool {
        let record = self.origins.get(slot);
        let standing = if record.is_up(cx, members) {
            Standing::Up
        } else if cx.now() < record.last_published + cx.params.rumor_retention {
            Standing::Recent
        } else {
            Standing::Ended
        };
        if !self.marks.keep_last_of(cx, record, standing) {
            return false;
        }
        self.set_in_fingerprint(cx.now(), slot, 0);
        self.flow.streams.remove(slot);
        self.digest_queue.remove(slot);
        self.next_checks.cancel(slot);
        self.origins.remove(slot);
        cx.counters.origins_forgotten += 1;
        true
    }

    /// Evicts the rumors that are older than twice the retention time. Stops at an unread one: a
    /// rumor that was held back for in-order delivery can be that old, and the program must still be able to read it.
    /// After [`RUMORS_PER_STEP`] batches, it pauses until `evicts_from`.
    fn evict_expired(&mut self, cx: &mut Context) {
        let now = cx.now();
        if now < self.evicts_from {
            return;
        }
        let retention = cx.params.rumor_retention * 2;
        for _ in 0..RUMORS_PER_STEP {
            let oldest = self.store.oldest().map(|(_, batch)| batch);
            let Some(oldest) = oldest.filter(|batch| batch.published_at + retention <= now) else { return };
            if oldest.unread > 0 && !cx.deliveries.is_empty() {
                return;
            }
            match self.need_of(cx, oldest, None) {
                Need::MustStay => self.store.renew_oldest(),
                Need::ShouldStay | Need::None => self.evict_oldest(cx),
            }
        }
        self.evicts_from = now + STEP_PAUSE;
    }

    /// Removes the hashes of origins from the fingerprint, because new rumors of them have arrived.
    pub(crate) fn subtract_from_fingerprint(&mut self, now: Instant, amount: u64) {
        if amount != 0 {
            (self.root, self.root_changed_at) = (self.root.wrapping_sub(amount), now);
        }
    }

    /// Sets the amount that an origin adds to the fingerprint of the rumors. 0 if it does not count.
    pub(crate) fn set_in_fingerprint(&mut self, now: Instant, origin: OriginSlot, sum: u64) {
        let record = self.origins.get_mut(origin);
        if record.in_fingerprint != sum {
            let change = sum.wrapping_sub(record.in_fingerprint);
            record.in_fingerprint = sum;
            self.root = self.root.wrapping_add(change);
            self.root_changed_at = now;
        }
    }

    /// Schedules a check of all instances of an origin, because the member has come up, has gone down or has begun
    /// another generation. The check decides which instances count in the fingerprint.
    pub(crate) fn origin_up_or_down(&mut self, cx: &mut Context, members: &Members, id: NodeId) {
        if id == cx.me.id {
            return;
        }
        self.marks.check_member(cx, members, &self.origins, id);
        if self.origins.len() == 0 {
            return;
        }
        let now = cx.now();
        let mut any = false;
        for origin in self.origins.range(id, id) {
            self.next_checks.set_earlier(origin, now);
            any = true;
        }
        if any {
            cx.arm_earlier(Timer::Rumors, now);
        }
    }
}
