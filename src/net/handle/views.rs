//! The calls that read views, and the short calls for attributes and shared keys.

use core::time::Duration;
use std::collections::BTreeSet;

use super::Handle;
use crate::net::error::CommandError;
use crate::net::view::check_visible;
use crate::net::view::readers::{Views, Watch};
use crate::net::view::value::ViewValue;
use crate::net::view::{DEPARTURE_KEY, View};
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, MergeRule, Refusal};

/// # Views, attributes and shared keys
///
/// Keys and values are bytes or texts. A write returns when this node has stored it, and then
/// spreads to all members. Each view that is read afterwards shows it. A write of a shared key waits a few seconds for a new node to get [ready](Handle::is_ready). Keys that begin with `bruit.` are refused, since bruit uses them for itself.
impl Handle {
    /// Returns the usable members with their tags and attributes, and the shared keys, as one consistent value.
    ///
    /// This copies nothing, and takes no lock. The view shows the program's writes so far, the [events and changes](Handle::next) that it
    /// has read, and the keys that have arrived before its last rumor, question or answer. A thread of its own builds the views,
    /// so the first call after a write, an event or a change may wait a moment, and up to a second if the event loop hangs.
    /// [`Worker::view`](super::Worker::view) never waits.
    #[must_use]
    pub fn view(&self) -> View {
        self.0.viewer.view()
    }

    /// Like [`Handle::view`], but for bruit's own keys. The program's shared keys are missing until it reads a view
    /// itself, so a node does not copy them for the agent's sake.
    #[doc(hidden)]
    #[must_use]
    pub fn own_view(&self) -> View {
        self.0.viewer.own_view()
    }

    /// Returns an iterator over the present view and each next one. A node can have any number of them.
    ///
    /// ```no_run
    /// # fn wait(node: &bruit::net::Handle) {
    /// let view = node.views().find(|view| view.members().len() >= 3);
    /// # }
    /// ```
    #[must_use]
    pub fn views(&self) -> Views {
        self.0.viewer.views(b"")
    }

    /// Returns an iterator over the present attributes and shared keys that begin with `prefix`, and then over their
    /// changes. A node can have any number of them. bruit's own keys appear only if `prefix` begins with `bruit.`.
    #[must_use]
    pub fn follow(&self, prefix: impl AsRef<[u8]>) -> Watch {
        Watch::new(self.0.viewer.views(prefix.as_ref()), prefix.as_ref())
    }

    /// Sets an attribute: a key that only this node writes, and that disappears with it.
    ///
    /// Before the node has joined, only its own views show the attribute. It is written at the join, or as soon as the
    /// store has room after that. [`Handle::write`] writes attributes that are durable or expire.
    ///
    /// # Errors
    /// When the key or the value is too long, the store is full, the node has left, or the event loop does not answer.
    pub fn set_attribute(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<(), CommandError> {
        self.change_attribute(key.as_ref(), Some(value.as_ref()))
    }

    /// Returns an attribute of the member with this name, from the present [view](Handle::view).
    #[must_use]
    pub fn attribute(&self, member: &str, key: impl AsRef<[u8]>) -> Option<ViewValue> {
        self.view().member(member)?.attribute(key).cloned()
    }

    /// Removes an attribute of this node, if it has it.
    ///
    /// # Errors
    /// When the key is too long, the node has left, or the event loop does not answer.
    pub fn remove_attribute(&self, key: impl AsRef<[u8]>) -> Result<(), CommandError> {
        self.change_attribute(key.as_ref(), None)
    }

    /// Changes several attributes at once: no view of any member shows a part of the change. `None` removes an
    /// attribute. If a key occurs twice, its last value counts.
    ///
    /// ```no_run
    /// # fn move_on(node: &bruit::net::Handle) -> Result<(), bruit::net::CommandError> {
    /// node.set_attributes([("host", Some("10.0.0.8")), ("port", Some("8080")), ("draining", None)])
    /// # }
    /// ```
    ///
    /// From the first such change on, the node takes two more keys of the store, and sends one more short entry with
    /// each write of an attribute. Calls that read no view, such as [`Handle::values`], see the keys arrive one by one.
    ///
    /// The event loop writes the changes in steps. Other calls about keys wait for the last one.
    ///
    /// # Errors
    /// As [`Handle::set_attribute`]. If one change is refused, none is made.
    pub fn set_attributes<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &self,
        changes: impl IntoIterator<Item = (K, Option<V>)>,
    ) -> Result<(), CommandError> {
        let (given, mut keys): (Vec<_>, _) = (changes.into_iter().collect(), BTreeSet::new());
        let last_first = given.iter().rev().map(|(key, value)| (key.as_ref(), value.as_ref().map(V::as_ref)));
        let mut changes: Vec<_> = last_first.filter(|(key, _)| keys.insert(*key)).collect();
        changes.reverse();
        keys.into_iter().try_for_each(check_visible).map_err(CommandError::Refused)?;
        self.0.viewer.write_attributes(&changes)
    }

    /// Sets a shared key: a key that every member may write, and that outlives its writers.
    ///
    /// The key keeps its [merge rule](crate::MergeRule). A new key gets the rule `Conflict`: if members set it
    /// concurrently, [all read the same](ViewValue) of their values. [`Handle::set_with`] can choose another rule.
    ///
    /// # Errors
    /// When the node is not [ready](Handle::wait_ready) or has left, the key or the value is too long, the store is
    /// full, the key is a counter or a set, or the event loop does not answer.
    pub fn set(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<(), CommandError> {
        self.change_shared(key.as_ref(), SharedOp::Set(value.as_ref()))
    }

    /// Like [`Handle::set`], but chooses the merge rule of a new key, and may give the value a time to live.
    ///
    /// ```no_run
    /// # fn run(node: &bruit::net::Handle) -> Result<(), bruit::net::CommandError> {
    /// node.set_with("leader", "web-1", bruit::MergeRule::Latest, Some(core::time::Duration::from_secs(30)))
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Handle::set`], and when the key has another rule. Only the rules `Conflict` and `Latest` permit a `ttl`;
    /// for counters there is [`Handle::add_with_ttl`].
    pub fn set_with(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        rule: MergeRule,
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        let (key, op) = (key.as_ref(), SharedOp::Set(value.as_ref()));
        check_visible(key).map_err(CommandError::Refused)?;
        let write = SharedWrite { key, op, rule: Some(rule), class: Class::Urgent, wall_ms: 0 };
        self.write_shared_with(&write, ttl.map(Into::into), false)
    }

    /// Returns the value of a shared key, from the present [view](Handle::view). Does not wait for the cluster: until the node is
    /// [ready](Handle::wait_ready), a key may be absent or old.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<ViewValue> {
        self.view().get(key).cloned()
    }

    /// Removes a shared key of any kind, if it exists.
    ///
    /// # Errors
    /// When the node has not [joined](Handle::wait_joined) or has left, or the event loop does not answer.
    pub fn unset(&self, key: impl AsRef<[u8]>) -> Result<(), CommandError> {
        self.change_shared(key.as_ref(), SharedOp::Unset)
    }

    /// Adds to a shared counter, which begins at 0. The amount may be negative.
    ///
    /// # Errors
    /// As [`Handle::set`], and when the key is no counter.
    pub fn add(&self, key: impl AsRef<[u8]>, amount: i64) -> Result<(), CommandError> {
        self.change_shared(key.as_ref(), SharedOp::Add(amount))
    }

    /// Like [`Handle::add`], but the amount expires, and its room returns by itself.
    ///
    /// All that this process has added to the key with a time to live counts until `ttl` after the last such addition. The
    /// amounts of other processes end by their own times. For a count in each window, put the window into the key.
    ///
    /// # Errors
    /// As [`Handle::add`].
    pub fn add_with_ttl(&self, key: impl AsRef<[u8]>, amount: i64, ttl: Duration) -> Result<(), CommandError> {
        let (key, op) = (key.as_ref(), SharedOp::Add(amount));
        check_visible(key).map_err(CommandError::Refused)?;
        let write = SharedWrite { key, op, rule: None, class: Class::Urgent, wall_ms: 0 };
        self.write_shared_with(&write, Some(ttl.into()), false)
    }

    /// Inserts an element into a shared set, which begins empty.
    ///
    /// # Errors
    /// As [`Handle::set`], and when the key is no set.
    pub fn insert(&self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<(), CommandError> {
        self.change_shared(key.as_ref(), SharedOp::Insert(element.as_ref()))
    }

    /// Removes an element from a shared set, if it is there. If another member inserts it concurrently, it stays.
    ///
    /// # Errors
    /// As [`Handle::insert`].
    pub fn discard(&self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<(), CommandError> {
        // A removal would create an empty set.
        let name = key.as_ref().to_vec();
        self.check_ready()?;
        if self.0.state.call(move |turn| turn.node.shared_rule(&name).is_none())? {
            return check_visible(key.as_ref()).map_err(CommandError::Refused);
        }
        self.change_shared(key.as_ref(), SharedOp::Remove(element.as_ref()))
    }

    /// Tells all members that this node will leave. Their views show it as
    /// [leaving](crate::net::ViewMember::is_leaving), so they can stop sending it work. The node goes on as before:
    /// finish the work that it has, and then call [`Handle::shutdown`]. This also works when the store is full.
    ///
    /// # Errors
    /// When the node has left, or the event loop does not answer.
    pub fn announce_departure(&self) -> Result<(), CommandError> {
        self.0.viewer.write_attributes(&[(DEPARTURE_KEY.as_bytes(), Some(b"1"))])
    }

    /// Like [`Handle::announce_departure`], but says that the node leaves at once. Agents report no event for that.
    ///
    /// # Errors
    /// As [`Handle::announce_departure`].
    #[doc(hidden)]
    pub fn announce_immediate_departure(&self) -> Result<(), CommandError> {
        self.0.viewer.write_attributes(&[(DEPARTURE_KEY.as_bytes(), Some(b"0"))])
    }

    fn change_attribute(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), CommandError> {
        check_visible(key).map_err(CommandError::Refused)?;
        self.0.viewer.write_attributes(&[(key, value)])
    }

    fn change_shared(&self, key: &[u8], op: SharedOp<'_>) -> Result<(), CommandError> {
        check_visible(key).map_err(CommandError::Refused)?;
        let write = SharedWrite { key, op, rule: None, class: Class::Urgent, wall_ms: 0 };
        match self.write_shared_with(&write, None, false) {
            Err(CommandError::Refused(Refusal::NoSuchKey)) => Ok(()),
            result => result,
        }
    }
}
