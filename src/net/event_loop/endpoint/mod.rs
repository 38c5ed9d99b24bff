//! An [`Endpoint`] is one node of an event loop: the [`Node`], its socket, and the loop's ends of the queues to its
//! handles. This file builds it, and `round.rs` runs it.

mod datagrams;
mod output;
mod requests;
mod round;
pub(super) mod rumor_loops;

use core::net::SocketAddr;
use core::time::Duration;
use std::io;
use std::path::Path;
use std::sync::Arc;

use mio::{Interest, Registry, Token};

use self::rumor_loops::GroupedLoop;
use super::long_rounds::{Laps, LongRounds};
use super::traces::Traces;
use crate::config::{Identity, Limits, Params};
use crate::events::{Event, Notice};
use crate::folder::FolderError;
use crate::net::channels::calls::{self, Call, CallQueue};
use crate::net::channels::deliveries::{self, Deliveries, Reader, Reread, Writer};
use crate::net::channels::events::TapWriter;
use crate::net::channels::events::{self, LossyWriter};
use crate::net::channels::loop_group::LoopGroup;
use crate::net::channels::member_snapshot::{self, Snapshot};
use crate::net::channels::publications::{self, Publications};
use crate::net::channels::questions::{self, LoopEnds};
use crate::net::channels::reports::{LoopHistograms, Reports};
use crate::net::channels::shared::{Fixed, Shared};
use crate::net::channels::view_feed::{self, FeedWriter};
use crate::net::channels::workers::Workers;
use crate::net::data_dir::{self, SnapshotSender};
use crate::net::error::{StartError, os};
use crate::net::handle::{Handle, QueueEnds};
use crate::net::lock_free::queue::Queue;
use crate::net::options::Options;
use crate::net::socket::buffers::{Backlog, Buffers};
use crate::net::socket::{BoundSocket, Transport};
use crate::net::system::address::reaches;
use crate::net::system::clock::Clock;
use crate::net::system::counters::IoCounters;
use crate::net::system::{self, Calls};
use crate::net::values::{Change, Setup};
use crate::net::view::viewer::Viewer;
use crate::net::wakeups::doorbell::Doorbell;
use crate::net::wakeups::loop_waker::WakeHandle;
use crate::net::wakeups::mailbox::Mailbox;
use crate::node::Node;
use crate::snapshot::RestoreError;
use crate::types::{Instant, Phase, Span};

/// The highest number of calls that wait to read the node or to write keys.
const STATE_CALLS: usize = 16;

/// One node of an event loop, with its socket, its counters, and the queues to and from its handles.
pub(crate) struct Endpoint {
    pub node: Node,
    pub port: BoundSocket,
    pub calls: Calls,
    pub io: IoCounters,
    pub histograms: LoopHistograms,
    pub laps: Laps,
    pub long_rounds: LongRounds,
    pub members: member_snapshot::Writer,
    pub commands: CallQueue,
    pub events: LossyWriter<Event>,
    pub notices: LossyWriter<Notice>,
    /// The number of datagrams that the node had sent when it had no room for the first publication.
    sent_at_refusal: Option<u64>,
    /// Whether a handle had stopped the node before this round.
    has_seen_stop: bool,
    /// Whether the node has got a salt for its nonces in this round.
    has_fresh_salt: bool,
    pub series: requests::Series,
    pub publications: Publications,
    pub workers: Workers,
    pub deliveries: Deliveries,
    pub state: CallQueue,
    pub changes: LossyWriter<Change>,
    pub questions: LoopEnds,
    pub views: FeedWriter,
    pub tap: TapWriter,
    pub rereading: Reread,
    pub pending: PendingWork,
    /// The number of datagrams that the node has handled since its timers were last permitted to run.
    read_before_timers: usize,
    /// The time of the last round. The next one keeps it if it continues a batch of received datagrams.
    time_of_batch: Instant,
    /// The time after which a round stops receiving. Tests shorten it.
    receiving_time: Span,
    /// The datagrams that the kernel had no room for.
    pub backlog: Backlog,
    /// Whether the selector (epoll) also reports when the send buffer of the socket has room.
    watched_for_room: bool,
    /// Whether the time to write a datagram has been measured in this round. It is measured once in each round.
    pub encode_measured: bool,
    /// The number of datagrams that the node may still write in this round.
    pub may_write: u32,
    /// Whether the node may have datagrams that it was not permitted to write.
    pub has_output_left: bool,
    /// A handover that waits for earlier publications: the sequence number of the last one, and its time limit.
    pub waiting_handover: Option<(u64, Span)>,
    /// The time until which a node that has left waits for the reader of its last rumors.
    closes_by: Option<Instant>,
    /// Reports to subscribers of `tracing`.
    pub traces: Traces,
    /// The length of the largest datagram that the node sends, in bytes.
    pub max_datagram: usize,
    probe_interval: Span,
    pub shared: Arc<Shared>,
    /// The seeds to join through at the start. `None` if the node stays idle until a handle makes it join.
    pub seeds: Option<Box<[SocketAddr]>>,
    /// The other event loops that work for the node, if there are any.
    pub grouped: Option<Box<GroupedLoop>>,
    /// Whether this event loop handles only rumors, because another one does everything else for the node.
    pub only_rumors: bool,
    /// Passes snapshots to the thread that writes the data folder, if the node has one.
    pub snapshots: Option<Box<SnapshotSender>>,
    /// This must stay the last field. Fields are dropped in order, and the socket must be closed before `End` reports
    /// the end of the node.
    pub end: End,
}

/// The kinds of work that are known to wait for the next round of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingWork {
    pub datagrams: bool,
    pub errors: bool,
    /// Whether the send buffer of the socket has room again after it was full.
    pub room: bool,
    /// Whether the last round left some work for this one: calls, publications, datagrams to write, rumors to deliver, or
    /// changes for views.
    pub work: bool,
}

/// Tells all threads that wait for the end of a node that the node has ended. It does so when it is dropped, which
/// happens even if the event loop panics.
#[derive(Debug)]
pub(crate) struct End {
    shared: Arc<Shared>,
    /// The event loops that work for the node, and the index of this one.
    pub group: Option<(Arc<LoopGroup>, usize)>,
}

impl Drop for End {
    fn drop(&mut self) {
        if let Some((group, index)) = &self.group {
            group.end_with(*index);
        }
        self.shared.set_stopped();
    }
}

/// The resources of an event loop that [`Endpoint::new`] needs.
pub(crate) struct EndpointSetup<'a> {
    /// The selector of the event loop; `None` on a network in memory.
    pub registry: Option<&'a Registry>,
    /// The token by which the selector (epoll) refers to the node's socket.
    pub token: Token,
    pub waker: WakeHandle,
    pub clock: Clock,
    /// The socket of the node.
    pub port: BoundSocket,
    pub buffers: &'a mut Buffers,
}

/// Returns the constant properties of a node, for its handles.
fn fixed(
    identity: &Identity<'_>,
    port: &BoundSocket,
    memory_bytes: usize,
    params: &Params,
    options: &Options,
) -> Fixed {
    Fixed {
        name: identity.name,
        id: identity.name.id(),
        boot: identity.boot,
        cluster: identity.cluster.to_owned().into(),
        zone: identity.zone.into(),
        local_addr: port.local_addr,
        recv_buffer: port.recv_buffer,
        send_buffer: port.send_buffer,
        memory_bytes,
        limits: params.limits().clone(),
        queue_bytes: deliveries::bytes_for(options.rumors, params.limits()),
        has_keys: params.sealing().is_some(),
        setup: Setup::new(params, options).into(),
        is_in_memory: port.socket.memory().is_some(),
    }
}

/// Creates a node whose seed and secret are random numbers from the operating system.
fn seeded_node(params: Params, identity: &Identity<'_>, now: Instant) -> Result<Node, StartError> {
    let [seed, secret @ ..] = [random()?, random()?, random()?];
    let mut node = Node::new(params, identity, seed, now)?;
    node.drop_reminders();
    node.set_secret(u128::from(secret[0]) << 64 | u128::from(secret[1]));
    Ok(node)
}

/// Returns the fastest system calls for the socket that both the options and the system permit.
fn best_calls(options: &Options, buffers: &mut Buffers, port: &BoundSocket) -> Calls {
    let Some(socket) = port.socket.udp() else { return Calls::Portable };
    match options.mmsg {
        false => Calls::Portable,
        true if !buffers.inbound.many_permitted(&port.socket) => Calls::One,
        true if system::knows_segments(socket) => Calls::Segments,
        true => Calls::Many,
    }
}

/// The event loop's ends of the queues between a node and its handles.
struct Queues {
    commands: CallQueue,
    events: LossyWriter<Event>,
    notices: LossyWriter<Notice>,
    publications: Publications,
    workers: Workers,
    deliveries: Deliveries,
    state: CallQueue,
    changes: LossyWriter<Change>,
    questions: LoopEnds,
    views: FeedWriter,
}

/// Allocates the queues of a node. Returns the event loop's ends, and a handle with the other ends.
fn queues(shared: &Arc<Shared>, options: &Options, params: &Params, notices_max: usize) -> (Queues, Handle) {
    let limits = &params.limits;
    let (command_caller, commands) = calls::queue(shared, options.commands);
    let (state_caller, state) = calls::queue(shared, STATE_CALLS);
    let (events, event_receiver) = events::queue(options.events);
    let (notices, notice_receiver) = events::queue(notices_max);
    let (publisher, publications) = publications::publications(options.publications, limits);
    let publisher = Arc::new(publisher);
    let workers = Workers::new(Arc::clone(&publisher));
    let (outlet, inbox) = deliveries::queue(shared.fixed.queue_bytes, shared);
    let doorbell = Arc::<Doorbell>::default();
    let own = Writer::new(outlet, None, Arc::clone(&doorbell), Arc::clone(&shared.signal));
    let deliveries = Deliveries::new(own, crate::rumors::patience(params), Arc::clone(&shared.view_gate));
    let reader = Reader::new(inbox, doorbell, options.spin > Duration::ZERO);
    let (changes, change_receiver) = events::queue(options.changes);
    let (feed, views) = view_feed::feed(limits, Arc::clone(&shared.view_gate));
    let viewer = Viewer::new(shared, state_caller.clone(), feed, limits);
    let (handle_ends, questions) = questions::channel();
    let ends = QueueEnds {
        commands: command_caller,
        state: state_caller,
        events: event_receiver,
        notices: notice_receiver,
        changes: change_receiver,
        publisher,
        own_rumors: reader,
        questions: handle_ends,
    };
    let handle = Handle::new(Arc::clone(shared), ends, viewer);
    (Queues { commands, events, notices, publications, workers, deliveries, state, changes, questions, views }, handle)
}

impl Endpoint {
    /// Allocates all memory that the node and its queues need.
    pub(crate) fn new(
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
        setup: EndpointSetup<'_>,
    ) -> Result<(Self, Handle), StartError> {
        let mut port = setup.port;
        let addr = advertised(identity.addr, &port)?;
        let max_datagram = params.max_datagram();
        let probe_interval = params.probe_interval;
        let (limits, joins) = (params.limits().clone(), !params.starts_idle);
        let (node_bytes, notices_max) = (Node::memory_bytes(&params), Notice::queued(&params));
        let other_bytes = memory_bytes(options, &limits, max_datagram, notices_max);
        let member_bytes = Snapshot::memory_bytes(&limits);
        Node::check_memory(&params, member_bytes, other_bytes - member_bytes)?;
        let started = setup.clock.now();
        let mut node = seeded_node(params, &Identity { addr, ..*identity }, started)?;
        if options.bind.port() == 0 && addr.port() == port.local_addr.port() && port.socket.udp().is_some() {
            node.note_new_address();
        }

        if let (Some(registry), Transport::Udp(socket)) = (setup.registry, &mut port.socket) {
            registry.register(socket, setup.token, Interest::READABLE).map_err(os("watching the socket"))?;
        }
        let buffers_bytes = setup.buffers.fit(options.batch, max_datagram);
        let calls = best_calls(options, setup.buffers, &port);
        let reports = Reports::new(&node);
        let memory_bytes = node_bytes + reports.memory_bytes() + buffers_bytes + other_bytes;
        let fixed = fixed(identity, &port, memory_bytes, node.params(), options);
        let members = Snapshot::new(&limits);
        let shared = Arc::new(Shared::new(fixed, addr, setup.clock, started, setup.waker, members, reports));
        let mut members = member_snapshot::Writer::new();
        let (mut queues, handle) = queues(&shared, options, node.params(), notices_max);
        handle.note_first_keys(node.params());
        copy_members(&mut node, &mut members, &shared.snapshot, &mut queues.views);
        let endpoint = Self {
            node,
            port,
            calls,
            io: IoCounters::default(),
            histograms: LoopHistograms::default(),
            laps: Laps::new(started, super::long_rounds::ProcessorTime::new(crate::net::system::processor_time)),
            long_rounds: LongRounds::NONE,
            members,
            commands: queues.commands,
            events: queues.events,
            notices: queues.notices,
            sent_at_refusal: None,
            has_seen_stop: false,
            has_fresh_salt: false,
            series: requests::Series::default(),
            publications: queues.publications,
            workers: queues.workers,
            deliveries: queues.deliveries,
            state: queues.state,
            changes: queues.changes,
            questions: queues.questions,
            views: queues.views,
            tap: TapWriter::default(),
            rereading: Reread::default(),
            pending: PendingWork::default(),
            backlog: Backlog::new(options.batch, max_datagram),
            read_before_timers: 0,
            time_of_batch: Instant::ZERO,
            receiving_time: datagrams::RECEIVING_TIME,
            watched_for_room: false,
            encode_measured: false,
            may_write: 0,
            has_output_left: false,
            waiting_handover: None,
            closes_by: None,
            traces: Traces::new(identity.name),
            max_datagram,
            probe_interval,
            seeds: joins.then(|| seeds.iter().copied().filter(|seed| shared.fixed.needs_seed(*seed)).collect()),
            grouped: None,
            only_rumors: false,
            snapshots: None,
            end: End { shared: Arc::clone(&shared), group: None },
            shared,
        };
        endpoint.shared.vitals.store(started, &endpoint.node, endpoint.calls);
        Ok((endpoint, handle))
    }

    /// Reports that the processor lacks instructions for the node's cipher, if it does.
    pub(crate) fn check_processor(&mut self, now: Instant) {
        let key = self.node.params().sealing().and_then(|sealing| sealing.sender_key());
        if !self.only_rumors
            && let Some(lacks) = key.and_then(|key| key.cipher().missing_instructions())
        {
            self.queue_notice(now, Notice::SlowCipher { lacks });
        }
    }

    /// Makes the node begin its probe rounds only at `moments` fixed moments of each probe interval. These are the same
    /// for all nodes of the event loop, so that the nodes share wake-ups.
    pub(crate) fn share_wakes(&mut self, moments: u32) {
        self.node.align_probes(self.probe_interval / moments);
    }

    /// Restores the node from a folder, and starts the thread that writes its snapshots.
    pub(crate) fn open_data_dir(&mut self, dir: &Path) -> Result<(), StartError> {
        if self.snapshots.is_some() || self.only_rumors || self.node.phase() != Phase::Idle {
            return Err(data_dir::refusal(dir, FolderError::Restore(RestoreError::Started)));
        }
        self.snapshots = Some(Box::new(data_dir::open(dir, &mut self.node, &self.shared)?));
        self.publish_members();
        self.shared.vitals.store(self.shared.now(), &self.node, self.calls);
        Ok(())
    }

    /// Returns the time of the next timer, of sending waiting datagrams again, of the end of a series of calls, of the next part of a snapshot,
    /// of the end of a leave, or of the arrival of a datagram that a network in memory delays.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let mut next = self.node.poll_timeout().into_iter().chain(self.backlog.again_at()).chain(self.closes_by).min();
        next = next.into_iter().chain(self.series.due()).chain(self.deliveries.due()).chain(self.workers.due()).min();
        if let Some(socket) = self.port.socket.memory() {
            next = next.into_iter().chain(socket.next_arrival()).min();
        }
        match &self.snapshots {
            Some(snapshots) => next.into_iter().chain([snapshots.due(&self.node)]).min(),
            None => next,
        }
    }

    /// Copies the members that have changed to where handles can read them.
    pub(crate) fn publish_members(&mut self) {
        if !self.only_rumors {
            copy_members(&mut self.node, &mut self.members, &self.shared.snapshot, &mut self.views);
        }
    }

    /// Ends the node, and publishes its last statistics. If it has a data folder, the thread that writes there gets the
    /// node.
    pub(crate) fn end(mut self, now: Instant) {
        let has_crashed = self.port.socket.memory().is_some_and(|socket| socket.has_crashed());
        self.give_up_backlog();
        self.workers.close(now, &mut self.node);
        self.report_refused_additions(now);
        if !has_crashed {
            self.close_at_once(now);
        }
        self.report_unsent_rumors();
        self.report_dropped_writes(now, usize::MAX);
        while self.take_deliveries(now, false) {}
        self.count_unread();
        self.shared.reports.publish(true, now, &self.node, &mut self.io, &self.histograms);
        if has_crashed {
            return;
        }
        if let Some(snapshots) = self.snapshots {
            snapshots.finish(self.node);
        }
    }
}

/// Returns how many bytes an event loop allocates for a node, without the node itself, its [`Reports`] and the
/// buffers that all nodes of the loop share.
fn memory_bytes(options: &Options, limits: &Limits, max_datagram: usize, notices_max: usize) -> usize {
    Snapshot::memory_bytes(limits)
        + Backlog::memory_bytes(options.batch, max_datagram)
        + LoopHistograms::memory_bytes()
        + Queue::<Arc<Call>>::memory_bytes(options.commands + STATE_CALLS)
        + Mailbox::<Change>::memory_bytes(options.changes)
        + Mailbox::<Event>::memory_bytes(options.events)
        + Mailbox::<Notice>::memory_bytes(notices_max)
        + Publications::memory_bytes(options.publications, limits)
        + Deliveries::memory_bytes(options.rumors, limits)
        + Workers::MEMORY_BYTES
        + LoopEnds::memory_bytes()
        + FeedWriter::memory_bytes(limits)
}

/// Copies the members that have changed into the copy of the member table that handles read, and marks them for
/// views.
fn copy_members(node: &mut Node, members: &mut member_snapshot::Writer, snapshot: &Snapshot, views: &mut FeedWriter) {
    while let Some((at, entry)) = node.poll_changed_entry() {
        members.put(snapshot, at, entry.as_ref());
        views.note_member(at, entry.as_ref());
    }
    members.finish(snapshot);
}

/// Returns the address to advertise: the given one, with the bound port if its port is 0.
fn advertised(mut addr: SocketAddr, port: &BoundSocket) -> Result<SocketAddr, StartError> {
    if addr.port() == 0 {
        addr.set_port(port.local_addr.port());
    }
    if reaches(port.local_addr, addr) {
        Ok(addr)
    } else {
        Err(StartError::FamiliesDiffer { bind: port.local_addr, advertised: addr })
    }
}

pub(crate) fn random() -> Result<u64, StartError> {
    getrandom::u64().map_err(|error| {
        let error =
            error.raw_os_error().map_or_else(|| io::ErrorKind::Unsupported.into(), io::Error::from_raw_os_error);
        StartError::Os { doing: "asking for random bits", error }
    })
}
