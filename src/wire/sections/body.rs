//! Reads the body of a section: one record, several records of the same size, or a layout of its own.

use zerocopy::{FromBytes, Immutable, KnownLayout, Unaligned};

/// A record of fixed size in a section.
pub trait Record: FromBytes + KnownLayout + Immutable + Unaligned {
    /// Whether every value in the record is valid. By default it is, because most records cannot hold an invalid value.
    fn check(&self) -> bool {
        true
    }
}

/// The content of a section, as a view into the datagram.
pub trait Body<'a>: Sized {
    /// Whether a section of this kind can hold several records. If not, each record is sent in a section of its own.
    const HOLDS_MANY: bool = false;

    /// Returns a view of the body, or `None` if its length does not match `count`, the number of records in the section
    /// header.
    fn read(count: u8, body: &'a [u8]) -> Option<Self>;

    /// Whether every value in the body is valid.
    fn check(&self) -> bool;
}

impl<'a, T: Record> Body<'a> for &'a T {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        if count == 1 { T::ref_from_bytes(body).ok() } else { None }
    }

    fn check(&self) -> bool {
        (**self).check()
    }
}

impl<'a, T: Record> Body<'a> for &'a [T] {
    const HOLDS_MANY: bool = true;

    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        <[T]>::ref_from_bytes(body).ok().filter(|records| records.len() == usize::from(count) && count > 0)
    }

    fn check(&self) -> bool {
        self.iter().all(T::check)
    }
}

/// Splits the body of a section into a fixed part and the `count` records after it. Returns `None` if the body is
/// longer or shorter than that.
pub fn head_and_records<H, R>(count: u8, body: &[u8]) -> Option<(&H, &[R])>
where
    H: FromBytes + KnownLayout + Immutable + Unaligned,
    R: FromBytes + Immutable + Unaligned,
{
    let (head, rest) = H::ref_from_prefix(body).ok()?;
    let records = <[R]>::ref_from_bytes(rest).ok()?;
    (records.len() == usize::from(count)).then_some((head, records))
}
