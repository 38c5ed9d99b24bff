//! Writes several attributes as one *group*, which the views of all members show as a whole or not at all.
//!
//! A page leaves out superseded entries, so even a log without gaps may hold only a part of a group. Two reserved
//! entries let a reader find that out. Members that do not know them store and forward them like any other.
//!
//! - The *marker* precedes the first group of a process. It is never superseded, so a replica that holds an entry of a
//!   group, and has no gap before it, also holds the marker.
//! - The *commit* follows each later write or group. Its value is the sum of the hashes of the log's
//!   [plain](crate::state::store::Store::is_plain) entries. A replica with the same sum has all of them.

use super::write::Room;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::types::Class;
use crate::wire::Nature;

/// The key of the [marker](self).
pub(crate) const MARKER_KEY: &[u8] = b"\0groups";
/// The key of the [commit](self).
pub(crate) const COMMIT_KEY: &[u8] = b"\0commit";

impl States {
    /// Writes the [commit](self), if this process has written a group and the commit is not its last write.
    pub(in crate::state) fn commit(&mut self, cx: &mut Context, members: &Members, class: Class) {
        if !self.writes_groups || !cx.is_member() {
            return;
        }
        let Ok(log) = self.own_log(cx, members) else { return };
        let write_of = |states: &Self, key| {
            let slot = states.store.find(cx.me.id, key);
            slot.map(|slot| states.store.get(slot).write_id()).filter(|(its_log, _)| *its_log == log)
        };
        let has_marker = write_of(self, MARKER_KEY).is_some();
        if write_of(self, COMMIT_KEY) == Some((log, self.store.log(log).complete)) {
            return;
        }
        let (sum, nature) = (self.store.plain_sum(log).to_le_bytes(), plain(class));
        // The marker is missing only after this node has lost its membership. Each commit takes the room of the last.
        let entries = [(MARKER_KEY, &[][..]), (COMMIT_KEY, &sum[..])];
        for entry in &entries[usize::from(has_marker)..] {
            let written = self.append(cx, members, log, *entry, (nature, None), Room::ToHold);
            cx.counters.state_refused += u64::from(written.is_err());
        }
    }
}

/// Returns the nature of an ephemeral attribute.
pub(super) const fn plain(class: Class) -> Nature {
    Nature { class, durable: false, shared: false, removed: false }
}
