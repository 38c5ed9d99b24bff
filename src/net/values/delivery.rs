//! The rumors, and the reports about rumors, as the program gets them.

use core::time::Duration;

use crate::types::{Class, NodeId, RumorId, Topic, debug_with_excerpt};

/// A rumor with its payload. The reader owns this copy.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rumor {
    /// The id by which the whole cluster knows the rumor.
    pub id: RumorId,
    /// The topic on which the rumor was published.
    pub topic: Topic,
    /// The class with which the rumor was published. It decides how urgently the rumor spreads.
    pub class: Class,
    /// The age of the rumor when it arrived, or when it was delivered again. The rumor may be older than this, because
    /// the time that it spent on the network is known only in part. Zero means that the age is not known.
    pub age: Duration,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin.
    pub hops: u8,
    /// The payload.
    pub payload: Vec<u8>,
}

debug_with_excerpt! { Rumor, "Rumor" { id, topic, class, age, hops; payload } }

/// A rumor, or a report that rumors were lost or that all requested ones were delivered again. The reader gets those of
/// one [event loop](crate::net::Loops) in the order in which they occur.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Delivery {
    /// A rumor.
    Rumor(Rumor),
    /// Rumors of one origin that will never arrive, because no member has them any more.
    Lost {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the first lost rumor.
        from: u64,
        /// The sequence of the last lost rumor.
        to: u64,
    },
    /// Deliveries were lost at this point because they were not read in time. [`Handle::reread`](crate::net::Handle::reread)
    /// delivers those that are still retained.
    Resync {
        /// The number of lost deliveries.
        lost: u64,
    },
    /// Everything that [`Handle::reread`](crate::net::Handle::reread) asked for has been delivered.
    Reread {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the last retained rumor; 0 when none was retained.
        to: u64,
    },
}
