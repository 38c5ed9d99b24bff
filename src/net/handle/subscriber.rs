//! Subscribers: readers of rumors that each have their own topics, order and queue.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use super::Handle;
use crate::net::channels::calls::Caller;
use crate::net::channels::deliveries::{self, Inbox, Outlet, Selection, Writer};
use crate::net::channels::shared::Shared;
use crate::net::error::CommandError;
use crate::net::values::Delivery;
use crate::net::wakeups::doorbell::Doorbell;
use crate::net::wakeups::mailbox::{NoItem, sleep_for_item};
use crate::net::wakeups::reader_backoff;
#[cfg(unix)]
use crate::net::wakeups::readiness::Readiness;
use crate::net::wakeups::readiness::Signal;
use crate::rumors::Order;
use crate::types::Topic;

/// The largest queue of a subscriber, in bytes.
const QUEUE_MAX: usize = 1 << 30;

/// Says which rumors a [`Subscriber`] gets. By default they come in the order of their arrival, and only from other members.
#[derive(Clone, Debug)]
#[must_use]
pub struct Subscription {
    selection: Selection,
    queue_bytes: Option<usize>,
}

impl Subscription {
    /// Selects the rumors of all topics.
    pub const fn to_all() -> Self {
        Self { selection: Selection { topics: None, order: Order::Arrival, wants_own: false }, queue_bytes: None }
    }

    /// Selects the rumors of these topics.
    pub fn to(topics: impl IntoIterator<Item = Topic>) -> Self {
        let mut topics: Vec<Topic> = topics.into_iter().collect();
        topics.sort_unstable();
        topics.dedup();
        let mut subscription = Self::to_all();
        subscription.selection.topics = Some(topics.into());
        subscription
    }

    /// Sets the order of delivery. It is independent of that of other subscribers.
    pub const fn order(mut self, order: Order) -> Self {
        self.selection.order = order;
        self
    }

    /// Adds the rumors that this node publishes itself. They have 0 hops.
    pub const fn with_own_rumors(mut self) -> Self {
        self.selection.wants_own = true;
        self
    }

    /// Sets the size of the queue from each event loop, up to 1 GiB. The default is that of
    /// [`Options::rumors`](crate::net::Options::rumors). A rumor takes its payload and 2 to 66 bytes. Other rumors pass bulk
    /// ones only in a queue of 2 MiB or more.
    pub const fn queue_bytes(mut self, bytes: usize) -> Self {
        self.queue_bytes = Some(if bytes < QUEUE_MAX { bytes } else { QUEUE_MAX });
        self
    }
}

/// Reads its own copy of the rumors that a [`Subscription`] selects. [`Handle::subscriber`] returns it.
///
/// Reading borrows the payload from the subscriber. It allocates nothing and takes no lock. Publishers wait for a subscriber
/// that keeps up, so it loses nothing. One that leaves a full queue unread for 200 ms is no longer waited for: it loses the
/// newest rumors, and a [`Delivery::Resync`] says how many.
///
/// A subscriber does not keep the node from ending. Dropping it ends the subscription, which is a call to the event loop.
///
/// ```no_run
/// use bruit::Topic;
/// use bruit::net::{Delivery, Subscription};
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// # let node = bruit::net::Builder::new("alpha")?.start()?;
/// let mut prices = node.subscriber(Subscription::to([Topic::new("prices")]))?;
/// while let Some(delivery) = prices.next(std::time::Duration::MAX) {
///     match delivery {
///         Delivery::Rumor(rumor) => println!("{} bytes", rumor.payload.len()),
///         report => println!("{report}"),
///     }
/// }
/// # Ok(())
/// # }
/// ```
pub struct Subscriber {
    /// The queue from each event loop.
    inboxes: Vec<Inbox>,
    /// The index of the queue whose turn it is.
    turn: usize,
    doorbell: Arc<Doorbell>,
    signal: Arc<Signal>,
    loops: Arc<[EventLoop]>,
}

/// The way to one event loop of a subscriber.
struct EventLoop {
    commands: Caller,
    shared: Arc<Shared>,
}

impl EventLoop {
    fn queue(&self, bytes: usize) -> (Outlet, Inbox) {
        deliveries::queue(bytes, &self.shared)
    }
}

/// Ends the subscription of a [`Subscriber`] from another thread. [`Subscriber::closer`] returns it.
#[derive(Clone)]
pub struct Closer {
    doorbell: Arc<Doorbell>,
    loops: Arc<[EventLoop]>,
}

impl Closer {
    /// Ends the subscription, and wakes the subscriber. It can still read what waits, and then [has ended](Subscriber::has_ended).
    pub fn close(&self) {
        for event_loop in &*self.loops {
            let doorbell = Arc::clone(&self.doorbell);
            // An event loop that has ended has closed all subscriptions.
            drop(event_loop.commands.call(move |turn| turn.deliveries.take(turn.node, &doorbell)));
        }
    }
}

impl fmt::Debug for Closer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Closer").finish_non_exhaustive()
    }
}

/// # Subscribers
impl Handle {
    /// Returns a new [`Subscriber`]. It gets the rumors that arrive after this call, whatever other subscribers and
    /// [`Handle::subscribe`] want. So each core of a program can have its own copy.
    ///
    /// # Errors
    /// When the node has 256 subscribers, when all subscriptions together name more than
    /// [`Limits::topics`](crate::Limits::topics) topics, or when the event loop does not accept or answer the request.
    pub fn subscriber(&self, subscription: Subscription) -> Result<Subscriber, CommandError> {
        let Subscription { selection, queue_bytes } = subscription;
        let (doorbell, signal) = Default::default();
        let way = |to: &Self| EventLoop { commands: to.0.commands.clone(), shared: Arc::clone(&to.0.shared) };
        let loops = [self].into_iter().chain(self.0.rumor_loops()).map(way).collect();
        let mut subscriber = Subscriber { inboxes: Vec::new(), turn: 0, doorbell, signal, loops };
        let bytes = queue_bytes.unwrap_or(self.0.shared.fixed.queue_bytes);
        for event_loop in &*subscriber.loops {
            let (outlet, inbox) = event_loop.queue(bytes);
            subscriber.inboxes.push(inbox);
            let (doorbell, signal) = (Arc::clone(&subscriber.doorbell), Arc::clone(&subscriber.signal));
            let mut writer = Some(Writer::new(outlet, Some(selection.clone()), doorbell, signal));
            event_loop.commands.request(move |turn| turn.deliveries.add(turn.node, &mut writer))?;
        }
        Ok(subscriber)
    }
}

/// Finds a queue that has something, from the one at `turn` on. The turn passes after each batch.
#[inline]
fn fill(inboxes: &mut [Inbox], turn: &mut usize) -> Result<(), NoItem> {
    if inboxes[*turn].is_amid_batch() {
        return Ok(());
    }
    let mut nothing = NoItem::Ended;
    for _ in 0..inboxes.len() {
        *turn = (*turn + 1) % inboxes.len();
        match inboxes[*turn].fill() {
            Ok(()) => return Ok(()),
            Err(NoItem::Empty) => nothing = NoItem::Empty,
            Err(NoItem::Ended) => {}
        }
    }
    Err(nothing)
}

impl Subscriber {
    /// Returns the next delivery if one waits. Never blocks.
    #[inline]
    pub fn try_next(&mut self) -> Option<Delivery<&[u8]>> {
        self.is_ready().then(|| self.inboxes[self.turn].take())
    }

    /// Whether [`Subscriber::try_next`] would return a delivery. If not, the [descriptor](Subscriber::readiness) is
    /// unreadable afterwards, until one comes or the node ends.
    #[inline]
    pub fn is_ready(&mut self) -> bool {
        let Self { inboxes, turn, signal, .. } = self;
        if inboxes[*turn].is_amid_batch() {
            return true;
        }
        let has_ended = core::cell::Cell::new(false);
        let look = || fill(inboxes, turn).inspect_err(|nothing| has_ended.set(*nothing == NoItem::Ended)).ok();
        signal.take_or_lower(look, || has_ended.get()).is_some()
    }

    /// Returns the next delivery. Waits up to `timeout` for it. If the node has ended and everything is read, returns `None`
    /// at once.
    #[inline]
    pub fn next(&mut self, timeout: Duration) -> Option<Delivery<&[u8]>> {
        self.wait(timeout).then(|| self.inboxes[self.turn].take())
    }

    /// Waits up to `timeout` until [`Subscriber::try_next`] has something to return. Returns whether it has.
    #[inline]
    pub fn wait(&mut self, timeout: Duration) -> bool {
        if self.is_ready() {
            return true;
        }
        if timeout == Duration::ZERO {
            return false;
        }
        let Self { inboxes, turn, doorbell, .. } = self;
        match reader_backoff::spin(|| fill(inboxes, turn)) {
            Err(NoItem::Empty) => sleep_for_item([&**doorbell], timeout, || fill(inboxes, turn)).is_ok(),
            filled => filled.is_ok(),
        }
    }

    /// Returns a value with which another thread can end the subscription.
    #[must_use]
    pub fn closer(&self) -> Closer {
        Closer { doorbell: Arc::clone(&self.doorbell), loops: Arc::clone(&self.loops) }
    }

    /// Returns the number of bytes that wait in the queues.
    #[must_use]
    pub fn unread_bytes(&self) -> usize {
        self.inboxes.iter().map(Inbox::len).sum()
    }

    /// Frees the queues with all that waits, and goes on with new ones of `queue_bytes` bytes. Returns the number of lost
    /// deliveries, as [`Delivery::Resync`] counts them. With 0 bytes, no publisher waits for it until the next call.
    #[doc(hidden)]
    pub fn discard(&mut self, queue_bytes: usize) -> u64 {
        let mut lost = 0_u64;
        for (inbox, event_loop) in self.inboxes.iter_mut().zip(&*self.loops) {
            let ((mut outlet, fresh), doorbell) = (event_loop.queue(queue_bytes), Arc::clone(&self.doorbell));
            let swapped = event_loop
                .commands
                .call(move |turn| turn.deliveries.swap_queue(&doorbell, &mut outlet, queue_bytes == 0));
            lost = lost.saturating_add(inbox.discard());
            if swapped == Ok(true) {
                *inbox = fresh;
            }
        }
        lost
    }

    /// Whether the node has ended or the subscription is [closed](Closer), and everything is read.
    pub fn has_ended(&mut self) -> bool {
        fill(&mut self.inboxes, &mut self.turn) == Err(NoItem::Ended)
    }

    /// Returns a file descriptor that is readable while a delivery waits, and when the node has ended. When it is, call
    /// [`Subscriber::try_next`] until that returns `None`. With mio, register the subscriber itself.
    ///
    /// # Errors
    /// When the process has no file descriptor left.
    #[cfg(unix)]
    pub fn readiness(&self) -> std::io::Result<Readiness> {
        Readiness::new(&self.signal)
    }
}

/// Lets a `mio::Poll` report that the subscriber is readable; see [`Subscriber::readiness`].
#[cfg(unix)]
mod selector {
    use std::io;
    use std::os::fd::AsRawFd;

    use mio::unix::SourceFd;
    use mio::{Interest, Registry, Token};

    impl mio::event::Source for super::Subscriber {
        fn register(&mut self, registry: &Registry, token: Token, interests: Interest) -> io::Result<()> {
            SourceFd(&self.readiness()?.as_raw_fd()).register(registry, token, interests)
        }

        fn reregister(&mut self, registry: &Registry, token: Token, interests: Interest) -> io::Result<()> {
            SourceFd(&self.readiness()?.as_raw_fd()).reregister(registry, token, interests)
        }

        fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
            SourceFd(&self.readiness()?.as_raw_fd()).deregister(registry)
        }
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.inboxes.clear();
        for EventLoop { commands, .. } in &*self.loops {
            // If the event loop hangs, the next subscriber that is dropped frees this one too.
            while let Ok(Some(_writer)) = commands.call(|turn| turn.deliveries.take_dropped(turn.node)) {}
        }
    }
}

impl fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscriber").field("event_loops", &self.loops.len()).finish_non_exhaustive()
    }
}
