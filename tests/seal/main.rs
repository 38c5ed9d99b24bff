//! Tests of sealing: what strangers can do to a sealed cluster, and how a running cluster begins to seal, changes its
//! keys and stops.

#[path = "../common/cast.rs"]
mod cast;
#[path = "../common/envelope.rs"]
mod envelope;
mod golden;
mod long_rumors;
#[path = "../common/pair.rs"]
mod pair;
#[path = "../common/record.rs"]
mod record;
mod rollout;
mod strangers;

use bruit::seal::{Cipher, Key, Keyring, Sealing};
use bruit::{Config, Limits, Params};

/// Returns one of several keys, all with different ids. They are for both ciphers in turn.
pub fn key(nth: u8) -> Key {
    let ciphers = [Cipher::Aegis128L, Cipher::Aes256Gcm];
    let keys = (0..=u8::MAX).map(|n| {
        let cipher = ciphers[usize::from(n % 2)];
        Key::for_cipher(cipher, &core::array::from_fn(|i| n.wrapping_mul(31) ^ i as u8)).expect("both are there")
    });
    let mut distinct: Vec<Key> = Vec::new();
    for key in keys {
        if distinct.iter().all(|other| other.id() != key.id()) {
            distinct.push(key);
        }
    }
    distinct.swap_remove(nth.into())
}

/// Returns the settings of a node with these keys that seals and demands seals.
pub fn sealing(keys: &[u8]) -> Sealing {
    Sealing::new(Keyring::new(keys.iter().map(|nth| key(*nth))).expect("one to four keys"))
}

/// Returns the parameters of a node without keys.
pub fn plain_params() -> Params {
    Params::new(&Config::default(), &Limits::for_members(16)).expect("consistent")
}

/// Returns the parameters of a node with keys.
pub fn params(sealing: Sealing) -> Params {
    plain_params().with_sealing(sealing).expect("rumors are short enough")
}
