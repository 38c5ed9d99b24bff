//! Section kind 78, question offer: announces a question, and asks the receiver to fetch its payload.
//!
//! ```text
//!  0  sender's number of the exchange u64      8  topic u64
//! 16  length of the payload u32               20  milliseconds until the deadline u32
//! 24  milliseconds before a repeat u16        26  1 for a message, else 0      27  zero
//! ```

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::config::QUESTION_PAYLOAD_MAX;
use crate::context::{QueuedExtension, SendMode};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 78;

/// The longest time until the deadline of a question: one day.
pub(crate) const TIMEOUT_MAX_MS: u32 = 86_400_000;

/// Announces a question.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawOffer {
    /// The number that the asker has given to the exchange; never 0.
    pub from: U64,
    /// The topic.
    pub topic: U64,
    /// The length of the payload in bytes.
    pub len: U32,
    /// The time for which the asker still waits, in milliseconds.
    pub timeout_ms: U32,
    /// The time after which either side repeats a datagram that got no response, in milliseconds; never 0.
    pub repeat_ms: U16,
    /// 1 if the asker wants only a receipt, else 0.
    pub is_message: u8,
    /// Reserved.
    pub zero: u8,
}

const _: () = assert!(size_of::<RawOffer>() == 28);

impl RawOffer {
    /// Returns the offer in the body of a section, if that has the right length.
    #[must_use]
    pub fn parse(body: &[u8]) -> Option<&Self> {
        Self::ref_from_bytes(body).ok()
    }
}

impl Record for RawOffer {
    fn check(&self) -> bool {
        let is_in_range = self.len.get() as usize <= QUESTION_PAYLOAD_MAX && self.timeout_ms.get() <= TIMEOUT_MAX_MS;
        is_in_range && self.from.get() != 0 && self.repeat_ms.get() != 0 && self.is_message <= 1 && self.zero == 0
    }
}

impl QueuedExtension for RawOffer {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_as_documented() {
        let offer = RawOffer {
            from: 0x0400_0080.into(),
            topic: 0x1122_3344_5566_7788.into(),
            len: 4.into(),
            timeout_ms: 5_000.into(),
            repeat_ms: 10.into(),
            is_message: 0,
            zero: 0,
        };
        let golden = b"\x80\0\0\x04\0\0\0\0\x88\x77\x66\x55\x44\x33\x22\x11\x04\0\0\0\x88\x13\0\0\x0a\0\0\0";
        assert_eq!(offer.as_bytes(), golden);
        let cases = [
            (RawOffer { len: 65_536.into(), timeout_ms: TIMEOUT_MAX_MS.into(), is_message: 1, ..offer }, true),
            (RawOffer { len: 65_537.into(), ..offer }, false),
            (RawOffer { timeout_ms: (TIMEOUT_MAX_MS + 1).into(), ..offer }, false),
            (RawOffer { from: 0.into(), ..offer }, false),
            (RawOffer { repeat_ms: 0.into(), ..offer }, false),
            (RawOffer { is_message: 2, ..offer }, false),
            (RawOffer { zero: 1, ..offer }, false),
        ];
        cases.iter().for_each(|(offer, is_valid)| assert_eq!(offer.check(), *is_valid, "{offer:?}"));
    }
}
