//! Examines the cluster for `bruit doctor`: compares the settings of the members, and tests the network to them.
//!
//! `exchange` defines the question and the replies, `asking` is the side of the agent that a client has asked, and
//! `replying` the side of all others. `long_value` tests the network, and `routes` asks the kernel. Without a request,
//! none of them sends anything.

mod asking;
mod exchange;
mod long_value;
mod replying;
mod routes;

use std::sync::{Arc, Mutex, PoisonError, TryLockError};
use std::time::Duration;

use bruit::Phase;
use bruit_config::{Compared, Settings};
use bruit_terminal::failure::{Code, Failure};

use super::Shared;
use super::asker::Asker;
use crate::examination::Examination;
use asking::Asking;
use exchange::Reply;
use replying::Replying;

pub use exchange::QUESTION_KEY;
pub use replying::on_question;

/// The default timeout of each step. [`PATIENCE_ROUNDS`] can raise it.
const PATIENCE: Duration = Duration::from_secs(2);
/// Each step waits for at least this many gossip rounds if the request has no time limit.
const PATIENCE_ROUNDS: u32 = 6;
/// The longest time for which each step waits. The question and the long value must not expire meanwhile.
const PATIENCE_MAX: Duration = Duration::from_secs(6);
/// The time between two turns to reply is two gossip rounds, but within these bounds.
const TURN: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(1));
/// The longest reply in bytes. It is short, so that it also arrives where long datagrams are lost.
const REPLY_MAX: usize = 500;
/// The length of the value that tests the network, in bytes. A value that does not fit into one datagram is sent in
/// pieces of this length.
const LONG_BYTES: usize = 1_024;

/// The data with which this agent examines the cluster, and replies to others that do.
#[derive(Debug)]
pub struct Examiner {
    own: Mutex<Arc<OwnSettings>>,
    max_datagram: u32,
    long_bytes: usize,
    patience: Duration,
    turn: Duration,
    /// Held during an examination, because all of them use the same attribute.
    running: Mutex<()>,
    replying: Replying,
}

/// The settings of this agent that are compared with those of others.
#[derive(Debug)]
struct OwnSettings {
    compared: Compared,
    reply: Reply,
}

impl OwnSettings {
    fn new(settings: &Settings) -> Arc<Self> {
        let (compared, value_max) = (bruit_config::compared(settings), settings.limits.state_value as usize);
        Arc::new(Self { reply: Reply::new(&compared, settings.profile, REPLY_MAX.min(value_max)), compared })
    }
}

impl Examiner {
    /// Notes the settings again, after a reload has changed some that are compared.
    pub fn note_settings(&self, settings: &Settings) {
        *self.own.lock().unwrap_or_else(PoisonError::into_inner) = OwnSettings::new(settings);
    }

    fn own(&self) -> Arc<OwnSettings> {
        Arc::clone(&self.own.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Notes the settings.
    pub fn new(settings: &Settings) -> Self {
        let value_max = settings.limits.state_value as usize;
        let round = settings.protocol.gossip_interval;
        Self {
            own: Mutex::new(OwnSettings::new(settings)),
            max_datagram: settings.protocol.max_datagram,
            long_bytes: LONG_BYTES.min(value_max),
            patience: PATIENCE.max(round * PATIENCE_ROUNDS),
            turn: (round * 2).clamp(TURN.0, TURN.1),
            running: Mutex::default(),
            replying: Replying::default(),
        }
    }
}

/// Answers the request `examine`. With `local`, sends nothing to the members.
pub fn examine(shared: &Shared, asker: Asker<'_>, local: bool, timeout_ms: Option<u64>) -> Examination {
    let (handle, examiner) = (&shared.handle, &shared.examiner);
    let mut others = handle.members();
    others.retain(|member| member.state.is_up() && !member.is_self);
    others.sort_by_key(|member| member.name);
    let mut found = Examination {
        schema: 1,
        others: others.len() as u32,
        max_datagram: examiner.max_datagram,
        narrowest_route: routes::narrowest(handle.local_addr(), &others),
        ..Examination::default()
    };
    let patience = timeout_ms.map_or(examiner.patience, Duration::from_millis).min(PATIENCE_MAX);
    let reason = if local {
        Some("only local checks were requested")
    } else if handle.info().phase != Phase::Joined {
        Some("the agent is no member of a cluster")
    } else if others.is_empty() {
        Some("no other member is up")
    } else {
        None
    };
    found.skipped = match reason {
        Some(reason) => Some(reason.to_owned()),
        None => ask(examiner, Asking::new(shared, asker, &others, patience), &mut found).err().map(|no| no.cause),
    };
    found.failed = reason.is_none() && found.skipped.is_some();
    found
}

/// Asks the members, and adds the results to `found`.
fn ask(examiner: &Examiner, asking: Asking<'_>, found: &mut Examination) -> Result<(), Failure> {
    let _running = match examiner.running.try_lock() {
        Ok(guard) => guard,
        // The mutex protects no data, so a panic cannot have left it inconsistent.
        Err(TryLockError::Poisoned(guard)) => guard.into_inner(),
        Err(TryLockError::WouldBlock) => {
            return Err(Failure::new(Code::NotMet, "another `bruit doctor` is asking through this agent now"));
        }
    };
    // Declared after the guard, so that the question is withdrawn before the next examination can begin.
    let mut asking = asking;
    let (comparison, reached) = asking.compare()?;
    found.settings = Some(comparison);
    found.long_value = Some(asking.send_long_value(&reached)?);
    Ok(())
}
