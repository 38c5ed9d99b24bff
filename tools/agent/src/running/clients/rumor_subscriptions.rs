//! Shares one node's rumor subscriptions among any number of clients. The node is subscribed to everything that any
//! subscriber wants.
//!
//! The node delivers the rumors of a topic either as they arrive, or in the order in which each origin published them.
//! If one subscriber of a topic asks for the order of publication, all subscribers of that topic get it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bruit::net::{CommandError, Delivery, Handle};
use bruit::{Order, Refusal, Topic};
use bruit_terminal::output;

use super::lines::{Reader, Writer, lines};
use crate::protocol::load::TOPIC;
use crate::protocol::names::Names;
use crate::protocol::rumor;
use crate::running::threads::locked;

/// The number of topics that the agent reserves in addition to `limits.topics`: one, for load tests.
pub const OWN_TOPICS: u32 = 1;

/// The topics that a node is subscribed to, and the order in which it delivers the rumors of each topic. The key `None`
/// stands for all topics.
type Topics = BTreeMap<Option<Topic>, Order>;

/// All clients that read rumors from this agent.
#[derive(Debug)]
pub struct RumorSubscriptions {
    /// The most topics that clients may subscribe to, besides the one of load tests.
    topics_max: u32,
    all: Mutex<Subscribers>,
    /// The subscriptions that the node has now. The lock is held while they are being changed.
    subscribed: Mutex<Topics>,
}

#[derive(Debug, Default)]
struct Subscribers {
    list: Vec<Subscriber>,
    /// How many subscribers have been added so far. This is also the number of the latest subscriber.
    numbered: u64,
}

#[derive(Debug)]
struct Subscriber {
    number: u64,
    topic: Option<Topic>,
    order: Order,
    /// The queue for this subscriber's rumors. `None` if the rumors are only counted (see
    /// [`RumorSubscriptions::add_silent`]).
    lines: Option<Writer>,
}

/// One subscriber's registration. Dropping it ends the subscription.
pub struct RumorSubscription<'a> {
    subscriptions: &'a RumorSubscriptions,
    handle: &'a Handle,
    number: u64,
    /// The rumors and reports of losses that wait for this subscriber, as lines of JSON.
    pub lines: Reader,
}

impl Drop for RumorSubscription<'_> {
    fn drop(&mut self) {
        locked(&self.subscriptions.all).list.retain(|subscriber| subscriber.number != self.number);
        // Ignore an error: the node then keeps delivering rumors that no subscriber wants, until the next subscriber
        // comes or goes.
        let _ = self.subscriptions.tell_node(self.handle);
    }
}

impl RumorSubscriptions {
    /// Creates an empty list, for clients that may subscribe to `topics_max` topics.
    pub fn new(topics_max: u32) -> Self {
        Self { topics_max, all: Mutex::default(), subscribed: Mutex::default() }
    }

    /// Adds a subscriber for one topic, or for all if `topic` is `None`. The subscriber receives every rumor that the
    /// node delivers after this call.
    ///
    /// # Errors
    /// If the topic is one too many, or if the node refuses to subscribe.
    pub fn add<'a>(
        &'a self,
        handle: &'a Handle,
        topic: Option<Topic>,
        order: Order,
    ) -> Result<RumorSubscription<'a>, CommandError> {
        let (lines, reader) = lines();
        self.add_with(handle, (topic, order), (Some(lines), reader))
    }

    /// Subscribes the node to a topic whose rumors the agent only counts, in a load test. No client receives them as
    /// lines.
    ///
    /// # Errors
    /// If the node refuses to subscribe.
    pub fn add_silent<'a>(
        &'a self,
        handle: &'a Handle,
        topic: Topic,
        order: Order,
    ) -> Result<RumorSubscription<'a>, CommandError> {
        self.add_with(handle, (Some(topic), order), (None, lines().1))
    }

    fn add_with<'a>(
        &'a self,
        handle: &'a Handle,
        (topic, order): (Option<Topic>, Order),
        (lines, reader): (Option<Writer>, Reader),
    ) -> Result<RumorSubscription<'a>, CommandError> {
        let mut all = locked(&self.all);
        let mut topics: BTreeSet<Topic> =
            all.list.iter().filter_map(|subscriber| subscriber.topic).chain(topic).collect();
        topics.remove(&Topic::new(TOPIC));
        if topics.len() > self.topics_max as usize {
            return Err(CommandError::Refused(Refusal::TooManyTopics { max: self.topics_max }));
        }
        all.numbered += 1;
        let number = all.numbered;
        all.list.push(Subscriber { number, topic, order, lines });
        drop(all);
        let subscription = RumorSubscription { subscriptions: self, handle, number, lines: reader };
        self.tell_node(handle).map(|()| subscription)
    }

    /// Ends the lines of all subscribers. Those that wait can still be read.
    pub fn close(&self) {
        locked(&self.all).list.iter_mut().for_each(|subscriber| subscriber.lines = None);
    }

    /// Changes the node's subscriptions to match what all subscribers want together.
    fn tell_node(&self, handle: &Handle) -> Result<(), CommandError> {
        let mut subscribed = locked(&self.subscribed);
        let wanted = wanted(&locked(&self.all).list);
        // End subscriptions first, because the new ones may need their room.
        let unwanted: Vec<Option<Topic>> = subscribed.keys().filter(|t| !wanted.contains_key(t)).copied().collect();
        for topic in unwanted {
            handle.unsubscribe(topic)?;
            subscribed.remove(&topic);
        }
        for (topic, order) in &wanted {
            if subscribed.get(topic) != Some(order) {
                handle.subscribe(*topic, *order)?;
                subscribed.insert(*topic, *order);
            }
        }
        Ok(())
    }

    /// Returns the number of bytes that wait to be read, for all subscribers together.
    pub fn unread_bytes(&self) -> usize {
        locked(&self.all).list.iter().filter_map(|subscriber| subscriber.lines.as_ref()).map(Writer::unread_bytes).sum()
    }

    /// Passes a rumor, or the report of a loss, to the subscribers that it concerns.
    pub fn tell(&self, delivery: &Delivery, names: &Names) {
        let concerns = |subscriber: &Subscriber| match delivery {
            Delivery::Rumor(rumor) => subscriber.topic.is_none_or(|topic| topic == rumor.topic),
            // The topic of a lost rumor is unknown, so every subscriber is told.
            Delivery::Lost { .. } | Delivery::Resync { .. } => true,
            Delivery::Reread { .. } => false,
        };
        let list = &locked(&self.all).list;
        if !list.iter().any(|subscriber| subscriber.lines.is_some() && concerns(subscriber)) {
            return;
        }
        let line: Arc<str> = output::json(&rumor::document(delivery, names)).into();
        let rumors = match delivery {
            Delivery::Rumor(_) | Delivery::Reread { .. } => 1,
            Delivery::Lost { from, to, .. } => to - from + 1,
            Delivery::Resync { lost } => *lost,
        };
        for lines in
            list.iter().filter(|subscriber| concerns(subscriber)).filter_map(|subscriber| subscriber.lines.as_ref())
        {
            // Ignore the result: a subscriber whose client has gone removes itself from the list.
            let _ = lines.put_for(&line, rumors);
        }
    }
}

fn wanted(subscribers: &[Subscriber]) -> Topics {
    let in_order = |topic: Option<Topic>| subscribers.iter().any(|l| l.topic == topic && l.order == Order::Origin);
    let order = |topic| if in_order(topic) || in_order(None) { Order::Origin } else { Order::Arrival };
    subscribers.iter().map(|l| (l.topic, order(l.topic))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_is_subscribed_once() {
        use Order::{Arrival, Origin};
        let [a, b] = ["a", "b"].map(|name| Some(Topic::new(name)));
        let subscriber = |(topic, order)| Subscriber { number: 0, topic, order, lines: None };
        let cases: [(&[_], &[_]); 5] = [
            (&[], &[]),
            (&[(a, Arrival), (a, Arrival)], &[(a, Arrival)]),
            (&[(a, Arrival), (a, Origin), (b, Arrival)], &[(a, Origin), (b, Arrival)]),
            (&[(None, Arrival), (a, Origin)], &[(None, Arrival), (a, Origin)]),
            // For topic `a`, the node uses the subscription to `a` and ignores the one to all topics. So the
            // subscription to `a` must ask for the order of publication if either subscriber wants it.
            (&[(None, Origin), (a, Arrival)], &[(None, Origin), (a, Origin)]),
        ];
        for (subscribers, expected) in cases {
            let subscribers: Vec<Subscriber> = subscribers.iter().copied().map(subscriber).collect();
            assert_eq!(wanted(&subscribers), expected.iter().copied().collect());
        }
    }
}
