//! The two threads of a node that takes part in the rotation of keys. One answers, and one follows the orders. They are
//! two because the second may wait for the answers of others. Neither keeps the node alive while it waits.

use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Instant;

use super::error::ClusterKeysError;
use super::orders::{self, Orders};
use super::own::{OwnKeys, locked};
use super::report::{self, Heard};
use crate::net::handle::{Handle, Inner, Questions};
use crate::net::view::readers::Watch;
use crate::questions::QuestionError;
use crate::types::Phase;

/// How often a member looks for adopted keys, and tries again what has failed.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often to look whether the node has joined.
const JOINING_LOOK_EVERY: Duration = Duration::from_millis(100);
/// The longest time for which a node tries to join with one key.
const ATTEMPT_MAX: Duration = Duration::from_secs(60);

/// Starts the threads, unless they run.
pub(super) fn start(handle: &Handle, own: &Arc<OwnKeys>) -> Result<(), ClusterKeysError> {
    let _starting = locked(&own.starting);
    if own.is_following() {
        return Ok(());
    }
    own.forget_removed(handle).map_err(ClusterKeysError::Command)?;
    let (questions, watch) =
        (handle.answer(report::TOPIC).map_err(ClusterKeysError::Question)?, handle.follow(orders::PREFIX));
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
            let answers = report::ask(&handle).ok()?;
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
