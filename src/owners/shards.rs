//! Divides a fixed number of shards evenly among the members.

use super::KeyHash;
use crate::types::NodeId;

/// A table of a fixed number of shards, each with one owner. The numbers of shards of two members differ by at most
/// one. Zones do not matter.
///
/// The table depends only on the present members, not on its history. So all members that know the same members have
/// the same table. When a member comes or goes, a few shards also move between the others, to keep the balance.
///
/// ```
/// use bruit::NodeId;
/// use bruit::owners::Shards;
///
/// let [a, b] = ["a", "b"].map(NodeId::from_name);
/// let mut shards = Shards::new(64);
/// assert_eq!(shards.assign(a, [a]).gained.len(), 64);
/// assert_eq!(shards.assign(a, [a, b]).lost.len(), 32);
/// assert!(shards.owner(shards.of("user:42")).is_some());
/// ```
#[derive(Clone, Debug)]
pub struct Shards {
    /// The members among which the shards are divided, in ascending order.
    members: Vec<NodeId>,
    owners: Box<[Option<NodeId>]>,
}

/// The shards that a member has gained and lost by one change of the table, each in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moves {
    /// The shards that the member owns, and did not own before.
    pub gained: Vec<u32>,
    /// The shards that the member owned before, and does not own any more.
    pub lost: Vec<u32>,
}

impl Shards {
    /// The highest number of shards.
    pub const MAX: u32 = 1 << 20;

    /// Creates a table of shards with the numbers `0..count`, which have no owners yet. All members need the same
    /// count.
    ///
    /// # Panics
    /// If `count` is 0 or above [`Shards::MAX`].
    #[must_use]
    pub fn new(count: u32) -> Self {
        assert!((1..=Self::MAX).contains(&count), "a table has 1 to {} shards, not {count}", Self::MAX);
        Self { members: Vec::new(), owners: vec![None; count as usize].into() }
    }

    /// Returns the number of shards.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.owners.len() as u32
    }

    /// Returns the shard to which a key belongs. It depends only on the key and the number of shards.
    #[must_use]
    pub fn of(&self, key: impl AsRef<[u8]>) -> u32 {
        (KeyHash::of(key.as_ref()).0 % u64::from(self.count())) as u32
    }

    /// Returns the owner of a shard, or `None` if there is no member or no such shard.
    #[must_use]
    pub fn owner(&self, shard: u32) -> Option<NodeId> {
        *self.owners.get(shard as usize)?
    }

    /// Divides the shards among these members, in any order. Returns what the member `me` has gained and lost.
    ///
    /// Allocates memory. If the members have changed, the time is proportional to their number times that of the shards.
    pub fn assign(&mut self, me: NodeId, members: impl IntoIterator<Item = NodeId>) -> Moves {
        let mut members: Vec<NodeId> = members.into_iter().collect();
        members.sort_unstable();
        members.dedup();
        let mut moves = Moves::default();
        if members == self.members {
            return moves;
        }
        let mut loads = Loads::new(&members, self.owners.len());
        for (shard, owner) in (0_u32..).zip(&mut self.owners) {
            let before = core::mem::replace(owner, loads.take(KeyHash::of(&shard.to_le_bytes())));
            match (before == Some(me), *owner == Some(me)) {
                (false, true) => moves.gained.push(shard),
                (true, false) => moves.lost.push(shard),
                (true, true) | (false, false) => {}
            }
        }
        self.members = members;
        moves
    }
}

/// The loads of the members while the shards are given out.
struct Loads {
    /// The members that have room for another shard, each with its number of shards.
    open: Vec<(NodeId, usize)>,
    /// The number of shards that every member gets.
    share: usize,
    /// The number of members that may still get one shard more than their share.
    spare: usize,
}

impl Loads {
    fn new(members: &[NodeId], shards: usize) -> Self {
        let among = members.len().max(1);
        Self { open: members.iter().map(|id| (*id, 0)).collect(), share: shards / among, spare: shards % among }
    }

    /// Gives a shard to the member with the highest score that has room, and returns that member.
    fn take(&mut self, shard: KeyHash) -> Option<NodeId> {
        let (id, load) = self.open.iter_mut().max_by_key(|(id, _)| shard.score(*id))?;
        *load += 1;
        let (id, load) = (*id, *load);
        if load >= self.share {
            self.spare -= load - self.share;
            let cap = self.share + usize::from(self.spare > 0);
            self.open.retain(|(_, load)| *load < cap);
        }
        Some(id)
    }
}
