//! Finds the key to seal with after this node has missed a change of keys, for example while it was cut off.
//!
//! Such a node opens the datagrams of the others, but they refuse its own. A member answers a hello that it cannot open
//! with a whois, whose header names the member's key. If this node has that key, it sends a challenge with it. Once the
//! answer proves that a running member seals with the key, this node adopts it, until it is given keys again.

use core::net::SocketAddr;

use crate::id::NodeId;
use crate::node::receive::Sender;
use crate::node::sealing::challenges::Purpose;
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::seal::{KeyId, Sealing};
use crate::time::{Instant, Span};
use crate::wire::{Cookie, Datagram, SeedStatus};

/// While peers seal with another key than this node, it asks one of them so often whether it accepts this node's key.
const ASK_EVERY: Span = Span::secs(1);

/// The state of the search for a key that the other members accept.
#[derive(Debug, Default)]
pub(super) struct KeyChoice {
    /// The key that this node seals with, if its settings say otherwise.
    pub adopted: Option<KeyId>,
    /// One bit for the id of each key that this node has stopped sealing with, or has removed.
    retired: [u64; 4],
    /// The last peer that was asked whether it accepts this node's key, and when.
    asked: Option<(NodeId, SocketAddr, Instant)>,
    /// The last key that was tried, and when.
    tried: Option<(KeyId, Instant)>,
}

impl KeyChoice {
    pub(super) const fn is_retired(&self, key: KeyId) -> bool {
        self.retired[key.get() as usize / 64] >> (key.get() % 64) & 1 == 1
    }

    fn set_retired(&mut self, key: KeyId, is_retired: bool) {
        let (word, bit) = (&mut self.retired[usize::from(key.get() / 64)], 1 << (key.get() % 64));
        *word = if is_retired { *word | bit } else { *word & !bit };
    }

    /// Notes that the settings change. A node that is no member yet may only be trying its keys in turn.
    pub(super) fn on_settings(&mut self, old: &Sealing, new: &Sealing, is_member: bool) {
        for id in old.keys().ids().filter(|id| new.keys().get(*id).is_none()) {
            self.set_retired(id, is_member);
        }
        for id in new.keys().ids().filter(|id| old.keys().get(*id).is_none()) {
            self.set_retired(id, false);
        }
        if let Some(key) = old.sender_key() {
            self.set_retired(key.id(), is_member);
        }
        if let Some(key) = new.sender_key() {
            self.set_retired(key.id(), false);
        }
        (self.adopted, self.tried) = (None, None);
    }
}

impl Node {
    /// Whether this event loop chooses the key now.
    fn chooses_key(&self) -> bool {
        self.cx.phase == Phase::Joined && !self.cx.division.only_rumors
    }

    /// Asks the sender of an authentic datagram with another key whether it accepts this node's key. It does during an
    /// orderly change of keys.
    #[cold]
    pub(super) fn on_other_key(&mut self, datagram: &Datagram<'_>, sender: &Sender) {
        let now = self.cx.now;
        let is_due = |choice: &KeyChoice| choice.asked.is_none_or(|(_, _, at)| now.since(at) >= ASK_EVERY);
        if !self.chooses_key() || !self.cx.sealer.as_ref().is_some_and(|sealer| is_due(&sealer.choice)) {
            return;
        }
        let (Some(to), Some(sealer)) = (self.address_to_challenge(datagram, sender), &mut self.cx.sealer) else {
            return;
        };
        sealer.choice.asked = Some((sender.id, to, now));
        self.cx.challenge(to, Purpose::PresentKey, None);
    }

    /// Tries the key of a whois, if the whois may answer a hello of this node. Only its header is known, so it may be
    /// forged.
    #[cold]
    pub(super) fn on_hello_refused(&mut self, from: SocketAddr, datagram: &Datagram<'_>) {
        let (now, pause, chooses) = (self.cx.now, self.cx.params.hello_interval, self.chooses_key());
        let (Some(key), Some(sealer)) = (datagram.sealed_by(), &mut self.cx.sealer) else { return };
        let choice = &mut sealer.choice;
        if !chooses || choice.tried.is_some_and(|(_, at)| now.since(at) < pause) {
            return;
        }
        let to = match choice.asked {
            Some((id, to, at)) if id == datagram.header.sender && now.since(at) <= ASK_EVERY * 2 => to,
            Some(_) | None if self.members.awaits_cookie_from(from) => from,
            Some(_) | None => return,
        };
        choice.tried = Some((key, now));
        self.cx.challenge(to, Purpose::OtherKey, Some(key));
    }

    /// Adopts the key that was tried, because a member has answered with it.
    ///
    /// A member that lacks the new key must not make the others return to the old one. So a retired key is adopted only
    /// from a larger part of the cluster, which does not count this node as up.
    pub(super) fn on_other_key_accepted(&mut self, datagram: &Datagram<'_>, sender: &Sender, cookie: &Cookie) {
        let (present, chooses) = (self.cx.sender_key_id(), self.chooses_key());
        let (Some(key), Some(sealer)) = (datagram.sealed_by(), &mut self.cx.sealer) else { return };
        let was_tried = sealer.choice.tried.is_some_and(|(tried, _)| tried == key);
        if !chooses || !was_tried || present == Some(key) || cookie.status == SeedStatus::Joining {
            return;
        }
        let is_outnumbered =
            cookie.members > self.members.up_count() && !cookie.held.is_some_and(|held| held.state.is_up());
        if sealer.choice.is_retired(key) && !is_outnumbered {
            return;
        }
        if let Some(present) = present {
            sealer.choice.set_retired(present, true);
        }
        let is_configured = sealer.settings.sender_key().is_some_and(|configured| configured.id() == key);
        sealer.choice.adopted = (!is_configured).then_some(key);
        self.cx.notify(Notice::KeyAdopted { at: sender.addr, key });
        self.repeat_hello(sender.addr);
        if let Some(slot) = sender.slot {
            self.members.probe(&mut self.cx, slot);
        }
    }

    /// Whether this node has adopted another key than that of a datagram. It then refuses a challenge about this key,
    /// as the member did from which it has learned. So a whole group that was cut off follows its first member.
    pub(super) fn knows_key_is_refused(&self, datagram: &Datagram<'_>) -> bool {
        self.adopted_key().is_some_and(|key| Some(key) != datagram.sealed_by())
    }

    /// Returns the key with which this node seals although its [`Sealing`] names another one, or none.
    ///
    /// A member that has missed a change of keys finds that the others refuse its datagrams. If it has the key with
    /// which they seal, it adopts that key, and reports [`Notice::KeyAdopted`]. The next [`Node::set_sealing`] ends this.
    #[must_use]
    pub fn adopted_key(&self) -> Option<KeyId> {
        self.cx.sealer.as_ref().and_then(|sealer| sealer.choice.adopted)
    }

    /// Makes a rumor loop seal with the key that the first event loop has adopted.
    #[cfg(feature = "net")]
    pub(crate) fn follow_key(&mut self, adopted: Option<KeyId>) {
        if let Some(sealer) = &mut self.cx.sealer {
            sealer.choice.adopted = adopted;
        }
    }
}
