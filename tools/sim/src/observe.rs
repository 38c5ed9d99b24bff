//! The interface through which rule checkers, coverage counters and experiments follow what happens in a simulation.

use core::net::SocketAddr;

use bruit::{Event, Instant, MemberView, Node, Notice, SharedWrite, Span, Write};

use super::build::Build;
use super::passing::Passing;
use super::spec::HostId;

/// A write that a test requests from a node.
#[derive(Clone, Copy, Debug)]
pub enum Written<'a> {
    /// A write to one of the node's own keys.
    Own(&'a Write<'a>),
    /// A write to a key that all members may write.
    Shared(&'a SharedWrite<'a>),
}

/// Receives the events of a [`World`](super::world::World), in the order in which they happen. All times are virtual times of
/// the world.
///
/// By default each method does nothing. A world without an observer spends no time on these calls.
pub trait Observer {
    /// Whether [`Observer::changed`] is called. Off by default, because it takes time to track the member tables of all
    /// nodes.
    const CHANGES: bool = false;

    /// A node has been started on a host, with a new boot id.
    fn started(&mut self, _at: Instant, _host: HostId, _node: &Node) {}

    /// Follows [`Observer::started`], with the program that runs the new node.
    fn equipped(&mut self, _host: HostId, _build: Build) {}

    /// The monotonic clock of a host gains this many microseconds per second from now on.
    fn clock_rate_changed(&mut self, _host: HostId, _gains_ppm: i32) {}

    /// The process of a host has died. `node` is its node, which the simulator drops after this call.
    fn crashed(&mut self, _at: Instant, _host: HostId, _node: &Node) {}

    /// Something has happened to the data folder of a host.
    fn folder(&mut self, _at: Instant, _host: HostId, _event: FolderEvent) {}

    /// The tags of a node, or the address that it advertises, have been changed.
    fn profile_changed(&mut self, _at: Instant, _host: HostId, _node: &Node) {}

    /// A node has been given other encryption keys, or another cluster label. It has sent nothing with them yet.
    fn rekeyed(&mut self, _host: HostId, _node: &Node) {}

    /// An operator has removed a member or a zone.
    fn removed(&mut self) {}

    /// The simulator is about to call a method of a node. Only code of the node runs on this thread until
    /// [`Observer::called`]. So an observer can measure that code.
    fn calling(&mut self) {}

    /// The call that [`Observer::calling`] announced has ended. Each call passes an input to the node, or takes a
    /// datagram or an event from it.
    fn called(&mut self, _at: Instant, _host: HostId) {}

    /// A node is about to receive a datagram.
    fn received(&mut self, _at: Instant, _host: HostId, _from: SocketAddr, _bytes: &[u8]) {}

    /// A node has sent a datagram. The network has not yet decided its fate.
    fn sent(&mut self, _passing: &Passing<'_>) {}

    /// A node has reported an event to the program that runs it.
    fn event(&mut self, _at: Instant, _host: HostId, _event: &Event) {}

    /// A node has reported a notice to the program that runs it.
    fn noticed(&mut self, _at: Instant, _host: HostId, _notice: &Notice) {}

    /// A node is about to receive the request to write a key.
    fn writing(&mut self, _at: Instant, _host: HostId, _node: &Node, _what: &Written<'_>) {}

    /// Follows [`Observer::writing`] if a write of a shared key has a time to live.
    fn expiring(&mut self, _ttl: Span) {}

    /// A node has accepted the write that the last call of [`Observer::writing`] announced. This is not called if the
    /// node refuses the write.
    fn wrote(&mut self, _at: Instant, _host: HostId, _node: &Node) {}

    /// The record in a slot of a node's member table has changed. The last argument is `None` if the slot is free now.
    /// After each input, this is called once for each slot that has changed, if [`Observer::CHANGES`] is true.
    fn changed(&mut self, _at: Instant, _host: HostId, _slot: u32, _member: Option<&MemberView<'_>>) {}

    /// The simulator has taken the datagrams and events of one event loop of a node that has several. `node` is the
    /// part of the node that this event loop runs. [`Observer::stepped`] follows, for the first event loop.
    fn loop_stepped(&mut self, _at: Instant, _host: HostId, _index: u8, _node: &Node) {}

    /// A node has handled an input, and the simulator has taken all resulting datagrams and events from it.
    fn stepped(&mut self, _at: Instant, _host: HostId, _node: &Node) {}
}

/// An [`Observer`] of any type. The code that runs nodes calls these methods, so it is compiled only once, and not again
/// for each type of observer. `Observer` itself permits no trait objects, because it has a constant.
pub(super) trait AnyObserver {
    /// Returns [`Observer::CHANGES`].
    fn wants_changes(&self) -> bool;
    fn started(&mut self, at: Instant, host: HostId, node: &Node);
    fn equipped(&mut self, host: HostId, build: Build);
    fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent);
    fn noticed(&mut self, at: Instant, host: HostId, notice: &Notice);
    fn loop_stepped(&mut self, at: Instant, host: HostId, index: u8, node: &Node);
    fn calling(&mut self);
    fn called(&mut self, at: Instant, host: HostId);
    fn received(&mut self, at: Instant, host: HostId, from: SocketAddr, bytes: &[u8]);
    fn sent(&mut self, passing: &Passing<'_>);
    fn event(&mut self, at: Instant, host: HostId, event: &Event);
    fn writing(&mut self, at: Instant, host: HostId, node: &Node, what: &Written<'_>);
    fn wrote(&mut self, at: Instant, host: HostId, node: &Node);
    fn changed(&mut self, at: Instant, host: HostId, slot: u32, member: Option<&MemberView<'_>>);
    fn stepped(&mut self, at: Instant, host: HostId, node: &Node);
}

impl<O: Observer> AnyObserver for O {
    fn wants_changes(&self) -> bool {
        O::CHANGES
    }

    fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        Observer::started(self, at, host, node);
    }

    fn equipped(&mut self, host: HostId, build: Build) {
        Observer::equipped(self, host, build);
    }

    fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent) {
        Observer::folder(self, at, host, event);
    }

    fn noticed(&mut self, at: Instant, host: HostId, notice: &Notice) {
        Observer::noticed(self, at, host, notice);
    }

    fn loop_stepped(&mut self, at: Instant, host: HostId, index: u8, node: &Node) {
        Observer::loop_stepped(self, at, host, index, node);
    }

    fn calling(&mut self) {
        Observer::calling(self);
    }

    fn called(&mut self, at: Instant, host: HostId) {
        Observer::called(self, at, host);
    }

    fn received(&mut self, at: Instant, host: HostId, from: SocketAddr, bytes: &[u8]) {
        Observer::received(self, at, host, from, bytes);
    }

    fn sent(&mut self, passing: &Passing<'_>) {
        Observer::sent(self, passing);
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        Observer::event(self, at, host, event);
    }

    fn writing(&mut self, at: Instant, host: HostId, node: &Node, what: &Written<'_>) {
        Observer::writing(self, at, host, node, what);
    }

    fn wrote(&mut self, at: Instant, host: HostId, node: &Node) {
        Observer::wrote(self, at, host, node);
    }

    fn changed(&mut self, at: Instant, host: HostId, slot: u32, member: Option<&MemberView<'_>>) {
        Observer::changed(self, at, host, slot, member);
    }

    fn stepped(&mut self, at: Instant, host: HostId, node: &Node) {
        Observer::stepped(self, at, host, node);
    }
}

/// The observer that does nothing.
impl Observer for () {}

/// Two observers of one world. Each method calls the first observer before the second. Only `called` does the opposite,
/// because it ends what `calling` began.
impl<A: Observer, B: Observer> Observer for (A, B) {
    const CHANGES: bool = A::CHANGES || B::CHANGES;

    fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        self.0.started(at, host, node);
        self.1.started(at, host, node);
    }

    fn crashed(&mut self, at: Instant, host: HostId, node: &Node) {
        self.0.crashed(at, host, node);
        self.1.crashed(at, host, node);
    }

    fn profile_changed(&mut self, at: Instant, host: HostId, node: &Node) {
        self.0.profile_changed(at, host, node);
        self.1.profile_changed(at, host, node);
    }

    fn rekeyed(&mut self, host: HostId, node: &Node) {
        self.0.rekeyed(host, node);
        self.1.rekeyed(host, node);
    }

    fn removed(&mut self) {
        self.0.removed();
        self.1.removed();
    }

    fn equipped(&mut self, host: HostId, build: Build) {
        self.0.equipped(host, build);
        self.1.equipped(host, build);
    }

    fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent) {
        self.0.folder(at, host, event);
        self.1.folder(at, host, event);
    }

    fn clock_rate_changed(&mut self, host: HostId, gains_ppm: i32) {
        self.0.clock_rate_changed(host, gains_ppm);
        self.1.clock_rate_changed(host, gains_ppm);
    }

    fn noticed(&mut self, at: Instant, host: HostId, notice: &Notice) {
        self.0.noticed(at, host, notice);
        self.1.noticed(at, host, notice);
    }

    fn loop_stepped(&mut self, at: Instant, host: HostId, index: u8, node: &Node) {
        self.0.loop_stepped(at, host, index, node);
        self.1.loop_stepped(at, host, index, node);
    }

    fn calling(&mut self) {
        self.0.calling();
        self.1.calling();
    }

    fn called(&mut self, at: Instant, host: HostId) {
        self.1.called(at, host);
        self.0.called(at, host);
    }

    fn received(&mut self, at: Instant, host: HostId, from: SocketAddr, bytes: &[u8]) {
        self.0.received(at, host, from, bytes);
        self.1.received(at, host, from, bytes);
    }

    fn sent(&mut self, passing: &Passing<'_>) {
        self.0.sent(passing);
        self.1.sent(passing);
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        self.0.event(at, host, event);
        self.1.event(at, host, event);
    }

    fn writing(&mut self, at: Instant, host: HostId, node: &Node, what: &Written<'_>) {
        self.0.writing(at, host, node, what);
        self.1.writing(at, host, node, what);
    }

    fn expiring(&mut self, ttl: Span) {
        self.0.expiring(ttl);
        self.1.expiring(ttl);
    }

    fn wrote(&mut self, at: Instant, host: HostId, node: &Node) {
        self.0.wrote(at, host, node);
        self.1.wrote(at, host, node);
    }

    fn changed(&mut self, at: Instant, host: HostId, slot: u32, member: Option<&MemberView<'_>>) {
        self.0.changed(at, host, slot, member);
        self.1.changed(at, host, slot, member);
    }

    fn stepped(&mut self, at: Instant, host: HostId, node: &Node) {
        self.0.stepped(at, host, node);
        self.1.stepped(at, host, node);
    }
}

/// Something that happens to the data folder of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FolderEvent {
    /// A new process has read the folder. This follows [`Observer::started`].
    Opened,
    /// The new process has read the folder with a wall clock that has jumped ahead, or an earlier process has. This
    /// follows [`FolderEvent::Opened`].
    OpenedLate,
    /// The node has begun a snapshot or an addition.
    SnapshotBegun,
    /// The node has been told that its snapshot is stored.
    SnapshotStored,
    /// The node has been told that an addition to its snapshot is stored.
    AdditionStored,
    /// The node has been told that its snapshot could not be written.
    SnapshotFailed,
    /// A power cut has torn a file that was not synced.
    FileTorn,
    /// A power cut has torn an addition that was not synced.
    AdditionTorn,
    /// A power cut has undone the creation, renaming or removal of a file.
    ChangeDropped,
    /// One of the two snapshots has been damaged.
    Damaged,
    /// A backup has been made.
    BackedUp,
    /// The folder has been replaced by its last backup.
    Restored,
    /// The folder has been created as a copy of that of another host.
    Cloned(HostId),
}

impl FolderEvent {
    /// Returns the name of this kind of event.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Opened => "opened",
            Self::OpenedLate => "opened_late",
            Self::SnapshotBegun => "snapshot_begun",
            Self::SnapshotStored => "snapshot_stored",
            Self::SnapshotFailed => "snapshot_failed",
            Self::AdditionStored => "addition_stored",
            Self::AdditionTorn => "addition_torn",
            Self::FileTorn => "file_torn",
            Self::ChangeDropped => "change_dropped",
            Self::Damaged => "damaged",
            Self::BackedUp => "backed_up",
            Self::Restored => "restored",
            Self::Cloned(_) => "cloned",
        }
    }
}
