//! Reads the headers of [writer logs](crate::state::shared::writer_logs), and so translates between the ids of these
//! logs and those that the program sees.

use super::{LogId, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::events::{Key, StateRef};
use crate::types::{BootId, NodeId};

/// The key of the first entry of a writer log.
pub const HEADER_KEY: &[u8] = b"\0writer";

/// The process that writes a log, as the log's header states it.
#[derive(Clone, Copy, Debug)]
pub struct LogWriter {
    pub id: NodeId,
    pub boot: BootId,
    generation: u32,
}

impl Store {
    fn header_of(&self, owner: NodeId) -> Option<LogWriter> {
        // The events about the entries of a hidden log name its writer too.
        let (id, rest) = self.value(self.find_where(owner, HEADER_KEY, |_| true)?).split_first_chunk()?;
        let (boot, generation) = rest.split_first_chunk()?;
        let (id, boot) = (NodeId::from_u64(u64::from_le_bytes(*id)), BootId::from_u64(u64::from_le_bytes(*boot)));
        Some(LogWriter { id, boot, generation: u32::from_le_bytes(*generation.first_chunk()?) })
    }

    /// Returns the id of the member that writes the log with this owner id. Logs of shared keys have made-up owner ids,
    /// and their first entry says who writes them. Returns `owner` itself if there is no such entry.
    pub fn member_behind(&self, owner: NodeId) -> NodeId {
        self.header_of(owner).map_or(owner, |writer| writer.id)
    }

    /// Returns the writer from the header of a writer log.
    pub fn writer_of(&self, log: LogId) -> Option<LogWriter> {
        log.kind().is_of_writer().then(|| self.header_of(log.owner))?
    }

    /// Returns the id and the generation under which the program sees the writes of a writer log.
    fn shown_writer(&self, log: LogSlot) -> Option<(NodeId, u32)> {
        self.writer_of(self.log(log).id()).map(|writer| (writer.id, writer.generation))
    }

    /// Sorts a log by its writer, because its header has been stored.
    pub(super) fn note_header(&mut self, log: LogSlot) {
        let mut sorted = core::mem::take(&mut self.logs_by_writer);
        sorted.remove(log);
        if let writer @ Some(_) = self.shown_writer(log) {
            sorted.insert(log, |other| self.shown_writer(other) <= writer);
        }
        self.logs_by_writer = sorted;
    }

    /// Returns the internal ids of the writes to shared keys that the program sees under the id `shown`.
    pub fn writes_shown_as(&self, shown: Stamp) -> impl Iterator<Item = Stamp> + '_ {
        let wanted = Some((shown.owner, shown.life));
        let from_first = self.logs_by_writer.iter_from(move |log| self.shown_writer(log) < wanted);
        let logs =
            from_first.take_while(move |log| self.shown_writer(*log) == wanted).filter(|log| !self.is_hidden(*log));
        let slots = logs.filter_map(move |log| self.find_version(log, shown.version.saturating_add(1)));
        slots.filter(|slot| self.get(*slot).is_shared()).map(|slot| self.stamp_of(slot))
    }

    /// Returns the id under which the program sees a write. For a log of shared keys, it has the member's id and
    /// generation instead of the log's. The version is then one less, because the log's first entry is hidden.
    pub fn shown_stamp(&self, slot: EntrySlot) -> Stamp {
        self.shown(self.stamp_of(slot))
    }

    /// Like [`Store::shown_stamp`], for the internal id of a write.
    pub fn shown(&self, stamp: Stamp) -> Stamp {
        let version = stamp.version - 1;
        self.writer_of(stamp.log()).map_or(stamp, |writer| Stamp { owner: writer.id, life: writer.generation, version })
    }

    /// Describes the key in a slot for an event.
    pub fn state_ref(&self, slot: EntrySlot, removed: bool) -> StateRef {
        let entry = self.get(slot);
        let Stamp { owner, life: generation, version } = self.shown_stamp(slot);
        let key = Key::new(self.key(slot)).expect("the length was checked when the entry arrived");
        StateRef {
            owner,
            life: generation,
            version,
            key,
            removed,
            shared: entry.is_shared(),
            slot,
            follows_owner: false,
        }
    }
}
