//! Replaces the encryption key of a running cluster. Only the ids of keys travel, never the keys.
//!
//! Members say which keys they have when they are asked, and follow the orders to use and to forget a key (`exchange`). A
//! thread applies these orders to the keys of the node (`own`).

mod exchange;
mod own;

use core::fmt;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Instant;

use exchange::{Heard, Orders};

use super::{Handle, Inner, Questions};
use crate::config::Params;
use crate::net::error::CommandError;
use crate::net::view::readers::Watch;
use crate::questions::QuestionError;
use crate::seal::{Key, KeyId, KeyringError, Sealing};
use crate::types::{Name, Phase};
use own::locked;

pub use exchange::{KeyReport, MemberKeys};
pub use own::KeyringChange;
pub(super) use own::OwnKeys;

/// # Encryption keys
impl Handle {
    /// Returns the calls that replace the encryption key of the whole cluster, as `bruit keyring` does.
    ///
    /// **From the first call on, this node takes part**: it tells other members the ids of its keys, and follows their
    /// orders to use or forget one. Until then only [`Handle::set_sealing`] changes its keys, and while it is up, the
    /// others refuse to give such orders. So call this at the start of every member.
    ///
    /// ```no_run
    /// # fn rotate(node: &bruit::net::Handle, new: bruit::seal::Key) -> Result<(), bruit::net::ClusterKeysError> {
    /// let keys = node.keyring()?;
    /// // At every member, when it has got the new key from your store of secrets:
    /// keys.install(new.clone())?;
    /// // At one member:
    /// keys.rotate(new, std::time::Duration::from_secs(60))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the node was started without keys or without questions, or has ended.
    pub fn keyring(&self) -> Result<ClusterKeys, ClusterKeysError> {
        let own = self.0.keys.get().ok_or(ClusterKeysError::NoKeys)?;
        start(self, own)?;
        Ok(ClusterKeys::new(self, own))
    }

    /// Like [`Handle::keyring`], but only if the node takes part already. This is for the agent's control socket.
    #[doc(hidden)]
    #[must_use]
    pub fn followed_keyring(&self) -> Option<ClusterKeys> {
        self.0.keys.get().filter(|own| own.is_following()).map(|own| ClusterKeys::new(self, own))
    }

    /// Returns the keys that the node has now. This is for the agent.
    #[doc(hidden)]
    #[must_use]
    pub fn sealing(&self) -> Option<Sealing> {
        self.0.keys.get()?.sealing()
    }

    /// Notes the keys with which the node is created, if there are any.
    pub(crate) fn note_first_keys(&self, params: &Params) {
        if let Some(sealing) = params.sealing() {
            // Long enough for nodes that start together to found a cluster, even if some hellos are lost.
            let join_patience = params.cold_start_wait * 2 + params.hello_interval * 10;
            self.0.keys.get_or_init(|| Arc::new(OwnKeys::new(sealing, join_patience.into())));
        }
    }
}

/// The first and the longest pause between two questions while members are missing.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));

/// Lists and replaces the encryption keys of a running cluster. [`Handle::keyring`] returns it.
///
/// Only the ids of keys travel. Each member must get a new key in another way, and [install](Self::install) it. An order
/// to use a key stays in force for a day, and a removal for ever. So a member that was down or cut off follows when it is
/// back.
///
/// **Store the keys**: see [`on_change`](Self::on_change). A node with a data folder forgets removed keys at its start.
/// One without a folder tries all its keys, joins, and then follows the orders. One that has only removed keys cannot join.
///
/// This value is cheap to clone, and keeps the node alive as a [`Handle`] does.
#[derive(Clone, Debug)]
pub struct ClusterKeys {
    handle: Handle,
    own: Arc<OwnKeys>,
}

impl ClusterKeys {
    fn new(handle: &Handle, own: &Arc<OwnKeys>) -> Self {
        Self { handle: handle.clone(), own: Arc::clone(own) }
    }

    /// Asks all members which keys they have and use. Waits up to 2 s for those that do not answer.
    ///
    /// # Errors
    /// If the node has ended, or its event loop does not answer.
    pub fn list(&self) -> Result<KeyReport, ClusterKeysError> {
        let heard = match exchange::ask(&self.handle) {
            Ok(answers) => Heard::of(answers),
            Err(QuestionError::NotJoined) => Heard::default(),
            Err(error) => return Err(ClusterKeysError::Question(error)),
        };
        Ok(heard.report(&self.handle, Some(self.own.describe(&self.handle))))
    }

    /// Makes this node accept a further key. It encrypts as before. Store the key first: the node counts it as stored.
    ///
    /// # Errors
    /// If the node has four keys, or another one with this id, or if this key was removed.
    pub fn install(&self, key: Key) -> Result<(), ClusterKeysError> {
        self.own.add(&self.handle, key)
    }

    /// Waits until all members that are up have a key, makes them encrypt with it, and waits until they do. Returns the
    /// last report, which names the members that were not reached.
    ///
    /// # Errors
    /// If no member has the key, or if some lack it or have not answered by the end of `timeout`.
    pub fn use_key(&self, id: KeyId, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        let began = Instant::now();
        self.repeat(began, timeout, |report| self.order_use(id, report))?;
        self.repeat(began, timeout, |report| confirmed(report, |member| member.in_use() == Some(id)))
    }

    /// Makes all members forget a key with which none of them encrypts, and waits until those that are up have.
    ///
    /// # Errors
    /// If no member has the key, if it is in use, or if members have not answered by the end of `timeout`.
    pub fn remove(&self, id: KeyId, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        let began = Instant::now();
        self.repeat(began, timeout, |report| self.order_remove(id, report))?;
        self.repeat(began, timeout, |report| confirmed(report, |member| !member.keys.contains(&id)))
    }

    /// Replaces all keys of the cluster by one: installs it at this node, waits until all other members have installed it
    /// too, makes all use it, and removes every other key. Nothing is interrupted. If this fails, call it again.
    ///
    /// # Errors
    /// As [`install`](Self::install), [`use_key`](Self::use_key) and [`remove`](Self::remove).
    pub fn rotate(&self, key: Key, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        let (began, id) = (Instant::now(), key.id());
        self.install(key)?;
        let mut report = self.use_key(id, timeout)?;
        let all: BTreeSet<KeyId> = report.members.iter().flat_map(|member| member.keys.clone()).collect();
        for old in all.into_iter().filter(|old| *old != id) {
            report = match self.remove(old, timeout.saturating_sub(began.elapsed())) {
                // Another member has been faster with the same rotation.
                Err(ClusterKeysError::NoSuchKey(_)) => self.list()?,
                removed => removed?,
            };
        }
        Ok(report)
    }

    /// Sets the function that is called after the keys of this node have changed, also if they have before this call. It
    /// should store their new order, delete the removed ones, and return whether it has. Otherwise
    /// [reports](MemberKeys::stored) show that this member would start with other keys. It is called once for each change:
    /// to try again after a failure, set it anew.
    ///
    /// It runs on a thread of the node. Questions about keys wait for it, so it must be quick, and must call no method of
    /// this type but [`install`](Self::install). A [`Handle`] in it keeps the node alive until that is stopped.
    pub fn on_change(&self, store: impl FnMut(&KeyringChange) -> bool + Send + 'static) {
        self.own.set_store(Some(Box::new(store)));
    }

    /// The step of [`ClusterKeys::use_key`] that checks a report and gives the order. This is for the agent.
    #[doc(hidden)]
    pub fn order_use(&self, id: KeyId, report: &KeyReport) -> Result<(), ClusterKeysError> {
        check_known(id, report)?;
        none(names(report, |member| !member.keys.contains(&id)), ClusterKeysError::Missing)?;
        none(report.unknown.clone(), ClusterKeysError::Unknown)?;
        exchange::write_use(&self.handle, id).map_err(ClusterKeysError::Command)
    }

    /// The step of [`ClusterKeys::remove`] that checks a report and gives the order. This is for the agent.
    #[doc(hidden)]
    pub fn order_remove(&self, id: KeyId, report: &KeyReport) -> Result<(), ClusterKeysError> {
        check_known(id, report)?;
        let is_ordered = Orders::of(&self.handle.own_view()).first.is_some_and(|(_, first)| first == id);
        if is_ordered || report.members.iter().any(|member| member.in_use() == Some(id)) {
            return Err(ClusterKeysError::InUse(id));
        }
        none(report.unknown.clone(), ClusterKeysError::Unknown)?;
        let keys = report.members.iter().filter_map(|member| member.fingerprints.get(&id)).copied().collect();
        exchange::write_remove(&self.handle, id, &keys).map_err(ClusterKeysError::Command)
    }

    /// Asks the members until `step` succeeds, fails for a lasting reason, or the time is over.
    fn repeat(
        &self,
        began: Instant,
        timeout: Duration,
        step: impl Fn(&KeyReport) -> Result<(), ClusterKeysError>,
    ) -> Result<KeyReport, ClusterKeysError> {
        use ClusterKeysError::{Missing, NotConfirmed, NotReady, Unknown};
        let mut pause = PAUSES.0;
        loop {
            // Checked first: the report of a node that has only just become ready may lack members.
            let is_ready = self.handle.is_ready();
            let report = self.list()?;
            let (result, left) =
                (if is_ready { step(&report) } else { Err(NotReady) }, timeout.saturating_sub(began.elapsed()));
            if left.is_zero() || !matches!(result, Err(NotReady | Missing(_) | Unknown(_) | NotConfirmed(_))) {
                return result.map(|()| report);
            }
            if self.handle.wait_stopped(pause.min(left)) {
                return Err(ClusterKeysError::Question(QuestionError::Stopped));
            }
            pause = (2 * pause).min(PAUSES.1);
        }
    }
}

/// Fails unless a member has a key, or has stored it.
fn check_known(id: KeyId, report: &KeyReport) -> Result<(), ClusterKeysError> {
    let is_known = report.members.iter().any(|member| member.keys.contains(&id) || member.stored.contains(&id));
    if is_known { Ok(()) } else { Err(ClusterKeysError::NoSuchKey(id)) }
}

fn names(report: &KeyReport, is_chosen: impl Fn(&MemberKeys) -> bool) -> Vec<Name> {
    report.members.iter().filter(|member| is_chosen(member)).map(|member| member.name).collect()
}

/// Fails unless `names` is empty.
fn none(names: Vec<Name>, error: fn(Vec<Name>) -> ClusterKeysError) -> Result<(), ClusterKeysError> {
    if names.is_empty() { Ok(()) } else { Err(error(names)) }
}

/// Fails unless all members that are up have followed an order.
fn confirmed(report: &KeyReport, has_followed: impl Fn(&MemberKeys) -> bool) -> Result<(), ClusterKeysError> {
    let behind = [names(report, |member| !has_followed(member)), report.unknown.clone()].concat();
    none(behind, ClusterKeysError::NotConfirmed)
}

/// The reason why a call of [`ClusterKeys`] has failed. Each call may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterKeysError {
    /// The node was started without keys.
    NoKeys,
    /// The node is not [ready](crate::net::Handle::is_ready), so it may not know all members.
    NotReady,
    /// No member has a key with this id.
    NoSuchKey(KeyId),
    /// These members lack the key that all shall use.
    Missing(Vec<Name>),
    /// These members do not say which keys they have.
    Unknown(Vec<Name>),
    /// The key to remove is in use, or is the one that all members were told to use.
    InUse(KeyId),
    /// The order was given, but these members have not confirmed it in time. They follow when it reaches them.
    NotConfirmed(Vec<Name>),
    /// This key was removed from the cluster, which is final.
    Removed(KeyId),
    /// The key does not fit to those that the node has.
    Keyring(KeyringError),
    /// The members could not be asked.
    Question(QuestionError),
    /// The node has refused a command, or has not answered it.
    Command(CommandError),
}

impl fmt::Display for ClusterKeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listed = |names: &[Name]| names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::NoKeys => f.write_str("the node was started without keys; give it some with `Params::with_sealing`"),
            Self::NotReady => f.write_str("the node is not ready, and may not know all members; try again when it is"),
            Self::NoSuchKey(id) => write!(f, "no member has a key with the id {id}; `list` shows the ids"),
            Self::Missing(names) => write!(f, "the key is missing at {}; install it there", listed(names)),
            Self::Unknown(names) => write!(
                f,
                "no answer about keys from {}; a program must call `Handle::keyring`, and an agent needs a key file",
                listed(names)
            ),
            Self::InUse(id) => write!(f, "the key {id} is in use; make all members use another one first"),
            Self::NotConfirmed(names) => {
                write!(f, "the change is not confirmed by {}; members follow when it reaches them", listed(names))
            }
            Self::Removed(id) => write!(f, "the key {id} was removed from the cluster for good; make another key"),
            Self::Keyring(error) => error.fmt(f),
            Self::Question(error) => error.fmt(f),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for ClusterKeysError {}

/// How often a member looks for adopted keys, and tries again what has failed.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often to look whether the node has joined.
const JOINING_LOOK_EVERY: Duration = Duration::from_millis(100);
/// The longest time for which a node tries to join with one key.
const ATTEMPT_MAX: Duration = Duration::from_secs(60);

/// Starts the two threads of a node that takes part in the rotation of keys, unless they run.
///
/// One answers, and one follows the orders. They are two because the second may wait for the answers of others. Neither
/// keeps the node alive while it waits.
fn start(handle: &Handle, own: &Arc<OwnKeys>) -> Result<(), ClusterKeysError> {
    let _starting = locked(&own.starting);
    if own.is_following() {
        return Ok(());
    }
    own.forget_removed(handle).map_err(ClusterKeysError::Command)?;
    let (questions, watch) =
        (handle.answer(exchange::TOPIC).map_err(ClusterKeysError::Question)?, handle.follow(exchange::PREFIX));
    let follower = Follower { node: Arc::downgrade(&handle.0), own: Arc::clone(own) };
    let thread = || thread::Builder::new().name("bruit-keyring".to_owned());
    let started = thread().spawn(move || {
        thread::scope(|scope| {
            // Without the second thread, the topic has no reader, and the others count this member as unknown.
            drop(thread().spawn_scoped(scope, || follower.answer(questions)));
            follower.follow(watch);
        });
    });
    started.map_err(|_| ClusterKeysError::Question(QuestionError::NoThread))?;
    own.begin_following();
    Ok(())
}

struct Follower {
    node: Weak<Inner>,
    own: Arc<OwnKeys>,
}

impl Follower {
    fn handle(&self) -> Option<Handle> {
        self.node.upgrade().map(Handle::guest)
    }

    fn answer(&self, questions: Questions) {
        for asked in questions {
            let Some(handle) = self.handle() else { return };
            // This fails only if the node has ended.
            let _ = asked.reply(self.own.describe(&handle).encode());
        }
    }

    fn follow(&self, mut watch: Watch) {
        let waker = Waker::from(Arc::clone(&self.own));
        let (mut has_chosen, mut attempt_ends) = (false, None);
        while !watch.has_ended() {
            while let Poll::Ready(Some(_)) = watch.poll_next(&mut Context::from_waker(&waker)) {}
            let Some(phase) = self.handle().map(|handle| handle.phase()) else { break };
            if phase == Phase::Joined {
                has_chosen = has_chosen || self.choose().is_some();
                attempt_ends = None;
                self.apply_orders();
            } else if phase == Phase::Joining {
                has_chosen = false;
                attempt_ends = self.keep_joining(attempt_ends);
            }
            self.own.wait(if phase == Phase::Joining { JOINING_LOOK_EVERY } else { LOOK_EVERY });
        }
        // The program's function may hold a handle, which would never be freed.
        self.own.set_store(None);
    }

    /// Tries the next key if the attempt with the present one has ended. Returns when the attempt ends that runs now.
    fn keep_joining(&self, ends: Option<Instant>) -> Option<Instant> {
        let attempts = match ends {
            Some(ends) if Instant::now() < ends => return Some(ends),
            Some(_) => self.own.try_next(&self.handle()?),
            None => 0,
        };
        Some(Instant::now() + (self.own.join_patience * (1 << attempts.min(4))).min(ATTEMPT_MAX))
    }

    /// Chooses a key that all members have, after a join. Returns `None` if they could not be asked.
    fn choose(&self) -> Option<()> {
        let handle = self.handle()?;
        if self.own.has_choice(&Orders::of(&handle.own_view())) {
            let answers = exchange::ask(&handle).ok()?;
            drop(handle);
            let heard = Heard::of(answers);
            self.own.choose(&heard.report(&self.handle()?, None).members, heard.has_gaps());
        }
        Some(())
    }

    fn apply_orders(&self) {
        let Some(handle) = self.handle() else { return };
        // If the event loop is too busy, the next look tries again.
        let _ = self.own.follow(&handle, Orders::of(&handle.own_view()));
    }
}
