//! Section kinds 70, survey of logs, and 71, logs surveyed: a question and its answer. A node asks whether the receiver
//! holds several logs, each up to a version, and optionally whether it has them on disk.
//!
//! ```text
//! survey of logs                              logs surveyed
//!  0  nonce u32                                0  the body of a section "surveyed", 36 bytes
//!  4  flags u8: 1 STORED                      36  status u8
//!  5  zero, 3 bytes                           37  index of the first log that the sender lacks u8
//!  8  logs, each:                             38  the sender's watermark of that log, 6 bytes
//!      0  owner's node id u64
//!      8  its generation u32
//!     12  version, 6 bytes
//! ```
//! `complete` in the answer is the watermark of the first log of the question.

use arrayvec::ArrayVec;
use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::state::store::Stamp;
use crate::types::NodeId;
use crate::wire::{Body, Progress, RawSequence, RawSurveyed, Record, Writer, head_and_records};

/// The code of the question on the wire.
pub(crate) const QUESTION_CODE: u8 = 70;
/// The code of the answer on the wire.
pub(crate) const ANSWER_CODE: u8 = 71;

/// The maximum number of logs in a question.
pub const LOGS_MAX: usize = 16;
/// The flag of a question about the disk of the receiver.
const STORED: u8 = 1;

/// The logs of a question, each with the version up to which the receiver should hold it.
pub(crate) type Logs = ArrayVec<Stamp, LOGS_MAX>;

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawQuestion {
    nonce: U32,
    flags: u8,
    zero: [u8; 3],
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawWrite {
    owner: U64,
    generation: U32,
    version: RawSequence,
}

/// The answer to a survey of logs, on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawLogsSurveyed {
    surveyed: RawSurveyed,
    status: u8,
    lacking: u8,
    lacking_complete: RawSequence,
}

const _: () =
    assert!(size_of::<RawQuestion>() == 8 && size_of::<RawWrite>() == 18 && size_of::<RawLogsSurveyed>() == 44);

/// The status in an answer, with its code on the wire.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[repr(u8)]
pub enum Status {
    /// The sender lacks a write.
    Lacks = 0,
    /// The sender holds all writes, and has them on disk if the question asks for that.
    Confirmed = 1,
    /// The sender holds all writes, and is storing them.
    Storing = 2,
    /// The sender holds all writes. The question asks for the disk, and the sender has no data folder.
    NoFolder = 3,
    /// The sender holds all writes, but its last attempt to store a snapshot has failed.
    DiskFails = 4,
}

impl Status {
    const ALL: [Self; 5] = [Self::Lacks, Self::Confirmed, Self::Storing, Self::NoFolder, Self::DiskFails];
}

/// A survey of logs, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct SurveyOfLogs<'a> {
    head: &'a RawQuestion,
    writes: &'a [RawWrite],
}

impl<'a> SurveyOfLogs<'a> {
    /// Writes a question about 1 to [`LOGS_MAX`] logs. Returns whether there was room.
    #[must_use]
    pub fn write(writer: &mut Writer<'_>, nonce: u32, asks_for_disk: bool, logs: &[Stamp]) -> bool {
        let head = RawQuestion { nonce: nonce.into(), flags: if asks_for_disk { STORED } else { 0 }, zero: [0; 3] };
        let raw = |log: &Stamp| RawWrite {
            owner: log.owner.as_u64().into(),
            generation: log.life.into(),
            version: RawSequence::new(log.version.min(RawSequence::MAX)),
        };
        writer.push_extension(QUESTION_CODE, &head, logs.iter().map(raw)) == logs.len()
    }

    /// Returns the nonce, which the answer echoes.
    #[must_use]
    pub const fn nonce(&self) -> u32 {
        self.head.nonce.get()
    }

    /// Whether the receiver should confirm only writes that are on its disk.
    #[must_use]
    pub const fn asks_for_disk(&self) -> bool {
        self.head.flags & STORED != 0
    }

    /// Returns the logs, each with the version up to which the receiver should hold it.
    pub fn logs(&self) -> impl Iterator<Item = Stamp> + use<'a> {
        let stamp = |raw: &RawWrite| Stamp {
            owner: NodeId::from_u64(raw.owner.get()),
            life: raw.generation.get(),
            version: raw.version.get(),
        };
        self.writes.iter().map(stamp)
    }
}

impl<'a> Body<'a> for SurveyOfLogs<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, writes) = head_and_records(count, body)?;
        Some(Self { head, writes })
    }

    fn check(&self) -> bool {
        self.head.flags & !STORED == 0 && self.head.zero == [0; 3] && (1..=LOGS_MAX).contains(&self.writes.len())
    }
}

/// A placeholder in the outbox for the question of the present survey.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct Question {
    pub(crate) nonce: U32,
    /// The number up to which the receiver has confirmed the archived logs.
    pub(crate) after: U64,
    /// The entries that have preceded the question: the number of their datagrams, the index of the last log, and the last
    /// version in it.
    pub(crate) pages: u8,
    pub(crate) log: u8,
    pub(crate) sent_upto: U64,
}

impl QueuedExtension for Question {
    const CODE: u8 = QUESTION_CODE;
    const MODE: SendMode = SendMode::Alone;
}

impl RawLogsSurveyed {
    /// Returns the answer in its wire form. `lacking` is the index of the first log that the sender lacks, with its
    /// watermark of that log.
    #[must_use]
    pub fn new(nonce: u32, progress: &Progress, status: Status, lacking: (u8, u64)) -> Self {
        let surveyed = RawSurveyed::new(nonce, progress);
        Self { surveyed, status: status as u8, lacking: lacking.0, lacking_complete: RawSequence::new(lacking.1) }
    }

    /// Adds the answer to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(ANSWER_CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the part that equals the answer to a survey of one log.
    #[must_use]
    pub const fn surveyed(&self) -> &RawSurveyed {
        &self.surveyed
    }

    /// Returns the status, or `None` if its code is unknown.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        Status::ALL.get(usize::from(self.status)).copied()
    }

    /// Returns the index of the first log that the sender lacks, and its watermark of that log.
    #[must_use]
    pub const fn lacking(&self) -> (u8, u64) {
        (self.lacking, self.lacking_complete.get())
    }
}

impl Record for RawLogsSurveyed {
    fn check(&self) -> bool {
        self.surveyed.check() && self.status().is_some()
    }
}

/// A placeholder in the outbox for an answer. The fingerprints are added when it is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct Answer {
    pub(crate) nonce: U32,
    pub(crate) status: Status,
    /// The watermark of the first log.
    pub(crate) complete: RawSequence,
    /// The index of the first log that this node lacks.
    pub(crate) lacking: u8,
    /// The watermark of that log.
    pub(crate) lacking_complete: RawSequence,
}

impl Answer {
    /// Returns the record with the present fingerprints of the members, the rumors and the state.
    pub(crate) fn record(self, [membership, rumors, state]: [u64; 3]) -> RawLogsSurveyed {
        let progress = Progress { complete: self.complete.get(), membership, rumors, state };
        RawLogsSurveyed::new(self.nonce.get(), &progress, self.status, (self.lacking, self.lacking_complete.get()))
    }
}

impl QueuedExtension for Answer {
    const CODE: u8 = ANSWER_CODE;
    const MODE: SendMode = SendMode::Alone;
}
