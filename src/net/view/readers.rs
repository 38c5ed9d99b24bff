//! The readers that wait for views: [`Views`] returns them, and [`Watch`] their differences.

use core::fmt;
use core::task::{Context, Poll, ready};
use core::time::Duration;
use std::collections::VecDeque;

use std::time::Instant;

use super::latest::Cursor;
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

impl KeyChange {
    /// Returns the key as text, or `None` if it is not UTF-8.
    #[must_use]
    pub fn key_str(&self) -> Option<&str> {
        core::str::from_utf8(&self.key).ok()
    }
}

/// Prints a sentence without a full stop, for example `load of web-1 is "0.5"`.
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
        let shared_of =
            |view: &View| if is_control { view.contents.control.clone() } else { view.contents.shared.clone() };
        let attributes_of = |it: &ViewMember| if is_control { it.shown.control.clone() } else { it.shown.map.clone() };
        let (members, shared) =
            self.view.take().map(|view| (view.contents.roster.by_name.clone(), shared_of(&view))).unwrap_or_default();
        let mut compare = |member: Option<Name>, old: &Map<ViewValue>, new: &Map<ViewValue>| {
            old.diff(new, &self.prefix, &mut |key, _, value| {
                self.changes.push_back(KeyChange { member, key: key.to_vec(), value: value.cloned() });
            });
        };
        compare(None, &shared, &shared_of(&next));
        members.diff(&next.contents.roster.by_name, b"", &mut |_, old, new| {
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
