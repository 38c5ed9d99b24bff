//! Encodes and decodes the nonces of pings. An ack repeats the nonce of its ping, and the nonce contains the index of
//! the probe or relay to which the ping belongs (rule R5 in `CONTRIBUTING.md`).
//!
//! ```text
//!  probe:  sequence (23 bits) | index (6 bits)  | phase (2 bits: 0, 1, 2 direct pings, 3 through helpers) | 0
//!  relay:  sequence (19 bits) | index (12 bits) | 1
//!  fast:   0 (23 bits)        | 11 | number (6 bits) | 0    fast suspicion: a ping, or a request to a helper
//!  self:   0 (23 bits)        | 10 | index (6 bits) | 0     request to ping the sender itself, to check its address
//!  padded: 0 (23 bits)        | 0 | number (7 bits, not 0) | 0      padded ping, which measures a path
//!  0       a ping that is only sent to get updates with its ack
//! ```
//!
//! A nonce has a meaning only for the node that made it, except that the receiver of a ping recognizes a fast one.

use crate::config::DIRECT_PINGS_MAX;

const _: () = assert!(DIRECT_PINGS_MAX <= 3, "phase 3 stands for the helpers");

/// The step of a probe to which a nonce belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeStep {
    /// A direct ping of the probe: the first (0), the second (1) or the third (2).
    Direct(u8),
    /// The requests to helpers.
    Helpers,
}

/// The nonce of a ping that is only sent to get updates with its ack. It cannot collide with a probe's nonce, whose
/// sequence number is at least 1. The same holds for [`self_ping`] and [`padded_ping`].
pub const FOR_UPDATES: u32 = 0;

/// Returns the nonce of one step of a probe. `index` is the index of the probe.
#[must_use]
pub const fn probe(sequence: u32, index: u32, step: ProbeStep) -> u32 {
    let phase = match step {
        ProbeStep::Direct(nth) => nth as u32,
        ProbeStep::Helpers => 3,
    };
    debug_assert!(0 < sequence && sequence < 1 << 23 && index < 1 << 6);
    (sequence << 9) | (index << 3) | (phase << 1)
}

/// Returns the nonce of a ping that this node sends for another member. `index` is the index of the relay.
#[must_use]
pub const fn relay(sequence: u32, index: u32) -> u32 {
    debug_assert!(sequence < 1 << 19 && index < 1 << 12);
    (sequence << 13) | (index << 1) | 1
}

/// Returns the nonce of a request to ping this node itself, for a [reachability check](crate::members::paths). `index`
/// is the position of the asked member in that check.
#[must_use]
pub const fn self_ping(index: u32) -> u32 {
    debug_assert!(index < 1 << 6);
    1 << 8 | index << 1
}

/// The highest number in the nonce of a fast ping.
pub const FAST_NUMBER_MAX: u8 = 63;

/// Returns a nonce of [fast suspicion](super::fast_watch). `number` is 0 if the answer need not be recognized.
#[must_use]
pub const fn fast(number: u8) -> u32 {
    debug_assert!(number <= FAST_NUMBER_MAX);
    0b11 << 7 | (number as u32) << 1
}

/// Whether a nonce belongs to fast suspicion.
#[must_use]
pub const fn is_fast(nonce: u32) -> bool {
    nonce & !((FAST_NUMBER_MAX as u32) << 1) == fast(0)
}

/// Returns the nonce of a padded ping, which probes the path MTU.
#[must_use]
pub const fn padded_ping(number: u8) -> u32 {
    debug_assert!(0 < number && number < 1 << 7, "0 is the nonce of a ping that only asks for updates");
    (number as u32) << 1
}

/// The decoded content of a nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nonce {
    /// The index of a probe, and the step of the probe to which the nonce belongs.
    Probe(u32, ProbeStep),
    /// A ping that this node sent for another member, with the index of the relay.
    Relay(u32),
    /// A request to ping this node itself, with the position of the asked member in the reachability check.
    SelfPing(u32),
    /// A padded ping (a path MTU probe), with its sequence number.
    PaddedPing(u8),
    /// A ping or a ping request of fast suspicion.
    Fast,
}

/// Decodes any nonce except [`FOR_UPDATES`]. An ack may be late, and the probe or relay at the decoded index may be a
/// newer one. So the caller must compare the nonce with that of the present probe or relay.
#[must_use]
pub const fn decode(nonce: u32) -> Nonce {
    if nonce & 1 == 1 {
        return Nonce::Relay((nonce >> 1) & 0xfff);
    }
    if nonce >> 8 == 1 {
        return if is_fast(nonce) { Nonce::Fast } else { Nonce::SelfPing((nonce >> 1) & 0x3f) };
    }
    if nonce >> 8 == 0 {
        return Nonce::PaddedPing((nonce >> 1) as u8);
    }
    let index = (nonce >> 3) & 0x3f;
    match (nonce >> 1) & 3 {
        3 => Nonce::Probe(index, ProbeStep::Helpers),
        nth => Nonce::Probe(index, ProbeStep::Direct(nth as u8)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonces_identify_their_request() {
        for index in [0, 1, 63] {
            for step in [ProbeStep::Direct(0), ProbeStep::Direct(1), ProbeStep::Direct(2), ProbeStep::Helpers] {
                assert_eq!(decode(probe((1 << 23) - 1, index, step)), Nonce::Probe(index, step));
            }
        }
        assert_eq!(decode(relay((1 << 19) - 1, 4_095)), Nonce::Relay(4_095));
        assert_eq!([0, 1, 63].map(|index| decode(self_ping(index))), [0, 1, 63].map(Nonce::SelfPing));
        assert_eq!([0, 1, FAST_NUMBER_MAX].map(|number| decode(fast(number))), [Nonce::Fast; 3]);
        assert_eq!(decode(probe(1, 0, ProbeStep::Direct(0))), Nonce::Probe(0, ProbeStep::Direct(0)));
        for number in [1, 2, 127] {
            assert_eq!(decode(padded_ping(number)), Nonce::PaddedPing(number));
        }
    }
}
