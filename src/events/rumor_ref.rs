//! The description of a rumor that has arrived, without its payload.

use crate::types::{Class, RumorId, Span, Topic};

/// A rumor that has arrived. [`Node::rumor`](crate::Node::rumor) returns its payload for as long as it is retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct RumorRef {
    /// The id of the rumor.
    pub id: RumorId,
    /// The topic of the rumor.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The estimated time from the publication to the delivery, or to the call of
    /// [`Node::retained`](crate::Node::retained). It is the time spent in each node on the path, plus half a round trip
    /// for each hop. A hop counts as zero while its receiver has not measured the round-trip time.
    pub age: Span,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin. Numbers above 255 are given as 255.
    pub hops: u8,
    /// The length of the payload in bytes.
    pub len: u16,
    /// The index of the rumor in the store of the node that returned this description.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) index: u32,
}
