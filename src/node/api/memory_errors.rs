//! Changes single bits of the replicated state, as a memory error would. Only tests do this.

use crate::bounded::EntrySlot;
use crate::node::Node;
use crate::state::store::PROTECTED_BITS;

impl Node {
    /// The number of bits of an entry that its hash protects, not counting the bits of its key and its value.
    #[doc(hidden)]
    pub const STATE_ENTRY_BITS: usize = PROTECTED_BITS;

    /// Flips one bit of the entry in a slot that [`Node::next_state_from`] has returned. If `bit` is below
    /// [`Node::STATE_ENTRY_BITS`], it is in the fields of the entry itself. The bits of the key and the value follow.
    #[doc(hidden)]
    pub fn flip_state_bit(&mut self, slot: u32, bit: usize) {
        self.states.store.flip(EntrySlot::new(slot), bit);
    }
}
