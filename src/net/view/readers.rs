//! The readers that wait for views: [`Views`] returns them, and [`Watch`] their differences.

use core::fmt;
use core::task::{Context, Poll, Waker, ready};
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::map::Map;
use super::member::ViewMember;
use super::value::ViewValue;
use super::{View, is_control};
use crate::types::Name;

/// Yields the present view of a node, and then each next one. [`Handle::views`](crate::net::Handle::views) returns it.
///
/// A slow reader skips views, and always gets the latest. It delays neither the node nor other readers. The iterator
/// does not keep the node alive, and ends with it.
#[derive(Debug)]
pub struct Views(pub(super) Cursor);

impl Views {
    /// Like `next`, but returns `None` after `timeout` too.
    pub fn next_within(&mut self, timeout: Duration) -> Option<View> {
        self.0.next_within(timeout)
    }

    /// Like `next`, but wakes a task instead of blocking. This works with any async runtime.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<View>> {
        self.0.poll_next(cx)
    }

    /// Whether the node has ended, and its last view has been returned.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.has_ended()
    }
}

impl Iterator for Views {
    type Item = View;

    fn next(&mut self) -> Option<View> {
        self.next_within(Duration::MAX)
    }
}

/// A key that has a new value, or none any more.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct KeyChange {
    /// The member that has the attribute, or `None` for a shared key.
    pub member: Option<Name>,
    /// The key.
    pub key: Vec<u8>,
    /// The new value. `None` if the key was removed or has expired, or if its member is no longer usable.
    pub value: Option<ViewValue>,
}

/// Prints a sentence without a full stop, for example `load of web-1 is "0.5"`.
impl KeyChange {
    /// Returns the key as text, or `None` if it is not UTF-8.
    #[must_use]
    pub fn key_str(&self) -> Option<&str> {
        core::str::from_utf8(&self.key).ok()
    }
}

impl fmt::Display for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.key.escape_ascii())?;
        self.member.iter().try_for_each(|member| write!(f, " of {member}"))?;
        match &self.value {
            Some(value) => write!(f, " is {value:?}"),
            None => f.write_str(" has no value"),
        }
    }
}

/// Yields the present attributes and shared keys with a prefix, and then each change of them.
/// [`Handle::follow`](crate::net::Handle::follow) returns it.
///
/// The changes are the differences between successive [views](View). So a table that applies them equals a view
/// whenever [`Watch::is_at_view`], however slowly they are read. A slow reader skips values that have been replaced.
/// The iterator does not keep the node alive, and ends with it.
///
/// ```no_run
/// # fn keep(node: &bruit::net::Handle) {
/// let mut table = std::collections::HashMap::new();
/// for change in node.follow("shard/") {
///     match change.value {
///         Some(value) => table.insert((change.member, change.key), value),
///         None => table.remove(&(change.member, change.key)),
///     };
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Watch {
    views: Views,
    prefix: Vec<u8>,
    /// The view to which `changes` lead.
    view: Option<View>,
    changes: VecDeque<KeyChange>,
}

impl Watch {
    pub(crate) fn new(mut views: Views, prefix: &[u8]) -> Self {
        let present = views.next_within(Duration::ZERO);
        let mut watch = Self { views, prefix: prefix.to_vec(), view: None, changes: VecDeque::new() };
        present.into_iter().for_each(|view| watch.advance(view));
        watch
    }

    /// Like `next`, but returns `None` after `timeout` too.
    pub fn next_within(&mut self, timeout: Duration) -> Option<KeyChange> {
        let (began, mut left) = (Instant::now(), Some(timeout));
        while self.changes.is_empty() {
            let view = self.views.next_within(left?)?;
            self.advance(view);
            left = timeout.checked_sub(began.elapsed());
        }
        self.changes.pop_front()
    }

    /// Like `next`, but wakes a task instead of blocking. This works with any async runtime.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<KeyChange>> {
        while self.changes.is_empty() {
            let Some(view) = ready!(self.views.poll_next(cx)) else { break };
            self.advance(view);
        }
        Poll::Ready(self.changes.pop_front())
    }

    /// Whether the changes that were returned so far add up to a view. It is `false` until all present values have been
    /// returned, and between the changes of one [`set_attributes`](crate::net::Handle::set_attributes).
    #[must_use]
    pub fn is_at_view(&self) -> bool {
        self.changes.is_empty()
    }

    /// Whether the node has ended, and all changes have been returned.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.changes.is_empty() && self.views.has_ended()
    }

    /// Queues the differences between the last view and the next.
    fn advance(&mut self, next: View) {
        let is_control = is_control(&self.prefix);
        let shared_of = |view: &View| if is_control { view.control.clone() } else { view.shared.clone() };
        let attributes_of = |it: &ViewMember| if is_control { it.shown.control.clone() } else { it.shown.map.clone() };
        let (members, shared) =
            self.view.take().map(|view| (view.roster.by_name.clone(), shared_of(&view))).unwrap_or_default();
        let mut compare = |member: Option<Name>, old: &Map<ViewValue>, new: &Map<ViewValue>| {
            old.diff(new, &self.prefix, &mut |key, _, value| {
                self.changes.push_back(KeyChange { member, key: key.to_vec(), value: value.cloned() });
            });
        };
        compare(None, &shared, &shared_of(&next));
        members.diff(&next.roster.by_name, b"", &mut |_, old, new| {
            let attributes = |member: Option<&ViewMember>| member.map(attributes_of).unwrap_or_default();
            if let Some(name) = old.or(new).and_then(|member| Name::accepted(member.name())) {
                compare(Some(name), &attributes(old), &attributes(new));
            }
        });
        self.view = Some(next);
    }
}

impl Iterator for Watch {
    type Item = KeyChange;

    fn next(&mut self) -> Option<KeyChange> {
        self.next_within(Duration::MAX)
    }
}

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

/// Holds the latest view, and wakes the threads and tasks that wait for the next. The event loop never takes its lock.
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
    fn next_within(&mut self, timeout: Duration) -> Option<View> {
        let Self { published, seen, substitute, .. } = self;
        let waits = |latest: &mut Latest| latest.count == *seen && !latest.has_ended && substitute.is_none();
        let waited = published.new_view.wait_timeout_while(published.lock(), timeout, waits);
        take(&waited.unwrap_or_else(PoisonError::into_inner).0, seen, substitute)
    }

    /// Like [`Cursor::next_within`], but wakes a task instead of waiting.
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<View>> {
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
    fn has_ended(&self) -> bool {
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
