//! Section kind 25, state page: everything that one owner has written to the replicated state between two versions.
//!
//! ```text
//!  0  owner's node id u64       8  its generation u32         12  base, 6 bytes
//! 18  upto, 6 bytes            24  floor, 6 bytes             30  beyond u16
//! 32  checks u64
//! 40  entries, each:
//!      0  flags u8              1  key's length u8             2  value's length u16
//!      4  step u16              6  [WIDE] version, 6 bytes
//!     ..  [AGED] age in milliseconds u32                      ..  [TIMED] time to live in milliseconds u32
//!     ..  key, value
//! ```
//! The section's count is the number of entries plus one, because the part before them (the head) counts as an entry.
//! The flags of an entry are: class in bits 0 and 1, durable 2, shared 3, removed 4, AGED 5, TIMED 6, WIDE 7.
//!
//! The version of an entry is that of the entry before it (`base` for the first one) plus `step`. If the difference is
//! more than 65,535, and only then, the entry is WIDE: it contains the whole version, and its step is 0. An entry
//! without an age is so old that gossip no longer spreads it.
//!
//! `checks` is the sum of the hashes that the owner has computed for the entries. Receivers compute the hashes again
//! from the entries, so this one number shows whether all of them are unchanged, and no entry has to carry its own
//! hash. That saves eight bytes for each entry.
//!
//! A page holds *all* entries that its sender has of this generation (`life`) with a version above `base` and up to
//! `upto`. The sender has missed no write up to `upto`. A version that is not in the page was superseded, has expired,
//! or was removed. The sender has forgotten old tombstones, but none with a version above `floor`.
//! It has `beyond` further versions after `upto`.
//!
//! An entry of the replicated state in the form in which it is sent: a key, its value, the kind of the entry, and a
//! hash that shows whether the entry is intact.

use core::mem::{offset_of, size_of};

use arrayvec::ArrayVec;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};
use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{Class, NodeId};
use crate::wire::fields::RawSequence;
use crate::wire::sections::writer::Writer;
use crate::wire::sections::{Body, Kind, SECTION_HEADER};

/// The flags that say which optional fields an entry has: its age, its time to live, or its full version number.
const AGED: u8 = 1 << 5;
const TIMED: u8 = 1 << 6;
const WIDE: u8 = 1 << 7;

/// The offset of the field `checks` in a page, in bytes. The field is the sum of the hashes of all entries.
const CHECKS_AT: usize = 32;

/// The fixed part at the beginning of a page.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStatePage {
    owner: U64,
    generation: U32,
    base: RawSequence,
    upto: RawSequence,
    floor: RawSequence,
    beyond: U16,
    checks: U64,
}

const _: () = {
    assert!(size_of::<RawStatePage>() == 40 && align_of::<RawStatePage>() == 1);
    assert!(offset_of!(RawStatePage, base) == 12 && offset_of!(RawStatePage, upto) == 18);
    assert!(offset_of!(RawStatePage, floor) == 24 && offset_of!(RawStatePage, beyond) == 30);
    assert!(offset_of!(RawStatePage, checks) == CHECKS_AT);
};

/// The head of a page, which says who wrote its entries and which versions the page covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHead {
    /// The member that wrote the entries.
    pub owner: NodeId,
    /// The owner's generation when it wrote the entries. It increases with each restart.
    pub life: u32,
    /// The version before the first one that the page covers. A receiver can apply the page even if it still misses
    /// earlier entries.
    pub base: u64,
    /// The last version that the page covers. A receiver that has all entries up to `base` and applies the page has all
    /// entries up to `upto`.
    pub upto: u64,
    /// The highest version of a tombstone (the entry of a removed key) that the sender has forgotten. It still has all
    /// tombstones with higher versions.
    pub floor: u64,
    /// The number of versions that the sender has after `upto`, or the maximum if there are more. One of them may have
    /// replaced an entry that the page omits.
    pub beyond: u16,
}

impl StateHead {
    /// Begins a page in a datagram. Returns `false`, and changes nothing, if the head does not fit.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push(Kind::StatePage, &self.raw())
    }

    /// Returns the fixed part of a page whose entries have hashes with this sum.
    pub(crate) fn with_checks(&self, checks: u64) -> RawStatePage {
        RawStatePage { checks: checks.into(), ..self.raw() }
    }

    fn raw(&self) -> RawStatePage {
        RawStatePage {
            owner: self.owner.as_u64().into(),
            generation: self.life.into(),
            base: RawSequence::new(self.base),
            upto: RawSequence::new(self.upto),
            floor: RawSequence::new(self.floor),
            beyond: self.beyond.into(),
            // An empty page has the sum 0. Each entry adds its own hash.
            checks: 0.into(),
        }
    }
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy)]
#[repr(C)]
struct RawStateEntry {
    flags: u8,
    key_len: u8,
    value_len: U16,
    step: U16,
}

const _: () = {
    assert!(size_of::<RawStateEntry>() == 6 && align_of::<RawStateEntry>() == 1);
    assert!(offset_of!(RawStateEntry, value_len) == 2 && offset_of!(RawStateEntry, step) == 4);
    assert!(Nature::MASK + AGED + TIMED + WIDE == u8::MAX, "each flag has a bit of its own");
};

/// An entry of the replicated state with all fields that are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateEntry<'a> {
    /// The version, the key, the value and the kind of the entry.
    pub draft: Draft<'a>,
    /// The time in milliseconds since the owner wrote the entry. It is `None` if the entry is so old that gossip no
    /// longer spreads it.
    pub age_ms: Option<u32>,
}

/// The bytes in front of the key, in a page with a single entry.
pub(crate) type PageFront = ArrayVec<u8, { size_of::<RawStatePage>() + STATE_ENTRY_MAX }>;

/// The maximum number of bytes that an entry takes in a page in addition to its key and value.
pub const STATE_ENTRY_MAX: usize = size_of::<RawStateEntry>() + size_of::<RawSequence>() + 2 * size_of::<U32>();

impl StateEntry<'_> {
    /// Returns the difference between the version of the entry and `before`, the version of the previous one. Returns
    /// `None` if it does not fit into 16 bits.
    fn step(&self, before: u64) -> Option<u16> {
        u16::try_from(self.draft.version.checked_sub(before)?).ok()
    }

    /// Returns the number of bytes that the entry takes in a page if the entry before it has the version `before`.
    #[must_use]
    pub fn wire_len(&self, before: u64) -> usize {
        size_of::<RawStateEntry>()
            + if self.step(before).is_none() { size_of::<RawSequence>() } else { 0 }
            + if self.age_ms.is_some() { size_of::<U32>() } else { 0 }
            + if self.draft.ttl_ms > 0 { size_of::<U32>() } else { 0 }
            + self.draft.key.len()
            + self.draft.value.len()
    }

    fn raw(&self, before: u64) -> RawStateEntry {
        let Draft { nature, ttl_ms, key, value, .. } = self.draft;
        let step = self.step(before);
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        RawStateEntry {
            flags: nature.bits()
                | flag(self.age_ms.is_some(), AGED)
                | flag(ttl_ms > 0, TIMED)
                | flag(step.is_none(), WIDE),
            key_len: key.len() as u8,
            value_len: (value.len() as u16).into(),
            step: step.unwrap_or(0).into(),
        }
    }

    /// Returns the bytes in front of the key, in a page with only this entry.
    pub(crate) fn page_front(&self, head: &StateHead) -> PageFront {
        let raw = head.with_checks(self.draft.check);
        let version = RawSequence::new(self.draft.version);
        let (age, ttl) = (self.age_ms.map(U32::new), Some(self.draft.ttl_ms).filter(|ttl| *ttl > 0).map(U32::new));
        let entry = self.raw(head.base);
        let parts = [
            raw.as_bytes(),
            entry.as_bytes(),
            if self.step(head.base).is_none() { version.as_bytes() } else { &[] },
            age.as_ref().map_or(&[], |age| age.as_bytes()),
            ttl.as_ref().map_or(&[], |ttl| ttl.as_bytes()),
        ];
        parts.into_iter().flatten().copied().collect()
    }

    /// Adds the entry to the last page of a datagram. `before` is the version of the previous entry in the page.
    /// Returns `false` if the entry does not fit.
    #[must_use]
    pub fn write(&self, before: u64, writer: &mut Writer<'_>) -> bool {
        let Draft { version, check, ttl_ms, key, value, .. } = self.draft;
        let step = self.step(before);
        let raw = self.raw(before);
        let Some(mut rest) = writer.grow(Kind::StatePage, self.wire_len(before)) else { return false };
        let mut add = |bytes: &[u8]| {
            let (here, behind) = core::mem::take(&mut rest).split_at_mut(bytes.len());
            here.copy_from_slice(bytes);
            rest = behind;
        };
        add(raw.as_bytes());
        if step.is_none() {
            add(RawSequence::new(version).as_bytes());
        }
        if let Some(age_ms) = self.age_ms {
            add(U32::new(age_ms).as_bytes());
        }
        if ttl_ms > 0 {
            add(U32::new(ttl_ms).as_bytes());
        }
        add(key);
        add(value);
        debug_assert!(rest.is_empty(), "`wire_len` counts each byte");
        writer.add_within(SECTION_HEADER + CHECKS_AT, check)
    }
}

/// A page of the replicated state, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct StatePage<'a> {
    head: &'a RawStatePage,
    count: u8,
    body: &'a [u8],
}

impl<'a> StatePage<'a> {
    /// Reads a page with a single entry, which was too long for one datagram and has arrived in pieces. Returns `None`
    /// if the page is not valid.
    pub(crate) fn of_one_entry(body: &'a [u8]) -> Option<Self> {
        Self::checked(2, body)
    }

    /// Reads a page outside of a datagram, from the count and the body of its section. Returns `None` if it is not valid.
    pub(crate) fn checked(count: u8, body: &'a [u8]) -> Option<Self> {
        <Self as Body<'a>>::read(count, body).filter(|page| page.check())
    }

    /// Returns the entries with their ages. The hashes are not computed: the field `check` is 0.
    pub(crate) fn unchecked_entries(&self) -> impl Iterator<Item = StateEntry<'a>> + use<'a> {
        self.unchecked()
    }

    /// Returns the head of the page: the owner and the range of versions.
    #[must_use]
    pub fn head(&self) -> StateHead {
        StateHead {
            owner: NodeId::from_u64(self.head.owner.get()),
            life: self.head.generation.get(),
            base: self.head.base.get(),
            upto: self.head.upto.get(),
            floor: self.head.floor.get(),
            beyond: self.head.beyond.get(),
        }
    }

    /// Returns the entries in the order of their versions.
    #[must_use]
    pub fn entries(&self) -> StateEntries<'a> {
        let (owner, generation) = (NodeId::from_u64(self.head.owner.get()), self.head.generation.get());
        StateEntries { log: (owner, generation), unchecked: self.unchecked() }
    }

    /// Returns the entries without their ages. The hashes are not computed: the field `check` is 0.
    pub(crate) fn drafts(&self) -> impl Iterator<Item = Draft<'a>> + use<'a> {
        self.unchecked().map(|entry| entry.draft)
    }

    /// Returns the entries without computing their hashes: the field `check` is 0.
    const fn unchecked(&self) -> Unchecked<'a> {
        Unchecked { left: self.count, version: self.head.base.get(), rest: self.body }
    }

    /// Returns the sum over the hashes of all entries, as the sender has written it into the page.
    #[must_use]
    pub const fn checks(&self) -> u64 {
        self.head.checks.get()
    }

    /// Returns whether every entry is exactly as its owner wrote it, according to the hashes.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.whole(&mut Checks::new()).is_some()
    }

    /// Returns the page if every entry is exactly as its owner wrote it. Stores the computed hashes in `checks`, so
    /// that the caller need not compute them again. Computing them takes longer than reading the rest of the page.
    pub(crate) fn whole<'c>(&self, checks: &'c mut Checks) -> Option<WholePage<'c>>
    where
        'a: 'c,
    {
        checks.clear();
        checks.extend(self.entries().map(|entry| entry.draft.check));
        let sum = checks.iter().fold(0, |sum: u64, check| sum.wrapping_add(*check));
        (sum == self.checks()).then_some(WholePage { page: *self, checks, upto: self.head().upto })
    }
}

impl<'a> Body<'a> for StatePage<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, body) = RawStatePage::ref_from_prefix(body).ok()?;
        Some(Self { head, count: count.checked_sub(1)?, body })
    }

    /// Returns whether all entries are valid, and their versions ascend within the range of the page.
    fn check(&self) -> bool {
        let head = self.head();
        let (mut last, mut rest) = (head.base, self.body);
        for _ in 0..self.count {
            match read(last, rest) {
                Some((entry, behind)) if entry.draft.version > last && entry.draft.version <= head.upto => {
                    (last, rest) = (entry.draft.version, behind);
                }
                Some(_) | None => return false,
            }
        }
        head.life > 0 && head.base < head.upto && rest.is_empty() && (self.count > 0 || self.checks() == 0)
    }
}

/// The hashes of the entries of one page.
pub(crate) type Checks = ArrayVec<u64, { u8::MAX as usize }>;

/// A page whose entries are all exactly as their owner wrote them, with their hashes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WholePage<'a> {
    page: StatePage<'a>,
    checks: &'a [u64],
    /// The last version that counts, which is lower than in `page` if only its beginning does.
    upto: u64,
}

impl<'a> WholePage<'a> {
    /// Returns the head of the page.
    pub(crate) fn head(&self) -> StateHead {
        let whole = self.page.head();
        let beyond = u16::try_from(whole.upto - self.upto + u64::from(whole.beyond)).unwrap_or(u16::MAX);
        StateHead { upto: self.upto, beyond, ..whole }
    }

    /// Returns the number of entries.
    pub(crate) const fn len(&self) -> usize {
        self.checks.len()
    }

    /// Returns the beginning of the page, up to a version above its base.
    pub(crate) fn up_to(&self, upto: u64) -> Self {
        let count = self.entries().take_while(|entry| entry.draft.version <= upto).count();
        Self { checks: &self.checks[..count], upto, ..*self }
    }

    /// Returns the entries in the order of their versions.
    pub(crate) fn entries(&self) -> impl Iterator<Item = StateEntry<'a>> + use<'a> {
        self.page.unchecked().zip(self.checks).map(|(mut entry, check)| {
            entry.draft.check = *check;
            entry
        })
    }
}

/// An iterator over the entries of a page. It computes the hash of each entry.
#[derive(Clone, Copy, Debug)]
pub struct StateEntries<'a> {
    /// The owner of the entries and its generation, which are part of each hash.
    log: (NodeId, u32),
    unchecked: Unchecked<'a>,
}

impl<'a> Iterator for StateEntries<'a> {
    type Item = StateEntry<'a>;

    fn next(&mut self) -> Option<StateEntry<'a>> {
        let mut entry = self.unchecked.next()?;
        let (owner, generation) = self.log;
        entry.draft.check = entry.draft.hash(owner, generation);
        Some(entry)
    }
}

/// An iterator over the entries of a page that does not compute their hashes.
#[derive(Clone, Copy, Debug)]
struct Unchecked<'a> {
    left: u8,
    version: u64,
    rest: &'a [u8],
}

impl<'a> Iterator for Unchecked<'a> {
    type Item = StateEntry<'a>;

    fn next(&mut self) -> Option<StateEntry<'a>> {
        self.left = self.left.checked_sub(1)?;
        let (entry, rest) = read(self.version, self.rest)?;
        (self.version, self.rest) = (entry.draft.version, rest);
        Some(entry)
    }
}

/// Reads the entry at the beginning of `bytes`, without its hash. `before` is the version of the previous entry. Also
/// returns the bytes after the entry.
fn read(before: u64, bytes: &[u8]) -> Option<(StateEntry<'_>, &[u8])> {
    let (raw, mut rest) = RawStateEntry::ref_from_prefix(bytes).ok()?;
    let nature = Nature::from_bits(raw.flags & Nature::MASK)?;
    let mut version = before.checked_add(u64::from(raw.step.get()))?;
    if raw.flags & WIDE != 0 {
        let (wide, after) = RawSequence::ref_from_prefix(rest).ok()?;
        // An entry contains its whole version only if the step from the previous version does not fit 16 bits. So there
        // is exactly one way to encode a page.
        let far = wide.get().checked_sub(before).is_some_and(|step| step > u64::from(u16::MAX));
        (version, rest) = ((raw.step.get() == 0 && far).then_some(wide.get())?, after);
    }
    let mut number = |flag: u8| {
        if raw.flags & flag == 0 {
            return Some(None);
        }
        let (number, after) = U32::ref_from_prefix(rest).ok()?;
        rest = after;
        Some(Some(number.get()))
    };
    let (age_ms, ttl_ms) = (number(AGED)?, number(TIMED)?);
    let (key, rest) = rest.split_at_checked(usize::from(raw.key_len))?;
    let (value, rest) = rest.split_at_checked(usize::from(raw.value_len.get()))?;
    let is_valid = !key.is_empty()
        && key.len() <= STORED_KEY_MAX
        && ttl_ms != Some(0)
        // A tombstone and an entry with a time to live need an age. Without it the receiver would not know when to drop
        // them.
        && (age_ms.is_some() || ttl_ms.is_none() && !nature.removed)
        && (!nature.removed || value.is_empty());
    let draft = Draft { version, check: 0, nature, ttl_ms: ttl_ms.unwrap_or(0), key, value };
    is_valid.then_some((StateEntry { draft, age_ms }, rest))
}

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
        if bits & !Self::MASK != 0 {
            return None;
        }
        let class = Class::from_code(bits & 3)?;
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
