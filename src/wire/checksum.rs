//! Computes the checksum of a datagram: XXH3-64 with a seed.
//!
//! Two crates compute the same hash, because each is faster for some lengths. `twox-hash` uses AVX2 if the processor has
//! it, and then takes 56 ns for a full datagram, where `xxhash-rust` takes 90. For a ping, it takes 7 ns in place of 5.

/// The length in bytes up to which `xxhash-rust` is faster.
const SHORT_MAX: usize = 128;

/// Returns the checksum of `bytes`.
#[inline(always)]
pub(super) fn checksum(bytes: &[u8], seed: u64) -> u64 {
    if bytes.len() <= SHORT_MAX { xxhash_rust::xxh3::xxh3_64_with_seed(bytes, seed) } else { of_long(bytes, seed) }
}

#[inline(never)]
fn of_long(bytes: &[u8], seed: u64) -> u64 {
    twox_hash::XxHash3_64::oneshot_with_seed(seed, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use crate::wire::MAX_MAX_DATAGRAM;

    #[test]
    fn both_crates_agree_at_every_length() {
        let mut rng = Rng::from_seed(1);
        let bytes: Vec<u8> = (0..MAX_MAX_DATAGRAM).map(|_| rng.next_u32() as u8).collect();
        for len in 0..=bytes.len() {
            for seed in [0, rng.next_u64()] {
                let expected = xxhash_rust::xxh3::xxh3_64_with_seed(&bytes[..len], seed);
                assert_eq!(checksum(&bytes[..len], seed), expected, "{len} bytes, seed {seed}");
            }
        }
    }
}
