//! The random number generator of a node. The same seed gives the same numbers on every machine and in every version.
//!
//! The generator is PCG XSL-RR 128/64 (O'Neill 2014) from `rand_pcg`, which guarantees that the numbers of a seed never
//! change. It must not be used for secrets.

use rand_core::{Rng as _, SeedableRng};
use rand_pcg::Pcg64;
use siphasher::sip::SipHasher24;

/// A random number generator whose numbers depend on its seed alone.
#[derive(Clone, Debug)]
pub struct Rng(Pcg64);

impl Rng {
    /// Returns a generator that begins with this seed.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        Self(Pcg64::seed_from_u64(seed))
    }

    /// Returns 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns 32 random bits.
    pub fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    /// Returns a random number below `n`, or 0 for `n = 0`. The numbers are not perfectly uniform: the probability of
    /// each is off by less than 2^-64.
    pub fn below(&mut self, n: u32) -> u32 {
        ((u128::from(self.next_u64()) * u128::from(n)) >> 64) as u32
    }
}

/// The secret key of a node's keyed hashes. Nobody can predict their results without it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HashKey(pub u128);

impl HashKey {
    /// Draws a preliminary key, for the time until the node gets a secret one.
    pub fn random(rng: &mut Rng) -> Self {
        let high = rng.next_u64();
        Self(u128::from(high) << 64 | u128::from(rng.next_u64()))
    }

    /// Returns a SipHash-2-4 with this key.
    pub fn hasher(self) -> SipHasher24 {
        SipHasher24::new_with_keys((self.0 >> 64) as u64, self.0 as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn below_covers_its_whole_range() {
        let mut rng = Rng::from_seed(1);
        let mut seen = [false; 7];
        for _ in 0..500 {
            seen[rng.below(7) as usize] = true;
        }
        assert_eq!(seen, [true; 7]);
        assert_eq!(rng.below(0), 0);
    }

    #[test]
    fn seeded_sequences_never_change() {
        let mut rng = Rng::from_seed(42);
        assert_eq!([rng.next_u64(), rng.next_u64()], [RECORDED[0], RECORDED[1]]);
    }

    const RECORDED: [u64; 2] = [4_178_418_447_715_145_737, 4_410_739_922_618_931_473];
}
