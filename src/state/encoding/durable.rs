//! Encodes the key and the clock under which a [durable attribute](crate::state::shared::attributes) is a shared key.
//!
//! ```text
//! key     0  zero u8     1  the letter a     2  id of the owner u64     10  the key of the attribute
//! clock   bits 42 to 63: the generation of the owner     bits 0 to 41: the order within that generation
//! ```

use arrayvec::ArrayVec;

use super::contribution::HEAD;
use super::ids::Stamp;
use crate::types::NodeId;
use crate::wire::{KEY_MAX, STORED_KEY_MAX};

const PREFIX: &[u8] = b"\0a";
const ORDER_BITS: u32 = 42;
const ORDER_MAX: u64 = (1 << ORDER_BITS) - 1;
/// Half of the range. So the writes that follow a clock of the last generation cannot exhaust it.
const GENERATION_MAX: u32 = 1 << (u64::BITS - ORDER_BITS - 1);

/// The bytes that the contribution of an attribute may take besides its value. Even the longest value can then name two writes.
pub const DURABLE_VALUE_EXTRA: usize = HEAD + 2 * Stamp::LEN;

const _: () = assert!(PREFIX.len() + size_of::<u64>() + KEY_MAX == STORED_KEY_MAX);

/// The owner and the key of a durable attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurableKey<'a> {
    pub owner: NodeId,
    pub key: &'a [u8],
}

impl<'a> DurableKey<'a> {
    /// Decodes the key of an entry. Returns `None` if it is not that of a durable attribute.
    pub fn read(stored: &'a [u8]) -> Option<Self> {
        let (owner, key) = stored.strip_prefix(PREFIX)?.split_first_chunk()?;
        key.first()
            .is_some_and(|first| *first != 0)
            .then(|| Self { owner: NodeId::from_u64(u64::from_le_bytes(*owner)), key })
    }

    /// Returns the key under which the program knows an entry.
    pub fn shown(stored: &'a [u8]) -> &'a [u8] {
        Self::read(stored).map_or(stored, |attribute| attribute.key)
    }

    /// Returns the shared key, or `None` if the key of the attribute is too long.
    pub fn stored(self) -> Option<ArrayVec<u8, STORED_KEY_MAX>> {
        let mut stored: ArrayVec<_, _> = PREFIX.iter().copied().chain(self.owner.as_u64().to_le_bytes()).collect();
        stored.try_extend_from_slice(self.key).ok().map(|()| stored)
    }
}

/// Returns the clock of a write that is later than all writes of earlier generations.
pub fn durable_clock(generation: u32, order: u64) -> u64 {
    u64::from(generation.min(GENERATION_MAX)) << ORDER_BITS | order.min(ORDER_MAX)
}

/// Returns the generation in a [clock](durable_clock).
pub const fn generation_in(clock: u64) -> u32 {
    (clock >> ORDER_BITS) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_lengths_survive_a_round_trip() {
        let attribute = |len| DurableKey { owner: NodeId::from_u64(7), key: &[b'k'; KEY_MAX + 1][..len] };
        for len in [1, KEY_MAX] {
            assert_eq!(DurableKey::read(&attribute(len).stored().expect("it fits")), Some(attribute(len)));
        }
        assert_eq!(attribute(KEY_MAX + 1).stored(), None);
        for other in [&b"a12345678key"[..], b"\0removed12345678", b"\0a12345678", b"\0a12345678\0groups"] {
            assert_eq!((DurableKey::read(other), DurableKey::shown(other)), (None, other));
        }
    }

    #[test]
    fn the_generation_decides_before_the_order() {
        assert!(durable_clock(1, u64::MAX) < durable_clock(2, 0));
        assert_eq!(generation_in(durable_clock(77, u64::MAX)), 77);
    }
}
