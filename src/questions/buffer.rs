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
}

/// A first-fit allocator. Short payloads gather at the start, which leaves the end free for a long one.
#[derive(Debug)]
pub(super) struct Buffer {
    /// The bytes up to the end of the highest extent so far. The rest is reserved, but not touched.
    bytes: Vec<u8>,
    size: u32,
    /// The extents in use, in ascending order. Empty ones are not listed.
    taken: Vec<Extent>,
}

impl Buffer {
    /// Creates a buffer of `size` bytes for at most `payloads` payloads.
    pub(super) fn new(size: u32, payloads: u32) -> Self {
        Self { bytes: Vec::with_capacity(size as usize), size, taken: Vec::with_capacity(payloads as usize) }
    }

    pub(super) const fn memory_bytes(size: u32, payloads: u32) -> usize {
        size as usize + payloads as usize * size_of::<Extent>()
    }

    /// Reserves `len` bytes, if they are free in one piece.
    pub(super) fn reserve(&mut self, len: u32) -> Option<Extent> {
        if len == 0 {
            return Some(Extent::default());
        }
        let (mut at, mut nth) = (0, 0);
        while let Some(next) = self.taken.get(nth).filter(|next| next.at - at < len) {
            (at, nth) = (next.at + next.len, nth + 1);
        }
        if self.size - at < len || self.taken.len() == self.taken.capacity() {
            return None;
        }
        self.taken.insert(nth, Extent { at, len });
        self.bytes.resize(self.bytes.len().max((at + len) as usize), 0);
        Some(Extent { at, len })
    }

    /// Copies a payload into the buffer, if there is room.
    pub(super) fn store(&mut self, payload: &[u8]) -> Option<Extent> {
        let extent = self.reserve(payload.len() as u32)?;
        self.get_mut(extent).copy_from_slice(payload);
        Some(extent)
    }

    /// Frees an extent. Its bytes stay until another payload is written there.
    pub(super) fn free(&mut self, extent: Extent) {
        match self.taken.binary_search(&extent) {
            Ok(nth) => drop(self.taken.remove(nth)),
            Err(_) => debug_assert_eq!(extent.len, 0, "no extent is freed twice"),
        }
    }

    pub(super) fn get(&self, extent: Extent) -> &[u8] {
        &self.bytes[extent.at as usize..][..extent.len as usize]
    }

    pub(super) fn get_mut(&mut self, extent: Extent) -> &mut [u8] {
        &mut self.bytes[extent.at as usize..][..extent.len as usize]
    }

    #[cfg(feature = "sim")]
    pub(super) fn is_empty(&self) -> bool {
        self.taken.is_empty()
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
}
