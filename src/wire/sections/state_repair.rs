//! The sections by which two nodes find the entries of the replicated state that one of them lacks, and request them.
//!
//! Section kind 22, state sums: a short hash (a *mark*) for each bucket of owners. The marks show in which buckets two
//! nodes hold different entries.
//!
//! ```text
//!  0  salt u32    4  512 marks u16, bucket 0 first
//! ```
//! Bucket `b` holds the owners whose node id has `b` in its upper 9 bits. With a thousand owners, a bucket has two of
//! them on average; with ten thousand, it has twenty.
//!
//! A mark is a salted 16-bit hash of the bucket's fingerprint. One in 65,536 pairs of different fingerprints has equal
//! marks. Each comparison uses a new salt, so if one comparison misses a difference, the next one almost certainly
//! finds it.
//!
//! Section kind 23, state listing: says up to which version the sender has the writes of each owner. The receiver
//! compares this with its own state. Owners are divided into buckets by their ids, and a listing covers some of the
//! buckets.
//!
//! ```text
//!  0  first id u64              8  last id u64, inclusive     16  salt u32
//! 20  buckets, 64 bytes: bit `b % 8` of byte `b / 8` where bucket `b` is listed
//! 84  flags u8: bit 0 the sender pushes entries that the receiver lacks, bit 1 the sender asks for
//!     entries that it lacks itself,
//!     bit 2 this listing answers another one
//! 85  length of each `complete` in bytes u8
//! 86  number of records of each listed bucket, u8 each
//!  +  records, in the order of their buckets, each:
//!      0  generation in bits 0 to 3, owner in bits 4 to 15 of u16     2  check u8
//!      3  complete, 1 to 6 bytes
//! ```
//! The section's count is the number of records plus one, because the part before them counts as a record. The entries
//! of one generation of an owner are called a log. There is one record for each log of which the sender holds
//! anything. The listing covers the owners whose id is in the range and in a listed bucket.
//!
//! To save space, a record has only as much data as distinguishes it from the others in its bucket:
//!
//! - 12 bits of the owner's node id: those after the bits that give the bucket.
//! - The lowest 4 bits of the generation.
//! - `complete`: the version up to which the sender holds everything. All records use as many bytes for it as the
//!   highest one needs.
//! - `check`: a salted 8-bit hash. It covers the whole id, the generation, the version, and the sum of the hashes of
//!   all settled entries. An entry has settled when it is so old that all members should have it.
//!
//! Of the buckets with twenty owners, one in 20 has two owners that share these 12 bits. The check then tells them
//! apart.
//!
//! Section kind 24, state wants: asks for everything that some owners have written after a certain version.
//!
//! ```text
//!  0  owner's node id u64       8  its generation u32         12  after, 6 bytes
//! ```
//! The answer consists of state pages of the requested generation (`life`). The first page begins at `after` or
//! earlier.
//!
//! The modes of anti-entropy, the exchange that repairs differences between two nodes: push, pull or both (Demers et
//! al., PODC 1987 §1.3).

use core::mem::offset_of;

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::fields::RawSequence;
use crate::wire::sections::writer::Writer;
use crate::wire::sections::{Body, Kind, Record, SECTION_HEADER};

/// The number of groups (buckets) into which the owners of keys are divided by their ids. The smallest permitted
/// datagram has room for a 16-bit hash of each bucket.
pub const STATE_BUCKETS: usize = 512;

pub(crate) const BITS: u32 = STATE_BUCKETS.ilog2();

/// Returns the hash bucket that holds a node's entries. The upper bits of the node's id select it.
#[must_use]
pub const fn state_bucket_of(owner: NodeId) -> usize {
    (owner.as_u64() >> (u64::BITS - BITS)) as usize
}

/// Returns the first and the last node id of a bucket.
#[must_use]
pub const fn state_bucket_range(bucket: usize) -> (NodeId, NodeId) {
    let first = (bucket as u64) << (u64::BITS - BITS);
    (NodeId::from_u64(first), NodeId::from_u64(first | u64::MAX >> BITS))
}

/// A set of buckets. A bucket is a range of owners' ids. On the wire, bucket `b` is bit `b % 8` of byte `b / 8`.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(transparent)]
pub struct StateBuckets([U64; STATE_BUCKETS / WORD]);

const WORD: usize = u64::BITS as usize;

impl StateBuckets {
    /// Adds a bucket to the set.
    pub const fn add(&mut self, bucket: usize) {
        let word = &mut self.0[bucket / WORD];
        *word = U64::new(word.get() | 1 << (bucket % WORD));
    }

    /// Returns whether a bucket is in the set.
    #[must_use]
    pub const fn has(&self, bucket: usize) -> bool {
        self.0[bucket / WORD].get() & 1 << (bucket % WORD) != 0
    }

    /// Returns the number of buckets in the set.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.iter().map(|word| word.get().count_ones() as usize).sum()
    }

    /// Returns the buckets in the set from `first` on, in ascending order. Skips empty words, so a small set is cheap
    /// to read.
    pub fn from(&self, first: usize) -> impl Iterator<Item = usize> + use<> {
        let (words, mut nth) = (self.0, first / WORD);
        let mut left = words.get(nth).map_or(0, |word| word.get() >> (first % WORD) << (first % WORD));
        core::iter::from_fn(move || {
            while left == 0 {
                nth += 1;
                left = words.get(nth)?.get();
            }
            let bucket = nth * WORD + left.trailing_zeros() as usize;
            left &= left - 1;
            Some(bucket)
        })
    }
}

/// An odd constant that mixes the bits of a number well: the first prime of XXH64.
pub(crate) const P1: u64 = 0x9e37_79b1_85eb_ca87;
/// Another constant that mixes the bits of a number well: the second prime of XXH64.
pub(crate) const P2: u64 = 0xc2b2_ae3d_27d4_eb4f;

/// Returns a 16-bit hash of a number (multiplicative hashing, Knuth, TAOCP 3, 6.4). If two different numbers have the
/// same hash with one salt, they most likely have different ones with another salt.
#[must_use]
pub const fn salted(number: u64, salt: u32) -> u16 {
    let mixed = (number ^ (salt as u64 + 1).wrapping_mul(P1)).wrapping_mul(P2);
    ((mixed ^ mixed >> 29).wrapping_mul(P1) >> 48) as u16
}

/// A digest of the replicated state: a short hash for each range of node ids (bucket). The receiver compares the hashes
/// with its own, and answers with the versions that it holds in the buckets that differ.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateSums {
    /// The salt with which the hashes were computed.
    pub salt: U32,
    /// For each range of node ids (bucket), a salted 16-bit hash of the entries that these nodes have written.
    pub marks: [U16; STATE_BUCKETS],
}

impl Record for RawStateSums {}

const _: () = {
    assert!(size_of::<RawStateSums>() == 1028 && align_of::<RawStateSums>() == 1);
    assert!(STATE_BUCKETS.is_power_of_two() && STATE_BUCKETS.is_multiple_of(WORD));
    assert!(state_bucket_range(STATE_BUCKETS - 1).1.as_u64() == u64::MAX, "the buckets cover all ids");
    assert!(size_of::<RawStateSums>() <= crate::wire::BODY_ON_EVERY_PATH);
};

/// The fixed part of a listing, which is a digest of the versions that a node holds. It says which writers are covered.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateListing {
    first: U64,
    last: U64,
    salt: U32,
    buckets: StateBuckets,
    flags: u8,
}

const _: () = {
    assert!(size_of::<RawStateListing>() == 85 && align_of::<RawStateListing>() == 1);
    assert!(offset_of!(RawStateListing, salt) == 16 && offset_of!(RawStateListing, buckets) == 20);
    assert!(offset_of!(RawStateListing, flags) == 84);
};

impl RawStateListing {
    /// Begins a listing: a digest of the versions that this node holds of the writers with ids from `first` to `last`.
    /// It covers no writer until [`Self::add`] selects hash buckets. `mode` says whether the sender pushes or pulls,
    /// and `back` whether the listing answers a peer's listing.
    #[must_use]
    pub fn new(first: NodeId, last: NodeId, salt: u32, mode: Mode, back: bool) -> Self {
        let (first, last) = (first.as_u64().into(), last.as_u64().into());
        Self {
            first,
            last,
            salt: salt.into(),
            buckets: StateBuckets::default(),
            flags: mode_flags(mode) | if back { ANSWERS } else { 0 },
        }
    }

    /// Makes the listing cover the writers in a hash bucket, as far as their ids are from [`Self::first`] to
    /// [`Self::last`].
    pub const fn add(&mut self, bucket: usize) {
        self.buckets.add(bucket);
    }

    /// Changes the last node id of the range that the listing covers.
    pub fn end_at(&mut self, last: NodeId) {
        self.last = last.as_u64().into();
    }

    /// Returns the first node id of the range that the listing covers.
    #[must_use]
    pub const fn first(&self) -> NodeId {
        NodeId::from_u64(self.first.get())
    }

    /// Returns the last node id of the range that the listing covers.
    #[must_use]
    pub const fn last(&self) -> NodeId {
        NodeId::from_u64(self.last.get())
    }

    /// Returns the salt with which the sender has computed the short hash in each record.
    #[must_use]
    pub const fn salt(&self) -> u32 {
        self.salt.get()
    }

    /// Returns how the sender repairs differences: it sends entries, asks for them, or both.
    #[must_use]
    pub fn mode(&self) -> Mode {
        // Nodes drop a listing without a valid mode when they receive it, so the default is never used.
        self.known_mode().unwrap_or(Mode::PushPull)
    }

    /// Returns whether the listing answers another one. The receiver does not answer it with a listing again.
    #[must_use]
    pub const fn is_back(&self) -> bool {
        self.flags & ANSWERS != 0
    }

    /// Returns the mode that the flags stand for, or `None` if they stand for none.
    fn known_mode(&self) -> Option<Mode> {
        Mode::ALL.into_iter().find(|mode| mode_flags(*mode) == self.flags & !ANSWERS)
    }

    /// Returns the hash buckets whose writers the listing covers.
    #[must_use]
    pub const fn buckets(&self) -> &StateBuckets {
        &self.buckets
    }

    /// Returns the length in bytes of a listing with this many hash buckets and this many records (`logs`). `highest`
    /// is the highest version in it, which decides how many bytes each version takes.
    #[must_use]
    pub const fn len_of(buckets: usize, logs: usize, highest: u64) -> usize {
        HEAD_LEN + buckets + logs * (RECORD_HEAD + width_of(highest))
    }

    /// Returns how many records surely fit into a listing of `bytes` bytes with this many hash buckets. It assumes that
    /// each version takes the maximum number of bytes.
    #[must_use]
    pub const fn logs_within(bytes: usize, buckets: usize) -> usize {
        bytes.saturating_sub(HEAD_LEN + buckets) / (RECORD_HEAD + size_of::<RawSequence>())
    }

    /// Writes the listing with the records `logs`: at most 254, in the order of their buckets. Returns `false`, and
    /// writes nothing, if it does not fit or if a record belongs to a bucket that is not listed.
    #[must_use]
    pub fn write(&self, logs: &[LogDigest], writer: &mut Writer<'_>) -> bool {
        let highest = logs.iter().fold(0, |highest, log| log.complete.max(highest));
        let (mut rest, mut counts) = (logs, [0; STATE_BUCKETS]);
        let mut buckets = 0;
        for (bucket, count) in self.buckets.from(0).zip(&mut counts) {
            let of_bucket = rest.iter().take_while(|log| state_bucket_of(log.owner) == bucket).count();
            let Ok(counted) = u8::try_from(of_bucket) else { return false };
            (*count, rest, buckets) = (counted, &rest[of_bucket..], buckets + 1);
        }
        let fits = Self::len_of(buckets, logs.len(), highest) <= writer.room(Kind::StateListing);
        if !rest.is_empty() || !fits {
            return false;
        }
        let (width, begin) = (width_of(highest), writer.len());
        let written = writer.push_parts(Kind::StateListing, self.as_bytes(), &[&[width as u8], &counts[..buckets]])
            && logs.iter().all(|log| log.write(width, writer));
        let len = SECTION_HEADER + Self::len_of(buckets, logs.len(), highest);
        debug_assert!(!written || writer.len() - begin == len, "`len_of` counts each byte");
        written
    }
}

/// The flag of a listing that answers another one.
const ANSWERS: u8 = 4;

/// The length in bytes of the part of a listing that comes before the numbers of records per bucket.
const HEAD_LEN: usize = size_of::<RawStateListing>() + size_of::<u8>();

/// Returns how many bytes a listing needs for this version.
const fn width_of(version: u64) -> usize {
    let bits = u64::BITS - version.leading_zeros();
    if bits == 0 { 1 } else { bits.div_ceil(u8::BITS) as usize }
}

/// Returns the flags for a mode: bit 0 if the sender sends entries that others lack, bit 1 if it asks for those that it
/// lacks.
const fn mode_flags(mode: Mode) -> u8 {
    mode.pushes() as u8 | (mode.pulls() as u8) << 1
}

/// The fixed part of a log's record on the wire. The version up to which the log is complete follows, in 1 to 6 bytes.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy)]
#[repr(C)]
struct RawLogDigest {
    name: U16,
    check: u8,
}

/// The length in bytes of a record without its version.
const RECORD_HEAD: usize = size_of::<RawLogDigest>();
const _: () = assert!(RECORD_HEAD == 3 && align_of::<RawLogDigest>() == 1);

/// The number of bits of an owner's generation that a listing contains. The generation increases with each restart.
const GENERATION_BITS: u32 = 4;
const GENERATION_MASK: u8 = (1 << GENERATION_BITS) - 1;
/// A listing contains only some bits of an owner's id. This is the position of the lowest one.
const OWNER_AT: u32 = u64::BITS - BITS - (u16::BITS - GENERATION_BITS);

/// The low bits of an owner's id that a listing leaves out to save space.
pub const UNLISTED: u64 = (1 << OWNER_AT) - 1;

/// The record of a log in a listing. A log holds the entries that one generation of an owner has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogDigest {
    /// The owner's id, with zeros for the low bits that a listing leaves out (see [`UNLISTED`]).
    pub owner: NodeId,
    /// The lowest bits of the owner's generation (see [`LogDigest::life_of`]).
    pub life: u8,
    /// An 8-bit hash of the log. It shows whether two nodes hold different entries although both are complete up to the
    /// same version.
    pub check: u8,
    /// The version up to which no entry is missing: each one is held, was superseded or removed, or has expired.
    pub complete: u64,
}

impl LogDigest {
    /// Returns the record of a log, which is everything that one generation of an owner has written.
    /// `complete` is the version up to which no entry is missing. `sum` is the sum over the hashes of all entries that
    /// are old enough that all members should have them.
    #[must_use]
    pub fn of(owner: NodeId, generation: u32, (complete, sum): (u64, u64), salt: u32) -> Self {
        // A listing needs hundreds of these hashes. Two multiplications are faster than a hash function over all
        // values, and suffice because `sum` consists of hashes already.
        let named = owner.as_u64().wrapping_mul(P1).wrapping_add(complete.wrapping_mul(P2));
        let check = salted(sum.wrapping_add(named).wrapping_add(generation.into()), salt) as u8;
        Self { owner: Self::alike(owner).0, life: Self::life_of(generation), check, complete }
    }

    /// Returns the first and the last id that begin with the same bits as the owner's. A listing has only these bits of
    /// an id.
    #[must_use]
    pub const fn alike(owner: NodeId) -> (NodeId, NodeId) {
        let id = owner.as_u64();
        (NodeId::from_u64(id & !UNLISTED), NodeId::from_u64(id | UNLISTED))
    }

    /// Returns the lowest bits of a generation, which are all that a listing contains of it.
    #[must_use]
    pub const fn life_of(generation: u32) -> u8 {
        generation as u8 & GENERATION_MASK
    }

    /// Returns whether the record may belong to this generation or a later one. A listing contains only the
    /// lowest 4 bits of a generation, which wrap around: up to 7 steps ahead count as later, and more as earlier.
    #[must_use]
    pub const fn is_as_late_as(&self, generation: u32) -> bool {
        self.life.wrapping_sub(generation as u8) & GENERATION_MASK <= GENERATION_MASK / 2
    }

    /// Adds the record to a listing whose versions have `width` bytes. Returns `false` if it does not fit.
    fn write(&self, width: usize, writer: &mut Writer<'_>) -> bool {
        debug_assert!(width_of(self.complete) <= width, "no byte of the version is cut off");
        let owner = (self.owner.as_u64() >> OWNER_AT) as u16;
        let fixed = RawLogDigest { name: (owner << GENERATION_BITS | u16::from(self.life)).into(), check: self.check };
        let Some(record) = writer.grow(Kind::StateListing, RECORD_HEAD + width) else { return false };
        let (front, complete) = record.split_at_mut(RECORD_HEAD);
        front.copy_from_slice(fixed.as_bytes());
        complete.copy_from_slice(&RawSequence::new(self.complete).as_bytes()[..width]);
        true
    }

    /// Reads the record of a log whose owner is in `bucket`. The record leaves out the bits of the owner's id that the
    /// bucket gives.
    fn read(bucket: usize, bytes: &[u8]) -> Option<Self> {
        let (fixed, rest) = RawLogDigest::ref_from_prefix(bytes).ok()?;
        let (name, begin) = (fixed.name.get(), state_bucket_range(bucket).0.as_u64());
        let owner = begin | u64::from(name >> GENERATION_BITS) << OWNER_AT;
        let mut complete = [0; size_of::<u64>()];
        complete.get_mut(..rest.len())?.copy_from_slice(rest);
        let complete = u64::from_le_bytes(complete);
        Some(Self { owner: NodeId::from_u64(owner), life: name as u8 & GENERATION_MASK, check: fixed.check, complete })
    }
}

/// A listing, as a view into the datagram. If the listing covers an owner but has no record of it, the sender holds no
/// entries of this owner.
#[derive(Clone, Copy, Debug)]
pub struct StateListing<'a> {
    /// The fixed part, which says which owners the listing covers.
    pub head: &'a RawStateListing,
    width: usize,
    counts: &'a [u8],
    records: &'a [u8],
}

impl<'a> StateListing<'a> {
    /// Returns the records of the listing: one for each log, which has the entries of one generation of an owner.
    pub fn logs(&self) -> impl Iterator<Item = LogDigest> + use<'a> {
        let counted = self.head.buckets.from(0).zip(self.counts);
        let buckets = counted.flat_map(|(bucket, count)| core::iter::repeat_n(bucket, usize::from(*count)));
        let records = self.records.chunks_exact(RECORD_HEAD + self.width);
        buckets.zip(records).filter_map(|(bucket, record)| LogDigest::read(bucket, record))
    }
}

impl<'a> Body<'a> for StateListing<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, rest) = RawStateListing::ref_from_prefix(body).ok()?;
        let (width, rest) = rest.split_first()?;
        let width = usize::from(*width);
        let (counts, records) = rest.split_at_checked(head.buckets.count())?;
        let logs = usize::from(count.checked_sub(1)?);
        let counted: usize = counts.iter().map(|of_bucket| usize::from(*of_bucket)).sum();
        let fits =
            width <= size_of::<RawSequence>() && counted == logs && records.len() == logs * (RECORD_HEAD + width);
        fits.then_some(Self { head, width, counts, records })
    }

    fn check(&self) -> bool {
        let (first, last) = (self.head.first(), self.head.last());
        let inside = |log: &LogDigest| {
            let (least, most) = LogDigest::alike(log.owner);
            first <= most && least <= last
        };
        let highest = self.logs().fold(0, |highest, log| log.complete.max(highest));
        first <= last
            && self.head.known_mode().is_some()
            && self.width == width_of(highest)
            && self.logs().all(|log| inside(&log))
    }
}

/// Asks for what one generation of an owner has written after a certain version. This is the wire form.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateWant {
    owner: U64,
    generation: U32,
    after: RawSequence,
}

const _: () = {
    assert!(size_of::<RawStateWant>() == 18 && align_of::<RawStateWant>() == 1);
    assert!(offset_of!(RawStateWant, generation) == 8 && offset_of!(RawStateWant, after) == 12);
};

/// A request for what one generation of an owner has written after a certain version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateWant {
    /// The member that wrote the entries.
    pub owner: NodeId,
    /// The generation of the owner, which increases with each restart.
    pub life: u32,
    /// The last version that the sender does not need: it asks for all later ones.
    pub after: u64,
}

impl RawStateWant {
    /// Returns the request in its wire form.
    #[must_use]
    pub fn new(want: &StateWant) -> Self {
        Self { owner: want.owner.as_u64().into(), generation: want.life.into(), after: RawSequence::new(want.after) }
    }

    /// Returns the request.
    #[must_use]
    pub fn get(&self) -> StateWant {
        StateWant { owner: NodeId::from_u64(self.owner.get()), life: self.generation.get(), after: self.after.get() }
    }
}

impl Record for RawStateWant {}

/// Says how nodes exchange missing data: they send it to nodes that may lack it, request it from others, or do both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Nodes send data that others may lack.
    Push,
    /// Nodes ask others for data that they lack themselves.
    Pull,
    /// Nodes send data that others may lack, and ask for data that they lack themselves.
    PushPull,
}

impl Mode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::Push, Self::Pull, Self::PushPull];

    /// The name by which a configuration selects the mode.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Pull => "pull",
            Self::PushPull => "push-pull",
        }
    }

    /// Returns the mode with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mode| mode.name() == name)
    }

    /// Returns whether nodes send data to others without being asked.
    #[must_use]
    pub const fn pushes(self) -> bool {
        match self {
            Self::Push | Self::PushPull => true,
            Self::Pull => false,
        }
    }

    /// Returns whether nodes ask others for data that they lack.
    #[must_use]
    pub const fn pulls(self) -> bool {
        match self {
            Self::Pull | Self::PushPull => true,
            Self::Push => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collisions_are_rare_and_never_repeat() {
        let alike = |salt| (0..200_000_u64).filter(|n| salted(*n, salt) == salted(n ^ 1 << (n % 64), salt)).count();
        for salt in [0, 1, u32::MAX] {
            let alike = alike(salt);
            assert!(alike <= 12, "{alike} of 200,000 under the salt {salt}, where 3 are expected");
        }
        let both = |n: &u64| [5, 6].iter().all(|salt| salted(*n, *salt) == salted(n + 1, *salt));
        assert_eq!((0..200_000).filter(both).count(), 0);
    }

    #[test]
    fn buckets_are_iterated_in_order() {
        let all = [0, 1, 63, 64, 130, 300, STATE_BUCKETS - 1];
        let mut buckets = StateBuckets::default();
        all.iter().rev().for_each(|bucket| buckets.add(*bucket));
        for first in 0..=STATE_BUCKETS {
            let rest: Vec<_> = all.into_iter().filter(|bucket| *bucket >= first).collect();
            assert_eq!(buckets.from(first).collect::<Vec<_>>(), rest, "from {first} on");
        }
        assert!((0..STATE_BUCKETS).all(|bucket| buckets.has(bucket) == all.contains(&bucket)));
        assert_eq!((StateBuckets::default().from(0).next(), buckets.count()), (None, all.len()));
    }

    #[test]
    fn bucket_ranges_contain_their_ids() {
        for id in [0, 1, 1 << 55, (1 << 55) - 1, u64::MAX, 0x1234_5678_9abc_def0] {
            let id = NodeId::from_u64(id);
            let (first, last) = state_bucket_range(state_bucket_of(id));
            assert!(first <= id && id <= last);
        }
        assert_eq!(state_bucket_of(NodeId::from_u64(u64::MAX)), STATE_BUCKETS - 1);
    }

    #[test]
    fn versions_use_the_fewest_bytes() {
        let widths = [(0, 1), (1, 1), (255, 1), (256, 2), (65_535, 2), (65_536, 3), (1 << 24, 4), (1 << 32, 5)];
        for (version, width) in widths.into_iter().chain([((1 << 40) - 1, 5), (1 << 40, 6), (RawSequence::MAX, 6)]) {
            assert_eq!(width_of(version), width, "{version}");
        }
    }
}
