//! The topics whose rumors a node delivers, and in which order.

use crate::bounded::{Index, scatter};
use crate::context::deliveries::Readers;
use crate::types::{NodeId, Topic};
use crate::wire::Contents;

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

/// The readers that want the rumors of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interest {
    /// The node's own subscription.
    pub own: Option<Order>,
    /// The number of the driver's subscribers, by their order.
    pub subscribers: [u32; 2],
}

/// The readers of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Audience {
    /// Those that take it as soon as it has arrived.
    pub at_once: Readers,
    /// Those that take it only after all earlier rumors of its origin.
    pub in_order: Readers,
}

impl Audience {
    fn add(&mut self, interest: Interest, rumors: u64) {
        let if_wanted = |is_wanted: bool| if is_wanted { rumors } else { 0 };
        self.at_once.own |= if_wanted(interest.own == Some(Order::Arrival));
        self.in_order.own |= if_wanted(interest.own == Some(Order::Origin));
        self.at_once.by_arrival |= if_wanted(interest.subscribers[Order::Arrival as usize] > 0);
        self.in_order.by_origin |= if_wanted(interest.subscribers[Order::Origin as usize] > 0);
    }

    pub const fn all(self) -> Readers {
        Readers { own: self.at_once.own | self.in_order.own, by_origin: self.in_order.by_origin, ..self.at_once }
    }
}

/// The subscriptions of this node.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    /// The named topics that anybody wants, in no order. Its capacity is the limit.
    list: Vec<(Topic, Interest)>,
    /// Finds the position of a topic in `list`.
    index: Index,
    /// The subscriptions to all topics. An own subscription to a named topic takes precedence.
    all: Interest,
}

impl Subscriptions {
    /// Creates an empty list of subscriptions, with room for `topics` topics.
    pub fn new(topics: usize) -> Self {
        Self { list: Vec::with_capacity(topics), index: Index::new(topics), all: Interest::default() }
    }

    /// Returns the number of bytes that [`Subscriptions::new`] allocates.
    pub const fn memory_bytes(topics: usize) -> usize {
        topics * size_of::<(Topic, Interest)>() + Index::memory_bytes(topics)
    }

    /// Returns the number of named topics.
    pub fn len(&self) -> u32 {
        self.list.len() as u32
    }

    pub fn interest(&self, topic: Topic) -> Interest {
        let named = match self.list[..] {
            [] => return self.all,
            [(only, interest)] if only == topic => interest,
            _ => self.find(topic).map_or_else(Interest::default, |at| self.list[at].1),
        };
        let subscribers = [0, 1].map(|order| named.subscribers[order] + self.all.subscribers[order]);
        Interest { own: named.own.or(self.all.own), subscribers }
    }

    pub fn audience(&self, contents: Contents<'_>) -> Audience {
        let mut audience = Audience::default();
        if contents.is_mixed && !self.list.is_empty() {
            contents.enumerate().for_each(|(nth, (topic, _))| audience.add(self.interest(topic), 1 << nth));
        } else {
            audience.add(self.interest(contents.topic), contents.all());
        }
        audience
    }

    fn find(&self, topic: Topic) -> Option<usize> {
        self.index.find(key(topic), |at| self.list[at as usize].0 == topic).map(|at| at as usize)
    }

    /// Changes who wants a topic, or all topics if `topic` is `None`. Returns `false` if the list is full.
    pub fn change(&mut self, topic: Option<Topic>, change: impl FnOnce(&mut Interest)) -> bool {
        let Some(topic) = topic else {
            change(&mut self.all);
            return true;
        };
        let found = self.find(topic);
        let mut interest = found.map_or_else(Interest::default, |at| self.list[at].1);
        change(&mut interest);
        match (found, interest != Interest::default()) {
            (Some(at), true) => self.list[at].1 = interest,
            (Some(at), false) => self.remove(at),
            (None, true) if self.list.len() == self.list.capacity() => return false,
            (None, true) => {
                self.index.insert(key(topic), self.list.len() as u32);
                self.list.push((topic, interest));
            }
            (None, false) => {}
        }
        true
    }

    fn remove(&mut self, at: usize) {
        self.index.remove_slot(key(self.list[at].0), at as u32, |other| key(self.list[other as usize].0));
        self.list.swap_remove(at);
        if let Some((moved, _)) = self.list.get(at) {
            self.index.replace_slot(key(*moved), self.list.len() as u32, at as u32);
        }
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

    fn set(topics: &mut Subscriptions, topic: Option<Topic>, order: Option<Order>) -> bool {
        topics.change(topic, |interest| interest.own = order)
    }

    #[test]
    fn named_topics_override_the_wildcard() {
        let mut topics = Subscriptions::new(2);
        let [a, b, c] = ["a", "b", "c"].map(Topic::new);
        let [arrival, origin] = [Order::Arrival, Order::Origin].map(Some);
        assert!(set(&mut topics, Some(a), arrival) && set(&mut topics, Some(b), origin));
        assert!(!set(&mut topics, Some(c), arrival), "a third of two");
        assert!(set(&mut topics, Some(a), origin), "one that is there changes");
        assert_eq!([a, b, c].map(|t| topics.interest(t).own), [origin, origin, None]);
        assert!(set(&mut topics, None, arrival));
        assert_eq!([a, c].map(|t| topics.interest(t).own), [origin, arrival]);
        assert!(set(&mut topics, Some(a), None) && set(&mut topics, None, None));
        assert_eq!(([a, b, c].map(|t| topics.interest(t).own), topics.len()), ([None, origin, None], 1));
    }

    #[test]
    fn a_topic_stays_while_anybody_wants_it() {
        let (mut topics, topic) = (Subscriptions::new(1), Some(Topic::new("a")));
        assert!(set(&mut topics, topic, Some(Order::Arrival)) && topics.change(topic, |it| it.subscribers[1] += 1));
        assert!(set(&mut topics, topic, None) && topics.len() == 1);
        assert!(topics.change(topic, |it| it.subscribers[1] -= 1) && topics.len() == 0);
    }

    #[test]
    fn it_matches_a_set() {
        let (mut rng, mut topics) = (crate::types::Rng::from_seed(1), Subscriptions::new(20));
        let mut model = std::collections::BTreeSet::new();
        for _ in 0..5_000 {
            let topic = Topic::from_u64(rng.below(40).into());
            if rng.below(3) == 0 {
                assert!(set(&mut topics, Some(topic), None));
                model.remove(&topic);
            } else if set(&mut topics, Some(topic), Some(Order::Arrival)) {
                model.insert(topic);
            } else {
                assert!(model.len() == 20 && !model.contains(&topic));
            }
            let wanted = (0..40).map(Topic::from_u64).filter(|topic| topics.interest(*topic).own.is_some());
            assert!(wanted.eq(model.iter().copied()));
        }
    }
}
