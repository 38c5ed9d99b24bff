//! The topics to which the program that uses this node has subscribed.

use crate::bounded::boxed_slice;
use crate::types::Topic;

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
    /// The subscriptions to named topics: the first `len` entries, sorted by topic.
    list: Box<[(Topic, Order)]>,
    len: usize,
    /// The wildcard subscription, if any. It applies to all topics that are not in `list`.
    all: Option<Order>,
}

impl Subscriptions {
    /// Creates an empty list of subscriptions, with room for `topics` topics.
    #[must_use]
    pub fn new(topics: usize) -> Self {
        Self { list: boxed_slice(topics, (Topic::from_u64(0), Order::Arrival)), len: 0, all: None }
    }

    /// Returns the number of bytes that [`Subscriptions::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(topics: usize) -> usize {
        topics * size_of::<(Topic, Order)>()
    }

    /// Returns the number of subscriptions to named topics.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len as u32
    }

    /// Returns the order in which the rumors of a topic are delivered, or `None` if the program has not subscribed to
    /// the topic.
    #[must_use]
    pub fn order(&self, topic: Topic) -> Option<Order> {
        match self.list[..self.len] {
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

    fn find(&self, topic: Topic) -> Result<usize, usize> {
        self.list[..self.len].binary_search_by_key(&topic, |(topic, _)| *topic)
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
            Ok(at) => self.list[at].1 = order,
            Err(_) if self.len == self.list.len() => return false,
            Err(at) => {
                self.list.copy_within(at..self.len, at + 1);
                self.list[at] = (topic, order);
                self.len += 1;
                debug_assert!(self.list[at.saturating_sub(1)..self.len.min(at + 2)].is_sorted_by(|a, b| a.0 < b.0));
            }
        }
        true
    }

    /// Ends the subscription to a topic. If `topic` is `None`, ends the subscription to all topics, but keeps those to
    /// named topics. Returns whether there was such a subscription.
    pub fn remove(&mut self, topic: Option<Topic>) -> bool {
        let Some(topic) = topic else { return self.all.take().is_some() };
        let Ok(at) = self.find(topic) else { return false };
        self.list.copy_within(at + 1..self.len, at);
        self.len -= 1;
        true
    }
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
}
