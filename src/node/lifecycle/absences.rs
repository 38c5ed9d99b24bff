//! Notes the processes that may hold writes of shared keys although they are not up, and tells a joiner of the last
//! [fold](Node::folding).

use crate::context::{Outgoing, Sender};
use crate::members::join::pages::write_page;
use crate::members::messages::keys_kept;
use crate::node::Node;
use crate::node::extensions::write_record;
use crate::state::messages::fold_notes::{self, RawFoldNotes};
use crate::types::{DropReason, Phase};
use crate::wire::{RawPageRequest, Writer};

impl Node {
    /// Handles a request for pages of the member list. Records the joiner, so that the [compaction of shared
    /// keys](Node::folding) waits for it: it may be partitioned before any member hears of it, and then write.
    pub(in crate::node) fn on_page_request(&mut self, sender: Sender, raw: &RawPageRequest) -> Result<(), DropReason> {
        self.members.join.on_page_request(&mut self.cx, sender, raw)?;
        // A node whose name is taken may retry for ever, so do not record it. If it gets the name, the compaction of
        // shared keys waits for the name's former holder. Of two processes at one address, the later one has the name.
        let table = &self.members.table;
        let is_taken =
            table.find(sender.id).is_some_and(|slot| table.get(slot).state.is_up() && table.addr(slot) != sender.addr);
        if raw.cursor.get() == 0 && sender.slot.is_none() && !is_taken && self.states.store.has_shared_keys() {
            self.members.absences.note_joiner(&self.cx, sender.id, sender.boot, sender.addr);
        }
        Ok(())
    }

    /// Writes a page of the member list. If there are [notes](fold_notes), the first page has these instead of members.
    pub(in crate::node) fn write_page_with_notes(
        &mut self,
        outgoing: &Outgoing,
        page: (u64, u32, u8),
        writer: &mut Writer<'_>,
    ) {
        let notes = self.states.fold_notes().filter(|_| page.1 == 0);
        write_page(&mut self.cx, &self.members, outgoing, page, notes.is_some(), writer);
        if let Some(notes) = notes {
            write_record(writer, fold_notes::CODE, notes);
        }
    }

    /// Adds a note to the leave message if this node has shared keys on disk that no other member has confirmed.
    pub(in crate::node) fn write_keys_kept(&self, writer: &mut Writer<'_>) {
        let has_kept_keys = self.states.keeps_snapshots() && self.states.store.has_shared_keys();
        if has_kept_keys && !self.has_handed_over() {
            let written = writer.push_long_extension(keys_kept::CODE, &(), 0);
            debug_assert!(written.is_some(), "the datagram is nearly empty");
        }
    }

    /// Takes the notes of the member whose list this node is fetching.
    pub(crate) fn on_fold_notes(&mut self, sender: Sender, notes: &RawFoldNotes) {
        if self.cx.phase() != Phase::Joining
            && self.members.join.walk().is_none_or(|walk| walk.peer.boot != sender.boot)
        {
            self.cx.counters.late_answers += 1;
            return;
        }
        self.states.on_fold_notes(&self.cx, notes);
    }
}
