//! A cut of the network: the datagrams that it drops, and the agents that it separates.

use std::collections::BTreeSet;
use std::time::Duration;

/// The links that a cut takes down. Agents are given by their seats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Nothing passes between a group and the others.
    Split(BTreeSet<usize>),
    /// The datagrams of a group do not reach the others.
    Mute(BTreeSet<usize>),
    /// The datagrams of the others do not reach a group.
    Deaf(BTreeSet<usize>),
    /// Nothing passes between two groups, but both reach the others.
    Partial(BTreeSet<usize>, BTreeSet<usize>),
}

impl Shape {
    /// Whether the datagrams from one agent to another are dropped.
    pub fn drops(&self, from: usize, to: usize) -> bool {
        match self {
            Self::Split(group) => group.contains(&from) != group.contains(&to),
            Self::Mute(group) => group.contains(&from) && !group.contains(&to),
            Self::Deaf(group) => !group.contains(&from) && group.contains(&to),
            Self::Partial(a, b) => a.contains(&from) && b.contains(&to) || b.contains(&from) && a.contains(&to),
        }
    }

    /// Whether two agents are on different sides: no question of one can get an answer of the other, by any path.
    pub fn separates(&self, a: usize, b: usize) -> bool {
        match self {
            Self::Split(group) | Self::Mute(group) | Self::Deaf(group) => group.contains(&a) != group.contains(&b),
            Self::Partial(..) => false,
        }
    }
}

/// A cut, with its time.
#[derive(Clone, Debug)]
pub struct Cut {
    pub shape: Shape,
    /// A time at which the cut had just begun.
    pub from: Duration,
    /// A time at which it was just about to end; [`Duration::MAX`] while it lasts.
    pub to: Duration,
}
