//! The Plumtree links of a *stream*: an origin that publishes steadily.
//!
//! At first, a node pushes the stream to all its usual peers, so members get duplicates. A member that gets a duplicate
//! tells the sender (prune), which makes the link *lazy*: it carries no more payloads of this stream. The remaining
//! *eager* links form a tree of the fastest paths.
//!
//! Digests travel to random members in gossip rounds. A node that is cut off from the tree sees from a digest that it
//! misses a rumor, and requests it (graft). The member that it asks pushes the stream to it from then on.

use crate::bounded::MemberSlot;
use crate::types::{Instant, Span};

/// The maximum number of Plumtree links, eager or lazy, that a node has for one origin.
const LINKS_MAX: usize = 8;
/// An origin that publishes this many rumors in close succession counts as a *stream*, and gets a Plumtree.
const STREAM_AFTER: u8 = 8;
/// A node's parent in the Plumtree is replaced when more than this many batches in a row arrive first from other peers.
const PARENT_MISSES_MAX: u8 = 3;
/// A new parent is grafted up to this many times, because a graft can be lost.
const GRAFTS_OF_NEW_PARENT: u8 = 3;

/// A Plumtree link to one peer. The low bits hold the peer's slot plus one, and the top bit is [`StreamLink::LAZY`]. 0
/// means no link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StreamLink(u32);

impl StreamLink {
    /// Set if the link is pruned: the peer receives the rumors earlier from other nodes.
    const LAZY: u32 = 1 << 31;

    const fn eager(slot: MemberSlot) -> Self {
        Self(slot.number() + 1)
    }

    const fn lazy(slot: MemberSlot) -> Self {
        Self((slot.number() + 1) | Self::LAZY)
    }

    const fn slot(self) -> MemberSlot {
        MemberSlot::new((self.0 & !Self::LAZY) - 1)
    }

    const fn is_lazy(self) -> bool {
        self.0 & Self::LAZY != 0
    }
}

/// The way by which a rumor has come to this node.
#[derive(Clone, Copy, Debug)]
pub struct Via {
    /// The slot of the peer that sent it.
    pub slot: MemberSlot,
    /// The number of hops that it took, the last one included.
    pub hops: u8,
}

/// The peer from which the rumors of an origin usually arrive first.
#[derive(Clone, Copy, Debug)]
struct Parent {
    /// [`MemberSlot::NONE`] if no rumor has arrived from a member yet.
    slot: MemberSlot,
    /// The number of hops that the last rumor from this peer had travelled.
    hops: u8,
    /// The number of batches in a row that arrived first from other peers.
    misses: u8,
    /// How many more prunes of other links come with a graft of this one.
    grafts_left: u8,
    /// The time since which this peer has been the parent.
    since: Instant,
}

impl Default for Parent {
    /// Returns no parent. The next rumor from a member replaces it.
    fn default() -> Self {
        Self { slot: MemberSlot::NONE, hops: 0, misses: PARENT_MISSES_MAX, grafts_left: 0, since: Instant::ZERO }
    }
}

/// This node's links in the Plumtree of one origin. They are used while the origin is a *stream*: it publishes
/// steadily.
#[derive(Clone, Debug, Default)]
#[repr(C)]
pub struct StreamLinks {
    /// The membership version for which `list` was last updated. It changes whenever a member comes up, goes down or
    /// begins a new generation.
    version: u32,
    /// The number of rumors that the origin has published in close succession. It stops at [`STREAM_AFTER`].
    in_succession: u8,
    /// The number of links in `list`.
    len: u8,
    parent: Parent,
    /// The links, followed by unused entries, which are 0.
    list: [StreamLink; LINKS_MAX],
}

impl StreamLinks {
    /// Whether the origin publishes steadily.
    #[must_use]
    pub const fn is_stream(&self) -> bool {
        self.in_succession >= STREAM_AFTER
    }

    /// Resets the links and the parent, because the origin has paused for too long to count as a stream.
    pub fn end_stream(&mut self) {
        *self = Self { version: self.version, ..Self::default() };
    }

    /// Notes a batch of `count` new rumors. `from` is `None` if its sender must not become the parent.
    pub fn note_rumors(&mut self, now: Instant, count: u8, from: Option<Via>) {
        self.in_succession = (self.in_succession + count).min(STREAM_AFTER);
        let Some(Via { slot, hops }) = from else { return };
        if self.parent.slot == slot {
            (self.parent.hops, self.parent.misses) = (hops, 0);
        } else if self.parent.misses < PARENT_MISSES_MAX {
            self.parent.misses += 1;
        } else {
            let grafts_left = if self.is_stream() { GRAFTS_OF_NEW_PARENT } else { 0 };
            self.parent = Parent { slot, hops, misses: 0, grafts_left, since: now };
        }
    }

    /// Returns the slot of the peer from which the rumors usually arrive first. That peer may have gone since.
    #[must_use]
    pub fn parent(&self) -> Option<MemberSlot> {
        Some(self.parent.slot).filter(|slot| *slot != MemberSlot::NONE)
    }

    /// Returns the number of hops by which the rumors come from the parent, or 0 if there is none.
    #[must_use]
    pub const fn hops(&self) -> u8 {
        self.parent.hops
    }

    /// Returns the parent if this node must graft it, because it prunes another link.
    ///
    /// A peer can become the parent by rumors that it sent before a prune reached it. Without the graft, no link would
    /// be left.
    pub fn take_parent_to_graft(&mut self) -> Option<MemberSlot> {
        self.parent.grafts_left = self.parent.grafts_left.checked_sub(1)?;
        Some(self.parent.slot)
    }

    /// Whether this node may prune the link from the peer `from`, whose duplicate has arrived after `hops` hops.
    ///
    /// The [`Parent`] is never pruned, so at least one member always pushes the stream to this node. While the parent
    /// is younger than `settled`, peers with a shorter path than the parent's are not pruned either. Otherwise two
    /// nodes that have just become each other's parents could prune all other links, and get no more rumors.
    #[must_use]
    pub fn may_prune(&self, now: Instant, from: MemberSlot, hops: u8, settled: Span) -> bool {
        let parent = self.parent;
        if parent.slot == MemberSlot::NONE || !self.is_stream() {
            return true;
        }
        parent.slot != from && (hops >= parent.hops || now.since(parent.since) >= settled)
    }

    /// Whether links exist, and no member has come up, gone down or restarted since their last update.
    #[must_use]
    pub fn is_up_to_date(&self, version: u32) -> bool {
        self.version == version && self.len > 0
    }

    /// Updates the links when the membership has changed or the stream begins. Removes the links to peers that are
    /// down. Then adds eager links to `default_peers`, the usual peers for eager push, until there are as many links as
    /// those.
    pub fn update(&mut self, version: u32, default_peers: &[MemberSlot], is_up: impl Fn(MemberSlot) -> bool) {
        self.version = version;
        let old = core::mem::take(&mut self.list);
        let len = usize::from(core::mem::take(&mut self.len));
        for link in old[..len].iter().filter(|link| is_up(link.slot())) {
            self.add(*link);
        }
        for slot in default_peers {
            if self.links().len() < default_peers.len() && self.link_to(*slot).is_none() {
                self.add(StreamLink::eager(*slot));
            }
        }
        debug_assert!(
            self.links().iter().all(|link| is_up(link.slot())),
            "rumors are forwarded to members that are up"
        );
    }

    fn links(&self) -> &[StreamLink] {
        &self.list[..usize::from(self.len)]
    }

    fn link_to(&mut self, slot: MemberSlot) -> Option<&mut StreamLink> {
        self.list[..usize::from(self.len)].iter_mut().find(|link| link.slot() == slot)
    }

    /// Adds a link. If there is no room for it, the peer can still request each rumor that it misses.
    fn add(&mut self, link: StreamLink) {
        if let Some(unused) = self.list.get_mut(usize::from(self.len)) {
            *unused = link;
            self.len += 1;
        }
    }

    /// Makes the link to a peer lazy, because the peer has reported a duplicate.
    pub fn prune(&mut self, slot: MemberSlot) {
        if let Some(link) = self.link_to(slot) {
            *link = StreamLink::lazy(slot);
        }
    }

    /// Makes the link to a peer eager, adding it if necessary, because the peer has requested a missing rumor. Does
    /// nothing if the origin is not a stream. If there is no room, the new link replaces a lazy one.
    pub fn graft(&mut self, slot: MemberSlot) {
        if !self.is_stream() {
            return;
        }
        if let Some(link) = self.link_to(slot) {
            *link = StreamLink::eager(slot);
        } else if usize::from(self.len) < LINKS_MAX {
            self.add(StreamLink::eager(slot));
        } else if let Some(lazy) = self.list.iter_mut().rfind(|link| link.is_lazy()) {
            *lazy = StreamLink::eager(slot);
        }
    }

    /// Returns the slots of the peers to which this node pushes the stream.
    pub fn eager_peers(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.links().iter().filter(|link| !link.is_lazy()).map(|link| link.slot())
    }

    /// Whether this node pushes the stream to a peer.
    #[must_use]
    pub fn is_eager(&self, slot: MemberSlot) -> bool {
        // No early exit, so that the compiler can vectorize the search. It runs for each copy of a rumor.
        self.list.iter().fold(false, |found, link| found | (*link == StreamLink::eager(slot)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::from_nanos(1_000_000_000);

    fn stream(from: MemberSlot) -> StreamLinks {
        let mut links = StreamLinks::default();
        (0..STREAM_AFTER).for_each(|_| links.note_rumors(NOW, 1, Some(Via { slot: from, hops: 2 })));
        links.update(1, &[10, 11, 12].map(MemberSlot::new), |_| true);
        links
    }

    #[test]
    fn prune_and_graft_switch_links() {
        let mut links = stream(MemberSlot::new(5));
        assert!(
            links.is_stream()
                && links.may_prune(NOW, MemberSlot::new(6), 2, Span::millis(50))
                && !links.may_prune(NOW, MemberSlot::new(5), 2, Span::millis(50))
        );
        links.prune(MemberSlot::new(11));
        links.prune(MemberSlot::new(77));
        assert_eq!(links.eager_peers().collect::<Vec<_>>(), [10, 12].map(MemberSlot::new));
        links.graft(MemberSlot::new(11));
        links.graft(MemberSlot::new(40));
        assert_eq!(links.eager_peers().collect::<Vec<_>>(), [10, 11, 12, 40].map(MemberSlot::new));
        links.prune(MemberSlot::new(12));
        assert!((0..50).filter(|slot| links.is_eager(MemberSlot::new(*slot))).eq([10, 11, 40]));
    }

    #[test]
    fn lazy_links_make_room_for_grafts() {
        let mut links = stream(MemberSlot::new(5));
        for slot in (20..60).map(MemberSlot::new) {
            links.graft(slot);
            assert!(links.is_eager(slot), "{slot:?}");
            links.prune(slot);
        }
        assert_eq!(links.eager_peers().collect::<Vec<_>>(), [10, 11, 12].map(MemberSlot::new));
    }

    #[test]
    fn only_a_later_parent_is_grafted() {
        let mut links = stream(MemberSlot::new(5));
        assert_eq!(links.take_parent_to_graft(), None);
        (0..=PARENT_MISSES_MAX)
            .for_each(|_| links.note_rumors(NOW, 1, Some(Via { slot: MemberSlot::new(6), hops: 2 })));
        assert!(core::iter::from_fn(|| links.take_parent_to_graft()).take(9).eq([MemberSlot::new(6); 3]));
    }

    #[test]
    fn an_update_replaces_only_departed_peers() {
        let mut links = stream(MemberSlot::new(5));
        links.prune(MemberSlot::new(10));
        links.update(2, &[10, 13, 14].map(MemberSlot::new), |slot| slot != MemberSlot::new(11));
        assert_eq!(links.eager_peers().collect::<Vec<_>>(), [12, 13].map(MemberSlot::new));
        assert!(links.is_up_to_date(2) && !links.is_up_to_date(1));
    }

    #[test]
    fn ending_a_stream_forgets_its_links() {
        let mut links = stream(MemberSlot::new(5));
        links.end_stream();
        links.note_rumors(NOW, 1, Some(Via { slot: MemberSlot::new(5), hops: 2 }));
        assert!(!links.is_stream() && links.eager_peers().count() == 0);
    }

    #[test]
    fn a_faster_peer_replaces_the_parent() {
        let mut links = stream(MemberSlot::new(5));
        (0..PARENT_MISSES_MAX).for_each(|_| links.note_rumors(NOW, 1, Some(Via { slot: MemberSlot::new(6), hops: 2 })));
        assert!(!links.may_prune(NOW, MemberSlot::new(5), 2, Span::millis(50)), "late a few times");
        links.note_rumors(NOW, 1, Some(Via { slot: MemberSlot::new(6), hops: 2 }));
        assert!(
            links.may_prune(NOW, MemberSlot::new(5), 2, Span::millis(50))
                && !links.may_prune(NOW, MemberSlot::new(6), 2, Span::millis(50))
        );
    }

    #[test]
    fn shorter_paths_are_pruned_only_later() {
        let mut links = StreamLinks::default();
        (0..STREAM_AFTER).for_each(|_| links.note_rumors(NOW, 1, Some(Via { slot: MemberSlot::new(5), hops: 3 })));
        let settled = Span::millis(50);
        let cases = [
            // A peer sends a duplicate of a rumor that came from the parent after 3 hops. Columns: the hops of the
            // duplicate, the age of the parent link, whether the peer is pruned, and the reason.
            (2, Span::millis(49), false, "a shorter path, and the parent is new"),
            (2, settled, true, "the longer path is the faster one"),
            (3, Span::ZERO, true, "as long"),
            (4, Span::ZERO, true, "longer"),
        ];
        for (hops, after, prunes, because) in cases {
            assert_eq!(links.may_prune(NOW + after, MemberSlot::new(6), hops, settled), prunes, "{because}");
        }
        assert!(!links.may_prune(NOW + Span::secs(9), MemberSlot::new(5), 1, settled), "the parent never");
    }
}
