//! Carries the changes of members and keys from the event loop to the thread that builds views.
//!
//! The node marks the slots that change. The thread lends the loop one [`Batch`]. At the end of a round, the loop
//! copies the marked slots into it, and returns it. While the thread has the batch, marks accumulate, so nothing can
//! overflow. If a batch leaves no mark, the thread's copy equals the node at one moment.
//!
//! The program's shared keys are left out until the program reads a view. bruit's own readers do not need them, and
//! there may be many.

use core::hash::{Hash, Hasher};
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64, fence};
use core::time::Duration;
use std::hash::DefaultHasher;
use std::sync::Arc;

use super::shared::Shared;
use super::view_batch::Batch;
use crate::bounded::{EntrySlot, MemberSlot, SlotSet};
use crate::config::Limits;
use crate::members::table::MemberEntry;
use crate::net::lock_free::queue::{Outlet, Queue, to_loop};
use crate::net::wakeups::mailbox::{NoItem, Receiver, Sender, from_loop};
use crate::node::Node;
use crate::state::SlotContent;
use crate::state::store::Store;
use crate::types::Instant;

/// Whether a key is one by which bruit's tools talk to each other. Views keep them apart, for watches that ask for them.
pub(crate) fn is_control(key: &[u8]) -> bool {
    key.starts_with(b"bruit.")
}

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
        let number = self.last.fetch_add(1, SeqCst) + 1;
        shared.wake();
        number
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
#[cfg(feature = "sim")]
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
    empty: Outlet<Batch>,
    filled: Sender<Batch>,
    /// The batch, if the last changes were all left out.
    unfilled: Option<Batch>,
    /// Whether the last batch has left no marks.
    was_last: bool,
    /// Whether the copy includes the program's shared keys.
    copies_all: bool,
    /// The slots of the store whose content the thread holds. Not kept up to date with `copies_all`.
    copied: SlotSet<EntrySlot>,
    /// The number of the last request that a batch has answered.
    answered: u64,
    /// The marks for the store, until the first request hands them to the node.
    unused_marks: Option<Box<SlotSet<EntrySlot>>>,
    changed_members: SlotSet<MemberSlot>,
    /// For each slot of the member table, a hash of all that a view shows. Each ack changes a member's round-trip time,
    /// which must not wake the thread.
    member_hashes: Box<[u64]>,
}

/// Makes both sides of a feed.
pub(crate) fn feed(limits: &Limits) -> (FeedReader, FeedWriter) {
    let requests = Arc::new(Requests::default());
    let (empty_in, empty) = to_loop(1);
    let (filled, filled_out) = from_loop(1);
    let writer = FeedWriter {
        requests: Arc::clone(&requests),
        empty,
        filled,
        unfilled: None,
        was_last: true,
        copies_all: false,
        copied: SlotSet::new(Store::entry_slots(limits)),
        answered: 0,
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

    /// Sends the thread a batch, if there are changes or requests, and if the thread has lent one.
    pub(crate) fn send(&mut self, now: impl FnOnce() -> Instant, node: &mut Node) {
        let request = self.requests.last.load(SeqCst);
        if request == 0 {
            return;
        }
        if let Some(marks) = self.unused_marks.take() {
            node.mark_changes_in(marks);
            node.member_slots().for_each(|slot| self.changed_members.insert(slot));
        }
        if !self.copies_all && self.requests.wants_all.load(SeqCst) {
            self.copies_all = true;
            node.mark_all_changed();
        }
        let has_keys = node.changed_slots().is_some_and(|marks| !marks.is_empty());
        if request == self.answered && !has_keys && self.changed_members.is_empty() {
            return;
        }
        self.requests.lacks_batch.store(true, Relaxed);
        fence(SeqCst);
        let Some(mut batch) = self.unfilled.take().or_else(|| self.empty.pop()) else { return };
        batch.begin(now(), node, request);
        batch.is_last = self.copy_members(node, &mut batch) && self.copy_keys(node, &mut batch);
        self.requests.lacks_batch.store(!batch.is_last, Relaxed);
        let was_last = core::mem::replace(&mut self.was_last, batch.is_last);
        if was_last && batch.is_last && batch.records.is_empty() && request == self.answered {
            self.unfilled = Some(batch);
            return;
        }
        self.answered = request;
        let has_room = self.filled.put(batch);
        debug_assert!(has_room, "there is only one batch");
    }

    /// Copies the marked members. Returns `false` if some do not fit.
    fn copy_members(&mut self, node: &Node, batch: &mut Batch) -> bool {
        while let Some(slot) = self.changed_members.pop() {
            if !batch.put_member(slot, node.member_at(slot).as_ref()) {
                self.changed_members.insert(slot);
                return false;
            }
        }
        true
    }

    /// Copies the marked slots of the store. Returns `false` if some do not fit.
    fn copy_keys(&mut self, node: &mut Node, batch: &mut Batch) -> bool {
        while let Some(slot) = node.changed_slots().and_then(SlotSet::pop) {
            let fits =
                if self.copies_all { batch.put_slot(node, slot) } else { self.copy_if_needed(node, slot, batch) };
            if !fits {
                node.changed_slots().into_iter().for_each(|marks| marks.insert(slot));
                return false;
            }
            if matches!(node.slot_content(slot), SlotContent::Contribution(key) if self.copies_all || is_control(key)) {
                node.unmark_contributions(slot);
            }
        }
        true
    }

    /// Copies a slot, but treats the program's shared keys as vacant. Returns `false` if it does not fit.
    fn copy_if_needed(&mut self, node: &Node, slot: EntrySlot, batch: &mut Batch) -> bool {
        match node.slot_content(slot) {
            SlotContent::Attribute(..) => self.copied.insert(slot),
            SlotContent::Contribution(key) if is_control(key) => {
                node.contribution_slots(key).for_each(|slot| self.copied.insert(slot));
            }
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
