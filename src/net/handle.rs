//! Lets an embedder control a running loop through a [`Handle`]. Commands, publications, events and rumors travel
//! through bounded queues. Counters and members are read from memory that the event loop shares.
//!
//! Some calls are in other files: `incoming.rs` has those that wait for whatever comes, `leaving.rs` those that end a
//! node, and `state/requests.rs` those about replicated state.

use core::fmt;
use core::net::SocketAddr;
use core::sync::atomic::{AtomicBool, AtomicU8};
use core::time::Duration;
use std::sync::{Arc, OnceLock, PoisonError};

use arrayvec::ArrayVec;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TrySendError};

use super::advertised::{self, SetAddrError};
use super::deliveries::{Delivery, Reader};
use super::ending;
use super::error::{CommandError, SetSealingError};
use super::fence::Fence;
use super::leaving;
use super::loop_group::LoopGroup;
use super::publications::{NotQueued, Publisher, Reply};
use super::replay;
use super::round::PUBLICATIONS_PER_ROUND;
use super::shared::{Command, Request, SEEDS_PER_COMMAND, Shared, wait};
use super::state::Client;
use super::stats::{Info, Member, Ranges, Stats};
use super::stats_board::Figures;
use super::waiting::take_within;
use crate::class::Class;
use crate::error::Refusal;
use crate::event::Event;
use crate::id::{BootId, ClusterKey, Name, NodeId};
use crate::id::{RumorId, Topic};
use crate::node::{MemberView, Publication};
use crate::notice::Notice;
use crate::rumor::{Order, Part};
use crate::seal::{KeyId, Sealing};

/// The time that a reader waits for the event loop to publish present values, such as its counters. After this time,
/// the reader uses the values that were published last.
const FIGURES_WITHIN: Duration = Duration::from_millis(100);
/// The time that a command waits for its answer.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Controls a running node. Cheap to clone. When the last clone is dropped the node ends, as by [`Handle::stop`]. A
/// node that a [`Builder`](super::Builder) has started leaves the cluster first.
///
/// No call here can disturb the event loop: queues are bounded, readers take no lock, and every call that waits for an
/// answer gives up after a bounded time.
#[derive(Clone)]
pub struct Handle(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub shared: Arc<Shared>,
    commands: Sender<Command>,
    pub events: Receiver<Event>,
    pub notices: Receiver<Notice>,
    publisher: Publisher,
    /// Reads the rumors that this event loop delivers.
    pub own_rumors: Reader,
    pub state: Client,
    /// The queue at which the next call of [`Handle::next`] looks first.
    pub turn: AtomicU8,
    /// Whether the node leaves the cluster when its last handle is dropped.
    pub leaves: AtomicBool,
    /// The event loops that handle only rumors, if several work for the node.
    rumor_loops: OnceLock<Box<[Handle]>>,
    /// Reads the rumors of all event loops, if several work for the node.
    all_rumors: OnceLock<Reader>,
}

impl Inner {
    /// Adds the event loops that handle only rumors, and the reader of all event loops. Called once, before they run.
    pub(super) fn add_loops(&self, loops: Vec<Handle>, mut all_rumors: Reader) {
        all_rumors.loop_spins = self.own_rumors.loop_spins;
        let is_first_call = self.rumor_loops.set(loops.into()).is_ok() && self.all_rumors.set(all_rumors).is_ok();
        debug_assert!(is_first_call, "the event loops of a node never change");
    }

    /// Returns the event loops that handle only rumors.
    pub(super) fn rumor_loops(&self) -> &[Handle] {
        self.rumor_loops.get().map_or(&[], |loops| loops)
    }

    /// Returns the reader of all rumors of the node.
    pub(super) fn rumors(&self) -> &Reader {
        self.all_rumors.get().unwrap_or(&self.own_rumors)
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // After `Handle::stop`, the node ends without a farewell to the other members.
        let leaves = *self.leaves.get_mut() && !self.shared.is_stopping();
        if leaves {
            leaving::say_farewell(&self.shared)
        } else {
            ending::stop(&self.shared)
        }
        ending::wait_for_last_snapshot(&self.shared);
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

impl Handle {
    pub(super) fn new(
        shared: Arc<Shared>,
        commands: Sender<Command>,
        (events, notices): (Receiver<Event>, Receiver<Notice>),
        (publisher, own_rumors): (Publisher, Reader),
        state: Client,
    ) -> Self {
        Self(Arc::new(Inner {
            shared,
            commands,
            events,
            notices,
            publisher,
            own_rumors,
            state,
            turn: AtomicU8::new(0),
            leaves: AtomicBool::new(false),
            rumor_loops: OnceLock::new(),
            all_rumors: OnceLock::new(),
        }))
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

    /// Returns every member in the table, this node included, in no particular order. Reads a snapshot that the event
    /// loop keeps up to date. This takes no lock, and works even when the loop hangs or has ended.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let mut members = Vec::new();
        self.members_into(&mut members);
        members
    }

    /// Like [`Handle::members`], but fills a list, which is cleared first. Returns `true` if all records are from the
    /// same moment. Returns `false` if the table changed too often during the copy: then each record is consistent in
    /// itself, but the records may be from slightly different moments.
    pub fn members_into(&self, members: &mut Vec<Member>) -> bool {
        self.0.shared.snapshot.read(members)
    }

    /// Calls `visit` with every member in the table, this node included, in no particular order. Unlike
    /// [`Handle::members`], this allocates no memory. Each record is consistent in itself, but the records may be from
    /// slightly different moments.
    pub fn visit_members(&self, visit: impl FnMut(&MemberView<'_>)) {
        self.0.shared.snapshot.visit(visit);
    }

    /// Returns the members that the node has heard from, each with the time since then. That is the time since the last
    /// authentic datagram of the member's present instance, or since another node last proved that the member acks
    /// pings. Members that the node knows only from others are missing, and so is the node itself.
    ///
    /// Waits up to 100 ms for the event loop to report the times. If the loop hangs or has ended, returns those that it
    /// reported last.
    #[must_use]
    pub fn last_heard(&self) -> Vec<(NodeId, Duration)> {
        let shared = &*self.0.shared;
        let ask = shared.last_heard.refresh.ask();
        self.wait_published(|| shared.last_heard.refresh.is_answered(ask));
        let now = shared.now();
        shared.last_heard.read().into_iter().map(|(id, at)| (id, now.since(at).into())).collect()
    }

    /// Returns the node's identity, its health, and how full its tables and queues are. Waits up to 100 ms for the
    /// event loop to report how full they are. Everything else is read without the loop.
    #[must_use]
    pub fn info(&self) -> Info {
        let figures = self.figures();
        let shared = &*self.0.shared;
        let (fixed, vitals, now) = (&shared.fixed, &shared.vitals, shared.now());
        Info {
            name: fixed.name,
            id: fixed.id,
            boot: fixed.boot,
            cluster: fixed.cluster.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            zone: fixed.zone.to_string(),
            addr: shared.advertised.get(),
            local_addr: fixed.local_addr,
            phase: vitals.phase(),
            health: vitals.health(),
            membership_fingerprint: vitals.fingerprint(),
            state_fingerprint: vitals.state_fingerprint(),
            uptime: shared.uptime().into(),
            since_last_round: now.since(vitals.round_at()).into(),
            limits: figures.usage,
            memory_bytes: self.memory_bytes(),
            io: vitals.io(),
            recv_buffer: fixed.recv_buffer,
            send_buffer: fixed.send_buffer,
            age: figures.stats.age,
        }
    }

    fn memory_bytes(&self) -> usize {
        let others = self.0.rumor_loops();
        let shared = if others.is_empty() { 0 } else { LoopGroup::memory_bytes() };
        self.0.shared.fixed.memory_bytes
            + self.0.shared.folder.get().map_or(0, |board| board.memory_bytes)
            + shared
            + others.iter().map(|other| other.memory_bytes() + shared).sum::<usize>()
    }

    /// Returns all counters and histograms. Asks the event loop for the present values and waits up to 100 ms for them.
    /// If the loop hangs or has ended, returns the last published values, with their age.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.figures().stats
    }

    /// Returns a histogram of each measured duration: the number of measurements in each range. To see what happened
    /// between two calls, subtract the earlier counts from the later ones. The quantiles that [`Handle::stats`] returns
    /// cannot be subtracted. Waits for the event loop as [`Handle::stats`] does.
    #[must_use]
    pub fn ranges(&self) -> Vec<Ranges> {
        let board = &self.0.shared.ranges;
        let ask = board.refresh.ask();
        self.wait_published(|| board.refresh.is_answered(ask));
        let mut ranges = board.read();
        for other in self.0.rumor_loops() {
            ranges.iter_mut().zip(&other.ranges()).for_each(|(all, some)| all.add(some));
        }
        ranges
    }

    /// Returns the next event; waits up to `timeout` for it. Rumors and changes of watched keys are not among the
    /// events, see [`Handle::next_rumor`] and [`Handle::next_change`]. [`Handle::next`] waits for all of them.
    ///
    /// Returns `None` if no event comes in time. If the node has ended and all events are read, returns `None` at once.
    /// If several handles read events, each event goes to only one of them.
    #[must_use]
    pub fn next_event(&self, timeout: Duration) -> Option<Event> {
        take_within(&self.0.events, timeout).ok()
    }

    /// Returns the next event if one is waiting, and `None` otherwise.
    #[must_use]
    pub fn try_event(&self) -> Option<Event> {
        self.0.events.try_recv().ok()
    }

    /// Returns the next notice, which is a condition that an operator may have to act on. Waits up to `timeout` for it.
    /// Returns `None` if no notice comes in time. If the node has ended and all notices are read, returns `None` at
    /// once. If several handles read notices, each notice goes to only one of them.
    #[must_use]
    pub fn next_notice(&self, timeout: Duration) -> Option<Notice> {
        take_within(&self.0.notices, timeout).ok()
    }

    /// Makes the node join through these addresses, in addition to the seeds that it already has. Returns when the node
    /// has stored the addresses; [`Event::Joined`] reports success.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn join(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        if seeds.is_empty() {
            return self.ask(Request::Join(ArrayVec::new()));
        }
        seeds.chunks(SEEDS_PER_COMMAND).try_for_each(|some| {
            let others = some.iter().copied().filter(|seed| self.0.shared.fixed.needs_seed(*seed));
            self.ask(Request::Join(others.collect()))
        })
    }

    /// Forgets the seeds that have not answered; see [`Node::forget_silent_seeds`](crate::Node::forget_silent_seeds).
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn forget_silent_seeds(&self) -> Result<(), CommandError> {
        self.ask(Request::ForgetSilentSeeds)
    }

    /// Stops treating these addresses as seeds; see [`Node::forget_seeds`](crate::Node::forget_seeds).
    ///
    /// # Errors
    /// When the node is not a member, or the event loop does not accept or answer the request.
    pub fn forget_seeds(&self, seeds: &[SocketAddr]) -> Result<(), CommandError> {
        let mut parts = seeds.chunks(SEEDS_PER_COMMAND);
        parts.try_for_each(|some| self.ask(Request::ForgetSeeds(some.iter().copied().collect())))
    }

    /// Makes the node send with the cluster label `label`, and also accept datagrams with the label `also_accepted`.
    /// [`Node::set_cluster`](crate::Node::set_cluster) has the steps that change the label of a running cluster.
    ///
    /// # Errors
    /// When an event loop does not accept or answer the request. Call this again then.
    pub fn set_cluster(&self, label: &str, also_accepted: Option<&str>) -> Result<(), CommandError> {
        // The lock also keeps two calls from reaching the event loops in different orders.
        let mut shown = self.0.shared.fixed.cluster.lock().unwrap_or_else(PoisonError::into_inner);
        self.ask_all(&Request::SetCluster(ClusterKey::from_label(label), also_accepted.map(ClusterKey::from_label)))?;
        label.clone_into(&mut shown);
        Ok(())
    }

    /// Changes the address that the node advertises, for example because the host has a new one. The node begins a new
    /// generation, as after a restart, and the other members see it come up at the new address; see
    /// [`Node::set_addr`](crate::Node::set_addr). The socket stays bound to the same address.
    ///
    /// # Errors
    /// When the address cannot be used, or the event loop does not accept or answer the request.
    pub fn set_addr(&self, addr: SocketAddr) -> Result<(), SetAddrError> {
        advertised::check(addr, self.local_addr())?;
        self.ask(Request::SetAddr(addr)).map_err(SetAddrError::Command)
    }

    /// Replaces the keys of the node. `sealing` also decides whether the node seals its datagrams and demands seals
    /// from now on; see [`Node::set_sealing`](crate::Node::set_sealing).
    ///
    /// # Errors
    /// When the node was started without keys, or the event loop does not accept or answer the request.
    pub fn set_sealing(&self, sealing: Sealing) -> Result<(), SetSealingError> {
        if !self.0.shared.fixed.has_keys {
            return Err(SetSealingError::NoKeys);
        }
        self.ask_all(&Request::SetSealing(sealing)).map_err(SetSealingError::Command)
    }

    /// Returns the key with which the node seals because it has missed a change of keys; see
    /// [`Node::adopted_key`](crate::Node::adopted_key).
    #[must_use]
    pub fn adopted_key(&self) -> Option<KeyId> {
        self.0.shared.vitals.adopted_key()
    }

    /// Returns the id of the key that the node lacks, if it is locked out of its cluster; see
    /// [`Node::missing_key`](crate::Node::missing_key).
    #[must_use]
    pub fn missing_key(&self) -> Option<KeyId> {
        self.0.shared.vitals.missing_key()
    }

    /// Removes a member that is dead or in an unreachable zone: this node spreads the claim that the member has left.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn remove(&self, id: NodeId) -> Result<(), CommandError> {
        self.ask(Request::Remove(id))
    }

    /// Removes all members of a zone that is lost for good, as [`Handle::remove`] removes one.
    ///
    /// # Errors
    /// As for [`Node::remove_zone`](crate::Node::remove_zone), and when the event loop does not accept or answer the
    /// request.
    pub fn remove_zone(&self, zone: &str) -> Result<(), CommandError> {
        let zone = zone.try_into().map_err(|_| CommandError::Refused(crate::Refusal::UnknownMember))?;
        self.ask(Request::RemoveZone(zone))
    }

    /// Returns the members that [`Handle::members`] lists as dead only because their zone cannot be reached. They may be
    /// alive. Reads the same snapshot.
    #[must_use]
    pub fn unreachable_members(&self) -> Vec<NodeId> {
        let mut ids = Vec::new();
        self.0.shared.snapshot.visit_with_flags(|member, flags| {
            ids.extend((flags & super::snapshot::UNREACHABLE != 0).then_some(member.id));
        });
        ids
    }

    /// Returns the members that are up and speak a version of the protocol below 4. While there are any, shared keys
    /// have weaker guarantees: after a partition, an addition may count twice, and a removed value may come back. Reads
    /// the same snapshot as [`Handle::members`].
    #[must_use]
    pub fn older_members(&self) -> Vec<Name> {
        let mut names = Vec::new();
        self.0.shared.snapshot.visit_with_flags(|member, flags| {
            if flags & super::snapshot::OLDER != 0 && member.state.is_up() {
                names.extend(Name::new(member.name));
            }
        });
        names
    }

    /// Tells the others that this node leaves. Returns as soon as the node has begun to leave; [`Event::LeaveDone`]
    /// reports that it has left. The event loop keeps the node until [`Handle::stop`] or [`Handle::shutdown`], so that
    /// its counters stay readable. To leave and end the node in one call, use [`Handle::shutdown`] alone.
    ///
    /// The node first [hands its keys over](Handle::hand_over), for at most half a second.
    ///
    /// # Errors
    /// When the node refuses the request, or the loop does not accept or answer it.
    pub fn leave(&self) -> Result<(), CommandError> {
        leaving::hand_over_briefly(&self.0.shared);
        self.ask(Request::Leave)
    }

    /// Publishes a rumor to all members that have subscribed to the topic. Waits until the node has accepted or refused
    /// the rumor. Returns the id by which the whole cluster knows the rumor.
    ///
    /// # Errors
    /// When the node refuses the rumor, for example because it has not joined yet (see [`Handle::wait_joined`]), or the
    /// event loop does not accept or answer the request.
    pub fn publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<RumorId, CommandError> {
        let (reply, answer) = crossbeam_channel::bounded(1);
        self.queue(&Publication { topic, class, payload }, Some(reply))?;
        self.wake_for_publications();
        receive(&answer)?.map_err(CommandError::Refused)
    }

    /// Publishes several rumors. Like [`Handle::publish`], but waits for the event loop once and not for each rumor.
    /// Returns one result for each publication, in the order of `publications`.
    pub fn publish_all(&self, publications: &[Publication<'_>]) -> Vec<Result<RumorId, CommandError>> {
        let (reply, answers) = crossbeam_channel::bounded::<Result<RumorId, Refusal>>(publications.len());
        let mut stands_still = false;
        let mut answered = || {
            // A missing answer is a sign that the event loop hangs. In this case, do not wait for the answers to the
            // other publications. If an answer still comes, nobody can tell to which publication it belongs, because it
            // may be the missing one.
            let answer = if stands_still { Err(CommandError::NoAnswer) } else { receive(&answers) };
            stands_still = answer == Err(CommandError::NoAnswer);
            answer.and_then(|id| id.map_err(CommandError::Refused))
        };
        // `None` stands for a publication whose answer has not been read yet. The answers come in the order of the
        // publications.
        let mut results: Vec<Option<Result<RumorId, CommandError>>> = Vec::with_capacity(publications.len());
        let mut oldest = 0;
        for publication in publications {
            let mut queued = self.queue(publication, Some(reply.clone()));
            while queued == Err(CommandError::QueueFull) {
                self.wake_for_publications();
                while results.get(oldest).is_some_and(Option::is_some) {
                    oldest += 1;
                }
                let Some(waiting) = results.get_mut(oldest) else { break };
                *waiting = Some(answered());
                queued = self.queue(publication, Some(reply.clone()));
            }
            results.push(queued.err().map(Err));
            // Wake the event loop only when it has a whole round of work. If it began earlier, it would send the first
            // rumors in half-empty datagrams.
            if results.len() % PUBLICATIONS_PER_ROUND == 0 || results.len() == publications.len() {
                self.wake_for_publications();
            }
        }
        // Drop this sender, or `answers` would not disconnect when the event loop ends.
        drop(reply);
        results.into_iter().map(|result| result.unwrap_or_else(&mut answered)).collect()
    }

    /// Publishes a rumor like [`Handle::publish`], but does not wait for the event loop. A rumor that the node refuses
    /// is only counted, as `rumors_refused` in [`Stats::io`].
    ///
    /// # Errors
    /// [`CommandError::QueueFull`] when publications come faster than the loop takes them. Also when the payload is too
    /// long, or the node has ended.
    pub fn try_publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<(), CommandError> {
        self.queue(&Publication { topic, class, payload }, None)?;
        self.wake_for_publications();
        Ok(())
    }

    fn queue(&self, publication: &Publication<'_>, reply: Reply) -> Result<(), CommandError> {
        self.0.publisher.put(publication, reply).map_err(|error| match error {
            NotQueued::TooLong { max } => {
                CommandError::Refused(Refusal::PayloadTooLong { got: publication.payload.len(), max })
            }
            NotQueued::Full => CommandError::QueueFull,
            NotQueued::Stopped => CommandError::Stopped,
        })
    }

    fn wake_for_publications(&self) {
        if self.0.publisher.claim_wake_up() {
            self.0.shared.wake();
        }
    }

    /// Subscribes to the rumors of a topic, or of all topics with `None`. Replaces an earlier subscription to the same
    /// topic. A subscription to a named topic takes precedence over the one to all topics. No subscription delivers the
    /// rumors that this node publishes itself.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn subscribe(&self, topic: Option<Topic>, order: Order) -> Result<(), CommandError> {
        self.ask_all(&Request::Subscribe(topic, order))
    }

    /// Ends the subscription to a topic, or the one to all topics with `None`.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn unsubscribe(&self, topic: Option<Topic>) -> Result<(), CommandError> {
        self.ask_all(&Request::Unsubscribe(topic))
    }

    /// Returns the next delivery, a rumor or a report about rumors; waits up to `timeout` for it. Returns `None` if
    /// nothing comes in time. If the event loop has ended and everything is read, returns `None` at once. If several
    /// handles read deliveries, each delivery goes to only one of them.
    ///
    /// This call reads the rumors of all event loops of the node. To read them on several cores, use
    /// [`Handle::rumor_readers`].
    #[must_use]
    pub fn next_rumor(&self, timeout: Duration) -> Option<Delivery> {
        self.let_reread(self.0.rumors().next(timeout, &mut Vec::new()))
    }

    /// Returns the next delivery (a rumor, or a report that rumors were lost) if one is waiting, and `None` otherwise.
    #[must_use]
    pub fn try_rumor(&self) -> Option<Delivery> {
        self.try_rumor_reusing(&mut Vec::new())
    }

    /// Like [`Handle::try_rumor`], but allocates no memory: the payload takes the memory of `spare`, as with
    /// [`Handle::try_next_reusing`]. This is the fastest way to read many rumors.
    #[must_use]
    pub fn try_rumor_reusing(&self, spare: &mut Vec<u8>) -> Option<Delivery> {
        self.let_reread(self.0.rumors().try_read(spare).ok())
    }

    /// When too many deliveries wait for the reader, the event loop stops repeating old rumors. If the reader has now
    /// read enough, this call wakes the loop, so that it goes on. Returns `read` unchanged.
    pub(super) fn let_reread<T>(&self, read: T) -> T {
        if self.0.rumors().lets_reread() {
            self.0.shared.wake();
            self.0.rumor_loops().iter().for_each(|other| other.0.shared.wake());
        }
        read
    }

    /// Delivers the retained rumors of an origin again, on all topics and in order, from the sequence number `from` on.
    /// `boot` is the low half of the boot id under which the origin published them. [`Delivery::Reread`] marks the end.
    /// Meanwhile new rumors are delivered as they arrive.
    ///
    /// If `from` is far too low, no rumor is found. The node looks up one sequence number after the other. It gives up
    /// when more than [`Limits::rumors`](crate::Limits::rumors) plus
    /// [`Limits::rumor_window`](crate::Limits::rumor_window) numbers in a row have no retained rumor.
    ///
    /// # Errors
    /// [`CommandError::QueueFull`] when the rumors of 64 origins are being delivered again already. Also when the event
    /// loop does not accept or answer the request.
    pub fn reread(&self, origin: NodeId, boot: u32, from: u64) -> Result<(), CommandError> {
        self.loop_of(origin).ask(Request::Reread(replay::first(origin, boot, from)))
    }

    /// Ends the node at once, without telling the other members. To them, the node seems to have crashed. The event
    /// loop ends together with the last of its nodes.
    ///
    /// Returns before the loop has closed the socket. [`Handle::wait_stopped`] waits for that, and so does a
    /// [`start`](super::start) on the same port.
    pub fn stop(&self) {
        ending::stop(&self.0.shared);
    }

    /// Waits until the node has ended and its socket is closed, or until `timeout`. Returns whether it has ended. A
    /// node with a data folder has ended when its last snapshot is written.
    #[must_use]
    pub fn wait_stopped(&self, timeout: Duration) -> bool {
        let began = std::time::Instant::now();
        self.0.shared.wait_stopped(timeout) && self.0.shared.wait_closed(timeout.saturating_sub(began.elapsed()))
    }

    /// Hands a request to the event loop and waits for its answer.
    pub(super) fn ask(&self, request: Request) -> Result<(), CommandError> {
        let (reply, answer) = crossbeam_channel::bounded(1);
        self.0.commands.try_send(Command { request, reply }).map_err(|error| match error {
            TrySendError::Full(_) => CommandError::QueueFull,
            TrySendError::Disconnected(_) => CommandError::Stopped,
        })?;
        self.0.shared.wake();
        receive(&answer)?
    }

    /// Hands a request that concerns rumors to all event loops of the node.
    fn ask_all(&self, request: &Request) -> Result<(), CommandError> {
        self.0.rumor_loops().iter().chain([self]).try_for_each(|event_loop| event_loop.ask(request.clone()))
    }

    /// Returns the event loop that handles the rumors of an origin.
    fn loop_of(&self, origin: NodeId) -> &Self {
        let others = self.0.rumor_loops();
        let part = Part::new(self.id(), 0, others.len() as u8 + 1);
        match part.index_of(origin) {
            0 => self,
            index => &others[usize::from(index) - 1],
        }
    }

    /// Returns the node's present counters and histograms, and how full its tables are. If the event loop does not
    /// answer in time, returns the values that were published last.
    fn figures(&self) -> Figures {
        let shared = &*self.0.shared;
        let ask = shared.board.refresh.ask();
        self.wait_published(|| shared.board.refresh.is_answered(ask));
        let mut figures = shared.board.read();
        figures.stats.age = shared.now().since(figures.at).into();
        self.0.rumor_loops().iter().for_each(|other| figures.add(&other.figures()));
        figures
    }

    /// Wakes the event loop and waits until it has published the values that this handle has asked for, but not longer
    /// than [`FIGURES_WITHIN`].
    fn wait_published(&self, answered: impl Fn() -> bool) {
        let shared = &*self.0.shared;
        shared.wake();
        wait(FIGURES_WITHIN, || (answered() || shared.has_stopped()).then_some(()));
    }
}

/// Waits for the event loop's answer.
pub(super) fn receive<T>(answer: &Receiver<T>) -> Result<T, CommandError> {
    // This call yields the core, so the event loop can answer at once if it waits for the same core.
    answer.recv_timeout(ANSWER_WITHIN).map_err(|error| match error {
        RecvTimeoutError::Timeout => CommandError::NoAnswer,
        RecvTimeoutError::Disconnected => CommandError::Stopped,
    })
}
