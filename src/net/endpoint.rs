//! The things that an event loop keeps for each of its nodes: the [`Node`], its socket, and the loop's side of the
//! queues to and from the embedder.

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};
use mio::{Interest, Registry, Token};

use super::address::reaches;
use super::backlog::{Backlog, Full};
use super::buffers::Buffers;
use super::counters::IoCounters;
use super::data_dir::Keeper;
use super::deliveries::{self, Deliveries};
use super::error::StartError;
use super::event_loop::random;
use super::handle::Handle;
use super::last_heard::LastHeard;
use super::loop_group::{GroupedLoop, LoopGroup};
use super::options::Options;
use super::publications::{self, Publications};
use super::ranges_board::RangesBoard;
use super::replay::Replay;
use super::round::Waiting;
use super::shared::{Clock, Command, Fixed, Shared};
use super::snapshot::{self, Snapshot};
use super::socket::{BoundSocket, os};
use super::state;
use super::stats_board::{LoopHistograms, StatsBoard};
use super::system::{self, Calls};
use super::traces::Traces;
use super::waker::WakeHandle;
use crate::config::Params;
use crate::event::Event;
use crate::limits::Limits;
use crate::node::{Identity, Node};
use crate::notice::Notice;
use crate::time::{Instant, Span};

/// One node of an event loop, with its socket, its counters, and the queues to and from its handles.
pub(super) struct Endpoint {
    pub node: Node,
    pub port: BoundSocket,
    pub calls: Calls,
    pub io: IoCounters,
    pub histograms: LoopHistograms,
    pub members: snapshot::Writer,
    pub commands: Receiver<Command>,
    pub events: Sender<Event>,
    pub notices: Sender<Notice>,
    /// The number of lost events that the embedder has not been told of yet.
    pub events_lost: u64,
    pub publications: Publications,
    pub deliveries: Deliveries,
    pub state: state::LoopSide,
    pub rereading: Replay,
    pub waiting: Waiting,
    /// The datagrams that the kernel had no room for.
    pub backlog: Backlog,
    /// Whether the selector (epoll) also reports when the send buffer of the socket has room.
    watched_for_room: bool,
    /// Whether the time to write a datagram has been measured in this round. It is measured once in each round.
    pub encode_measured: bool,
    /// Reports to subscribers of `tracing`.
    pub traces: Traces,
    /// The length of the largest datagram that the node sends, in bytes.
    pub max_datagram: usize,
    probe_interval: Span,
    pub shared: Arc<Shared>,
    /// The seeds to join through at the start.
    pub seeds: Box<[SocketAddr]>,
    /// The other event loops that work for the node, if there are any.
    pub grouped: Option<Box<GroupedLoop>>,
    /// Whether this event loop handles only rumors, because another one does everything else for the node.
    pub only_rumors: bool,
    /// The way to the data folder, if the node has one.
    pub keeper: Option<Box<Keeper>>,
    /// This must stay the last field. Fields are dropped in order, and the socket must be closed before `End` reports
    /// the end of the node.
    pub end: End,
}

/// Tells all threads that wait for the end of a node that the node has ended. It does so when it is dropped, which
/// happens even if the event loop panics.
#[derive(Debug)]
pub(super) struct End {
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

/// The parts of an event loop that a new node of this loop needs.
pub(super) struct EndpointSetup<'a> {
    pub registry: &'a Registry,
    /// The token by which the selector (epoll) refers to the node's socket.
    pub token: Token,
    pub cord: WakeHandle,
    pub clock: Clock,
    /// The socket of the node.
    pub port: BoundSocket,
    pub buffers: &'a mut Buffers,
}

/// Returns what handles can read of a node at any time, because it never changes.
fn fixed(identity: &Identity<'_>, port: &BoundSocket, memory_bytes: usize, has_keys: bool) -> Fixed {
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
        has_keys,
    }
}

/// Creates a node whose seed and secret are random numbers from the operating system.
fn seeded_node(params: Params, identity: &Identity<'_>, now: Instant) -> Result<Node, StartError> {
    let [seed, secret @ ..] = [random()?, random()?, random()?];
    let mut node = Node::new(params, identity, seed, now)?;
    node.set_secret(u128::from(secret[0]) << 64 | u128::from(secret[1]));
    Ok(node)
}

/// Returns the fastest system calls for the socket that both the options and the system permit.
fn best_calls(options: &Options, buffers: &mut Buffers, port: &BoundSocket) -> Calls {
    match options.mmsg {
        false => Calls::Portable,
        true if !buffers.inbound.many_permitted(&port.socket) => Calls::One,
        true if system::knows_segments(&port.socket) => Calls::Segments,
        true => Calls::Many,
    }
}

/// The event loop's ends of the queues between a node and its handles.
struct Queues {
    commands: Receiver<Command>,
    events: Sender<Event>,
    notices: Sender<Notice>,
    publications: Publications,
    deliveries: Deliveries,
    state: state::LoopSide,
}

/// Allocates the queues of a node. Returns the event loop's ends, and a handle with the other ends.
fn queues(shared: &Arc<Shared>, options: &Options, limits: &Limits, notices_max: usize) -> (Queues, Handle) {
    let (command_sender, commands) = crossbeam_channel::bounded(options.commands);
    let (events, event_receiver) = crossbeam_channel::bounded(options.events);
    let (notices, notice_receiver) = crossbeam_channel::bounded(notices_max);
    let payload_max = limits.rumor_payload as usize;
    let (publisher, publications) = publications::publications(options.publications, payload_max);
    let (mut deliveries, mut reader) = deliveries::queue(options.rumors, payload_max);
    deliveries.set_signal(&shared.signal);
    reader.loop_spins = options.spin > Duration::ZERO;
    let (state_client, state) = state::channel(options.changes);
    let receivers = (event_receiver, notice_receiver);
    let handle = Handle::new(Arc::clone(shared), command_sender, receivers, (publisher, reader), state_client);
    (Queues { commands, events, notices, publications, deliveries, state }, handle)
}

impl Endpoint {
    /// Allocates all memory that the node and its queues need.
    pub(super) fn new(
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
        seat: EndpointSetup<'_>,
    ) -> Result<(Self, Handle), StartError> {
        let mut port = seat.port;
        let addr = advertised(identity.addr, &port)?;
        let max_datagram = params.max_datagram();
        let probe_interval = params.probe_interval;
        let limits = params.limits().clone();
        let (node_bytes, notices_max) = (Node::memory_bytes(&params), Notice::queued(&params));
        let started = seat.clock.now();
        let mut node = seeded_node(params, &Identity { addr, ..*identity }, started)?;

        let readable = Interest::READABLE;
        seat.registry.register(&mut port.socket, seat.token, readable).map_err(os("watching the socket"))?;
        let buffers_bytes = seat.buffers.fit(options.batch, max_datagram);
        let calls = best_calls(options, seat.buffers, &port);
        let board = StatsBoard::new(&node);
        let other_bytes = memory_bytes(options, &limits, max_datagram, notices_max);
        let memory_bytes = node_bytes + board.memory_bytes() + buffers_bytes + other_bytes;
        let fixed = fixed(identity, &port, memory_bytes, node.sealing().is_some());
        let members = (Snapshot::new(&limits), LastHeard::new(&limits));
        let shared = Arc::new(Shared::new(fixed, addr, (seat.clock, started), seat.cord, members, board));
        let mut members = snapshot::Writer::new(&limits);
        copy_members(&mut node, &mut members, &shared.snapshot);
        let (queues, handle) = queues(&shared, options, &limits, notices_max);
        let endpoint = Self {
            node,
            port,
            calls,
            io: IoCounters::default(),
            histograms: LoopHistograms::default(),
            members,
            commands: queues.commands,
            events: queues.events,
            notices: queues.notices,
            events_lost: 0,
            publications: queues.publications,
            deliveries: queues.deliveries,
            state: queues.state,
            rereading: Replay::new(&limits),
            waiting: Waiting::default(),
            backlog: Backlog::new(options.batch, max_datagram),
            watched_for_room: false,
            encode_measured: false,
            traces: Traces::new(identity.name),
            max_datagram,
            probe_interval,
            seeds: seeds.iter().copied().filter(|seed| shared.fixed.needs_seed(*seed)).collect(),
            grouped: None,
            only_rumors: false,
            keeper: None,
            end: End { shared: Arc::clone(&shared), group: None },
            shared,
        };
        endpoint.shared.vitals.store(started, &endpoint.node, endpoint.calls);
        Ok((endpoint, handle))
    }

    /// Makes the node begin its probe rounds only at `moments` fixed moments of each probe interval. These are the same
    /// for all nodes of the event loop, so that the nodes share wake-ups.
    pub(super) fn share_wakes(&mut self, moments: u32) {
        self.node.align_probes(self.probe_interval / moments);
    }

    /// Reports a notice to the program, and to subscribers of `tracing`.
    pub(super) fn queue_notice(&mut self, now: Instant, notice: Notice) {
        self.traces.report_notice(now, &notice);
        // If the queue is full or has no reader, the notice is lost. The node repeats most notices while their cause
        // lasts.
        let _ = self.notices.try_send(notice);
    }

    /// Returns the next notice of the node. Those about dropped writes wait there while the reader has many unread ones.
    pub(super) fn next_notice(&mut self) -> Option<Notice> {
        if self.notices.len() < Notice::DROPPED_WRITES_QUEUED {
            self.node.poll_notice()
        } else {
            self.node.poll_other_notice()
        }
    }

    /// Returns the time of the next timer, of sending waiting datagrams again, or of the next part of a snapshot.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.node.poll_timeout().into_iter().chain(self.backlog.again_at()).min();
        match &self.keeper {
            Some(keeper) => next.into_iter().chain(keeper.due(&self.node)).min(),
            None => next,
        }
    }

    /// Ends the node. If it has a data folder, the thread that writes there gets the node.
    pub(super) fn end(self) {
        if let Some(keeper) = self.keeper {
            keeper.finish(self.node);
        }
    }

    /// Makes the selector (epoll) report when the send buffer of the socket has room, but only while the buffer is
    /// full. Otherwise the selector would wake the event loop for each datagram that leaves.
    pub(super) fn watch_for_room(&mut self, registry: &Registry, token: Token, now: Instant) {
        let wanted = self.backlog.full() == Some(Full::Socket);
        if wanted == self.watched_for_room {
            return;
        }
        let interest = if wanted { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        if registry.reregister(&mut self.port.socket, token, interest).is_ok() {
            self.watched_for_room = wanted;
        } else if wanted {
            // The selector (epoll) refused the request, so it will not report when there is room. Try to send again
            // after a pause instead.
            self.backlog.close(now, Full::Device);
        }
    }
}

/// Returns how many bytes an event loop allocates for a node, without the node itself, its [`StatsBoard`] and the
/// buffers that all nodes of the loop share.
fn memory_bytes(options: &Options, limits: &Limits, max_datagram: usize, notices_max: usize) -> usize {
    let payload_max = limits.rumor_payload as usize;
    Snapshot::memory_bytes(limits)
        + LastHeard::memory_bytes(limits)
        + Backlog::memory_bytes(options.batch, max_datagram)
        + LoopHistograms::memory_bytes()
        + RangesBoard::memory_bytes()
        // Each slot of a queue takes one word more than its value.
        + options.commands * (size_of::<Command>() + size_of::<usize>())
        + options.events * (size_of::<Event>() + size_of::<usize>())
        + notices_max * (size_of::<Notice>() + size_of::<usize>())
        + Publications::memory_bytes(options.publications, payload_max)
        + deliveries::memory_bytes(options.rumors, payload_max)
        + state::LoopSide::memory_bytes(options.changes)
}

impl Endpoint {
    /// Copies the members that have changed to where handles can read them.
    pub(super) fn publish_members(&mut self) {
        if !self.only_rumors {
            copy_members(&mut self.node, &mut self.members, &self.shared.snapshot);
        }
    }
}

/// Copies the members that have changed into the snapshot.
fn copy_members(node: &mut Node, members: &mut snapshot::Writer, snapshot: &Snapshot) {
    while let Some((at, entry)) = node.poll_changed_entry() {
        members.put(snapshot, at, entry.as_ref());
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
