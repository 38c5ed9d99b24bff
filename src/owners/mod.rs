//! Decides which members own a key, by rendezvous hashing (Thaler and Ravishankar, 1998).
//!
//! The owners are a pure function of the key and the candidates. It needs no message, and gives the same answer
//! wherever the candidates are the same, in any order. Members learn of a change at different times, so **two members
//! can own a key for a moment**. `docs/spec/owners.md` says what to do about that, and specifies the function.
//!
//! Most programs ask their node: `View::owners` with the feature `net`, or [`Node::owners`](crate::Node::owners). This
//! module also works without one:
//!
//! ```
//! use bruit::NodeId;
//! use bruit::owners::{Candidate, Owner, choose};
//!
//! let members = [("a", "eu"), ("b", "eu"), ("c", "us")];
//! let candidates = members.map(|(name, zone)| Candidate::new(NodeId::from_name(name), zone));
//! let mut room = [Owner::default(); 2];
//! let owners = choose("user:42", candidates, &mut room);
//! assert_ne!(members[owners[0].index()].1, members[owners[1].index()].1); // one in each zone
//! ```

mod shards;

pub use shards::{Moves, Shards};

use xxhash_rust::xxh3::xxh3_64;

use crate::types::NodeId;

/// The attribute with which a member announces its departure. Its value does not matter for owners.
pub(crate) const LEAVING: &str = "bruit.leaving";

/// The hash of a key, from which the scores of all candidates follow.
#[derive(Clone, Copy)]
struct KeyHash(pub u64);

impl KeyHash {
    fn of(key: &[u8]) -> Self {
        Self(xxh3_64(key))
    }

    /// Returns the score of a member: the output function of SplitMix64, applied to the sum of hash and id. It is a
    /// bijection, so two ids never have the same score. This is a format: programs of all versions must agree on it.
    #[inline]
    const fn score(self, id: NodeId) -> u64 {
        let x = self.0.wrapping_add(id.as_u64());
        let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }
}

/// A member that may own keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    id: NodeId,
    /// The hash of the zone's name.
    zone: u64,
}

impl Candidate {
    /// Describes a member. All members with an empty zone count as one zone.
    #[must_use]
    pub fn new(id: NodeId, zone: &str) -> Self {
        Self { id, zone: xxh3_64(zone.as_bytes()) }
    }

    /// Returns the id of the member.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }
}

/// An owner of a key. The default value only serves to make room for [`choose`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Owner {
    id: u64,
    zone: u64,
    score: u64,
    /// The number of candidates in the same zone that have a higher score.
    rank: usize,
    index: usize,
}

impl Owner {
    /// Returns the id of the member.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        NodeId::from_u64(self.id)
    }

    /// Returns the position of the member among the candidates, counted from 0.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.index
    }

    #[inline]
    const fn precedes(&self, other: &Self) -> bool {
        self.rank < other.rank || (self.rank == other.rank && self.score > other.score)
    }
}

/// Returns the owners of a key, the first owner first: as many as `room` holds, or all candidates if they are fewer.
///
/// The best candidate of each zone comes first, then the second best of each zone, and so on. So the owners are in
/// different zones while there are any, and asking for more owners only appends some. No id may occur twice.
///
/// Does not allocate. The time is at most proportional to the number of candidates times the number of owners.
pub fn choose(key: impl AsRef<[u8]>, candidates: impl IntoIterator<Item = Candidate>, room: &mut [Owner]) -> &[Owner] {
    let hash = KeyHash::of(key.as_ref());
    let mut candidates = candidates.into_iter().enumerate().map(|(index, Candidate { id, zone })| Owner {
        id: id.as_u64(),
        zone,
        score: hash.score(id),
        rank: 0,
        index,
    });
    for len in 0..room.len() {
        let Some(new) = candidates.next() else { return &room[..len] };
        room[len] = enter_zone(&mut room[..len], new);
        move_up(room, len);
    }
    let Some(end) = room.len().checked_sub(1) else { return room };
    let mut last = room[end];
    for new in candidates {
        // A further candidate never improves the position of another one, so those behind the last owner can be
        // forgotten. This test finds most of them without a look at the other owners.
        if new.score < last.score && (last.rank == 0 || new.zone == last.zone) {
            continue;
        }
        let new = enter_zone(room, new);
        if new.precedes(&room[end]) {
            room[end] = new;
            move_up(room, end);
        }
        last = room[end];
    }
    room
}

/// Ranks a candidate among the owners in its zone, which each move down by one rank if it is better. Returns the worst
/// of them all, which is not among the owners afterwards.
#[inline]
fn enter_zone(owners: &mut [Owner], mut worst: Owner) -> Owner {
    for at in 0..owners.len() {
        if owners[at].zone == worst.zone {
            if worst.score > owners[at].score {
                core::mem::swap(&mut owners[at], &mut worst);
                move_up(owners, at);
            }
            worst.rank += 1;
        }
    }
    worst
}

/// Moves an owner towards the front until the owners up to `at` are in order.
#[inline]
fn move_up(owners: &mut [Owner], mut at: usize) {
    while at > 0 && owners[at].precedes(&owners[at - 1]) {
        owners.swap(at, at - 1);
        at -= 1;
    }
}

/// The members that may own a key, for [`Node::owners`](crate::Node::owners). Members that are down, unreachable or
/// about to leave never do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Among<'a> {
    pub(crate) tag: Option<(&'a str, &'a str)>,
    pub(crate) skips_suspects: bool,
}

impl<'a> Among<'a> {
    /// All members that are alive or suspected.
    pub const ALL: Self = Self { tag: None, skips_suspects: false };

    /// Keeps only the members that have this tag. Replaces the tag of an earlier call.
    pub const fn with_tag(self, key: &'a str, value: &'a str) -> Self {
        Self { tag: Some((key, value)), ..self }
    }

    /// Skips suspected members. Their keys then move sooner after a crash, but also after each false suspicion.
    pub const fn without_suspects(self) -> Self {
        Self { skips_suspects: true, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_as_documented() {
        let golden = [
            ("", "a", 0xb561_51f5_9852_f3ec),
            ("user:42", "a", 0x3d81_61d2_3509_b3a8),
            ("user:42", "b", 0x6d89_40a0_3db4_02bb),
            ("a", "a", 0x8ed8_f69e_8b27_170a),
        ];
        for (key, name, score) in golden {
            assert_eq!(KeyHash::of(key.as_bytes()).score(NodeId::from_name(name)), score, "{key:?} {name}");
        }
    }
}
