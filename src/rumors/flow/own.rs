//! The window of the publisher: how far this node's own rumors may be ahead of the members that keep up.
//!
//! A batch is *accepted* into the store, *released* to the links as the window permits, and *confirmed* once all these
//! members have taken it. Until then it stays in the store. A slow stream needs no confirmations: the store holds it for
//! long enough.

use core::ops::{Add, Sub};

use crate::bounded::Ring;
use crate::config::Limits;
use crate::rumors::store::Stored;
use crate::types::{Class, Instant};

/// The number of confirmations that are requested for each window.
const MARKS_PER_WINDOW: u64 = 8;
const MARKS_MAX: usize = 32;
/// Until the members have said how much room they have, a stream uses this part of a store like this node's.
const FIRST_PART: u64 = 16;
/// A stream is slow if it takes less than this part of that room in a gossip interval.
const SLOW_PART: u64 = 4;

/// An amount of rumors, in the three units in which a member has limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amount {
    pub bytes: u64,
    pub batches: u64,
    pub rumors: u64,
}

impl Amount {
    pub fn of(batch: &Stored) -> Self {
        Self { bytes: batch.len() as u64, batches: 1, rumors: batch.count.into() }
    }

    /// Returns the room that a member with these limits offers to each of `streams` fast streams.
    pub fn share(limits: &Limits, streams: u64) -> Self {
        let part = |whole: u32| (u64::from(whole) * 3 / 8 / streams.max(1)).max(1);
        Self { bytes: part(limits.rumor_bytes), batches: part(limits.rumors), rumors: (limits.rumor_window / 2).into() }
    }

    fn first(limits: &Limits) -> Self {
        let part = |whole: u32, least| (u64::from(whole) / FIRST_PART).max(least);
        Self {
            bytes: part(limits.rumor_bytes, 1_024),
            batches: part(limits.rumors, 16),
            rumors: part(limits.rumor_window, u64::from(limits.rumor_window / 2).min(128)),
        }
    }

    fn zip(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            bytes: join(self.bytes, other.bytes),
            batches: join(self.batches, other.batches),
            rumors: join(self.rumors, other.rumors),
        }
    }

    pub fn min(self, other: Self) -> Self {
        self.zip(other, u64::min)
    }

    /// Whether `times` this amount is less than `parts` times the other one, in each unit.
    fn is_below(self, times: u64, other: Self, parts: u64) -> bool {
        self.bytes * times < other.bytes * parts
            && self.batches * times < other.batches * parts
            && self.rumors * times < other.rumors * parts
    }
}

impl Add for Amount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.zip(other, |a, b| a + b)
    }
}

impl Sub for Amount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.zip(other, |a, b| a - b)
    }
}

/// All that was released up to some moment. The number of its rumors is the sequence number of the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Total {
    all: Amount,
    urgent: Amount,
}

/// This node's own rumors on their way to the links.
#[derive(Debug)]
pub(crate) struct OwnWindow {
    /// The indexes of the batches that are accepted and not released.
    waiting: Ring<u32>,
    accepted: Amount,
    /// The sequence number of the last urgent rumor.
    last_urgent: u64,
    released: Total,
    confirmed: Total,
    /// The totals whose confirmation has been requested, and the last of them with its time.
    marks: Ring<Total>,
    marked: Total,
    marked_at: Instant,
    /// The least room of the members that keep up.
    room: Amount,
    first_room: Amount,
    /// The room of a member with the same limits as this node.
    own_room: Amount,
    /// The number of bytes that the fastest link carries in a short time. More would only wait longer.
    bytes_max: u64,
    /// Whether the waiting batches are to be released before the next datagram. Otherwise they wait for a gossip round.
    pub is_due: bool,
    /// Whether they wait for confirmations.
    is_blocked: bool,
}

impl OwnWindow {
    pub fn new(limits: &Limits) -> Self {
        Self {
            waiting: Ring::new(limits.rumors as usize),
            accepted: Amount::default(),
            last_urgent: 0,
            released: Total::default(),
            confirmed: Total::default(),
            marks: Ring::new(MARKS_MAX),
            marked: Total::default(),
            marked_at: Instant::ZERO,
            room: Amount::first(limits),
            first_room: Amount::first(limits),
            own_room: Amount::share(limits, 1),
            bytes_max: u64::MAX,
            is_due: false,
            is_blocked: false,
        }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Ring::<u32>::memory_bytes(limits.rumors as usize) + Ring::<Total>::memory_bytes(MARKS_MAX)
    }

    /// Returns the sequence number of the last rumor that was released.
    pub const fn released(&self) -> u64 {
        self.released.all.rumors
    }

    pub const fn is_released(&self, sequence: u64) -> bool {
        sequence <= self.released()
    }

    /// Returns the sequence number of the last rumor that is confirmed.
    pub const fn confirmed(&self) -> u64 {
        self.confirmed.all.rumors
    }

    pub const fn is_confirmed(&self, sequence: u64) -> bool {
        sequence <= self.confirmed()
    }

    pub fn awaits_confirmation(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Counts all that was released as confirmed.
    pub fn confirm_all(&mut self) {
        while self.marks.pop().is_some() {}
        self.confirmed = self.released;
        self.marked = self.released;
    }

    /// Returns what is accepted and not released.
    pub fn waiting(&self) -> Amount {
        self.accepted - self.released.all
    }

    /// Returns what is accepted and not confirmed.
    pub fn unconfirmed(&self) -> Amount {
        self.accepted - self.confirmed.all
    }

    /// Whether more bulk rumors would use the room that is kept for urgent ones, even if all members have all room.
    pub fn is_full_of_bulk(&self) -> bool {
        !Amount { rumors: 0, ..self.unconfirmed() }.is_below(3, self.own_room, 2)
    }

    /// Whether a further rumor of a class would only wait.
    #[cfg(feature = "net")]
    pub const fn is_full(&self, class: Class) -> bool {
        self.is_blocked && (!matches!(class, Class::Urgent) || self.has_urgent())
    }

    const fn has_urgent(&self) -> bool {
        !self.is_released(self.last_urgent)
    }

    /// Returns the index of the first batch that waits.
    pub fn first(&self) -> Option<u32> {
        self.waiting.nth(0)
    }

    /// Returns the index of the last batch that waits. More rumors can still be added to it.
    pub fn open_batch(&self) -> Option<u32> {
        self.waiting.nth(self.waiting.len().checked_sub(1)?)
    }

    /// Notes new rumors. `index` is their batch, unless they were added to the [open one](Self::open_batch).
    pub fn accept(&mut self, index: Option<u32>, class: Class, bytes: usize, rumors: u8) {
        let fits = index.is_none_or(|index| self.waiting.push(index));
        debug_assert!(fits, "there is a place for each batch of the store");
        self.accepted =
            self.accepted + Amount { bytes: bytes as u64, batches: index.is_some().into(), rumors: rumors.into() };
        if class == Class::Urgent {
            self.last_urgent = self.accepted.rumors;
        }
    }

    /// Releases the first waiting batch, if the window has room.
    ///
    /// A third of the room is kept for urgent rumors, and for the earlier ones that they take along.
    pub fn release(&mut self, batch: &Stored) -> bool {
        let under_way = self.released.all - self.confirmed.all;
        let has_room = if self.has_urgent() {
            let urgent = self.released.urgent - self.confirmed.urgent;
            // Caution about members that have not reported yet is no reason to wait behind other rumors.
            let room = if self.room == self.first_room { self.own_room } else { self.room };
            under_way.is_below(1, room, 1) && urgent.is_below(1, self.room, 1) && urgent.bytes < self.bytes_max
        } else {
            under_way.is_below(3, self.room, 2) && under_way.bytes < self.bytes_max
        };
        self.is_blocked = !has_room && under_way.batches > 0;
        if self.is_blocked {
            return false;
        }
        self.waiting.pop();
        self.released.all = self.released.all + Amount::of(batch);
        if batch.class == Class::Urgent {
            self.released.urgent = self.released.urgent + Amount::of(batch);
        }
        true
    }

    /// Returns the time at which [`Self::mark`] or [`Self::confirm_if_slow`] has last succeeded.
    pub const fn marked_at(&self) -> Instant {
        self.marked_at
    }

    fn is_little(&self, amount: Amount) -> bool {
        amount.is_below(SLOW_PART, self.first_room, 1)
    }

    /// Counts all that was released as confirmed, if that is little and no confirmation is requested. Returns whether it has.
    pub fn confirm_if_slow(&mut self, now: Instant) -> bool {
        let is_slow = self.marks.is_empty() && self.is_little(self.released.all - self.marked.all);
        if is_slow {
            self.confirm_all();
            self.marked_at = now;
            // Other streams may take the room before this one speeds up.
            self.room = self.first_room;
            self.bytes_max = u64::MAX;
        }
        is_slow
    }

    /// Decides whether to request a confirmation of all that was released. If `is_late`, any amount is enough.
    pub fn mark(&mut self, now: Instant, is_late: bool) -> bool {
        let unmarked = self.released.all - self.marked.all;
        let window = Amount { bytes: self.room.bytes.min(self.bytes_max), ..self.room };
        let is_much = !unmarked.is_below(MARKS_PER_WINDOW, window, 1) && !self.is_little(unmarked);
        let is_due = unmarked.batches > 0 && (is_much || is_late || self.is_blocked);
        if !is_due || !self.marks.push(self.released) {
            return false;
        }
        self.marked = self.released;
        self.marked_at = now;
        true
    }

    /// Notes that the members have taken the rumors up to `done`, and have `room` for more.
    pub fn confirm(&mut self, done: u64, room: Amount, bytes_max: u64) {
        while let Some(mark) = self.marks.nth(0).filter(|mark| mark.all.rumors <= done) {
            self.confirmed = mark;
            self.marks.pop();
        }
        self.room = room;
        self.bytes_max = bytes_max;
        self.is_due |= self.is_blocked;
    }

    /// Returns the room that counts for a member which has not said how much it has.
    pub const fn first_room(&self) -> Amount {
        self.first_room
    }
}
