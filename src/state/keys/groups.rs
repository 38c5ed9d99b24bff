//! Writes several attributes as one *group*, which the views of all members show as a whole or not at all.
//!
//! A page leaves out superseded entries, so even a log without gaps may hold only a part of a group. Two reserved
//! entries let a reader find that out. Members that do not know them store and forward them like any other.
//!
//! - The *marker* precedes the first group of a process. It is never superseded, so a replica that holds an entry of a
//!   group, and has no gap before it, also holds the marker.
//! - The *commit* follows each later write or group. Its value is the sum of the hashes of the log's
//!   [plain](crate::state::store::Store::is_plain) entries. A replica with the same sum has all of them.

use super::write::{Room, plain};
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::types::Class;

/// The key of the [marker](self).
pub(crate) const MARKER_KEY: &[u8] = b"\0groups";
/// The key of the [commit](self).
pub(crate) const COMMIT_KEY: &[u8] = b"\0commit";

impl States {
    /// Writes the [commit](self), if this process has written a group, and has written anything since the last commit.
    /// While attributes wait to be written in a new generation, or a group is incomplete, it writes only the marker.
    pub(in crate::state) fn commit(&mut self, cx: &mut Context, members: &Members, class: Class) {
        if !self.writes_groups || !cx.is_member() {
            return;
        }
        let Ok(log) = self.own_log(cx, members) else { return };
        let (sum, nature) = (self.store.plain_sum(log).to_le_bytes(), plain(class));
        let store = &self.store;
        let in_log = |key| store.find(cx.me.id, key).filter(|slot| store.get(*slot).log() == log);
        // A new generation begins with copies of all entries, so its last write may be a commit with the former sum.
        if in_log(COMMIT_KEY).is_some_and(|slot| store.next_in_log(slot).is_none() && store.value(slot) == sum) {
            return;
        }
        let has_marker = in_log(MARKER_KEY).is_some();
        // The marker is missing only after this node has lost its membership. Each commit takes the room of the last.
        let entries = [(MARKER_KEY, &[][..]), (COMMIT_KEY, &sum[..])];
        let is_whole = store.reserved_by.is_none() && !self.chores.is_renewing();
        for entry in &entries[usize::from(has_marker)..=usize::from(is_whole)] {
            let written = self.append(cx, members, log, *entry, (nature, None), Room::ToHold);
            cx.counters.state_refused += u64::from(written.is_err());
        }
    }
}
