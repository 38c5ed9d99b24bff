//! Identifies a write among the writes of all members. This is a dot, as in dotted version vectors.

use crate::types::NodeId;
use crate::wire::RawSequence;

/// The identity of a write: its writer, the generation of the writer, and the sequence number within that generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// The member that wrote.
    pub owner: NodeId,
    /// The generation of the writer, which increases with each restart.
    pub life: u32,
    /// The sequence number of the write. Each generation of a member numbers its writes from 1.
    pub version: u64,
}

const _: () = assert!(Stamp::LEN == size_of::<u64>() + size_of::<u32>() + size_of::<RawSequence>());

impl Stamp {
    /// The length of an encoded stamp in bytes: 8 for the id of the member, 4 for its generation, and 6 for the
    /// version.
    pub const LEN: usize = 18;

    /// Encodes the stamp as it is sent to other members.
    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        debug_assert!(self.version <= RawSequence::MAX);
        let mut bytes = [0; Self::LEN];
        bytes[..8].copy_from_slice(&self.owner.as_u64().to_le_bytes());
        bytes[8..12].copy_from_slice(&self.life.to_le_bytes());
        bytes[12..].copy_from_slice(&self.version.to_le_bytes()[..6]);
        bytes
    }

    /// Reads the bytes that [`Stamp::to_bytes`] returns.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let [a, b, c, d, e, f, g, h, i, j, k, l, version @ ..] = *bytes;
        let [m, n, o, p, q, r] = version;
        Self {
            owner: NodeId::from_u64(u64::from_le_bytes([a, b, c, d, e, f, g, h])),
            life: u32::from_le_bytes([i, j, k, l]),
            version: u64::from_le_bytes([m, n, o, p, q, r, 0, 0]),
        }
    }

    /// Whether both writes belong to the same generation of the same member.
    #[must_use]
    pub fn has_same_generation(&self, other: &Self) -> bool {
        (self.owner, self.life) == (other.owner, other.life)
    }

    /// Whether this is the same write as `other`, or a later write of the same generation.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.has_same_generation(other) && self.version >= other.version
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_survive_a_round_trip() {
        let stamp =
            Stamp { owner: NodeId::from_u64(0x0123_4567_89ab_cdef), life: 0x0203_0405, version: 0x0605_0403_0201 };
        assert_eq!(Stamp::from_bytes(&stamp.to_bytes()), stamp);
    }

    #[test]
    fn writes_cover_only_their_own_generation() {
        let stamp = |generation, version| Stamp { owner: NodeId::from_u64(1), life: generation, version };
        assert!(stamp(1, 5).covers(&stamp(1, 5)) && !stamp(1, 5).covers(&stamp(1, 6)));
        assert!(!stamp(2, 5).covers(&stamp(1, 1)), "each generation numbers its writes anew");
    }
}
