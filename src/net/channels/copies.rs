//! Room for a result of unknown length. A caller allocates it, and its call fills it in the event loop.

use super::calls::{Caller, Turn};
use crate::net::error::CommandError;
use crate::wire::MAX_MAX_DATAGRAM;

/// The usual room for byte strings, and that for rows, in bytes.
pub(crate) const ROOM: usize = 64 << 10;

const _: () = assert!(ROOM > 2 * MAX_MAX_DATAGRAM, "there is room for any entry, which fits one datagram");

/// A list of fixed capacity. Each row has a `T`, which owns no memory yet, and `N` byte strings.
pub(crate) struct Copies<T, const N: usize> {
    /// The rows, with the lengths of their strings.
    rows: Vec<(T, [usize; N])>,
    bytes: Vec<u8>,
    /// The room that all rows so far need, including those that did not fit.
    rows_needed: usize,
    bytes_needed: usize,
}

impl<T, const N: usize> Copies<T, N> {
    pub(crate) fn new(rows: usize, bytes: usize) -> Self {
        Self { rows: Vec::with_capacity(rows), bytes: Vec::with_capacity(bytes), rows_needed: 0, bytes_needed: 0 }
    }

    /// Appends a row. Returns `false` if this row or an earlier one did not fit.
    pub(crate) fn push(&mut self, row: T, strings: [&[u8]; N]) -> bool {
        let lengths = strings.map(<[u8]>::len);
        self.rows_needed += 1;
        self.bytes_needed += lengths.iter().sum::<usize>();
        if self.is_complete() {
            self.rows.push((row, lengths));
            strings.iter().for_each(|string| self.bytes.extend_from_slice(string));
        }
        self.is_complete()
    }

    /// Whether this many further rows and bytes fit.
    pub(crate) fn has_room(&self, rows: usize, bytes: usize) -> bool {
        self.rows_needed + rows <= self.rows.capacity() && self.bytes_needed + bytes <= self.bytes.capacity()
    }

    fn is_complete(&self) -> bool {
        self.rows_needed <= self.rows.capacity() && self.bytes_needed <= self.bytes.capacity()
    }

    /// Moves the list out of a call's closure into its result.
    pub(crate) fn take(&mut self) -> Self {
        core::mem::replace(self, Self::new(0, 0))
    }

    /// Returns the rows with their strings. This allocates.
    pub(crate) fn into_rows(self) -> impl Iterator<Item = (T, [Vec<u8>; N])> {
        let (bytes, mut end) = (self.bytes, 0);
        self.rows.into_iter().map(move |(row, lengths)| {
            let strings = lengths.map(|len| {
                end += len;
                bytes[end - len..end].to_vec()
            });
            (row, strings)
        })
    }
}

impl<T> Copies<T, 0> {
    pub(crate) fn extend(&mut self, rows: impl Iterator<Item = T>) {
        for row in rows {
            self.push(row, []);
        }
    }

    pub(crate) fn into_vec(self) -> Vec<T> {
        self.into_rows().map(|(row, [])| row).collect()
    }
}

impl Caller {
    /// Lets `read` fill a list in the event loop, and returns its result and the list. If the list is too short, repeats
    /// the call with a longer one, so that the whole result is from one moment.
    pub(crate) fn copy<R: Send + 'static, T: Send + 'static, const N: usize>(
        &self,
        read: impl Fn(&Turn<'_>, &mut Copies<T, N>) -> R + Clone + Send + 'static,
    ) -> Result<(R, Copies<T, N>), CommandError> {
        let mut room = Copies::new(ROOM / size_of::<T>(), if N == 0 { 0 } else { ROOM });
        loop {
            let read = read.clone();
            let (result, copies) = self.call(move |turn| (read(turn, &mut room), room.take()))?;
            if copies.is_complete() {
                return Ok((result, copies));
            }
            // The result may grow until the next call.
            room = Copies::new(2 * copies.rows_needed, 2 * copies.bytes_needed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_ends_before_the_first_row_that_does_not_fit() {
        let rows = [(1, [&b"ab"[..], b"c"]), (2, [b"", b"def"]), (3, [b"", b""])];
        for (room, bytes, kept, reason) in [
            (3, 6, 3, "all fits exactly"),
            (2, 6, 2, "one row too many"),
            (3, 5, 1, "one byte too many, and the empty row must not follow a gap"),
            (0, 0, 0, "no room"),
        ] {
            let mut copies = Copies::new(room, bytes);
            assert_eq!(rows.iter().filter(|(row, strings)| copies.push(*row, *strings)).count(), kept, "{reason}");
            assert_eq!((copies.rows.capacity(), copies.bytes.capacity()), (room, bytes), "{reason}");
            assert_eq!((copies.rows_needed, copies.bytes_needed), (3, 6), "{reason}");
            let expected = rows[..kept].iter().map(|(row, strings)| (*row, strings.map(<[u8]>::to_vec)));
            assert!(copies.into_rows().eq(expected), "{reason}");
        }
    }
}
