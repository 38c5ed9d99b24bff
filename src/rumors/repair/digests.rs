//! Writes digests. A digest shows which rumors of an origin have arrived at this node, and which of them it can supply.

use crate::bounded::{Offer, OriginSlot};
use crate::context::Context;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::{Origin, Origins};
use crate::rumors::store::{RumorStore, Stored};
use crate::types::{Instant, RumorId};
use crate::wire::{Digest, Kind, RawDigest, Writer};

/// The number of obsolete digests that leave the queue for one datagram. They take no room in it.
const OBSOLETE_MAX: u32 = 256;

impl Rumors {
    /// Adds digests to a datagram until at most `reserved` bytes of it remain free. Those that were sent least often
    /// come first.
    pub(crate) fn write_digests(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        reserved: usize,
    ) {
        let (now, sends_max) = (cx.now(), self.rumor_sends(cx, members));
        let Self { digest_queue, origins, store, .. } = self;
        let mut obsolete = 0;
        let sent = writer.push_records(Kind::RumorDigests, |records| {
            digest_queue.send_least_sent(0, sends_max, |origin| {
                if records.remaining() <= reserved || obsolete == OBSOLETE_MAX {
                    return Offer::Full;
                }
                let fits = match origins.kept_digest(origin, now) {
                    Some(digest) => records.push(digest, &[]),
                    None => match renew_digest(cx, members, origins, store, origin) {
                        Some(digest) => records.push(&digest, &[]),
                        None => {
                            obsolete += 1;
                            return Offer::Obsolete;
                        }
                    },
                };
                if fits { Offer::Sent } else { Offer::Full }
            });
        });
        cx.counters.sent_many(Kind::RumorDigests, u64::from(sent));
    }

    /// Sends the digest of an origin in the next gossip rounds, although none of its rumors is new.
    pub(super) fn repeat_digest(&mut self, cx: &mut Context, origin: OriginSlot) {
        self.digest_queue.put(origin, 0, 0);
        cx.arm_gossip_round();
    }

    /// Writes the digest of this node's own rumors, if it has published any.
    pub(crate) fn write_own_digest(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        if let Some(origin) = self.origins.find(cx.me.id, cx.me.boot.tag()) {
            let digest = RawDigest::new(&self.digest_of(cx, origin));
            cx.put(writer, Kind::RumorDigests, &digest);
        }
    }

    /// Whether this node sends digests of an origin. It does so while the origin is up, or while the last rumor of the
    /// origin is younger than the retention time. Later, some members may have forgotten which of the rumors they have
    /// received, and would request them again.
    pub(crate) fn sends_digests_of(&self, cx: &Context, members: &Members, origin: OriginSlot) -> bool {
        is_in_digests(cx, members, self.origins.get(origin))
    }

    /// Returns the digest of an origin.
    pub(crate) fn digest_of(&mut self, cx: &Context, origin: OriginSlot) -> Digest {
        update_supplied_after(cx, self.origins.get_mut(origin), origin, &self.store);
        digest_up_to(&self.origins, origin, self.origins.get(origin).window.complete())
    }

    /// Returns the digest of an origin for a page of anti-entropy. Unlike other digests, it always shows the highest
    /// known sequence number. A new member learns from it which rumors predate its join, and would report others as
    /// lost.
    pub(super) fn digest_for_page(&mut self, cx: &Context, origin: OriginSlot) -> Digest {
        let digest = self.digest_of(cx, origin);
        Digest { ahead: saturated(self.origins.get(origin).window.highest() - digest.complete), ..digest }
    }

    /// Returns a digest that shows exactly the first rumor of an origin that this node can supply. If the 16-bit field
    /// `kept` would saturate, the digest omits the latest rumors instead.
    pub(super) fn digest_of_first(&mut self, cx: &Context, origin: OriginSlot) -> Digest {
        let record = self.origins.get_mut(origin);
        update_supplied_after(cx, record, origin, &self.store);
        let last = record.supplied_after.saturating_add(u64::from(u16::MAX) - 1).min(record.window.complete());
        digest_up_to(&self.origins, origin, last)
    }
}

/// Returns the digest of a node that knows all rumors up to `last`, and can supply none.
pub(super) const fn digest_without_rumors(last: RumorId) -> Digest {
    Digest { origin: last.origin, boot: last.boot, complete: last.sequence, ahead: 0, kept: 0, seen: 0 }
}

/// See [`Rumors::sends_digests_of`].
#[inline(always)]
fn is_in_digests(cx: &Context, members: &Members, record: &Origin) -> bool {
    cx.now() < record.last_published + cx.params.rumor_retention || record.is_up(cx, members)
}

/// Computes and caches the digest of an origin. Returns `None` if this node no longer sends digests of the origin.
fn renew_digest(
    cx: &Context,
    members: &Members,
    origins: &mut Origins,
    store: &RumorStore,
    origin: OriginSlot,
) -> Option<RawDigest> {
    let record = origins.get_mut(origin);
    if !is_in_digests(cx, members, record) {
        return None;
    }
    // The digest expires when the first rumor that can be supplied gets too old. It also expires when the last rumor
    // gets too old, because this node may then stop sending digests of the origin.
    let first_published = update_supplied_after(cx, record, origin, store).unwrap_or(record.last_published);
    let expires = first_published.min(record.last_published) + cx.params.rumor_retention;
    let complete = record.window.complete();
    let digest = RawDigest::new(&digest_up_to(origins, origin, complete));
    origins.keep_digest(origin, digest, expires);
    Some(digest)
}

/// Raises `supplied_after` past the rumors of an origin that this node can no longer supply: they are not retained, or
/// older than the retention time. The number never falls. `origin` is the slot of `record`.
///
/// Returns the publication time of the first rumor that can be supplied, if there is one.
fn update_supplied_after(cx: &Context, record: &mut Origin, origin: OriginSlot, store: &RumorStore) -> Option<Instant> {
    let complete = record.window.complete();
    // If a rumor has expired, so have all earlier ones.
    let is_gone =
        |batch: &Stored| batch.last() <= record.supplied_after || batch.age(cx.now()) > cx.params.rumor_retention;
    let after = store.last_early(origin, is_gone).map_or(0, Stored::last).min(complete).max(record.supplied_after);
    let first = store.from(origin, after + 1).next().map(|index| store.get(index)).filter(|it| it.first <= complete);
    record.supplied_after = after.max(first.map_or(complete, |first| first.first - 1));
    first.map(|first| first.published_at)
}

/// Returns a digest with the watermark `complete`, which must not be above the origin's actual watermark.
fn digest_up_to(origins: &Origins, origin: OriginSlot, complete: u64) -> Digest {
    let record = origins.get(origin);
    debug_assert!(complete <= record.window.complete(), "no rumor up to `complete` is missing");
    let shown = record.window.highest() - u64::from(record.withheld);
    let complete = complete.min(shown);
    let (ahead, seen) =
        if complete == shown || record.withheld > 0 { (0, 0) } else { beyond(origins, origin, complete) };
    let kept = saturated(complete.saturating_sub(record.supplied_after));
    Digest { origin: record.id, boot: record.boot, complete, ahead, kept, seen }
}

/// Returns the fields `ahead` and `seen` of a digest, which describe the rumors after `complete`.
///
/// `ahead` normally reaches the highest sequence number that this node has heard of, so that all members learn of it.
/// If that rumor may predate this node's join, `ahead` covers only received rumors. Otherwise later joiners would take
/// the missing rumors for new ones, and report them as lost.
fn beyond(origins: &Origins, origin: OriginSlot, complete: u64) -> (u16, u64) {
    let record = origins.get(origin);
    let seen = record.window.arrived_after(origins.bits(origin), complete);
    let ahead = match record.window.highest() {
        highest if highest <= record.maybe_before_join => u64::from(u64::BITS - seen.leading_zeros()),
        highest => highest - complete,
    };
    (saturated(ahead), seen)
}

fn saturated(n: u64) -> u16 {
    u16::try_from(n).unwrap_or(u16::MAX)
}
