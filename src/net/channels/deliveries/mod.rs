//! Carries rumors from the event loops to the subscribers of the program.
//!
//! ```text
//!   event loop -- Deliveries --+--> queue --> the node's own subscriptions: `Handle::next`, `RumorReader`
//!                              +--> queue --> a `Subscriber`
//! ```
//! Each subscriber has a queue from each event loop, with only its topics. So no flood displaces another topic or an event,
//! and no two event loops write the same memory.
//!
//! A subscriber whose queue is high *holds* the streams that fill it: their publishers wait. One that does not catch up in
//! time is *left behind*. It then loses the newest rumors whenever its queue is full, and finds a marker in their place.

mod queue;
mod reader;
mod reread;

use std::sync::Arc;

use arrayvec::ArrayVec;

use self::queue::{ITEM_MAX, Item, Marker, Place};
use crate::context::deliveries::{Missed, Readers};
use crate::events::Event;
use crate::net::channels::view_gate::ViewGate;
use crate::net::wakeups::doorbell::Doorbell;
use crate::net::wakeups::readiness::Signal;
use crate::node::Node;
use crate::rumors::Order;
use crate::rumors::delivery::Delivery;
use crate::types::{Class, Instant, Refusal, Span, Topic};
use crate::wire::Batch;

pub(crate) use self::queue::{Inbox, Outlet, bytes_for, queue};
pub(crate) use self::reader::Reader;
pub(crate) use self::reread::Reread;

/// The most subscribers of a node, besides its own subscriptions.
pub(crate) const SUBSCRIBERS_MAX: usize = 256;
/// At most this much of the patience passes between two rounds. More is a pause of the whole process.
const TICK: Span = Span::millis(50);
/// It is waited for again after this time at the earliest.
const LEFT_BEHIND_MIN: Span = Span::secs(1);
/// A reader that sleeps is woken at the latest when this many bytes have come.
const WAKE_AFTER: u64 = 64 << 10;
/// The most batches that are delivered after one input.
const DELIVERED_MAX: usize = 256;

/// Which rumors a subscriber gets.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    /// Sorted, or `None` for all.
    pub topics: Option<Arc<[Topic]>>,
    pub order: Order,
    pub wants_own: bool,
}

impl Selection {
    /// Returns the bits of the rumors that the subscriber gets, of those in `due`.
    fn of(&self, batch: &Batch<'_>, due: u64) -> u64 {
        match &self.topics {
            Some(topics) if due != 0 => due & batch.contents.with_topics(|topic| topics.binary_search(&topic).is_ok()),
            Some(_) | None => due,
        }
    }

    /// Returns the topics as the node takes them: `None` stands for all.
    fn subscriptions(&self) -> impl Iterator<Item = Option<Topic>> {
        let named = self.topics.iter().flat_map(|topics| topics.iter().copied().map(Some));
        named.chain(self.topics.is_none().then_some(None))
    }

    /// Tells the node that the subscriber no longer wants its first `count` topics.
    fn withdraw(&self, node: &mut Node, count: usize) {
        for topic in self.subscriptions().take(count) {
            let _is_known = node.change_interest(topic, |interest| interest.subscribers[self.order as usize] -= 1);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    KeepsUp,
    /// Its queue is high, and has been for the time `waited`.
    Holds {
        waited: Span,
        looked_at: Instant,
    },
    /// It had taken `taken` bytes at the time `looked_at`.
    LeftBehind {
        since: Instant,
        looked_at: Instant,
        taken: u64,
    },
    /// It has given up its queue, and is not waited for until it takes a new one.
    Away,
}

/// The event loop's side of one subscriber.
#[derive(Debug)]
pub(crate) struct Writer {
    outlet: Outlet,
    /// `None` for the node's own subscriptions.
    selection: Option<Selection>,
    /// The doorbell for the readers of this queue, and the one for the readers of all event loops.
    doorbells: ArrayVec<Arc<Doorbell>, 2>,
    /// Wakes a reader that sleeps on a file descriptor.
    signal: Arc<Signal>,
    /// The number of bytes that had been queued when the reader was last woken.
    woken_at: u64,
    /// The request for the view that its last rumors wait for.
    view: u64,
    pace: Pace,
}

impl Writer {
    pub(crate) fn new(
        outlet: Outlet,
        selection: Option<Selection>,
        doorbell: Arc<Doorbell>,
        signal: Arc<Signal>,
    ) -> Self {
        Self {
            outlet,
            selection,
            doorbells: [doorbell].into_iter().collect(),
            signal,
            woken_at: 0,
            view: 0,
            pace: Pace::KeepsUp,
        }
    }

    fn wanted(&self, batch: &Batch<'_>, readers: Readers) -> u64 {
        match &self.selection {
            None => readers.own,
            Some(selection) if selection.order == Order::Arrival => selection.of(batch, readers.by_arrival),
            Some(selection) => selection.of(batch, readers.by_origin),
        }
    }

    /// Returns the place of a batch. It passes bulk, unless the subscriber wants the order of publication.
    fn place(&self, node: &Node, batch: &Batch<'_>) -> Place {
        let wants_order =
            || self.selection.as_ref().map_or_else(|| node.reads_in_order(batch), |it| it.order == Order::Origin);
        match batch.class {
            Class::Bulk => Place::Bulk,
            Class::Urgent | Class::Normal if self.outlet.has_bulk() && !wants_order() => Place::BeforeBulk,
            Class::Urgent | Class::Normal => Place::Last,
        }
    }

    fn wants_own(&self) -> bool {
        self.selection.as_ref().is_some_and(|selection| selection.wants_own)
    }

    const fn holds(&self) -> bool {
        matches!(self.pace, Pace::Holds { .. })
    }

    /// Queues an item, and returns the number of deliveries that are lost.
    fn put(&mut self, now: Instant, item: Item<'_>, place: Place) -> u64 {
        let lost = self.outlet.put(item, place);
        if self.pace == Pace::KeepsUp && self.outlet.is_high() && !self.outlet.is_abandoned() {
            self.pace = Pace::Holds { waited: Span::ZERO, looked_at: now };
        }
        if self.outlet.written - self.woken_at >= WAKE_AFTER {
            self.wake();
        }
        lost
    }

    /// Wakes the readers that sleep, if anything was queued since the last call.
    fn wake(&mut self) {
        if core::mem::replace(&mut self.woken_at, self.outlet.written) != self.outlet.written {
            self.ring();
        }
    }

    fn ring(&self) {
        self.doorbells.iter().for_each(|doorbell| doorbell.notify());
        self.signal.raise();
    }

    /// Decides whether the subscriber keeps up. Returns whether it is left behind from now on.
    fn review(&mut self, now: Instant, patience: Span) -> bool {
        let taken = || self.outlet.written - self.outlet.len() as u64;
        let before = self.pace;
        self.pace = match before {
            Pace::KeepsUp | Pace::Away => return false,
            Pace::Holds { .. } if self.outlet.is_low() || self.outlet.is_abandoned() => Pace::KeepsUp,
            Pace::Holds { waited, .. } if waited >= patience => {
                Pace::LeftBehind { since: now, looked_at: now, taken: taken() }
            }
            Pace::Holds { waited, looked_at } => {
                Pace::Holds { waited: waited + now.since(looked_at).min(TICK), looked_at: now }
            }
            Pace::LeftBehind { looked_at, .. } if now.since(looked_at) < patience => before,
            Pace::LeftBehind { since, looked_at, taken: taken_before } => {
                let queues_taken = ((taken() - taken_before) / self.outlet.capacity() as u64) as u32;
                let keeps_up = !self.outlet.is_high() || patience * queues_taken >= now.since(looked_at);
                if keeps_up && now.since(since) >= LEFT_BEHIND_MIN {
                    Pace::KeepsUp
                } else {
                    Pace::LeftBehind { since, looked_at: now, taken: taken() }
                }
            }
        };
        matches!((before, self.pace), (Pace::Holds { .. }, Pace::LeftBehind { .. }))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.outlet.end();
        self.doorbells.iter().for_each(|doorbell| doorbell.notify_all());
        self.signal.raise();
    }
}

/// The losses of the subscribers since the event loop last asked.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Losses {
    pub rumors: u64,
    pub left_behind: u64,
}

/// The subscribers of one event loop.
#[derive(Debug)]
pub(crate) struct Deliveries {
    /// The first one is for the node's own subscriptions.
    writers: Vec<Writer>,
    /// The memory in which an item is put together.
    room: Box<[u8]>,
    /// Whether the node holds any stream.
    holds_streams: bool,
    /// Whether the next delivery waits in the node, because the queue of a subscriber that keeps up is full.
    is_paused: bool,
    /// A subscriber is left behind if its queue stays high for this long.
    patience: Span,
    views: Arc<ViewGate>,
    /// The last request that views had answered when the readers were last woken.
    shown: u64,
    pub losses: Losses,
}

impl Deliveries {
    pub(crate) fn new(own: Writer, patience: Span, views: Arc<ViewGate>) -> Self {
        let mut writers = Vec::with_capacity(1 + SUBSCRIBERS_MAX);
        writers.push(own);
        Self {
            writers,
            room: vec![0; ITEM_MAX].into(),
            holds_streams: false,
            is_paused: false,
            patience,
            views,
            shown: 0,
            losses: Losses::default(),
        }
    }

    /// Returns the number of bytes that this and the queue for the node's own subscriptions allocate.
    pub(crate) const fn memory_bytes(rumors: usize, limits: &crate::config::Limits) -> usize {
        (1 + SUBSCRIBERS_MAX) * size_of::<Writer>() + ITEM_MAX + queue::memory_bytes(bytes_for(rumors, limits), limits)
    }

    /// Makes the queue for the node's own subscriptions also wake those who read the queues of all event loops.
    pub(crate) fn share_with(&mut self, doorbell: Arc<Doorbell>, signal: Arc<Signal>) {
        self.writers[0].doorbells.push(doorbell);
        self.writers[0].signal = signal;
    }

    /// Takes a subscriber out of `writer`, and subscribes the node to its topics. It stays there if there is no room.
    pub(crate) fn add(&mut self, node: &mut Node, writer: &mut Option<Writer>) -> Result<(), Refusal> {
        let Some(selection) = writer.as_ref().and_then(|writer| writer.selection.as_ref()) else { return Ok(()) };
        if self.writers.len() == self.writers.capacity() {
            return Err(Refusal::TooManySubscribers { max: SUBSCRIBERS_MAX as u32 });
        }
        for (nth, topic) in selection.subscriptions().enumerate() {
            let added = node.change_interest(topic, |interest| interest.subscribers[selection.order as usize] += 1);
            added.inspect_err(|_| selection.withdraw(node, nth))?;
        }
        self.writers.extend(writer.take());
        Ok(())
    }

    /// Removes a subscriber that has been dropped, if there is one. The caller frees it, since an event loop frees nothing.
    pub(crate) fn take_dropped(&mut self, node: &mut Node) -> Option<Writer> {
        let at = self.writers.iter().skip(1).position(|writer| writer.outlet.is_abandoned())?;
        Some(self.remove(node, 1 + at))
    }

    /// Removes the subscriber that sleeps at `doorbell`. Its queue ends when the caller drops the result.
    pub(crate) fn take(&mut self, node: &mut Node, doorbell: &Arc<Doorbell>) -> Option<Writer> {
        self.index_of(doorbell).map(|at| self.remove(node, at))
    }

    /// Gives the subscriber that sleeps at `doorbell` the queue `outlet`, and ends its former one. Returns whether there is
    /// such a subscriber. Then `outlet` is the former queue, which the caller frees.
    pub(crate) fn swap_queue(&mut self, doorbell: &Arc<Doorbell>, outlet: &mut Outlet, is_away: bool) -> bool {
        let Some(at) = self.index_of(doorbell) else { return false };
        outlet.written = self.writers[at].outlet.written;
        core::mem::swap(outlet, &mut self.writers[at].outlet);
        outlet.end();
        self.writers[at].pace = if is_away { Pace::Away } else { Pace::KeepsUp };
        true
    }

    fn index_of(&self, doorbell: &Arc<Doorbell>) -> Option<usize> {
        self.writers.iter().position(|writer| Arc::ptr_eq(&writer.doorbells[0], doorbell))
    }

    fn remove(&mut self, node: &mut Node, at: usize) -> Writer {
        let writer = self.writers.swap_remove(at);
        writer.selection.iter().for_each(|selection| selection.withdraw(node, usize::MAX));
        writer
    }

    /// Takes some of the deliveries that wait in the node. With `waits`, it stops at one for which a subscriber that keeps up
    /// has no room. Passes each report of lost rumors to `log` too. Returns whether it could take more at once.
    pub(crate) fn take_from(
        &mut self,
        now: Instant,
        node: &mut Node,
        waits: bool,
        mut log: impl FnMut(&Event),
    ) -> bool {
        self.is_paused = false;
        for _ in 0..DELIVERED_MAX {
            if let Some(missed) = node.take_missed() {
                self.note_missed(missed);
                continue;
            }
            let held = match node.next_delivery() {
                None => return false,
                Some(Delivery::Lost { origin, boot, from, to }) => {
                    self.is_paused =
                        waits && self.writers.iter().any(|it| it.holds() && !it.outlet.has_room(0, Place::Last));
                    if !self.is_paused {
                        log(&Event::RumorsLost { origin, boot, from, to });
                        self.mark_all(now, Marker::Lost { origin, boot, from, to });
                    }
                    None
                }
                Some(Delivery::Rumors { batch, age, readers }) => {
                    let lacks_room =
                        |it: &Writer| it.holds() && !it.outlet.has_room(batch.wire_len(), it.place(node, &batch));
                    self.is_paused =
                        waits && self.writers.iter().any(|it| lacks_room(it) && it.wanted(&batch, readers) != 0);
                    let is_held =
                        !self.is_paused && self.put(now, node, &batch, age, |writer| writer.wanted(&batch, readers));
                    is_held.then_some((batch.id.origin, batch.id.boot))
                }
            };
            if self.is_paused || held.is_some() {
                node.hold_streams(held);
                self.holds_streams = true;
            }
            if self.is_paused {
                return false;
            }
            node.finish_delivery();
        }
        true
    }

    /// Queues the rumors of a batch that each subscriber wants. Returns whether one of those holds the stream.
    fn put(
        &mut self,
        now: Instant,
        node: &Node,
        batch: &Batch<'_>,
        age: Span,
        wanted: impl Fn(&Writer) -> u64,
    ) -> bool {
        let mut is_held = false;
        for writer in &mut self.writers {
            if let wanted @ 1.. = wanted(writer) {
                let place = writer.place(node, batch);
                writer.view = self.views.before_arrivals();
                let item = Item::of_rumors(&mut self.room, batch, age, wanted, writer.view);
                self.losses.rumors += writer.put(now, item, place);
                is_held |= writer.holds();
            }
        }
        is_held
    }

    fn mark_all(&mut self, now: Instant, marker: Marker) {
        let item = Item::of_marker(&mut self.room, marker);
        self.losses.rumors += self.writers.iter_mut().map(|writer| writer.put(now, item, Place::Last)).sum::<u64>();
    }

    fn note_missed(&mut self, missed: Missed) {
        for writer in &mut self.writers {
            self.losses.rumors +=
                writer.outlet.lose(if writer.selection.is_none() { missed.own } else { missed.others });
        }
    }

    /// Whether a subscriber gets this node's own rumors.
    pub(crate) fn wants_own(&self) -> bool {
        self.writers.iter().any(Writer::wants_own)
    }

    /// Whether the subscribers that get this node's own rumors can take another batch.
    pub(crate) fn takes_own(&self) -> bool {
        !self.writers.iter().any(|it| it.holds() && it.wants_own())
    }

    /// Delivers a batch that this node has just published.
    pub(crate) fn put_own(&mut self, now: Instant, node: &Node, batch: &Batch<'_>) {
        self.put(now, node, batch, Span::ZERO, |writer| match &writer.selection {
            Some(selection) if selection.wants_own => selection.of(batch, batch.contents.all()),
            Some(_) | None => 0,
        });
    }

    /// Wakes the readers that sleep, if they have got anything. The event loop calls this once for each batch of datagrams.
    /// If a reader were woken for each rumor, and shared a core with the loop, most of the time would go into switches.
    pub(crate) fn wake_readers(&mut self) {
        self.writers.iter_mut().for_each(Writer::wake);
        let before = core::mem::replace(&mut self.shown, self.views.shown());
        if self.shown != before {
            self.writers.iter().filter(|writer| writer.view > before).for_each(Writer::ring);
        }
    }

    /// Decides which subscribers keep up, lets the streams go on if none needs a pause, and reports losses. Returns whether
    /// the node may have more to send or to deliver because of that.
    pub(crate) fn review(&mut self, now: Instant, node: &mut Node) -> bool {
        let mut has_changed = false;
        for writer in &mut self.writers {
            let held = writer.holds();
            self.losses.left_behind += u64::from(writer.review(now, self.patience));
            has_changed |= held && !writer.holds();
            writer.outlet.report_losses();
        }
        if self.holds_streams && !self.writers.iter().any(Writer::holds) {
            self.holds_streams = false;
            node.release_streams(now);
            return true;
        }
        has_changed
    }

    /// Returns the time of the next [review](Self::review), unless a reader wakes the event loop earlier.
    pub(crate) fn due(&self) -> Option<Instant> {
        let due = |writer: &Writer| match writer.pace {
            Pace::Holds { waited, looked_at } => Some(looked_at + self.patience.saturating_sub(waited).min(TICK)),
            Pace::KeepsUp | Pace::LeftBehind { .. } | Pace::Away => None,
        };
        self.writers.iter().filter_map(due).min()
    }
}
