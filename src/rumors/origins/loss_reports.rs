//! Decides when a node gives up missing rumors before the retention time is over.

use crate::bounded::MemberSlot;
use crate::wire::RawSequence;

/// To give up missing rumors before the retention time, this many members must report that they cannot supply them. A
/// smaller cluster needs a report from every other member.
const LOSS_REPORTS_ENOUGH: usize = 4;
/// To give up missing rumors before the retention time, this many requests must be answered without them. Members evict
/// rumors in different orders, so a few may still have a rumor that the origin and most others have evicted.
pub const REFUSALS_ENOUGH: u8 = 32;

/// Counts the members that have reported that they cannot supply the missing rumors of an origin. A digest is such a
/// report if it shows that its sender retains only later rumors.
#[derive(Clone, Copy, Debug, Default)]
pub struct LossReports {
    /// The slots of the members that have reported. Senders that are not in the member table have no slot. They all get
    /// the value `u32::MAX`, and count as one member.
    senders: [MemberSlot; LOSS_REPORTS_ENOUGH],
    /// The number of `senders`.
    count: u8,
    /// Whether the origin itself cannot supply the missing rumors either: it has reported this, or it is down.
    origin_lacks_them: bool,
    /// The highest sequence number up to which none of the `senders` can supply a rumor.
    up_to: RawSequence,
}

impl LossReports {
    /// Whether no member has reported.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds the report of the member at the slot `sender`, which cannot supply any rumor up to the sequence number
    /// `up_to`. `origin_lacks_them` says whether the origin cannot supply these rumors either.
    pub fn add(&mut self, sender: MemberSlot, up_to: u64, origin_lacks_them: bool) {
        let count = usize::from(self.count);
        self.up_to = RawSequence::new(if count == 0 { up_to } else { self.up_to.get().min(up_to) });
        self.origin_lacks_them |= origin_lacks_them;
        if count < LOSS_REPORTS_ENOUGH && !self.senders[..count].contains(&sender) {
            self.senders[count] = sender;
            self.count += 1;
        }
    }

    /// Returns the sequence number up to which no reporting member can supply a rumor, if the origin lacks them too.
    #[must_use]
    pub fn of_origin(&self) -> Option<u64> {
        self.origin_lacks_them.then_some(self.up_to.get())
    }

    /// Returns the sequence number up to which the missing rumors can be given up, if there is enough evidence that
    /// no member has them. `others` is the number of other members that are up, and `refusals` is the number of
    /// requests that were answered without the first missing rumor.
    #[must_use]
    pub fn verdict(&self, others: u32, refusals: u8) -> Option<u64> {
        let reports_needed = others.clamp(1, LOSS_REPORTS_ENOUGH as u32);
        // In a small cluster, fewer failed requests suffice: with the loss reports, as many as there are other members.
        let refusals_needed = others.saturating_sub(reports_needed).min(u32::from(REFUSALS_ENOUGH));
        let is_enough = u32::from(self.count) >= reports_needed && u32::from(refusals) >= refusals_needed;
        if is_enough { self.of_origin() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_report_counts_and_the_origin_may_report_last() {
        let mut reports = LossReports::default();
        for (sender, up_to) in [(1, 9), (2, 8), (3, 7), (4, 12), (5, 9)] {
            reports.add(MemberSlot::new(sender), up_to, false);
        }
        assert_eq!(reports.verdict(7, u8::MAX), None);
        reports.add(MemberSlot::new(6), 9, true);
        assert_eq!(reports.verdict(7, u8::MAX), Some(7));
    }

    #[test]
    fn giving_up_needs_reports_and_refusals() {
        let cases = [
            // Other members, reporting members, whether the origin is one of them, refusals, verdict, reason.
            (1, 1, true, 0, Some(10), "the origin is the only other member"),
            (2, 2, true, 0, Some(10), "all members have reported"),
            (2, 1, true, 255, None, "one member has not reported"),
            (10, 4, true, 6, Some(10), "four reports and six refusals are as many as there are members"),
            (10, 4, true, 5, None, "there was one refusal too few"),
            (1_000, 4, true, 32, Some(10), "32 refusals are enough in any cluster"),
            (1_000, 4, true, 31, None, "a few members may still have the rumor"),
            (1_000, 3, true, 255, None, "three reports are too few"),
            (1_000, 9, false, 255, None, "the origin may still have the rumor"),
        ];
        for (others, reporting, has_origin, refusals, expected, reason) in cases {
            let mut reports = LossReports::default();
            for sender in 0..reporting {
                // Each member reports twice, which must count once.
                reports.add(MemberSlot::new(sender), 10 + u64::from(sender), has_origin && sender == 0);
                reports.add(MemberSlot::new(sender), 20, false);
            }
            assert_eq!(reports.verdict(others, refusals), expected, "{reason}");
        }
    }
}
