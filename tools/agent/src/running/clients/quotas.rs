//! Divides the connections of the control socket among the kinds of requests. Long requests have limits that leave
//! slots free, so that clients cannot lock out the operator.

use std::sync::Arc;
use std::time::Duration;

use bruit::net::CommandError;

use super::answerers::Answerers;
use super::farewells::Farewells;
use super::slots::{Pool, Slot, Slots};
use super::unread::Unread;
use crate::protocol::Request;
use crate::protocol::event::Level;
use crate::protocol::load::TOPIC;
use crate::protocol::state::asked::{Set, SetAttributes};
use crate::running::convert::refused;
use crate::running::log::Log;
use crate::terminal::failure::{Code, Failure};

/// The most connections at the same time. A further one displaces the one that has gone longest without a request.
pub const CONNECTIONS_MAX: usize = 160;
/// The slots for subscriptions, publishers of frames and bound attributes, which last until the client disconnects.
pub const READERS: Pool = Pool {
    name: "clients read `events`, `subscribe`, `watch`, views or questions, publish frames, or have bound attributes",
    max: 64,
};
/// The slots of clients whose answer depends on other members.
const WAITERS: Pool = Pool { name: "clients wait for other members", max: 32 };
/// The slots that only `doctor`, `leave` and load tests can take.
pub const RESERVE: Pool = Pool { name: "connections belong to load tests or `doctor`", max: 16 };
/// The most members in an answer that needs no reservation.
const SHORT_LIST: u32 = 256;
/// How long a new connection cannot be displaced.
const GRACE: Duration = Duration::from_millis(250);

const _: () = assert!(READERS.max + WAITERS.max + RESERVE.max + 32 <= CONNECTIONS_MAX, "short requests have room");

/// The resources of the connections to the control socket.
pub struct Connections {
    /// The open connections.
    pub slots: Arc<Slots>,
    /// The memory of answers about members. Listings of keys have their own, so they cannot use this up.
    pub answers: Unread,
    /// The last lines of subscriptions.
    pub farewells: Farewells,
    /// The clients that answer questions.
    pub answerers: Answerers,
}

impl Default for Connections {
    fn default() -> Self {
        Self {
            slots: Slots::new(CONNECTIONS_MAX, GRACE),
            answers: Unread::default(),
            farewells: Farewells::default(),
            answerers: Answerers::default(),
        }
    }
}

/// The resources that a request needs.
pub struct Needs {
    /// The pool of a long request.
    pool: Option<Pool>,
    /// Whether the request may use [`RESERVE`] if its pool is full.
    is_load_test: bool,
    /// Whether the answer grows with the number of members.
    pub lists_members: bool,
}

/// Classifies a request.
pub fn needs(request: &Request) -> Needs {
    let needs = |pool, is_load_test| Needs { pool, is_load_test, lists_members: false };
    let listing = |pool| Needs { pool, is_load_test: false, lists_members: true };
    match request {
        Request::Events {} | Request::Watch(_) | Request::Answer(_) | Request::PublishFrames {} => {
            needs(Some(READERS), false)
        }
        Request::View(asked) => needs(asked.follow.then_some(READERS), false),
        Request::Owner(asked) => Needs { lists_members: asked.count > Some(SHORT_LIST), ..needs(None, false) },
        Request::Subscribe(asked) => needs(Some(READERS), asked.topic.as_deref() == Some(TOPIC)),
        Request::Load(_) | Request::LoadStep(_) => needs(Some(WAITERS), true),
        Request::Set(asked) => needs(asked.wait.map(|_| WAITERS), false),
        Request::Unset(asked) => needs(asked.wait.map(|_| WAITERS), false),
        Request::WaitHeld(_) | Request::ResetState(_) | Request::Ask(_) => needs(Some(WAITERS), false),
        Request::Leave { .. } => needs(Some(RESERVE), false),
        Request::Examine { .. } => listing(Some(RESERVE)),
        Request::Trace(_) | Request::Views(_) => listing(Some(WAITERS)),
        Request::Members {} | Request::Status {} => listing(None),
        Request::Keyring {} | Request::UseKey { .. } | Request::RemoveKey { .. } | Request::ReloadKeys {} => {
            listing(None)
        }
        Request::Zones {}
        | Request::Info {}
        | Request::Stat { .. }
        | Request::Publish(_)
        | Request::Join { .. }
        | Request::Remove { .. }
        | Request::RemoveZone { .. }
        | Request::RemoveMissing {}
        | Request::ForceVotersGone {}
        | Request::MayHoldFence { .. }
        | Request::Tags { .. }
        | Request::Reload {}
        | Request::SetAttributes(_)
        | Request::Reply(_)
        | Request::Decline { .. }
        | Request::Get(_)
        | Request::Contains(_)
        | Request::Keys(_)
        | Request::Agg(_)
        | Request::Estimate(_)
        | Request::Contribute(_)
        | Request::Withdraw(_)
        | Request::Conflicts {} => needs(None, false),
    }
}

/// Whether a request binds attributes to its connection.
pub const fn binds(request: &Request) -> bool {
    matches!(request, Request::Set(Set { bound: true, .. }) | Request::SetAttributes(SetAttributes { bound: true, .. }))
}

/// Admits a request. A long one takes a slot in its pool until the request has been answered, and one that binds
/// attributes until the connection ends.
///
/// # Errors
/// If too many requests of this kind run already.
pub fn admit(slot: &Slot, request: &Request) -> Result<(), Failure> {
    let Needs { pool, is_load_test, .. } = needs(request);
    if binds(request) || pool == Some(READERS) {
        // A stream that was closed just before this request may still have its slot, its prefix or its topic.
        slot.wait_for_the_gone(READERS);
    }
    if binds(request) && !slot.keep_until_closed(READERS) {
        return Err(not_admitted(slot, READERS));
    }
    let Some(pool) = pool else { return Ok(()) };
    if pool == RESERVE {
        // These requests are never refused. They end by themselves, and a displaced connection still gets its answer.
        slot.keep(RESERVE);
        return Ok(());
    }
    if slot.keep(pool) {
        return Ok(());
    }
    slot.wait_for_the_gone(pool);
    if slot.keep(pool) || is_load_test && slot.keep(RESERVE) {
        return Ok(());
    }
    Err(not_admitted(slot, pool))
}

fn not_admitted(slot: &Slot, pool: Pool) -> Failure {
    if slot.is_displaced() {
        return displaced();
    }
    Failure::new(Code::Failed, format_args!("{} {} already, which is the limit", pool.max, pool.name))
        .advise("end some of them, or try again later; `ss -xp` shows the processes that are connected")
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

/// Turns the error of a subscription or a watch into an error message. If a limit is the cause, also logs it.
pub fn over_limit(log: &Log, error: CommandError) -> Failure {
    let no = refused(error);
    if no.code == Code::Failed {
        log_refusal(log, &no);
    }
    no
}
