//! The record that a key was removed from a cluster. It is a shared key that never expires, so it reaches members that
//! were away, and data folders keep it.
//!
//! Its name has the id of the key, so there are at most 255. Its value has the fingerprint, so a later key with the same
//! id is not affected.

use core::fmt::Write;

use arrayvec::ArrayString;

use super::key::{Key, KeyFingerprint, KeyId};

/// The prefix of the names of the records. The id of the key follows.
pub(crate) const PREFIX: &str = "bruit.keyring.remove.";
/// The value of the records that expired after a day, which old data folders may hold. They name a key by its id alone.
const ANY_KEY: &[u8] = b"1";

/// Returns the name of the record for keys with this id.
pub(crate) fn name(id: KeyId) -> ArrayString<{ PREFIX.len() + 2 }> {
    let mut name = ArrayString::new();
    write!(name, "{PREFIX}{id}").expect("an id has two digits");
    name
}

/// Returns the fingerprints in the value of a record, where spaces separate them.
pub(crate) fn fingerprints(value: &[u8]) -> impl Iterator<Item = KeyFingerprint> {
    let words = str::from_utf8(value).unwrap_or_default().split(' ').filter(|word| word.len() == 16);
    words.filter_map(|word| u64::from_str_radix(word, 16).ok()).map(KeyFingerprint)
}

/// Whether the record for the id of `key`, which has this value, removes that key.
pub(crate) fn removes(value: &[u8], key: &Key) -> bool {
    value == ANY_KEY || fingerprints(value).any(|removed| removed == key.fingerprint())
}
