//! Holds payloads in one buffer of fixed size, each in one piece.

/// The position of a payload in a [`Buffer`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Extent {
    at: u32,
    pub len: u32,
}

impl Extent {
    /// Returns an extent that only notes a length.
    pub(super) const fn of_len(len: u32) -> Self {
        Self { at: 0, len }
    }

    const fn end(self) -> u32 {
        self.at + self.len
    }
}

/// A first-fit allocator. Short payloads gather at the start, which leaves the end free for a long one.
#[derive(Debug)]
pub(super) struct Buffer {
    /// The bytes up to the end of the highest extent so far. The rest is reserved, but not touched.
    bytes: Vec<u8>,
    /// The free extents, in ascending order. No two of them touch.
    gaps: Vec<Extent>,
    /// The number of further payloads that may be stored. Empty ones do not count.
    payloads_left: u32,
}

impl Buffer {
    /// Creates a buffer of `size` bytes for at most `payloads` payloads.
    pub(super) fn new(size: u32, payloads: u32) -> Self {
        let mut gaps = Vec::with_capacity(payloads as usize + 1);
        gaps.push(Extent::of_len(size));
        Self { bytes: Vec::with_capacity(size as usize), gaps, payloads_left: payloads }
    }

    pub(super) const fn memory_bytes(size: u32, payloads: u32) -> usize {
        size as usize + (payloads as usize + 1) * size_of::<Extent>()
    }

    /// Reserves `len` bytes, if they are free in one piece.
    pub(super) fn reserve(&mut self, len: u32) -> Option<Extent> {
        if len == 0 {
            return Some(Extent::default());
        } else if self.payloads_left == 0 {
            return None;
        }
        let nth = self.gaps.iter().position(|gap| gap.len >= len)?;
        let gap = self.gaps[nth];
        if gap.len == len {
            self.gaps.remove(nth);
        } else {
            self.gaps[nth] = Extent { at: gap.at + len, len: gap.len - len };
        }
        self.payloads_left -= 1;
        self.bytes.resize(self.bytes.len().max((gap.at + len) as usize), 0);
        Some(Extent { at: gap.at, len })
    }

    /// Copies a payload into the buffer, if there is room.
    pub(super) fn store(&mut self, payload: &[u8]) -> Option<Extent> {
        let extent = self.reserve(payload.len() as u32)?;
        self.get_mut(extent).copy_from_slice(payload);
        Some(extent)
    }

    /// Frees an extent. Its bytes stay until another payload is written there.
    pub(super) fn free(&mut self, extent: Extent) {
        if extent.len == 0 {
            return;
        }
        self.payloads_left += 1;
        let nth = self.gaps.partition_point(|gap| gap.at < extent.at);
        let (before, after) = (self.gaps[..nth].last().copied(), self.gaps.get(nth).copied());
        debug_assert!(
            before.is_none_or(|gap| gap.end() <= extent.at) && after.is_none_or(|gap| extent.end() <= gap.at),
            "no extent is freed twice"
        );
        match (before.filter(|gap| gap.end() == extent.at), after.filter(|gap| gap.at == extent.end())) {
            (Some(_), Some(_)) => self.gaps[nth - 1].len += extent.len + self.gaps.remove(nth).len,
            (Some(_), None) => self.gaps[nth - 1].len += extent.len,
            (None, Some(after)) => self.gaps[nth] = Extent { at: extent.at, len: extent.len + after.len },
            (None, None) => self.gaps.insert(nth, extent),
        }
    }

    pub(super) fn get(&self, extent: Extent) -> &[u8] {
        &self.bytes[extent.at as usize..][..extent.len as usize]
    }

    pub(super) fn get_mut(&mut self, extent: Extent) -> &mut [u8] {
        &mut self.bytes[extent.at as usize..][..extent.len as usize]
    }

    #[cfg(feature = "sim-hooks")]
    pub(super) fn is_empty(&self) -> bool {
        self.payloads_left as usize + 1 == self.gaps.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_gap_that_fits_is_used() {
        let mut buffer = Buffer::new(10, 3);
        let [a, b, c] = [&b"aaa"[..], b"bbbb", b"cc"].map(|payload| buffer.store(payload).expect("room"));
        assert_eq!(buffer.reserve(1), None, "three payloads at most");
        buffer.free(a);
        assert_eq!(buffer.reserve(4), None, "four bytes are free, but not in one piece");
        assert_eq!(buffer.store(b"ddd"), Some(a));
        assert_eq!([a, b, c].map(|extent| buffer.get(extent)), [&b"ddd"[..], b"bbbb", b"cc"]);
        buffer.free(c);
        assert_eq!((buffer.reserve(4), buffer.reserve(3)), (None, Some(Extent { at: 7, len: 3 })));
    }

    #[test]
    fn it_matches_a_search_over_all_bytes() {
        let (mut rng, mut buffer) = (crate::types::Rng::from_seed(1), Buffer::new(60, 12));
        let mut taken: Vec<Extent> = Vec::new();
        for _ in 0..20_000 {
            if rng.below(5) < 2 && !taken.is_empty() {
                buffer.free(taken.swap_remove(rng.below(taken.len() as u32) as usize));
                continue;
            }
            let len = 1 + rng.below(8);
            let is_free = |new: &Extent| taken.iter().all(|old| old.end() <= new.at || new.end() <= old.at);
            let first = (0..=60 - len).map(|at| Extent { at, len }).find(is_free).filter(|_| taken.len() < 12);
            assert_eq!(buffer.reserve(len), first);
            assert!(buffer.gaps.len() <= 13 && buffer.gaps.is_sorted_by(|a, b| a.end() < b.at));
            taken.extend(first);
        }
    }
}
