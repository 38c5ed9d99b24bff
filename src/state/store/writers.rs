//! Reads the headers of [writer logs](crate::state::shared::writer_logs), and so translates between the ids of these
//! logs and those that the program sees.

use super::{LogId, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::events::{Key, StateRef};
use crate::state::encoding::DurableKey;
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

/// Returns the value of the header of a log that a process opens in a generation.
pub fn header_of_log(id: NodeId, boot: BootId, generation: u32) -> [u8; 20] {
    let mut header = [0; 20];
    header[..16].copy_from_slice([id.as_u64(), boot.as_u64()].map(u64::to_le_bytes).as_flattened());
    header[16..].copy_from_slice(&generation.to_le_bytes());
    header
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

    /// Returns the key by which a writer log is sorted: the id of its writer, and its number if it is archived.
    fn writer_order(&self, log: LogSlot) -> Option<(NodeId, u64)> {
        self.writer_of(self.log(log).id()).map(|writer| (writer.id, self.archived_as[log.index()]))
    }

    /// Sorts a log by its writer, because its header has been stored.
    pub(super) fn note_header(&mut self, log: LogSlot) {
        let mut sorted = core::mem::take(&mut self.logs_by_writer);
        sorted.remove(log);
        if let order @ Some(_) = self.writer_order(log) {
            sorted.insert(log, |other| self.writer_order(other) < order);
        }
        self.logs_by_writer = sorted;
    }

    /// Returns the writer logs of a member from a number on, with their numbers. Those that are not archived have 0.
    fn logs_of_writer(&self, writer: NodeId, first: u64) -> impl Iterator<Item = (u64, LogSlot)> + '_ {
        let from_first = self.logs_by_writer.iter_from(move |log| self.writer_order(log) < Some((writer, first)));
        let numbered = from_first.map_while(move |log| {
            self.touch(1);
            self.writer_order(log).filter(|(id, _)| *id == writer).map(|(_, number)| (number, log))
        });
        numbered.filter(|(_, log)| !self.is_hidden(*log))
    }

    /// Returns the writer logs of a member, in the reverse order of their arrival. Archived ones come last.
    pub fn latest_logs_of(&self, writer: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        self.logs_of_writer(writer, 0).map(|(_, log)| log)
    }

    /// *Archives* a log of this process, which no longer counts it among its recent ones. The numbers of
    /// archived logs begin with 1, and increase.
    pub fn archive(&mut self, id: LogId, number: u64) {
        if let Some(log) = self.find_log(id.owner, id.generation) {
            if core::mem::replace(&mut self.archived_as[log.index()], number) > 0 {
                self.archived_again = number;
            }
            self.note_header(log);
        }
    }

    /// Returns the archived logs with a higher number than `after`, each with its number and its last write. `me` is the
    /// id of this node.
    pub fn archived_after(&self, me: NodeId, after: u64) -> impl Iterator<Item = (u64, Stamp)> + '_ {
        self.logs_of_writer(me, after + 1).map(|(number, log)| (number, self.log(log).id().at(self.log(log).complete)))
    }

    /// Returns the internal ids of the writes to shared keys that the program sees under the id `shown`.
    pub fn writes_shown_as(&self, shown: Stamp) -> impl Iterator<Item = Stamp> + '_ {
        let logs = self.logs_of_writer(shown.owner, 0).map(|(_, log)| log);
        let slots = logs.filter_map(move |log| self.find_version(log, shown.version.saturating_add(1)));
        let slots = slots.filter(move |slot| self.get(*slot).is_shared() && self.shown_stamp(*slot) == shown);
        slots.map(|slot| self.stamp_of(slot))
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

    /// Returns the durable attribute to which the entry in a slot belongs, if any.
    pub fn durable_key(&self, slot: EntrySlot) -> Option<DurableKey<'_>> {
        self.get(slot).is_shared().then(|| DurableKey::read(self.key(slot)))?
    }

    /// Describes the key in a slot for an event.
    pub fn state_ref(&self, slot: EntrySlot, removed: bool) -> StateRef {
        let Stamp { owner, life, version } = self.shown_stamp(slot);
        let (owner, key, shared) = match self.durable_key(slot) {
            Some(DurableKey { owner, key }) => (owner, key, false),
            None => (owner, self.key(slot), self.get(slot).is_shared()),
        };
        StateRef { owner, life, version, key: Key::of_entry(key), removed, shared, slot, follows_owner: false }
    }
}
