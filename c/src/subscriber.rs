//! Subscribers: readers of messages that each have their own topics, order and queue.

use std::ffi::{c_char, c_int, c_void};
use std::os::fd::AsRawFd;
use std::time::Instant;

use engine::net::{Delivery, Readiness, Subscriber, Subscription};
use engine::{Order, Topic};

use crate::arguments::{store, text, value, value_mut};
use crate::event::bruit_kind;
use crate::failure::{bruit_status, caught, fail, not_done, status};
use crate::node::{bruit_node, duration, sleep};
use bruit_status::{BRUIT_ENDED, BRUIT_INVALID, BRUIT_SYSTEM};

/// A flag for bruit_subscriber_new: the messages of each member come in the order in which it has published them.
pub const BRUIT_IN_ORDER: u32 = 1;

/// A flag for bruit_subscriber_new: adds the messages that this node publishes itself.
pub const BRUIT_WITH_OWN: u32 = 2;

/// A reader with its own copy of the messages on its topics. It belongs to one thread at a time.
pub struct bruit_subscriber {
    subscriber: Subscriber,
    readiness: Readiness,
}

/// A message for a subscriber, or the report of a loss. Fields without a meaning for its kind are zero.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct bruit_message {
    /// BRUIT_RUMOR, BRUIT_RUMORS_LOST or BRUIT_MISSED.
    pub kind: bruit_kind,
    /// The number of hops that the message took: 1 if it comes straight from its publisher, and 0 if that is this node.
    pub hops: u32,
    /// The id of the member that has published the message.
    pub id: u64,
    /// The topic of the message: see bruit_topic.
    pub topic: u64,
    /// The number of the message among those of its publisher, or the number of lost messages.
    pub number: u64,
    /// The least time from the publication to the arrival, in nanoseconds; 0 if it is not known.
    pub age_ns: u64,
    /// The payload, without a zero byte at the end. It is valid until the next call with this subscriber.
    pub data: *const c_void,
    /// The length of the payload in bytes.
    pub len: usize,
}

impl bruit_message {
    const fn new(kind: bruit_kind, id: u64, number: u64) -> Self {
        Self { kind, hops: 0, id, topic: 0, number, age_ns: 0, data: std::ptr::null(), len: 0 }
    }

    fn of(delivery: &Delivery<&[u8]>) -> Self {
        match *delivery {
            Delivery::Rumor(ref rumor) => Self {
                hops: rumor.hops.into(),
                topic: rumor.topic.as_u64(),
                age_ns: u64::try_from(rumor.age.as_nanos()).unwrap_or(u64::MAX),
                data: rumor.payload.as_ptr().cast(),
                len: rumor.payload.len(),
                ..Self::new(bruit_kind::BRUIT_RUMOR, rumor.id.origin.as_u64(), rumor.id.sequence)
            },
            Delivery::Lost { origin, from, to, .. } => {
                Self::new(bruit_kind::BRUIT_RUMORS_LOST, origin.as_u64(), to - from + 1)
            }
            Delivery::Resync { lost } => Self::new(bruit_kind::BRUIT_MISSED, 0, lost),
            Delivery::Reread { .. } => unreachable!("rumors are delivered again only to the node's own subscriptions"),
        }
    }
}

impl bruit_subscriber {
    fn next(&mut self, timeout_ms: c_int) -> Result<bruit_message, bruit_status> {
        // The clock is read only if the call has to wait.
        let mut deadline = None;
        loop {
            if let Some(delivery) = self.subscriber.try_next() {
                return Ok(bruit_message::of(&delivery));
            }
            if self.subscriber.has_ended() {
                return Err(fail(BRUIT_ENDED, "the node has ended"));
            }
            sleep(&self.readiness, *deadline.get_or_insert_with(|| Instant::now().checked_add(duration(timeout_ms))))?;
        }
    }
}

/// Stores a new subscriber for `count` topics, or for all if `count` is 0. It gets the messages that arrive after this
/// call, whatever other subscribers and bruit_subscribe want. `flags` is 0, or a sum of BRUIT_IN_ORDER and
/// BRUIT_WITH_OWN. A node can have 256 subscribers. Free it with bruit_subscriber_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_subscriber_new(
    node: *const bruit_node,
    topics: *const *const c_char,
    count: usize,
    flags: u32,
    subscriber: *mut *mut bruit_subscriber,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a place for the result, and null or a node.
        let node = unsafe {
            store("the place for the subscriber", subscriber, std::ptr::null_mut())?;
            value("the node", node)?
        };
        if flags & !(BRUIT_IN_ORDER | BRUIT_WITH_OWN) != 0 {
            return Err(fail(BRUIT_INVALID, format_args!("{flags} is no sum of BRUIT_IN_ORDER and BRUIT_WITH_OWN")));
        }
        // SAFETY: the caller passes null or an array of `count` pointers, each of which is null or a string. If the array is
        // null, the first topic fails, and no other is read.
        let name = |nth| unsafe { text("a topic", *value("the array of topics", topics.wrapping_add(nth))?) };
        let topics: Vec<Topic> = (0..count).map(|nth| name(nth).map(Topic::new)).collect::<Result<_, _>>()?;
        let mut wanted = if topics.is_empty() { Subscription::to_all() } else { Subscription::to(topics) };
        if flags & BRUIT_IN_ORDER != 0 {
            wanted = wanted.order(Order::Origin);
        }
        if flags & BRUIT_WITH_OWN != 0 {
            wanted = wanted.with_own_rumors();
        }
        let made = node.handle.subscriber(wanted).map_err(not_done)?;
        let readiness = made.readiness().map_err(|error| fail(BRUIT_SYSTEM, error))?;
        let made = Box::into_raw(Box::new(bruit_subscriber { subscriber: made, readiness }));
        // SAFETY: the pointer is valid for writes, since it is not null.
        unsafe { store("the place for the subscriber", subscriber, made) }
    })
}

/// Stores the next message of a subscriber, without a copy of its payload. Waits for it: a timeout of 0 does not wait,
/// and a negative one has no limit. Returns BRUIT_ENDED when the node has ended and all is read. Allocates no memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_subscriber_next(
    subscriber: *mut bruit_subscriber,
    timeout_ms: c_int,
    message: *mut bruit_message,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a subscriber that no other thread uses.
        let subscriber = unsafe { value_mut("the subscriber", subscriber) }?;
        if message.is_null() {
            return Err(fail(BRUIT_INVALID, "the message is missing: the pointer is null"));
        }
        let next = subscriber.next(timeout_ms)?;
        // SAFETY: the pointer is valid for writes, since it is not null.
        unsafe { store("the message", message, next) }
    })
}

/// Like bruit_fd, for the messages of a subscriber and bruit_subscriber_next.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_subscriber_fd(subscriber: *const bruit_subscriber) -> c_int {
    // SAFETY: the caller passes null or a subscriber.
    caught(|| Ok(unsafe { value("the subscriber", subscriber) }?.readiness.as_raw_fd())).unwrap_or(-1)
}

/// Ends a subscription and frees the subscriber, before or after its node. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_subscriber_free(subscriber: *mut bruit_subscriber) {
    status(|| {
        if !subscriber.is_null() {
            // SAFETY: the subscriber is from `bruit_subscriber_new`, and no thread uses it any more.
            drop(unsafe { Box::from_raw(subscriber) });
        }
        Ok(())
    });
}
