//! The keys that a node holds, and how it uses them.

use core::fmt;

use arrayvec::ArrayVec;

use super::key::{Key, KeyId};

/// The most keys that a [`Keyring`] can hold.
pub const KEYS_MAX: usize = 4;

/// The keys that a node holds: 1 to [`KEYS_MAX`]. The node seals its datagrams with the first key. It can open
/// datagrams that were sealed with any of its keys.
#[derive(Clone, Debug, PartialEq)]
pub struct Keyring(ArrayVec<Key, KEYS_MAX>);

/// The reason why some keys are no [`Keyring`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum KeyringError {
    /// There is no key.
    Empty,
    /// There are more than [`KEYS_MAX`] keys.
    TooMany,
    /// Two different keys have the same id, so datagrams would not show which of them to use.
    SameId(KeyId),
}

impl fmt::Display for KeyringError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("there is no key"),
            Self::TooMany => write!(f, "there are more than {KEYS_MAX} keys; remove those that no node seals with"),
            Self::SameId(id) => {
                write!(f, "two different keys have the id {id}, which happens by chance; make another new key")
            }
        }
    }
}

impl core::error::Error for KeyringError {}

impl Keyring {
    /// Makes a keyring of these keys. The node seals its datagrams with the first one. If a key appears twice, the
    /// second copy is ignored.
    ///
    /// # Errors
    /// If there is no key or more than [`KEYS_MAX`], or if two different keys have the same id.
    pub fn new(keys: impl IntoIterator<Item = Key>) -> Result<Self, KeyringError> {
        let mut ring = ArrayVec::<Key, KEYS_MAX>::new();
        for key in keys {
            match ring.iter().find(|other| other.id() == key.id()) {
                Some(other) if *other == key => {}
                Some(_) => return Err(KeyringError::SameId(key.id())),
                None => ring.try_push(key).map_err(|_| KeyringError::TooMany)?,
            }
        }
        if ring.is_empty() { Err(KeyringError::Empty) } else { Ok(Self(ring)) }
    }

    /// Returns the ids of all keys. The first id is that of the key with which the node seals.
    pub fn ids(&self) -> impl Iterator<Item = KeyId> + '_ {
        self.0.iter().map(Key::id)
    }

    /// Returns all keys, in their order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Key> {
        self.0.iter()
    }

    /// Returns the key with which the node seals its datagrams.
    #[must_use]
    pub fn first(&self) -> &Key {
        &self.0[0]
    }

    /// Returns the key with this id, or `None` if the keyring does not have it.
    #[must_use]
    pub fn get(&self, id: KeyId) -> Option<&Key> {
        self.0.iter().find(|key| key.id() == id)
    }
}

/// The keys of a node, and two switches: whether it accepts unsealed datagrams, and whether it sends its own datagrams
/// unsealed. With these switches, the nodes of a running cluster can begin or stop to seal one by one, and still
/// understand each other at each step.
///
/// | step, at one node after the other | accepts unsealed | sends unsealed |
/// |---|---|---|
/// | 1. give it the key | yes | yes |
/// | 2. begin to seal, when all have the key | yes | no |
/// | 3. demand seals, when all seal | no | no |
///
/// To stop sealing, take the same steps back. Nodes without the key take part until step 2 begins. As long as nodes
/// accept unsealed datagrams, sealing protects only from readers, not from forgers.
#[derive(Clone, Debug, PartialEq)]
pub struct Sealing {
    keys: Keyring,
    accept_unsealed: bool,
    send_unsealed: bool,
}

/// Seals with this one key.
impl From<Key> for Sealing {
    fn from(key: Key) -> Self {
        Self::new(Keyring(ArrayVec::from_iter([key])))
    }
}

impl Sealing {
    /// Creates the settings of a node that seals all its datagrams, and accepts only sealed ones.
    #[must_use]
    pub const fn new(keys: Keyring) -> Self {
        Self { keys, accept_unsealed: false, send_unsealed: false }
    }

    /// Sets whether the node also accepts datagrams that are not sealed. Default: no.
    #[must_use]
    pub fn accept_unsealed(self, accept_unsealed: bool) -> Self {
        Self { accept_unsealed, ..self }
    }

    /// Sets whether the node sends its datagrams unsealed, although it has a key. Default: no.
    #[must_use]
    pub fn send_unsealed(self, send_unsealed: bool) -> Self {
        Self { send_unsealed, ..self }
    }

    /// Returns the same settings with other keys.
    pub(crate) const fn with_keys(&self, keys: Keyring) -> Self {
        Self { keys, accept_unsealed: self.accept_unsealed, send_unsealed: self.send_unsealed }
    }

    /// Returns the keys.
    #[must_use]
    pub const fn keys(&self) -> &Keyring {
        &self.keys
    }

    /// Returns whether the node also accepts datagrams that are not sealed.
    #[must_use]
    pub const fn accepts_unsealed(&self) -> bool {
        self.accept_unsealed
    }

    /// Returns whether the node sends its datagrams unsealed.
    #[must_use]
    pub const fn sends_unsealed(&self) -> bool {
        self.send_unsealed
    }

    /// Returns the key with which the node seals its datagrams, or `None` if it sends them unsealed.
    pub(crate) fn sender_key(&self) -> Option<&Key> {
        if self.send_unsealed { None } else { Some(self.keys.first()) }
    }
}

#[cfg(all(test, feature = "seal"))]
mod tests {
    use super::*;

    /// Returns keys with different ids.
    fn keys() -> Vec<Key> {
        let mut keys: Vec<Key> = Vec::new();
        for n in 0..=u8::MAX {
            let key = Key::from_bytes(&core::array::from_fn(|i| n ^ i as u8));
            if keys.iter().all(|other| other.id() != key.id()) {
                keys.push(key);
            }
        }
        keys
    }

    #[test]
    fn a_ring_has_one_to_four_keys() {
        let keys = keys();
        let ring =
            |indexes: &[usize]| Keyring::new(indexes.iter().map(|at| keys[*at].clone())).map(|ring| ring.0.len());
        assert_eq!(ring(&[]), Err(KeyringError::Empty));
        assert_eq!((ring(&[0]), ring(&[0, 1, 2, 3])), (Ok(1), Ok(4)));
        assert_eq!(ring(&[0, 1, 2, 3, 4]), Err(KeyringError::TooMany));
        assert_eq!(ring(&[0, 1, 0]), Ok(2), "a key may be repeated");
    }

    #[test]
    fn keys_with_one_id_are_refused() {
        let all = (0..=u8::MAX).map(|n| Key::from_bytes(&core::array::from_fn(|i| n ^ i as u8)));
        let mut all: Vec<Key> = all.collect();
        all.sort_by_key(Key::id);
        let twins = all.windows(2).find(|pair| pair[0].id() == pair[1].id()).expect("256 keys have at most 255 ids");
        assert_eq!(Keyring::new(twins.to_vec()), Err(KeyringError::SameId(twins[0].id())));
    }
}
