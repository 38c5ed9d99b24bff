//! Carries the changes of members and keys from the event loop to the thread that builds views.
//!
//! The node marks the slots that change. The thread lends the loop one [`Batch`]. At the end of each round, the loop
//! copies some of the marked slots into it. It returns the batch when that is full or no mark is left. While the thread
//! has the batch, marks accumulate, so nothing can overflow. If a batch leaves no mark, the thread's copy equals the node
//! at one moment.
//!
//! The program's shared keys are left out until the program reads a view. bruit's own readers do not need them, and
//! there may be many.

use core::hash::{Hash, Hasher};
use core::net::SocketAddr;
use core::ops::Range;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64, fence};
use core::time::Duration;
use std::hash::DefaultHasher;
use std::sync::Arc;

use super::shared::Shared;
use super::view_gate::ViewGate;
use crate::bounded::{EntrySlot, MemberSlot, SlotSet};
use crate::config::Limits;
use crate::members::MemberView;
use crate::members::table::MemberEntry;
use crate::net::lock_free::queue::{Outlet, Queue, to_loop};
use crate::net::wakeups::mailbox::{NoItem, Receiver, Sender, from_loop};
use crate::node::Node;
use crate::state::shared::merge::Share;
use crate::state::store::{Store, Time};
use crate::state::{AttributeEntry, SlotContent, is_control};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use crate::wire::State;

/// The [weight](Batch::weight) that a round copies. It also copies as many slots as it has marked. So the copy catches up
/// under any load, and its work is in proportion to that of the round.
const COPIED_PER_ROUND: usize = 256;
/// The number of slots that a round marks, while the copy begins.
const MARKED_PER_ROUND: usize = 4_096;

/// The requests for a batch, and the loop's wish for one to fill.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// The number of the last request. The loop marks nothing before the first.
    last: AtomicU64,
    /// Whether the loop has something to copy, and no batch.
    lacks_batch: AtomicBool,
    /// Whether the program's shared keys are wanted.
    wants_all: AtomicBool,
}

impl Requests {
    /// Adds the program's shared keys to the copy, from the next request on.
    pub(crate) fn want_all(&self) {
        self.wants_all.store(true, SeqCst);
    }

    /// Asks for a batch even if nothing has changed. Returns the number that [`Batch::request`] will reach.
    pub(crate) fn ask(&self, shared: &Shared) -> u64 {
        let number = self.ask_in_round();
        shared.wake();
        number
    }

    /// Like [`Requests::ask`], for a call that the event loop is running.
    pub(crate) fn ask_in_round(&self) -> u64 {
        self.last.fetch_add(1, SeqCst) + 1
    }
}

/// The side of the thread that builds views.
#[derive(Debug)]
pub(crate) struct FeedReader {
    pub requests: Arc<Requests>,
    empty: Arc<Queue<Batch>>,
    filled: Receiver<Batch>,
}

impl FeedReader {
    /// Lends the loop a batch to fill.
    pub(crate) fn lend(&self, shared: &Shared, batch: Batch) {
        // This fails only if the node has ended, which `wait` reports.
        let _ = self.empty.push(|_| batch);
        // With the fence in `FeedWriter::send`: the loop finds the batch, or this thread sees that the loop lacks it.
        fence(SeqCst);
        if self.requests.lacks_batch.load(Relaxed) {
            shared.wake();
        }
    }

    /// Waits until the loop returns the batch.
    pub(crate) fn wait(&self, timeout: Duration) -> Result<Batch, NoItem> {
        self.filled.sleep_for(timeout)
    }
}

/// The calls of a reader that runs on the thread of the node, and so neither wakes it nor waits.
#[cfg(feature = "sim-hooks")]
impl FeedReader {
    pub(crate) fn ask_directly(&self) {
        self.requests.last.fetch_add(1, SeqCst);
    }

    pub(crate) fn lend_directly(&self, batch: Batch) {
        let _ = self.empty.push(|_| batch);
    }

    pub(crate) fn take_filled(&self) -> Option<Batch> {
        self.filled.try_take().ok()
    }
}

/// The side of the event loop.
#[derive(Debug)]
pub(crate) struct FeedWriter {
    requests: Arc<Requests>,
    gate: Arc<ViewGate>,
    empty: Outlet<Batch>,
    filled: Sender<Batch>,
    /// The batch, if it is neither full nor complete, or if the last changes were all left out.
    unfilled: Option<Batch>,
    /// The slots of the store that have to be marked before the copy goes on.
    unmarked: Range<u32>,
    /// Whether the last batch has left no marks.
    was_last: bool,
    /// Whether the last batch has said that the node is ready.
    was_ready: bool,
    /// Whether the copy includes the program's shared keys.
    copies_all: bool,
    /// The slots of the store whose content the thread holds. Not kept up to date with `copies_all`.
    copied: SlotSet<EntrySlot>,
    /// The number of the last request that a batch has answered.
    answered: u64,
    /// The number of slots that the node has marked in this round so far.
    marked: u64,
    /// Whether keys have changed since the last item for the program.
    has_news: bool,
    /// The marks for the store, until the first request hands them to the node.
    unused_marks: Option<Box<SlotSet<EntrySlot>>>,
    changed_members: SlotSet<MemberSlot>,
    /// The slots of the member table that were in use when the copy began, and are not marked yet.
    unmarked_members: Range<u32>,
    /// For each slot of the member table, a hash of all that a view shows. Each ack changes a member's round-trip time,
    /// which must not wake the thread.
    member_hashes: Box<[u64]>,
}

/// Makes both sides of a feed.
pub(crate) fn feed(limits: &Limits, gate: Arc<ViewGate>) -> (FeedReader, FeedWriter) {
    let requests = Arc::new(Requests::default());
    let (empty_in, empty) = to_loop(1);
    let (filled, filled_out) = from_loop(1);
    let writer = FeedWriter {
        requests: Arc::clone(&requests),
        gate,
        empty,
        filled,
        unfilled: None,
        unmarked: 0..0,
        unmarked_members: 0..0,
        was_last: true,
        was_ready: false,
        copies_all: false,
        copied: SlotSet::new(Store::entry_slots(limits)),
        answered: 0,
        marked: 0,
        has_news: false,
        unused_marks: Some(Box::new(SlotSet::new(Store::entry_slots(limits)))),
        changed_members: SlotSet::new(limits.members as usize),
        member_hashes: vec![0; limits.members as usize].into_boxed_slice(),
    };
    (FeedReader { requests, empty: empty_in, filled: filled_out }, writer)
}

impl FeedWriter {
    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        let members = limits.members as usize;
        2 * SlotSet::memory_bytes(Store::entry_slots(limits))
            + SlotSet::memory_bytes(members)
            + members * size_of::<u64>()
    }

    /// Marks a slot of the member table, if a view would show a difference.
    pub(crate) fn note_member(&mut self, at: u32, entry: Option<&MemberEntry<'_>>) {
        if self.unused_marks.is_some() {
            return;
        }
        let mut hasher = DefaultHasher::new();
        if let Some(MemberEntry { member, is_unreachable, .. }) = entry {
            let instance = (member.id, member.boot, member.incarnation.generation());
            (instance, member.state, is_unreachable, member.addr, member.raw_tags).hash(&mut hasher);
        }
        let hash = hasher.finish();
        if core::mem::replace(&mut self.member_hashes[at as usize], hash) != hash {
            self.changed_members.insert(MemberSlot::new(at));
        }
    }

    /// Must precede each rumor, question and answer for the program, which then waits at the [`ViewGate`] for the keys that have
    /// arrived before it.
    pub(crate) fn precede_arrival(&mut self, node: &mut Node) {
        self.count_marks(node);
        if core::mem::take(&mut self.has_news) && self.requests.wants_all.load(Relaxed) {
            self.gate.precede_arrivals(self.requests.ask_in_round());
        }
    }

    fn count_marks(&mut self, node: &mut Node) {
        let marked = node.take_mark_count();
        self.marked += marked;
        self.has_news |= marked > 0;
    }

    /// Whether a request has not been answered by a last batch yet.
    pub(crate) fn is_asked(&self) -> bool {
        self.requests.last.load(SeqCst) != self.answered || !self.was_last
    }

    /// Copies some changes into the batch, if the thread has lent one, and returns it if it is full or complete. Call this
    /// once in each round. Returns whether work is left for which the thread will not wake the loop.
    pub(crate) fn send(&mut self, now: impl FnOnce() -> Instant, node: &mut Node) -> bool {
        self.count_marks(node);
        let marked = core::mem::take(&mut self.marked);
        let request = self.requests.last.load(SeqCst);
        if request == 0 || node.is_amid_write() {
            return false;
        }
        if !self.mark_first_slots(node) {
            return true;
        }
        let is_as_ready = node.is_ready() == self.was_ready;
        if request == self.answered && is_as_ready && !self.has_marks(node) {
            return false;
        }
        self.requests.lacks_batch.store(true, Relaxed);
        fence(SeqCst);
        let Some(mut batch) = self.take_batch() else { return false };
        batch.note_moment(now(), node, request);
        let has_room = self.copy_some(node, &mut batch, marked);
        batch.is_last = !self.has_marks(node);
        if has_room && !batch.is_last {
            self.unfilled = Some(batch);
            return true;
        }
        self.requests.lacks_batch.store(!batch.is_last, Relaxed);
        let was_last = core::mem::replace(&mut self.was_last, batch.is_last);
        let repeats_view = was_last && is_as_ready && batch.is_last && batch.records.is_empty();
        if repeats_view && request == self.answered {
            self.unfilled = Some(batch);
            return false;
        }
        self.answered = request;
        self.was_ready = batch.moment.is_ready;
        let has_room = self.filled.put(batch);
        debug_assert!(has_room, "there is only one batch");
        false
    }

    /// Marks some of the slots that were in use when the copy began or was widened. Returns `false` if some are left.
    fn mark_first_slots(&mut self, node: &mut Node) -> bool {
        if let Some(marks) = self.unused_marks.take() {
            node.mark_changes_in(marks);
            self.unmarked_members = 0..node.member_slots_used();
            self.unmarked = 0..node.entry_slots_used();
        }
        if !self.copies_all && self.requests.wants_all.load(SeqCst) {
            (self.copies_all, self.unmarked) = (true, 0..node.entry_slots_used());
        }
        if let Some(marks) = node.changed_slots() {
            self.unmarked.by_ref().take(MARKED_PER_ROUND).for_each(|slot| marks.insert(EntrySlot::new(slot)));
        }
        let members = self.unmarked_members.by_ref().take(MARKED_PER_ROUND).map(MemberSlot::new);
        members.for_each(|slot| self.changed_members.insert(slot));
        self.unmarked.is_empty() && self.unmarked_members.is_empty()
    }

    fn has_marks(&self, node: &mut Node) -> bool {
        !self.changed_members.is_empty() || node.changed_slots().is_some_and(|marks| !marks.is_empty())
    }

    fn take_batch(&mut self) -> Option<Batch> {
        self.unfilled.take().or_else(|| {
            let mut batch = self.empty.pop()?;
            batch.clear();
            Some(batch)
        })
    }

    /// Copies the slots for a round that has marked `owed` of them. Returns `false` if one does not fit.
    fn copy_some(&mut self, node: &mut Node, batch: &mut Batch, mut owed: u64) -> bool {
        let mut weight = 0;
        while weight < COPIED_PER_ROUND && self.has_marks(node) {
            let before = batch.weight();
            if !self.copy_next(node, batch) {
                return false;
            }
            if owed > 0 {
                owed -= 1;
            } else {
                weight += (batch.weight() - before).max(1);
            }
        }
        true
    }

    /// Copies a marked member, or else a marked slot of the store. Returns `false` if it does not fit.
    fn copy_next(&mut self, node: &mut Node, batch: &mut Batch) -> bool {
        if let Some(slot) = self.changed_members.pop() {
            let fits = batch.put_member(slot, node.member_at(slot).as_ref());
            if !fits {
                self.changed_members.insert(slot);
            }
            return fits;
        }
        let Some(slot) = node.changed_slots().and_then(SlotSet::pop) else { return true };
        let fits = if self.copies_all { batch.put_slot(node, slot) } else { self.copy_if_needed(node, slot, batch) };
        if !fits {
            node.changed_slots().into_iter().for_each(|marks| marks.insert(slot));
        }
        fits
    }

    /// Copies a slot, but treats the program's shared keys as vacant. Returns `false` if it does not fit.
    fn copy_if_needed(&mut self, node: &Node, slot: EntrySlot, batch: &mut Batch) -> bool {
        match node.slot_content(slot) {
            SlotContent::Attribute(..) | SlotContent::Durable(..) => self.copied.insert(slot),
            SlotContent::Contribution(key) if is_control(key) => self.copied.insert(slot),
            SlotContent::Vacant | SlotContent::Contribution(_) => {
                let fits = !self.copied.contains(slot) || batch.put_vacant(slot);
                if fits {
                    self.copied.remove(slot);
                }
                return fits;
            }
        }
        batch.put_slot(node, slot)
    }
}

/// A batch has this many bytes for the texts of each record.
const BYTES_PER_RECORD: usize = 128;

/// The position of a name, a key or a value in a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Text(usize, usize);

/// A member, with its texts in the form `T`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberRecord<T> {
    pub id: NodeId,
    pub boot: BootId,
    pub generation: u32,
    pub state: State,
    pub addr: SocketAddr,
    /// The name, the zone and the encoded tags.
    pub texts: [T; 3],
}

impl<'a> MemberRecord<&'a [u8]> {
    pub(crate) const fn of(member: &MemberView<'a>) -> Self {
        let MemberView { id, boot, state, addr, .. } = *member;
        let texts = [member.name.as_bytes(), member.zone.as_bytes(), member.raw_tags];
        Self { id, boot, generation: member.incarnation.generation(), state, addr, texts }
    }
}

impl<T> MemberRecord<T> {
    pub(crate) fn map<U>(self, convert: impl FnMut(T) -> U) -> MemberRecord<U> {
        let Self { id, boot, generation, state, addr, texts } = self;
        MemberRecord { id, boot, generation, state, addr, texts: texts.map(convert) }
    }
}

/// One item of a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Record {
    /// The content of a slot of the member table.
    Member(MemberSlot, Option<MemberRecord<Text>>),
    /// A slot of the store that holds nothing for views.
    Vacant(EntrySlot),
    /// A slot that holds an attribute, with its key and its value.
    Attribute(EntrySlot, AttributeEntry, Text, Text),
    /// A slot that holds a write of a durable attribute, with its owner, its key, its time, and its value unless it is an unset.
    Durable(EntrySlot, NodeId, Text, Time, Option<Text>),
    /// A slot that holds a share of the shared key with this name. Its [elements or its value](Record::Bytes) precede it.
    Share(EntrySlot, Text, Share),
    /// An element or the value of the next share.
    Bytes(Text),
}

/// The times at which a [`Batch`] was filled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub now: Instant,
    /// The last time at which a member had the same fingerprint of the state as the node.
    pub agreed_at: Instant,
    pub settle_time: Span,
    pub is_ready: bool,
}

impl Moment {
    pub(crate) const START: Self =
        Self { now: Instant::ZERO, agreed_at: Instant::ZERO, settle_time: Span::ZERO, is_ready: false };
}

/// Changes of members and keys.
#[derive(Debug)]
pub(crate) struct Batch {
    pub records: Vec<Record>,
    bytes: Vec<u8>,
    /// Whether everything has fit since the last call of [`Batch::whole`].
    fits: bool,
    /// Whether the node had no further changes.
    pub is_last: bool,
    /// The number of the last request before the batch was filled.
    pub request: u64,
    pub is_joined: bool,
    pub moment: Moment,
}

impl Batch {
    /// Allocates a batch for this many records.
    pub(crate) fn new(records: usize) -> Self {
        Self {
            records: Vec::with_capacity(records),
            bytes: Vec::with_capacity(records * BYTES_PER_RECORD),
            fits: true,
            is_last: false,
            request: 0,
            is_joined: false,
            moment: Moment::START,
        }
    }

    pub(crate) fn text(&self, Text(start, end): Text) -> &[u8] {
        &self.bytes[start..end]
    }

    /// Returns a measure of the work that filling the batch has taken: its records, of which long ones count more.
    fn weight(&self) -> usize {
        self.records.len() + self.bytes.len() / BYTES_PER_RECORD
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.bytes.clear();
    }

    /// Notes the state of the node, before further records are added.
    fn note_moment(&mut self, now: Instant, node: &Node, request: u64) {
        (self.request, self.is_joined) = (request, node.phase() == Phase::Joined);
        self.moment = Moment {
            now,
            agreed_at: node.state_agreed_at(),
            settle_time: node.settle_time(),
            is_ready: node.is_ready(),
        };
    }

    /// Adds the content of a slot of the member table. Returns `false` if it does not fit.
    fn put_member(&mut self, slot: MemberSlot, member: Option<&MemberView<'_>>) -> bool {
        self.whole(|batch| {
            let member = member.map(|member| MemberRecord::of(member).map(|text| batch.push_text(text)));
            batch.push(Record::Member(slot, member));
        })
    }

    /// Adds the content of a slot of the store. Returns `false` if it does not fit.
    fn put_slot(&mut self, node: &Node, slot: EntrySlot) -> bool {
        self.whole(|batch| match node.slot_content(slot) {
            SlotContent::Vacant => batch.push(Record::Vacant(slot)),
            SlotContent::Attribute(entry, key, value) => {
                let (key, value) = (batch.push_text(key), batch.push_text(value));
                batch.push(Record::Attribute(slot, entry, key, value));
            }
            SlotContent::Durable(attribute, time, value) => {
                let (key, value) = (batch.push_text(attribute.key), value.map(|value| batch.push_text(value)));
                batch.push(Record::Durable(slot, attribute.owner, key, time, value));
            }
            SlotContent::Contribution(key) => batch.push_share(node, slot, key),
        })
    }

    /// Adds that a slot of the store holds nothing for views. Returns `false` if that does not fit.
    fn put_vacant(&mut self, slot: EntrySlot) -> bool {
        self.whole(|batch| batch.push(Record::Vacant(slot)))
    }

    fn push_share(&mut self, node: &Node, slot: EntrySlot, key: &[u8]) {
        let Some((share, texts)) = node.share_in(slot) else { return self.push(Record::Vacant(slot)) };
        for text in texts {
            let text = self.push_text(text);
            self.push(Record::Bytes(text));
        }
        let key = self.push_text(key);
        self.push(Record::Share(slot, key, share));
    }

    /// Calls `push`, and takes back all that it has added unless everything fits.
    fn whole(&mut self, push: impl FnOnce(&mut Self)) -> bool {
        let (records, bytes) = (self.records.len(), self.bytes.len());
        self.fits = true;
        push(self);
        if !self.fits {
            self.records.truncate(records);
            self.bytes.truncate(bytes);
        }
        self.fits
    }

    fn push(&mut self, record: Record) {
        self.fits &= self.records.len() < self.records.capacity();
        if self.fits {
            self.records.push(record);
        }
    }

    fn push_text(&mut self, text: &[u8]) -> Text {
        let start = self.bytes.len();
        self.fits &= text.len() <= self.bytes.capacity() - start;
        if self.fits {
            self.bytes.extend_from_slice(text);
        }
        Text(start, self.bytes.len())
    }
}

#[cfg(all(test, feature = "sim-hooks"))]
mod tests {
    use super::*;
    use crate::config::{Config, Identity, Params, Profile};
    use crate::node::Input;
    use crate::state::{SharedOp, SharedWrite, Write};
    use crate::types::{Class, Name};

    const KEYS: usize = 10_000;

    fn write(node: &mut Node, nth: usize) {
        let key = format!("key-{}", nth % KEYS);
        let write = Write { key: key.as_bytes(), value: Some(b"v"), class: Class::Bulk, durable: false, ttl: None };
        assert_eq!(node.handle_input(Instant::ZERO, Input::Write(write)), Ok(()));
    }

    fn insert(node: &mut Node, nth: usize) {
        let element = format!("element-{nth}");
        let op = SharedOp::Insert(element.as_bytes());
        let write = SharedWrite { key: b"set", op, rule: None, class: Class::Bulk, wall_ms: 0 };
        assert_eq!(node.handle_input(Instant::ZERO, Input::WriteShared(write)), Ok(()));
    }

    fn write_beside(node: &mut Node, nth: usize) {
        let value = nth.to_le_bytes();
        let op = SharedOp::Set(&value);
        let write = SharedWrite { key: b"leader", op, rule: None, class: Class::Bulk, wall_ms: 0 };
        // Each value takes two entries, and three records.
        if nth % 5 < 2 {
            assert_eq!(node.write_shared_beside(Instant::ZERO, &write, None), Ok(()));
        }
    }

    /// Copies a full store into one large batch, with this many writes in each round. Returns the most records of a
    /// round.
    fn most_records_in_a_round(write: fn(&mut Node, usize), writes: usize) -> usize {
        let limits = Limits { state_keys: KEYS as u32, state_bytes: 2 << 20, ..Limits::for_members(4) };
        let (name, addr) = (Name::new("a").expect("short"), ([127, 0, 0, 1], 9).into());
        let identity = Identity { name, cluster: "views", addr, boot: BootId::from_u64(1), zone: "", tags: &[] };
        let params = Params::new(&Config::new(Profile::Local), &limits).expect("consistent").unsealed();
        let mut node = Node::new(params, &identity, 1, Instant::ZERO).expect("valid");
        node.note_new_address();
        assert_eq!(node.handle_input(Instant::ZERO, Input::Join(&[])), Ok(()));
        (0..KEYS).for_each(|nth| write(&mut node, nth));
        let (reader, mut writer) = feed(&limits, Arc::default());
        assert!(!writer.send(|| Instant::ZERO, &mut node), "nobody has asked");
        reader.requests.want_all();
        reader.ask_directly();
        reader.lend_directly(Batch::new(4 * KEYS));
        let (mut copied, mut most) = (0, 0);
        for round in 0..2 * KEYS / COPIED_PER_ROUND {
            (0..writes).for_each(|nth| write(&mut node, 7 * (round * writes + nth)));
            let goes_on = writer.send(|| Instant::ZERO, &mut node);
            if let Some(batch) = reader.take_filled() {
                assert!(!goes_on && batch.is_last && batch.records.len() > KEYS);
                return most.max(batch.records.len() - copied);
            }
            assert!(goes_on);
            let records = writer.unfilled.as_ref().map_or(0, |batch| batch.records.len());
            most = most.max(records - core::mem::replace(&mut copied, records));
        }
        panic!("the copy does not catch up");
    }

    #[test]
    fn a_round_copies_a_bounded_part_and_still_catches_up() {
        for writes in [0, 300] {
            let most = most_records_in_a_round(write, writes);
            assert!(most <= COPIED_PER_ROUND + 2 * writes, "{most} with {writes} writes");
        }
    }

    #[test]
    fn concurrent_values_are_copied_one_by_one() {
        let most = most_records_in_a_round(write_beside, 1);
        assert!(most <= 2 * COPIED_PER_ROUND, "{most}");
    }

    #[test]
    fn a_large_set_is_copied_part_by_part() {
        let most = most_records_in_a_round(insert, 1);
        assert!(most <= 3 * COPIED_PER_ROUND, "{most}");
    }
}
