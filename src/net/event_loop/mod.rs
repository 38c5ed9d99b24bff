//! Drives nodes: one event loop owns their sockets, the [`Node`]s and all buffers. No other thread accesses them.
//!
//! ```text
//!  sleep -> find the nodes that have something to do -> a turn of rounds (endpoint/round.rs) for each -> sleep
//!           (datagrams, a deadline, a call of a handle)
//! ```

mod endpoint;
mod long_rounds;
mod loops;
#[cfg_attr(not(feature = "tracing"), path = "no_traces.rs")]
mod traces;

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::io;
use std::path::Path;
use std::sync::Arc;

use mio::{Events, Poll, Token};

use self::endpoint::{Endpoint, EndpointSetup, PendingWork, random};
use self::long_rounds::{Laps, ProcessorTime};
use crate::bounded::{Deadlines, SetQueue};
use crate::config::{Identity, Params};
use crate::events::Notice;
use crate::net::channels::shared::Shared;
use crate::net::channels::storage::LAST_SNAPSHOT_WITHIN;
use crate::net::error::{StartError, os};
use crate::net::handle::Handle;
use crate::net::options::Options;
use crate::net::socket::buffers::Buffers;
use crate::net::socket::{BoundSocket, MemorySocket};
use crate::net::system;
use crate::net::system::clock::Clock;
use crate::net::system::counters::IoCounters;
use crate::net::wakeups::loop_waker::{LoopWaker, NODES_MAX, WakeHandle};
use crate::node::{Input, Node};
use crate::types::{BootId, Instant, Span, in_range};

pub(crate) use self::loops::spawn;
pub use self::loops::{Loops, start, start_with, start_with_data_dir};

/// The token of the [`LoopWaker`], with which handles wake the event loop. The token of a socket is the slot of its
/// node, and all slots are below this number.
const WAKER: Token = Token(NODES_MAX);

/// The number of nodes that begin their probe rounds at the same moment of the probe interval, if the event loop has
/// that many. They share one wake-up of the processor core. With cold caches, a wake-up costs as much as the work of
/// several nodes. The price is that each node may have to wait until the others have finished.
const NODES_PER_WAKE_UP: usize = 10;
/// The maximum number of moments in a probe interval at which the nodes of an event loop begin their probe rounds. In a
/// loop with very many nodes, more than [`NODES_PER_WAKE_UP`] share a moment.
const MOMENTS_MAX: usize = 10;

/// Returns 64 random bits from the operating system, for [`Identity::boot`].
///
/// # Errors
/// When the system has no random bits to give.
pub fn fresh_boot() -> Result<BootId, StartError> {
    random().map(BootId::from_u64)
}

/// An event loop whose nodes are bound but do not run yet, for callers that bring their own thread. It drives one node
/// or several.
///
/// Each node has its own socket and [`Handle`], and knows nothing of the others. Several nodes on one thread cost a
/// fraction of what a thread for each would cost, because the machine wakes up once for many, and they share caches and
/// buffers. But a node may have to wait while the event loop serves the others.
///
/// ```no_run
/// use bruit::net::{self, Loop, Options};
/// use bruit::{BootId, Config, Identity, Name, Params};
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// let options = Options { bind: "127.0.0.1:0".parse()?, ..Options::default() };
/// let identity = |name: &str| -> Result<Identity<'static>, net::StartError> {
///     let name = Name::new(name).expect("short enough");
///     Ok(Identity { name, cluster: "example", addr: options.bind, boot: BootId::random(), zone: "", tags: &[] })
/// };
/// let params = || Params::try_from(Config::default());
/// let (mut shared, first) = Loop::new(params()?, &identity("shard-0")?, &[], &options)?;
/// let second = shared.add(params()?, &identity("shard-1")?, &[first.addr()], &options)?;
/// std::thread::spawn(move || shared.run());
/// # drop(second);
/// # Ok(())
/// # }
/// ```
pub struct Loop {
    /// The selector (epoll); `None` on a network in memory, where the thread parks instead.
    poll: Option<Poll>,
    ready: Events,
    waker: Arc<LoopWaker>,
    clock: Clock,
    processor_time: ProcessorTime,
    buffers: Buffers,
    spin: Span,
    /// The time up to which a node expects a further call.
    awake_until: Instant,
    /// The nodes by slot; `None` for a node that has ended.
    endpoints: Vec<Option<Endpoint>>,
    running: usize,
    /// The deadlines of the nodes that sleep.
    deadlines: Deadlines,
    /// The nodes that have something to do.
    due: SetQueue,
    /// The processor core on which the event loop runs; `None` for any.
    core: Option<usize>,
    /// The nodes that have data folders.
    with_folders: Vec<Arc<Shared>>,
}

impl fmt::Debug for Loop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ports = self.endpoints.iter().flatten().map(|endpoint| &endpoint.port);
        f.debug_struct("Loop").field("ports", &ports.collect::<Vec<_>>()).finish_non_exhaustive()
    }
}

impl Loop {
    /// Makes an event loop with one node: binds its socket and allocates everything. Without seeds the node founds a
    /// cluster. The kernel already stores datagrams that arrive before [`Loop::run`] is called.
    ///
    /// Unless `params` has keys or says [`unsealed`](Params::unsealed), the node takes the user's default key.
    ///
    /// # Errors
    /// [`StartError`] says what to change so that the node can start.
    pub fn new(
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
    ) -> Result<(Self, Handle), StartError> {
        let mut event_loop = Self::empty()?;
        let handle = event_loop.add(params, identity, seeds, options)?;
        Ok((event_loop, handle))
    }

    /// Makes an event loop without nodes.
    pub(crate) fn empty() -> Result<Self, StartError> {
        let poll = Poll::new().map_err(os("making a selector"))?;
        let waker = LoopWaker::new(poll.registry(), WAKER).map_err(os("making a waker"))?;
        Ok(Self::with_selector(Some(poll), waker))
    }

    /// Makes an event loop with one node on a network in memory. Unless it `is_driven` by the program, it opens no file descriptor. The node has no seeds
    /// until [`Loop::set_seeds`].
    #[cfg_attr(not(feature = "testing"), expect(dead_code, reason = "only `testing` has a network in memory"))]
    pub(crate) fn in_memory(
        socket: Box<dyn MemorySocket>,
        params: Params,
        identity: &Identity<'_>,
        options: &Options,
        is_driven: bool,
    ) -> Result<(Self, Handle), StartError> {
        let mut event_loop =
            if is_driven { Self::empty()? } else { Self::with_selector(None, LoopWaker::of_parked_thread()) };
        let port = BoundSocket::in_memory(socket, identity.addr, options);
        let handle = event_loop.add_at(port, params, identity, &[], options)?;
        Ok((event_loop, handle))
    }

    /// Replaces the seeds of the first node, before the event loop runs.
    #[cfg(feature = "testing")]
    pub(crate) fn set_seeds(&mut self, seeds: Vec<SocketAddr>) {
        if let Some(endpoint) = self.first() {
            endpoint.seeds = Some(seeds.into());
        }
    }

    fn with_selector(poll: Option<Poll>, waker: LoopWaker) -> Self {
        Self {
            poll,
            ready: Events::with_capacity(1),
            waker: Arc::new(waker),
            clock: Clock::of_process(),
            processor_time: ProcessorTime::new(system::processor_time),
            buffers: Buffers::none(),
            spin: Span::ZERO,
            awake_until: Instant::ZERO,
            endpoints: Vec::new(),
            running: 0,
            deadlines: Deadlines::new(0),
            due: SetQueue::new(0),
            core: None,
            with_folders: Vec::new(),
        }
    }

    /// Adds another node to this event loop: binds its socket and allocates its memory. A loop drives up to 1,024
    /// nodes, and [`Loop::run`] returns when all of them have ended. The loop uses the highest [`Options::spin`] and
    /// [`Options::batch`] that one of its nodes asks for.
    ///
    /// # Errors
    /// [`StartError`] says what to change so that the node can start. The loop is unchanged then.
    pub fn add(
        &mut self,
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
    ) -> Result<Handle, StartError> {
        options.check()?;
        in_range("seeds", seeds.len() as u64, 0, u64::from(params.limits().seeds))?;
        #[cfg(feature = "seal")]
        let params = params.with_default_key(seeds)?;
        self.add_at(BoundSocket::open(options)?, params, identity, seeds, options)
    }

    /// Gives the node that was added last a [data folder](super::Builder::data_dir), and restores the node from it. Of
    /// the event loops of [`Loop::divided`], call this on the first one.
    ///
    /// # Errors
    /// When the folder is refused; [`StartError::folder_error`] has the cause. The node has ended then.
    pub fn set_data_dir(&mut self, dir: &Path) -> Result<(), StartError> {
        let ended = || os("opening the data folder")(io::Error::other("the node has ended"));
        let last = self.endpoints.last_mut().ok_or_else(ended)?;
        let endpoint = last.as_mut().ok_or_else(ended)?;
        let opened = endpoint.open_data_dir(dir);
        match opened {
            Ok(()) => self.with_folders.push(Arc::clone(&endpoint.shared)),
            Err(_) => {
                // The other event loops of the node do not run yet, so their end cannot be awaited.
                endpoint.end.group.take().iter().for_each(|(group, _)| group.stop_all());
                *last = None;
                self.running -= 1;
            }
        }
        opened
    }

    /// Adds a node whose socket is bound already.
    fn add_at(
        &mut self,
        port: BoundSocket,
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
    ) -> Result<Handle, StartError> {
        let (slot, nodes) = (self.endpoints.len(), self.endpoints.len() + 1);
        in_range("nodes of a loop", nodes as u64, 1, NODES_MAX as u64)?;
        let setup = EndpointSetup {
            registry: self.poll.as_ref().map(Poll::registry),
            token: Token(slot),
            waker: WakeHandle::new(Arc::clone(&self.waker), slot as u32),
            clock: self.clock,
            port,
            buffers: &mut self.buffers,
        };
        let (endpoint, handle) = Endpoint::new(params, identity, seeds, options, setup)?;
        self.endpoints.push(Some(endpoint));
        self.running += 1;
        debug_assert!(self.running <= nodes, "nodes that have ended do not run");
        self.spin = self.spin.max(options.spin.into());
        self.ready = Events::with_capacity(nodes + 1);
        self.deadlines = Deadlines::new(nodes);
        self.due = SetQueue::new(nodes);
        Ok(handle)
    }

    /// Runs the event loop on this thread until all its nodes have ended. A node ends after [`Handle::shutdown`] or
    /// [`Handle::stop`], or when its last handle is dropped. Allocates nothing. If nodes have data folders, this
    /// then waits up to 10 s for the last snapshot of each.
    ///
    /// # Errors
    /// When the operating system can no longer wait for the sockets. All nodes have ended then.
    pub fn run(self) -> io::Result<()> {
        self.run_pinned_by(system::pin)
    }

    /// Makes the loop ask `read` for the processor time of its thread. So a test does not depend on the machine's load.
    #[doc(hidden)]
    pub const fn set_processor_time(&mut self, read: fn() -> core::time::Duration) {
        self.processor_time = ProcessorTime::new(read);
    }

    /// Like [`Loop::run`], but calls `pin` to choose the processor core. So tests can make that fail.
    ///
    /// # Errors
    /// As [`Loop::run`].
    #[doc(hidden)]
    pub fn run_pinned_by(mut self, pin: fn(usize) -> io::Result<()>) -> io::Result<()> {
        if let Some((core, Err(error))) = self.core.map(|core| (core, pin(core))) {
            // The node also works if it cannot be pinned to a core, so this is no reason to end it.
            let notice = Notice::NotPinned { event_loop: core as u32, os_error: error.raw_os_error() };
            let now = self.clock.now();
            for endpoint in self.endpoints.iter_mut().flatten() {
                endpoint.queue_notice(now, notice);
            }
        }

        let mut now = self.begin();
        while self.running > 0 {
            now = self.step(now)?;
        }
        for shared in &self.with_folders {
            shared.wait_closed(LAST_SNAPSHOT_WITHIN);
        }
        Ok(())
    }

    /// Makes all nodes join their clusters. Returns the present time.
    #[doc(hidden)]
    pub fn begin(&mut self) -> Instant {
        if self.running > 1 {
            let moments = (self.running / NODES_PER_WAKE_UP).clamp(1, MOMENTS_MAX) as u32;
            self.endpoints.iter_mut().flatten().for_each(|endpoint| endpoint.share_wakes(moments));
        }
        let mut now = self.clock.now();
        self.endpoints.iter_mut().flatten().for_each(|endpoint| endpoint.check_processor(now));
        for slot in 0..self.endpoints.len() {
            now = self.round(slot, now, |endpoint, buffers, now| {
                if endpoint.only_rumors {
                    // This event loop handles only rumors. The node's first event loop makes it join.
                    return;
                }
                let Some(seeds) = endpoint.seeds.take() else { return };
                let joined = endpoint.node.handle_input(now, Input::Join(&seeds));
                debug_assert!(joined.is_ok(), "their number was checked, and the node is new");
                endpoint.take_output(now, buffers);
            });
        }
        now
    }

    /// Sleeps until a node has something to do, and then gives each such node its turn. Returns the time.
    ///
    /// # Errors
    /// When the operating system can no longer wait for the sockets.
    #[doc(hidden)]
    pub fn step(&mut self, now: Instant) -> io::Result<Instant> {
        let woken = self.sleep(now)?;
        Ok(self.turn(woken))
    }

    /// Gives each node that has something to do its turn: one round, or as many as a received batch takes. Further
    /// work waits for the other nodes. Returns the time.
    fn turn(&mut self, woken: Instant) -> Instant {
        let mut now = woken;
        for _ in 0..self.due.len() {
            let Some(slot) = self.due.pop() else { break };
            // The nodes share the buffer for received datagrams, so it must be empty for the next one.
            loop {
                now = self.round(slot as usize, now, |endpoint, buffers, now| endpoint.round(now, buffers));
                if !self.buffers.inbound.has_rest() {
                    break;
                }
            }
        }
        now
    }

    /// Calls `work` with one node, and schedules the next round of that node. If the node was told to end, removes the
    /// node instead. Returns the present time.
    fn round(
        &mut self,
        slot: usize,
        began: Instant,
        work: impl FnOnce(&mut Endpoint, &mut Buffers, Instant),
    ) -> Instant {
        let Some(Some(endpoint)) = self.endpoints.get_mut(slot) else { return began };
        endpoint.laps = Laps::new(began, self.processor_time);
        work(endpoint, &mut self.buffers, began);
        let now = endpoint.finish_round(began, &mut self.buffers);
        if let Some(took) = self.processor_time.end_round(began, now) {
            endpoint.report_long_round(now, took);
        }
        if endpoint.is_over() {
            self.deadlines.cancel(slot as u32);
            self.buffers.inbound.clear();
            if let Some(endpoint) = self.endpoints[slot].take() {
                endpoint.end(now);
            }
            self.running -= 1;
            debug_assert_eq!(self.running, self.endpoints.iter().flatten().count());
            return now;
        }
        self.awake_until = self.awake_until.max(endpoint.series.awake_until);
        if let Some(poll) = &self.poll {
            endpoint.watch_for_room(poll.registry(), Token(slot), now);
        }
        match endpoint.poll_timeout() {
            Some(at) => self.deadlines.set(slot as u32, at),
            None => self.deadlines.cancel(slot as u32),
        }
        if endpoint.pending != PendingWork::default() && !self.buffers.inbound.has_rest() {
            self.due.push(slot as u32);
        }
        now
    }

    /// Sleeps until a node has something to do: datagrams wait, a handle has woken the event loop, or a deadline has
    /// passed. Returns the time.
    fn sleep(&mut self, now: Instant) -> io::Result<Instant> {
        self.take_wake_ups();
        while let Some((_, slot)) = self.deadlines.pop_due(now) {
            self.due.push(slot);
        }
        debug_assert!(self.due.len() <= self.running, "a node that has ended has nothing to do");
        if self.due.len() == self.running {
            // All nodes are due, and each of them reads its socket in its round. So the selector (epoll) need not be
            // asked which sockets have datagrams. But only the selector knows whether a full send buffer has room
            // again.
            let mut full = false;
            for slot in (0..self.running).filter_map(|nth| self.due.nth(nth)) {
                if let Some(endpoint) = &mut self.endpoints[slot as usize] {
                    endpoint.pending.datagrams = true;
                    full |= endpoint.backlog.full().is_some();
                }
            }
            if !full {
                return Ok(now);
            }
        }
        if !self.due.is_empty() {
            return self.select(Some(Duration::ZERO));
        }
        let deadline = self.deadlines.first().map(|(at, _)| at);
        let now = self.spin(now, deadline)?;
        if !self.due.is_empty() {
            return Ok(now);
        }
        self.select(deadline.map(|at| at.since(now).into()))
    }

    /// Busy-polls the sockets until a node has something to do, or the configured time and that of a series of calls are
    /// over. Returns the present time.
    fn spin(&mut self, began: Instant, deadline: Option<Instant>) -> io::Result<Instant> {
        let until = self.awake_until.max(began + self.spin);
        let until = deadline.map_or(until, |at| at.min(until));
        let mut now = began;
        while now < until && self.due.is_empty() {
            // If another thread waits for this core, let it run. It may be the thread that reads the rumors of this
            // node, or the event loop of a node that has to answer this one.
            std::thread::yield_now();
            self.processor_time.refresh(now);
            now = self.select(Some(Duration::ZERO))?;
        }
        Ok(now)
    }

    /// Waits for up to `timeout` until a socket or a handle needs attention, and notes the nodes that have something to
    /// do. Returns the present time.
    fn select(&mut self, timeout: Option<Duration>) -> io::Result<Instant> {
        let sleeps = timeout != Some(Duration::ZERO);
        let timeout = if sleeps && !self.waker.may_sleep() { Some(Duration::ZERO) } else { timeout };
        let polled = match &mut self.poll {
            Some(poll) => poll.poll(&mut self.ready, timeout),
            None => {
                timeout.map_or_else(std::thread::park, std::thread::park_timeout);
                Ok(())
            }
        };
        if sleeps {
            self.waker.set_awake();
        }
        match polled {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        for event in &self.ready {
            let slot = event.token().0;
            let Some(Some(endpoint)) = self.endpoints.get_mut(slot) else { continue };
            endpoint.pending.datagrams |= event.is_readable();
            endpoint.pending.errors |= event.is_error();
            endpoint.pending.room |= event.is_writable();
            self.due.push(slot as u32);
        }
        self.take_wake_ups();
        let woken = self.clock.now();
        let slept = timeout != Some(Duration::ZERO) && self.ready.is_empty();
        while let Some((at, slot)) = self.deadlines.pop_due(woken) {
            let Some(endpoint) = &mut self.endpoints[slot as usize] else { continue };
            if !self.due.push(slot) {
                continue;
            }
            endpoint.io.timeouts += 1;
            if slept {
                endpoint.histograms.wake_lateness.record(woken.since(at));
            }
        }
        let first = self.due.nth(0).and_then(|slot| self.endpoints[slot as usize].as_mut());
        if let Some(endpoint) = first {
            endpoint.io.polls += 1;
        }
        Ok(woken)
    }

    /// Notes the nodes whose handles have woken the event loop, so that each of them gets a round.
    fn take_wake_ups(&mut self) {
        let (due, endpoints) = (&mut self.due, &self.endpoints);
        self.waker.take_pending(|slot| {
            // A handle may outlive its node.
            if endpoints.get(slot as usize).is_some_and(Option::is_some) {
                due.push(slot);
            }
        });
    }
}

impl Loop {
    /// Sets the processor core on which the event loop runs; `None` for any.
    const fn set_core(&mut self, core: Option<usize>) {
        self.core = core;
    }

    /// Returns the first node of the event loop.
    pub(crate) fn first(&mut self) -> Option<&mut Endpoint> {
        self.endpoints.first_mut().and_then(Option::as_mut)
    }
}

/// The steps of a [`Driver`](super::Driver), whose program sleeps in place of the event loop.
#[cfg(unix)]
impl Loop {
    pub(crate) const fn selector(&self) -> Option<&Poll> {
        self.poll.as_ref()
    }

    /// Gives each node that has something to do its turn, and returns whether there was one. With `looks`, first asks the
    /// selector what has arrived. Never sleeps.
    pub(crate) fn run_due(&mut self, looks: bool) -> io::Result<bool> {
        self.waker.set_awake();
        self.take_wake_ups();
        let now = if looks { self.select(Some(Duration::ZERO))? } else { self.clock.now() };
        let is_due = !self.due.is_empty() && !self.is_paused();
        if is_due {
            // The work of the program must not count for the next round.
            self.processor_time.refresh(now);
            self.turn(now);
        }
        Ok(is_due)
    }

    /// Returns the time until the next deadline, and makes each handle wake the selector from now on.
    pub(crate) fn prepare_sleep(&mut self) -> Option<Duration> {
        if self.is_paused() {
            return Some(Duration::from_millis(1));
        }
        if !self.due.is_empty() || !self.waker.may_sleep() {
            return Some(Duration::ZERO);
        }
        // A node that is idle or has left may have no timer.
        let deadline = self.deadlines.first().map(|(at, _)| at.since(self.clock.now()).into());
        (self.running > 0).then(|| deadline.unwrap_or(Duration::from_secs(3_600)))
    }

    /// Whether a network in memory has paused the first node.
    fn is_paused(&mut self) -> bool {
        self.first().and_then(|endpoint| endpoint.port.socket.memory()).is_some_and(|socket| socket.is_paused())
    }
}

/// Access for tests, which run the event loop step by step and look at its nodes in between.
impl Loop {
    /// Makes a node run a round in the next step, although nothing has woken it.
    #[doc(hidden)]
    pub fn wake(&mut self, slot: usize) {
        self.due.push(slot as u32);
    }

    /// Returns the node in a slot. Slots are counted from 0, in the order in which the nodes were added.
    #[doc(hidden)]
    pub fn node(&mut self, slot: usize) -> &mut Node {
        &mut self.endpoints[slot].as_mut().expect("the node runs").node
    }

    /// Returns the counter with this name of the node in a slot. [`Stats::io`](super::Stats::io) has the same counters.
    #[doc(hidden)]
    #[must_use]
    pub fn io(&self, slot: usize, counter: &str) -> u64 {
        let io = &self.endpoints[slot].as_ref().expect("the node runs").io;
        let nth = IoCounters::NAMES.iter().position(|name| *name == counter).expect("the name of a counter");
        io.values()[nth]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicU32;
    use std::sync::atomic::Ordering::SeqCst;

    use super::Loop;
    use crate::config::{Config, Identity, Limits, Params, Profile};
    use crate::net::channels::calls::ROOM;
    use crate::net::error::CommandError;
    use crate::net::handle::Handle;
    use crate::net::options::Options;
    use crate::types::{BootId, Name};

    fn unstarted() -> (Loop, Handle) {
        let (name, bind) = (Name::new("a").expect("short"), ([127, 0, 0, 1], 0).into());
        let identity = Identity { name, cluster: "calls", addr: bind, boot: BootId::from_u64(1), zone: "", tags: &[] };
        let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(4)).expect("consistent").unsealed();
        Loop::new(params, &identity, &[], &Options { bind, ..Options::default() }).expect("a free port")
    }

    #[test]
    fn an_abandoned_call_runs_and_a_later_caller_frees_it() {
        let (mut event_loop, handle) = unstarted();
        let runs = Arc::new(AtomicU32::new(0));
        let captured = Arc::clone(&runs);
        assert_eq!(handle.0.state.call(move |_| captured.fetch_add(1, SeqCst)), Err(CommandError::NoAnswer));
        let now = event_loop.begin();
        event_loop.step(now).expect("the selector works");
        assert_eq!(
            (runs.load(SeqCst), Arc::strong_count(&runs)),
            (1, 2),
            "the loop has run the call, and not freed it"
        );
        drop(event_loop);
        assert_eq!(handle.0.state.call(|_| ()), Err(CommandError::Stopped));
        assert_eq!(Arc::strong_count(&runs), 1);
    }

    #[test]
    fn a_long_result_is_read_again_with_more_room() {
        let (event_loop, handle) = unstarted();
        let running = std::thread::spawn(move || event_loop.run());
        let ((), numbers) = handle.0.state.copy(|_, numbers| numbers.extend(0..ROOM)).expect("the loop runs");
        assert!(numbers.into_vec().into_iter().eq(0..ROOM));
        handle.stop();
        running.join().expect("no panic").expect("the selector works");
    }
}
