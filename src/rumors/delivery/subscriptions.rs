//! The topics to which the program that uses this node has subscribed.

use crate::bounded::{Index, scatter};
use crate::types::{NodeId, Topic};

/// The order in which a node delivers rumors to the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Order {
    /// Rumors are delivered in the order of their arrival.
    Arrival,
    /// The rumors of each origin are delivered in the order of their publication. A missing rumor delays the later ones
    /// until it has arrived or is given up as lost.
    Origin,
}

impl Order {
    /// The name under which the order is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Arrival => "arrival",
            Self::Origin => "origin",
        }
    }
}

/// The subscriptions of this node.
#[derive(Debug)]
pub struct Subscriptions {
    /// The subscriptions to named topics, in no order. Its capacity is the limit.
    list: Vec<(Topic, Order)>,
    /// Finds the position of a topic in `list`.
    index: Index,
    /// The wildcard subscription, if any. It applies to all topics that are not in `list`.
    all: Option<Order>,
}

impl Subscriptions {
    /// Creates an empty list of subscriptions, with room for `topics` topics.
    #[must_use]
    pub fn new(topics: usize) -> Self {
        Self { list: Vec::with_capacity(topics), index: Index::new(topics), all: None }
    }

    /// Returns the number of bytes that [`Subscriptions::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(topics: usize) -> usize {
        topics * size_of::<(Topic, Order)>() + Index::memory_bytes(topics)
    }

    /// Returns the number of subscriptions to named topics.
    #[must_use]
    pub fn len(&self) -> u32 {
        self.list.len() as u32
    }

    /// Returns the order in which the rumors of a topic are delivered, or `None` if the program has not subscribed to
    /// the topic.
    #[must_use]
    pub fn order(&self, topic: Topic) -> Option<Order> {
        match self.list[..] {
            [] => self.all,
            [(only, order)] if only == topic => Some(order),
            _ => self.find(topic).map_or(self.all, |at| Some(self.list[at].1)),
        }
    }

    /// Whether the program has subscribed to all topics.
    #[must_use]
    pub const fn has_all(&self) -> bool {
        self.all.is_some()
    }

    fn find(&self, topic: Topic) -> Option<usize> {
        self.index.find(key(topic), |at| self.list[at as usize].0 == topic).map(|at| at as usize)
    }

    /// Subscribes to a topic, or to all topics if `topic` is `None`. If the subscription exists already, only its order
    /// of delivery changes. Returns `false` if the list is full.
    #[must_use]
    pub fn add(&mut self, topic: Option<Topic>, order: Order) -> bool {
        let Some(topic) = topic else {
            self.all = Some(order);
            return true;
        };
        match self.find(topic) {
            Some(at) => self.list[at].1 = order,
            None if self.list.len() == self.list.capacity() => return false,
            None => {
                self.index.insert(key(topic), self.list.len() as u32);
                self.list.push((topic, order));
            }
        }
        true
    }

    /// Ends the subscription to a topic. If `topic` is `None`, ends the subscription to all topics, but keeps those to
    /// named topics. Returns whether there was such a subscription.
    pub fn remove(&mut self, topic: Option<Topic>) -> bool {
        let Some(topic) = topic else { return self.all.take().is_some() };
        let Some(at) = self.find(topic) else { return false };
        self.index.remove_slot(key(topic), at as u32, |other| key(self.list[other as usize].0));
        self.list.swap_remove(at);
        if let Some((moved, _)) = self.list.get(at) {
            self.index.replace_slot(key(*moved), self.list.len() as u32, at as u32);
        }
        true
    }
}

/// Returns the key of a topic in the index, which reads its upper half. A program may number its topics from 0 on.
const fn key(topic: Topic) -> NodeId {
    let (high, low) = ((topic.as_u64() >> 32) as u32, topic.as_u64() as u32);
    NodeId::from_u64((scatter(high ^ scatter(low)) as u64) << 32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_topics_override_the_wildcard() {
        let mut topics = Subscriptions::new(2);
        let [a, b, c] = ["a", "b", "c"].map(Topic::new);
        assert_eq!(topics.order(a), None);
        assert!(topics.add(Some(a), Order::Arrival) && topics.add(Some(b), Order::Origin));
        assert!(!topics.add(Some(c), Order::Arrival), "a third of two");
        assert!(topics.add(Some(a), Order::Origin), "one that is there changes");
        assert_eq!([a, b, c].map(|t| topics.order(t)), [Some(Order::Origin), Some(Order::Origin), None]);
        assert!(topics.add(None, Order::Arrival));
        assert_eq!([a, c].map(|t| topics.order(t)), [Some(Order::Origin), Some(Order::Arrival)]);
        assert!(topics.remove(Some(a)) && !topics.remove(Some(a)) && topics.remove(None));
        assert_eq!(([a, b, c].map(|t| topics.order(t)), topics.len()), ([None, Some(Order::Origin), None], 1));
    }

    #[test]
    fn it_matches_a_set() {
        let (mut rng, mut topics) = (crate::types::Rng::from_seed(1), Subscriptions::new(20));
        let mut model = std::collections::BTreeSet::new();
        for _ in 0..5_000 {
            let topic = Topic::from_u64(rng.below(40).into());
            if rng.below(3) == 0 {
                assert_eq!(topics.remove(Some(topic)), model.remove(&topic));
            } else if topics.add(Some(topic), Order::Arrival) {
                model.insert(topic);
            } else {
                assert!(model.len() == 20 && !model.contains(&topic));
            }
            assert!(
                (0..40).map(Topic::from_u64).filter(|topic| topics.order(*topic).is_some()).eq(model.iter().copied())
            );
        }
    }
}
