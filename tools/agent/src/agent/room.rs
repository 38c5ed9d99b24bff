//! Divides the connections of the control socket and the limits of the node, so that clients crowd out neither the
//! operator nor the agent itself.

use std::sync::Arc;
use std::time::Duration;

use bruit_config::Settings;
use bruit_terminal::failure::{Code, Failure};

use super::listeners::OWN_TOPICS;
use super::log::Log;
use super::places::{Place, Places, Pool};
use super::state::OWN_WATCHES;
use super::unread::Unread;
use crate::control::Request;
use crate::event::Level;
use crate::load::{REPLY_KEY, TOPIC};

/// The most connections at the same time. A further one displaces the one that has gone longest without a request.
pub const CONNECTIONS_MAX: usize = 160;
/// The places of clients that read lines until they end.
pub const READERS: Pool = Pool { name: "clients read `events`, `subscribe` or `watch`", max: 64 };
/// The places of clients whose answer depends on other members.
const WAITERS: Pool = Pool { name: "clients wait for other members", max: 32 };
/// The places that only `doctor`, `leave` and load tests can take.
pub const RESERVE: Pool = Pool { name: "connections belong to load tests or `doctor`", max: 16 };
/// How long a new connection cannot be displaced.
const GRACE: Duration = Duration::from_millis(250);

const _: () = assert!(READERS.max + WAITERS.max + RESERVE.max + 32 <= CONNECTIONS_MAX, "short requests have room");

/// The resources of the connections to the control socket.
pub struct Connections {
    /// The open connections.
    pub places: Arc<Places>,
    /// The memory of answers about members. Listings of keys have their own, so they cannot use this up.
    pub answers: Unread,
}

impl Default for Connections {
    fn default() -> Self {
        Self { places: Places::new(CONNECTIONS_MAX, GRACE), answers: Unread::default() }
    }
}

/// Returns the settings of the node: those of the user, with room for the agent's own watches and topics.
pub fn with_own_needs(settings: &Settings) -> Settings {
    // Clients cannot use more than they have connections. A higher limit has room already, and may be the highest valid one.
    let raised = |limit: u32, own| if limit as usize > 2 * CONNECTIONS_MAX { limit } else { limit + own };
    let mut settings = settings.clone();
    settings.limits.watches = raised(settings.limits.watches, OWN_WATCHES);
    settings.limits.topics = raised(settings.limits.topics, OWN_TOPICS);
    settings
}

/// Finds room for a request. The connection keeps it until the request has been answered.
///
/// # Errors
/// If too many requests of this kind run already.
pub fn admit(place: &Place, request: &Request) -> Result<(), Failure> {
    let (pool, is_load_test) = match request {
        Request::Events {} => (READERS, false),
        Request::Subscribe { topic, .. } => (READERS, topic.as_deref() == Some(TOPIC)),
        Request::Watch(asked) => (READERS, asked.prefix == REPLY_KEY),
        Request::Load(_) => (WAITERS, true),
        Request::Set(asked) if asked.wait.is_some() => (WAITERS, false),
        Request::Unset(asked) if asked.wait.is_some() => (WAITERS, false),
        Request::WaitHeld(_) | Request::Trace(_) | Request::Views(_) | Request::ResetState(_) => (WAITERS, false),
        Request::Examine { .. } | Request::Leave { .. } => {
            // These requests are never refused. They end by themselves, and a displaced connection still gets its answer.
            place.keep(RESERVE);
            return Ok(());
        }
        Request::Members {}
        | Request::Zones {}
        | Request::Info {}
        | Request::Stat {}
        | Request::Status {}
        | Request::Publish(_)
        | Request::Join { .. }
        | Request::Remove { .. }
        | Request::RemoveZone { .. }
        | Request::Tags { .. }
        | Request::Set(_)
        | Request::Get(_)
        | Request::Unset(_)
        | Request::Keys(_)
        | Request::Agg(_)
        | Request::Estimate(_)
        | Request::Contribute(_)
        | Request::Withdraw(_)
        | Request::Conflicts {}
        | Request::Keyring {}
        | Request::UseKey { .. }
        | Request::RemoveKey { .. }
        | Request::ReloadKeys {} => return Ok(()),
    };
    if place.keep(pool) || is_load_test && place.keep(RESERVE) {
        return Ok(());
    }
    if place.is_displaced() {
        return Err(displaced());
    }
    Err(Failure::new(Code::Failed, format_args!("{} {} already, which is the limit", pool.max, pool.name))
        .advise("end some of them, or try again later; `ss -xp` shows the processes that are connected"))
}

/// Returns the reason why a connection is closed to make room for a new one.
pub fn displaced() -> Failure {
    let cause =
        format!("{CONNECTIONS_MAX} control connections are open, so the agent closes the one that was idle longest");
    Failure::new(Code::Failed, cause).advise("connect again, and close connections that are not needed")
}

/// Logs that a client has been refused because of a limit.
pub fn log_refusal(log: &Log, why: &Failure) {
    log.say(Level::Warn, &format!("a client is refused: {}", why.cause));
}
