//! Runs a node in the event loop of the program.

use core::cell::Cell;
use core::fmt;
use core::ops::Deref;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::{Arc, Mutex};

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};

use crate::net::driven::{self, Driven};
use crate::net::event_loop::Loop;
use crate::net::handle::Handle;
use crate::net::lock::Lock;
use crate::net::lock_free::queue::ready_mutex;

/// The longest time for which the drop of a driver waits for the acknowledgements of its farewell, and then for the end.
const ENDS_WITHIN: Duration = Duration::from_secs(1);

/// A node with its socket, which runs in the program's own event loop. [`Builder::driver`](super::Builder::driver) returns it.
///
/// Register it in a `mio::Poll`, or its [file descriptor](AsRawFd) in any epoll or kqueue, as readable. Sleep for at most
/// [`timeout`](Self::timeout), and call [`step`](Self::step) when the descriptor is readable or that time is over.
///
/// ```no_run
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// let (mut poll, mut events) = (mio::Poll::new()?, mio::Events::with_capacity(64));
/// let mut node = bruit::net::Builder::new("web-1")?.seed("10.0.0.1:4100".parse()?).driver()?;
/// poll.registry().register(&mut node, mio::Token(0), mio::Interest::READABLE)?;
/// loop {
///     poll.poll(&mut events, node.timeout())?;
///     node.step()?;
///     while let Some(incoming) = node.try_next() {
///         println!("{incoming}");
///     }
/// }
/// # }
/// ```
///
/// A driver has all calls of a [`Handle`], to which it dereferences. On the driver's thread, a call runs the node itself,
/// and so does not wait for another thread. One that waits for the cluster, such as [`wait_ready`](Handle::wait_ready) or
/// [`shutdown`](Handle::shutdown), keeps the node running meanwhile, but not the rest of the program's loop.
///
/// Other threads use a [clone of the handle](Self::handle), or a [`Worker`](super::Worker). Their calls are carried out in
/// the next step. The members declare the node dead if the program makes no step for seconds.
///
/// Dropping the driver ends the node as dropping the last [`Handle`] does, even if other threads have handles.
pub struct Driver {
    handle: Handle,
    core: Arc<Core>,
    selector: RawFd,
    /// The number of the thread that has used the driver last. The cell keeps two threads from doing so at once.
    thread: Cell<u64>,
}

/// The part of a driver that the calls of handles find through their thread.
struct Core {
    /// Only the driver's thread takes the lock.
    event_loop: Mutex<Loop>,
    thread: AtomicU64,
    /// Whether a call has run a round since the last step. The program may not have read its events.
    has_news: AtomicBool,
}

impl Driven for Core {
    fn run_due(&self, looks: bool) -> bool {
        if self.thread.load(Relaxed) != driven::this_thread() {
            return false;
        }
        // The lock is taken if the loop itself waits, as it does at its end for the other loops of the node.
        let Ok(mut event_loop) = self.event_loop.try_lock() else { return false };
        // The next step reports an error of the selector.
        let has_run = event_loop.run_due(looks).unwrap_or(false);
        self.has_news.fetch_or(has_run, Relaxed);
        has_run
    }
}

impl Driver {
    /// Makes the node of an event loop join its cluster.
    pub(super) fn new(mut event_loop: Loop, handle: Handle) -> Self {
        event_loop.begin();
        let selector = event_loop.selector().expect("the loop of a driver has a selector").as_raw_fd();
        let core =
            Core { event_loop: ready_mutex(event_loop), thread: AtomicU64::new(0), has_news: AtomicBool::new(true) };
        Self { handle, core: Arc::new(core), selector, thread: Cell::new(0) }
    }

    /// Makes the calling thread the driver's thread.
    fn core(&self) -> &Core {
        if self.thread.get() == 0 || self.thread.get() != driven::this_thread() {
            self.thread.set(driven::adopt(Arc::downgrade(&self.core) as _));
            self.core.thread.store(self.thread.get(), Relaxed);
        }
        &self.core
    }

    /// Does a bounded part of the node's work: receives, runs timers, carries out the calls of other threads, and sends.
    /// Never sleeps, and allocates nothing. If work is left, the next [`timeout`](Self::timeout) is zero.
    ///
    /// # Errors
    /// When the operating system can no longer watch the socket.
    pub fn step(&mut self) -> io::Result<()> {
        let core = self.core();
        core.has_news.store(false, Relaxed);
        core.event_loop.locked().run_due(true).map(drop)
    }

    /// Returns the longest time for which the program may sleep before the next [`step`](Self::step), or `None` if the
    /// node has ended. Call this before each sleep. Whatever happens afterwards makes the descriptor readable.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        let core = self.core();
        if core.has_news.load(Relaxed) { Some(Duration::ZERO) } else { core.event_loop.locked().prepare_sleep() }
    }

    /// Returns a handle for other threads.
    #[must_use]
    pub fn handle(&self) -> Handle {
        Handle::clone(self)
    }
}

impl Deref for Driver {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        self.core();
        &self.handle
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.end();
        if !self.wait_stopped(ENDS_WITHIN) {
            self.stop();
            let _has_ended = self.wait_stopped(ENDS_WITHIN);
        }
    }
}

/// The descriptor is readable while the node has something to do. Do not read from it.
impl AsRawFd for Driver {
    fn as_raw_fd(&self) -> RawFd {
        self.selector
    }
}

impl mio::event::Source for Driver {
    fn register(&mut self, registry: &Registry, token: Token, interests: Interest) -> io::Result<()> {
        SourceFd(&self.selector).register(registry, token, interests)
    }

    fn reregister(&mut self, registry: &Registry, token: Token, interests: Interest) -> io::Result<()> {
        SourceFd(&self.selector).reregister(registry, token, interests)
    }

    fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
        SourceFd(&self.selector).deregister(registry)
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Driver").field(&self.handle).finish()
    }
}
