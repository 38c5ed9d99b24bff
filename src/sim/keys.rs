//! Encryption keys for simulations.

use crate::seal::Sealing;

/// Returns the keys with these numbers, of which the first one encrypts. Keys with different numbers have different
/// ids. Returns `None` if the numbers make no keyring, or if the library was built without the feature `seal`.
#[must_use]
pub fn numbered_keys(numbers: &[u8]) -> Option<Sealing> {
    #[cfg(feature = "seal")]
    {
        use crate::seal::Key;
        use crate::seal::Keyring;
        let candidate = |n: u32| Key::from_bytes(&core::array::from_fn(|at| n.to_le_bytes()[at % 4]));
        let key = |number: &u8| (0..1 << 16).map(candidate).find(|key| key.id().get() == *number);
        Keyring::new(numbers.iter().map(key).collect::<Option<Vec<_>>>()?).ok().map(Sealing::new)
    }
    #[cfg(not(feature = "seal"))]
    {
        let _ = numbers;
        None
    }
}
