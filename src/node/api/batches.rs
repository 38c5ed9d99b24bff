//! Lets an event loop publish and take whole batches, and slow their publishers down.

use crate::context::deliveries::Missed;
use crate::node::Node;
use crate::rumors::delivery::Delivery;
use crate::types::{Class, Instant, NodeId, Refusal, RumorId, Span};
use crate::wire::{Batch, Contents};

impl Node {
    /// Publishes a batch within the [limits](crate::rumors::publish::batch_max). The node must have joined.
    pub(crate) fn publish_batch(&mut self, now: Instant, class: Class, contents: Contents<'_>) -> Result<(), Refusal> {
        self.set_now(now);
        self.rumors.on_publish_batch(&mut self.cx, &self.members, class, contents)
    }

    /// Whether a further rumor of a class would only wait in the store, because other members have yet to take earlier ones.
    pub(crate) const fn is_full_of(&self, class: Class) -> bool {
        self.rumors.flow.own.is_full(class)
    }

    /// Whether bulk rumors wait on any link that may send them.
    pub(crate) fn has_bulk_to_send(&self) -> bool {
        self.rumors.flow.links.iter().any(|link| link.has_bulk() && link.congestion.is_open())
    }

    /// Returns the number of this node's rumors that the window has let go to the links.
    pub(crate) const fn released_rumors(&self) -> u64 {
        self.rumors.flow.own.released()
    }

    /// Whether [`Node::take_missed`] or [`Node::next_delivery`] has anything.
    pub(crate) fn has_deliveries(&self) -> bool {
        !self.cx.deliveries.is_empty()
    }

    /// Takes the number of deliveries that were lost in front of the next one.
    pub(crate) fn take_missed(&mut self) -> Option<Missed> {
        self.rumors.take_missed(&mut self.cx)
    }

    /// Returns the next delivery, after [`Node::take_missed`] has returned `None`. It stays until [`Node::finish_delivery`].
    pub(crate) fn next_delivery(&self) -> Option<Delivery<'_>> {
        self.rumors.next_delivery(&self.cx)
    }

    /// Whether the node's own subscriptions want any rumor of a batch in the order of publication.
    pub(crate) fn reads_in_order(&self, batch: &Batch<'_>) -> bool {
        self.rumors.subscriptions.audience(batch.contents).in_order.own != 0
    }

    pub(crate) fn finish_delivery(&mut self) {
        self.rumors.finish_delivery(&mut self.cx);
    }

    /// Returns the first retained rumors of an origin from an id on, whether they were delivered or not, and their age.
    pub(crate) fn retained_from(&self, now: Instant, id: RumorId) -> Option<(Batch<'_>, Span)> {
        self.rumors.retained_from(now, id)
    }

    /// Keeps an origin, or all with `None`, from publishing more than its window, until [`Node::release_streams`].
    pub(crate) fn hold_streams(&mut self, origin: Option<(NodeId, u32)>) {
        self.rumors.flow.hold_streams(&self.rumors.origins, origin);
    }

    pub(crate) fn release_streams(&mut self, now: Instant) {
        self.set_now(now);
        self.rumors.flow.release_streams(&self.rumors.origins, &mut self.cx, &self.members);
    }
}
