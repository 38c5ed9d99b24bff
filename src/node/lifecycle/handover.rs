//! Makes sure that another member holds the replicated state before this node stops, so that no key is lost.
//!
//! The node sends hellos to its seeds and to recently departed members, which may have restarted and founded an empty
//! cluster. It then compares its state with those that answer, or else with any member. `rumor_handover.rs` does the
//! same for rumors.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, MemberSlot};
use crate::context::Timer;
use crate::members::join::targets::TargetKind;
use crate::node::Node;
use crate::state::join::peer_check::Scope;
use crate::types::{BootId, Instant, Phase, Span};
use crate::wire::SeedStatus;

/// The maximum number of members that have to confirm that they hold the state.
const HOLDERS_MAX: usize = 3;

/// The status of a handover, see [`Node::hand_over`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Handover {
    /// The handover is in progress.
    Running,
    /// Another member holds all keys that this node holds, or this node holds none that would outlive their owners.
    /// The rumors of this node are sent.
    Done,
    /// No other member has confirmed in time that it holds the keys, or [rumors are unsent](Node::unsent_rumors). They
    /// may be lost when this node stops.
    Failed,
}

/// The progress of the last handover: the check that another member holds this node's keys before it stops.
#[derive(Debug)]
pub(crate) struct Handing {
    status: Handover,
    began_at: Instant,
    until: Instant,
    /// The last sign of progress: an answer of the member being checked, or of a node that is merging with this
    /// cluster.
    heard_at: Instant,
    /// The instances that have confirmed that they hold the state.
    holders: ArrayVec<BootId, HOLDERS_MAX>,
    /// The number of writes that this node had made when the handover began.
    written: u64,
}

/// A summary of the answers to the hellos with which a stopping node looks for members that hold its keys.
#[derive(Default)]
struct Answers {
    /// The slot of a member that has answered, but has not confirmed yet that it holds the state.
    unchecked: Option<MemberSlot>,
    /// Whether a node has answered as a member, although it is not up in this node's table yet.
    is_merging: bool,
    /// Whether a node has answered that it is still joining.
    is_joining: bool,
    /// Whether a seed has not answered.
    has_silent_seed: bool,
    /// Whether any address has not answered.
    has_silent: bool,
}

impl Node {
    /// Begins to make sure that other members hold all keys that this node holds, and the rumors that it has published.
    /// Call this before [`Input::Leave`], or before the node ends without leaving, and drive the node while
    /// [`Node::handover`] returns [`Handover::Running`]. That takes at most the time `within`. The node stays a member.
    ///
    /// Shared and durable keys usually take two round trips, and at most two [`ack_ceiling`](crate::Config::ack_ceiling)s
    /// while nobody answers. Recent rumors take until they are sent and a member has confirmed them in a gossip round.
    /// With neither, the handover takes no time.
    ///
    /// [`Input::Leave`]: crate::Input::Leave
    pub fn hand_over(&mut self, now: Instant, within: Span) {
        self.set_now(now);
        // A joining node holds only copies of what members hold, and keys that are not durable end with their owners
        // anyway.
        let store = &self.states.store;
        let mut slots =
            core::iter::successors(store.first_held_from(EntrySlot::FIRST), |slot| store.first_held_from(slot.next()));
        let has_keys = self.cx.phase() == Phase::Joined && slots.any(|slot| !store.get(slot).is_ephemeral());
        let status = if has_keys { Handover::Running } else { Handover::Done };
        let (holders, written) = (ArrayVec::new(), self.cx.counters.state_written);
        self.handing = Some(Handing { status, began_at: now, until: now + within, heard_at: now, holders, written });
        if has_keys {
            self.states.end_peer_check();
            self.members.greet_all(&mut self.cx);
            self.on_state_check_timer();
        }
        self.begin_rumor_handover(within);
    }

    /// Returns the status of the last handover, or `None` if there was none.
    #[must_use]
    pub fn handover(&self) -> Option<Handover> {
        let status = match (self.key_handover()?, self.rumor_handover?.succeeded) {
            (Handover::Running, _) | (_, None) => Handover::Running,
            (keys, Some(true)) => keys,
            (_, Some(false)) => Handover::Failed,
        };
        // A node that has left runs no timers that could end the handover.
        let is_cut_short = status == Handover::Running && self.cx.phase() == Phase::Left;
        Some(if is_cut_short { Handover::Failed } else { status })
    }

    fn key_handover(&self) -> Option<Handover> {
        self.handing.as_ref().map(|handing| handing.status)
    }

    /// Whether another member has confirmed that it holds the state, and this node has written nothing since.
    pub(in crate::node) fn has_handed_over(&self) -> bool {
        let is_current =
            |handing: &Handing| !handing.holders.is_empty() && handing.written == self.cx.counters.state_written;
        self.key_handover() == Some(Handover::Done) && self.handing.as_ref().is_some_and(is_current)
    }

    /// Continues the search for a member that holds this node's keys at once, because a member has answered a hello.
    pub(super) fn hurry_handover(&mut self) {
        if self.key_handover() == Some(Handover::Running) && self.cx.phase() != Phase::Left {
            self.cx.arm(Timer::StateCheck, self.cx.now());
        }
    }

    /// Takes the next step of making sure that another member holds this node's keys. Returns whether this is still in
    /// progress.
    pub(super) fn continue_handover(&mut self) -> bool {
        let now = self.cx.now();
        let Some(mut handing) = self.handing.take_if(|handing| handing.status == Handover::Running) else {
            return false;
        };
        if let Some(holder) = self.states.take_agreed_peer() {
            let _has_enough = handing.holders.try_push(holder);
            handing.heard_at = now;
        }
        let goes_on = self.cx.phase() == Phase::Joined && now < handing.until && self.ask_for_holders(&mut handing);
        if goes_on {
            self.cx.arm(Timer::StateCheck, handing.until.min(now + self.cx.params.hello_interval / 2));
        } else {
            handing.status = if handing.holders.is_empty() { Handover::Failed } else { Handover::Done };
            self.states.end_peer_check();
        }
        self.handing = Some(handing);
        goes_on
    }

    /// Asks the next member whether it holds the state. Returns `false` if there is nothing left to wait for.
    fn ask_for_holders(&mut self, handing: &mut Handing) -> bool {
        let (now, prior, ceiling) = (self.cx.now(), self.cx.params.ack_prior, self.cx.params.ack_ceiling);
        let (answers, has_holder) = (self.answers_since(handing), !handing.holders.is_empty());
        handing.heard_at = handing.heard_at.max(self.states.peer_answered_at().unwrap_or(handing.began_at));
        if answers.is_merging {
            handing.heard_at = now;
        }
        if now.since(handing.heard_at) >= ceiling * 2 {
            return false;
        }
        let peer = match answers.unchecked {
            Some(_) if handing.holders.is_full() => None,
            None if !has_holder => self.states.peer_to_check(&mut self.cx, &self.members, prior),
            unchecked => unchecked,
        };
        if let Some(slot) = peer {
            self.states.check_peer(&mut self.cx, &self.members, slot, Scope::AlsoYoung);
            return true;
        }
        let waited = now.since(handing.began_at);
        if has_holder {
            answers.is_merging || answers.has_silent_seed && waited < prior
        } else {
            answers.is_merging || answers.is_joining || answers.has_silent && waited < ceiling
        }
    }

    /// Returns how the addresses that got a hello have answered since the handover of the keys began.
    fn answers_since(&self, handing: &Handing) -> Answers {
        let (members, mut answers) = (&self.members, Answers::default());
        for target in members.join.targets.iter() {
            match target.answer.filter(|(id, at, _)| *at >= handing.began_at && *id != self.cx.me.id) {
                None => {
                    answers.has_silent |= target.wanted;
                    answers.has_silent_seed |= target.wanted && target.kind == TargetKind::Seed;
                }
                Some((_, _, SeedStatus::Joining)) => answers.is_joining = true,
                Some(_) if target.wanted => answers.is_merging = true,
                Some((id, ..)) => {
                    let is_unchecked = |slot: &MemberSlot| {
                        members.roster.is_up(*slot) && !handing.holders.contains(&members.table.get(*slot).boot)
                    };
                    answers.unchecked = answers.unchecked.or_else(|| members.table.find(id).filter(is_unchecked));
                }
            }
        }
        answers
    }
}
