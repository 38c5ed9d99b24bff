//! Finds out on demand that a member holds no fence, also if this node has never seen that member.

use arrayvec::ArrayVec;

use super::poll::Poll;
use crate::types::{Instant, NodeId, Span};

/// The number of members whose release is remembered.
const REMEMBERED: usize = 32;
/// How much longer a member keeps its turn while some voters have not been asked about it.
const UNFINISHED_TURN: Span = Span::secs(1);

/// The member that the program has last asked about, and the members that are known to hold no fence.
#[derive(Debug)]
pub(super) struct Inquiry {
    /// The member about which the voters were asked, and when.
    asked: Option<(NodeId, Instant)>,
    /// The votes for the release of that member.
    pub poll: Poll,
    /// The members that hold no fence, each with the time at which the votes for that expire.
    released: ArrayVec<(NodeId, Instant), REMEMBERED>,
}

impl Inquiry {
    pub fn new(voters: usize) -> Self {
        Self { asked: None, poll: Poll::new(voters), released: ArrayVec::new() }
    }

    /// Whether votes of a majority show that the member holds no fence now.
    pub fn is_released(&self, now: Instant, id: NodeId) -> bool {
        self.released.iter().any(|(member, until)| *member == id && now < *until)
    }

    /// Whether the voters were last asked about this member.
    pub fn is_about(&self, id: NodeId) -> bool {
        self.asked.is_some_and(|(subject, _)| subject == id)
    }

    /// Returns whether to ask the voters about a member now. They get `answer_time` for each question. A question is
    /// repeated only after twice that time, so that other members get their turn.
    pub fn begin(&mut self, now: Instant, id: NodeId, answer_time: Span) -> bool {
        let is_repeated = self.is_about(id);
        let pause = match (is_repeated, self.poll.begins_anew()) {
            (true, _) => answer_time * 2,
            (false, true) => answer_time,
            (false, false) => answer_time * 2 + UNFINISHED_TURN,
        };
        if self.asked.is_some_and(|(_, at)| now < at + pause) {
            return false;
        }
        if !is_repeated {
            self.poll.clear();
        }
        self.asked = Some((id, now));
        true
    }

    /// Records that a member holds no fence until `until`. If there is no room, forgets the release that ends first.
    pub fn note_release(&mut self, id: NodeId, until: Instant) {
        self.asked.take_if(|(subject, _)| *subject == id);
        self.released.retain(|(member, _)| *member != id);
        self.released.sort_unstable_by_key(|(_, until)| core::cmp::Reverse(*until));
        self.released.truncate(REMEMBERED - 1);
        self.released.push((id, until));
    }

    /// Forgets all releases, because other voters decide from now on.
    pub fn forget_releases(&mut self) {
        self.released.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn members_take_turns() {
        let mut inquiry = Inquiry::new(3);
        let cases = [
            (0, 1, true, "the first question"),
            (99, 2, false, "the voters may still answer"),
            (100, 1, false, "another member goes first"),
            (100, 2, true, "as this one"),
            (300, 2, true, "no other member was asked about"),
        ];
        for (now, id, expected, why) in cases {
            assert_eq!(inquiry.begin(at(now), NodeId::from_u64(id), Span::millis(100)), expected, "{why}");
        }
        inquiry.note_release(NodeId::from_u64(2), at(1_000));
        assert!(inquiry.begin(at(301), NodeId::from_u64(1), Span::millis(100)), "the answer has come");
    }

    #[test]
    fn a_turn_lasts_until_all_voters_were_asked() {
        let (mut inquiry, mut asked) = (Inquiry::new(70), Vec::new());
        for (now, id) in (0..10).flat_map(|step| [(step * 100, 1), (step * 100, 2)]) {
            if inquiry.begin(at(now), NodeId::from_u64(id), Span::millis(100)) {
                asked.push((id, inquiry.poll.next_voters(70).end));
            }
        }
        assert_eq!(asked, [(1, 32), (1, 64), (1, 70), (2, 32), (2, 64), (2, 70)]);
    }

    #[test]
    fn a_release_ends_with_its_votes_or_gives_way() {
        let mut inquiry = Inquiry::new(3);
        (0..=REMEMBERED as u64).for_each(|id| inquiry.note_release(NodeId::from_u64(id), at(100 + id)));
        let is_released = |now, id| inquiry.is_released(at(now), NodeId::from_u64(id));
        assert_eq!([is_released(0, 0), is_released(100, 1), is_released(101, 1)], [false, true, false]);
    }
}
