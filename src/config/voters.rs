//! Tells whether a node sees a majority of the cluster's voters.
//!
//! After a partition, the nodes on each side see the others as dead, and none of them can know which side is right. So
//! an operator declares how many members vote. A node that sees more than half of them up may assume that it is on the
//! side that acts for the cluster. [`Standing`] says why this is not certain.

use core::fmt;

use crate::types::closed_enum;
use crate::wire::State;

closed_enum! {
    /// Whether a node sees a majority of the voters.
    ///
    /// Both sides of a partition can see a majority at the same time: for the first seconds, until each side sees the
    /// other as dead, and for longer if more voters run than were declared. For steps that only one side may take, use
    /// a [fence](crate::Params::with_fence) or a consensus system.
    Standing {
        /// More than half of the voters are up, as far as the node sees. Suspected ones count as up.
        Majority = "majority",
        /// Half of the voters or fewer are up. The others may have failed, or may be on the other side of a partition.
        Minority = "minority",
        /// No voters are declared, so the node does not know how many make a majority.
        Undeclared = "undeclared",
    }
}

/// Says which members vote, and how many there are. The voters are all members, or those with a certain tag.
///
/// ```
/// use bruit::wire::State;
/// use bruit::{Standing, Voters};
///
/// let voters = Voters::new(3).ok_or("at least one")?.with_tag("role", "db");
/// let members = [
///     (State::Alive, vec![("role", "db")]),
///     (State::Dead, vec![("role", "db")]),
///     (State::Alive, vec![("role", "web")]),
/// ];
/// assert_eq!(voters.seen(members).standing(), Standing::Minority);
/// # Ok::<(), &str>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(deny_unknown_fields))]
pub struct Voters {
    #[cfg_attr(feature = "serde", serde(deserialize_with = "at_least_one"))]
    count: u32,
    tag: Option<(Box<str>, Box<str>)>,
}

/// Reads a number of voters. Refuses 0, as [`Voters::new`] does.
#[cfg(feature = "serde")]
fn at_least_one<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    serde::Deserialize::deserialize(deserializer).map(core::num::NonZeroU32::get)
}

/// The declared number of voters, and how many of them a node sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SeenVoters {
    /// The declared number of voters.
    pub declared: u32,
    /// The number of voters that are up. This includes suspected ones. A member that has come back as a new voter counts
    /// only once it has a seat again.
    pub up: u32,
    /// The number of voters that are up or dead. Members that have left do not count.
    pub known: u32,
}

/// The reason why a node did not take other voters. It keeps the former ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum VotersError {
    /// The node was started without voters, so it has no memory for them.
    Undeclared,
    /// The member table has no room for that many voters.
    TooMany {
        /// The declared number of voters.
        got: u32,
        /// The value of [`Limits::members`](crate::Limits::members).
        max: u32,
    },
}

impl fmt::Display for VotersError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Undeclared => f.write_str("this node was started without voters; restart it to declare them"),
            Self::TooMany { got, max } => {
                write!(f, "voters is {got}, but limits.members permits only {max} members; raise the limit")
            }
        }
    }
}

impl core::error::Error for VotersError {}

impl Voters {
    /// Declares that all members vote, and that there are `count` of them. Returns `None` if `count` is 0.
    ///
    /// Declare the number that the cluster is meant to have. With a lower one, two groups that have never met can both
    /// see a majority.
    #[must_use]
    pub const fn new(count: u32) -> Option<Self> {
        if count == 0 { None } else { Some(Self { count, tag: None }) }
    }

    /// Declares that only members with this tag vote.
    #[must_use]
    pub fn with_tag(self, key: &str, value: &str) -> Self {
        Self { tag: Some((key.into(), value.into())), ..self }
    }

    /// Returns the declared number of voters.
    #[must_use]
    pub const fn count(&self) -> u32 {
        self.count
    }

    /// Returns the key and the value of the tag that voters have, or `None` if all members vote.
    pub(crate) fn tag(&self) -> Option<(&str, &str)> {
        self.tag.as_ref().map(|(key, value)| (&**key, &**value))
    }

    /// Returns whether a member with these tags votes.
    pub fn include<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> bool {
        let Some((key, value)) = &self.tag else { return true };
        tags.into_iter().any(|(k, v)| *k == **key && *v == **value)
    }

    /// Counts the voters among all members that a node knows, itself included. Each member is given by its state and
    /// its tags. The count ignores seats and forgotten voters, unlike that of a node.
    #[doc(hidden)]
    pub fn seen<'a, T>(&self, members: impl IntoIterator<Item = (State, T)>) -> SeenVoters
    where
        T: IntoIterator<Item = (&'a str, &'a str)>,
    {
        let mut seen = SeenVoters { declared: self.count, up: 0, known: 0 };
        for (state, tags) in members {
            if state == State::Left || !self.include(tags) {
                continue;
            }
            seen.known += 1;
            seen.up += u32::from(state.is_up());
        }
        seen
    }
}

impl SeenVoters {
    /// Returns whether the voters that are up are a majority.
    ///
    /// A majority is more than half of the declared number. If the node knows more voters than were declared, a
    /// majority is more than half of those that it knows. Otherwise two sides of a partition that know each other could
    /// both see a majority.
    #[must_use]
    pub fn standing(&self) -> Standing {
        if self.up >= self.majority() { Standing::Majority } else { Standing::Minority }
    }

    /// Returns the number of voters that make a majority.
    pub(crate) fn majority(&self) -> u32 {
        self.declared.max(self.known) / 2 + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(declared: u32, up: u32, dead: u32) -> SeenVoters {
        let state = |n| if n < up { State::Alive } else { State::Dead };
        Voters::new(declared).expect("not 0").seen((0..up + dead).map(|n| (state(n), None::<(&str, &str)>)))
    }

    #[test]
    fn majority_is_more_than_half() {
        let cases = [
            ((5, 3, 2), Standing::Majority, "three of five"),
            ((5, 2, 3), Standing::Minority, "two of five"),
            ((4, 2, 2), Standing::Minority, "half is not enough"),
            ((5, 2, 0), Standing::Minority, "members that were never seen count too"),
            ((1, 1, 0), Standing::Majority, "a single voter"),
            ((5, 3, 3), Standing::Minority, "more voters than declared"),
        ];
        for ((declared, up, dead), standing, why) in cases {
            assert_eq!(seen(declared, up, dead).standing(), standing, "{why}");
        }
    }

    #[test]
    fn two_sides_never_both_have_a_majority() {
        for declared in 1..9 {
            for members in 1..12 {
                for here in 0..=members {
                    let sides = [here, members - here].map(|up| seen(declared, up, members - up).standing());
                    assert_ne!(sides, [Standing::Majority; 2], "{declared} declared, {here} of {members} here");
                }
            }
        }
    }

    #[test]
    fn only_tagged_members_vote() {
        let voters = Voters::new(3).expect("not 0").with_tag("role", "db");
        let members = [
            (State::Alive, vec![("role", "db"), ("rack", "1")]),
            (State::Suspect, vec![("role", "db")]),
            (State::Left, vec![("role", "db")]),
            (State::Alive, vec![("role", "web")]),
            (State::Alive, vec![]),
        ];
        assert_eq!(voters.seen(members), SeenVoters { declared: 3, up: 2, known: 2 });
        assert_eq!(Voters::new(0), None);
    }
}
