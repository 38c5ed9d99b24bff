//! The congestion window of a link: how many bytes may be under way on it (RFC 8085; the arithmetic follows RFC 9002).
//!
//! A few times in each window, the sender polls the peer. The ack shows how much has left the link, how much of it has
//! arrived, and the round trip. There is congestion if the queue on the way is long, if a loss comes with a queue, or if
//! more than a few percent are lost, as behind a policer. Scattered loss on an empty link is repaired, and costs no rate.

use crate::rumors::messages::polls::{RawAck, RawStamp};
use crate::types::{Instant, Span};
use crate::wire::MIN_MAX_DATAGRAM;

const DATAGRAM: u32 = MIN_MAX_DATAGRAM as u32;
const FIRST_WINDOW: u32 = 16 * DATAGRAM;
const WINDOW_MIN: u32 = 4 * DATAGRAM;
const WINDOW_MAX: u32 = 8 << 20;
/// The most datagrams that a link sends in one turn. Together with a poll, one system call takes them as one message.
pub(crate) const TRAIN_MAX: u32 = 48;
/// A poll and its report cost both ends as much as a third of a train.
const UNPOLLED_MAX: u32 = 4 * TRAIN_MAX * DATAGRAM;
/// The least number of polls in a window.
const POLLS_PER_WINDOW: u32 = 4;
/// Each ack lets the link send as much as it confirms. So a link polls for what it carries in this time, to keep its bursts short.
const BURST: Span = Span::millis(3);
/// A queue up to this long counts as none.
const NO_QUEUE: Span = Span::millis(2);
/// With a queue from this length on, any loss is congestion.
const QUEUE: Span = Span::millis(10);
/// With a queue from this length on, the window grows only as TCP's does. Shorter ones also come from a busy receiver.
const STANDING_QUEUE: Span = Span::millis(25);
/// A queue from this length on is congestion even without a loss.
const LONG_QUEUE: Span = Span::millis(100);
/// The loss of more than one batch in this many is congestion.
const SENT_PER_LOSS: u32 = 25;
/// The number of batches over which the loss is averaged, roughly.
const LOSS_SAMPLE: u32 = 512;
/// Fewer losses than this can be chance.
const LOSSES_MIN: u32 = 4;
/// For this long after congestion, the window grows only as TCP's does, unless the queue has gone.
const CAUTION: Span = Span::secs(1);
/// The shortest round trip is forgotten after this long, because the route may have changed.
const BASE_LASTS: Span = Span::secs(20);
/// A peer that has not answered for this long is silent, and not just busy.
const SILENCE: Span = Span::millis(50);
/// The longest pause between two polls that get no answer.
const TIMEOUT_MAX: Span = Span::secs(1);

/// The congestion control of one link. All totals wrap around.
#[derive(Debug)]
pub(crate) struct Congestion {
    window: u32,
    sent_bytes: u32,
    sent_batches: u32,
    polled_bytes: u32,
    polled_at: Instant,
    /// The time of the first poll since the last ack.
    unanswered_since: Option<Instant>,
    timeouts: u8,
    /// The last ack, or one for nothing.
    acked: RawAck,
    /// Congestion before this total of bytes has shrunk the window already.
    shrunk_until: u32,
    shrunk_at: Option<Instant>,
    /// The last total of bytes at which the window was full.
    full_at: u32,
    /// The recent numbers of batches that have left the link, and of those that were lost.
    recent: u32,
    lost: u32,
    round_trip: Option<RoundTrip>,
}

#[derive(Clone, Copy, Debug)]
struct RoundTrip {
    smoothed: Span,
    latest: Span,
    /// The shortest one of this and of the previous period.
    shortest: [Span; 2],
    period_began: Instant,
}

impl RoundTrip {
    /// Forgets the previous period if that is due. Returns whether the shortest round trip has risen by that: either the
    /// route has changed, or a queue has stood for a whole period.
    fn forget(&mut self, now: Instant, sample: Span) -> bool {
        if now.since(self.period_began) <= BASE_LASTS {
            return false;
        }
        let [last, forgotten] = self.shortest;
        self.shortest = [sample, last];
        self.period_began = now;
        last.min(sample) > forgotten + QUEUE
    }

    /// Adds a sample, and returns the time that datagrams now spend in queues. One slow sample does not count.
    fn add(&mut self, sample: Span) -> Span {
        self.shortest[0] = self.shortest[0].min(sample);
        self.smoothed = (self.smoothed * 7 + sample) / 8;
        let previous = core::mem::replace(&mut self.latest, sample);
        sample.min(previous).saturating_sub(self.shortest[0].min(self.shortest[1]))
    }
}

impl Default for Congestion {
    fn default() -> Self {
        Self {
            window: FIRST_WINDOW,
            sent_bytes: 0,
            sent_batches: 0,
            polled_bytes: 0,
            polled_at: Instant::ZERO,
            unanswered_since: None,
            timeouts: 0,
            acked: RawAck::default(),
            shrunk_until: 0,
            shrunk_at: None,
            full_at: u32::MAX - 2 * WINDOW_MAX,
            recent: 0,
            lost: 0,
            round_trip: None,
        }
    }
}

impl Congestion {
    /// Whether another datagram may be sent.
    pub fn is_open(&self) -> bool {
        self.under_way() < self.window
    }

    fn under_way(&self) -> u32 {
        self.sent_bytes.wrapping_sub(self.acked.stamp.bytes.get())
    }

    /// Returns the smoothed round trip, with the queues on the way.
    pub fn round_trip(&self) -> Option<Span> {
        self.round_trip.map(|it| it.smoothed)
    }

    /// Returns the time that datagrams spend in queues, if the link was polled at `since` or later. `of_pings` is the round trip
    /// of pings, since a link that begins amid a flood sees none without a queue.
    pub fn queue(&self, since: Instant, of_pings: Option<Span>) -> Option<Span> {
        let round_trip = self.round_trip.filter(|_| self.polled_at >= since)?;
        let shortest = round_trip.shortest.into_iter().chain(of_pings).min()?;
        Some(round_trip.smoothed.saturating_sub(shortest))
    }

    /// Returns the number of bytes that the link can carry in this time, and at least four windows.
    pub fn carries_in(&self, time: Span) -> u64 {
        let round_trip = self.round_trip().unwrap_or(time).as_nanos().max(1);
        u64::from(self.window).saturating_mul((time.as_nanos() / round_trip).max(4))
    }

    /// Whether the processor limits the link, and not the network.
    pub fn is_fast(&self, now: Instant) -> bool {
        self.window > TRAIN_MAX * DATAGRAM && self.shrunk_at.is_none_or(|at| now.since(at) > CAUTION)
    }

    /// Counts a datagram with this many batches.
    pub fn note_sent(&mut self, len: usize, batches: u32) {
        self.sent_bytes = self.sent_bytes.wrapping_add(len as u32);
        self.sent_batches = self.sent_batches.wrapping_add(batches);
        if !self.is_open() {
            self.full_at = self.sent_bytes;
        }
    }

    /// Whether so much was sent since the last poll that another one is due.
    pub fn needs_poll(&self) -> bool {
        let unpolled = self.sent_bytes.wrapping_sub(self.polled_bytes);
        let part = self.round_trip().map_or(0, |it| it.as_nanos() / BURST.as_nanos()).max(POLLS_PER_WINDOW.into());
        u64::from(unpolled) >= (u64::from(self.window) / part).clamp(DATAGRAM.into(), UNPOLLED_MAX.into())
    }

    /// Returns the time at which the window has last shrunk for congestion.
    pub const fn shrunk_at(&self) -> Option<Instant> {
        self.shrunk_at
    }

    /// Notes a poll, and returns its stamp. It counts like a batch, so polls alone can measure the loss.
    pub fn poll(&mut self, now: Instant) -> RawStamp {
        self.sent_batches = self.sent_batches.wrapping_add(1);
        self.polled_bytes = self.sent_bytes;
        self.polled_at = now;
        self.unanswered_since.get_or_insert(now);
        RawStamp { batches: self.sent_batches.into(), bytes: self.sent_bytes.into(), micros: micros(now).into() }
    }

    /// Returns the time at which a poll is repeated, if the link or a stream still waits. That is at least `shortest` after
    /// the last poll, and `pause` after one that has been answered.
    pub fn poll_again_at(&self, shortest: Span, pause: Span) -> Instant {
        let timeout = self.round_trip().map_or(pause, |round_trip| (round_trip * 2).max(shortest));
        let timeout = if self.unanswered_since.is_some() { timeout } else { timeout.max(pause) };
        self.polled_at + (timeout * (1 << self.timeouts.min(10))).min(TIMEOUT_MAX)
    }

    /// Notes that a poll is repeated. Silence halves the window each time.
    pub fn note_timeout(&mut self, now: Instant) {
        let Some(since) = self.unanswered_since else { return };
        self.timeouts = self.timeouts.saturating_add(1);
        if now.since(since) > SILENCE + self.round_trip().unwrap_or(TIMEOUT_MAX) * 2 {
            self.window = (self.window / 2).max(WINDOW_MIN);
        }
    }

    /// Processes an ack, and returns the numbers of batches that were sent and have arrived since the last one, unless the link
    /// was cut meanwhile. An ack that is overtaken, or for more than was sent, changes nothing.
    pub fn on_ack(&mut self, now: Instant, ack: &RawAck) -> (u32, u32) {
        let bytes = ack.stamp.bytes.get().wrapping_sub(self.acked.stamp.bytes.get());
        let since_ack = |total: u32| total.wrapping_sub(self.acked.stamp.batches.get());
        let (sent, sample) =
            (since_ack(ack.stamp.batches.get()), Span::micros(micros(now).wrapping_sub(ack.stamp.micros.get()).into()));
        if bytes > self.under_way() || sent > since_ack(self.sent_batches) || sample > BASE_LASTS {
            return (0, 0);
        }
        // The peer counts only from the first poll on, and begins anew if it has forgotten the link.
        let arrived = ack.received.get().wrapping_sub(self.acked.received.get());
        let counted = if self.acked.is_answer == 0 || arrived.cast_signed() < 0 { (0, 0) } else { (sent, arrived) };
        let was_cut = self.unanswered_since.is_some_and(|since| now.since(since) > sample + TIMEOUT_MAX);
        self.adapt(now, ack, sample, counted);
        if was_cut { (0, 0) } else { counted }
    }

    fn adapt(&mut self, now: Instant, ack: &RawAck, sample: Span, (sent, arrived): (u32, u32)) {
        let bytes = ack.stamp.bytes.get().wrapping_sub(self.acked.stamp.bytes.get());
        let first = RoundTrip { smoothed: sample, latest: sample, shortest: [sample; 2], period_began: now };
        let round_trip = self.round_trip.get_or_insert(first);
        if round_trip.forget(now, sample) {
            // As in BBR, the link lets its queue drain once. Otherwise that would count as a part of the route from now on.
            self.window = WINDOW_MIN;
            self.shrunk_until = self.sent_bytes;
        }
        let queue = round_trip.add(sample);
        let lost = self.count_losses(sent.min(u16::MAX.into()), arrived);
        let is_after_shrinking = ack.stamp.bytes.get().wrapping_sub(self.shrunk_until).cast_signed() > 0;
        // A stream that leaves the window unused says nothing about it.
        let is_in_use = self.sent_bytes.wrapping_sub(self.full_at) <= self.window;
        let is_half_used = self.under_way() >= self.window / 2;
        self.acked = *ack;
        self.unanswered_since = None;
        self.timeouts = 0;
        if !is_after_shrinking {
            self.recent = 0;
            self.lost = 0;
            return;
        }
        self.shrunk_until = ack.stamp.bytes.get();
        let is_lossy = self.lost >= LOSSES_MIN && self.lost * SENT_PER_LOSS > self.recent;
        if queue >= LONG_QUEUE || lost > 0 && queue >= QUEUE || is_lossy && (is_in_use || is_half_used) {
            self.shrink(now, bytes);
        } else if is_in_use {
            self.grow(now, bytes, queue);
        }
    }

    /// Returns the number of batches that were lost since the last ack.
    fn count_losses(&mut self, sent: u32, arrived: u32) -> u32 {
        let lost = sent.saturating_sub(arrived);
        while self.recent > LOSS_SAMPLE {
            self.recent /= 2;
            self.lost /= 2;
        }
        self.recent += sent;
        self.lost += lost;
        lost
    }

    /// Shrinks the window to 70 % of what was under way before an ack for `acked` bytes.
    fn shrink(&mut self, now: Instant, acked: u32) {
        self.window = (self.window.min(self.under_way() + acked).max(self.window / 2) / 10 * 7).max(WINDOW_MIN);
        self.shrunk_until = self.sent_bytes;
        self.shrunk_at = Some(now);
    }

    fn grow(&mut self, now: Instant, acked: u32, queue: Span) {
        let is_cautious = self.shrunk_at.is_some_and(|at| now.since(at) < CAUTION);
        let step = if queue >= STANDING_QUEUE || is_cautious && queue > NO_QUEUE {
            (u64::from(DATAGRAM / 2) * u64::from(acked) / u64::from(self.window)) as u32
        } else if is_cautious {
            acked / 8
        } else {
            acked
        };
        self.window = (self.window + step).min(WINDOW_MAX);
    }
}

const fn micros(now: Instant) -> u32 {
    (now.as_nanos() / 1_000) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(stamp: RawStamp, received: u32) -> RawAck {
        RawAck { stamp, received: received.into(), is_answer: 1, ..RawAck::default() }
    }

    /// Fills the window `rounds` times, and returns its size in datagrams. `path` returns the round trip in milliseconds and
    /// the number of lost datagrams, for a window of so many.
    fn window_after(rounds: u32, mut path: impl FnMut(u32) -> (u64, u32)) -> u32 {
        let (mut link, mut now, mut received) = (Congestion::default(), Instant::ZERO, 0_u32);
        for _ in 0..rounds {
            let mut sent = 0;
            while link.is_open() {
                link.note_sent(MIN_MAX_DATAGRAM, 1);
                sent += 1;
            }
            let (stamp, (millis, lost)) = (link.poll(now), path(sent));
            now += Span::millis(millis);
            received += sent - lost + 1;
            link.on_ack(now, &ack(stamp, received));
        }
        link.window / DATAGRAM
    }

    #[test]
    fn the_window_follows_the_path() {
        let most = WINDOW_MAX / DATAGRAM;
        assert_eq!(window_after(20, |_| (1, 0)), most, "a clean link");
        assert_eq!(window_after(20, |sent| (1, sent / 100)), most, "scattered loss");
        let buffered = window_after(500, |sent| (1 + u64::from(sent.min(50)), sent.saturating_sub(50)));
        assert!((25..=55).contains(&buffered), "a buffer of 50 datagrams: {buffered}");
        for rounds in [100, 500, 5_000] {
            let bloated = window_after(rounds, |sent| (1 + u64::from(sent), 0));
            assert!((25..=125).contains(&bloated), "a buffer without end, after {rounds} rounds: {bloated}");
        }
        let policed = window_after(500, |sent| (1, sent.saturating_sub(100)));
        assert!((60..=140).contains(&policed), "no buffer: {policed}");
    }

    #[test]
    fn silence_shrinks_the_window_and_slows_the_polls() {
        let (mut link, step) = (Congestion::default(), Span::millis(1));
        let stamp = link.poll(Instant::ZERO);
        link.on_ack(Instant::ZERO + step, &ack(stamp, 1));
        let (mut now, mut polls) = (Instant::ZERO + step, 0);
        while now < Instant::ZERO + Span::secs(10) {
            link.note_timeout(now);
            link.poll(now);
            now = link.poll_again_at(step, step);
            polls += 1;
        }
        assert_eq!((link.window, polls), (WINDOW_MIN, 18));
    }

    #[test]
    fn an_ack_for_more_than_was_sent_opens_nothing() {
        let mut link = Congestion::default();
        link.note_sent(FIRST_WINDOW as usize, 1);
        let stamp = RawStamp { bytes: (FIRST_WINDOW + 1).into(), ..link.poll(Instant::ZERO) };
        link.on_ack(Instant::ZERO, &ack(stamp, 2));
        assert!(!link.is_open());
    }
}
