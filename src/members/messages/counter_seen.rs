//! Section kind 90, counter-seen: the highest packet counter that the sender has had from the receiver.
//!
//! ```text
//!  0  packet counter u64
//! ```
//! A virtual machine that is restored from a snapshot goes on with the boot id and the numbers of an earlier moment. It
//! would use the numbers of its rumors and the versions of its writes a second time, and cannot know that. But its packet
//! counter has gone back too. So a member that gets an old counter says which one it has seen, and a node that has not
//! got so far is a *copy*. Only sealed datagrams count, since anybody can write a counter into others.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{Context, QueuedExtension, SendMode, Sender};
use crate::members::table::Table;
use crate::types::{BootId, Instant, Span};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 90;

/// An old counter is answered only after the member was silent for this long. Datagrams overtake each other by less, and a
/// restore takes longer.
const SILENCE_MIN: Span = Span::millis(10);
/// The shortest time between two answers, which limits the effect of replays.
const PAUSE: Span = Span::millis(50);

/// The time for which further old counters of that member are doubted too. A copy has stopped by then.
const DOUBT_FOR: Span = Span::secs(1);

/// The highest packet counter that the sender has had from the receiver.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawCounterSeen {
    counter: U64,
}

impl RawCounterSeen {
    /// Returns the section in its wire form.
    #[must_use]
    pub fn new(counter: u64) -> Self {
        Self { counter: counter.into() }
    }

    /// Returns the packet counter.
    #[must_use]
    pub fn counter(&self) -> u64 {
        self.counter.get()
    }

    /// Whether the section shows that its receiver is a copy.
    pub(crate) fn shows_copy(&self, cx: &Context, sender: Sender) -> bool {
        cx.is_member()
            && cx.params.sealing.is_some()
            && sender.slot.is_some()
            && self.counter() > cx.last_packet_counter()
    }
}

impl Record for RawCounterSeen {}

impl QueuedExtension for RawCounterSeen {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}

/// Looks for members whose packet counter has gone back.
#[derive(Debug)]
pub(crate) struct CounterWatch {
    /// The time from which an old counter is answered again.
    answers_from: Instant,
    /// The member that was answered last, and the end of the doubt about it.
    doubted: Option<(BootId, Instant)>,
}

impl CounterWatch {
    pub(crate) const NEW: Self = Self { answers_from: Instant::ZERO, doubted: None };

    /// Answers an authentic datagram of a member if its packet counter is old. Returns whether it may come from a copy.
    pub(crate) fn check(&mut self, cx: &mut Context, table: &Table, sender: &Sender, counter: u64) -> bool {
        let Some(slot) = sender.slot else { return false };
        let (member, now) = (table.get(slot), cx.now());
        if counter > member.counter || !cx.is_member() || cx.division.only_rumors {
            return false;
        }
        if now.since(member.heard_at) < SILENCE_MIN {
            return self.doubted.is_some_and(|(boot, until)| boot == sender.boot && now < until);
        }
        self.doubted = Some((sender.boot, now + DOUBT_FOR));
        if now >= self.answers_from {
            self.answers_from = now + PAUSE;
            cx.push(table.outgoing(slot, RawCounterSeen::new(member.counter).into()));
        }
        true
    }
}
