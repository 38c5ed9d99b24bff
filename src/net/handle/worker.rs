//! The calls for the request path, which never wait.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use super::Handle;
use crate::net::channels::publications::Publisher;
use crate::net::channels::shared::Shared;
use crate::net::channels::workers::{self, Outbox};
use crate::net::error::CommandError;
use crate::net::view::View;
use crate::net::view::check_visible;
use crate::net::view::latest::LatestView;
use crate::rumors::Publication;
use crate::rumors::publish::refusal_in;
use crate::state::check_key;
use crate::types::{Class, Phase, Topic};

/// One thread's access to a node for each request that it serves. [`Handle::worker`] returns it.
///
/// **No call of a worker sleeps, takes a lock, allocates or frees**, whatever the node does, and even if its event loop
/// hangs. In return, a read may be a moment old, and a write is only queued. A [`Subscriber`](super::Subscriber) receives
/// rumors in the same way.
///
/// ```no_run
/// # fn serve(node: &bruit::net::Handle) -> Result<(), bruit::net::CommandError> {
/// let mut worker = node.worker()?;
/// // For each request:
/// let view = worker.view();
/// let sheds = view.get("config/shed").is_some_and(|flag| flag == "on");
/// let backend = view.select().with_tag("role", "backend").owners("user:42", 1).first().map(|member| member.addr());
/// worker.add_with_ttl("requests/1200/tenant-7", 1, std::time::Duration::from_secs(120))?;
/// # Ok(())
/// # }
/// ```
///
/// A worker does not keep the node from ending. Its queued additions and rumors count even after it is dropped.
pub struct Worker {
    view: LatestView,
    outbox: Outbox,
    publisher: Arc<Publisher>,
    shared: Arc<Shared>,
}

/// # The request path
impl Handle {
    /// Returns a new [`Worker`]. Make one for each thread, when that starts: it takes about 2 MB.
    ///
    /// # Errors
    /// When the node has 256 workers or is leaving, or the event loop does not accept or answer the request.
    pub fn worker(&self) -> Result<Worker, CommandError> {
        let shared = Arc::clone(&self.0.shared);
        let (outbox, intake) = workers::channel(&shared);
        let mut intake = Some(intake);
        self.0.commands.request(move |turn| turn.workers.add(&mut intake))?;
        Ok(Worker { view: self.0.viewer.follow_latest(), outbox, publisher: Arc::clone(&self.0.publisher), shared })
    }
}

impl Worker {
    /// Returns the newest view that is built: the members with their attributes and owners, and the shared keys.
    ///
    /// It shows the keys that have arrived before the last rumor or question that the program has got. It may lack the
    /// latest writes, also those of this node. Dropping a clone of it frees nothing while the worker exists.
    #[inline]
    pub fn view(&mut self) -> &View {
        self.view.get(self.shared.has_begun_to_stop())
    }

    /// Adds to a shared counter, like [`Handle::add`]. The node writes the sum of a worker's additions to a key every 10 ms,
    /// once it is ready, and before it [hands its keys over](Handle::hand_over).
    ///
    /// After `Ok`, the amount counts exactly once, or a [`Notice::AdditionsRefused`](crate::Notice::AdditionsRefused) and
    /// the counter `additions_refused` say that the node has refused it, for example because its store is full.
    ///
    /// # Errors
    /// The amount does not count then. [`CommandError::QueueFull`] when thousands of different counters wait, and
    /// [`CommandError::Stopped`] when the node leaves or has ended. Also when the key is reserved or has a wrong length.
    #[inline]
    pub fn add(&mut self, key: impl AsRef<[u8]>, amount: i64) -> Result<(), CommandError> {
        self.add_for(key.as_ref(), amount, 0)
    }

    /// Like [`Worker::add`], but the amount expires, as with [`Handle::add_with_ttl`].
    ///
    /// # Errors
    /// As [`Worker::add`].
    #[inline]
    pub fn add_with_ttl(&mut self, key: impl AsRef<[u8]>, amount: i64, ttl: Duration) -> Result<(), CommandError> {
        self.add_for(key.as_ref(), amount, u32::try_from(ttl.as_millis()).unwrap_or(u32::MAX).max(1))
    }

    fn add_for(&mut self, key: &[u8], amount: i64, ttl_ms: u32) -> Result<(), CommandError> {
        check_visible(key).and_then(|()| check_key(key)).map_err(CommandError::Refused)?;
        self.outbox.add(key, amount, ttl_ms)
    }

    /// Publishes a rumor, like [`Handle::try_publish`]. It gets its id only in the event loop. The rumors of one worker keep
    /// their order.
    ///
    /// # Errors
    /// [`CommandError::QueueFull`] when rumors come faster than the node can send them, and [`CommandError::Stopped`] when
    /// the node leaves or has ended. Also when the payload is too long, or the node is still joining.
    pub fn publish(&mut self, topic: Topic, class: Class, payload: &[u8]) -> Result<(), CommandError> {
        self.publisher.check(payload)?;
        if self.shared.vitals.phase() == Phase::Joining {
            return Err(CommandError::Refused(refusal_in(Phase::Joining)));
        }
        self.publisher.admit(class)?;
        self.outbox.publish(&Publication { topic, class, payload })
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("node", &self.shared.fixed.name).finish_non_exhaustive()
    }
}
