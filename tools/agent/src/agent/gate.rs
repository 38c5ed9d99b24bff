//! Lets the control socket and HTTP answer before the node runs.
//!
//! The node starts only when one of its seeds has an address, and a resolver may fail for hours. Meanwhile, the agent
//! is healthy but not ready, and its status names the cause.

use std::sync::mpsc::Sender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit_config::{Seed, Settings};
use bruit_terminal::failure::{Code, Failure};

use super::monitor::Recent;
use super::resolver::Resolver;
use super::server::Connections;
use super::signals::Signal;
use super::{Message, Shared, answers, seeds};
use crate::control::NOT_STARTED;
use crate::status::{About, Line, SeedName};

/// Requests wait this long for the first lookup of the seeds. After that, they are refused until a seed has an address.
/// If one has an address at once, the resolver waits a second for the others, so this time is longer.
const FIRST_LOOKUP: Duration = Duration::from_millis(1_250);

/// Gives the threads of clients access to the node once it runs, and to the waiting state before that.
pub struct Gate {
    stage: Mutex<Stage>,
    changed: Condvar,
    /// The connections to the control socket.
    pub connections: Arc<Connections>,
}

enum Stage {
    /// No seed has an address yet.
    Resolving(Arc<Waiting>),
    /// The node is being started.
    Starting,
    Running(Arc<Shared>),
}

/// The state of an agent whose node has not started, because no seed has an address.
pub struct Waiting {
    about: About,
    since: Instant,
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
            zone: settings.zone.clone(),
            addr: settings.advertise.unwrap_or(settings.bind).to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            phase: answers::phase(bruit::Phase::Idle).to_owned(),
            uptime_s: 0.0,
            health: 0,
            since_last_round_ms: 0,
            data_age_ms: 0,
            standing: if settings.voters.is_some() { "minority" } else { "undeclared" }.to_owned(),
            voters: None,
            fence: None,
        };
        let seeds = seeds::of(settings);
        let stage = if seeds.iter().any(|seed| !matches!(seed.addr(), Some(Ok(_)))) {
            Stage::Resolving(Arc::new(Waiting { about, since: Instant::now(), seeds, resolver, recent, main }))
        } else {
            Stage::Starting
        };
        Self { stage: Mutex::new(stage), changed: Condvar::new(), connections: Arc::default() }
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

    /// Returns the running agent. Waits if it is about to run.
    ///
    /// # Errors
    /// The state of the agent, if no seed has an address.
    pub fn pass(&self) -> Result<Arc<Shared>, Arc<Waiting>> {
        let mut stage = self.stage();
        loop {
            let patience = match &*stage {
                Stage::Running(shared) => return Ok(Arc::clone(shared)),
                Stage::Resolving(waiting) if waiting.since.elapsed() >= FIRST_LOOKUP => {
                    return Err(Arc::clone(waiting));
                }
                Stage::Resolving(waiting) => FIRST_LOOKUP.saturating_sub(waiting.since.elapsed()),
                Stage::Starting => FIRST_LOOKUP,
            };
            stage = self.changed.wait_timeout(stage, patience).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn stage(&self) -> MutexGuard<'_, Stage> {
        // Use the data even if a thread has panicked while it held the lock: each change is one assignment.
        self.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiting {
    /// Describes the agent.
    pub fn about(&self) -> About {
        About { uptime_s: self.since.elapsed().as_millis() as f64 / 1e3, ..self.about.clone() }
    }

    /// Returns the results of the lookups of the seeds.
    pub fn seed_names(&self) -> Vec<SeedName> {
        self.resolver.report(&self.seeds)
    }

    /// Returns the last lines of the log.
    pub fn recent(&self) -> Vec<Line> {
        self.recent.lines()
    }

    /// Returns the failure for a request that needs the node.
    pub fn refusal(&self) -> Failure {
        let seeds: Vec<String> = self.seeds.iter().map(ToString::to_string).collect();
        Failure::new(Code::Unreachable, format_args!("{NOT_STARTED}: no seed has an address ({})", seeds.join(", ")))
            .advise("it goes on trying; `bruit doctor` shows what the resolver says")
    }

    /// Ends the agent.
    pub fn end(&self) {
        // Ignore an error: the main thread has ended already.
        let _ = self.main.send(Message::Signal(Signal::End));
    }
}
