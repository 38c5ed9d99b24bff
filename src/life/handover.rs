//! Decides how long a node that is about to stop waits until other members hold its keys and its rumors.
//!
//! For the keys, the node sends hellos to its seeds and to recently departed members, which may have restarted and founded
//! an empty cluster. It then compares its state with those that answer, or else with any member.
//!
//! For the rumors, it waits until it has sent them, and then until a member's digest shows them all. Meanwhile members can
//! still request those that the network has lost. They pass the rumors on among themselves after this node has gone.

use arrayvec::ArrayVec;

use crate::types::{BootId, Instant, Span};

/// The maximum number of members that have to confirm that they hold the state.
const HOLDERS_MAX: usize = 3;

/// The status of a handover, see [`Node::hand_over`](crate::Node::hand_over).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Handover {
    /// The handover is in progress.
    Running,
    /// Another member holds all keys that this node holds, or this node holds none that would outlive their owners.
    /// A member has the rumors of this node, or they have expired, or this node is the whole cluster.
    Done,
    /// No other member has confirmed in time that it holds the keys and the rumors. They
    /// may be lost when this node stops.
    Failed,
}

/// The progress of a handover. Its two parts run at the same time.
#[derive(Clone, Debug)]
pub(crate) struct Handing {
    pub keys: KeyHandover,
    pub rumors: RumorHandover,
}

impl Handing {
    /// Begins a handover that takes at most the time `within`. `writes` counts the writes of this node so far, and
    /// `last_rumor` is the sequence number of its last rumor.
    pub fn new(now: Instant, within: Span, has_keys: bool, writes: u64, last_rumor: u64) -> Self {
        let (until, status) = (now + within, if has_keys { Handover::Running } else { Handover::Done });
        Self {
            keys: KeyHandover { status, began_at: now, until, heard_at: now, holders: ArrayVec::new(), writes },
            rumors: RumorHandover { status: Handover::Running, last: last_rumor, until, sent_at: now },
        }
    }

    pub const fn status(&self) -> Handover {
        match (self.keys.status, self.rumors.status) {
            (Handover::Running, _) | (_, Handover::Running) => Handover::Running,
            (Handover::Failed, _) | (_, Handover::Failed) => Handover::Failed,
            (Handover::Done, Handover::Done) => Handover::Done,
        }
    }
}

/// The search for members that hold this node's keys.
#[derive(Clone, Debug)]
pub(crate) struct KeyHandover {
    status: Handover,
    began_at: Instant,
    until: Instant,
    /// The last sign of progress: an answer of the member being checked, or of a node that is merging with this
    /// cluster.
    heard_at: Instant,
    /// The instances that have confirmed that they hold the state.
    holders: ArrayVec<BootId, HOLDERS_MAX>,
    /// The number of writes that this node had made when the handover began.
    writes: u64,
}

/// A summary of the answers to the hellos with which a stopping node looks for members that hold its keys.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Answers {
    /// Whether a node has answered as a member, although it is not up in this node's table yet.
    pub is_merging: bool,
    /// Whether a node has answered that it is still joining.
    pub is_joining: bool,
    /// Whether a seed has not answered.
    pub has_silent_seed: bool,
    /// Whether any address has not answered.
    pub has_silent: bool,
}

impl KeyHandover {
    pub const fn is_running(&self) -> bool {
        matches!(self.status, Handover::Running)
    }

    pub const fn began_at(&self) -> Instant {
        self.began_at
    }

    pub const fn until(&self) -> Instant {
        self.until
    }

    pub fn has_holder(&self) -> bool {
        !self.holders.is_empty()
    }

    /// Whether to ask this instance if it holds the state.
    pub fn wants(&self, instance: BootId) -> bool {
        !self.holders.is_full() && !self.holders.contains(&instance)
    }

    /// Notes that an instance has confirmed that it holds the state.
    pub fn note_holder(&mut self, now: Instant, holder: BootId) {
        let _has_enough = self.holders.try_push(holder);
        self.heard_at = now;
    }

    /// Returns whether there was progress in the last `patience`. `answered_at` is the time of the last answer of the
    /// member being checked.
    pub fn progresses(&mut self, now: Instant, patience: Span, answers: Answers, answered_at: Option<Instant>) -> bool {
        self.heard_at = if answers.is_merging { now } else { self.heard_at.max(answered_at.unwrap_or(self.began_at)) };
        now.since(self.heard_at) < patience
    }

    /// Whether to wait for further answers, although there is no member to ask now. Round trips usually take less than
    /// `usual`, and at most `longest`.
    pub fn awaits(&self, now: Instant, usual: Span, longest: Span, answers: Answers) -> bool {
        let waited = now.since(self.began_at);
        if self.has_holder() {
            answers.is_merging || answers.has_silent_seed && waited < usual
        } else {
            answers.is_merging || answers.is_joining || answers.has_silent && waited < longest
        }
    }

    pub fn end(&mut self) {
        debug_assert!(self.is_running());
        self.status = if self.has_holder() { Handover::Done } else { Handover::Failed };
    }

    /// Whether another member has confirmed that it holds the state, and this node has written nothing since.
    pub fn covers(&self, writes: u64) -> bool {
        self.status == Handover::Done && self.has_holder() && self.writes == writes
    }
}

/// The knowledge about rumors that this node has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// A member has them, or none needs them.
    Held,
    /// A member may yet confirm them.
    Awaited,
    /// No member has answered that it has them.
    Missing,
}

/// The wait until this node's rumors have reached another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RumorHandover {
    status: Handover,
    /// The sequence number of the last rumor that was published before the handover began.
    last: u64,
    until: Instant,
    /// The last time at which rumors were unsent, or else the beginning of the handover.
    sent_at: Instant,
}

impl RumorHandover {
    /// Returns the sequence number of the last rumor, and the time since which all rumors up to it are sent.
    pub const fn sent(&self) -> (u64, Instant) {
        (self.last, self.sent_at)
    }

    /// Returns until when to wait at most, or ends the wait. `confirmation` is `None` while rumors are unsent.
    pub fn next(&mut self, now: Instant, is_member: bool, confirmation: Option<Confirmation>) -> Option<Instant> {
        if confirmation.is_none() {
            self.sent_at = now;
        }
        self.status = match confirmation {
            None | Some(Confirmation::Awaited) if now < self.until && is_member => return Some(self.until),
            None | Some(Confirmation::Awaited | Confirmation::Missing) => Handover::Failed,
            Some(Confirmation::Held) => Handover::Done,
        };
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn only_confirmed_rumors_are_handed_over() {
        let cases = [
            (999, None, Handover::Running, "they may still be sent"),
            (1_000, None, Handover::Failed, "the time is over"),
            (999, Some(Confirmation::Awaited), Handover::Running, "a confirmation may still come"),
            (1_000, Some(Confirmation::Awaited), Handover::Failed, "they are sent, but not confirmed"),
            (0, Some(Confirmation::Missing), Handover::Failed, "nobody answers"),
            (0, Some(Confirmation::Held), Handover::Done, "they are confirmed"),
        ];
        for (now, confirmation, expected, why) in cases {
            let mut handing = Handing::new(at(0), Span::secs(1), false, 0, 5);
            handing.rumors.next(at(now), true, confirmation);
            assert_eq!(handing.status(), expected, "{why}");
        }
    }

    #[test]
    fn a_holder_shortens_the_wait_for_silent_seeds() {
        let mut keys = Handing::new(at(0), Span::secs(9), true, 3, 0).keys;
        let silent = Answers { has_silent: true, has_silent_seed: true, ..Answers::default() };
        let awaits = |keys: &KeyHandover, now| keys.awaits(at(now), Span::millis(100), Span::secs(1), silent);
        assert_eq!([awaits(&keys, 999), awaits(&keys, 1_000)], [true, false]);
        keys.note_holder(at(50), BootId::from_u64(7));
        assert_eq!([awaits(&keys, 99), awaits(&keys, 100)], [true, false]);
        keys.end();
        assert!(keys.covers(3) && !keys.covers(4), "a later write is not covered");
    }
}
