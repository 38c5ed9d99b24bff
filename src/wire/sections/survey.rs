//! Section kinds 28, survey, and 29, surveyed: a question and its answer. A node asks up to which version the receiver
//! holds the writes of one owner, and for the receiver's fingerprints.
//!
//! ```text
//! survey                                           surveyed
//!  0  nonce u32                                     0  nonce u32
//!  4  owner's node id u64                           4  complete, 6 bytes
//! 12  its generation u32                           10  readiness u8     11  zero u8
//!                                                  12  membership fingerprint u64
//!                                                  20  rumors' fingerprint u64
//!                                                  28  state fingerprint u64
//! ```
//! `complete` is the version up to which the sender holds everything that the owner has written in this generation
//! (`life`), or 0 if it holds nothing. The fingerprints are sent in full.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{NodeId, closed_enum};
use crate::wire::fields::RawSequence;
use crate::wire::sections::Record;

/// Asks up to which version the receiver holds what one generation of an owner has written.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawSurvey {
    /// A number that the answer returns.
    pub nonce: U32,
    /// The node id of the owner whose writes the question is about.
    pub owner: U64,
    /// The generation of the owner, which increases with each restart.
    pub life: U32,
}

const _: () = {
    assert!(size_of::<RawSurvey>() == 16 && align_of::<RawSurvey>() == 1);
    assert!(offset_of!(RawSurvey, owner) == 4 && offset_of!(RawSurvey, life) == 12);
};

/// The answer to a survey, on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawSurveyed {
    nonce: U32,
    complete: RawSequence,
    readiness: u8,
    zero: u8,
    membership: U64,
    rumors: U64,
    state: U64,
}

const _: () = {
    assert!(size_of::<RawSurveyed>() == 36 && align_of::<RawSurveyed>() == 1);
    assert!(offset_of!(RawSurveyed, complete) == 4 && offset_of!(RawSurveyed, membership) == 12);
    assert!(offset_of!(RawSurveyed, rumors) == 20 && offset_of!(RawSurveyed, state) == 28);
};

closed_enum! {
    /// Whether a member holds the replicated state of its cluster, or why it does not know that.
    ReadyStatus {
        /// The member knows of no ready member, and compares its state with all others.
        Starting = "starting",
        /// The member has founded a cluster, and waits to be found by an existing one.
        Founding = "founding",
        /// The member lacks entries of a ready member, which is up or missing.
        Behind = "behind",
        /// The member is ready.
        Ready = "ready",
    }
}

/// The answer of a member to a survey: how much it has received of one owner's writes, and its fingerprints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub struct Progress {
    /// The version up to which the member has received everything that the owner has written.
    pub complete: u64,
    /// The fingerprint of the members that are up according to the answering member.
    pub membership: u64,
    /// The fingerprint of the rumors that the member has received.
    pub rumors: u64,
    /// The fingerprint of the replicated state that the member holds.
    pub state: u64,
}

impl RawSurvey {
    /// Returns the survey in its wire form.
    #[must_use]
    pub fn new(nonce: u32, owner: NodeId, generation: u32) -> Self {
        Self { nonce: nonce.into(), owner: owner.as_u64().into(), life: generation.into() }
    }
}

impl Record for RawSurvey {}

impl RawSurveyed {
    /// Returns the answer in its wire form.
    #[must_use]
    pub fn new(nonce: u32, progress: &Progress) -> Self {
        Self {
            nonce: nonce.into(),
            complete: RawSequence::new(progress.complete),
            readiness: 0,
            zero: 0,
            membership: progress.membership.into(),
            rumors: progress.rumors.into(),
            state: progress.state.into(),
        }
    }

    /// Returns the same answer of a member with this readiness.
    #[must_use]
    pub const fn with_readiness(self, readiness: ReadyStatus) -> Self {
        Self { readiness: readiness as u8, ..self }
    }

    /// Returns the readiness of the answering member.
    #[must_use]
    pub fn readiness(&self) -> ReadyStatus {
        ReadyStatus::ALL.get(usize::from(self.readiness)).copied().unwrap_or(ReadyStatus::Starting)
    }

    /// Returns the nonce of the survey that this answers.
    #[must_use]
    pub const fn nonce(&self) -> u32 {
        self.nonce.get()
    }

    /// Returns the content of the answer.
    #[must_use]
    pub fn get(&self) -> Progress {
        Progress {
            complete: self.complete.get(),
            membership: self.membership.get(),
            rumors: self.rumors.get(),
            state: self.state.get(),
        }
    }
}

impl Record for RawSurveyed {
    fn check(&self) -> bool {
        self.zero == 0 && usize::from(self.readiness) < ReadyStatus::ALL.len()
    }
}
