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

use crate::context::{Context, Sender};
use crate::members::table::Table;
use crate::members::zones::Topology;
use crate::seal::{KeyId, Sealing};
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::{Cookie, Hello, SeedStatus, State};

/// The minimum time between two challenges about the present key to members that are up, or to lost peers.
const ASK_EVERY: Span = Span::secs(1);
/// How long this node stops asking non-members whether they accept its key, once one has done so. The question
/// replaces the answer to a hello, and so delays a join.
const STRANGERS_SPARED_FOR: Span = Span::secs(60);
/// The number of members whose keys a node remembers after it has switched to another member's key.
const HEARD_MAX: usize = 16;

/// A node that is asked whether it accepts this node's key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub id: NodeId,
    pub addr: SocketAddr,
}

/// Another key of this node, and the address to challenge with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Trial {
    pub key: KeyId,
    pub to: SocketAddr,
}

/// A challenge that asks whether a peer accepts this node's key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyQuestion {
    pub to: SocketAddr,
    /// Whether the datagram that has caused the question must get no other answer.
    pub is_only_answer: bool,
}

/// The answer to a [`Trial`].
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyAnswer<'a> {
    pub sender: &'a Sender,
    /// The key with which the answer is sealed.
    pub key: KeyId,
    pub cookie: &'a Cookie,
    /// Whether the sender is neither a seed, nor has the name of a current or former member.
    pub is_unrelated: bool,
}

/// The state of the search for a key that the other members accept.
#[derive(Debug, Default)]
pub(super) struct KeyChoice {
    /// The key that this node has switched to in place of the configured one, because the other members use it.
    adopted: Option<KeyId>,
    /// A bitmap of the *retired* key ids: keys that this node has stopped sealing with, or has removed.
    retired: [u64; 4],
    /// The key that this node encrypted with before it last switched to another member's key.
    former: Option<KeyId>,
    /// The members most recently heard since this node switched keys, each with its key, oldest first.
    heard: ArrayVec<(NodeId, Option<KeyId>), HEARD_MAX>,
    /// The last peer that was asked whether it accepts this node's key, until it has accepted it.
    asked: Option<Peer>,
    /// When a peer was last asked whether it accepts this node's key.
    asked_at: Option<Instant>,
    /// When that was last a peer with which this node has no working exchange: a silent member, or a stranger.
    lost_asked_at: Option<Instant>,
    /// The last member of another side that has greeted this node as its seed, with another key.
    seeker: Option<NodeId>,
    /// When a non-member has last accepted this node's key.
    stranger_accepted_at: Option<Instant>,
    /// The key to try in the next probe interval, and the address to challenge with it.
    untried: Option<Trial>,
    /// The last key that was tried, and the address that was challenged.
    tried: Option<Trial>,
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
    pub(super) fn try_ask(&mut self, now: Instant, peer: Peer, is_lost: bool) -> bool {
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
        self.asked.take_if(|peer| peer.id == sender.id);
        self.untried.take_if(|trial| trial.to == sender.addr);
        self.tried.take_if(|trial| trial.to == sender.addr);
    }

    /// Whether this node switched from `key` to `present`, although more reachable members still encrypt with `key`.
    fn was_mistaken(&self, topology: Topology<'_>, key: KeyId, present: Option<KeyId>) -> bool {
        let is_up = |id: NodeId| topology.table.find(id).is_some_and(|slot| topology.is_reachable(slot));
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

    /// Returns the key that this node has switched to in place of the configured one.
    pub(super) const fn adopted(&self) -> Option<KeyId> {
        self.adopted
    }

    /// Takes over a choice that an earlier instance or another event loop has made.
    pub(super) const fn follow(&mut self, adopted: Option<KeyId>) {
        self.adopted = adopted;
    }

    /// Whether the peer `id` was asked if it accepts this node's key, and has not accepted it. A whois then means no.
    pub(super) fn is_asking(&self, id: NodeId) -> bool {
        self.asked.is_some_and(|peer| peer.id == id)
    }

    /// Handles an authentic datagram with another key. Returns the question whether its sender accepts this node's key,
    /// as it does during an orderly key rotation. `hello` is the first section of the datagram, if that is one.
    pub(super) fn on_other_key(
        &mut self,
        cx: &Context,
        topology: Topology<'_>,
        sender: &Sender,
        key: KeyId,
        hello: Option<Hello>,
    ) -> Option<KeyQuestion> {
        let (now, table) = (cx.now(), topology.table);
        // A joining node sends hellos anyway.
        if !chooses_key(cx) || cx.phase() != Phase::Joined {
            return None;
        }
        if may_follow_joiner(cx, topology, sender) && !self.is_retired(key) {
            self.untried = Some(Trial { key, to: sender.addr });
        }
        let greeting = hello.filter(|hello| hello.joined);
        let is_spared = self.stranger_accepted_at.is_some_and(|at| now.since(at) < STRANGERS_SPARED_FOR);
        let question = match table.find_other(sender.id) {
            Some(slot) => KeyQuestion { to: table.addr(slot), is_only_answer: false },
            // A node that has restarted without seeds knows its former cluster only by the hellos of the members.
            None if greeting.is_some() && !is_spared => KeyQuestion { to: sender.addr, is_only_answer: true },
            None => return None,
        };
        let is_lost = sender.slot.is_none_or(|slot| table.get(slot).state != State::Alive);
        let is_asked = self.try_ask(now, Peer { id: sender.id, addr: question.to }, is_lost);
        if is_asked && greeting.is_some_and(|hello| !hello.is_search()) {
            self.seeker = Some(sender.id);
        }
        is_asked.then_some(question)
    }

    /// Notes that a peer accepts the datagrams of this node as they are sealed now.
    pub(super) fn on_present_key_accepted(&mut self, now: Instant, sender: &Sender) {
        self.note_accepted(sender);
        if sender.slot.is_none() {
            self.stranger_accepted_at = Some(now);
        }
    }

    /// Notes the key in the unauthenticated header of a whois, which may refuse a challenge or a hello of this node.
    /// `is_awaited` says whether a hello to the sender's address is unanswered. Returns whether to try the key at once.
    pub(super) fn on_refusal(&mut self, cx: &Context, table: &Table, from: Peer, key: KeyId, is_awaited: bool) -> bool {
        let now = cx.now();
        let to = match self.asked.zip(self.asked_at) {
            Some(_) | None if !chooses_key(cx) => return false,
            Some((peer, at)) if peer.id == from.id && now.since(at) <= ASK_EVERY * 2 => peer.addr,
            Some(_) | None if is_awaited => from.addr,
            Some(_) | None => return false,
        };
        self.untried = Some(Trial { key, to });
        // A node that was cut off probes rarely. So challenge a member at once, unless a key was just tried.
        let is_member = table.find(from.id).is_some_and(|slot| table.addr(slot) == to);
        is_member && self.tried_at.is_none_or(|at| now.since(at) >= ASK_EVERY)
    }

    /// Returns the key that is to be tried now, if there is one.
    pub(super) fn begin_trial(&mut self, now: Instant) -> Option<Trial> {
        let trial = self.untried.take()?;
        (self.tried, self.tried_at) = (Some(trial), Some(now));
        Some(trial)
    }

    /// Whether to switch from the key `present` to `key`, because a node has answered a challenge with it.
    ///
    /// A member that lacks the new key must not make the others return to the old one. So a retired key is adopted only
    /// to revert a mistaken adoption, or from a larger partition that does not count this node as up.
    pub(super) fn may_adopt(
        &self,
        cx: &Context,
        topology: Topology<'_>,
        answer: &KeyAnswer<'_>,
        present: Option<KeyId>,
    ) -> bool {
        let KeyAnswer { sender, key, cookie, is_unrelated } = *answer;
        let is_witness = cookie.status != SeedStatus::Joining || may_follow_joiner(cx, topology, sender);
        let was_tried = self.tried.is_some_and(|trial| trial.key == key);
        if !chooses_key(cx) || !was_tried || present == Some(key) || !is_witness {
            return false;
        }
        // A node that has never been a member has missed no key change: it is misconfigured, which a notice reports.
        // And an unknown node at a lost member's address may belong to another cluster with the same keys. A side that
        // has this node as its seed does not, but it changes the key of no larger side.
        let is_other_side = self.seeker == Some(sender.id) && cookie.members >= topology.roster.up_count();
        let may_be_other_cluster = is_unrelated && !is_other_side;
        if cookie.held.is_none() && (cx.phase() == Phase::Joining || may_be_other_cluster) {
            return false;
        }
        let is_outnumbered =
            cookie.members > topology.roster.up_count() && !cookie.held.is_some_and(|held| held.state.is_up());
        !self.is_retired(key) || is_outnumbered || self.was_mistaken(topology, key, present)
    }

    /// Whether an answer whose key this member does not adopt comes from a member of its cluster that refuses `present`.
    pub(super) fn stays_apart(&self, cx: &Context, answer: &KeyAnswer<'_>, present: Option<KeyId>) -> bool {
        let KeyAnswer { sender, key, cookie, is_unrelated } = *answer;
        let is_related = !is_unrelated || cookie.held.is_some() || self.seeker == Some(sender.id);
        let was_tried = self.tried.is_some_and(|trial| trial.key == key) && present != Some(key);
        cx.phase() == Phase::Joined && cookie.status != SeedStatus::Joining && is_related && was_tried
    }

    /// Switches from the key `present` to the key of an answer, and retires the former.
    pub(super) fn adopt(&mut self, answer: &KeyAnswer<'_>, present: Option<KeyId>, configured: Option<KeyId>) {
        debug_assert_ne!(present, Some(answer.key), "only another key is adopted");
        self.former = present;
        self.heard.clear();
        self.note_heard(answer.sender.id, Some(answer.key));
        if let Some(present) = present {
            self.set_retired(present, true);
        }
        self.adopted = (configured != Some(answer.key)).then_some(answer.key);
    }
}

/// Whether this event loop chooses the key: it is the first loop, and the node is joining or a member.
fn chooses_key(cx: &Context) -> bool {
    matches!(cx.phase(), Phase::Joining | Phase::Joined) && !cx.division.only_rumors
}

/// Whether this node may switch to the key of a joining node: only if this node is the last member up, and the joiner
/// is a restarted member. Then no other member could report a key change, or be locked out by the switch.
fn may_follow_joiner(cx: &Context, topology: Topology<'_>, sender: &Sender) -> bool {
    let has_restarted = sender.slot.is_none() && topology.table.find_other(sender.id).is_some();
    cx.phase() == Phase::Joined && topology.roster.up_count() == 1 && has_restarted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, cookie, id};

    fn key(id: u8) -> KeyId {
        KeyId::new(id).expect("an id")
    }

    #[test]
    fn lost_peers_are_asked_in_turns_of_their_own() {
        let (mut choice, peer) = (KeyChoice::default(), Peer { id: id(1), addr: addr(1) });
        let turns =
            [(0, false, true), (999, false, false), (999, true, true), (1_998, true, false), (1_999, false, true)];
        for (ms, is_lost, is_asked) in turns {
            assert_eq!(choice.try_ask(at(ms), peer, is_lost), is_asked, "at {ms} ms");
        }
    }

    #[test]
    fn a_key_is_adopted_only_from_a_witness() {
        let (fx, alone) = (Fixture::new(Phase::Joined, 2), cookie(0, SeedStatus::Joined));
        let cases = [
            (2, alone, false, false, true, "a member has answered with the key that was tried"),
            (3, alone, false, false, false, "the key was not tried"),
            (2, cookie(0, SeedStatus::Joining), false, false, false, "a joiner has seen no change of keys"),
            (2, alone, true, false, false, "the sender may belong to another cluster"),
            (2, Cookie { members: 3, ..alone }, false, true, false, "the key is retired"),
            (2, Cookie { members: 4, ..alone }, false, true, true, "a larger partition uses the retired key"),
        ];
        for (answered, cookie, is_unrelated, is_retired, adopts, why) in cases {
            let mut choice = KeyChoice::default();
            choice.set_retired(key(2), is_retired);
            assert!(choice.on_refusal(&fx.cx, &fx.table, Peer { id: id(1), addr: addr(1) }, key(2), true));
            assert_eq!(choice.begin_trial(at(0)), Some(Trial { key: key(2), to: addr(1) }));
            let answer = KeyAnswer { sender: &fx.sender(1), key: key(answered), cookie: &cookie, is_unrelated };
            assert_eq!(choice.may_adopt(&fx.cx, fx.topology(), &answer, Some(key(1))), adopts, "{why}");
        }
    }
}
