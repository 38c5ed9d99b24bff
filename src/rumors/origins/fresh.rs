//! Lists the fresh origins: those with new rumors whose digest is not queued yet.
//!
//! A new rumor only marks its origin as fresh. The digest is queued, and the origin's next check scheduled, in the next
//! gossip round, or earlier if a datagram has room for digests or the rumor timer fires. So urgent rumors are forwarded
//! sooner, and many rumors of one origin share this work.

use super::{Origin, Origins};
use crate::bounded::{OriginSlot, boxed_slice};

/// The number of origins that leave the list in one call.
const STEP: usize = 256;

/// The slots of the origins with new rumors whose digest is not queued yet, in the order of their first such rumor.
#[derive(Debug)]
pub struct FreshOrigins {
    /// The first `len` entries are in use. The capacity is that of the table of origins.
    slots: Box<[OriginSlot]>,
    len: usize,
}

impl FreshOrigins {
    /// Creates an empty list for a table of `origins` origins.
    #[must_use]
    pub fn new(origins: usize) -> Self {
        Self { slots: boxed_slice(origins, OriginSlot::FIRST), len: 0 }
    }

    /// Returns the number of bytes that [`FreshOrigins::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(origins: usize) -> usize {
        origins * size_of::<u32>()
    }

    /// Whether no origin has new rumors whose digest is still to be queued.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Notes that an origin has new rumors, and resets its [`Origin::in_fingerprint`] to 0. Returns the previous value,
    /// which the caller must subtract from the fingerprint.
    #[must_use]
    pub fn add(&mut self, slot: OriginSlot, origin: &mut Origin) -> u64 {
        if origin.is_fresh {
            debug_assert_eq!(origin.in_fingerprint, 0, "a fresh origin does not count in the fingerprint");
            return 0;
        }
        origin.is_fresh = true;
        self.slots[self.len] = slot;
        self.len += 1;
        core::mem::take(&mut origin.in_fingerprint)
    }

    /// Removes the last [`STEP`] origins from the list, and returns their slots.
    pub fn take_step(&mut self, origins: &mut Origins) -> &[OriginSlot] {
        let taken = &self.slots[self.len.saturating_sub(STEP)..self.len];
        self.len -= taken.len();
        taken.iter().for_each(|slot| origins.get_mut(*slot).is_fresh = false);
        taken
    }
}
