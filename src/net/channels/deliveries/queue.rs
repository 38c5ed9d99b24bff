//! The queue from one event loop to one subscriber. It holds whole batches, so the two threads meet once for each.
//!
//! It consists of two rings of bytes. The *near* one is small enough to stay in the cache. The *far* one takes over when that
//! is full, until the reader has emptied both. So its memory becomes resident only if a reader falls far behind.
//!
//! The reader takes from the near ring first. Bulk rumors always go into the far one, so that others can pass them.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64, fence};
use core::time::Duration;
use std::sync::Arc;

use rtrb::{Consumer, Producer, RingBuffer};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes};

use crate::config::Limits;
use crate::net::channels::shared::Shared;
use crate::net::channels::view_gate::ViewGate;
use crate::net::values::{Delivery, Rumor};
use crate::net::wakeups::loop_waker::WakeHandle;
use crate::net::wakeups::mailbox::NoItem;
use crate::rumors::publish::payload_max;
use crate::types::{Class, NodeId, RumorId, Span, Topic};
use crate::wire::{BODY_ON_EVERY_PATH, Batch, Contents, MAX_MAX_DATAGRAM, rumor_len, write_rumor};

const NEAR_MAX: usize = 1 << 20;
/// A queue with more bytes than this is *high*, unless it is short.
const HIGH: usize = NEAR_MAX / 2;
/// The length of the longest item: a batch that fills a datagram, and whose first wanted rumor has got a topic.
pub(super) const ITEM_MAX: usize = size_of::<Head>() + rumor_len(true, MAX_MAX_DATAGRAM);

const RUMORS: u8 = 0;
const LOST: u8 = 1;
const RESYNC: u8 = 2;
const REREAD: u8 = 3;

/// The beginning of an item. The wanted rumors of a batch follow it, in the form of the wire.
#[derive(FromBytes, IntoBytes, Immutable, Clone, Copy, Debug)]
#[repr(C)]
struct Head {
    origin: u64,
    /// The first sequence number, or the number of lost deliveries.
    first: u64,
    /// A bit for each rumor of the batch that follows, or the last sequence number.
    which: u64,
    topic: u64,
    age_ns: u64,
    /// The request whose view the reader must be able to see first.
    view: u64,
    boot: u32,
    len: u16,
    /// The kind of the item, and for rumors their class in the upper half.
    kind: u8,
    hops: u8,
}

/// A report that rumors were lost, or that all requested ones were delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    Lost { origin: NodeId, boot: u32, from: u64, to: u64 },
    Resync { lost: u64 },
    Reread { origin: NodeId, boot: u32, to: u64 },
}

/// Where an item stands among those that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Behind all of them.
    Last,
    /// The same, and later items may pass it.
    Bulk,
    /// In front of the bulk at the end of the queue.
    BeforeBulk,
}

/// An item in the form of the queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item<'a> {
    pub bytes: &'a [u8],
    /// How many lost deliveries to count if it finds no room. A report of lost rumors counts once for each of them.
    pub weight: u64,
}

impl<'a> Item<'a> {
    /// Writes the rumors of a batch that have a bit in `wanted`.
    pub fn of_rumors(room: &'a mut [u8], batch: &Batch<'_>, age: Span, wanted: u64, view: u64) -> Self {
        let (head, rest) = room.split_at_mut(size_of::<Head>());
        let (contents, mut len) = (batch.contents, 0);
        if wanted == contents.all() {
            len = contents.bytes.len();
            rest[..len].copy_from_slice(contents.bytes);
        } else {
            let mut before = contents.topic;
            for (_, (topic, payload)) in contents.enumerate().filter(|(nth, _)| wanted >> nth & 1 == 1) {
                len += write_rumor(&mut rest[len..], Some(topic).filter(|topic| *topic != before), payload);
                before = topic;
            }
        }
        let fields = Head {
            origin: batch.id.origin.as_u64(),
            first: batch.id.sequence,
            which: wanted,
            topic: contents.topic.as_u64(),
            age_ns: age.as_nanos(),
            view,
            boot: batch.id.boot,
            len: len as u16,
            kind: RUMORS | (batch.class as u8) << 4,
            hops: batch.hops,
        };
        head.copy_from_slice(fields.as_bytes());
        Self { bytes: &room[..size_of::<Head>() + len], weight: wanted.count_ones().into() }
    }

    pub fn of_marker(room: &'a mut [u8], marker: Marker) -> Self {
        let blank = Head::new_zeroed();
        let (head, weight) = match marker {
            Marker::Lost { origin, boot, from, to } => {
                (Head { kind: LOST, origin: origin.as_u64(), boot, first: from, which: to, ..blank }, to - from + 1)
            }
            Marker::Resync { lost } => (Head { kind: RESYNC, first: lost, ..blank }, lost),
            Marker::Reread { origin, boot, to } => {
                (Head { kind: REREAD, origin: origin.as_u64(), boot, which: to, ..blank }, 1)
            }
        };
        let bytes = &mut room[..size_of::<Head>()];
        bytes.copy_from_slice(head.as_bytes());
        Self { bytes, weight }
    }
}

/// Returns the size of a queue for `rumors` rumors of the greatest length.
pub(crate) const fn bytes_for(rumors: usize, limits: &Limits) -> usize {
    rumors * (size_of::<Head>() + rumor_len(false, payload_max(limits)))
}

/// Returns the sizes of the two rings of a queue of about `bytes` bytes. Each that is used has room for two batches.
const fn ring_sizes(bytes: usize, limits: &Limits) -> [usize; 2] {
    let longest = if payload_max(limits) > BODY_ON_EVERY_PATH { payload_max(limits) } else { BODY_ON_EVERY_PATH };
    let least = 2 * (size_of::<Head>() + rumor_len(true, longest));
    if bytes >= 2 * NEAR_MAX {
        [NEAR_MAX, bytes - NEAR_MAX + least]
    } else {
        [if bytes < least { least } else { bytes }, 0]
    }
}

/// Returns the number of bytes that [`queue`] allocates.
pub(crate) const fn memory_bytes(bytes: usize, limits: &Limits) -> usize {
    let [near, far] = ring_sizes(bytes, limits);
    near + far + ITEM_MAX
}

/// The memory that both ends have, besides the rings.
#[derive(Debug)]
struct Common {
    has_ended: AtomicBool,
    /// The number of lost deliveries for whose marker there was no room when the event loop ended.
    lost_at_end: AtomicU64,
    /// Whether the event loop wants to be woken when the queue is low.
    is_awaited: AtomicBool,
    waker: WakeHandle,
    views: Arc<ViewGate>,
    /// A queue with at most this many bytes is *low*.
    low: usize,
}

/// Makes a queue of about `bytes` bytes from an event loop.
pub(crate) fn queue(bytes: usize, shared: &Shared) -> (Outlet, Inbox) {
    let sizes = ring_sizes(bytes, &shared.fixed.limits);
    let (waker, views) = (shared.waker(), Arc::clone(&shared.view_gate));
    let [(near_in, near), (far_in, far)] = sizes.map(RingBuffer::new);
    let (has_ended, lost_at_end, is_awaited) = Default::default();
    let common = Arc::new(Common { has_ended, lost_at_end, is_awaited, waker, views, low: HIGH.min(sizes[0] / 2) / 2 });
    let outlet = Outlet { near: near_in, far: far_in, bulk: 0, common: Arc::clone(&common), lost: 0, written: 0 };
    let (head, item) = (Head::new_zeroed(), vec![0; ITEM_MAX].into());
    (outlet, Inbox { near, far, common, head, is_unread: false, awaits_view: false, item, offset: 0 })
}

/// The event loop's end of a queue.
#[derive(Debug)]
pub(crate) struct Outlet {
    near: Producer<u8>,
    far: Producer<u8>,
    /// The number of bytes of bulk that were put into the far ring since the last other item.
    bulk: usize,
    common: Arc<Common>,
    /// The number of lost deliveries that the reader has not been told of yet.
    lost: u64,
    /// The number of bytes that were ever queued.
    pub(super) written: u64,
}

impl Outlet {
    pub(super) fn capacity(&self) -> usize {
        self.near.buffer().capacity() + self.far.buffer().capacity()
    }

    /// Returns the number of bytes that wait.
    pub(super) fn len(&self) -> usize {
        self.capacity() - self.near.slots() - self.far.slots()
    }

    /// Whether the publishers should pause for the reader.
    pub(super) fn is_high(&self) -> bool {
        let at_most = self.capacity() - self.near.cached_slots() - self.far.cached_slots();
        at_most > 2 * self.common.low && self.len() > 2 * self.common.low
    }

    /// Whether the reader has nearly caught up. If not, it wakes the event loop when it has.
    pub(super) fn is_low(&self) -> bool {
        self.len() <= self.common.low || {
            self.common.is_awaited.store(true, SeqCst);
            // The reader takes an item before it looks at the flag, so one of the two sees what the other has done.
            fence(SeqCst);
            self.len() <= self.common.low
        }
    }

    /// Whether the reader has been dropped.
    pub(super) fn is_abandoned(&self) -> bool {
        self.near.is_abandoned()
    }

    /// Whether an item may go into the near ring, and so in front of all that is in the far one.
    fn may_be_near(&self, place: Place) -> bool {
        let (far, capacity) = (&self.far, self.far.buffer().capacity());
        let has_at_most = |bytes: usize| capacity - far.cached_slots() <= bytes || capacity - far.slots() <= bytes;
        match place {
            Place::Last => has_at_most(0),
            Place::Bulk => capacity == 0,
            Place::BeforeBulk => has_at_most(self.bulk),
        }
    }

    /// Whether bulk may wait at the end of the queue.
    pub(super) fn has_bulk(&self) -> bool {
        self.bulk > 0 && !self.may_be_near(Place::Last)
    }

    /// Whether an item of `len` bytes, and the report of earlier losses, fit now.
    pub(super) fn has_room(&self, len: usize, place: Place) -> bool {
        let len = len + size_of::<Head>();
        let fits = |ring: &Producer<u8>| ring.cached_slots() >= len || ring.slots() >= len;
        self.may_be_near(place) && fits(&self.near) || fits(&self.far)
    }

    /// Queues an item. Returns the number of deliveries that are lost, because there is no room.
    pub(super) fn put(&mut self, item: Item<'_>, place: Place) -> u64 {
        if self.report_losses() && self.push(item.bytes, place) { 0 } else { self.lose(item.weight) }
    }

    /// Notes that `count` deliveries are lost, and returns that number. If no reader is left, nothing counts as lost.
    pub(super) fn lose(&mut self, count: u64) -> u64 {
        let lost = if self.is_abandoned() { 0 } else { count };
        self.lost = self.lost.saturating_add(lost);
        lost
    }

    /// Queues a marker with the number of lost deliveries, if there were any. Returns `false` if it has to wait.
    ///
    /// It waits until there is room for more than itself. Otherwise a slow reader would get mostly markers.
    pub(super) fn report_losses(&mut self) -> bool {
        if self.lost > 0 && (self.has_room(self.common.low, Place::Last) || self.is_low()) {
            let mut room = [0; size_of::<Head>()];
            if self.push(Item::of_marker(&mut room, Marker::Resync { lost: self.lost }).bytes, Place::Last) {
                self.lost = 0;
            }
        }
        self.lost == 0
    }

    fn push(&mut self, bytes: &[u8], place: Place) -> bool {
        if !self.may_be_near(place) || self.near.push_entire_slice(bytes).is_err() {
            if self.far.push_entire_slice(bytes).is_err() {
                return false;
            }
            self.bulk = if place == Place::Bulk { self.bulk.saturating_add(bytes.len()) } else { 0 };
        }
        self.written += bytes.len() as u64;
        true
    }

    /// Tells the reader that nothing follows.
    pub(super) fn end(&mut self) {
        self.common.lost_at_end.store(core::mem::take(&mut self.lost), Relaxed);
        self.common.has_ended.store(true, Release);
    }
}

/// The reader's end of a queue. It has the present item, from which the rumors are borrowed.
#[derive(Debug)]
pub(crate) struct Inbox {
    near: Consumer<u8>,
    far: Consumer<u8>,
    common: Arc<Common>,
    /// The head of the present item. The bits of the rumors that were taken are cleared, and the topic is that of the last one.
    head: Head,
    is_unread: bool,
    /// Whether the present item has left the ring, but waits at the [`ViewGate`].
    awaits_view: bool,
    item: Box<[u8]>,
    offset: usize,
}

impl Inbox {
    /// Makes sure that there is something to [take](Self::take), or says why not.
    #[inline]
    pub(crate) fn fill(&mut self) -> Result<(), NoItem> {
        if self.is_unread { Ok(()) } else { self.fill_from_rings() }
    }

    fn fill_from_rings(&mut self) -> Result<(), NoItem> {
        // The event loop may write its last items just before it ends.
        let has_ended = self.common.has_ended.load(Acquire);
        if !self.awaits_view {
            self.pop(has_ended)?;
        }
        self.awaits_view = !has_ended && !self.common.views.lets_pass(self.head.view);
        self.is_unread = !self.awaits_view;
        if self.is_unread { Ok(()) } else { Err(NoItem::Empty) }
    }

    /// Makes the next item the present one.
    fn pop(&mut self, has_ended: bool) -> Result<(), NoItem> {
        // The items of the near ring are older than those of the far one, or may pass them.
        let is_far_in_use = !self.far.is_empty();
        let ring = if is_far_in_use && self.near.is_empty() { &mut self.far } else { &mut self.near };
        if ring.pop_entire_slice(self.head.as_mut_bytes()).is_err() {
            return if has_ended { self.fill_with_last_losses() } else { Err(NoItem::Empty) };
        }
        ring.pop_entire_slice(&mut self.item[..self.head.len.into()]).expect("an item is queued as a whole");
        self.offset = 0;
        fence(SeqCst);
        let common = &*self.common;
        let is_low = || self.near.slots() + self.far.slots() <= common.low;
        if common.is_awaited.load(Relaxed) && is_low() && common.is_awaited.swap(false, SeqCst) {
            common.waker.wake();
        }
        Ok(())
    }

    fn fill_with_last_losses(&mut self) -> Result<(), NoItem> {
        self.head = Head { kind: RESYNC, first: self.common.lost_at_end.swap(0, Relaxed), ..Head::new_zeroed() };
        if self.head.first > 0 { Ok(()) } else { Err(NoItem::Ended) }
    }

    /// Takes the next delivery, after [`Self::fill`] has succeeded.
    #[inline]
    pub(crate) fn take(&mut self) -> Delivery<&[u8]> {
        let Head { first, which, boot, kind, .. } = self.head;
        let origin = NodeId::from_u64(self.head.origin);
        if kind & 0xf != RUMORS {
            self.is_unread = false;
            return match kind {
                LOST => Delivery::Lost { origin, boot, from: first, to: which },
                RESYNC => Delivery::Resync { lost: first },
                _ => Delivery::Reread { origin, boot, to: which },
            };
        }
        let bytes = &self.item[self.offset..];
        let mut rest = Contents { topic: Topic::from_u64(self.head.topic), count: 1, is_mixed: true, bytes };
        let (topic, payload) = rest.next().expect("each bit stands for a rumor");
        self.offset += bytes.len() - rest.bytes.len();
        self.head.topic = topic.as_u64();
        self.head.which = which & (which - 1);
        self.is_unread = self.head.which != 0;
        Delivery::Rumor(Rumor {
            id: RumorId { origin, boot, sequence: first + u64::from(which.trailing_zeros()) },
            topic,
            class: Class::from_code(kind >> 4).unwrap_or(Class::Bulk),
            age: Duration::from_nanos(self.head.age_ns),
            hops: self.head.hops,
            payload,
        })
    }

    /// Returns the number of bytes that wait, besides the present item.
    pub(crate) fn len(&self) -> usize {
        self.near.slots() + self.far.slots()
    }

    /// Drops what waits in a queue that has ended. Returns the number of lost deliveries, with those that it reports.
    pub(crate) fn discard(&mut self) -> u64 {
        let mut lost = 0_u64;
        while self.common.has_ended.load(Acquire) && self.fill().is_ok() {
            let Head { first, which, kind, .. } = self.head;
            lost = lost.saturating_add(match kind & 0xf {
                RUMORS => which.count_ones().into(),
                LOST => which - first + 1,
                RESYNC => first,
                _ => 1,
            });
            self.is_unread = false;
        }
        lost
    }

    /// Whether the present item has more. A reader of several queues turns to the next one otherwise.
    pub(crate) const fn is_amid_batch(&self) -> bool {
        self.is_unread
    }
}
