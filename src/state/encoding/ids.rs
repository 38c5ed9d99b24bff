//! Identifies logs and writes. A [`Stamp`] is a log and a version: a dot, as in dotted version vectors. The id of a log
//! also encodes its kind and its era.
//!
//! A *named log* has the id and the generation of a member. *Writer logs* (values and totals) and checkpoints store
//! shared keys. They use generations that no member takes, and the lower half of their owner id is their
//! [era](LogId::era):
//!
//! | kind | upper half of the owner id | generation |
//! |---|---|---|
//! | values | a hash of the process | `0xf8000`, plus 13 more bits of the hash |
//! | totals | a hash of the process | `0xfa000`, plus 13 more bits of the hash |
//! | checkpoint | the nonce of the leader's question | `0xfc000`, plus the number of members; or higher, to outrank its parent |

use crate::types::{MergeRule, NodeId, RESERVED_GENERATIONS};
use crate::wire::RawSequence;

const VALUES: u32 = RESERVED_GENERATIONS.start;
const TOTALS: u32 = VALUES + HASHED_GENERATIONS;
const CHECKPOINTS: u32 = TOTALS + HASHED_GENERATIONS;
/// The number of generations that are reserved for each kind of writer log.
const HASHED_GENERATIONS: u32 = 1 << 13;

/// The id of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    pub owner: NodeId,
    pub generation: u32,
}

/// The purpose of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// A *named log*: the keys of one generation of a member. In an old data folder, it can also have
    /// the owner's contributions to shared keys.
    Named,
    /// Contributions of one process to keys with the rules *conflict*, *latest* and *set*.
    Values,
    /// Contributions of one process to *totals*: keys with the rules *counter*, *max* and *min*.
    Totals,
    /// A [checkpoint](crate::state::checkpoints): the merged counters, maxima and minima of older logs, and a list of
    /// these logs.
    Checkpoint,
}

impl LogKind {
    /// Returns the kind of log in which a process writes keys with this rule.
    #[must_use]
    pub const fn for_rule(rule: MergeRule) -> Self {
        match rule {
            MergeRule::Conflict | MergeRule::Latest | MergeRule::Set => Self::Values,
            MergeRule::Counter | MergeRule::Max | MergeRule::Min => Self::Totals,
        }
    }

    /// Whether this is a *writer log*, in which one process writes shared keys.
    #[must_use]
    pub const fn is_of_writer(self) -> bool {
        matches!(self, Self::Values | Self::Totals)
    }
}

impl LogId {
    /// The length of an encoded id in bytes.
    pub const LEN: usize = 12;

    /// Returns the id of a writer log. `hash` must be different for each log of each process.
    #[must_use]
    pub fn of_writer(kind: LogKind, era: u32, hash: u64) -> Self {
        let first = if kind == LogKind::Values { VALUES } else { TOTALS };
        Self {
            owner: NodeId::from_u64(hash >> 32 << 32 | u64::from(era)),
            generation: first + hash as u32 % HASHED_GENERATIONS,
        }
    }

    /// Returns the id of a [converted](crate::state::disk::format_1) log. No checkpoint covers its era, since a folder may bring it at any time.
    #[must_use]
    pub fn of_converted(hash: u64) -> Self {
        Self::of_writer(LogKind::Values, u32::MAX, hash)
    }

    #[must_use]
    pub const fn is_converted(self) -> bool {
        matches!(self.kind(), LogKind::Values) && self.era() == u32::MAX
    }

    /// Returns the id of a checkpoint. `members` is the number of members that are asked to confirm it.
    #[must_use]
    pub fn of_checkpoint(era: u32, members: u32, random: u32) -> Self {
        let generation = CHECKPOINTS.saturating_add(members).min(RESERVED_GENERATIONS.end - 1);
        Self { owner: NodeId::from_u64(u64::from(random) << 32 | u64::from(era)), generation }
    }

    /// Returns the id of this checkpoint with the lowest era and generation at which it [outranks](Self::outranks) `other`,
    /// whatever their nonces.
    #[must_use]
    pub fn raised_above(self, other: Self) -> Self {
        if self.era() > other.era() {
            self
        } else if other.generation + 1 < RESERVED_GENERATIONS.end {
            Self::of_checkpoint(other.era(), self.generation.max(other.generation + 1) - CHECKPOINTS, self.nonce())
        } else {
            Self::of_checkpoint(other.era().saturating_add(1), self.generation - CHECKPOINTS, self.nonce())
        }
    }

    /// Returns the random part of a checkpoint's id.
    #[must_use]
    pub const fn nonce(self) -> u32 {
        (self.owner.as_u64() >> 32) as u32
    }

    #[must_use]
    pub const fn kind(self) -> LogKind {
        match self.generation {
            generation if generation < VALUES || generation >= RESERVED_GENERATIONS.end => LogKind::Named,
            generation if generation < TOTALS => LogKind::Values,
            generation if generation < CHECKPOINTS => LogKind::Totals,
            _ => LogKind::Checkpoint,
        }
    }

    /// Returns the *era*: the logical time at which the log was opened, usually the wall clock in seconds. A checkpoint
    /// covers the logs of all eras up to its own. Named logs have the era 0.
    #[must_use]
    pub const fn era(self) -> u32 {
        if matches!(self.kind(), LogKind::Named) { 0 } else { self.owner.as_u64() as u32 }
    }

    /// Whether this checkpoint wins against `other`. The era decides, then the number of members, then the owner id.
    #[must_use]
    pub fn outranks(self, other: Self) -> bool {
        (self.era(), self.generation, self.owner) > (other.era(), other.generation, other.owner)
    }

    /// Returns the stamp of a write in this log.
    #[must_use]
    pub const fn at(self, version: u64) -> Stamp {
        Stamp { owner: self.owner, life: self.generation, version }
    }

    /// Encodes an id. No log has the generation 0, so zeros stand for none.
    #[must_use]
    pub fn encode(id: Option<Self>) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        if let Some(id) = id {
            bytes.copy_from_slice(&id.at(0).to_bytes()[..Self::LEN]);
        }
        bytes
    }

    /// Reads the bytes that [`LogId::encode`] returns.
    #[must_use]
    pub fn decode(bytes: &[u8; Self::LEN]) -> Option<Self> {
        let [owner @ .., a, b, c, d] = *bytes;
        let generation = u32::from_le_bytes([a, b, c, d]);
        (generation > 0).then_some(Self { owner: NodeId::from_u64(u64::from_le_bytes(owner)), generation })
    }
}

/// The identity of a write: its writer, the generation of the writer, and the sequence number within that generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// The member that wrote.
    pub owner: NodeId,
    /// The generation of the writer, which increases with each restart.
    pub life: u32,
    /// The sequence number of the write. Each generation of a member numbers its writes from 1.
    pub version: u64,
}

const _: () = assert!(Stamp::LEN == size_of::<u64>() + size_of::<u32>() + size_of::<RawSequence>());

impl Stamp {
    /// The length of an encoded stamp in bytes: 8 for the id of the member, 4 for its generation, and 6 for the
    /// version.
    pub const LEN: usize = 18;

    /// Encodes the stamp as it is sent to other members.
    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        debug_assert!(self.version <= RawSequence::MAX);
        let mut bytes = [0; Self::LEN];
        bytes[..8].copy_from_slice(&self.owner.as_u64().to_le_bytes());
        bytes[8..12].copy_from_slice(&self.life.to_le_bytes());
        bytes[12..].copy_from_slice(&self.version.to_le_bytes()[..6]);
        bytes
    }

    /// Reads the bytes that [`Stamp::to_bytes`] returns.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let [a, b, c, d, e, f, g, h, i, j, k, l, version @ ..] = *bytes;
        let [m, n, o, p, q, r] = version;
        Self {
            owner: NodeId::from_u64(u64::from_le_bytes([a, b, c, d, e, f, g, h])),
            life: u32::from_le_bytes([i, j, k, l]),
            version: u64::from_le_bytes([m, n, o, p, q, r, 0, 0]),
        }
    }

    /// Whether both writes belong to the same generation of the same member.
    #[must_use]
    pub fn has_same_generation(&self, other: &Self) -> bool {
        (self.owner, self.life) == (other.owner, other.life)
    }

    /// Whether this is the same write as `other`, or a later write of the same generation.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.has_same_generation(other) && self.version >= other.version
    }

    /// Returns the log of the write.
    pub(crate) const fn log(&self) -> LogId {
        LogId { owner: self.owner, generation: self.life }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Incarnation;

    #[test]
    fn ids_show_kind_and_era() {
        for hash in [0, 0x0123_4567_89ab_cdef, u64::MAX] {
            for kind in [LogKind::Values, LogKind::Totals] {
                let id = LogId::of_writer(kind, 77, hash);
                assert_eq!((id.kind(), id.era(), LogId::decode(&LogId::encode(Some(id)))), (kind, 77, Some(id)));
            }
            let id = LogId::of_checkpoint(78, hash as u32, hash as u32);
            assert_eq!((id.kind(), id.era()), (LogKind::Checkpoint, 78));
            assert!(
                Incarnation::new(id.generation, 0).plausible_after(Incarnation::new(0, 0)),
                "it is a plausible generation"
            );
        }
        assert_eq!(LogId::decode(&LogId::encode(None)), None);
    }

    #[test]
    fn members_skip_the_reserved_generations() {
        let last = Incarnation::new(VALUES - 1, 0);
        let next = last.next_life().expect("there is one");
        assert!(next.plausible_after(last));
        for generation in [last.generation(), next.generation()] {
            assert_eq!(LogId { owner: NodeId::from_u64(7), generation }.kind(), LogKind::Named);
        }
    }

    #[test]
    fn a_child_outranks_its_parent_in_the_lowest_era() {
        for (era, parent_members, raised, reason) in [
            (6, 9, 6, "it folds a later log"),
            (5, 9, 5, "the generation decides"),
            (2, 9, 5, "the parent's logs stay void"),
            (5, u32::MAX, 6, "there is no higher generation"),
        ] {
            let parent = LogId::of_checkpoint(5, parent_members, u32::MAX);
            let child = LogId::of_checkpoint(era, 3, 7).raised_above(parent);
            assert_eq!((child.outranks(parent), child.era(), child.nonce()), (true, raised, 7), "{reason}");
        }
    }

    #[test]
    fn the_era_ranks_checkpoints_before_the_members_do() {
        assert!(LogId::of_checkpoint(2, 1, 0).outranks(LogId::of_checkpoint(1, 9, 9)));
        assert!(LogId::of_checkpoint(2, 2, 0).outranks(LogId::of_checkpoint(2, 1, 9)));
        assert!(!LogId::of_checkpoint(2, 2, 0).outranks(LogId::of_checkpoint(2, 2, 0)));
    }

    #[test]
    fn stamps_survive_a_round_trip() {
        let stamp =
            Stamp { owner: NodeId::from_u64(0x0123_4567_89ab_cdef), life: 0x0203_0405, version: 0x0605_0403_0201 };
        assert_eq!(Stamp::from_bytes(&stamp.to_bytes()), stamp);
    }

    #[test]
    fn writes_cover_only_their_own_generation() {
        let stamp = |generation, version| Stamp { owner: NodeId::from_u64(1), life: generation, version };
        assert!(stamp(1, 5).covers(&stamp(1, 5)) && !stamp(1, 5).covers(&stamp(1, 6)));
        assert!(!stamp(2, 5).covers(&stamp(1, 1)), "each generation numbers its writes anew");
    }
}
