//! Caches the encoded form of the first rumors of a push batch. Most peers of a batch get the same rumors, so the
//! datagrams to later peers copy these bytes instead of encoding them again.

use arrayvec::ArrayVec;

use crate::types::Instant;

/// The maximum number of bytes that are kept. This covers a datagram that fills an Ethernet frame.
const BYTES_MAX: usize = 1_472;

/// The first rumors of the current batch, as they were written into a datagram.
#[derive(Debug)]
pub struct BatchHead {
    /// The number of rumors in `records`. 0 if none are kept.
    count: u8,
    /// The time at which the rumors were written. They contain their ages, so they are valid only at this time.
    written_at: Instant,
    records: Box<ArrayVec<u8, BYTES_MAX>>,
}

impl BatchHead {
    /// The number of bytes that [`BatchHead::new`] allocates.
    pub const MEMORY_BYTES: usize = size_of::<ArrayVec<u8, BYTES_MAX>>();

    /// Creates a `BatchHead` without rumors.
    #[must_use]
    pub fn new() -> Self {
        Self { count: 0, written_at: Instant::EARLIEST, records: Box::default() }
    }

    /// Keeps the bytes of the first `count` rumors, unless they are too long.
    pub fn keep(&mut self, now: Instant, count: u8, records: &[u8]) {
        self.records.clear();
        self.count = if self.records.try_extend_from_slice(records).is_ok() { count } else { 0 };
        self.written_at = now;
    }

    /// Returns the number of rumors that are kept and their bytes, if they are still valid.
    #[must_use]
    pub fn get(&self, now: Instant) -> Option<(u8, &[u8])> {
        (self.count > 0 && self.written_at == now).then_some((self.count, &self.records))
    }

    /// Forgets the rumors, because the batch now begins with others.
    pub const fn clear(&mut self) {
        self.count = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    #[test]
    fn rumors_are_kept_for_one_moment() {
        let (mut head, now) = (BatchHead::new(), Instant::ZERO);
        head.keep(now, 2, b"ab");
        assert_eq!(head.get(now), Some((2, &b"ab"[..])));
        assert_eq!(head.get(now + Span::micros(1)), None);
        head.clear();
        assert_eq!(head.get(now), None);
    }

    #[test]
    fn too_many_bytes_are_not_kept() {
        let (mut head, now) = (BatchHead::new(), Instant::ZERO);
        head.keep(now, 2, &[0; BYTES_MAX]);
        assert!(head.get(now).is_some());
        head.keep(now, 2, &[0; BYTES_MAX + 1]);
        assert_eq!(head.get(now), None);
    }
}
