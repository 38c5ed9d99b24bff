//! Shares one node's rumor subscriptions among any number of clients. The node is subscribed to everything that any
//! subscriber wants.
//!
//! The node delivers the rumors of a topic either as they arrive, or in the order in which each origin published them.
//! If one subscriber of a topic asks for the order of publication, all subscribers of that topic get it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bruit::net::{CommandError, Delivery, Handle};
use bruit::{Order, Refusal, Topic};

use super::backlog::Backlog;
use crate::protocol::encoder::Encoder;
use crate::protocol::load::TOPIC;
use crate::protocol::names::Names;
use crate::protocol::{Framing, Subscribe};
use crate::running::threads::locked;

/// The number of topics that the agent reserves in addition to `limits.topics`: one, for load tests.
pub const OWN_TOPICS: u32 = 1;
/// All subscribers together may leave this many times as much unread as one of them.
const FULL_BACKLOGS_MAX: usize = 8;
/// The most deliveries in a batch.
const BATCH_MAX: usize = 1_024;
/// A batch ends once it has this many bytes in one framing.
const BATCH_BYTES: usize = 64 << 10;

/// The topics that a node is subscribed to, and the order in which it delivers the rumors of each topic. The key `None`
/// stands for all topics.
type Topics = BTreeMap<Option<Topic>, Order>;

/// All clients that read rumors from this agent.
#[derive(Debug)]
pub struct RumorSubscriptions {
    /// The most topics that clients may subscribe to, besides the one of load tests.
    topics_max: u32,
    /// The most bytes that wait for one subscriber.
    pub bytes_max: usize,
    all: Mutex<Subscribers>,
    /// The subscriptions that the node has now. The lock is held while they are being changed.
    subscribed: Mutex<Topics>,
    /// The number of subscribers that want local rumors: those that the clients of this agent publish.
    local_count: AtomicUsize,
    local_batch: Mutex<Batch>,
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
    /// The framing of the client. `None` if the rumors are only counted (see [`RumorSubscriptions::add_silent`]).
    framing: Option<Framing>,
    wants_local: bool,
    backlog: Arc<Backlog>,
}

impl Subscriber {
    /// Whether the client gets a delivery on this topic. `None` stands for a report, which concerns all topics.
    fn wants(&self, topic: Option<Topic>, is_local: bool) -> bool {
        (self.wants_local || !is_local) && (self.topic.is_none() || topic.is_none() || self.topic == topic)
    }
}

/// One subscriber's registration. Dropping it ends the subscription.
pub struct RumorSubscription<'a> {
    subscriptions: &'a RumorSubscriptions,
    handle: &'a Handle,
    number: u64,
    /// The rumors and reports of losses that wait for this subscriber, in its framing.
    pub backlog: Arc<Backlog>,
}

impl Drop for RumorSubscription<'_> {
    fn drop(&mut self) {
        self.subscriptions.change(|all| all.list.retain(|subscriber| subscriber.number != self.number));
        // Ignore an error: the node then keeps delivering rumors that no subscriber wants, until the next subscriber
        // comes or goes.
        let _ = self.subscriptions.tell_node(self.handle);
    }
}

impl RumorSubscriptions {
    /// Creates an empty list, for clients that may subscribe to `topics_max` topics and leave `bytes_max` bytes unread.
    pub fn new(topics_max: u32, bytes_max: usize) -> Self {
        Self {
            topics_max,
            bytes_max,
            all: Mutex::default(),
            subscribed: Mutex::default(),
            local_count: AtomicUsize::new(0),
            local_batch: Mutex::default(),
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut Subscribers) -> T) -> T {
        let mut all = locked(&self.all);
        let changed = change(&mut all);
        self.local_count.store(all.list.iter().filter(|one| one.wants_local).count(), Ordering::SeqCst);
        changed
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
        asked: &Subscribe,
    ) -> Result<RumorSubscription<'a>, CommandError> {
        self.add_with(handle, (topic, asked.order.into()), Some(asked.framing), asked.local)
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
        self.add_with(handle, (Some(topic), order), None, false)
    }

    fn add_with<'a>(
        &'a self,
        handle: &'a Handle,
        (topic, order): (Option<Topic>, Order),
        framing: Option<Framing>,
        wants_local: bool,
    ) -> Result<RumorSubscription<'a>, CommandError> {
        let backlog = Arc::new(Backlog::new(self.bytes_max));
        let number = self.change(|all| {
            let mut topics: BTreeSet<Topic> =
                all.list.iter().filter_map(|subscriber| subscriber.topic).chain(topic).collect();
            topics.remove(&Topic::new(TOPIC));
            if topics.len() > self.topics_max as usize {
                return Err(CommandError::Refused(Refusal::TooManyTopics { max: self.topics_max }));
            }
            all.numbered += 1;
            let (number, backlog) = (all.numbered, Arc::clone(&backlog));
            all.list.push(Subscriber { number, topic, order, framing, wants_local, backlog });
            Ok(number)
        })?;
        let subscription = RumorSubscription { subscriptions: self, handle, number, backlog };
        self.tell_node(handle).map(|()| subscription)
    }

    /// Ends the lines of all subscribers. Those that wait can still be read.
    pub fn close(&self) {
        locked(&self.all).list.iter().for_each(|subscriber| subscriber.backlog.close());
    }

    /// Replaces the lines that wait by the report of their loss. Returns whether there is any subscriber.
    pub fn cut(&self) -> bool {
        let all = locked(&self.all);
        all.list.iter().for_each(|subscriber| subscriber.backlog.cut());
        all.list.iter().any(|subscriber| subscriber.framing.is_some())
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
        locked(&self.all).list.iter().map(|subscriber| subscriber.backlog.unread_bytes()).sum()
    }

    /// Begins to pass a batch of deliveries to the subscribers. None can come or go until it is finished.
    pub fn fan_out<'a>(&'a self, batch: &'a mut Batch) -> FanOut<'a> {
        batch.encoder.refresh();
        FanOut {
            subscribers: locked(&self.all),
            batch,
            deliveries: 0,
            is_local: false,
            bytes_max: self.bytes_max * FULL_BACKLOGS_MAX,
        }
    }

    /// Returns the batch for local rumors, if a subscriber wants them. A publisher holds it while it publishes, so that
    /// they arrive in the order of their numbers.
    pub fn local_batch(&self) -> Option<MutexGuard<'_, Batch>> {
        (self.local_count.load(Ordering::SeqCst) > 0).then(|| locked(&self.local_batch))
    }

    /// Like [`RumorSubscriptions::fan_out`], for local rumors.
    pub fn fan_out_local<'a>(&'a self, batch: &'a mut Batch) -> FanOut<'a> {
        FanOut { is_local: true, ..self.fan_out(batch) }
    }
}

/// The memory in which deliveries are encoded, once for all subscribers with the same framing.
#[derive(Debug)]
pub struct Batch {
    encoder: Encoder,
    encoded: [Encoded; 2],
}

#[derive(Debug)]
struct Encoded {
    framing: Framing,
    bytes: Vec<u8>,
    items: Vec<Item>,
}

#[derive(Debug)]
struct Item {
    topic: Option<Topic>,
    bytes: Range<usize>,
    /// The number of rumors that a subscriber loses with this item.
    rumors: u64,
}

impl Default for Batch {
    fn default() -> Self {
        let empty = |framing| Encoded { framing, bytes: Vec::new(), items: Vec::new() };
        Self { encoder: Encoder::default(), encoded: [Framing::Json, Framing::Compact].map(empty) }
    }
}

/// A batch of deliveries on its way to the subscribers.
pub struct FanOut<'a> {
    subscribers: MutexGuard<'a, Subscribers>,
    batch: &'a mut Batch,
    deliveries: usize,
    is_local: bool,
    /// The most bytes that wait for all subscribers together.
    bytes_max: usize,
}

impl FanOut<'_> {
    /// Encodes a rumor, or the report of a loss, in the framings of the subscribers that it concerns.
    pub fn add(&mut self, delivery: &Delivery, names: &Names) {
        self.deliveries += 1;
        let (topic, rumors) = match delivery {
            Delivery::Rumor(rumor) => (Some(rumor.topic), 1),
            // The topic of a lost rumor is unknown, so every subscriber is told.
            Delivery::Lost { from, to, .. } => (None, to - from + 1),
            Delivery::Resync { lost } => (None, *lost),
            Delivery::Reread { .. } => return,
        };
        for Encoded { framing, bytes, items } in &mut self.batch.encoded {
            if self.subscribers.list.iter().any(|one| one.framing == Some(*framing) && one.wants(topic, self.is_local))
            {
                let start = bytes.len();
                self.batch.encoder.write(delivery, *framing, names, bytes);
                items.push(Item { topic, bytes: start..bytes.len(), rumors });
            }
        }
    }

    /// Whether the batch should be finished.
    pub fn is_full(&self) -> bool {
        self.deliveries >= BATCH_MAX || self.batch.encoded.iter().any(|encoded| encoded.bytes.len() >= BATCH_BYTES)
    }

    /// Gives each subscriber its part of the batch.
    pub fn finish(self) {
        for Encoded { framing, bytes, items } in &mut self.batch.encoded {
            for subscriber in self.subscribers.list.iter().filter(|one| one.framing == Some(*framing)) {
                let wanted = items.iter().filter(|item| subscriber.wants(item.topic, self.is_local));
                subscriber.backlog.put(wanted.map(|item| (&bytes[item.bytes.clone()], item.rumors)));
            }
            bytes.clear();
            items.clear();
        }
        let backlogs = || self.subscribers.list.iter().map(|subscriber| &subscriber.backlog);
        while backlogs().map(|backlog| backlog.unread_bytes()).sum::<usize>() > self.bytes_max {
            // The subscriber that has stalled for longest makes room, so that those that read lose nothing.
            let stalled = backlogs().filter_map(|backlog| Some((backlog.unread_since()?, backlog)));
            let Some((_, backlog)) = stalled.min_by_key(|(since, _)| *since) else { return };
            backlog.shed();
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
    use crate::running::clients::lines::Taken;

    #[test]
    fn stalled_subscribers_share_one_bound() {
        const BYTES_MAX: usize = 4 << 10;
        let subscriptions = RumorSubscriptions::new(1, BYTES_MAX);
        let backlogs: Vec<_> = (0..60).map(|_| Arc::new(Backlog::new(BYTES_MAX))).collect();
        locked(&subscriptions.all).list.extend(backlogs.iter().map(|backlog| Subscriber {
            number: 0,
            topic: None,
            order: Order::Arrival,
            framing: Some(Framing::Json),
            wants_local: false,
            backlog: Arc::clone(backlog),
        }));
        let take = |backlog: &Backlog| backlog.take(Vec::new());
        let mut batch = Batch::default();
        for _ in 0..200 {
            let mut fan_out = subscriptions.fan_out(&mut batch);
            fan_out.add(&Delivery::Resync { lost: 1 }, &Names::default());
            fan_out.finish();
            assert!(subscriptions.unread_bytes() <= FULL_BACKLOGS_MAX * BYTES_MAX);
            assert!(matches!(take(&backlogs[0]), Some(Taken::One(_))), "a subscriber that reads loses nothing");
        }
        assert_eq!(take(&backlogs[1]), Some(Taken::Lost(200)));
    }

    #[test]
    fn each_topic_is_subscribed_once() {
        use Order::{Arrival, Origin};
        let [a, b] = ["a", "b"].map(|name| Some(Topic::new(name)));
        let subscriber = |(topic, order)| Subscriber {
            number: 0,
            topic,
            order,
            framing: None,
            wants_local: false,
            backlog: Arc::new(Backlog::new(0)),
        };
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
