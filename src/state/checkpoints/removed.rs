//! Tells all members that an operator has removed an absent member, so that no fold waits for it any more.
//!
//! A membership update does not suffice. Members that know of the absence only from a seed or from their data folder do
//! not have the member in their tables, and so do not forward updates about it.

use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::keys::write::Room;
use crate::types::{Class, NodeId, Refusal, Span};
use crate::wire::Nature;

/// The key of the announcement is this prefix, followed by the id of the member.
pub(in crate::state) const REMOVED_PREFIX: &[u8; 8] = b"\0removed";
const TTL: Span = Span::secs(30);
/// The id in the announcement that all missing members were removed.
pub(crate) const EVERY_MISSING_MEMBER: NodeId = NodeId::from_u64(0);

impl States {
    /// Writes the entry that says that a member was removed.
    pub(crate) fn announce_removal(&mut self, cx: &mut Context, members: &Members, id: NodeId) -> Result<(), Refusal> {
        let nature = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
        // Exceed the write limits if necessary: the store may be full because a fold waits for this member.
        let (key, log) = ([*REMOVED_PREFIX, id.as_u64().to_le_bytes()], self.own_log(cx, members)?);
        self.append(cx, members, log, (key.as_flattened(), &[]), (nature, Some(TTL)), Room::ToHold)
    }

    /// Ends the absence of a member, if the entry in a slot says that it was removed.
    pub(in crate::state) fn apply_removal(&mut self, cx: &Context, slot: EntrySlot) {
        let id =
            self.store.key(slot).strip_prefix(REMOVED_PREFIX).and_then(|id| id.try_into().ok()).map(u64::from_le_bytes);
        if let (Some(id), false) = (id, self.store.get(slot).is_shared()) {
            let given_at = cx.now() - self.store.get(slot).born.age(cx.now());
            // If there is no room, the absence ends after `down_retention`.
            let _is_noted = self.requests.removed.try_push((NodeId::from_u64(id), given_at));
        }
    }
}
