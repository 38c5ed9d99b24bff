//! Links of limited speed.

use bruit::{Instant, Span};

/// A cable of limited speed, with a queue in front of it. The headers of IP and UDP take time on the cable too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cable {
    /// The speed in bytes per second. At least 1.
    pub bytes_per_second: u32,
    /// The size of the queue in bytes. If more bytes are already waiting, a further datagram is lost, and counted in
    /// [`Tally::queue_lost`](crate::Tally::queue_lost).
    pub queue_bytes: u32,
}

/// A cable, if the speed is limited, and what waits for it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bottleneck {
    pub cable: Option<Cable>,
    busy_until: Instant,
}

impl Bottleneck {
    /// Queues a datagram of `bytes` bytes, headers included, that comes at the time `at`. Returns the time at which it is
    /// transmitted, or `None` if the queue is full and the datagram is lost.
    pub fn pass(&mut self, at: Instant, bytes: usize) -> Option<Instant> {
        let Some(cable) = self.cable else { return Some(at) };
        let time_for = |bytes: u64| Span::nanos(bytes * 1_000_000_000 / u64::from(cable.bytes_per_second.max(1)));
        let wait = self.busy_until.since(at);
        if wait > time_for(u64::from(cable.queue_bytes)) {
            return None;
        }
        self.busy_until = at + wait + time_for(bytes as u64);
        Some(self.busy_until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_datagrams() {
        let cable = Some(Cable { bytes_per_second: 1_000_000, queue_bytes: 2_000 });
        let mut bottleneck = Bottleneck { cable, ..Bottleneck::default() };
        let at = |millis| Instant::ZERO + Span::millis(millis);
        let passed = [0, 0, 0, 0, 3].map(|millis| bottleneck.pass(at(millis), 1_000));
        assert_eq!(passed, [Some(at(1)), Some(at(2)), Some(at(3)), None, Some(at(4))]);
    }
}
