//! The queue of rumors for eager push.
//!
//! The rumors are forwarded in batches. A batch holds the rumors that have arrived since the last batch, and goes to a
//! few peers, one after the other. Each peer gets the rumors that it needs, in as many datagrams as necessary.

use core::ops::Range;

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::DEGREE_MAX;
use crate::rumors::origins::LINKS_MAX;
use crate::types::{Class, Instant};

/// The maximum number of peers that get one batch.
const PEERS_MAX: usize = DEGREE_MAX + LINKS_MAX + BRIDGES_MAX;
/// The maximum number of members of other zones that get a batch.
const BRIDGES_MAX: usize = 128;
/// The maximum number of rumors in a batch. One call passes over them, and thousands may wait for a budget.
const BATCH_MAX: usize = 1_024;

/// The rumors that this node has to forward, and the progress of the current batch.
#[derive(Debug)]
pub struct PushQueue {
    /// The number of rumors in the current batch, which are the first ones in the queue. 0 if there is no batch.
    batch_len: usize,
    /// The queue is `rumors[begin..end]`. It never takes up more than half of the array.
    begin: usize,
    end: usize,
    /// The array that holds the queue. Each rumor is given by its index in the rumor store.
    rumors: Box<[u32]>,
    /// The peer that gets the batch now, as an index in `peers`.
    current_peer: usize,
    /// The number of rumors of the batch that were sent to the current peer or skipped for it.
    handled: usize,
    /// The encoded form of the first rumors of the current batch.
    head: BatchHead,
    /// The peers that get the current batch.
    peers: ArrayVec<Peer, PEERS_MAX>,
}

/// A peer that gets the current batch. A peer with several event loops may be listed once for each of them.
#[derive(Clone, Copy, Debug)]
struct Peer {
    slot: MemberSlot,
    /// The peer's event loop that this entry addresses. `None` if its first event loop gets all rumors.
    event_loop: Option<u8>,
    /// Whether the peer is known to need every rumor of the batch.
    needs_all: bool,
}

impl Peer {
    const fn new(slot: MemberSlot) -> Self {
        Self { slot, event_loop: None, needs_all: false }
    }

    const fn of_loop(slot: MemberSlot, event_loop: u8) -> Self {
        Self { event_loop: Some(event_loop), ..Self::new(slot) }
    }
}

impl PushQueue {
    /// Creates an empty queue with room for `rumors` rumors.
    #[must_use]
    pub fn new(rumors: usize) -> Self {
        Self {
            batch_len: 0,
            begin: 0,
            end: 0,
            rumors: boxed_slice(2 * rumors, 0),
            current_peer: 0,
            handled: 0,
            head: BatchHead::new(),
            peers: ArrayVec::new_const(),
        }
    }

    /// Returns the number of bytes that [`PushQueue::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(rumors: usize) -> usize {
        2 * rumors * size_of::<u32>() + BatchHead::MEMORY_BYTES
    }

    /// Whether a rumor of this class may be added. The queue keeps its order, so bulk rumors stay out while a batch is
    /// unfinished, as at a rate limit. They wait for gossip rounds, where the other classes come first.
    #[must_use]
    pub fn admits(&self, class: Class) -> bool {
        class != Class::Bulk || !self.has_batch()
    }

    /// Adds a rumor, given by its index in the store. Returns `false` if there is no room.
    #[must_use]
    pub fn push(&mut self, rumor: u32) -> bool {
        if self.end - self.begin == self.rumors.len() / 2 {
            return false;
        }
        if self.end == self.rumors.len() {
            self.move_to_start();
        }
        self.rumors[self.end] = rumor;
        self.end += 1;
        debug_assert!(self.batch_len < self.end - self.begin, "a new rumor waits for the next batch");
        true
    }

    /// Adds the rumors with these indexes. Returns `false`, and adds none, if there is no room for all.
    #[must_use]
    pub fn push_all(&mut self, rumors: Range<u32>) -> bool {
        let count = rumors.len();
        if self.end - self.begin + count > self.rumors.len() / 2 {
            return false;
        }
        if self.end + count > self.rumors.len() {
            self.move_to_start();
        }
        for (free, rumor) in self.rumors[self.end..][..count].iter_mut().zip(rumors) {
            *free = rumor;
        }
        self.end += count;
        true
    }

    /// Moves the queue to the start of the array. At least half of the array is free afterwards, so this is seldom
    /// necessary.
    fn move_to_start(&mut self) {
        self.rumors.copy_within(self.begin..self.end, 0);
        (self.begin, self.end) = (0, self.end - self.begin);
    }

    /// Whether there is no rumor to forward.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.begin == self.end
    }

    /// Whether a batch is being forwarded now.
    #[must_use]
    pub const fn has_batch(&self) -> bool {
        self.batch_len > 0
    }

    /// Returns the rumors of the current batch, and those that wait for the next one.
    #[must_use]
    pub fn all(&self) -> &[u32] {
        &self.rumors[self.begin..self.end]
    }

    /// Returns the rumors that will form the next batch.
    #[must_use]
    pub fn waiting(&self) -> &[u32] {
        let waiting = &self.all()[self.batch_len..];
        &waiting[..waiting.len().min(BATCH_MAX)]
    }

    /// Makes a batch of the [waiting](Self::waiting) rumors. The batch goes to `peers`, and to the members of other zones in `bridges`.
    pub fn begin_batch(&mut self, peers: &[MemberSlot], bridges: &[MemberSlot]) {
        debug_assert!(!self.has_batch(), "one batch at a time");
        debug_assert!(peers.len() <= DEGREE_MAX, "there is room left for the peers of streams");
        self.head.clear();
        self.peers.clear();
        for list in [peers, bridges] {
            list.iter().for_each(|slot| self.peers.push(Peer::new(*slot)));
        }
        (self.batch_len, self.current_peer, self.handled) = (self.waiting().len(), 0, 0);
    }

    /// Adds to the new batch the peers that `stream_peers` returns for any of its rumors, as many as fit.
    pub fn add_peers<I: Iterator<Item = MemberSlot>>(&mut self, stream_peers: impl Fn(u32) -> I) {
        for peer in self.rumors[self.begin..][..self.batch_len].iter().flat_map(|rumor| stream_peers(*rumor)) {
            let is_listed = self.peers.iter().any(|listed| listed.slot == peer);
            if !is_listed && self.peers.try_push(Peer::new(peer)).is_err() {
                break;
            }
        }
    }

    /// Notes that the peer at a slot needs every rumor of the batch that has just begun.
    pub fn note_needs_all(&mut self, slot: MemberSlot) {
        if let Some(peer) = self.peers.iter_mut().find(|peer| peer.slot == slot) {
            peer.needs_all = true;
        }
    }

    /// Whether the current peer is known to need every rumor of the batch.
    #[must_use]
    pub fn peer_needs_all(&self) -> bool {
        self.peers.get(self.current_peer).is_some_and(|peer| peer.needs_all)
    }

    /// Splits each peer of the new batch into one receiver for each of its event loops. `loops_of` returns how many
    /// loops the peer at a slot has. If the list of receivers has no room for them, the peer's first loop gets all
    /// rumors.
    pub fn address_loops(&mut self, loops_of: impl Fn(MemberSlot) -> u8) {
        debug_assert_eq!((self.current_peer, self.handled), (0, 0), "nothing of the batch has been sent yet");
        for at in 0..self.peers.len() {
            let Peer { slot, .. } = self.peers[at];
            let loops = loops_of(slot);
            if loops > 1 && usize::from(loops) <= self.peers.remaining_capacity() {
                self.peers[at] = Peer::of_loop(slot, 0);
                self.peers.extend((1..loops).map(|event_loop| Peer::of_loop(slot, event_loop)));
            }
        }
    }

    /// Returns the peer that gets the batch now, and the rumors of the batch that are still to be sent to this peer.
    /// Returns `None` if there is no batch, or if it has no peers.
    #[must_use]
    pub fn next(&self) -> Option<(MemberSlot, &[u32])> {
        let peer = self.peers.get(self.current_peer)?;
        self.has_batch().then(|| (peer.slot, &self.all()[self.handled..self.batch_len]))
    }

    /// Returns the count and the encoded bytes of the first rumors of the batch. Returns `None` unless they were
    /// encoded at `now`, and nothing of the batch was sent to the current peer yet.
    #[must_use]
    pub fn written_rumors(&self, now: Instant) -> Option<(u8, &[u8])> {
        if self.handled == 0 { self.head.get(now) } else { None }
    }

    /// Keeps the bytes of the first `count` rumors of [`PushQueue::next`], if a later peer may reuse them.
    pub fn keep_written_rumors(&mut self, now: Instant, count: u8, records: &[u8]) {
        let has_later_peers = self.current_peer + 1 < self.peers.len();
        let is_new_head = self.handled == 0 && self.head.get(now).is_none();
        let saves_work = has_later_peers && count > 1;
        if is_new_head && saves_work {
            self.head.keep(now, count, records);
        }
    }

    /// Returns the event loop of the current peer that gets the batch now. Returns `None` if the peer has only one, or
    /// if its first one gets all rumors.
    #[must_use]
    pub fn event_loop(&self) -> Option<u8> {
        self.peers.get(self.current_peer).and_then(|peer| peer.event_loop)
    }

    /// Returns the index of the current peer in the list of the batch's peers.
    #[must_use]
    pub const fn turn(&self) -> usize {
        self.current_peer
    }

    /// Notes that the next `count` rumors were sent to the current peer or skipped for it. After the last rumor of the
    /// batch, the next peer follows. After the last peer, the batch ends.
    pub fn advance(&mut self, count: usize) {
        self.handled += count;
        debug_assert!(self.handled <= self.batch_len);
        if self.handled >= self.batch_len {
            self.handled = 0;
            self.current_peer += 1;
        }
        if self.current_peer >= self.peers.len() {
            self.end_batch();
        }
    }

    /// Skips the current peer: it gets no more rumors of this batch.
    pub fn skip_peer(&mut self) {
        self.advance(self.batch_len - self.handled);
    }

    /// Ends the batch and removes its rumors. Rumors that have arrived since it began wait for the next one.
    pub fn end_batch(&mut self) {
        debug_assert!(self.current_peer >= self.peers.len(), "no peer is left out");
        self.begin += self.batch_len;
        self.batch_len = 0;
        if self.begin == self.end {
            // Start at index 0 again, so that a queue that is often empty always uses the same few cache lines.
            (self.begin, self.end) = (0, 0);
        }
    }

    /// Returns the oldest rumor in the queue.
    #[must_use]
    pub fn oldest(&self) -> Option<u32> {
        if self.is_empty() { None } else { self.rumors.get(self.begin).copied() }
    }

    /// Removes the oldest rumor from the queue, and from the current batch.
    pub fn remove_oldest(&mut self) {
        if self.begin < self.end {
            self.head.clear();
            self.begin += 1;
            self.batch_len = self.batch_len.saturating_sub(1);
            self.handled = self.handled.saturating_sub(1);
            debug_assert!(self.handled <= self.batch_len && self.batch_len <= self.end - self.begin);
        }
    }
}

/// The maximum number of bytes that are kept. This covers a datagram that fills an Ethernet frame.
const BYTES_MAX: usize = 1_472;

/// Caches the encoded form of the first rumors of a push batch. Most peers of a batch get the same rumors, so the
/// datagrams to later peers copy these bytes instead of encoding them again.
#[derive(Debug)]
struct BatchHead {
    /// The number of rumors in `records`. 0 if none are kept.
    count: u8,
    /// The time at which the rumors were written. They contain their ages, so they are valid only at this time.
    written_at: Instant,
    records: Box<ArrayVec<u8, BYTES_MAX>>,
}

impl BatchHead {
    /// The number of bytes that [`BatchHead::new`] allocates.
    const MEMORY_BYTES: usize = size_of::<ArrayVec<u8, BYTES_MAX>>();

    /// Creates a `BatchHead` without rumors.
    #[must_use]
    fn new() -> Self {
        Self { count: 0, written_at: Instant::EARLIEST, records: Box::default() }
    }

    /// Keeps the bytes of the first `count` rumors, unless they are too long.
    fn keep(&mut self, now: Instant, count: u8, records: &[u8]) {
        self.records.clear();
        self.count = if self.records.try_extend_from_slice(records).is_ok() { count } else { 0 };
        self.written_at = now;
    }

    /// Returns the number of rumors that are kept and their bytes, if they are still valid.
    #[must_use]
    fn get(&self, now: Instant) -> Option<(u8, &[u8])> {
        (self.count > 0 && self.written_at == now).then_some((self.count, &self.records))
    }

    /// Forgets the rumors, because the batch now begins with others.
    const fn clear(&mut self) {
        self.count = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    #[test]
    fn each_peer_gets_the_whole_batch() {
        let mut queue = PushQueue::new(5);
        assert!((10..13).all(|rumor| queue.push(rumor)));
        queue.begin_batch(&[MemberSlot::new(1)], &[]);
        queue.add_peers(|rumor| [2, 1].map(MemberSlot::new).into_iter().filter(move |_| rumor == 11));
        assert!(queue.push(13) && queue.push(14) && !queue.push(15));
        assert_eq!(queue.next(), Some((MemberSlot::new(1), &[10, 11, 12][..])));
        queue.advance(2);
        assert_eq!(queue.next(), Some((MemberSlot::new(1), &[12][..])));
        queue.advance(1);
        assert_eq!(queue.next(), Some((MemberSlot::new(2), &[10, 11, 12][..])));
        queue.advance(3);
        assert_eq!((queue.next(), queue.waiting()), (None, &[13, 14][..]));
    }

    #[test]
    fn a_backlog_forms_several_batches() {
        let mut queue = PushQueue::new(2 * BATCH_MAX);
        assert!(queue.push_all(0..BATCH_MAX as u32 + 1));
        for (first, len) in [(0, BATCH_MAX), (BATCH_MAX as u32, 1)] {
            queue.begin_batch(&[MemberSlot::new(1)], &[]);
            assert_eq!(queue.next().map(|(_, batch)| (batch[0], batch.len())), Some((first, len)));
            queue.skip_peer();
        }
        assert!(queue.is_empty());
    }

    #[test]
    fn each_event_loop_of_a_peer_has_its_turn() {
        let mut queue = PushQueue::new(5);
        assert!(queue.push(10));
        queue.begin_batch(&[1, 2].map(MemberSlot::new), &[]);
        queue.address_loops(|slot| if slot == MemberSlot::new(1) { 3 } else { 1 });
        let mut turns = Vec::new();
        while let Some((slot, _)) = queue.next() {
            assert_eq!(queue.turn(), turns.len());
            turns.push((slot, queue.event_loop()));
            queue.advance(1);
        }
        assert_eq!(
            turns,
            [(1, Some(0)), (2, None), (1, Some(1)), (1, Some(2))]
                .map(|(slot, of_loop)| (MemberSlot::new(slot), of_loop))
        );
    }

    #[test]
    fn removing_the_oldest_keeps_the_order() {
        let mut rng = crate::types::Rng::from_seed(2);
        let (mut queue, mut model) = (PushQueue::new(7), std::collections::VecDeque::new());
        for rumor in 0..10_000 {
            assert_eq!(queue.push(rumor), model.len() < 7);
            if model.len() < 7 {
                model.push_back(rumor);
            }
            match rng.below(4) {
                0 => {
                    queue.remove_oldest();
                    model.pop_front();
                }
                1 if !queue.has_batch() => queue.begin_batch(&[MemberSlot::new(1)], &[]),
                2 if queue.has_batch() => {
                    let batch = queue.next().expect("one peer").1.len();
                    assert!(model.iter().take(batch).eq(queue.next().expect("one peer").1));
                    queue.advance(batch);
                    model.drain(..batch);
                }
                _ => {}
            }
            assert_eq!(queue.oldest(), model.front().copied());
        }
    }

    #[test]
    fn a_batch_without_peers_has_no_next() {
        let mut queue = PushQueue::new(2);
        assert!(queue.push(1));
        queue.begin_batch(&[], &[]);
        assert_eq!(queue.next(), None);
        queue.end_batch();
        assert!(queue.push(2) && queue.push(3));
        queue.remove_oldest();
        assert_eq!((queue.oldest(), queue.waiting()), (Some(3), &[3][..]));
    }

    #[test]
    fn written_rumors_serve_only_the_same_rumors() {
        let now = Instant::ZERO;
        // Returns a queue whose first peer has got the first two of three rumors in one datagram.
        let written = || {
            let mut queue = PushQueue::new(8);
            assert!([1, 2, 3].into_iter().all(|rumor| queue.push(rumor)));
            queue.begin_batch(&[7, 8].map(MemberSlot::new), &[]);
            queue.keep_written_rumors(now, 2, b"12");
            queue.advance(2);
            queue
        };
        let mut queue = written();
        assert_eq!(queue.written_rumors(now), None, "the first peer still needs the third rumor");
        queue.advance(1);
        assert_eq!(queue.written_rumors(now), Some((2, &b"12"[..])));
        queue.skip_peer();
        assert!(queue.push(4));
        queue.begin_batch(&[7, 8].map(MemberSlot::new), &[]);
        assert_eq!(queue.written_rumors(now), None, "this is another batch");

        let mut queue = written();
        queue.advance(1);
        queue.remove_oldest();
        assert_eq!(queue.written_rumors(now), None, "the first rumor was evicted");
    }

    #[test]
    fn rumors_are_kept_for_one_moment() {
        let (mut head, now) = (BatchHead::new(), Instant::ZERO);
        head.keep(now, 2, b"ab");
        assert_eq!(head.get(now), Some((2, &b"ab"[..])));
        assert_eq!(head.get(now + Span::micros(1)), None);
        head.clear();
        assert_eq!(head.get(now), None);
    }

    #[test]
    fn too_many_bytes_are_not_kept() {
        let (mut head, now) = (BatchHead::new(), Instant::ZERO);
        head.keep(now, 2, &[0; BYTES_MAX]);
        assert!(head.get(now).is_some());
        head.keep(now, 2, &[0; BYTES_MAX + 1]);
        assert_eq!(head.get(now), None);
    }
}
