//! Carries publications from the program into the event loop: a ring of bytes, in which the rumors have the form of the
//! wire already. The loop takes what is there, and cuts it into batches. So a lone rumor never waits for company.
//!
//! The loop refuses nothing that is queued. A batch for which the node has no room stays first. So the place in the queue is
//! the rumor's sequence number, and a publisher need not wait for the loop.
//!
//! An urgent rumor does not wait behind a backlog of others. While the node has more of a class than the members take, the
//! *gate* of that class is closed, and its publishers wait outside. So the queue is soon empty. If that takes long,
//! as behind a slow link, the gate lets one rumor pass for every two that leave. So a publisher moves while the link does.
//! A gate closes only when the loop has seen the backlog, so bulk rumors also enter the queue in small portions.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard};

use crossbeam_utils::CachePadded;
use rtrb::{Consumer, Producer, RingBuffer};

use crate::config::Limits;
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::lock_free::queue::ready_mutex;
use crate::net::wakeups::doorbell::{Doorbell, sleep_until};
use crate::net::wakeups::loop_waker::WakeFlag;
use crate::rumors::Publication;
use crate::rumors::publish::{batch_max, payload_max};
use crate::types::{Class, Instant, Refusal, Span, Topic};
use crate::wire::sections::rumors::take_first_topic;
use crate::wire::{Contents, RUMOR_HEAD, rumor_len, write_rumor};

/// The second of two bytes that change the class, which is the first. As the length of a rumor, they are impossible.
const NEW_CLASS: u8 = 0x7f;
/// The number of bytes that the loop takes out of the ring at once, beyond the longest rumor.
const STAGED: usize = 16 << 10;

/// The number of bytes of bulk rumors after which the next one waits until the node has accepted them all.
const BULK_PORTION: usize = 32 << 10;

/// A gate that has been closed for this long lets some rumors pass.
const PASSES_AFTER: Span = Span::millis(500);

/// Returns the most bytes that one publication takes in the ring.
const fn slot_len(limits: &Limits) -> usize {
    RUMOR_HEAD + rumor_len(true, payload_max(limits))
}

/// Returns the number of bytes in the ring that only urgent rumors may take.
const fn reserve(slots: usize, limits: &Limits) -> usize {
    slots.div_ceil(8) * slot_len(limits)
}

/// The memory that both sides have, besides the ring.
#[derive(Debug, Default)]
struct Common {
    /// The fields that publishers write for each rumor.
    queued: CachePadded<Queued>,
    /// The sequence number of the last rumor that the node has accepted.
    published: CachePadded<AtomicU64>,
    /// Whether the gate of each class is closed.
    gates: [AtomicBool; 3],
    /// The number of rumors that may pass a closed gate.
    passes: AtomicU64,
    has_ended: AtomicBool,
    /// Wakes the publishers that wait for room.
    room: Doorbell,
}

#[derive(Debug, Default)]
struct Queued {
    /// The sequence number of the last rumor that is in the ring, or is being copied there.
    last: AtomicU64,
    woken: WakeFlag,
}

/// The topic and the class of the last rumor in the ring, which the next one has unless it says otherwise.
#[derive(Clone, Copy, Debug)]
struct Heading {
    topic: Topic,
    class: Class,
}

const FIRST_HEADING: Heading = Heading { topic: Topic::from_u64(0), class: Class::Urgent };

#[derive(Debug)]
struct Writing {
    ring: Producer<u8>,
    heading: Heading,
    /// Room for one publication, which enters the ring as a whole.
    draft: Box<[u8]>,
    /// The sequence number of the last bulk rumor, and the bytes of its portion.
    last_bulk: u64,
    portion: usize,
}

/// The handles' side of the queue. They take turns with a lock, which the event loop only tries, and only for the rumors of workers.
#[derive(Debug)]
pub(crate) struct Publisher {
    common: Arc<Common>,
    writing: CachePadded<Mutex<Writing>>,
    reserve: usize,
    /// The longest payload.
    len_max: usize,
}

/// The event loop's side of the queue.
#[derive(Debug)]
pub(crate) struct Publications {
    common: Arc<Common>,
    ring: Consumer<u8>,
    /// `staged[begin..end]` has left the ring.
    staged: Box<[u8]>,
    begin: usize,
    end: usize,
    heading: Heading,
    /// The most rumors and bytes of a batch.
    batch_max: (u8, usize),
    /// Whether the ring has more room than when the publishers were last woken.
    has_more_room: bool,
    /// The length of a burst that no gate refuses, unless it is bulk.
    burst: u64,
    /// The time since which a gate is closed.
    closed_since: Option<Instant>,
    /// The number of rumors that had left the node when room was last offered.
    released: u64,
}

/// Makes a queue for `slots` publications of the greatest length.
pub(crate) fn publications(slots: usize, limits: &Limits) -> (Publisher, Publications) {
    let (common, reserve) = (Arc::<Common>::default(), reserve(slots, limits));
    let (producer, ring) = RingBuffer::new(slots * slot_len(limits) + reserve);
    let draft = vec![0; slot_len(limits)].into();
    let writing = Writing { ring: producer, heading: FIRST_HEADING, draft, last_bulk: 0, portion: 0 };
    let writing = CachePadded::new(ready_mutex(writing));
    let publisher = Publisher { common: Arc::clone(&common), writing, reserve, len_max: payload_max(limits) };
    let (staged, batch_max) = (vec![0; STAGED + slot_len(limits)].into(), batch_max(limits));
    let publications = Publications {
        common,
        ring,
        staged,
        begin: 0,
        end: 0,
        heading: FIRST_HEADING,
        batch_max,
        has_more_room: false,
        burst: slots as u64,
        closed_since: None,
        released: 0,
    };
    (publisher, publications)
}

impl Publisher {
    /// Queues a publication, and returns its sequence number. Waits up to
    /// `timeout` for room. It does not wake the event loop: see [`Publisher::claim_wake_up`].
    #[inline]
    pub(crate) fn put(&self, publication: &Publication<'_>, timeout: Duration) -> Result<u64, CommandError> {
        let wait = || sleep_until([&self.common.room], timeout, || self.try_put(publication));
        self.try_put(publication).or_else(wait).unwrap_or(Err(CommandError::QueueFull))
    }

    /// Refuses a payload that is too long.
    #[inline]
    pub(crate) const fn check(&self, payload: &[u8]) -> Result<(), CommandError> {
        let (got, max) = (payload.len(), self.len_max);
        if got > max { Err(CommandError::Refused(Refusal::PayloadTooLong { got, max })) } else { Ok(()) }
    }

    /// Like [`Publisher::put`], but returns `None` at once if there is no room.
    #[inline]
    pub(crate) fn try_put(&self, publication: &Publication<'_>) -> Option<Result<u64, CommandError>> {
        match self.check(publication.payload).and_then(|()| self.admit(publication.class)) {
            Ok(()) => Locked { writing: self.writing.locked(), publisher: self }.put(publication).map(Ok),
            Err(CommandError::QueueFull) => None,
            Err(error) => Some(Err(error)),
        }
    }

    /// Lets one rumor pass the gate of its class.
    #[inline]
    pub(crate) fn admit(&self, class: Class) -> Result<(), CommandError> {
        let common = &*self.common;
        if common.has_ended.load(Relaxed) {
            return Err(CommandError::Stopped);
        }
        let take_pass = || common.passes.try_update(Relaxed, Relaxed, |passes| passes.checked_sub(1)).is_ok();
        if common.gates[class as usize].load(Relaxed) && !take_pass() { Err(CommandError::QueueFull) } else { Ok(()) }
    }

    /// Returns the end of the ring, unless a handle has it now.
    pub(crate) fn try_lock(&self) -> Option<Locked<'_>> {
        Some(Locked { writing: self.writing.try_lock().ok()?, publisher: self })
    }

    /// Whether the node has accepted the publication with this sequence number.
    pub(crate) fn is_taken(&self, sequence: u64) -> bool {
        self.common.published.load(Acquire) >= sequence
    }

    /// Notes that the event loop is woken for the queued publications. If it returns `true`, the caller must wake the
    /// loop. Otherwise another publisher has done so already.
    #[inline]
    pub(crate) fn claim_wake_up(&self) -> bool {
        self.common.queued.woken.set()
    }
}

/// The end of the ring, while one thread writes to it.
pub(crate) struct Locked<'a> {
    writing: MutexGuard<'a, Writing>,
    publisher: &'a Publisher,
}

impl Locked<'_> {
    /// Queues a publication that has passed its gate. Returns its sequence number, or `None` if there is no room.
    #[inline]
    pub(crate) fn put(&mut self, &Publication { topic, class, payload }: &Publication<'_>) -> Option<u64> {
        let Writing { ring, heading, draft, last_bulk, portion } = &mut *self.writing;
        if class == Class::Bulk && *portion >= BULK_PORTION {
            if !self.publisher.is_taken(*last_bulk) {
                return None;
            }
            *portion = 0;
        }
        let mut len = 0;
        if class != heading.class {
            draft[..RUMOR_HEAD].copy_from_slice(&[class as u8, NEW_CLASS]);
            len = RUMOR_HEAD;
        }
        len += write_rumor(&mut draft[len..], Some(topic).filter(|topic| *topic != heading.topic), payload);
        let needed = len + if class == Class::Urgent { 0 } else { self.publisher.reserve };
        if ring.cached_slots() < needed && ring.slots() < needed {
            return None;
        }
        let last = &self.publisher.common.queued.last;
        let sequence = last.load(Relaxed) + 1;
        last.store(sequence, Release);
        ring.push_entire_slice(&draft[..len]).ok()?;
        *heading = Heading { topic, class };
        if class == Class::Bulk {
            (*last_bulk, *portion) = (sequence, *portion + len);
        }

        Some(sequence)
    }
}

impl Publications {
    pub(crate) const fn memory_bytes(slots: usize, limits: &Limits) -> usize {
        (slots + 2) * slot_len(limits) + reserve(slots, limits) + STAGED
    }

    /// Whether no publication waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.begin == self.end && self.ring.is_empty()
    }

    /// Returns the number of publications that wait.
    pub(crate) fn len(&self) -> u32 {
        (self.end() - self.published()) as u32
    }

    /// Returns the sequence number of the last publication that a handle has begun to queue.
    pub(crate) fn end(&self) -> u64 {
        self.common.queued.last.load(SeqCst)
    }

    /// Returns the sequence number of the last publication that the node has accepted.
    pub(crate) fn published(&self) -> u64 {
        self.common.published.load(Relaxed)
    }

    /// Begins to take publications. Returns whether any wait. The next publication that is queued after this call wakes
    /// the event loop again.
    pub(crate) fn begin(&self) -> bool {
        self.common.queued.woken.clear();
        !self.is_empty()
    }

    /// Returns the next batch, which stays the first until [`Publications::remove_first`].
    pub(crate) fn first(&mut self) -> Option<(Class, Contents<'_>)> {
        let (count_max, len_max) = self.batch_max;
        if self.end - self.begin < self.staged.len() - STAGED + len_max {
            self.stage_more();
        }
        if let [class, NEW_CLASS, ..] = self.staged[self.begin..self.end] {
            self.heading.class = Class::from_code(class).expect("a publisher has written a class");
            self.begin += RUMOR_HEAD;
        }
        if let Some(topic) = take_first_topic(&mut self.staged[self.begin..self.end]) {
            self.heading.topic = topic;
            self.begin += size_of::<u64>();
        }
        let contents = Contents::leading(self.heading.topic, &self.staged[self.begin..self.end], count_max, len_max);
        (contents.count > 0).then_some((self.heading.class, contents))
    }

    fn stage_more(&mut self) {
        if !self.ring.is_empty() {
            self.staged.copy_within(self.begin..self.end, 0);
            self.end -= core::mem::take(&mut self.begin);
            self.end += self.ring.pop_partial_slice(&mut self.staged[self.end..]).0.len();
            self.has_more_room = true;
        }
    }

    /// Removes the first batch, which has `count` rumors in `len` bytes, and ends with the topic `topic`.
    pub(crate) fn remove_first(&mut self, count: u8, len: usize, topic: Topic) {
        self.begin += len;
        self.heading.topic = topic;
        self.has_more_room |= self.heading.class == Class::Bulk;
        self.common.published.store(self.published() + u64::from(count), Release);
    }

    /// Closes the gates of the classes of which the node is full, and opens the others. Wakes the publishers if that or the
    /// ring gives them room. `released` rumors have left the node so far.
    pub(crate) fn offer_room(&mut self, now: Instant, is_full: impl Fn(Class) -> bool, released: u64) {
        let has_backlog = || self.end().saturating_sub(released) >= self.burst;
        let closed = [Class::Urgent, Class::Normal, Class::Bulk]
            .map(|class| is_full(class) && (class == Class::Bulk || has_backlog()));
        for (gate, is_closed) in self.common.gates.iter().zip(closed) {
            if gate.load(Relaxed) != is_closed {
                gate.store(is_closed, Relaxed);
                self.has_more_room |= !is_closed;
            }
        }
        let have_left = released.saturating_sub(core::mem::replace(&mut self.released, released));
        self.closed_since = closed.contains(&true).then(|| self.closed_since.unwrap_or(now));
        let gives_passes = have_left > 0 && self.closed_since.is_some_and(|since| now.since(since) >= PASSES_AFTER);
        if gives_passes {
            self.common.passes.store(have_left.div_ceil(2), Relaxed);
        }
        if core::mem::take(&mut self.has_more_room) && closed.contains(&false) || gives_passes {
            self.common.room.notify_all();
        }
    }
}

impl Drop for Publications {
    fn drop(&mut self) {
        self.common.has_ended.store(true, Relaxed);
        self.common.room.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    fn put(publisher: &Publisher, class: Class, payload: &[u8]) -> Result<u64, CommandError> {
        publisher.put(&Publication { topic: Topic::from_u64(1), class, payload }, Duration::ZERO)
    }

    #[test]
    fn batches_have_the_rumors_in_their_order() {
        let (mut rng, limits) = (Rng::from_seed(3), Limits::default());
        let (publisher, mut publications) = publications(40, &limits);
        let (mut queued, mut longest) = (std::collections::VecDeque::new(), 0);
        for _ in 0..500 {
            let (len_max, variety) = ([1, 70, 1_025][rng.below(3) as usize], [2, 50, 5_000][rng.below(3) as usize]);
            for _ in 0..rng.below(600) {
                let mut rarely = || u64::from(rng.below(variety) == 0);
                let (topic, class) = (Topic::from_u64(rarely()), Class::ALL[rarely() as usize]);
                let payload = vec![queued.len() as u8; rng.below(len_max) as usize];
                if publisher.put(&Publication { topic, class, payload: &payload }, Duration::ZERO).is_ok() {
                    queued.push_back((class, topic, payload));
                }
            }
            while let Some((class, contents)) = publications.first() {
                let len = contents.bytes.len();
                assert!(len <= batch_max(&limits).1 && rumor_len(false, 1_024) <= batch_max(&limits).1);
                for (topic, payload) in contents {
                    assert_eq!(Some((class, topic, payload.to_vec())), queued.pop_front());
                }
                longest = longest.max(contents.count);
                let (count, topic) = (contents.count, contents.last_topic());
                publications.remove_first(count, len, topic);
            }
            assert_eq!((queued.len(), publications.is_empty(), publications.len()), (0, true, 0));
        }
        assert_eq!(longest, 64);
    }

    #[test]
    fn a_gate_that_stays_closed_lets_half_as_many_pass_as_leave() {
        let (publisher, mut publications) = publications(8, &Limits::default());
        let mut pass = |millis, released| {
            publications.offer_room(Instant::ZERO + Span::millis(millis), |_| true, released);
            (0..99).take_while(|_| put(&publisher, Class::Bulk, b"").is_ok()).count()
        };
        assert_eq!([pass(0, 10), pass(100, 20), pass(900, 20), pass(1_000, 30)], [0, 0, 0, 5]);
    }

    #[test]
    fn no_gate_refuses_a_burst_as_long_as_the_queue() {
        for class in [Class::Urgent, Class::Normal] {
            let (publisher, mut publications) = publications(8, &Limits::default());
            let is_accepted = |_: &_| {
                publications.offer_room(Instant::ZERO, |_| true, 0);
                put(&publisher, class, b"").is_ok()
            };
            assert_eq!((0..99).take_while(is_accepted).count(), 8);
        }
    }

    #[test]
    fn an_urgent_rumor_finds_at_most_one_portion_of_bulk_in_the_queue() {
        let (publisher, mut publications) = publications(1_024, &Limits::default());
        for _ in 0..3 {
            assert_eq!((0..999).take_while(|_| put(&publisher, Class::Bulk, &[0; 1_024]).is_ok()).count(), 32);
            assert!(put(&publisher, Class::Urgent, b"").is_ok());
            while let Some((_, contents)) = publications.first() {
                let (count, len, topic) = (contents.count, contents.bytes.len(), contents.last_topic());
                publications.remove_first(count, len, topic);
            }
        }
    }

    #[test]
    fn other_classes_leave_room_for_urgent_rumors() {
        let (publisher, mut publications) = publications(8, &Limits::default());
        assert_eq!((0..99).take_while(|_| put(&publisher, Class::Bulk, &[0; 1_024]).is_ok()).count(), 8);
        assert_eq!(put(&publisher, Class::Urgent, &[0; 1_024]), Ok(9));
        publications.first();
        publications.offer_room(Instant::ZERO, |class| class != Class::Urgent, 0);
        assert_eq!(put(&publisher, Class::Bulk, b""), Err(CommandError::QueueFull), "the gate is closed");
        assert_eq!(put(&publisher, Class::Urgent, b""), Ok(10));
        drop(publications);
        assert_eq!(put(&publisher, Class::Urgent, b""), Err(CommandError::Stopped));
    }
}
