//! Replaces the parking of threads, and the cell for further seats of a doorbell.
//!
//! Loom's own `unpark` also wakes a thread that waits for a lock or a join, so each thread has a token here.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::time::Duration;

use loom::sync::atomic::AtomicBool;
use loom::sync::{Condvar, Mutex};

#[derive(Clone, Debug, Default)]
pub(crate) struct Thread(Arc<(Mutex<bool>, Condvar)>);

loom::thread_local! {
    static CURRENT: Thread = Thread::default();
}

pub(crate) fn current() -> Thread {
    CURRENT.with(Thread::clone)
}

/// Parks without a timeout, so that a lost wake-up is a deadlock.
pub(crate) fn park_timeout(_: Duration) {
    let (token, changed) = &*current().0;
    let mut has_token = token.lock().unwrap();
    while !std::mem::take(&mut *has_token) {
        has_token = changed.wait(has_token).unwrap();
    }
}

impl Thread {
    pub(crate) fn unpark(&self) {
        *self.0.0.lock().unwrap() = true;
        self.0.1.notify_one();
    }
}

/// A `OnceLock` that promises no more than acquire and release.
#[derive(Debug, Default)]
pub(crate) struct OnceLock<T> {
    value: std::sync::OnceLock<T>,
    is_set: AtomicBool,
    setting: Mutex<()>,
}

impl<T> OnceLock<T> {
    pub(crate) fn get(&self) -> Option<&T> {
        self.is_set.load(Acquire).then(|| self.value.get()).flatten()
    }

    pub(crate) fn get_or_init(&self, make: impl FnOnce() -> T) -> &T {
        let _setting = self.setting.lock().unwrap();
        let value = self.value.get_or_init(make);
        self.is_set.store(true, Release);
        value
    }
}
