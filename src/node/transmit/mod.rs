//! The transmit path: writes the header, the message, piggybacked content, and the checksum or authentication tag.

mod bridges;
mod gossip_round;
mod messages;

use super::{Node, Transmit};
use crate::bounded::MemberSlot;
use crate::context::{Message, Outgoing, Timer};
use crate::members::probes::nonce::{self, Nonce};
use crate::members::updates::UpdateClass;
use crate::members::updates::queue::Form;
use crate::members::zones::Zones;
use crate::questions::messages::question_piece;
use crate::seal::Key;
use crate::types::{BootId, Phase};
use crate::wire::{Binding, Header, MIN_MAX_DATAGRAM, Writer};

/// The number of useless or forbidden messages after which a call returns without a datagram. An empty
/// message of a gossip round may have passed over hundreds of rumors.
const DISCARDED_MAX: u32 = 16;
/// Rumors and replicated state are each guaranteed the free room of a datagram divided by this number.
const RESERVED_PART: usize = 4;
/// The number of recent datagrams whose receivers are remembered. A few are enough, because an ICMP port unreachable
/// arrives within one round trip, which is short within a site.
const RECENT: usize = 64;

const _: () = assert!(RESERVED_PART > 2, "the two reserved parts leave room for updates");

impl Node {
    /// Writes a message as a datagram. Returns `None` if the message has become useless or empty, or if a rate limit
    /// forbids it. Content that a rate limit holds back is sent later or requested again.
    fn write_datagram(&mut self, outgoing: &Outgoing, buf: &mut [u8]) -> Option<Transmit> {
        let message = outgoing.message;
        if self.is_useless(message) {
            return None;
        }
        if message != (Message::Gossip { continues: true }) {
            // This datagram begins a burst: successive datagrams to one peer that do not repeat each other's content.
            // Reset the burst even if a rate limit then blocks this datagram, because the next one may continue it.
            self.members.gossip.begin_burst();
            self.rumors.begin_rumor_burst();
            self.states.gossip.begin_burst();
        }
        let (slot, boot) = self.members.table.resolve(outgoing.receiver);
        if !self.is_permitted(message, slot) {
            self.cx.counters.budget_held += 1;
            self.members.withdraw_padded_ping(outgoing);
            return None;
        }
        let event_loop = message.event_loop();
        let unknown = slot.is_none_or(|slot| self.members.may_be_unknown_to(&self.cx, slot));
        let counter = self.cx.next_packet_counter();
        let header = self.header(message, unknown, boot, counter);
        let room = self.members.paths.datagram_room(&self.cx, &self.members.table, slot, message);
        let mut writer = Writer::sealed_by(self.members.key_for(message).map(Key::id), buf, room, &header)?;
        if event_loop > 0 {
            writer.set_event_loop(event_loop);
        }
        self.write_message(outgoing, unknown, &mut writer);
        if let Some(slot) = slot {
            // Only the first event loop of the receiver handles membership updates.
            if message.carries_updates() && event_loop == 0 {
                self.fill(&mut writer, slot, message);
            }
            if writer.needed() > room {
                self.members.request_longer_datagrams(&mut self.cx, slot, writer.needed());
            }
        }
        if writer.is_empty() {
            return None;
        }
        self.cx.me.get_mut(&self.access).counter = counter;
        let counter_high = (counter >> 32) as u32;
        let binding = Binding { cluster: self.cx.me.cluster, sender: self.cx.me.boot, receiver: boot, counter_high };
        let len = match self.members.key_for(message).zip(self.members.sealer.as_deref()) {
            Some((key, sealer)) => writer.seal(&binding, key, sealer.salt_at(self.cx.now())),
            None => writer.finish(&binding),
        };
        self.note_sent(message, slot, len, room);
        Some(Transmit { to: outgoing.to, len })
    }

    /// Whether the rate limits permit a message now. `slot` is the receiver, if it is a member. Probes and their
    /// answers are always permitted.
    fn is_permitted(&mut self, message: Message, slot: Option<MemberSlot>) -> bool {
        if message.is_immediate() || self.is_free(message) {
            return true;
        }
        let (now, zones) = (self.cx.now(), &self.members.zones);
        let may_send = if message.can_wait() { Zones::is_idle } else { Zones::has_budget };
        !slot.is_some_and(|slot| zones.is_far(slot) && !may_send(zones, now, slot)) && self.cx.spend_on_datagram()
    }

    /// Returns the header of the next datagram, which has the packet counter `counter`. `boot` is the boot id of the
    /// receiver, if it is known. `unknown` is set if the receiver may not know this node.
    fn header(&self, message: Message, unknown: bool, boot: Option<BootId>, counter: u64) -> Header {
        let (membership, state) = self.cx.division.fingerprints(self.members.fingerprint.root(), self.states.root());
        let introduces = message.is_for_outsiders() || unknown && !matches!(message, Message::Whois { .. });
        Header {
            cluster: self.cx.me.cluster.tag(),
            sender: self.cx.me.id,
            boot_tag: self.cx.me.boot.tag(),
            intro: introduces.then(|| (self.cx.me.boot.high(), (counter >> 32) as u32)),
            receiver: boot.map(BootId::short),
            counter: counter as u32,
            membership: membership as u32,
            rumors: Header::part(self.rumors.root(), counter as u32),
            state: Header::part(state, counter as u32).max(u16::from(self.shows_state(message))),
        }
    }

    /// Whether the header's state fingerprint must be non-zero, because 0 tells a joining node that there is no state
    /// to copy. The real fingerprint omits recent entries, so it can be 0 although entries exist.
    fn shows_state(&self, message: Message) -> bool {
        matches!(message, Message::Pages { .. }) && self.states.store.len() > 0
    }

    /// Counts a datagram of `len` bytes against the budgets, after it was written for the member at `slot`. `room` is
    /// the length that the path to the receiver permits.
    fn note_sent(&mut self, message: Message, slot: Option<MemberSlot>, len: usize, room: usize) {
        let (now, is_immediate) = (self.cx.now(), message.is_immediate());
        debug_assert!(len <= room, "no datagram is longer than the path permits");
        debug_assert!(!is_immediate || len <= MIN_MAX_DATAGRAM, "probes fit every path");
        debug_assert!(!matches!(message, Message::PaddedPing { .. }) || len == room, "its ack proves a length");
        let is_of_link = matches!(message, Message::Poll { .. } | Message::Report { .. });
        if !is_immediate && !self.is_free(message) {
            self.cx.budgets.bytes.take(now, len as u32);
        } else if is_of_link && !self.cx.params.has_default_budgets {
            // Polls and reports never wait, but the rumors that cause them make up for that.
            let _is_paid = self.cx.budgets.bytes.spend(now, len as u32);
        }
        self.cx.counters.datagrams_sent += 1;
        self.cx.counters.bytes_sent += len as u64;
        self.stays_whole = message.stays_whole();
        if let Some(slot) = slot {
            self.recent_receivers.note(self.cx.me.counter, slot);
            if self.members.zones.is_any_known() {
                self.members.zones.note_sent(now, slot, len, !is_immediate);
            }
            // The pieces of questions have a fixed size, so they gain nothing from longer datagrams.
            if !matches!(message, Message::Extension(extension) if extension.code == question_piece::CODE) {
                self.members.note_fill(&mut self.cx, slot, message, len, room);
            }
        }
    }

    /// Whether a queued message is obsolete: a ping whose probe is over, or a further gossip datagram to a peer that
    /// has already got everything.
    fn is_useless(&self, message: Message) -> bool {
        if let Message::Gossip { continues } = message {
            let has_more = self.members.gossip.has_more()
                || self.rumors.has_more_rumors()
                || self.states.gossip.has_more(&self.cx);
            return continues && !has_more;
        }
        if let Message::Ping { nonce } | Message::PingRequest { nonce, .. } = message {
            return match nonce::decode(nonce) {
                Nonce::Probe(index, step) => self.members.probes.nonce(index, step) != Some(nonce),
                Nonce::Relay(index) => !self.members.relays.has_nonce(index, nonce),
                Nonce::SelfPing(_) | Nonce::PaddedPing(_) | Nonce::Fast => false,
            };
        }
        false
    }

    /// Whether [`Self::next_transmit`] would do nothing. Drivers poll until they get `None`, so this case is frequent.
    pub(super) fn has_nothing_to_send(&self) -> bool {
        self.cx.outbox.is_empty()
            && !self.rumors.may_push()
            && !self.members.push.is_waiting()
            && !self.states.has_state_to_push()
            && !self.questions.may_send()
    }

    /// Whether [`Node::poll_transmit`] may write a datagram.
    #[cfg(feature = "net")]
    pub(crate) fn may_transmit(&self) -> bool {
        !self.has_nothing_to_send()
    }

    /// Whether messages wait in the outbox.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn has_queued_messages(&self) -> bool {
        !self.cx.outbox.is_empty()
    }

    /// Writes the next datagram: first rumors, then the messages in the outbox, then questions and answers. After each train of
    /// rumors, the others have their turn.
    pub(super) fn next_transmit(&mut self, buf: &mut [u8]) -> Option<Transmit> {
        if !self.cx.is_congested() {
            if self.members.push.is_waiting() || self.states.has_state_to_push() {
                self.push_updates_and_state();
            }
            if !self.rumors.flow.links.yields
                && let Some(transmit) = self.push_rumors(buf)
            {
                return Some(transmit);
            }
        }
        let transmit = self.next_message(buf);
        if transmit.is_some() || !core::mem::take(&mut self.rumors.flow.links.yields) || self.cx.is_congested() {
            return transmit;
        }
        self.push_rumors(buf).or_else(|| self.next_message(buf))
    }

    /// Writes the next message of the outbox, or else of the questions.
    fn next_message(&mut self, buf: &mut [u8]) -> Option<Transmit> {
        let mut discarded = 0;
        while let Some(outgoing) = &self.cx.next_outgoing() {
            if let Some(transmit) = self.write_datagram(outgoing, buf) {
                return Some(transmit);
            }
            discarded += 1;
            // A node that has left takes no tick that would bring the driver back.
            if discarded == DISCARDED_MAX && self.cx.phase() != Phase::Left {
                self.cx.arm_earlier(Timer::RumorPush, self.cx.now());
                return None;
            }
        }
        while let Some(outgoing) = &self.questions.next_outgoing(&mut self.cx, &self.members) {
            let Some(transmit) = self.write_datagram(outgoing, buf) else { continue };
            if let Some(slot) = self.members.table.slot_of(outgoing.receiver) {
                self.members.zones.note_overhead(self.cx.now(), slot);
            }
            return Some(transmit);
        }
        None
    }

    /// Queues the datagrams for new updates and state that do not wait for a gossip round, and for requested pages.
    fn push_updates_and_state(&mut self) {
        self.members.push_new_updates(&mut self.cx);
        self.states.push_urgent_state_and_pages(&mut self.cx, &self.members);
        if !self.states.own_writes.unsent.is_empty() {
            self.send_writes_to_bridges();
        }
    }
}

/// The kinds of content that are added to a datagram.
#[derive(Clone, Copy, Debug)]
struct Content {
    updates: bool,
    rumors: bool,
    state: bool,
}

/// Piggybacks membership updates, rumors and state on datagrams to members.
///
/// Updates, rumors and state each have a guaranteed share of a datagram, and so has each class of updates. Room that
/// one of them does not need is available to the others.
impl Node {
    /// Piggybacks updates, rumors and state on a datagram. Updates of [`Form::Piggyback`] are added only to immediate
    /// messages, such as probes.
    pub(crate) fn fill(&mut self, writer: &mut Writer<'_>, receiver: MemberSlot, message: Message) {
        // Datagrams of eager push carry only membership updates in addition: there are many of them, and other content
        // can wait for a gossip round. The same holds for reports of duplicates, whose receiver has just sent rumors,
        // and has most of what this node could add.
        let only_updates = matches!(message, Message::Rumors { .. } | Message::RumorFeedback { .. });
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

/// Writes the datagrams of the eager push of rumors. They do not wait in the outbox.
impl Node {
    /// Whether the datagram that is being written belongs to a stream to which no budget applies.
    const fn is_free(&self, message: Message) -> bool {
        matches!(message, Message::Rumors { .. }) && self.rumors.budgets.is_free
    }

    /// Writes the next datagram of a link. Returns `None` if none has anything that it may send.
    fn push_rumors(&mut self, buf: &mut [u8]) -> Option<Transmit> {
        // A node that has left sends nothing, not even rumors that a budget has delayed.
        if !self.rumors.may_push() || !self.cx.is_member() {
            return None;
        }
        self.renew_bridges();
        for _ in 0..DISCARDED_MAX {
            let peer = self.rumors.next_push(&mut self.cx, &self.members)?;
            let outgoing = self.members.table.outgoing(peer.slot, Message::Rumors { event_loop: peer.event_loop });
            if let Some(transmit) = self.write_datagram(&outgoing, buf) {
                self.rumors.note_pushed(&mut self.cx, &self.members, transmit.len);
                if self.members.zones.is_far(peer.slot) {
                    self.members.check_bridge(&mut self.cx, peer.slot);
                }
                return Some(transmit);
            }
        }
        self.cx.arm_earlier(Timer::RumorPush, self.cx.now());
        None
    }

    /// Chooses the bridges anew if the members have changed, since this node's own rumors may go to them next.
    fn renew_bridges(&mut self) {
        if self.members.zones.uses_bridges() && self.rumors.flow.own.is_due {
            self.members.bridges(&self.cx);
        }
    }
}

/// The slots of the members to which this node has recently sent datagrams. Their addresses are looked up only when an
/// unreachable port is reported, not for every datagram.
#[derive(Debug)]
pub(crate) struct RecentReceivers([MemberSlot; RECENT]);

impl RecentReceivers {
    pub(crate) const fn new() -> Self {
        Self([MemberSlot::NONE; RECENT])
    }

    /// Notes that this node's `nth` datagram was sent to the member at a slot.
    pub(crate) const fn note(&mut self, nth: u64, slot: MemberSlot) {
        self.0[nth as usize % RECENT] = slot;
    }

    /// Returns the slots of the recent receivers, some of them more than once. A slot may be free by now, or hold
    /// another member.
    pub(crate) fn slots(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.0.iter().copied().filter(|slot| *slot != MemberSlot::NONE)
    }
}
