//! The faults of the links between hosts: cuts, delay and loss. Hosts are numbered from 0.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{Rng, Span};

/// A property that all links share, except those that have their own.
#[derive(Debug)]
pub(super) struct PerLink<T> {
    all: T,
    own: BTreeMap<(usize, usize), T>,
}

impl<T: Copy> PerLink<T> {
    pub(super) const fn new(all: T) -> Self {
        Self { all, own: BTreeMap::new() }
    }

    /// Sets the property of both directions between two hosts.
    pub(super) fn set_between(&mut self, a: usize, b: usize, value: T) {
        self.own.extend([((a, b), value), ((b, a), value)]);
    }

    fn get(&self, from: usize, to: usize) -> T {
        self.own.get(&(from, to)).copied().unwrap_or(self.all)
    }
}

/// The state of all links.
#[derive(Debug)]
pub(super) struct Links {
    /// The pairs of sender and receiver between which nothing arrives.
    pub cuts: BTreeSet<(usize, usize)>,
    /// The groups of hosts that are cut off from all others.
    pub sides: Vec<BTreeSet<usize>>,
    pub delay: PerLink<Span>,
    /// The probability that a datagram is lost.
    pub loss: PerLink<f64>,
}

impl Links {
    pub(super) const fn new() -> Self {
        Self { cuts: BTreeSet::new(), sides: Vec::new(), delay: PerLink::new(Span::ZERO), loss: PerLink::new(0.0) }
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to)) || self.sides.iter().any(|side| side.contains(&from) != side.contains(&to))
    }

    /// Returns the time that a datagram takes, or `None` if it is lost. `rng` belongs to the sender.
    pub(super) fn transit(&self, from: usize, to: usize, rng: &mut Rng) -> Option<Span> {
        let loss = self.loss.get(from, to);
        let is_lost = loss > 0.0 && f64::from(rng.next_u32()) < loss * (f64::from(u32::MAX) + 1.0);
        (!is_lost && !self.is_cut(from, to)).then(|| self.delay.get(from, to))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_follow_the_share_and_the_seed() {
        let losses = |share, to, seed| {
            let (mut links, mut rng) = (Links::new(), Rng::from_seed(seed));
            links.loss.set_between(1, 0, share);
            (0..10_000).filter(|_| links.transit(0, to, &mut rng).is_none()).collect::<Vec<_>>()
        };
        assert_eq!([losses(0.0, 1, 7).len(), losses(1.0, 1, 7).len(), losses(1.0, 2, 7).len()], [0, 10_000, 0]);
        assert!((2_800..3_200).contains(&losses(0.3, 1, 7).len()));
        assert_eq!(losses(0.3, 1, 7), losses(0.3, 1, 7));
        assert_ne!(losses(0.3, 1, 7), losses(0.3, 1, 8));
    }

    #[test]
    fn cuts_and_partitions_add_up() {
        let mut links = Links::new();
        links.sides.extend([BTreeSet::from([0, 1, 2]), BTreeSet::from([2])]);
        links.cuts.insert((0, 1));
        let pairs = (0..5).flat_map(|from| (0..5).map(move |to| (from, to)));
        let open: Vec<_> = pairs.filter(|(from, to)| from != to && !links.is_cut(*from, *to)).collect();
        assert_eq!(open, [(1, 0), (3, 4), (4, 3)]);
    }
}
