//! Writes a message as a datagram: the header, the message, further content that fits, and the checksum.

use crate::id::BootId;
use crate::membership::Zones;
use crate::membership::nonce::{self, Nonce};
use crate::node::Node;
use crate::node::Transmit;
use crate::node::context::Context;
use crate::node::members::{Members, SHOWS_STATE_VERSION};
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::seal::Key;
use crate::time::Instant;
use crate::wire::{Binding, Header, Kind, MIN_MAX_DATAGRAM, Writer};

impl Context {
    /// Whether the driver reports no congestion, and the hard limits on datagrams and bytes permit another datagram
    /// now. Messages for which [`Message::is_immediate`] returns `true` are sent even if this is not so.
    pub(super) fn has_budget(&self) -> bool {
        let now = self.now;
        !self.congested
            && self.budgets.bytes.covers(now, self.params.max_datagram as u32)
            && self.budgets.datagrams.covers(now, 1)
    }

    /// Counts one more datagram against the limit on datagrams. Returns `false` if [`Self::has_budget`] does not permit
    /// it.
    fn spend_on_datagram(&mut self) -> bool {
        let now = self.now;
        self.has_budget() && self.budgets.datagrams.spend(now, 1)
    }

    /// Adds a record to a datagram, and counts the record as sent if it fits.
    pub(super) fn put<T: zerocopy::IntoBytes + zerocopy::Immutable>(
        &mut self,
        writer: &mut Writer<'_>,
        kind: Kind,
        record: &T,
    ) {
        if writer.push(kind, record) {
            self.counters.sent_one(kind);
        }
    }
}

impl Members {
    /// Whether it is possible that a member does not know this node yet, so that datagrams to it must contain this
    /// node's whole boot id, and pings also its profile. This is so if the member has asked who this node is. It is
    /// also so if this node has joined only recently, and the member has not acked a ping yet.
    fn may_be_unknown_to(&self, now: Instant, slot: u32) -> bool {
        let member = self.table.get(slot);
        member.needs_introduction() || now < self.join.known_from && !member.has_acked
    }

    /// Returns the receiver's slot in the member table, and its boot id. The slot is `None` if the receiver is no
    /// member, has restarted or is no longer in the table. The boot id is `None` if it is not known.
    pub(super) fn resolve(&self, receiver: Receiver) -> (Option<u32>, Option<BootId>) {
        match receiver {
            Receiver::Member(slot, boot) => {
                (Some(slot).filter(|slot| self.table.at(*slot).is_some_and(|m| m.boot == boot)), Some(boot))
            }
            Receiver::Stranger(boot) => (None, boot),
        }
    }
}

impl Node {
    /// Writes a message as a datagram. Returns `None` if the message has become useless or empty, or if a rate limit
    /// forbids it. Content that a rate limit holds back is sent later or requested again.
    pub(super) fn write_datagram(&mut self, outgoing: &Outgoing, buf: &mut [u8]) -> Option<Transmit> {
        let message = outgoing.message;
        if self.is_useless(message) {
            return None;
        }
        if message != (Message::Gossip { continues: true }) {
            // A burst is one datagram, or several in succession to the same peer that do not repeat each other's
            // content. This datagram begins a burst, so forget the content of the last one. Do this even if a budget
            // does not permit the datagram: the next one may continue the burst.
            self.members.gossip.begin_burst();
            self.rumors.begin_rumor_burst();
            self.states.begin_state_burst();
        }
        let (slot, boot) = self.members.resolve(outgoing.receiver);
        if !self.is_permitted(message, slot) {
            self.cx.counters.budget_held += 1;
            self.members.withdraw_padded_ping(outgoing);
            return None;
        }
        let event_loop = match message {
            Message::Rumors => self.rumors.receiving_loop(),
            _ => 0,
        };
        let unknown = slot.is_none_or(|slot| self.members.may_be_unknown_to(self.cx.now, slot));
        let counter = self.cx.next_packet_counter();
        let header = self.header(message, unknown, boot, counter);
        let room = self.members.datagram_room(&self.cx, slot, message);
        let mut writer = Writer::sealed_by(self.cx.key_for(message).map(Key::id), buf, room, &header)?;
        if event_loop > 0 {
            writer.set_event_loop(event_loop);
        }
        self.write_message(outgoing, message, unknown, &mut writer);
        // Only the first event loop of the receiver handles updates.
        if let Some(slot) = slot.filter(|_| message.carries_updates() && event_loop == 0) {
            self.fill(&mut writer, slot, message);
        }
        if let Some(slot) = slot.filter(|_| writer.needed() > room) {
            self.members.request_longer_datagrams(&mut self.cx, slot, writer.needed());
        }
        if writer.is_empty() {
            return None;
        }
        self.cx.me.counter = counter;
        let counter_high = (counter >> 32) as u32;
        let binding = Binding { cluster: self.cx.me.cluster, sender: self.cx.me.boot, receiver: boot, counter_high };
        let len = match self.cx.key_for(message) {
            Some(key) => writer.seal(&binding, key),
            None => writer.finish(&binding),
        };
        self.note_sent(message, slot, (len, room));
        Some(Transmit { to: outgoing.to, len })
    }

    /// Whether the rate limits permit a message now. `slot` is the receiver, if it is a member. Probes and their answers
    /// are always permitted.
    fn is_permitted(&mut self, message: Message, slot: Option<u32>) -> bool {
        if message.is_immediate() {
            return true;
        }
        let (now, zones) = (self.cx.now, &self.members.zones);
        let may_send = if message.can_wait() { Zones::is_idle } else { Zones::has_budget };
        !slot.is_some_and(|slot| zones.is_far(slot) && !may_send(zones, now, slot)) && self.cx.spend_on_datagram()
    }

    /// Returns the header of the next datagram, which has the packet counter `counter`. `boot` is the boot id of the
    /// receiver, if it is known. `unknown` is set if the receiver may not know this node.
    fn header(&self, message: Message, unknown: bool, boot: Option<BootId>, counter: u64) -> Header {
        let (membership, state) = self.cx.division.fingerprints((self.members.fingerprint.root(), self.states.root()));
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

    /// Whether the header must not have 0 as its state, which tells a joining node that there is nothing to copy. The
    /// fingerprint alone may be 0 although there are entries, since it does not include young ones.
    fn shows_state(&self, message: Message) -> bool {
        matches!(message, Message::Pages { .. })
            && self.states.store.len() > 0
            && self.cx.params.newest_protocol >= SHOWS_STATE_VERSION
    }

    /// Counts a datagram of `len` bytes against the budgets, after it was written for the member at `slot`. `room` is
    /// the length that the path to the receiver permits.
    fn note_sent(&mut self, message: Message, slot: Option<u32>, (len, room): (usize, usize)) {
        let (now, is_immediate) = (self.cx.now, message.is_immediate());
        debug_assert!(len <= room, "no datagram is longer than the path permits");
        debug_assert!(!is_immediate || len <= MIN_MAX_DATAGRAM, "probes fit every path");
        debug_assert!(!matches!(message, Message::PaddedPing { .. }) || len == room, "its ack proves a length");
        if !is_immediate {
            self.cx.budgets.bytes.take(now, len as u32);
        }
        self.cx.counters.datagrams_sent += 1;
        self.cx.counters.bytes_sent += len as u64;
        self.stays_whole = message.stays_whole();
        if let Some(slot) = slot {
            self.recent_receivers.note(self.cx.me.counter, slot);
            if self.members.zones.is_any_known() {
                self.members.zones.note_sent(now, slot, len, !is_immediate);
            }
            self.members.note_fill(&mut self.cx, slot, message, (len, room));
        }
    }

    /// Whether a message has become useless while it waited. A ping is useless when its probe is over. A datagram that
    /// continues a burst is useless when the datagrams before it contained everything.
    fn is_useless(&self, message: Message) -> bool {
        if let Message::Gossip { continues } = message {
            let has_more =
                self.members.gossip.has_more() || self.rumors.has_more_rumors() || self.states.has_more_state(&self.cx);
            return continues && !has_more;
        }
        if let Message::Ping { nonce } | Message::PingRequest { nonce, .. } = message {
            return match nonce::decode(nonce) {
                Nonce::Probe(index, step) => self.members.probes.nonce(index, step) != Some(nonce),
                Nonce::Relay(index) => !self.members.relays.has_nonce(index, nonce),
                Nonce::SelfPing(_) | Nonce::PaddedPing(_) => false,
            };
        }
        false
    }
}
