//! A transmit queue: decides which items a node sends next. An item is an update about a member, a rumor or a state
//! change. Those that were sent least often come first.
//!
//! The queue knows each item only by its slot, which is an index in a table of the caller. The caller divides the items
//! into classes, for instance by priority. For each class and each number of transmissions there is a separate list of
//! slots, so every operation is O(1), however many items wait.
//!
//! A burst is one datagram, or several to one receiver. No item is sent twice in one burst.

use core::marker::PhantomData;

use super::lists::Lists;
use super::{Slot, boxed_slice, clear_words};

/// The maximum number of times that a node can send one item.
pub const TRANSMISSIONS_MAX: u32 = 63;
const LEVELS: u8 = TRANSMISSIONS_MAX as u8 + 1;

const _: () = assert!(LEVELS as u32 <= u64::BITS, "a word has a bit for each number of transmissions");

/// The answer to an item that [`TransmitQueue::send_least_sent`] offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The item was added to the datagram.
    Sent,
    /// The item need not be sent any more, and leaves the queue.
    Obsolete,
    /// The datagram has no more room. The item keeps its position.
    Full,
}

/// A queue of items that a node has to send several times, such as updates and rumors. There are at most three classes
/// of items, for instance one for each priority.
#[derive(Debug)]
pub struct TransmitQueue<const CLASSES: usize, S = u32> {
    /// For each class a set of bits. Bit `n` is set if at least one waiting item of the class was sent `n` times.
    levels: [u64; CLASSES],
    lists: Lists,
    /// One bit for each slot. It is set if the item was already sent in the present burst: one datagram, or several to
    /// one receiver.
    in_burst: Box<[u64]>,
    /// The slots whose bit is set in `in_burst`, as a list. If there are more than fit into this array, the last ones
    /// are left out.
    burst: Box<[u32]>,
    /// The number of waiting items of each class.
    waiting: [u32; CLASSES],
    /// The number of items in the present burst, including those left out of `burst`.
    burst_len: u32,
    slot: PhantomData<S>,
}

impl<const CLASSES: usize, S: Slot> TransmitQueue<CLASSES, S> {
    const LISTS: u8 = {
        assert!(CLASSES * (LEVELS as usize) < 255, "lists are numbered in a byte");
        CLASSES as u8 * LEVELS
    };

    /// Creates an empty queue for items with the slots `0..slots`. `burst` is the number of items that fit into one
    /// datagram. More can be sent to one receiver in succession, but then [`TransmitQueue::begin_burst`] is slower.
    #[must_use]
    pub fn new(slots: usize, burst: usize) -> Self {
        Self {
            lists: Lists::new(Self::LISTS, slots),
            levels: [0; CLASSES],
            waiting: [0; CLASSES],
            in_burst: clear_words(slots.div_ceil(64)),
            burst: boxed_slice(burst_list_len(slots, burst), 0),
            burst_len: 0,
            slot: PhantomData,
        }
    }

    /// Returns the number of bytes that [`TransmitQueue::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(slots: usize, burst: usize) -> usize {
        let bits = slots.div_ceil(64) * size_of::<u64>();
        Lists::memory_bytes(Self::LISTS, slots) + bits + burst_list_len(slots, burst) * size_of::<u32>()
    }

    /// Returns the number of items of a class that wait to be sent.
    #[must_use]
    pub const fn waiting(&self, class: usize) -> u32 {
        self.waiting[class]
    }

    /// Whether any item waits that has never been sent.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.levels.iter().any(|levels| levels & 1 != 0)
    }

    /// Whether no item waits to be sent.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.iter().all(|n| *n == 0)
    }

    /// Returns the class of an item that waits, and how often the item was sent. Returns `None` if it does not wait.
    #[must_use]
    pub fn status(&self, slot: S) -> Option<(usize, u32)> {
        let list = self.lists.list_of(slot.to_number())?;
        Some((usize::from(list / LEVELS), u32::from(list % LEVELS)))
    }

    /// Queues an item that was sent `sends` times, behind all others of its class that were sent equally often. If the
    /// item waits already, it moves to this position.
    pub fn put(&mut self, slot: S, class: usize, sends: u32) {
        debug_assert!(class < CLASSES && sends <= TRANSMISSIONS_MAX, "there is a list for it");
        let was = self.status(slot);
        self.lists.push_back(list(class, sends), slot.to_number());
        self.note_removed(was);
        self.waiting[class] += 1;
        self.levels[class] |= 1 << sends;
        debug_assert_eq!(self.status(slot), Some((class, sends)));
    }

    /// Queues items as not sent yet. An item that waits already and was not sent yet keeps its position.
    pub fn put_all_unsent(&mut self, slots: impl Iterator<Item = S>, class: usize) {
        let mut slots = slots.map(S::to_number);
        loop {
            let (added, other) = self.lists.append_unlisted(list(class, 0), &mut slots);
            self.waiting[class] += added;
            self.levels[class] |= u64::from(added > 0);
            let Some(slot) = other else { return };
            self.put(S::from_number(slot), class, 0);
        }
    }

    /// Removes an item, so that it is not sent any more.
    pub fn remove(&mut self, slot: S) {
        let was = self.status(slot);
        self.lists.remove(slot.to_number());
        self.note_removed(was);
        let agree = |(levels, waiting): (&u64, &u32)| (*levels == 0) == (*waiting == 0);
        debug_assert!(self.levels.iter().zip(&self.waiting).all(agree), "no waiting item is out of sight");
    }

    /// Updates the counts and bits after an item has left its list. `was` holds the class of the item, and how often
    /// the item was sent.
    fn note_removed(&mut self, was: Option<(usize, u32)>) {
        let Some((class, sends)) = was else { return };
        self.waiting[class] -= 1;
        let others = self.lists.front(list(class, sends)).is_some();
        self.levels[class] &= !(u64::from(!others) << sends);
    }

    /// Begins a new burst: one datagram, or several to one receiver. Each item can be sent once in a burst.
    pub fn begin_burst(&mut self) {
        if self.burst_len > 0 {
            self.forget_burst();
        }
    }

    fn forget_burst(&mut self) {
        match self.burst.get(..self.burst_len as usize) {
            Some(sent) => sent.iter().for_each(|slot| self.in_burst[*slot as usize / 64] = 0),
            None => self.in_burst.fill(0),
        }
        self.burst_len = 0;
    }

    /// Returns whether an item was already sent to the present receiver, in the same burst.
    #[must_use]
    pub fn is_in_burst(&self, slot: S) -> bool {
        let slot = slot.to_number();
        self.in_burst[slot as usize / 64] & (1 << (slot % 64)) != 0
    }

    /// Notes that an item is sent in the present burst, so that it is not sent there again.
    pub fn add_to_burst(&mut self, slot: S) {
        let slot = slot.to_number();
        self.in_burst[slot as usize / 64] |= 1 << (slot % 64);
        if let Some(next) = self.burst.get_mut(self.burst_len as usize) {
            *next = slot;
        }
        self.burst_len += 1;
    }

    /// Returns the item of a class that should be sent next, and how often it was sent before. This is the item that
    /// was sent least often, among those that were not sent in the present burst. If the caller sends the item, it must
    /// also call [`TransmitQueue::add_to_burst`], and [`TransmitQueue::put`] or [`TransmitQueue::remove`].
    #[must_use]
    pub fn least_sent(&self, class: usize) -> Option<(S, u32)> {
        let mut levels = self.levels[class];
        while levels != 0 {
            let sends = levels.trailing_zeros();
            // Items that were already sent to this receiver have moved to the back of their list, so it is enough to
            // check the front one.
            if let Some(slot) =
                self.lists.front(list(class, sends)).map(S::from_number).filter(|slot| !self.is_in_burst(*slot))
            {
                return Some((slot, sends));
            }
            levels &= levels - 1;
        }
        None
    }

    /// Offers the items of a class to `send`, in the order of [`TransmitQueue::least_sent`], until the datagram is full or
    /// all items are in the burst. An item leaves the queue when it has been sent `sends_max` times.
    pub fn send_least_sent(&mut self, class: usize, sends_max: u32, mut send: impl FnMut(S) -> Offer) {
        debug_assert!(sends_max <= TRANSMISSIONS_MAX);
        while let Some((_, sends)) = self.least_sent(class) {
            let mut refused = None;
            self.send_while(class, sends, (sends + 1 < sends_max).then_some((class, sends + 1)), |slot| {
                let offer = send(slot);
                if offer != Offer::Sent {
                    refused = Some((slot, offer));
                }
                offer == Offer::Sent
            });
            match refused {
                Some((slot, Offer::Obsolete)) => self.remove(slot),
                Some((_, Offer::Full)) => return,
                Some((_, Offer::Sent)) | None => {}
            }
        }
    }

    /// Offers the items of a class that were sent `sends` times to `send`, until it returns `false` or an item is
    /// already in the burst. The sent items are added to the burst. They get the [status](TransmitQueue::status) `to`,
    /// or leave the queue if that is `None`. They move in one step, which is faster than [`TransmitQueue::put`] for
    /// each.
    pub fn send_while(&mut self, class: usize, sends: u32, to: Option<(usize, u32)>, mut send: impl FnMut(S) -> bool) {
        let in_burst = &mut *self.in_burst;
        let mut noted = self.burst.get_mut(self.burst_len as usize..).unwrap_or_default().iter_mut();
        let sent = self.lists.move_while(list(class, sends), to.map(|(class, sends)| list(class, sends)), |slot| {
            let (word, bit) = (&mut in_burst[slot as usize / 64], 1 << (slot % 64));
            if *word & bit != 0 || !send(S::from_number(slot)) {
                return false;
            }
            *word |= bit;
            if let Some(next) = noted.next() {
                *next = slot;
            }
            true
        });
        self.burst_len += sent;
        self.waiting[class] -= sent;
        self.levels[class] &= !(u64::from(self.lists.front(list(class, sends)).is_none()) << sends);
        if let Some((class, sends)) = to {
            self.waiting[class] += sent;
            self.levels[class] |= u64::from(sent > 0) << sends;
        }
    }

    /// Checks the lists, and that the counts and the bits of each class agree with them.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        self.lists.check_invariants();
        let mut found = ([0; CLASSES], [0; CLASSES]);
        for (_, list) in self.lists.listed() {
            let class = usize::from(list / LEVELS);
            found.0[class] |= 1 << (list % LEVELS);
            found.1[class] += 1;
        }
        assert_eq!(found, (self.levels, self.waiting));
    }
}

/// Returns the length of the list `burst`. The queue uses this list to clear only those words of `in_burst` that a burst
/// has changed. A longer list would not help, because clearing all words is then faster.
const fn burst_list_len(slots: usize, burst: usize) -> usize {
    if burst < slots / 64 { burst } else { slots / 64 }
}

/// Returns the number of the list with those items of a class that were sent `sends` times.
const fn list(class: usize, sends: u32) -> u8 {
    class as u8 * LEVELS + sends as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    fn burst(waiting: &mut TransmitQueue<2>, class: usize, room: usize) -> Vec<u32> {
        waiting.begin_burst();
        let mut sent = Vec::new();
        while let Some((slot, times)) = waiting.least_sent(class).filter(|_| sent.len() < room) {
            waiting.add_to_burst(slot);
            waiting.put(slot, class, times + 1);
            sent.push(slot);
        }
        waiting.check_invariants();
        sent
    }

    #[test]
    fn the_least_sent_slots_go_first() {
        let mut waiting = TransmitQueue::<2>::new(200, 3);
        (0..5).for_each(|slot| waiting.put(slot, 1, 0));
        assert_eq!(burst(&mut waiting, 1, 2), [0, 1]);
        assert_eq!(burst(&mut waiting, 1, 9), [2, 3, 4, 0, 1]);
        waiting.put(130, 1, 0);
        assert_eq!(burst(&mut waiting, 1, 9), [130, 2, 3, 4, 0, 1]);
        assert_eq!((waiting.waiting(0), waiting.waiting(1)), (0, 6));
    }

    #[test]
    fn sending_many_equals_sending_one_by_one() {
        const SLOTS: u32 = 700;
        let mut rng = crate::types::Rng::from_seed(3);
        let [mut many, mut single] = [(); 2].map(|()| TransmitQueue::<2>::new(SLOTS as usize, 8));
        for _ in 0..5_000 {
            for _ in 0..rng.below(4) {
                let (slot, class) = (rng.below(SLOTS), rng.below(2) as usize);
                [&mut many, &mut single].into_iter().for_each(|queue| queue.put(slot, class, 0));
            }
            if rng.below(3) > 0 {
                [&mut many, &mut single].into_iter().for_each(TransmitQueue::begin_burst);
            }
            let (class, room, sends_max) = (rng.below(2) as usize, rng.below(14) as usize, 4 + rng.below(3));
            let obsolete = rng.below(40);
            let answer = |sent: &mut Vec<u32>, slot: u32| match (sent.len() == room, slot % 40 == obsolete) {
                (true, _) => Offer::Full,
                (false, true) => Offer::Obsolete,
                (false, false) => {
                    sent.push(slot);
                    Offer::Sent
                }
            };
            let (mut sent, mut expected) = (Vec::new(), Vec::new());
            many.send_least_sent(class, sends_max, |slot| answer(&mut sent, slot));
            while let Some((slot, times)) = single.least_sent(class) {
                match answer(&mut expected, slot) {
                    Offer::Full => break,
                    Offer::Obsolete => single.remove(slot),
                    Offer::Sent => {
                        single.add_to_burst(slot);
                        if times + 1 < sends_max { single.put(slot, class, times + 1) } else { single.remove(slot) }
                    }
                }
            }
            assert_eq!(sent, expected);
            many.check_invariants();
        }
        assert!((0..SLOTS).all(|slot| many.status(slot) == single.status(slot)));
    }

    #[test]
    fn removed_slots_stop_waiting() {
        let mut waiting = TransmitQueue::<2>::new(4, 8);
        waiting.put(1, 0, 0);
        waiting.put(1, 1, TRANSMISSIONS_MAX);
        assert_eq!((waiting.status(1), waiting.least_sent(0)), (Some((1, TRANSMISSIONS_MAX)), None));
        waiting.remove(1);
        waiting.remove(1);
        assert!(waiting.is_empty() && waiting.status(1).is_none());
    }
}
