//! Reads the rumors that a node holds.

use crate::events::RumorRef;
use crate::node::Node;
use crate::rumors::{Interest, LinkStats, Order};
use crate::types::{Instant, NodeId, Phase, Refusal, RumorId, Span, Topic};

impl Node {
    /// Returns the id of the last rumor that this node has published.
    #[doc(hidden)]
    #[must_use]
    pub const fn published(&self) -> Option<RumorId> {
        self.rumors.published
    }

    /// Returns the number of this node's rumors that most members have not confirmed yet.
    #[cfg(feature = "net")]
    pub(crate) fn unconfirmed_rumors(&self) -> u32 {
        self.rumors.flow.own.unconfirmed().rumors.try_into().unwrap_or(u32::MAX)
    }

    /// Returns the links on which this node has measured anything within the last minute: those to the members that get
    /// streams of rumors from it.
    pub fn links(&self, now: Instant) -> impl Iterator<Item = LinkStats> {
        let links = &self.rumors.flow.links;
        let up = links.ids().filter(|id| links.is_up(&self.members, *id));
        up.filter_map(move |id| links.get(id).stats(now, &self.members))
            .filter(|it| it.sent > 0 || it.bytes_per_second > 0)
    }

    /// Returns up to eight members that streams have [left behind](crate::Notice::LeftBehind) within the last minute, each with
    /// the time since then. This node knows of itself, and of those that get a stream through it.
    pub fn left_behind(&self, now: Instant) -> impl Iterator<Item = (NodeId, Span)> {
        self.rumors.flow.findings.left_behind(now)
    }

    /// Sends a member one poll, which measures the link to it.
    #[cfg(feature = "net")]
    pub(crate) fn sound_link(&mut self, now: Instant, member: NodeId) {
        self.set_now(now);
        if let Some(slot) = self.members.table.find(member) {
            self.rumors.flow.sound(&mut self.cx, &self.members, slot);
        }
    }

    /// Changes who wants the rumors of a topic, or of all topics with `None`.
    pub(crate) fn change_interest(
        &mut self,
        topic: Option<Topic>,
        change: impl FnOnce(&mut Interest),
    ) -> Result<(), Refusal> {
        let max = self.cx.params.limits.topics;
        if self.rumors.subscriptions.change(topic, change) { Ok(()) } else { Err(Refusal::TooManyTopics { max }) }
    }

    /// Lets the other members learn of the last rumor of this node, which has begun to leave. `queued` further rumors wait
    /// outside of the node. Only the first call counts.
    #[cfg(feature = "net")]
    pub(crate) fn show_last_rumor(&mut self, queued: u32) {
        if !self.rumors.confirmed.is_in_farewell {
            crate::rumors::publish::handover::show_last_in_farewell(
                &mut self.cx,
                &self.members,
                &mut self.rumors,
                queued,
            );
        }
    }

    /// Returns the order in which this node delivers the rumors of a topic, or `None` if it has not subscribed to it.
    #[doc(hidden)]
    #[must_use]
    pub fn order_of(&self, topic: Topic) -> Option<Order> {
        self.rumors.subscriptions.interest(topic).own
    }

    /// Whether every rumor published from now on will reach this node or be reported as lost. This holds once the node
    /// has joined, has learned which rumors were published before, and two gossip intervals have passed: other members
    /// know the moment of its join no more exactly.
    #[doc(hidden)]
    #[must_use]
    pub fn hears_rumors(&self) -> bool {
        self.knows_where_rumors_begin() && self.rumors.join_is_blurred_until <= self.cx.now()
    }

    /// Whether this node has joined, and requests all later rumors that it misses.
    pub(crate) fn knows_where_rumors_begin(&self) -> bool {
        self.cx.phase() == Phase::Joined && !self.rumors.starting
    }

    /// Returns the fingerprint of the rumors. It is equal at two nodes that have received the same rumors. The rumors
    /// of an origin count in it once no new one has arrived for a while.
    #[doc(hidden)]
    #[must_use]
    pub const fn rumor_root(&self) -> u64 {
        self.rumors.root()
    }

    /// Returns the payload of a rumor, as long as this node retains it.
    #[must_use]
    pub fn rumor(&self, rumor: &RumorRef) -> Option<&[u8]> {
        self.rumors.payload(rumor)
    }

    /// Returns a retained rumor and its payload, whether the rumor was delivered or not. A program that has missed
    /// events can read the rumors again with this method.
    #[doc(hidden)]
    #[must_use]
    pub fn retained(&self, now: Instant, id: RumorId) -> Option<(RumorRef, &[u8])> {
        self.rumors.retained(now, id)
    }
}
