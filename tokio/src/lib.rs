//! Runs a [bruit] node in a program that runs on tokio.
//!
//! ```no_run
//! use bruit::net::Builder;
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let builder = Builder::new("web-1")?.bind("10.0.0.7:4100".parse()?).seed("10.0.0.1:4100".parse()?);
//!     let node = bruit_tokio::start(builder).await?;
//!     node.set_attribute("http", "10.0.0.7:8080").await?;
//!     let mut views = node.views();
//!     while let Some(view) = views.next().await {
//!         println!("{} members, and the color {:?}", view.members().len(), view.get("color"));
//!     }
//!     Ok(())
//! }
//! ```
//!
//! The node runs on a thread of its own, and never waits for the runtime: it puts what arrives into queues of fixed
//! size. A program that reads too slowly loses the newest items, and learns how many.
//!
//! On Linux, macOS and the BSDs, the node wakes the runtime through a pipe. On Windows, a helper thread does that.
//!
//! # Cancellation
//! All futures of this crate can be dropped at any time, for example by `tokio::select!`.
//!
//! - [`Node::next`] takes an item out of its queue only at the moment at which it returns the item. So nothing is lost.
//!   The same holds for [`Subscriber::next`], [`Views::next`] and [`Watch::next`].
//! - A command, such as [`Node::publish`], reaches the node as a whole or not at all. If its future is dropped before
//!   it is complete, the command may still be carried out.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod helper;
mod keyring;
mod keys;
#[cfg(unix)]
mod pipe;
mod poll;
mod questions;
mod subscriber;
mod turns;
mod views;
mod write_queue;

use std::future::pending;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, io};

use bruit::net::{Builder, CommandError, Fence, Handle, Incoming, Member, Shutdown, StartError};
use bruit::{Class, Name, Order, Phase, RumorId, Topic};
use futures_core::Stream;
use tokio::task::{coop, spawn_blocking};
use tokio::time::sleep;

use crate::helper::Helper;
pub use crate::keyring::ClusterKeys;
pub use crate::questions::{Answers, Questions};
pub use crate::subscriber::Subscriber;
pub use crate::views::{Views, Watch};
use crate::write_queue::WriteQueue;

#[cfg(feature = "testing")]
pub use bruit::testing;

/// The longest time for which [`Node::joined`] waits for the view of a node that is ready.
const VIEW_WITHIN: Duration = Duration::from_secs(10);

/// Starts a node. Returns before the node has joined the cluster; [`Node::joined`] waits until it has.
///
/// # Errors
/// [`StartError`] says what to change so that the node can start.
///
/// # Panics
/// Outside of a tokio runtime. On Unix also if the runtime has no I/O driver (`enable_io`).
pub async fn start(builder: Builder) -> Result<Node, StartError> {
    // The start allocates all memory of the node, and may wait until another node has freed the port.
    let handle = blocking(move || builder.start()).await?;
    Node::new(handle).map_err(|error| StartError::Os { doing: "watching the node", error })
}

/// A running node. It is cheap to clone, so each task can have its own.
///
/// Most programs need only these methods:
///
/// | to | call |
/// |---|---|
/// | wait until the node is a member that holds the keys of its cluster | [`joined`](Self::joined) |
/// | read the members, their attributes and the shared keys | [`view`](Self::view) |
/// | wait for the next view, or for changes of some keys | [`views`](Self::views), [`follow`](Self::follow) |
/// | tell the others about this node | [`set_attribute`](Self::set_attribute) |
/// | write and read a key that all members share | [`set`](Self::set), [`get`](Self::get) |
/// | ask other members, and answer them | [`ask`](Self::ask), [`answer`](Self::answer) |
/// | choose which rumors to receive, and send one | [`subscribe`](Self::subscribe), [`publish`](Self::publish) |
/// | receive rumors, events, and notices for the operator | [`next`](Self::next) |
/// | give a task its own copy of some topics | [`subscriber`](Self::subscriber) |
/// | stop getting work, then leave the cluster | [`announce_departure`](Self::announce_departure), [`shutdown`](Self::shutdown) |
///
/// [`Node::call`] reaches all other methods of the [`Handle`]. Any number of tasks may call at once: calls wait for
/// room.
///
/// When the last clone is dropped, the node leaves the cluster, unless other handles of it exist; see [`Builder::leave_on_drop`].
/// The drop may block the thread for up to 1 s, until the farewell is sent, and with a data folder for up to 12 s more,
/// until the last snapshot is written. [`Node::shutdown`] does not block, and
/// also tells whether the other members know of the departure.
pub struct Node {
    /// The wait of this clone's stream. Nobody takes the lock, which only makes the node `Sync`.
    streamed: Mutex<Option<NextItem>>,
    /// The writes of this clone that have not ended.
    writes: WriteQueue,
    signal: Arc<Signal>,
    handle: Handle,
}

type NextItem = Pin<Box<dyn Future<Output = Option<Incoming>> + Send>>;

impl Clone for Node {
    fn clone(&self) -> Self {
        let (signal, handle) = (Arc::clone(&self.signal), self.handle.clone());
        Self { streamed: Mutex::new(None), writes: self.writes.share(), signal, handle }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("handle", &self.handle).finish_non_exhaustive()
    }
}

/// The way in which tasks learn that an item waits in one of the node's queues.
#[derive(Debug)]
enum Signal {
    #[cfg(unix)]
    /// The helper is started if the runtime that watches the pipe ends before the node.
    Pipe(pipe::Pipe, std::sync::OnceLock<Option<Helper>>),
    Helper(Helper),
}

impl Signal {
    async fn next(&self, handle: &Handle) -> Option<Incoming> {
        // Let other tasks run from time to time, even if the queues always have an item for this one.
        coop::consume_budget().await;
        match self {
            #[cfg(unix)]
            Self::Pipe(pipe, helper) => match pipe.next(handle).await {
                None if handle.wait_stopped(Duration::ZERO) => handle.try_next(),
                None => helper.get_or_init(|| Helper::new(handle).ok()).as_ref()?.next(handle).await,
                incoming => incoming,
            },
            Self::Helper(helper) => helper.next(handle).await,
        }
    }
}

impl Node {
    /// Makes a running node usable in async code, for example one of several nodes of a [`Loop`](bruit::net::Loop).
    ///
    /// # Errors
    /// When the process has no file descriptor left. On systems other than Unix: as [`Node::with_thread`].
    ///
    /// # Panics
    /// On Unix: outside of a tokio runtime, or if the runtime has no I/O driver (`enable_io`).
    pub fn new(handle: Handle) -> io::Result<Self> {
        if handle.is_in_memory() {
            // Tests run hundreds of such nodes, and a pipe would cost each of them three file descriptors.
            return Self::with_thread(handle);
        }
        #[cfg(unix)]
        let signal = Signal::Pipe(pipe::Pipe::new(&handle)?, std::sync::OnceLock::new());
        #[cfg(not(unix))]
        let signal = Signal::Helper(Helper::new(&handle)?);
        Ok(Self::with_signal(handle, Arc::new(signal)))
    }

    /// Like [`Node::new`], but a helper thread wakes the tasks that read, also on Unix. This needs no I/O driver of the
    /// runtime. An item that a task waits for arrives a little later, since two threads have to wake up.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn with_thread(handle: Handle) -> io::Result<Self> {
        let signal = Signal::Helper(Helper::new(&handle)?);
        Ok(Self::with_signal(handle, Arc::new(signal)))
    }

    fn with_signal(handle: Handle, signal: Arc<Signal>) -> Self {
        Self { streamed: Mutex::new(None), writes: WriteQueue::new(), signal, handle }
    }

    /// Returns the handle, whose calls block the thread. Calls that only read, such as [`Handle::members`], are quick.
    /// For all other calls, use [`Node::call`].
    #[must_use]
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns the node's name.
    #[must_use]
    pub fn name(&self) -> Name {
        self.handle.name()
    }

    /// Returns the present fence of the node; see [`Handle::fence`]. Does not wait.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.handle.fence()
    }

    /// Returns whether a member may hold a valid fence; see [`Handle::may_hold_fence`].
    ///
    /// # Errors
    /// As [`Handle::may_hold_fence`].
    pub async fn may_hold_fence(&self, name: &str) -> Result<bool, CommandError> {
        let name = name.to_owned();
        self.call(move |node| node.may_hold_fence(&name)).await
    }

    /// Goes on after a lost majority. The caller vouches that the voters that are not up are gone for good; see
    /// [`Handle::force_voters_gone`].
    ///
    /// # Errors
    /// As [`Handle::force_voters_gone`].
    pub async fn force_voters_gone(&self) -> Result<u32, CommandError> {
        self.call_in_order(Handle::force_voters_gone).await
    }

    /// Returns all members that the node knows, itself included. Takes no lock and does not wait.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.handle.members()
    }

    /// Returns whatever the node has for the program next: an event, a notice, a rumor or a change of a watched key.
    /// Returns `None` when the node has ended and everything is read. If several tasks read, each item goes to only one
    /// of them.
    pub async fn next(&self) -> Option<Incoming> {
        self.signal.next(&self.handle).await
    }

    /// Waits until the node is a member, and [ready](Handle::is_ready). Before it is a member, it refuses to publish and to
    /// write shared keys. Returns `false` if it leaves or ends instead. To limit the time, use `tokio::time::timeout`.
    ///
    /// # Panics
    /// If the runtime has no timers (`enable_time`).
    pub async fn joined(&self) -> bool {
        let mut pause = Duration::from_millis(1);
        loop {
            match self.handle.phase() {
                // Check first whether the node has ended, because its phase does not show that.
                _ if self.handle.wait_stopped(Duration::ZERO) => return false,
                // The call waits until the view has the members and keys that the node has copied.
                Phase::Joined if self.handle.is_ready() => return self.call(|node| node.wait_ready(VIEW_WITHIN)).await,
                Phase::Leaving | Phase::Left => return false,
                Phase::Idle | Phase::Joining | Phase::Joined => {}
            }
            sleep(pause).await;
            pause = (2 * pause).min(Duration::from_millis(50));
        }
    }

    /// Publishes a rumor to all members that have subscribed to the topic. Returns its id. It only queues the
    /// rumor, and waits if rumors come faster than the node can send them.
    ///
    /// # Errors
    /// As [`Handle::publish`].
    pub async fn publish(
        &self,
        topic: Topic,
        class: Class,
        payload: impl AsRef<[u8]>,
    ) -> Result<RumorId, CommandError> {
        let follows_write = self.writes.has_polled();
        if !follows_write && self.writes.is_idle() && self.handle.phase() == Phase::Joined {
            let result = self.handle.try_publish(topic, class, payload.as_ref());
            if result != Err(CommandError::QueueFull) {
                // Let other tasks run from time to time.
                coop::consume_budget().await;
                return result;
            }
        }
        let payload = payload.as_ref().to_vec();
        let publish = move |node: &Handle| {
            if follows_write {
                node.wait_for_writes()?;
            }
            node.publish(topic, class, &payload)
        };
        self.call_in_order(publish).await
    }

    /// Subscribes to the rumors of a topic, or of all topics with `None`. [`Node::next`] returns them.
    ///
    /// # Errors
    /// As [`Handle::subscribe`].
    pub async fn subscribe(&self, topic: Option<Topic>, order: Order) -> Result<(), CommandError> {
        self.call_in_order(move |node| node.subscribe(topic, order)).await
    }

    /// Calls the handle, for everything that this type has no method for, such as tags and surveys. Such a call waits
    /// for the thread of the node, usually for some microseconds. So `ask` runs on a thread that the runtime keeps for
    /// blocking work. Do not block for long in `ask`, because the runtime cannot end before `ask` returns.
    ///
    /// ```no_run
    /// # async fn promote(node: bruit_tokio::Node) -> Result<(), bruit::net::SetTagsError> {
    /// node.call(|node| node.set_tags([("role", "primary")])).await
    /// # }
    /// ```
    pub async fn call<T, F>(&self, ask: F) -> T
    where
        T: Send + 'static,
        F: FnOnce(&Handle) -> T + Send + 'static,
    {
        let handle = self.handle.clone();
        blocking(move || ask(&handle)).await
    }

    /// Like [`Node::call`], but begins only when the previous such call has ended. A call goes on if its
    /// future is dropped, and must not overtake the next one then.
    async fn call_in_order<T: Send + 'static>(&self, write: impl FnOnce(&Handle) -> T + Send + 'static) -> T {
        let handle = self.handle.clone();
        self.writes.run(move || write(&handle)).await
    }

    /// Hands the keys and rumors over, leaves the cluster, and ends the node. Returns how it has ended:
    /// [`Shutdown::Unconfirmed`] if the last ones may be lost. After the time `timeout`, the node ends even if it has not left.
    ///
    /// If the future is dropped after it was first polled, the node leaves and ends all the same.
    pub async fn shutdown(&self, timeout: Duration) -> Shutdown {
        self.call(move |node| node.shutdown(timeout)).await
    }
}

/// Returns the same items as [`Node::next`], and ends with the node. Each clone is a stream of its own.
impl Stream for Node {
    type Item = Incoming;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Incoming>> {
        let Self { streamed, signal, handle, .. } = self.get_mut();
        let streamed = streamed.get_mut().unwrap_or_else(PoisonError::into_inner);
        let next = streamed.get_or_insert_with(|| {
            let (signal, handle) = (Arc::clone(signal), handle.clone());
            Box::pin(async move { signal.next(&handle).await })
        });
        let incoming = ready!(next.as_mut().poll(cx));
        *streamed = None;
        Poll::Ready(incoming)
    }
}

/// Runs a blocking function on a thread that the runtime keeps for such work. Once begun, the function runs to its end,
/// even if this future is dropped.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            // The runtime ends before the function has begun, so nobody awaits this future any more.
            Err(_) => pending().await,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::Waker;

    use bruit::testing::Network;
    use tokio::time::timeout;

    use super::*;

    /// The time limit for each step.
    const PATIENCE: Duration = Duration::from_secs(60);

    /// Polls a future once, and drops it.
    fn cancel(future: impl Future) {
        let _ = pin!(future).poll(&mut Context::from_waker(Waker::noop()));
    }

    #[test]
    fn waiting_writes_keep_their_order_and_take_no_thread() {
        const WRITES: usize = 2_000;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(2).build();
        runtime.expect("a runtime").block_on(async {
            let network = Network::new();
            let node = start(network.builder("a")).await.expect("it starts");
            let (release, held) = mpsc::channel::<()>();
            let (report, made) = mpsc::channel();
            cancel(node.call_in_order(move |_| held.recv()));
            for nth in 0..WRITES {
                let report = report.clone();
                cancel(node.call_in_order(move |_| report.send(nth)));
            }
            timeout(PATIENCE, blocking(|| ())).await.expect("a thread is left for other work");
            assert_eq!(made.try_iter().count(), 0, "writes have overtaken the first one");
            drop(release);
            timeout(PATIENCE, node.call_in_order(|_| ())).await.expect("all writes end");
            assert!(made.try_iter().eq(0..WRITES));
        });
    }

    #[test]
    fn writes_wait_for_no_blocking_work() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
        runtime.expect("a runtime").block_on(async {
            let network = Network::new();
            let node = start(network.builder("a")).await.expect("it starts");
            assert!(node.joined().await);
            let (release, held) = mpsc::channel::<()>();
            spawn_blocking(move || held.recv());
            let mut tasks = tokio::task::JoinSet::new();
            for node in std::iter::repeat_n(node.clone(), 300) {
                tasks.spawn(async move {
                    node.add("hits", 1).await?;
                    node.publish(Topic::new("t"), Class::Urgent, "x").await
                });
            }
            let results = timeout(PATIENCE, tasks.join_all()).await.expect("they need no thread of the runtime");
            assert!(results.iter().all(Result::is_ok));
            assert_eq!(node.get("hits").and_then(|hits| hits.parse()), Some(300));
            drop(release);
        });
    }

    #[tokio::test]
    async fn a_write_that_panics_ends_only_its_own_task() {
        let network = Network::new();
        let node = Arc::new(start(network.builder("a")).await.expect("it starts"));
        let writer = Arc::clone(&node);
        let task = tokio::spawn(async move { writer.call_in_order(|_| panic!("this is part of a test")).await });
        assert!(task.await.is_err_and(|error| error.is_panic()));
        assert_eq!(timeout(PATIENCE, node.call_in_order(|_| 7)).await, Ok(7));
    }
}
