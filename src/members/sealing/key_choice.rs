//! Finds the key to seal with after this node has missed a change of keys, for example while it was cut off.
//!
//! Such a node opens the datagrams of the others, but they refuse its own. A member answers a hello that it cannot open
//! with a whois, whose header names the member's key. If this node has that key, it sends a challenge with it. Once the
//! answer proves that a running member seals with the key, this node adopts it, until it is given keys again.
//!
//! That member may itself be the one that has missed the change. So after an adoption, the node records which keys the
//! members use, and reverts if more of them seal with its former key.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::challenges::Purpose;
use crate::context::{Context, Sender};
use crate::events::Notice;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::seal::{KeyId, Sealing};
use crate::types::{DropReason, Instant, NodeId, Phase, Span};
use crate::wire::{Cookie, Datagram, Section, Sections, SeedStatus, State};

/// The minimum time between two [`Purpose::PresentKey`] challenges to members that are up, or to lost peers.
const ASK_EVERY: Span = Span::secs(1);
/// How long this node stops asking non-members whether they accept its key, once one has done so. The question
/// replaces the answer to a hello, and so delays a join.
const STRANGERS_SPARED_FOR: Span = Span::secs(60);
/// The number of members whose keys a node remembers after it has switched to another member's key.
const HEARD_MAX: usize = 16;

/// The state of the search for a key that the other members accept.
#[derive(Debug, Default)]
pub(super) struct KeyChoice {
    /// The key that this node has switched to in place of the configured one, because the other members use it.
    pub adopted: Option<KeyId>,
    /// A bitmap of the *retired* key ids: keys that this node has stopped sealing with, or has removed.
    retired: [u64; 4],
    /// The key that this node encrypted with before it last switched to another member's key.
    former: Option<KeyId>,
    /// The members most recently heard since this node switched keys, each with its key, oldest first.
    heard: ArrayVec<(NodeId, Option<KeyId>), HEARD_MAX>,
    /// The last peer that was asked whether it accepts this node's key, until it has accepted it.
    asked: Option<(NodeId, SocketAddr)>,
    /// When a peer was last asked whether it accepts this node's key.
    asked_at: Option<Instant>,
    /// When that was last a peer with which this node has no working exchange: a silent member, or a stranger.
    lost_asked_at: Option<Instant>,
    /// When a non-member has last accepted this node's key.
    stranger_accepted_at: Option<Instant>,
    /// The key to try in the next probe interval, and the address to challenge with it.
    untried: Option<(KeyId, SocketAddr)>,
    /// The last key that was tried, and the address that was challenged.
    tried: Option<(KeyId, SocketAddr)>,
    /// When a key was last tried.
    tried_at: Option<Instant>,
}

impl KeyChoice {
    pub(super) const fn is_retired(&self, key: KeyId) -> bool {
        self.retired[key.get() as usize / 64] >> (key.get() % 64) & 1 == 1
    }

    fn set_retired(&mut self, key: KeyId, is_retired: bool) {
        let (word, bit) = (&mut self.retired[usize::from(key.get() / 64)], 1 << (key.get() % 64));
        *word = if is_retired { *word | bit } else { *word & !bit };
    }

    /// Notes the key of an authentic datagram.
    pub(super) fn note_key(&mut self, sender: &Sender, key: Option<KeyId>) {
        if self.former.is_some() && sender.slot.is_some() {
            self.note_heard(sender.id, key);
        }
    }

    fn note_heard(&mut self, id: NodeId, key: Option<KeyId>) {
        self.heard.retain(|(other, _)| *other != id);
        if self.heard.is_full() {
            self.heard.remove(0);
        }
        self.heard.push((id, key));
    }

    /// Notes that a peer is asked whether it accepts this node's key. Returns `false` if it is too early for that.
    ///
    /// Members that are up may seal with another key for long, and cause a question at each opportunity. So lost peers
    /// have turns of their own.
    fn try_ask(&mut self, now: Instant, peer: (NodeId, SocketAddr), is_lost: bool) -> bool {
        let last = if is_lost { self.lost_asked_at } else { self.asked_at };
        if last.is_some_and(|at| now.since(at) < ASK_EVERY) {
            return false;
        }
        (self.asked, self.asked_at) = (Some(peer), Some(now));
        if is_lost {
            self.lost_asked_at = Some(now);
        }
        true
    }

    /// Cancels the key search for a peer that has accepted this node's key. An earlier whois from it then only meant
    /// that it did not know this node.
    pub(super) fn note_accepted(&mut self, sender: &Sender) {
        self.asked.take_if(|(id, _)| *id == sender.id);
        self.untried.take_if(|(_, to)| *to == sender.addr);
        self.tried.take_if(|(_, to)| *to == sender.addr);
    }

    /// Whether this node switched from `key` to `present`, although more reachable members still encrypt with `key`.
    fn was_mistaken(&self, members: &Members, key: KeyId, present: Option<KeyId>) -> bool {
        let is_up = |id: NodeId| members.table.find(id).is_some_and(|slot| members.is_reachable(slot));
        let count = |key: Option<KeyId>| self.heard.iter().filter(|(id, used)| *used == key && is_up(*id)).count();
        self.former == Some(key) && count(Some(key)) > count(present)
    }

    /// Updates the retired keys for new settings, and resets the search. A non-member retires no key, because it may
    /// only be trying its keys in turn.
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
        *self = Self { retired: self.retired, ..Self::default() };
    }
}

impl Members {
    /// Whether the peer `id` was asked if it accepts this node's key, and has not accepted it. A whois then means no.
    pub(in crate::members) fn is_asking_about_key(&self, id: NodeId) -> bool {
        self.sealer.as_ref().and_then(|sealer| sealer.choice.asked).is_some_and(|(asked, _)| asked == id)
    }

    /// Asks a silent member whether it accepts this node's key. It may have restarted with another key, and would then
    /// never send first.
    pub(in crate::members) fn ask_about_key(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        let Some(sealer) = self.sealer.as_mut().filter(|sealer| sealer.settings.keys().ids().count() > 1) else {
            return;
        };
        if sealer.choice.try_ask(cx.now(), (id, addr), true) {
            self.challenge(cx, addr, Purpose::PresentKey, None);
        }
    }

    /// Returns the key that this node has switched to in place of the configured one, because other members use it.
    pub(crate) fn adopted_key(&self) -> Option<KeyId> {
        self.sealer.as_ref().and_then(|sealer| sealer.choice.adopted)
    }

    /// Seals with the key that the first event loop has adopted.
    #[cfg(any(feature = "net", feature = "sim"))]
    pub(crate) fn follow_key(&mut self, adopted: Option<KeyId>) {
        if let Some(sealer) = &mut self.sealer {
            sealer.choice.adopted = adopted;
        }
    }

    /// Whether this event loop chooses the key: it is the first loop, and the node is joining or a member.
    fn chooses_key(&self, cx: &Context) -> bool {
        matches!(cx.phase(), Phase::Joining | Phase::Joined) && !cx.division.only_rumors
    }

    /// Whether this node may switch to the key of a joining node: only if this node is the last member up, and the
    /// joiner is a restarted member. Then no other member could report a key change, or be locked out by the switch.
    fn may_follow_joiner(&self, cx: &Context, sender: &Sender) -> bool {
        let has_restarted = |slot| slot != LOCAL_SLOT && sender.slot.is_none();
        cx.phase() == Phase::Joined
            && self.roster.up_count() == 1
            && self.table.find(sender.id).is_some_and(has_restarted)
    }

    /// Handles an authentic datagram with another key: asks its sender whether it accepts this node's key, as it does
    /// during an orderly key rotation. Returns an error if the datagram must get no other answer.
    pub(super) fn on_other_key(
        &mut self,
        cx: &mut Context,
        sender: &Sender,
        key: Option<KeyId>,
        sections: Sections<'_>,
    ) -> Result<(), DropReason> {
        let follows = self.may_follow_joiner(cx, sender);
        // A joining node sends hellos anyway.
        let (now, chooses) = (cx.now(), self.chooses_key(cx) && cx.phase() == Phase::Joined);
        let Some(sealer) = self.sealer.as_mut().filter(|_| chooses) else { return Ok(()) };
        let choice = &mut sealer.choice;
        if let Some(key) = key.filter(|key| follows && !choice.is_retired(*key)) {
            choice.untried = Some((key, sender.addr));
        }
        // A node that has restarted without seeds knows its former cluster only by the hellos of the members.
        let is_greeting = matches!(sections.into_iter().next(), Some(Section::Hello(raw)) if raw.get().joined);
        let is_spared = choice.stranger_accepted_at.is_some_and(|at| now.since(at) < STRANGERS_SPARED_FOR);
        let (to, outcome) = match self.table.find_other(sender.id) {
            Some(slot) => (self.table.addr(slot), Ok(())),
            None if is_greeting && !is_spared => (sender.addr, Err(DropReason::UnknownSender)),
            None => return Ok(()),
        };
        let is_lost = sender.slot.is_none_or(|slot| self.table.get(slot).state != State::Alive);
        if !choice.try_ask(now, (sender.id, to), is_lost) {
            return Ok(());
        }
        self.challenge(cx, to, Purpose::PresentKey, None);
        outcome
    }

    /// Notes that a peer accepts the datagrams of this node as they are sealed now.
    pub(super) fn on_present_key_accepted(&mut self, cx: &Context, sender: &Sender) {
        let Some(sealer) = &mut self.sealer else { return };
        sealer.choice.note_accepted(sender);
        if sender.slot.is_none() {
            sealer.choice.stranger_accepted_at = Some(cx.now());
        }
    }

    /// Notes the key in the header of a whois that may refuse a hello of this node. The header is not authenticated.
    pub(crate) fn on_hello_refused(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let (now, chooses) = (cx.now(), self.chooses_key(cx));
        let is_awaited = self.awaits_cookie_from(from);
        let (Some(key), Some(sealer), true) = (datagram.sealed_by(), &mut self.sealer, chooses) else { return };
        let to = match sealer.choice.asked.zip(sealer.choice.asked_at) {
            Some(((id, to), at)) if id == datagram.header.sender && now.since(at) <= ASK_EVERY * 2 => to,
            Some(_) | None if is_awaited => from,
            Some(_) | None => return,
        };
        sealer.choice.untried = Some((key, to));
        // A node that was cut off probes rarely. So challenge a member at once, unless a key was just tried.
        let table = &self.table;
        let is_member = table.find(datagram.header.sender).is_some_and(|slot| table.addr(slot) == to);
        if is_member && sealer.choice.tried_at.is_none_or(|at| now.since(at) >= ASK_EVERY) {
            self.try_other_key(cx);
        }
    }

    /// Tests the key named by the peer that last refused this node's key. Runs once per probe interval and round of
    /// hellos, so forged refusals cause little traffic.
    pub(crate) fn try_other_key(&mut self, cx: &mut Context) {
        let Some(sealer) = &mut self.sealer else { return };
        if let Some((key, to)) = sealer.choice.untried.take() {
            (sealer.choice.tried, sealer.choice.tried_at) = (Some((key, to)), Some(cx.now()));
            self.challenge(cx, to, Purpose::OtherKey, Some(key));
        }
    }

    /// Adopts the key that was tried, because a member has answered with it.
    ///
    /// A member that lacks the new key must not make the others return to the old one. So a retired key is adopted only
    /// to revert a mistaken adoption, or from a larger partition that does not count this node as up.
    pub(super) fn on_other_key_accepted(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        sender: &Sender,
        cookie: &Cookie,
    ) {
        let (present, chooses) = (self.sender_key_id(), self.chooses_key(cx));
        let is_witness = cookie.status != SeedStatus::Joining || self.may_follow_joiner(cx, sender);
        let (Some(key), Some(sealer)) = (datagram.sealed_by(), &self.sealer) else { return };
        let was_tried = sealer.choice.tried.is_some_and(|(tried, _)| tried == key);
        if !chooses || !was_tried || present == Some(key) || !is_witness {
            return;
        }
        // A node that has never been a member has missed no key change: it is misconfigured, which a notice reports.
        // And an unknown node at a lost member's address may belong to another cluster with the same keys.
        if cookie.held.is_none() && (cx.phase() == Phase::Joining || self.is_unrelated(sender)) {
            return;
        }
        let is_outnumbered =
            cookie.members > self.roster.up_count() && !cookie.held.is_some_and(|held| held.state.is_up());
        if sealer.choice.is_retired(key) && !is_outnumbered && !sealer.choice.was_mistaken(self, key, present) {
            return;
        }
        let Some(sealer) = &mut self.sealer else { return };
        sealer.choice.former = present;
        sealer.choice.heard.clear();
        sealer.choice.note_heard(sender.id, Some(key));
        if let Some(present) = present {
            sealer.choice.set_retired(present, true);
        }
        let is_configured = sealer.settings.sender_key().is_some_and(|configured| configured.id() == key);
        sealer.choice.adopted = (!is_configured).then_some(key);
        cx.notify(Notice::KeyAdopted { at: sender.addr, key });
        self.repeat_hello(cx, sender.addr);
        if let Some(slot) = sender.slot {
            self.probe(cx, slot);
        }
    }

    /// Whether this node has switched to another member's key, and the datagram uses a different key. This node then
    /// refuses challenges with the datagram's key. So a whole group that missed a key change follows the first of its
    /// members that switches.
    pub(super) fn knows_key_is_refused(&self, datagram: &Datagram<'_>) -> bool {
        self.adopted_key().is_some_and(|key| Some(key) != datagram.sealed_by())
    }
}
