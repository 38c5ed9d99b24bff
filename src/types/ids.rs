//! The identity of nodes (their names, their instances and their incarnations), of rumors and of topics.
//!
//! Neither an address nor a time of day identifies a node. A [`NodeId`] is the hash of a name that outlives restarts. A
//! [`BootId`] identifies one instance: one run of a process under that name. An [`Incarnation`] orders the claims about
//! the node.
//!
//! A rumor is identified by its origin (the node that published it), the instance of that node, and a sequence number.
//! A topic is the hash of a name.

use core::fmt;

use xxhash_rust::xxh3::xxh3_64;

/// The maximum length of a name in bytes of UTF-8.
pub const NAME_MAX: usize = 64;

/// The name of a node or a zone: 1 to [`NAME_MAX`] bytes of UTF-8 without control characters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(arrayvec::ArrayString<NAME_MAX>);

impl Name {
    /// Returns the name, or `None` if the text is empty, too long or contains a control character.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        if text.is_empty() || text.chars().any(char::is_control) {
            return None;
        }
        arrayvec::ArrayString::from(text).ok().map(Self)
    }

    /// Converts a name from the profile of a member. Its characters were checked when the profile was accepted, and are
    /// not checked again. Returns `None` if the name is longer than [`NAME_MAX`].
    pub(crate) fn accepted(text: &str) -> Option<Self> {
        debug_assert!(Self::new(text).is_some(), "only profiles with a valid name are accepted");
        arrayvec::ArrayString::from(text).ok().map(Self)
    }

    /// Returns the name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the id of the node with this name.
    #[must_use]
    pub fn id(&self) -> NodeId {
        NodeId::from_name(self.as_str())
    }
}

impl PartialEq<str> for Name {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == other
    }
}

impl PartialEq<&str> for Name {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == *other
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// The id of a node: the XXH3-64 hash of its name. So it stays the same when the node restarts or gets another address.
/// It is printed as 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u64);

impl NodeId {
    /// Returns the id of the node with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Self {
        Self(xxh3_64(name.as_bytes()))
    }

    /// Returns the id with this numeric value.
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the numeric value.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// Returns the upper half of the id, by which a suspicion identifies its accuser on the wire.
    #[must_use]
    pub const fn tag(self) -> u32 {
        (self.0 >> 32) as u32
    }
}

/// The id of one instance of a node, which is one run of a process under the node's name: 64 random bits, drawn when
/// the process starts. [`BootId::random`] draws them.
///
/// **Never give two nodes the same boot id**, not even one after the other. If they have [keys](crate::seal), it is the
/// nonce of the cipher, and a repeated one lets an attacker read and forge datagrams. A node with keys reports
/// [`Notice::UnsafeBootId`](crate::Notice::UnsafeBootId) if it notices such a mistake, but it cannot notice all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootId(u64);

impl BootId {
    /// Draws a new boot id, with randomness from the operating system.
    #[must_use]
    pub fn random() -> Self {
        #[cfg(feature = "net")]
        if let Ok(bits) = getrandom::u64() {
            return Self(bits);
        }
        // The standard library takes the keys of this hash from the system, and changes them for each call. A forked
        // process inherits them, but has another process id.
        Self(core::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), std::process::id()))
    }

    /// Returns `false` for a small number, such as a counter, a process id or a time in seconds, and for an id with at
    /// most three distinct hex digits. One random id in ten million fails this test.
    pub(crate) fn looks_random(self) -> bool {
        let digits = (0..16).fold(0_u16, |seen, nth| seen | 1 << (self.0 >> (4 * nth) & 15));
        self.0.leading_zeros() < 24 && digits.count_ones() > 3
    }

    /// Returns the boot id with this numeric value, for example one that was printed. For a new node, use
    /// [`BootId::random`].
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the numeric value.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// Returns the lower half of the boot id, which is in the header of every datagram that the node sends.
    #[must_use]
    pub const fn tag(self) -> u32 {
        self.0 as u32
    }

    /// Returns the upper half of the boot id. A header has it only if the receiver may not know the sender yet.
    #[must_use]
    pub const fn high(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Returns the lowest 16 bits. Headers use them for the receiver, and membership updates for their subject, to tell
    /// the current instance of a node from earlier ones.
    #[must_use]
    pub const fn short(self) -> u16 {
        self.0 as u16
    }
}

macro_rules! hex_display {
    ($($t:ty),*) => {$(
        impl fmt::Display for $t {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:016x}", self.0)
            }
        }
        impl fmt::Debug for $t {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}
hex_display!(NodeId, BootId, ClusterKey, Topic);

/// The largest plausible jump of a node's [generation](Incarnation). A membership update with a larger jump is refused
/// as corrupt, so that one bad number cannot block a name for ever. A node that restarts once a second would need
/// twelve days for such a jump.
pub const PLAUSIBLE_LIVES: u32 = 1 << 20;

/// The generations that nodes skip. In the replicated state, these numbers identify the logs of shared keys.
pub(crate) const RESERVED_GENERATIONS: core::ops::Range<u32> = PLAUSIBLE_LIVES - (1 << 15)..PLAUSIBLE_LIVES;

/// The incarnation of a node, by which claims about the node are ordered: first by generation, which is higher for each
/// new instance of a name, then by the number of refutations within that generation.
///
/// It is a single number of 64 bits. Incarnations are compared, never subtracted. Only the node itself raises its
/// incarnation. Its new generation is one more than the last generation of this name that the cluster knows. The
/// generation never comes from a clock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Incarnation(u64);

impl Incarnation {
    /// The incarnation at which a node starts if no member knows its name.
    pub const FIRST: Self = Self::new(1, 0);

    /// Returns the incarnation with this generation (high half) and refutation (low half).
    #[must_use]
    pub const fn new(generation: u32, refutation: u32) -> Self {
        Self(((generation as u64) << 32) | refutation as u64)
    }

    /// Returns the incarnation as one number, as datagrams contain it: the generation in the high half, the refutation
    /// in the low half.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// Returns the incarnation with this value.
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the generation. Each new instance of a name has a higher one than the last. A running node also begins a
    /// new generation if it was removed from the cluster, if it gets another address, or if another process has used
    /// its name.
    #[must_use]
    pub const fn generation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Returns the number of refutations within this generation.
    #[must_use]
    pub const fn refutation(self) -> u32 {
        self.0 as u32
    }

    /// Returns the lowest incarnation that refutes a claim with the incarnation `self`, or `None` at the end of the
    /// range. This is the next refutation number. After the highest one, the next generation begins.
    #[must_use]
    pub fn above(self) -> Option<Self> {
        self.0.checked_add(1).map(Self)
    }

    /// Returns the first incarnation of the next generation, or `None` at the end of the range.
    #[must_use]
    pub fn next_life(self) -> Option<Self> {
        let generation = self.generation().checked_add(1)?;
        Some(Self::new(
            if RESERVED_GENERATIONS.contains(&generation) { RESERVED_GENERATIONS.end } else { generation },
            0,
        ))
    }

    /// Returns whether a claim with the incarnation `self` is plausible if `known` is the last known incarnation of the
    /// node. Its generation may be at most 2^20 higher.
    #[must_use]
    pub fn plausible_after(self, known: Self) -> bool {
        self.generation() <= known.generation().saturating_add(PLAUSIBLE_LIVES)
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.generation(), self.refutation())
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The id of a cluster: the XXH3-64 hash of its label. Headers carry the lower half, and checksums cover all of it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterKey(u64);

impl ClusterKey {
    /// Returns the id of the cluster with this label.
    #[must_use]
    pub fn from_label(label: &str) -> Self {
        Self(xxh3_64(label.as_bytes()))
    }

    /// Returns the id with this numeric value.
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the numeric value.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// Returns the lower half of the cluster id, which is in the header of every datagram.
    #[must_use]
    pub const fn tag(self) -> u32 {
        self.0 as u32
    }
}

/// The topic of a rumor: the XXH3-64 hash of the topic's name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Topic(u64);

impl Topic {
    /// Returns the topic with this name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(xxh3_64(name.as_bytes()))
    }

    /// Returns the topic with this number.
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the number of the topic.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

/// The id of a rumor. No two rumors have the same id, even if their origin has restarted in between.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RumorId {
    /// The node that published the rumor.
    pub origin: NodeId,
    /// The lower half of the origin's boot id, which says which run of its process published the rumor.
    pub boot: u32,
    /// The number of the rumor among those that this instance has published, from 1.
    pub sequence: u64,
}

impl fmt::Display for RumorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:08x}.{}", self.origin, self.boot, self.sequence)
    }
}

impl fmt::Debug for RumorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The maximum number of event loops of one node.
pub const LOOPS_MAX: u8 = 32;

/// One event loop's shard of the rumor origins (the nodes that publish rumors).
///
/// The ids of all nodes form a ring, which is divided into equal parts, one for each event loop. The first part begins
/// with the id of the node itself. So the first event loop handles the node's own rumors, and every other node can
/// compute which event loop handles the rumors of an origin. Parts are ranges of ids, so that a page of digests, which
/// covers a range, comes from one event loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    node: NodeId,
    index: u8,
    count: u8,
}

impl Part {
    /// Returns the only part of a node with one event loop: all origins.
    #[must_use]
    pub const fn whole(node: NodeId) -> Self {
        Self { node, index: 0, count: 1 }
    }

    /// Returns the part of the event loop with this index. The node has `count` event loops.
    #[must_use]
    pub const fn new(node: NodeId, index: u8, count: u8) -> Self {
        assert!(index < count && count <= LOOPS_MAX, "each event loop has a part");
        Self { node, index, count }
    }

    /// Returns the index of the event loop.
    #[must_use]
    pub const fn index(self) -> u8 {
        self.index
    }

    /// Returns the number of event loops of the node.
    #[must_use]
    pub const fn count(self) -> u8 {
        self.count
    }

    /// Whether the node has only one event loop, which handles all rumors.
    #[must_use]
    pub const fn is_whole(self) -> bool {
        self.count == 1
    }

    /// Returns the index of the event loop that handles the rumors of an origin.
    #[must_use]
    pub const fn index_of(self, origin: NodeId) -> u8 {
        let distance = origin.as_u64().wrapping_sub(self.node.as_u64());
        ((distance as u128 * self.count as u128) >> u64::BITS) as u8
    }

    /// Whether the origin is in this part.
    #[must_use]
    pub const fn has(self, origin: NodeId) -> bool {
        self.is_whole() || self.index_of(origin) == self.index
    }

    /// Returns the last id of the part that contains `from`, or the highest id if that part wraps around before it
    /// ends.
    #[must_use]
    pub const fn end_of_range(self, from: NodeId) -> NodeId {
        if self.is_whole() {
            return NodeId::from_u64(u64::MAX);
        }
        let next_begins = ((self.index_of(from) as u128 + 1) << u64::BITS).div_ceil(self.count as u128);
        let last = self.node.as_u64().wrapping_add((next_begins - 1) as u64);
        NodeId::from_u64(if last < from.as_u64() { u64::MAX } else { last })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::rng::Rng;

    #[test]
    fn refutations_overflow_into_the_next_generation() {
        assert_eq!(Incarnation::new(3, u32::MAX).above(), Some(Incarnation::new(4, 0)));
        assert_eq!(Incarnation::new(u32::MAX, u32::MAX).above(), None);
        assert_eq!(Incarnation::new(u32::MAX, 0).next_life(), None);
    }

    #[test]
    fn large_generation_jumps_are_implausible() {
        let known = Incarnation::new(7, 9);
        assert!(Incarnation::new(7 + PLAUSIBLE_LIVES, 0).plausible_after(known));
        assert!(!Incarnation::new(8 + PLAUSIBLE_LIVES, 0).plausible_after(known));
        assert!(Incarnation::new(1, 0).plausible_after(known));
    }

    #[test]
    fn invalid_names_are_refused() {
        assert!(Name::new("").is_none());
        assert!(Name::new("a\nb").is_none());
        assert!(Name::new(&"x".repeat(NAME_MAX + 1)).is_none());
        assert_eq!(Name::new(&"x".repeat(NAME_MAX)).map(|n| n.as_str().len()), Some(NAME_MAX));
    }

    #[test]
    fn each_origin_is_in_one_part() {
        let mut rng = Rng::from_seed(3);
        for count in [1, 2, 3, 7, LOOPS_MAX] {
            let node = NodeId::from_u64(rng.next_u64());
            let parts = || (0..count).map(|index| Part::new(node, index, count));
            assert!(Part::new(node, 0, count).has(node), "the first event loop handles the node's own rumors");
            let mut origins = [0; LOOPS_MAX as usize];
            for _ in 0..1_000 {
                let origin = NodeId::from_u64(rng.next_u64());
                assert_eq!(parts().filter(|part| part.has(origin)).count(), 1);
                origins[usize::from(Part::new(node, 0, count).index_of(origin))] += 1;
            }
            let even = 1_000 / i32::from(count);
            assert!(origins[..usize::from(count)].iter().all(|n| (n - even).abs() < 100), "{origins:?}");
        }
    }

    #[test]
    fn ranges_end_where_another_part_begins() {
        let mut rng = Rng::from_seed(4);
        for count in [1, 2, 3, 7] {
            for node in [0, u64::MAX, rng.next_u64(), rng.next_u64()] {
                let part = Part::new(NodeId::from_u64(node), 0, count);
                let (mut from, mut ranges) = (NodeId::from_u64(0), 0);
                loop {
                    let last = part.end_of_range(from);
                    assert!(last >= from && part.index_of(last) == part.index_of(from), "{count}: {from} to {last}");
                    ranges += 1;
                    let Some(next) = last.as_u64().checked_add(1) else { break };
                    from = NodeId::from_u64(next);
                    assert!(count == 1 || part.index_of(from) != part.index_of(last), "{count}: {last}");
                }
                assert!((count..=count + 1).contains(&ranges), "{ranges} ranges for {count} event loops");
            }
        }
    }
}
