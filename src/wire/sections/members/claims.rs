//! Section kind 5, claims: statements about the state of members. They contain no names or addresses. A receiver that
//! lacks the profile of such a member requests it.
//!
//! ```text
//!  0  subject's node id u64                    8  subject's incarnation u64
//! 16  accuser's node id, high half u32        20  subject's boot id, low 16 bits u16
//! 22  state u8 (0 alive, 1 suspect, 2 dead, 3 left)                              23  zero u8
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{Incarnation, NodeId, closed_enum};
use crate::wire::sections::body::Record;

closed_enum! {
    /// The state of a member according to a claim. Of two claims about the same incarnation, the one whose state comes
    /// later in this list wins.
    State {
        /// The member answers probes.
        Alive = "alive",
        /// The member has not answered a probe by another member.
        Suspect = "suspect",
        /// The member is considered to have failed.
        Dead = "dead",
        /// The member has left, or was removed after its death. It can return only with a new generation.
        Left = "left",
    }
}

impl State {
    /// Returns whether a member in this state takes part in the cluster: it is probed, receives gossip, and is counted.
    #[must_use]
    pub const fn is_up(self) -> bool {
        match self {
            Self::Alive | Self::Suspect => true,
            Self::Dead | Self::Left => false,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

/// A claim: a statement that a member is in a certain state, in a certain incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The member that the claim is about.
    pub subject: NodeId,
    /// The incarnation of the subject to which the claim refers.
    pub incarnation: Incarnation,
    /// The state of the subject.
    pub state: State,
    /// The upper half of the node id of the member that suspects the subject or has declared it dead. It is 0 if nobody
    /// accuses the subject.
    /// On a page of the member list, a dead member has the milliseconds since its death here.
    pub accuser: u32,
    /// The lowest 16 bits of the subject's boot id, which each run of a process chooses at random. They distinguish two
    /// runs under the same name that have taken the same generation.
    pub boot: u16,
}

/// A claim on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawClaim {
    subject: U64,
    incarnation: U64,
    accuser: U32,
    boot: U16,
    state: u8,
    zero: u8,
}

const _: () = {
    assert!(size_of::<RawClaim>() == 24 && align_of::<RawClaim>() == 1);
    assert!(offset_of!(RawClaim, subject) == 0 && offset_of!(RawClaim, incarnation) == 8);
    assert!(
        offset_of!(RawClaim, accuser) == 16 && offset_of!(RawClaim, boot) == 20 && offset_of!(RawClaim, state) == 22
    );
};

impl RawClaim {
    /// Returns the claim in its wire form.
    #[must_use]
    pub fn new(claim: &Claim) -> Self {
        Self {
            subject: claim.subject.as_u64().into(),
            incarnation: claim.incarnation.as_u64().into(),
            accuser: claim.accuser.into(),
            boot: claim.boot.into(),
            state: claim.state as u8,
            zero: 0,
        }
    }

    /// Returns the id of the member that the claim is about.
    #[must_use]
    pub const fn subject(&self) -> NodeId {
        NodeId::from_u64(self.subject.get())
    }

    /// Whether the claim says that the member has this incarnation and this state.
    #[must_use]
    pub fn says(&self, incarnation: Incarnation, state: State) -> bool {
        self.incarnation.get() == incarnation.as_u64() && self.state == state as u8
    }

    /// Returns the claim, or `None` if the state is invalid.
    #[must_use]
    pub fn get(&self) -> Option<Claim> {
        Some(Claim {
            subject: NodeId::from_u64(self.subject.get()),
            incarnation: Incarnation::from_u64(self.incarnation.get()),
            state: State::from_code(self.state)?,
            accuser: self.accuser.get(),
            boot: self.boot.get(),
        })
    }
}

impl Record for RawClaim {
    fn check(&self) -> bool {
        usize::from(self.state) < State::ALL.len() && self.zero == 0
    }
}
