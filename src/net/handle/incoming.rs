//! One source for everything that a node has for its program: events, notices, rumors and changes of keys.
//!
//! The event loop has a queue for each of these kinds, so that a flood of one kind displaces nothing of another kind. A
//! reader takes from the queues in turn.

use core::fmt;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;

use super::Handle;
use crate::events::{Event, Notice};
use crate::net::channels::deliveries::Reader;
use crate::net::values::{Change, Delivery};
use crate::net::wakeups::doorbell::{Latch, Source, sleep_until};
use crate::net::wakeups::mailbox::{NoItem, Receiver, sleep_for_item};
use crate::net::wakeups::reader_backoff::{self, take_within};
#[cfg(unix)]
use crate::net::wakeups::readiness::Readiness;

/// Something that a node has for its program. [`Handle::next`] returns it.
///
/// Items of one kind come in the order in which they occurred, rumors only within one [event loop](crate::net::Loops).
/// Items of different kinds may not: a rumor can come before the event that its origin is up.
///
/// Later releases may add variants: a `match` needs a wildcard arm.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Incoming {
    /// A membership event, for example that a member is up or that this node has joined.
    Event(Event),
    /// A condition that an operator may have to act on.
    Notice(Notice),
    /// A rumor on a subscribed topic, or a report that rumors were lost.
    Delivery(Delivery),
    /// A change of a watched key.
    Change(Change),
}

/// The number of variants of [`Incoming`]. Each of them has a queue.
const KINDS: u8 = 4;

/// # Receiving events, notices and rumors
impl Handle {
    /// Returns whatever the node has for the program next: an event, a notice, a rumor or a change of a watched key.
    /// Waits up to `timeout` for it.
    ///
    /// Returns `None` if nothing comes in time. If the node has ended and everything is read, returns `None` at once. A
    /// program that reads too slowly loses the newest items, and learns how many: see [`Event::Resync`],
    /// [`Delivery::Resync`], [`Change::Resync`] and [`Notice::NoticesLost`].
    /// If several threads read, each item goes to only one of them.
    ///
    /// ```no_run
    /// use bruit::Event;
    /// use bruit::net::{Builder, Delivery, Incoming};
    /// # fn main() -> Result<(), Box<dyn core::error::Error>> {
    /// let node = Builder::new("alpha")?.bind("127.0.0.1:0".parse()?).start()?;
    /// for incoming in node.incoming() {
    ///     match incoming {
    ///         Incoming::Event(Event::Up(member)) => println!("{} is up", member.name),
    ///         Incoming::Delivery(Delivery::Rumor(rumor)) => println!("{} bytes", rumor.payload.len()),
    ///         other => println!("{other}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    #[inline]
    pub fn next(&self, timeout: Duration) -> Option<Incoming> {
        self.next_reusing(timeout, &mut Vec::new())
    }

    /// Returns what [`Handle::next`] would return if something is waiting, and `None` otherwise. Never blocks.
    #[must_use]
    pub fn try_next(&self) -> Option<Incoming> {
        self.next(Duration::ZERO)
    }

    /// Like [`Handle::next`], but allocates no memory. The payload of a rumor takes the memory of `spare`, which is
    /// then empty. Move the payload back into `spare` when it has been read. If its capacity is too small, it grows.
    #[must_use]
    #[inline]
    pub fn next_reusing(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Incoming> {
        // The other queues have their turn between two batches of rumors.
        match self.0.rumors().next_of_batch(spare) {
            Some(delivery) => Some(Incoming::Delivery(delivery)),
            None => self.next_in_turn(timeout, spare),
        }
    }

    fn next_in_turn(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Incoming> {
        let inner = &*self.0;
        if timeout == Duration::ZERO {
            return inner.shared.signal.take_or_lower(|| self.take(spare).ok(), || inner.shared.has_stopped());
        }
        let sources: [&dyn Source; 4] = [&*inner.events, &*inner.notices, &*inner.changes, inner.rumors()];
        match reader_backoff::spin(|| self.take(spare)) {
            Err(NoItem::Empty) => sleep_for_item(sources, timeout, || self.take(spare)).ok(),
            taken => taken.ok(),
        }
    }

    /// Iterates over everything that the node has for the program, as [`Handle::next`] returns it. Waits without a time
    /// limit. Ends when the node has ended and everything is read.
    pub fn incoming(&self) -> impl Iterator<Item = Incoming> + '_ {
        self.incoming_within(Duration::MAX)
    }

    /// Iterates like [`Handle::incoming`], but ends as soon as nothing has come for the time `timeout`.
    pub fn incoming_within(&self, timeout: Duration) -> impl Iterator<Item = Incoming> + '_ {
        core::iter::from_fn(move || self.next(timeout))
    }

    /// Returns the next event; waits up to `timeout` for it. Rumors and changes of watched keys are not among the
    /// events, see [`Handle::next_rumor`] and [`Handle::next_change`]. [`Handle::next`] waits for all of them.
    ///
    /// Returns `None` if no event comes in time. If the node has ended and all events are read, returns `None` at once.
    /// If several handles read events, each event goes to only one of them.
    #[must_use]
    pub fn next_event(&self, timeout: Duration) -> Option<Event> {
        take_within(&self.0.events, timeout).ok().inspect(|_| self.0.viewer.note_change())
    }

    /// Returns the next notice, which is a condition that an operator may have to act on. Waits up to `timeout` for it.
    /// Returns `None` if no notice comes in time. If the node has ended and all notices are read, returns `None` at
    /// once. If several handles read notices, each notice goes to only one of them.
    #[doc(hidden)]
    #[must_use]
    pub fn next_notice(&self, timeout: Duration) -> Option<Notice> {
        take_within(&self.0.notices, timeout).ok()
    }

    /// Returns a file descriptor that is readable while something waits for the program. With it, a program can wait
    /// for its node and for other things at the same time.
    ///
    /// When the descriptor is readable, call [`Handle::try_next`] until it returns `None`: only that makes the
    /// descriptor unreadable again. The descriptor may be readable although nothing waits. When the node has ended, it
    /// stays readable.
    ///
    /// The descriptor is the reading end of a pipe. For tokio, the crate `bruit-tokio` does all this.
    ///
    /// # Errors
    /// When the process has no file descriptor left.
    #[cfg(unix)]
    pub fn readiness(&self) -> std::io::Result<Readiness> {
        Readiness::new(&self.0.shared.signal)
    }

    /// Takes one item out of the queues, which are served round-robin. Returns
    /// [`NoItem::Ended`] if the node has ended and everything is read. The payload of a rumor takes the
    /// memory of `spare`.
    fn take(&self, spare: &mut Vec<u8>) -> Result<Incoming, NoItem> {
        let first = self.0.turn.load(Relaxed);
        let mut kinds = (0..KINDS).map(|nth| (first + nth) % KINDS);
        // While one kind of items floods in, the other queues are empty. `is_empty` is much cheaper on them than
        // `try_take`.
        let waiting = kinds.clone().find(|kind| self.may_have_any_in(*kind));
        if let Some(Ok(incoming)) = waiting.map(|kind| self.take_from(kind, spare)) {
            return Ok(incoming);
        }
        let mut has_ended = true;
        let late = kinds.find_map(|kind| {
            let taken = self.take_from(kind, spare);
            has_ended &= taken != Err(NoItem::Empty);
            taken.ok()
        });
        late.ok_or(if has_ended { NoItem::Ended } else { NoItem::Empty })
    }

    /// Whether it is worth trying to take an item from the queue with this number. This is always true for rumors,
    /// because checking their queue costs as much as reading it.
    fn may_have_any_in(&self, kind: u8) -> bool {
        let inner = &*self.0;
        match kind {
            0 => !inner.events.is_empty(),
            1 => !inner.notices.is_empty(),
            2 => !inner.changes.is_empty(),
            _ => true,
        }
    }

    /// Takes the next item out of the queue with this number. The next call of [`Handle::take`] then begins with the
    /// queue after it.
    fn take_from(&self, kind: u8, spare: &mut Vec<u8>) -> Result<Incoming, NoItem> {
        let inner = &*self.0;
        let incoming = match kind {
            0 => inner.events.try_take().inspect(|_| self.0.viewer.note_change()).map(Incoming::Event),
            1 => inner.notices.try_take().map(Incoming::Notice),
            2 => inner.changes.try_take().inspect(|_| self.0.viewer.note_change()).map(Incoming::Change),
            _ => inner.rumors().try_read(spare).map(Incoming::Delivery),
        }?;
        inner.turn.store((kind + 1) % KINDS, Relaxed);
        Ok(incoming)
    }

    /// Returns a [`Waiter`], with which a thread can sleep until [`Handle::try_next`] has something to return. On Unix,
    /// `Handle::readiness` does the same without a thread.
    #[doc(hidden)]
    #[must_use]
    pub fn waiter(&self) -> Waiter {
        let inner = &*self.0;
        Waiter {
            events: inner.events.clone(),
            notices: inner.notices.clone(),
            changes: inner.changes.clone(),
            deliveries: inner.rumors().clone(),
            closed: Latch::default(),
        }
    }
}

impl fmt::Display for Incoming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event(event) => event.fmt(f),
            Self::Notice(notice) => notice.fmt(f),
            Self::Delivery(delivery) => delivery.fmt(f),
            Self::Change(change) => change.fmt(f),
        }
    }
}

/// Blocks a thread until a node has something for the program. [`Handle::waiter`] returns it.
///
/// A waiter takes nothing out of the queues, and does not keep the node from ending. So a helper thread can use it to
/// wake an async runtime or the loop of a user interface, which then calls [`Handle::try_next`].
#[doc(hidden)]
pub struct Waiter {
    events: Receiver<Event>,
    notices: Receiver<Notice>,
    changes: Receiver<Change>,
    deliveries: Reader,
    closed: Latch,
}

impl Waiter {
    /// Waits until something waits for the program, the node ends, or the waiter is [closed](Waiter::close). Returns
    /// at once if that is the case already. Returns `false` if the time `timeout` passes first.
    ///
    /// [`Handle::try_next`] may find nothing afterwards, for example because another thread was faster.
    pub fn wait(&self, timeout: Duration) -> bool {
        let sources: [&dyn Source; 5] = [&*self.events, &*self.notices, &*self.changes, &self.deliveries, &self.closed];
        sleep_until(sources, timeout, || sources.iter().any(|source| source.is_ready()).then_some(())).is_some()
    }

    /// Makes all present and future calls of [`Waiter::wait`] return at once, so that their threads can end. The node
    /// and its other waiters are not affected.
    pub fn close(&self) {
        self.closed.set_with(|| ());
    }
}

impl fmt::Debug for Waiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiter").field("closed", &self.closed.is_set()).finish_non_exhaustive()
    }
}
