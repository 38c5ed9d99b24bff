//! Piggybacks membership updates, rumors and state on datagrams to members.
//!
//! Updates, rumors and state each have a guaranteed share of a datagram, and so has each class of updates. Room that
//! one of them does not need is available to the others.

use crate::bounded::MemberSlot;
use crate::context::Message;
use crate::members::updates::piggyback::UpdateClass;
use crate::members::updates::queue::Form;
use crate::node::Node;
use crate::wire::Writer;

/// The kinds of content that are added to a datagram.
#[derive(Clone, Copy, Debug)]
struct Content {
    updates: bool,
    rumors: bool,
    state: bool,
}

/// Rumors and replicated state are each guaranteed the free room of a datagram divided by this number.
const RESERVED_PART: usize = 4;

const _: () = assert!(RESERVED_PART > 2, "the two reserved parts leave room for updates");

impl Node {
    /// Piggybacks updates, rumors and state on a datagram. Updates of [`Form::Piggyback`] are added only to immediate
    /// messages, such as probes.
    pub(crate) fn fill(&mut self, writer: &mut Writer<'_>, receiver: MemberSlot, message: Message) {
        // Datagrams of eager push carry only membership updates in addition: there are many of them, and other content
        // can wait for a gossip round. The same holds for reports of duplicates, whose receiver has just sent rumors,
        // and has most of what this node could add.
        let only_updates = matches!(message, Message::Rumors | Message::RumorFeedback { .. });
        // Rumors and state reach another zone only through the members chosen to relay them there (see `bridges.rs`).
        let is_near = !self.members.zones.is_far(receiver);
        let content = Content {
            rumors: !only_updates && is_near && self.rumors.has_rumors_to_send(),
            state: !only_updates && is_near && self.states.gossip.may_add_to(&self.cx, message),
            updates: !self.members.gossip.is_empty() || self.members.needs_own_claim(&self.cx, receiver),
        };
        if content.updates || content.rumors || content.state {
            self.fill_with(writer, receiver, message, content);
        }
        if !is_near && matches!(message, Message::Gossip { .. }) {
            let (room, limits) = (writer.remaining(), self.members.sends(&self.cx));
            self.members.fill_class(&mut self.cx, writer, UpdateClass::ForZones, receiver, room, limits);
        }
    }

    /// Adds the content of the given kinds. Each kind first fills its own share, and then the room that the others
    /// leave.
    fn fill_with(&mut self, writer: &mut Writer<'_>, receiver: MemberSlot, message: Message, content: Content) {
        let room = writer.remaining();
        let limits = if content.updates { self.members.sends(&self.cx) } else { [0; 2] };
        let share_if = |wanted: bool| if wanted { room / RESERVED_PART } else { 0 };
        if content.updates {
            let for_updates = room - share_if(content.rumors) - share_if(content.state);
            for (class, share) in UpdateClass::SHARES {
                self.members.fill_class(&mut self.cx, writer, class, receiver, for_updates * share / 1_000, limits);
            }
        }
        let more_updates = content.updates && self.members.gossip.has_more();
        if content.rumors {
            let for_updates = if more_updates { writer.remaining().saturating_sub(room / RESERVED_PART) } else { 0 };
            let reserved = for_updates.max(share_if(content.state));
            self.rumors.fill_rumors(&mut self.cx, &self.members, writer, receiver, reserved);
        }
        if content.state {
            let more_others = more_updates || content.rumors && self.rumors.has_more_rumors();
            let reserved = if more_others { writer.remaining().saturating_sub(room / RESERVED_PART) } else { 0 };
            self.states.fill_state(&mut self.cx, &self.members, writer, receiver, reserved);
            if content.rumors && !more_updates {
                self.rumors.fill_rumors(&mut self.cx, &self.members, writer, receiver, 0);
            }
        }
        if content.updates {
            for (class, _) in UpdateClass::SHARES {
                self.members.fill_class(&mut self.cx, writer, class, receiver, room, limits);
            }
            if message.is_immediate() {
                self.members.fill_form(&mut self.cx, writer, Form::Piggyback, 0, limits);
            }
        }
    }
}
