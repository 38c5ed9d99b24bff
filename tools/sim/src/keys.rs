//! Encryption keys for simulations.

use bruit::seal::{Key, Keyring, Sealing};

/// Returns the keys with these numbers, of which the first one encrypts. Keys with different numbers have different
/// ids. Returns `None` if the numbers make no keyring.
#[must_use]
pub fn numbered_keys(numbers: &[u8]) -> Option<Sealing> {
    let candidate = |n: u32| Key::from_bytes(&core::array::from_fn(|at| n.to_le_bytes()[at % 4]));
    let key = |number: &u8| (0..1 << 16).map(candidate).find(|key| key.id().get() == *number);
    Keyring::new(numbers.iter().map(key).collect::<Option<Vec<_>>>()?).ok().map(Sealing::new)
}
