//! Reads views, and reads and writes attributes and shared keys.

use std::time::Duration;

use bruit::internals::net::PendingWrite;
use bruit::net::{CommandError, Handle, View, ViewValue};
use bruit::{MergeRule, SharedOp};

use crate::Node;
use crate::views::{Views, Watch};

/// # Views, attributes and shared keys
///
/// A write returns when this node has stored it, and each later read shows it; see [`Handle::view`]. The writes
/// through one clone are made in the order of their calls, also if a future is dropped before its end.
impl Node {
    /// Returns the usable members with their tags and attributes, and the shared keys; see [`Handle::view`].
    #[must_use]
    pub fn view(&self) -> View {
        self.handle.view()
    }

    /// Returns a stream of the present view and each next one. A node can have any number of them.
    #[must_use]
    pub fn views(&self) -> Views {
        Views(self.handle.views())
    }

    /// Returns a stream of the present attributes and shared keys that begin with `prefix`, and then of their changes.
    /// A node can have any number of them.
    #[must_use]
    pub fn follow(&self, prefix: impl AsRef<[u8]>) -> Watch {
        Watch(self.handle.follow(prefix))
    }

    /// Sets an attribute: a key that only this node writes, and that disappears with it. Works before the join too.
    ///
    /// # Errors
    /// As [`Handle::set_attribute`].
    pub async fn set_attribute(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<(), CommandError> {
        let (key, value) = (key.as_ref().to_vec(), value.as_ref().to_vec());
        self.call_in_order(move |node| node.set_attribute(key, value)).await
    }

    /// Returns an attribute of the member with this name, from the present view.
    #[must_use]
    pub fn attribute(&self, member: &str, key: impl AsRef<[u8]>) -> Option<ViewValue> {
        self.handle.attribute(member, key)
    }

    /// Removes an attribute of this node, if it has it.
    ///
    /// # Errors
    /// As [`Handle::remove_attribute`].
    pub async fn remove_attribute(&self, key: impl AsRef<[u8]>) -> Result<(), CommandError> {
        let key = key.as_ref().to_vec();
        self.call_in_order(move |node| node.remove_attribute(key)).await
    }

    /// Changes several attributes at once: no view of any member shows a part of the change. `None` removes one.
    ///
    /// # Errors
    /// As [`Handle::set_attributes`].
    pub async fn set_attributes<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        &self,
        changes: impl IntoIterator<Item = (K, Option<V>)>,
    ) -> Result<(), CommandError> {
        let own = |(key, value): (K, Option<V>)| (key.as_ref().to_vec(), value.map(|value| value.as_ref().to_vec()));
        let changes: Vec<_> = changes.into_iter().map(own).collect();
        self.call_in_order(move |node| node.set_attributes(changes)).await
    }

    /// Sets a shared key: a key that every member may write, and that outlives its writers.
    ///
    /// # Errors
    /// As [`Handle::set`].
    pub async fn set(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<(), CommandError> {
        if let Some(write) = self.begin_write(key.as_ref(), SharedOp::Set(value.as_ref())) {
            return self.writes.finish(write).await;
        }
        let (key, value) = (key.as_ref().to_vec(), value.as_ref().to_vec());
        self.call_in_order(move |node| node.set(key, value)).await
    }

    /// Like [`Node::set`], but chooses the merge rule of a new key, and may give the value a time to live.
    ///
    /// # Errors
    /// As [`Handle::set_with`].
    pub async fn set_with(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        rule: MergeRule,
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        let (key, value) = (key.as_ref().to_vec(), value.as_ref().to_vec());
        self.call_in_order(move |node| node.set_with(key, value, rule, ttl)).await
    }

    /// Returns the value of a shared key, from the present view.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<ViewValue> {
        self.handle.get(key)
    }

    /// Removes a shared key of any kind, if it exists.
    ///
    /// # Errors
    /// As [`Handle::unset`].
    pub async fn unset(&self, key: impl AsRef<[u8]>) -> Result<(), CommandError> {
        if let Some(write) = self.begin_write(key.as_ref(), SharedOp::Unset) {
            return self.writes.finish(write).await;
        }
        let key = key.as_ref().to_vec();
        self.call_in_order(move |node| node.unset(key)).await
    }

    /// Adds to a shared counter, which begins at 0.
    ///
    /// # Errors
    /// As [`Handle::add`].
    pub async fn add(&self, key: impl AsRef<[u8]>, amount: i64) -> Result<(), CommandError> {
        if let Some(write) = self.begin_write(key.as_ref(), SharedOp::Add(amount)) {
            return self.writes.finish(write).await;
        }
        let key = key.as_ref().to_vec();
        self.call_in_order(move |node| node.add(key, amount)).await
    }

    /// Like [`Node::add`], but the amount expires.
    ///
    /// # Errors
    /// As [`Handle::add_with_ttl`].
    pub async fn add_with_ttl(&self, key: impl AsRef<[u8]>, amount: i64, ttl: Duration) -> Result<(), CommandError> {
        let key = key.as_ref().to_vec();
        self.call_in_order(move |node| node.add_with_ttl(key, amount, ttl)).await
    }

    /// Inserts an element into a shared set, which begins empty.
    ///
    /// # Errors
    /// As [`Handle::insert`].
    pub async fn insert(&self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<(), CommandError> {
        if let Some(write) = self.begin_write(key.as_ref(), SharedOp::Insert(element.as_ref())) {
            return self.writes.finish(write).await;
        }
        let (key, element) = (key.as_ref().to_vec(), element.as_ref().to_vec());
        self.call_in_order(move |node| node.insert(key, element)).await
    }

    /// Removes an element from a shared set, if it is there.
    ///
    /// # Errors
    /// As [`Handle::discard`].
    pub async fn discard(&self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<(), CommandError> {
        let (key, element) = (key.as_ref().to_vec(), element.as_ref().to_vec());
        self.call_in_order(move |node| node.discard(key, element)).await
    }

    /// Tells all members that this node will leave, so that they stop sending it work. Call [`Node::shutdown`] later.
    ///
    /// # Errors
    /// As [`Handle::announce_departure`].
    pub async fn announce_departure(&self) -> Result<(), CommandError> {
        self.call_in_order(Handle::announce_departure).await
    }

    /// Queues a write for the event loop, unless it would have to wait, or would overtake an earlier one.
    fn begin_write(&self, key: &[u8], op: SharedOp<'_>) -> Option<PendingWrite> {
        if self.writes.is_idle() { self.handle.begin_write(key, op) } else { None }
    }
}
