//! The [`Handle`], with which a program controls a running node from any thread. Its methods are in one file for each
//! topic. They reach the event loop only through `channels`.

// The documentation lists the methods in the order of these modules. The empty lines keep rustfmt from sorting them.
mod views;

mod lifecycle;
mod rumors;
mod subscriber;

mod worker;

mod incoming;
mod questions;

mod holding;
mod members;
mod settings;

mod keyring;
mod links;
mod monitoring;

mod keys;
mod pending_write;
mod reads;
mod shared_reads;
mod shared_writes;

use core::fmt;
use core::net::SocketAddr;
use core::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use crate::events::{Event, Notice};
use crate::net::channels::calls::{Caller, Spares, Work};
use crate::net::channels::deliveries::Reader;
use crate::net::channels::ending;
use crate::net::channels::publications::Publisher;
use crate::net::channels::questions::HandleEnds;
use crate::net::channels::shared::Shared;
use crate::net::error::CommandError;
use crate::net::values::{Change, Fence};
use crate::net::view::viewer::Viewer;
use crate::net::wakeups::mailbox::Receiver;
use crate::types::{BootId, Name, NodeId, Refusal};

use self::holding::SurveyTurns;
pub use self::incoming::{Incoming, Waiter};
use self::keyring::OwnKeys;
pub use self::keyring::{ClusterKeys, ClusterKeysError, KeyReport, KeyringChange, MemberKeys};
pub use self::lifecycle::Shutdown;
pub use self::links::Links;
pub use self::monitoring::Tap;
pub use self::pending_write::PendingWrite;
use self::questions::Desk;
pub use self::questions::{Answers, Asked, Questions};
pub use self::rumors::RumorReader;
pub use self::shared_writes::{KeyOp, KeyWrite};
pub use self::subscriber::{Closer, Subscriber, Subscription};
pub use self::worker::Worker;

/// Controls a running node. [`Builder::start`](super::Builder::start) returns it.
///
/// Most programs need only these methods:
///
/// | to | call |
/// |---|---|
/// | wait until the node is a member that holds the keys of its cluster | [`wait_ready`](Self::wait_ready) |
/// | read the members, their attributes and the shared keys | [`view`](Self::view) |
/// | wait for the next view, or for changes of some keys | [`views`](Self::views), [`follow`](Self::follow) |
/// | tell the others about this node | [`set_attribute`](Self::set_attribute) |
/// | write and read a key that all members share | [`set`](Self::set), [`get`](Self::get) |
/// | ask other members, and answer them | [`ask`](Self::ask), [`answer`](Self::answer) |
/// | choose which rumors to receive, and send one | [`subscribe`](Self::subscribe), [`publish`](Self::publish) |
/// | receive rumors, events, and notices for the operator | [`incoming`](Self::incoming) |
/// | stop getting work, then leave the cluster | [`announce_departure`](Self::announce_departure), [`shutdown`](Self::shutdown) |
///
/// ```no_run
/// # fn serve(node: &bruit::net::Handle) -> Result<(), bruit::net::CommandError> {
/// node.set_attribute("http", "10.0.0.7:8080")?;
/// for view in node.views() {
///     let servers: Vec<_> = view.members().iter().filter_map(|member| member.attribute("http")).collect();
///     println!("{servers:?} serve with the color {:?}", view.get("color"));
/// }
/// # Ok(())
/// # }
/// ```
///
/// The other methods serve special needs:
///
/// | need | begin at |
/// |---|---|
/// | reading, counting and publishing for each request, without ever waiting | [`worker`](Self::worker) |
/// | a copy of some topics for each core or task, with borrowed payloads | [`subscriber`](Self::subscriber) |
/// | several attributes at once, counters, sets | [`set_attributes`](Self::set_attributes), [`add`](Self::add), [`insert`](Self::insert) |
/// | keys that are durable or expire, merge rules, versions and writers | [`set_with`](Self::set_with), [`write`](Self::write), [`write_shared`](Self::write_shared), [`values`](Self::values), [`shared`](Self::shared) |
/// | knowing that others hold a write | [`wait_held`](Self::wait_held) |
/// | members that have failed or left, round-trip times | [`members`](Self::members) |
/// | items of one kind, without blocking, or without allocation | [`next_event`](Self::next_event), [`try_next`](Self::try_next), [`next_reusing`](Self::next_reusing) |
/// | acting only in the majority | [`fence`](Self::fence), [`may_hold_fence`](Self::may_hold_fence) |
/// | replacing the encryption key of the cluster | [`keyring`](Self::keyring) |
/// | monitoring | [`info`](Self::info), [`stats`](Self::stats) |
///
/// A handle is cheap to clone. When the last clone is dropped, the node ends, as by [`Handle::stop`]. A node that a
/// [`Builder`](super::Builder) has started leaves the cluster first.
///
/// No call here can disturb the event loop, and any number of threads may call at once. A call waits for room in its
/// queue, and gives up if the loop hangs.
#[derive(Clone)]
pub struct Handle(pub(crate) Arc<Inner>, Option<Arc<Owner>>);

/// Ends the node when it is dropped. The handles of the program share it, and [guests](Handle::guest) lack it.
struct Owner(Arc<Inner>);

pub(crate) struct Inner {
    pub shared: Arc<Shared>,
    /// Makes the calls that control the node.
    pub commands: Caller,
    /// Makes the calls that read the node or write keys. They have their own queue, so that many of them delay no command.
    pub state: Caller,
    shared_jobs: Spares<keys::SharedJob>,
    value_jobs: Spares<shared_reads::ValueJob>,
    pub changes: Receiver<Change>,
    pub events: Receiver<Event>,
    pub notices: Receiver<Notice>,
    publisher: Arc<Publisher>,
    /// Reads the rumors that this event loop delivers.
    pub own_rumors: Reader,
    desk: Arc<Desk>,
    pub viewer: Viewer,
    survey_turns: Mutex<SurveyTurns>,
    /// The node follows one read of a large key at a time.
    large_read: Mutex<()>,
    /// Held from the read of a counter until the write that brings it to a total.
    import: Mutex<()>,
    /// The encryption keys, if the node has any.
    pub keys: OnceLock<Arc<OwnKeys>>,
    /// The queue at which the next call of [`Handle::next`] looks first.
    pub turn: AtomicU8,
    /// Whether the node leaves the cluster when its last handle is dropped.
    pub leaves: AtomicBool,
    /// The event loops that handle only rumors, if several work for the node.
    rumor_loops: OnceLock<Box<[Handle]>>,
    /// Reads the rumors of all event loops, if several work for the node.
    all_rumors: OnceLock<Reader>,
}

/// The handles' ends of the queues to and from an event loop. [`Inner`] describes them.
pub(crate) struct QueueEnds {
    pub commands: Caller,
    pub state: Caller,
    pub events: Receiver<Event>,
    pub notices: Receiver<Notice>,
    pub changes: Receiver<Change>,
    pub publisher: Arc<Publisher>,
    pub own_rumors: Reader,
    pub questions: HandleEnds,
}

impl Inner {
    /// Adds the event loops that handle only rumors, and the reader of all event loops. Called once, before they run.
    pub(crate) fn add_loops(&self, loops: Vec<Handle>, all_rumors: Reader) {
        // Nothing would replace these copies, so they would keep removed keys in memory.
        loops.iter().filter_map(|other| other.0.keys.get()).for_each(|keys| keys.release());
        let is_first_call = self.rumor_loops.set(loops.into()).is_ok() && self.all_rumors.set(all_rumors).is_ok();
        debug_assert!(is_first_call, "the event loops of a node never change");
    }

    /// Returns the event loops that handle only rumors.
    pub(crate) fn rumor_loops(&self) -> &[Handle] {
        self.rumor_loops.get().map_or(&[], |loops| loops)
    }

    /// Returns the reader of all rumors of the node.
    #[inline]
    pub(crate) fn rumors(&self) -> &Reader {
        self.all_rumors.get().unwrap_or(&self.own_rumors)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        Handle::guest(Arc::clone(&self.0)).end();
    }
}

/// Prints one line, however many members there are.
impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shared = &*self.0.shared;
        f.debug_struct("Handle")
            .field("name", &shared.fixed.name)
            .field("addr", &shared.advertised.get())
            .field("phase", &shared.vitals.phase())
            .field("members", &shared.snapshot.count())
            .finish_non_exhaustive()
    }
}

/// # Identity, addresses and the fence
impl Handle {
    pub(crate) fn new(shared: Arc<Shared>, ends: QueueEnds, viewer: Viewer) -> Self {
        let QueueEnds { commands, state, events, notices, changes, publisher, own_rumors, questions } = ends;
        let inner = Arc::new(Inner {
            desk: Arc::new(Desk::new(Arc::clone(&shared), questions)),
            shared,
            commands,
            state,
            shared_jobs: Spares::default(),
            value_jobs: Spares::default(),
            changes,
            events,
            notices,
            publisher,
            own_rumors,
            viewer,
            survey_turns: Mutex::default(),
            large_read: Mutex::default(),
            import: Mutex::default(),
            keys: OnceLock::new(),
            turn: AtomicU8::new(0),
            leaves: AtomicBool::new(false),
            rumor_loops: OnceLock::new(),
            all_rumors: OnceLock::new(),
        });
        Self(Arc::clone(&inner), Some(Arc::new(Owner(inner))))
    }

    /// Ends the node, because its owner is dropped.
    pub(crate) fn end(&self) {
        let shared = &self.0.shared;
        // After `Handle::stop`, the node ends without a farewell to the other members.
        if self.0.leaves.load(Ordering::Relaxed) && !shared.is_stopping() {
            self.say_farewell();
        } else {
            ending::stop(shared);
        }
        ending::wait_for_last_snapshot(shared);
    }

    /// Returns a handle that does not keep the node alive.
    pub(crate) const fn guest(inner: Arc<Inner>) -> Self {
        Self(inner, None)
    }

    /// Returns a handle to the same node that does not keep it alive.
    pub(crate) fn as_guest(&self) -> Self {
        Self::guest(Arc::clone(&self.0))
    }

    /// The node's name.
    #[must_use]
    pub fn name(&self) -> Name {
        self.0.shared.fixed.name
    }

    /// The node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.0.shared.fixed.id
    }

    /// The node's boot id. It identifies this instance: one run of a process under the node's name.
    #[must_use]
    pub fn boot(&self) -> BootId {
        self.0.shared.fixed.boot
    }

    /// The address that the socket is bound to. If port 0 was asked for, it has the port that the kernel chose.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.0.shared.fixed.local_addr
    }

    /// Whether the node runs on a network in memory. `bruit-tokio` spends no file descriptors on such a node.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_memory(&self) -> bool {
        self.0.shared.fixed.is_in_memory
    }

    /// The address that the node advertises: the other members send to it.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.0.shared.advertised.get()
    }

    /// Returns the present fence of the node, which shows whether the node may act for the cluster. It is not valid if
    /// the node's parameters have [no fence](crate::Params::with_fence). Takes no lock, and works even when the event
    /// loop hangs.
    #[must_use]
    pub fn fence(&self) -> Fence {
        self.0.shared.fence()
    }

    /// Runs a command that concerns rumors in all event loops of the node.
    fn command_all(&self, work: impl Work<Result<(), Refusal>> + Clone) -> Result<(), CommandError> {
        self.0.rumor_loops().iter().chain([self]).try_for_each(|event_loop| event_loop.0.commands.request(work.clone()))
    }
}
