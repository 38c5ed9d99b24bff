//! Section kind 77, keys-kept: the sender leaves with shared keys on its disk that no member has confirmed. It has no body.
//!
//! If the members folded meanwhile, its next process could not tell whether they had these keys, and would have to report
//! them as dropped. So a fold waits for it, as for a member that has died.

use super::{ExtensionKind, IncomingExtension};
use crate::node::Node;
use crate::node::receive::Sender;
use crate::wire::{Body, State, Writer};

/// The empty body of the section.
#[derive(Clone, Copy, Debug)]
pub struct KeysKept;

impl Node {
    /// Adds the section to this node's farewell, if it applies.
    pub(in crate::node) fn write_keys_kept(&self, writer: &mut Writer<'_>) {
        let has_kept_keys = self.states.keeps_snapshots() && self.states.store.has_shared_keys();
        if has_kept_keys && !self.has_handed_over() && self.knows(ExtensionKind::KeysKept) {
            let written = writer.push_long_extension(ExtensionKind::KeysKept.code(), &(), 0);
            debug_assert!(written.is_some(), "the datagram is nearly empty");
        }
    }
}

impl Body<'_> for KeysKept {
    fn read(count: u8, body: &[u8]) -> Option<Self> {
        (count == 1 && body.is_empty()).then_some(Self)
    }

    fn check(&self) -> bool {
        true
    }
}

impl IncomingExtension<'_> for KeysKept {
    fn process(&self, node: &mut Node, sender: Sender) {
        if sender.slot.is_some_and(|slot| node.members.table.get(slot).state == State::Left) {
            node.members.note_absence(&node.cx, sender.id, node.cx.now, None);
        }
    }
}
