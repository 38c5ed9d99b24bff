//! Finds a slot for a new origin.
//!
//! The table is a cache. If it is full, an origin of which no rumor is retained or missing gives up its slot, and keeps a
//! mark. If there is none, the oldest rumors are evicted until there is one. So no origin can keep another out.

use super::closing::close_origin;
use crate::bounded::OriginSlot;
use crate::context::Context;
use crate::events::Capacity;
use crate::members::Members;
use crate::rumors::origins::{Instance, Origin, SequenceWindow, Standing, is_own};
use crate::rumors::store::evict::Need;
use crate::rumors::{RUMORS_PER_STEP, Rumors};
use crate::types::NodeId;

/// The most origins that one search looks at.
const LOOKS_MAX: usize = 256;
/// A gone origin with missing rumors keeps its slot in a full table for this many [`Members::settle_time`]s.
const GONE_GAP_WAIT: u32 = 2;

impl Rumors {
    /// Adds another node's origin to the table, and returns its slot. Its rumors up to `begin_after` count as received,
    /// or those up to its mark.
    ///
    /// Returns `None` if no room can be made at the moment. A later digest or end then shows the origin again.
    pub(crate) fn add_origin(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (id, boot): Instance,
        begin_after: u64,
    ) -> Option<OriginSlot> {
        debug_assert!(cx.division.part.has(id), "the table holds only origins that this event loop handles");
        // The mark goes first, so that the origin that makes room can have its place.
        let (now, mark) = (cx.now(), self.marks.get((id, boot)));
        self.marks.remove((id, boot));
        let others = self.origins.len() - u32::from(self.published.is_some());
        if others == cx.params.limits.origins && !make_room(cx, members, self, id) {
            cx.counters.origins_refused += 1;
            let is_back = mark.is_none_or(|mark| self.marks.keep(cx, mark));
            debug_assert!(is_back, "no other mark has taken its place");
            return None;
        }
        let own_mark = mark.filter(|mark| mark.standing != Standing::Inherited);
        let window = SequenceWindow::starting_after(own_mark.map_or(begin_after, |mark| mark.sequence));
        // No rumor of this origin has arrived yet, so use a time in the distant past as a placeholder.
        let slot = self.origins.add(id, boot, window, now - cx.params.rumor_retention)?;
        let record = self.origins.get_mut(slot);
        if window.complete() > 0 {
            record.shown_at = own_mark.map_or(now, |mark| mark.published_by);
        }
        if let Some(mark) = mark.filter(|mark| mark.standing == Standing::Inherited) {
            // An origin that is up knows better.
            if !record.is_up(cx, members) {
                record.note_before_join(mark.sequence);
            }
            self.origins.note_shown(slot, mark.sequence, mark.published_by);
        }
        self.note_origin_change(cx, members, slot);
        Some(slot)
    }
}

/// Takes a step of freeing a slot for the origin `newcomer`. Returns whether there is one now. Reports the limit as too
/// low if it costs a member that is up its rumors, or if the marks have no room either.
fn make_room(cx: &mut Context, members: &Members, rumors: &mut Rumors, newcomer: NodeId) -> bool {
    rumors.schedule_fresh_origins(cx, members);
    let Some(slot) = find_idle(cx, members, rumors) else { return false };
    let record = rumors.origins.get(slot);
    let is_early = cx.now() < record.last_published + cx.params.rumor_retention && record.is_up(cx, members);
    let is_retired = rumors.retire(cx, members, slot);
    if is_early || !is_retired {
        let max = cx.params.limits.origins;
        cx.report_full(members.table.named(newcomer), Capacity::Origins, max, max);
    }
    is_retired
}

/// Returns an idle origin. If it finds none, it evicts rumors, or at last gives up the gap of an origin that has gone.
fn find_idle(cx: &mut Context, members: &Members, rumors: &mut Rumors) -> Option<OriginSlot> {
    let (end, noticed_by, mut stale) = (rumors.origins.end(), cx.now() - members.settle_time() * GONE_GAP_WAIT, None);
    let first = cx.rng.below(end);
    for slot in (first..end).chain(0..first).take(LOOKS_MAX).map(OriginSlot::new) {
        if is_idle(cx, rumors, slot) {
            return Some(slot);
        }
        let is_stale =
            |record: &Origin| record.gap.is_some_and(|gap| gap.since <= noticed_by) && !record.is_up(cx, members);
        stale = stale.or(rumors.origins.at(slot).is_some_and(is_stale).then_some(slot));
    }
    for _ in 0..RUMORS_PER_STEP {
        let Some(slot) = evict_oldest(cx, members, rumors) else { break };
        if is_idle(cx, rumors, slot) {
            return Some(slot);
        }
    }
    close_origin(cx, members, rumors, stale?);
    stale.filter(|slot| is_idle(cx, rumors, *slot))
}

/// Evicts or renews the oldest batch, unless the program has yet to read it or others still need it. Returns the slot of its origin.
fn evict_oldest(cx: &mut Context, members: &Members, rumors: &mut Rumors) -> Option<OriginSlot> {
    let (index, &oldest) = rumors.store.oldest()?;
    let is_new = cx.now().since(oldest.arrived_at) < members.settle_time();
    let is_unread = oldest.unread > 0 && !cx.deliveries.is_empty();
    let is_pushed = rumors.flow.links.ids().any(|id| rumors.flow.links.get(id).next() == Some(index));
    if is_unread || is_new && (is_pushed || rumors.awaits_gossip(cx, members, index)) {
        return None;
    }
    match rumors.need_of(cx, &oldest, None) {
        Need::MustStay => rumors.store.renew_oldest(),
        Need::ShouldStay | Need::None => rumors.evict_oldest(cx),
    }
    Some(oldest.origin)
}

/// Whether a slot holds another node's origin for which a mark would do.
fn is_idle(cx: &Context, rumors: &Rumors, slot: OriginSlot) -> bool {
    rumors.origins.at(slot).is_some_and(|record| {
        let is_in_use = record.retained > 0 || record.is_fresh || record.window.has_gap();
        !is_in_use && !is_own(cx, record.id, record.boot) && !rumors.before_join.defers(slot)
    })
}
