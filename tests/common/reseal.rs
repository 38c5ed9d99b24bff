//! Gives an altered datagram a valid checksum, so that tests reach the checks that follow the checksum.

use super::envelope::Envelope;

/// The length of the checksum in bytes.
pub const CHECK: usize = 8;

/// Replaces the checksum at the end of a datagram with a valid one.
pub fn reseal(bytes: &mut [u8], envelope: &Envelope) {
    let (covered, check) = bytes.split_last_chunk_mut::<CHECK>().expect("a datagram is longer than its checksum");
    *check = xxhash_rust::xxh3::xxh3_64_with_seed(covered, envelope.binding().seed()).to_le_bytes();
}
