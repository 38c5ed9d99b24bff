//! The writes and checkpoints of one shared key, and the value that follows from them.
//!
//! The key is a counter, because a sum forgets who has written what. Its value is modelled as the set of additions that
//! count, so that the checker can see one that is lost or counted twice.

use arrayvec::ArrayVec;

use crate::set::Set;

/// The number of an era. The first one is 1.
pub type Era = u8;

/// The most checkpoints in one history, with [`NO_CHECKPOINT`].
pub const CHECKPOINTS: usize = 4;

/// The index of the checkpoint that has folded nothing.
pub const NO_CHECKPOINT: u8 = 0;

/// One version of a log. The latest one that a member has is the log's *entry* there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Write {
    pub era: Era,
    /// This write and the earlier ones of its log.
    pub versions: Set,
    /// The additions in the entry. Members see only their total.
    pub account: Set,
    /// The writes that the unsets of this log have removed.
    pub names: Set,
    /// The checkpoint that the writer had installed at its last unset. The unset removes its sum.
    pub base: u8,
    /// The other checkpoints that the writer had pledged then. The unset removes their sums too.
    pub pledges: Set,
}

impl Write {
    pub fn named_checkpoints(self) -> Set {
        (self.pledges | Set::of(self.base)) - Set::of(NO_CHECKPOINT)
    }

    pub fn has_unset(self) -> bool {
        !(self.names | self.named_checkpoints()).is_empty()
    }
}

/// The value of the key for the eras up to `through`. Only that field is set while it is proposed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Checkpoint {
    pub through: Era,
    /// Decides between checkpoints of one era. It stands for the number of members and the random id.
    pub luck: i8,
    pub parent: u8,
    /// The additions that are added up. Members see only their total, and can remove only all of them.
    pub sum: Set,
    /// The manifest: the versions of all logs that the leader held.
    pub listed: Set,
    /// The versions of the logs up to `through` that are not folded.
    pub kept: Set,
    /// All writes that it and its ancestors have folded. Only the checker may look at this.
    pub folded: Set,
}

/// All writes and checkpoints that were ever made or are proposed. Members hold them by their indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Records {
    pub writes: ArrayVec<Write, 4>,
    pub checkpoints: [Checkpoint; CHECKPOINTS],
}

impl Records {
    pub fn write(&self, index: u8) -> Write {
        self.writes[usize::from(index)]
    }

    pub fn checkpoint(&self, index: u8) -> Checkpoint {
        self.checkpoints[usize::from(index)]
    }

    /// Returns the key by which one checkpoint wins over another.
    pub fn rank(&self, checkpoint: u8) -> (Era, i8) {
        (self.checkpoint(checkpoint).through, self.checkpoint(checkpoint).luck)
    }

    /// Returns those of the writes that belong to the eras up to `through`.
    pub fn up_to(&self, through: Era, writes: Set) -> Set {
        writes.filter(|index| self.write(index).era <= through)
    }

    /// Returns those of the writes whose logs a checkpoint makes void.
    pub fn void(&self, checkpoint: Checkpoint, writes: Set) -> Set {
        self.up_to(checkpoint.through, writes).filter(|index| (self.write(index).versions & checkpoint.kept).is_empty())
    }

    /// Returns the latest of the writes in each log.
    pub fn latest(&self, writes: Set) -> Set {
        let is_in_one_log = |a: u8, b: u8| !(self.write(a).versions & self.write(b).versions).is_empty();
        writes.filter(|index| !writes.iter().any(|later| later > index && is_in_one_log(index, later)))
    }

    pub fn accounts(&self, entries: Set) -> Set {
        entries.flat_map(|index| self.write(index).account)
    }

    /// Returns the writes that the entries overwrite.
    pub fn named(&self, entries: Set) -> Set {
        entries.flat_map(|index| self.write(index).names)
    }

    /// Returns the entries that unset something of the eras of a checkpoint, but do not name the checkpoint. They work
    /// only if its leader has applied them.
    pub fn unsets_before(&self, checkpoint: u8, entries: Set) -> Set {
        let through = self.checkpoint(checkpoint).through;
        entries.filter(|index| {
            let (writes, checkpoints) = (self.write(index).names, self.write(index).named_checkpoints());
            let names_old_sum = checkpoints.iter().any(|other| self.checkpoint(other).through <= through);
            !checkpoints.has(checkpoint) && (names_old_sum || !self.up_to(through, writes).is_empty())
        })
    }
}
