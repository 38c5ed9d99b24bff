//! Tells all members of an event by an entry with a reserved key, which soon expires. Unlike a membership update, it also
//! reaches members that have no record of its subject.

use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::keys::write::Room;
use crate::types::{Class, NodeId, Refusal, Span};
use crate::wire::Nature;

/// The key of a removal is this prefix, followed by the id of the member.
const REMOVED_PREFIX: &[u8; 8] = b"\0removed";
const LONG_SEPARATION_KEY: &[u8] = b"\0apart";
const TTL: Span = Span::secs(30);
/// The id in the announcement that all missing members were removed.
pub(crate) const EVERY_MISSING_MEMBER: NodeId = NodeId::from_u64(0);

/// An event that all members must learn of.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Announcement {
    /// An operator has removed an absent member, so no fold waits for it any more.
    Removed(NodeId),
    /// The writer was away while hundreds of publishers ended. The others may take the publishers that ended on its side for
    /// ones that they have forgotten.
    LongSeparation,
}

impl Announcement {
    pub(super) fn read(key: &[u8]) -> Option<Self> {
        let Some(id) = key.strip_prefix(REMOVED_PREFIX) else {
            return (key == LONG_SEPARATION_KEY).then_some(Self::LongSeparation);
        };
        Some(Self::Removed(NodeId::from_u64(u64::from_le_bytes(id.try_into().ok()?))))
    }
}

impl States {
    pub(crate) fn announce(&mut self, cx: &mut Context, members: &Members, what: Announcement) -> Result<(), Refusal> {
        let removal;
        let key = match what {
            Announcement::Removed(id) => {
                removal = [*REMOVED_PREFIX, id.as_u64().to_le_bytes()];
                removal.as_flattened()
            }
            Announcement::LongSeparation => LONG_SEPARATION_KEY,
        };
        let nature = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
        let log = self.own_log(cx, members)?;
        // Exceed the write limits if necessary: the store may be full because a fold waits for the removed member.
        self.append(cx, members, log, (key, &[]), (nature, Some(TTL)), Room::ToHold)
    }

    /// Passes the announcement in a received entry on to the node, if it is one.
    pub(super) fn take_announcement(&mut self, cx: &Context, slot: EntrySlot) {
        let entry = self.store.get(slot);
        if let Some(what) = Announcement::read(self.store.key(slot)).filter(|_| !entry.is_shared()) {
            // Without room for a removal, the absence ends after `down_retention`.
            let _is_noted = self.requests.announced.try_push((what, cx.now() - entry.born.age(cx.now())));
        }
    }
}
