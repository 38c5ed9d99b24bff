//! An owned copy of a key of the replicated state.

use core::fmt;

use crate::wire::{KEY_MAX, STORED_KEY_MAX};

/// An inline copy of a key of the replicated state. It stays valid after the entry is removed.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Key {
    len: u8,
    bytes: [u8; STORED_KEY_MAX],
}

impl Key {
    /// Copies a key. Returns `None` if it is longer than [`KEY_MAX`].
    #[must_use]
    pub fn new(key: &[u8]) -> Option<Self> {
        (key.len() <= KEY_MAX).then(|| Self::of_entry(key))
    }

    /// Copies the key of an entry in the store, which may be longer than that of a program.
    pub(crate) fn of_entry(key: &[u8]) -> Self {
        let mut bytes = [0; STORED_KEY_MAX];
        bytes[..key.len()].copy_from_slice(key);
        Self { len: key.len() as u8, bytes }
    }

    /// Returns the bytes of the key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.as_bytes().escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlong_keys_are_refused() {
        for len in [0, 1, KEY_MAX] {
            let text = [b'k'; KEY_MAX];
            assert_eq!(Key::new(&text[..len]).expect("short enough").as_bytes(), &text[..len]);
        }
        assert_eq!(Key::new(&[b'k'; KEY_MAX + 1]), None);
        assert_eq!(format!("{:?}", Key::new(b"a\n\xff").expect("short")), r#""a\n\xff""#);
    }
}
