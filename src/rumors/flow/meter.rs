//! Measures the loss and the rate of a link, for people and for monitoring. No decision of the protocol depends on it.

use crate::types::{Instant, Name, Span};

/// The loss is that of the present and the previous period of this length.
const LOSS_PERIOD: Span = Span::secs(30);
/// The same for the rate.
const RATE_PERIOD: Span = Span::secs(1);
/// A link is lossy if it loses at least one in this many.
const SENT_PER_LOSS: u64 = 20;
/// Fewer losses than this can be chance.
const LOSSES_MIN: u64 = 5;

/// The link from this node to a member that gets rumors from it. [`Node::links`](crate::Node::links) returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkStats {
    /// The member at the other end.
    pub member: Name,
    /// The number of batches and polls whose fate the member has reported, in the last 30 to 60 seconds.
    pub sent: u64,
    /// The number of those that have not arrived.
    pub lost: u64,
    /// The smoothed round trip, with the queues on the way.
    pub round_trip: Option<Span>,
    /// The bytes of rumors that were sent in a second, over the last one or two.
    pub bytes_per_second: u64,
    /// The time since the link was last congested, so that this node slowed down on it.
    pub congested_ago: Option<Span>,
}

impl LinkStats {
    /// Returns the share of packets that are lost on the way to the member, from 0 to 1, if it was measured.
    #[must_use]
    pub fn loss(&self) -> Option<f64> {
        (self.sent > 0).then(|| self.lost as f64 / self.sent as f64)
    }

    /// Whether the link loses 5 % or more, and too many for chance.
    #[must_use]
    pub const fn is_lossy(&self) -> bool {
        self.lost >= LOSSES_MIN && self.lost * SENT_PER_LOSS >= self.sent
    }

    /// Adds the link of another event loop to the same member.
    #[cfg(feature = "net")]
    pub(crate) fn add(&mut self, other: &Self) {
        self.sent += other.sent;
        self.lost += other.lost;
        self.round_trip = self.round_trip.max(other.round_trip);
        self.bytes_per_second += other.bytes_per_second;
        self.congested_ago = self.congested_ago.into_iter().chain(other.congested_ago).min();
    }
}

/// Sums in two successive periods. The periods are counted from the clock's zero.
#[derive(Clone, Copy, Debug)]
struct Recent<const N: usize> {
    period: u32,
    /// The sums of that period, and of the one before it.
    sums: [[u32; 2]; N],
}

impl<const N: usize> Recent<N> {
    const fn new() -> Self {
        Self { period: 0, sums: [[0; 2]; N] }
    }

    /// Returns the sums as they are at the time `now`.
    fn at(self, now: Instant, length: Span) -> Self {
        let period = (now.as_nanos() / length.as_nanos()) as u32;
        match period.wrapping_sub(self.period) {
            0 => self,
            1 => Self { period, sums: self.sums.map(|[last, _]| [0, last]) },
            _ => Self { period, ..Self::new() },
        }
    }

    fn add(&mut self, now: Instant, length: Span, amounts: [u32; N]) {
        *self = self.at(now, length);
        self.sums.iter_mut().zip(amounts).for_each(|([sum, _], amount)| *sum = sum.saturating_add(amount));
    }

    fn totals(self, now: Instant, length: Span) -> [u64; N] {
        self.at(now, length).sums.map(|[last, before]| u64::from(last) + u64::from(before))
    }
}

/// The recent traffic of one link.
#[derive(Debug)]
pub(crate) struct Meter {
    /// The packets that were sent, and those that have arrived. One that has only been overtaken is no loss in the sum.
    packets: Recent<2>,
    bytes: Recent<1>,
}

impl Meter {
    pub const fn new() -> Self {
        Self { packets: Recent::new(), bytes: Recent::new() }
    }

    pub fn note_sent(&mut self, now: Instant, len: usize) {
        self.bytes.add(now, RATE_PERIOD, [len as u32]);
    }

    pub fn note_ack(&mut self, now: Instant, sent: u32, arrived: u32) {
        self.packets.add(now, LOSS_PERIOD, [sent, arrived]);
    }

    /// Returns the loss and the rate, without the figures of the congestion control.
    pub fn read(&self, now: Instant, member: Name) -> LinkStats {
        let ([sent, arrived], [bytes]) = (self.packets.totals(now, LOSS_PERIOD), self.bytes.totals(now, RATE_PERIOD));
        let over = RATE_PERIOD.as_nanos() + now.as_nanos() % RATE_PERIOD.as_nanos();
        let bytes_per_second = bytes * Span::secs(1).as_nanos() / over;
        let lost = sent.saturating_sub(arrived);
        LinkStats { member, sent, lost, round_trip: None, bytes_per_second, congested_ago: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_are_recent_and_overtaking_is_no_loss() {
        let (mut meter, at) = (Meter::new(), |millis| Instant::ZERO + Span::millis(millis));
        let read = |meter: &Meter, millis| meter.read(at(millis), Name::new("b").expect("a name"));
        (0..2_500).for_each(|millis| meter.note_sent(at(millis), 100));
        assert_eq!([2_500, 4_000].map(|millis| read(&meter, millis).bytes_per_second), [100_000, 0]);
        meter.note_ack(at(1_000), 50, 40);
        assert!(read(&meter, 1_000).is_lossy());
        meter.note_ack(at(31_000), 50, 58);
        assert_eq!((read(&meter, 31_000).loss(), read(&meter, 31_000).is_lossy()), (Some(0.02), false));
        assert_eq!([60_000, 90_000].map(|millis| read(&meter, millis).loss()), [Some(0.0), None]);
    }
}
