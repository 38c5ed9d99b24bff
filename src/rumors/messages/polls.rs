//! Section kinds 50 and 51, poll and report: the acks of a link, and the progress of streams.
//!
//! ```text
//! poll     0  sender's event loop u8     1  its number of loops u8     2  receiver's event loop u8
//!          3  stamp: batches sent u32    7  bytes sent u32            11  sender's clock in microseconds u32
//!         15  targets, 19 bytes each:    0  origin's node id u64       8  its boot id, low half u32
//!                                       12  sequence, 6 bytes         18  flags u8: 1 all sent, 2 left behind
//!
//! report   0  sender's event loop u8     1  its number of loops u8     2  receiver's event loop u8
//!          3  the stamp of the poll     15  batches received u32      19  whether it answers a poll u8
//!         20  a member that is left behind: its node id u64
//!         28  progress, 38 bytes each:   0  origin's node id u64       8  its boot id, low half u32
//!             12  arrived, 6 bytes      18  done, 6 bytes             24  room in bytes, batches and rumors, u32 each
//!             36  hops u8               37  flags u8: 1 left behind, 2 that member is below the sender
//! ```
//! The totals count what was sent on the link or has arrived on it, and wrap around. A poll counts as a batch. The count of a
//! section is that of its records plus one.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::LOOPS_MAX;
use crate::wire::{Body, RawSequence, Writer};

/// The code of a poll on the wire.
pub(crate) const POLL_CODE: u8 = 50;
/// The code of a report on the wire.
pub(crate) const REPORT_CODE: u8 = 51;

/// The event loops at the two ends of a link.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawEnds {
    /// The event loop of the sender.
    pub from_loop: u8,
    /// The number of event loops of the sender.
    pub loops: u8,
    /// The event loop of the receiver.
    pub to_loop: u8,
}

/// The amount that the sender of a poll had sent on the link. The report returns it, so the sender need not remember it.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct RawStamp {
    /// The number of batches.
    pub batches: U32,
    /// The number of bytes.
    pub bytes: U32,
    /// The sender's clock in microseconds.
    pub micros: U32,
}

/// The ack in a report.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct RawAck {
    /// The stamp of the poll.
    pub stamp: RawStamp,
    /// The number of batches that had arrived, up to the poll.
    pub received: U32,
    /// 0 if the report answers no poll. The fields above then mean nothing.
    pub is_answer: u8,
    /// The node id of a member that is left behind in the streams with [`RawProgress::HAS_STRAGGLER`].
    pub straggler: U64,
}

/// Asks for a report as soon as the rumors of an origin up to a sequence number have arrived.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawTarget {
    /// The node id of the origin.
    pub origin: U64,
    /// The low half of its boot id.
    pub boot: U32,
    /// The sequence number.
    pub sequence: RawSequence,
    /// [`RawTarget::ALL_SENT`] and [`RawTarget::LEFT_BEHIND`].
    pub flags: u8,
}

impl RawTarget {
    /// The sender has sent these rumors, so those that have not arrived are lost.
    pub const ALL_SENT: u8 = 1;
    /// The sender does not wait for the receiver.
    pub const LEFT_BEHIND: u8 = 2;
}

/// How far the sender, and the members that get a stream through it, have come.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawProgress {
    /// The node id of the origin.
    pub origin: U64,
    /// The low half of its boot id.
    pub boot: U32,
    /// The watermark of the sender.
    pub arrived: RawSequence,
    /// The sequence number up to which all of these members and their subscribers have taken the rumors.
    pub done: RawSequence,
    /// How many bytes, batches and rumors may follow `done`.
    pub room: [U32; 3],
    /// The number of hops by which the sender gets the stream.
    pub hops: u8,
    /// [`RawProgress::LEFT_BEHIND`] and [`RawProgress::HAS_STRAGGLER`].
    pub flags: u8,
}

impl RawProgress {
    /// The sender has been left behind.
    pub const LEFT_BEHIND: u8 = 1;
    /// The member that the report names gets this stream through the sender.
    pub const HAS_STRAGGLER: u8 = 2;
}

const _: () = {
    assert!(size_of::<RawEnds>() + size_of::<RawStamp>() == 15 && size_of::<RawTarget>() == 19);
    assert!(size_of::<RawEnds>() + size_of::<RawAck>() == 28 && size_of::<RawProgress>() == 38);
};

/// A section of one of the two kinds.
#[derive(Clone, Copy, Debug)]
pub struct OnLink<'a, H, R> {
    /// The event loops of the link.
    pub ends: RawEnds,
    /// The stamp or the ack.
    pub head: H,
    /// A record for each stream.
    pub streams: &'a [R],
}

/// Asks for an ack, and for the progress of streams.
pub type Poll<'a> = OnLink<'a, RawStamp, RawTarget>;
/// Answers a poll, or says that a stream has reached its target.
pub type Report<'a> = OnLink<'a, RawAck, RawProgress>;

impl<H: IntoBytes + Immutable, R: IntoBytes + Immutable> OnLink<'_, H, R> {
    /// Adds the section to a datagram, with this code. Returns whether there was room.
    #[must_use]
    pub fn write(&self, code: u8, writer: &mut Writer<'_>) -> bool {
        let parts = [self.ends.as_bytes(), self.head.as_bytes(), self.streams.as_bytes()];
        writer.push_section(code, self.streams.len() as u8 + 1, &parts)
    }
}

impl<'a, H: FromBytes + Copy, R: FromBytes + Immutable + Unaligned + Copy> Body<'a> for OnLink<'a, H, R> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (ends, rest) = RawEnds::read_from_prefix(body).ok()?;
        let (head, rest) = H::read_from_prefix(rest).ok()?;
        let streams = <[R]>::ref_from_bytes(rest).ok()?;
        (streams.len() + 1 == usize::from(count)).then_some(Self { ends, head, streams })
    }

    fn check(&self) -> bool {
        let RawEnds { from_loop, loops, to_loop } = self.ends;
        from_loop < loops && loops <= LOOPS_MAX && to_loop < LOOPS_MAX
    }
}
