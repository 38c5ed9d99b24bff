//! An entry of the replicated state in the form in which it is sent: a key, its value, the kind of the entry, and a
//! hash that shows whether the entry is intact.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::types::{Class, NodeId};

/// The maximum length of a key in bytes.
pub const KEY_MAX: usize = 64;
/// The maximum length of the key of an entry. That of a durable attribute begins with the id of its owner.
pub const STORED_KEY_MAX: usize = KEY_MAX + 10;
/// The number of bytes that the time to live of an entry takes.
pub(crate) const TTL_LEN: usize = size_of::<u32>();

const _: () = {
    assert!(STORED_KEY_MAX <= u8::MAX as usize, "the length of a key takes one byte");
    assert!(Class::ALL.len() <= 4, "a class takes two bits");
    let all = Nature { class: Class::Urgent, durable: true, shared: true, removed: true };
    assert!(all.bits() | 3 == Nature::MASK);
};

/// The kind of an entry and its priority. They are fixed when the entry is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Nature {
    /// The priority with which the entry is sent.
    pub class: Class,
    /// Whether the entry stays when its owner fails or leaves. Other entries are *ephemeral*: they are valid only while
    /// the instance of the owner that wrote them is up.
    pub durable: bool,
    /// Whether the key is shared, so that all members may write it. The entry is then one writer's part of the value.
    pub shared: bool,
    /// Whether the entry is a tombstone: the key has no value any more.
    pub removed: bool,
}

impl Nature {
    /// The bits that [`Nature::bits`] may set.
    pub const MASK: u8 = 0x1f;

    /// Returns the flags as they are sent and hashed: `class` in bits 0 and 1, `durable` in bit 2, `shared` in bit 3,
    /// `removed` in bit 4.
    #[must_use]
    pub const fn bits(self) -> u8 {
        self.class as u8 | (self.durable as u8) << 2 | (self.shared as u8) << 3 | (self.removed as u8) << 4
    }

    /// Reads the flags that [`Nature::bits`] returns. Returns `None` if they name no valid class, or if an unknown bit
    /// is set.
    #[must_use]
    pub fn from_bits(bits: u8) -> Option<Self> {
        let class = Class::from_code(bits & 3).filter(|_| bits & !Self::MASK == 0)?;
        Some(Self { class, durable: bits & 4 != 0, shared: bits & 8 != 0, removed: bits & 16 != 0 })
    }
}

/// An entry in the form in which it is sent and received. It borrows its key and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Draft<'a> {
    /// The version of the entry. The owner numbers its writes from 1 in each of its generations.
    pub version: u64,
    /// The hash that the owner computed when it wrote the entry. It covers the owner, the version, and all of the
    /// following fields.
    pub check: u64,
    /// The priority and the kind of the entry.
    pub nature: Nature,
    /// The time to live in milliseconds, from the time of the write. 0 means that the entry does not expire.
    pub ttl_ms: u32,
    /// The key, 1 to [`STORED_KEY_MAX`] bytes long.
    pub key: &'a [u8],
    /// The value; empty in a tombstone.
    pub value: &'a [u8],
}

impl Draft<'_> {
    /// Returns the hash that the owner stores with the entry: XXH3-64 over the owner, its generation, the version, the
    /// kind, the time to live, and the hashes of key and value. A receiver computes it again, and so notices any
    /// change.
    #[must_use]
    pub fn hash(&self, owner: NodeId, generation: u32) -> u64 {
        let mut all = [0; 41];
        all[..8].copy_from_slice(&owner.as_u64().to_le_bytes());
        all[8..16].copy_from_slice(&self.version.to_le_bytes());
        all[16..20].copy_from_slice(&generation.to_le_bytes());
        all[20..24].copy_from_slice(&self.ttl_ms.to_le_bytes());
        all[24] = self.nature.bits();
        all[25..33].copy_from_slice(&xxh3_64(self.key).to_le_bytes());
        all[33..].copy_from_slice(&xxh3_64(self.value).to_le_bytes());
        xxh3_64(&all)
    }

    /// Returns the hash by which the store finds the key.
    #[must_use]
    pub fn key_hash(&self, owner: NodeId) -> NodeId {
        if self.nature.shared { shared_hash(self.key) } else { key_hash(owner, self.key) }
    }

    /// Returns the number of bytes that the entry takes in the store: its key, its value, and its time to live if it
    /// has one.
    #[must_use]
    pub const fn text_len(&self) -> usize {
        self.key.len() + self.value.len() + if self.ttl_ms > 0 { TTL_LEN } else { 0 }
    }

    /// Returns whether the entry is exactly what its owner wrote, according to its hash.
    #[must_use]
    pub fn is_whole(&self, owner: NodeId, generation: u32) -> bool {
        self.hash(owner, generation) == self.check
    }
}

/// Returns the hash by which the store finds a key of this owner.
#[must_use]
pub fn key_hash(owner: NodeId, key: &[u8]) -> NodeId {
    NodeId::from_u64(xxh3_64_with_seed(key, owner.as_u64()))
}

/// Returns the hash by which the store finds a shared key, which has no single owner.
#[must_use]
pub fn shared_hash(key: &[u8]) -> NodeId {
    NodeId::from_u64(xxh3_64(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_covers_every_field() {
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
        let draft = Draft { version: 7, check: 0, nature, ttl_ms: 5, key: b"key", value: b"value" };
        let (owner, other) = (NodeId::from_u64(1), NodeId::from_u64(2));
        let draft = Draft { check: draft.hash(owner, 3), ..draft };
        assert!(draft.is_whole(owner, 3));
        assert!(!draft.is_whole(other, 3) && !draft.is_whole(owner, 4));
        let changed = [
            Draft { version: 8, ..draft },
            Draft { check: draft.check ^ 1, ..draft },
            Draft { ttl_ms: 6, ..draft },
            Draft { nature: Nature { class: Class::Bulk, ..nature }, ..draft },
            Draft { nature: Nature { durable: false, ..nature }, ..draft },
            Draft { nature: Nature { shared: true, ..nature }, ..draft },
            Draft { nature: Nature { removed: true, ..nature }, ..draft },
            Draft { key: b"keyv", value: b"alue", ..draft },
            Draft { key: b"value", value: b"key", ..draft },
        ];
        for changed in changed {
            assert!(!changed.is_whole(owner, 3), "{changed:?}");
        }
    }

    #[test]
    fn only_valid_bits_form_a_nature() {
        let all: Vec<Nature> = (0..=u8::MAX).filter_map(Nature::from_bits).collect();
        assert_eq!(all.len(), Class::ALL.len() * 8);
        assert!(all.iter().all(|nature| Nature::from_bits(nature.bits()) == Some(*nature)));
    }
}
