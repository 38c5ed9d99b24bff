//! The ids of the keys that one member has, and their form in an answer:
//!
//! ```text
//!  flags (bit 0: sends unsealed) | count | ids of the keys | count | ids of the stored keys |
//!  for each of these keys: id, fingerprint (8 bytes)
//! ```

use std::collections::BTreeMap;

use crate::seal::{KeyFingerprint, KeyId};
use crate::types::Name;

/// The keys of one member, by their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberKeys {
    /// The name of the member.
    pub name: Name,
    /// The keys that it accepts. It encrypts with the first one, unless it [sends unsealed](Self::sends_unsealed).
    pub keys: Vec<KeyId>,
    /// The keys with which it would start again, in their order: those in its key file, or that its program has stored.
    pub stored: Vec<KeyId>,
    /// Whether it does not encrypt yet.
    pub sends_unsealed: bool,
    /// The fingerprints of the keys in both lists.
    pub(super) fingerprints: BTreeMap<KeyId, KeyFingerprint>,
}

impl MemberKeys {
    /// Returns the key with which the member encrypts, if it does.
    #[must_use]
    pub fn in_use(&self) -> Option<KeyId> {
        if self.sends_unsealed { None } else { self.keys.first().copied() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.sends_unsealed)];
        for ids in [&self.keys, &self.stored] {
            bytes.push(ids.len() as u8);
            bytes.extend(ids.iter().map(|id| id.get()));
        }
        for (id, fingerprint) in &self.fingerprints {
            bytes.push(id.get());
            bytes.extend(fingerprint.0.to_le_bytes());
        }
        bytes
    }

    pub(super) fn decode(name: Name, bytes: &[u8]) -> Option<Self> {
        let (flags, mut rest) = bytes.split_first()?;
        let mut ids = || {
            let (count, after) = rest.split_first()?;
            let ids;
            (ids, rest) = after.split_at_checked(usize::from(*count))?;
            ids.iter().map(|id| KeyId::new(*id)).collect::<Option<Vec<_>>>()
        };
        let (keys, stored) = (ids()?, ids()?);
        let entry =
            |&[id, ref print @ ..]: &[u8; 9]| Some((KeyId::new(id)?, KeyFingerprint(u64::from_le_bytes(*print))));
        let fingerprints: BTreeMap<_, _> = rest.as_chunks().0.iter().map(entry).collect::<Option<_>>()?;
        let is_whole = keys.iter().chain(&stored).all(|id| fingerprints.contains_key(id));
        is_whole.then_some(Self { name, keys, stored, sends_unsealed: flags & 1 != 0, fingerprints })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_answers_are_read() {
        let name = Name::new("a").expect("a name");
        let bytes = [&[1, 2, 0x7a, 0x3f, 1, 0x3f][..], &[0x3f; 9], &[0x7a; 9]].concat();
        let held = MemberKeys::decode(name, &bytes).expect("it is whole");
        assert_eq!((held.keys.len(), held.in_use(), held.encode()), (2, None, bytes.clone()));
        assert!((0..bytes.len()).all(|len| MemberKeys::decode(name, &bytes[..len]).is_none()));
        assert_eq!(MemberKeys::decode(name, &[0, 1, 0, 0]), None, "0 is no id");
    }
}
