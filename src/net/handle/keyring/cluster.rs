//! The calls with which a program lists and replaces the keys of all members.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use super::error::ClusterKeysError;
use super::held::MemberKeys;
use super::orders::{self, Orders};
use super::own::{KeyringChange, OwnKeys};
use super::report::{self, Heard, KeyReport};
use crate::net::handle::Handle;
use crate::questions::QuestionError;
use crate::seal::{Key, KeyId};
use crate::types::Name;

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
    pub(super) fn new(handle: &Handle, own: &Arc<OwnKeys>) -> Self {
        Self { handle: handle.clone(), own: Arc::clone(own) }
    }

    /// Asks all members which keys they have and use. Waits up to 2 s for those that do not answer.
    ///
    /// # Errors
    /// If the node has ended, or its event loop does not answer.
    pub fn list(&self) -> Result<KeyReport, ClusterKeysError> {
        let heard = match report::ask(&self.handle) {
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
        orders::write_use(&self.handle, id).map_err(ClusterKeysError::Command)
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
        orders::write_remove(&self.handle, id, &keys).map_err(ClusterKeysError::Command)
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
