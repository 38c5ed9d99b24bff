//! The limits that the subscribers of rumors share: their topics, and the memory of those that do not read. Apart from
//! these, each client has a [`Subscriber`] of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use bruit::net::{CommandError, Handle, Subscriber, Subscription};
use bruit::{Refusal, Topic};

use crate::protocol::Subscribe;
use crate::protocol::load::TOPIC;
use crate::running::threads::locked;

/// The number of topics that the agent reserves in addition to `limits.topics`: one, for load tests.
pub const OWN_TOPICS: u32 = 1;
/// All subscribers together may leave this many times as much unread as one of them.
const FULL_QUEUES_MAX: usize = 8;

/// All clients that read rumors from this agent.
#[derive(Debug)]
pub struct RumorSubscriptions {
    /// The most topics that clients may subscribe to, besides the one of load tests.
    topics_max: u32,
    /// The most bytes that wait for one subscriber.
    pub bytes_max: usize,
    clients: Mutex<BTreeMap<u64, Client>>,
    next_number: AtomicU64,
    is_cut: AtomicBool,
}

/// The last report of a client's thread about the client.
#[derive(Debug)]
struct Client {
    topic: Option<Topic>,
    unread: usize,
    /// When its socket last took bytes.
    read_at: Instant,
}

/// The subscription of one client. Dropping it ends the subscription.
pub struct RumorSubscription<'a> {
    pub subscriber: Subscriber,
    /// It is dropped after the subscriber, so that the node has room for a topic that is free here.
    pub share: Share<'a>,
}

/// One client's part of the limits.
pub struct Share<'a> {
    all: &'a RumorSubscriptions,
    number: u64,
}

impl RumorSubscriptions {
    /// Creates an empty list, for clients that may subscribe to `topics_max` topics and leave `bytes_max` bytes unread.
    pub fn new(topics_max: u32, bytes_max: usize) -> Self {
        Self { topics_max, bytes_max, clients: Mutex::default(), next_number: 0.into(), is_cut: false.into() }
    }

    /// Subscribes a client to one topic, or to all if `topic` is `None`. It receives every rumor that arrives after this
    /// call.
    ///
    /// # Errors
    /// If the topic is one too many, or if the node refuses to subscribe.
    pub fn add(
        &self,
        handle: &Handle,
        topic: Option<Topic>,
        asked: &Subscribe,
    ) -> Result<RumorSubscription<'_>, CommandError> {
        let share = self.admit(topic)?;
        let wanted = topic.map_or_else(Subscription::to_all, |topic| Subscription::to([topic]));
        let wanted = wanted.order(asked.order.into()).queue_bytes(self.bytes_max);
        let subscriber = handle.subscriber(if asked.local { wanted.with_own_rumors() } else { wanted })?;
        Ok(RumorSubscription { subscriber, share })
    }

    fn admit(&self, topic: Option<Topic>) -> Result<Share<'_>, CommandError> {
        let mut clients = locked(&self.clients);
        let mut topics: BTreeSet<Topic> = clients.values().filter_map(|client| client.topic).chain(topic).collect();
        topics.remove(&Topic::new(TOPIC));
        if topics.len() > self.topics_max as usize {
            return Err(CommandError::Refused(Refusal::TooManyTopics { max: self.topics_max }));
        }
        let number = self.next_number.fetch_add(1, Relaxed);
        clients.insert(number, Client { topic, unread: 0, read_at: Instant::now() });
        Ok(Share { all: self, number })
    }

    /// Makes all subscribers replace the rumors that wait by the report of their loss. Returns whether there is any.
    pub fn cut(&self) -> bool {
        self.is_cut.store(true, Relaxed);
        !locked(&self.clients).is_empty()
    }

    /// Whether a client has read anything at this time or later.
    pub fn is_read_since(&self, since: Instant) -> bool {
        locked(&self.clients).values().any(|client| client.read_at >= since)
    }

    /// Whether [`RumorSubscriptions::cut`] was called.
    pub fn is_cut(&self) -> bool {
        self.is_cut.load(Relaxed)
    }

    /// Returns the number of bytes that wait to be read, for all subscribers together.
    pub fn unread_bytes(&self) -> usize {
        locked(&self.clients).values().map(|client| client.unread).sum()
    }
}

impl Share<'_> {
    /// Notes how many bytes wait for the client, and when it has last read.
    pub fn note(&self, unread: usize, read_at: Instant) {
        if let Some(client) = locked(&self.all.clients).get_mut(&self.number) {
            client.unread = unread;
            client.read_at = read_at;
        }
    }

    /// Whether the client must give up what waits for it: the limit of all subscribers is reached by it and by those that
    /// have read more recently.
    pub fn must_make_room(&self) -> bool {
        let clients = locked(&self.all.clients);
        let own = &clients[&self.number];
        let before = clients.iter().filter(|(number, it)| (it.read_at, **number) >= (own.read_at, self.number));
        let bytes: usize = before.map(|(_, client)| client.unread).sum();
        own.unread > 0 && bytes > self.all.bytes_max.saturating_mul(FULL_QUEUES_MAX)
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        locked(&self.all.clients).remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn those_that_have_stalled_longest_make_room() {
        let (all, began) = (RumorSubscriptions::new(1, 100), Instant::now());
        let shares: Vec<Share<'_>> = (0..11).map(|_| all.admit(None).expect("no topic")).collect();
        for (share, nth) in shares.iter().zip(0..) {
            share.note(if nth == 0 { 0 } else { 100 }, began + Duration::from_secs(nth));
        }
        let making_room = (0..shares.len()).filter(|nth| shares[*nth].must_make_room());
        assert_eq!((making_room.collect::<Vec<_>>(), all.unread_bytes()), (vec![1, 2], 1_000));
        drop(shares);
        assert!(all.unread_bytes() == 0 && !all.cut());
    }
}
