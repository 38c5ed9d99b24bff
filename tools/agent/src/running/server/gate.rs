//! Lets the control socket and HTTP answer before the node runs.
//!
//! The node starts only when one of its seeds has an address, and a resolver may fail for hours. A restart by a
//! liveness probe would not help. So meanwhile the agent is healthy but not ready, and its status names the cause.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit::internals::net::seeds::Resolver;

use crate::config::{Seed, Settings};
use crate::protocol::NOT_STARTED;
use crate::protocol::reloaded::Reloaded;
use crate::protocol::status::{About, Status};
use crate::running::clients::quotas::Connections;
use crate::running::inbox::{self, Message, Signal};
use crate::running::log::recent::Recent;
use crate::running::monitor::history::Monitor;
use crate::running::network::seeds;
use crate::running::shared::Shared;
use crate::running::threads::locked;
use crate::running::{convert, monitor};
use crate::terminal::failure::{Code, Failure};

/// Requests wait this long for the first lookup of the seeds. After that, they are refused until a seed has an address.
/// If one has an address at once, the resolver waits a second for the others, so this time is longer.
const FIRST_LOOKUP: Duration = Duration::from_millis(1_250);

/// Gives the threads of clients access to the node once it runs, and to the waiting state before that.
pub struct Gate {
    stage: Mutex<Stage>,
    changed: Condvar,
    is_closed: AtomicBool,
    /// The connections to the control socket.
    pub connections: Arc<Connections>,
    /// The data for the status and the metrics.
    pub monitor: Arc<Monitor>,
    /// Whether other hosts get only the health checks and the metrics.
    pub has_local_page: bool,
}

enum Stage {
    /// No seed has an address yet.
    Resolving(Arc<Waiting>),
    /// The node is being started.
    Starting,
    Running(Arc<Shared>),
}

/// The decision about a request at the gate.
enum Admission {
    Pass(Arc<Shared>),
    Refuse(Arc<Waiting>),
    /// Decide again after this time, or when the node runs.
    Wait(Duration),
}

impl Stage {
    fn admission(&self, now: Instant) -> Admission {
        match self {
            Self::Running(shared) => Admission::Pass(Arc::clone(shared)),
            Self::Resolving(waiting) if now >= waiting.since + FIRST_LOOKUP => Admission::Refuse(Arc::clone(waiting)),
            Self::Resolving(waiting) => Admission::Wait(waiting.since + FIRST_LOOKUP - now),
            Self::Starting => Admission::Wait(FIRST_LOOKUP),
        }
    }
}

/// The state of an agent whose node has not started, because no seed has an address.
#[derive(Clone)]
pub struct Waiting {
    about: About,
    since: Instant,
    /// The setting `join_delay`, which counts from `since`.
    delay: Duration,
    seeds: Vec<Seed>,
    resolver: Resolver,
    recent: Arc<Recent>,
    main: Sender<Message>,
}

impl Gate {
    /// Creates the gate of an agent that is about to resolve its seeds.
    pub fn new(settings: &Settings, resolver: Resolver, recent: Arc<Recent>, main: Sender<Message>) -> Self {
        let about = About {
            name: settings.name.clone(),
            cluster: settings.cluster.clone(),
            accept_cluster: settings.accept_cluster.clone(),
            zone: settings.zone.clone(),
            addr: settings.advertise.unwrap_or(settings.bind).to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            phase: convert::phase(bruit::Phase::Idle).to_owned(),
            uptime_s: 0.0,
            health: 0,
            since_last_round_ms: 0,
            data_age_ms: 0,
            standing: if settings.voters.is_some() { "minority" } else { "undeclared" }.to_owned(),
            voters: None,
            fence: None,
            storage: None,
        };
        let seeds = seeds::of(settings);
        let stage = if seeds.iter().any(|seed| !matches!(seed.addr(), Some(Ok(_)))) {
            let (since, delay) = (Instant::now(), settings.join_delay);
            Stage::Resolving(Arc::new(Waiting { about, since, delay, seeds, resolver, recent, main }))
        } else {
            Stage::Starting
        };
        let monitor = Arc::new(Monitor::new(settings));
        let (changed, is_closed) = (Condvar::new(), AtomicBool::new(false));
        let has_local_page = settings.http_local_page;
        Self { stage: Mutex::new(stage), changed, is_closed, connections: Arc::default(), monitor, has_local_page }
    }

    /// Notes that a reload has changed the seeds, while none of them has an address.
    pub fn wait_for(&self, seeds: Vec<Seed>) {
        let mut stage = self.stage();
        if let Stage::Resolving(waiting) = &mut *stage {
            *waiting = Arc::new(Waiting { seeds, ..Waiting::clone(waiting) });
        }
    }

    /// Returns the rest of `join_delay`, if the agent waits for its end.
    pub fn delay_left(&self) -> Option<Duration> {
        match &*self.stage() {
            Stage::Resolving(waiting) => waiting.delay_left(),
            Stage::Starting | Stage::Running(_) => None,
        }
    }

    /// Notes that a seed has an address. Requests wait for the node from now on.
    pub fn start(&self) {
        *self.stage() = Stage::Starting;
    }

    /// Lets all requests through to the node.
    pub fn open(&self, shared: Arc<Shared>) {
        *self.stage() = Stage::Running(shared);
        self.changed.notify_all();
    }

    /// Tells the threads that accept clients to end when they next wake up.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    /// Whether [`Gate::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Returns the running agent. Waits if it is about to run.
    ///
    /// # Errors
    /// The state of the agent, if no seed has an address.
    pub fn pass(&self) -> Result<Arc<Shared>, Arc<Waiting>> {
        let mut stage = self.stage();
        loop {
            let patience = match stage.admission(Instant::now()) {
                Admission::Pass(shared) => return Ok(shared),
                Admission::Refuse(waiting) => return Err(waiting),
                Admission::Wait(patience) => patience,
            };
            stage = self.changed.wait_timeout(stage, patience).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn stage(&self) -> MutexGuard<'_, Stage> {
        locked(&self.stage)
    }
}

impl Waiting {
    /// Returns the status document.
    pub fn status(&self) -> Status {
        let about = About { uptime_s: self.since.elapsed().as_millis() as f64 / 1e3, ..self.about.clone() };
        let names = seeds::names(self.resolver.report(&self.seeds));
        monitor::status_without_node(about, self.recent.lines(), names, self.delay_left().is_some())
    }

    fn delay_left(&self) -> Option<Duration> {
        self.delay.checked_sub(self.since.elapsed()).filter(|left| !left.is_zero())
    }

    /// Returns the failure for a request that needs the node.
    pub fn refusal(&self) -> Failure {
        if let Some(left) = self.delay_left() {
            return Failure::new(Code::Unreachable, format_args!("{NOT_STARTED}: it waits for the end of join_delay"))
                .advise(format!("try again in {} s", left.as_secs() + 1));
        }
        let seeds: Vec<String> = self.seeds.iter().map(ToString::to_string).collect();
        Failure::new(Code::Unreachable, format_args!("{NOT_STARTED}: no seed has an address ({})", seeds.join(", ")))
            .advise("it goes on trying; `bruit doctor` shows what the resolver says")
    }

    /// Reloads the configuration.
    pub fn reload(&self) -> Result<Reloaded, Failure> {
        inbox::reload(&self.main)
    }

    /// Ends the agent.
    pub fn end(&self) {
        // Ignore an error: the main thread has ended already.
        let _ = self.main.send(Message::Signal(Signal::End));
    }
}

#[cfg(test)]
mod tests {
    use bruit::internals::net::seeds::FIRST_IS_ENOUGH;
    use std::sync::mpsc::channel;

    use crate::config::{Environment, Flags};

    use super::*;

    /// Returns the gate of an agent with these seeds, and the time at which it began to wait.
    fn gate(seeds: &[&str]) -> (Gate, Instant) {
        let resolved = crate::config::resolve(&Flags::default(), &Environment::default(), None).expect("the defaults");
        let settings = Settings { join: seeds.iter().map(ToString::to_string).collect(), ..resolved.settings };
        let resolver = Resolver::new(|_, _| Err("no such name".to_owned()));
        let gate = Gate::new(&settings, resolver, Arc::default(), channel().0);
        let since = match &*gate.stage() {
            Stage::Resolving(waiting) => waiting.since,
            Stage::Starting | Stage::Running(_) => Instant::now(),
        };
        (gate, since)
    }

    fn waits(gate: &Gate, now: Instant) -> bool {
        matches!(gate.stage().admission(now), Admission::Wait(_))
    }

    #[test]
    fn requests_wait_for_the_first_lookup() {
        let (gate, since) = gate(&["peers"]);
        let cases = [
            (Duration::ZERO, true, "the lookup has just begun"),
            (FIRST_IS_ENOUGH, true, "the resolver may have held back an address until now"),
            (FIRST_LOOKUP - Duration::from_nanos(1), true, "the last moment"),
            (FIRST_LOOKUP, false, "the first lookup is over"),
            (FIRST_LOOKUP * 100, false, "later requests do not wait again"),
        ];
        for (after, expected, reason) in cases {
            assert_eq!(waits(&gate, since + after), expected, "{reason}");
        }
    }

    #[test]
    fn a_refusal_names_the_seeds() {
        let (gate, since) = gate(&["peers", "others:7"]);
        let Admission::Refuse(waiting) = gate.stage().admission(since + FIRST_LOOKUP) else { panic!("no refusal") };
        let refusal = waiting.refusal();
        assert_eq!(refusal.code, Code::Unreachable);
        assert!(refusal.cause.ends_with("(peers:4100, others:7)"), "{}", refusal.cause);
    }

    #[test]
    fn no_request_is_refused_once_a_seed_has_an_address() {
        let (resolved, since) = gate(&["peers"]);
        resolved.start();
        assert!(waits(&resolved, since + FIRST_LOOKUP * 100));
        for seeds in [&[][..], &["127.0.0.1:7"]] {
            let (gate, since) = gate(seeds);
            assert!(waits(&gate, since + FIRST_LOOKUP * 100), "{seeds:?} need no lookup");
        }
    }
}
