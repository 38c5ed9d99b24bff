//! Holds the latest view, and wakes the threads and tasks that wait for the next. The event loop never takes its lock.

use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use super::snapshot::View;

#[derive(Debug, Default)]
struct Latest {
    view: Option<View>,
    /// The number of views so far.
    count: u64,
    /// The view shows all that the node had done before the request with this number.
    request: u64,
    has_ended: bool,
    /// The tasks that wait, by the numbers of their cursors.
    tasks: BTreeMap<u64, Waker>,
    cursors: u64,
}

/// The latest view of a node.
#[derive(Debug, Default)]
pub(super) struct Published {
    latest: Mutex<Latest>,
    new_view: Condvar,
    answered: Condvar,
}

impl Published {
    fn lock(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn view(&self) -> Option<View> {
        self.lock().view.clone()
    }

    /// Notes that the views are up to date for a request, with a new view if there is one.
    pub(super) fn publish(&self, view: Option<View>, request: u64) {
        let mut latest = self.lock();
        let is_answer = core::mem::replace(&mut latest.request, request) != request;
        if let Some(view) = view {
            latest.count += 1;
            let former = latest.view.replace(view);
            self.wake_readers(latest);
            // Freeing a view can take long, so it is done without the lock.
            drop(former);
        } else {
            drop(latest);
        }
        if is_answer {
            self.answered.notify_all();
        }
    }

    /// Notes that no further view will come.
    pub(super) fn end(&self) {
        let mut latest = self.lock();
        latest.has_ended = true;
        self.wake_readers(latest);
        self.answered.notify_all();
    }

    fn wake_readers(&self, mut latest: MutexGuard<'_, Latest>) {
        let tasks = core::mem::take(&mut latest.tasks);
        drop(latest);
        self.new_view.notify_all();
        tasks.into_values().for_each(Waker::wake);
    }

    /// Waits until the view is up to date for a request, or no further view will come. Returns `false` on timeout.
    pub(super) fn wait_for(&self, request: u64, timeout: Duration) -> bool {
        let waits = |latest: &mut Latest| latest.request < request && !latest.has_ended;
        let waited = self.answered.wait_timeout_while(self.lock(), timeout, waits);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }
}

/// The position of one reader in the sequence of views.
#[derive(Debug)]
pub(super) struct Cursor {
    published: Arc<Published>,
    number: u64,
    /// The value of [`Latest::count`] for the last view that was returned.
    seen: u64,
    /// The view to return first if none has been published by then.
    substitute: Option<View>,
}

impl Cursor {
    pub(super) fn new(published: &Arc<Published>, present: View) -> Self {
        let mut latest = published.lock();
        latest.cursors += 1;
        let substitute = latest.view.is_none().then_some(present);
        Self { published: Arc::clone(published), number: latest.cursors, seen: 0, substitute }
    }

    /// Returns the latest view as soon as it is one that this reader has not seen; `None` after the last one, or on
    /// timeout.
    pub(super) fn next_within(&mut self, timeout: Duration) -> Option<View> {
        let Self { published, seen, substitute, .. } = self;
        let waits = |latest: &mut Latest| latest.count == *seen && !latest.has_ended && substitute.is_none();
        let waited = published.new_view.wait_timeout_while(published.lock(), timeout, waits);
        take(&waited.unwrap_or_else(PoisonError::into_inner).0, seen, substitute)
    }

    /// Like [`Cursor::next_within`], but wakes a task instead of waiting.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<View>> {
        // The waker is cloned and dropped without the lock, since that runs code of the runtime.
        let waker = cx.waker().clone();
        let mut latest = self.published.lock();
        let view = take(&latest, &mut self.seen, &mut self.substitute);
        if view.is_some() || latest.has_ended {
            return Poll::Ready(view);
        }
        let former = latest.tasks.insert(self.number, waker);
        drop(latest);
        drop(former);
        Poll::Pending
    }

    /// Whether the reader has seen the last view that there will be.
    pub(super) fn has_ended(&self) -> bool {
        let latest = self.published.lock();
        latest.has_ended && latest.count == self.seen && self.substitute.is_none()
    }
}

/// Returns the view that a reader has not seen yet, if there is one.
fn take(latest: &Latest, seen: &mut u64, substitute: &mut Option<View>) -> Option<View> {
    let substitute = substitute.take();
    if core::mem::replace(seen, latest.count) == latest.count { substitute } else { latest.view.clone() }
}

impl Drop for Cursor {
    fn drop(&mut self) {
        let waker = self.published.lock().tasks.remove(&self.number);
        drop(waker);
    }
}
