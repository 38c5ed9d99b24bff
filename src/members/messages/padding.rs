//! Section kind 46, padding: bytes without content. The body may have any length.

use crate::wire::Body;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 46;

/// The body of a padding section. Its bytes have no meaning, so nothing is kept of them.
#[derive(Clone, Copy, Debug)]
pub struct Padding;

impl Body<'_> for Padding {
    fn read(count: u8, _body: &[u8]) -> Option<Self> {
        (count == 0).then_some(Self)
    }

    fn check(&self) -> bool {
        true
    }
}
