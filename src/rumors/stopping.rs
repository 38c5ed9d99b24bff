//! Decides when a node stops sending a batch of rumors in gossip rounds (Demers et al.).

use crate::config::Rule;

/// Counts the transmissions of one batch in gossip rounds, to decide when to stop.
///
/// A rule that stops earlier saves payloads, but the rounds then leave out more members. These learn from digests that
/// they miss the rumor, and request it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendRecord {
    /// The number of transmissions that count towards stopping. With feedback, only transmissions to nodes that already
    /// had the rumor count, and any other one sets the number back to 0.
    counted: u8,
    /// The last round in which the rumor was sent, modulo 256.
    round: u8,
    /// The number of transmissions in the round `round`.
    sent: u8,
    /// The number of receivers that have replied, since the round `round` began, that they already had the rumor.
    useless: u8,
}

impl Rule {
    /// Notes that a rumor was sent once more, in the round with this number. Returns whether this node stops sending
    /// it. `toss` returns a random number below its argument.
    ///
    /// With [`Rule::feedback`], receivers reply if they already had the rumor. A transmission without a reply counts as
    /// useful, even if it was lost, and the count begins anew. Replies arrive only after all transmissions of a round
    /// were sent, so they are evaluated in the next round in which the rumor is sent.
    pub fn told(self, record: &mut SendRecord, round: u8, toss: impl FnOnce(u32) -> u32) -> bool {
        if !self.feedback {
            return self.count(record, toss);
        }
        if record.round != round {
            let counted = if record.useless < record.sent { 0 } else { record.counted };
            *record = SendRecord { counted, round, sent: 0, useless: 0 };
        }
        record.sent = record.sent.saturating_add(1);
        false
    }

    /// Notes the reply of a receiver that it already had the rumor. Returns whether this node stops sending the rumor.
    /// Without [`Rule::feedback`], it never stops because of a reply.
    pub fn was_useless(self, record: &mut SendRecord, toss: impl FnOnce(u32) -> u32) -> bool {
        record.useless = record.useless.saturating_add(1);
        self.feedback && self.count(record, toss)
    }

    /// Counts a transmission towards stopping. Returns whether this node stops sending the rumor.
    fn count(self, record: &mut SendRecord, toss: impl FnOnce(u32) -> u32) -> bool {
        debug_assert!(self.k > 0, "a node sends each rumor at least once");
        record.counted = record.counted.saturating_add(1);
        if self.coin { toss(self.k) == 0 } else { u32::from(record.counted) >= self.k }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_end_as_in_the_paper() {
        let never = |_| 1;
        let blind = Rule { feedback: false, coin: false, k: 3 };
        let mut record = SendRecord::default();
        assert_eq!([1, 2, 3].map(|round| blind.told(&mut record, round, never)), [false, false, true]);
        assert!(!blind.was_useless(&mut record, |_| 0), "without feedback, replies do not count");

        let counter = Rule { feedback: true, coin: false, k: 2 };
        let mut record = SendRecord::default();
        assert!(!counter.told(&mut record, 1, never) && !counter.was_useless(&mut record, never));
        assert!(!counter.told(&mut record, 2, never), "useless once");
        assert!(!counter.told(&mut record, 3, never), "the last was useful: the count begins anew");
        assert!(!counter.was_useless(&mut record, never) && !counter.told(&mut record, 4, never));
        assert!(counter.was_useless(&mut record, never), "twice in a row");

        let coin = Rule { feedback: false, coin: true, k: 4 };
        assert!(
            coin.told(&mut SendRecord::default(), 1, |k| k - 4) && !coin.told(&mut SendRecord::default(), 1, |k| k - 1)
        );
    }

    #[test]
    fn one_useful_send_resets_the_count() {
        let never = |_| 1;
        let rule = Rule { feedback: true, coin: false, k: 5 };
        for (useless, ends) in [(3, true), (2, false)] {
            let mut record = SendRecord::default();
            (0..3).for_each(|_| assert!(!rule.told(&mut record, 7, never)));
            (0..useless).for_each(|_| assert!(!rule.was_useless(&mut record, never)));
            (0..3).for_each(|_| assert!(!rule.told(&mut record, 8, never)));
            assert!(!rule.was_useless(&mut record, never));
            assert_eq!(rule.was_useless(&mut record, never), ends, "{useless} of 3 were useless, then 2");
        }
    }
}
