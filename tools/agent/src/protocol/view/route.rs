//! The measured figures of the link to one member. They are a part of each document that lists members.

use serde::{Deserialize, Serialize};

/// The way of rumors from the agent to a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Route {
    /// The link to the member. Missing if no stream and no test has used it within the last minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// Milliseconds since a stream has left the member behind. Missing if the agent knows of none within the last minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_behind_ms: Option<u64>,
}

/// The figures of a link.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Link {
    /// The share of packets that were lost within the last minute, from 0 to 1. Null until the member has reported any.
    pub loss: Option<f64>,
    /// Whether that is 5 % or more, and too much for chance.
    pub lossy: bool,
    /// The smoothed round trip in microseconds, with the queues on the way.
    pub rtt_us: Option<u64>,
    /// The bytes of rumors that the agent sends in a second.
    pub sent_bytes_s: u64,
    /// Milliseconds since the link was last congested. Null if it never was.
    pub congested_ms: Option<u64>,
}

impl Route {
    /// Returns the round trip of the link while a stream uses it, since that is the newer one. Otherwise returns `probed`.
    pub fn rtt_us(&self, probed: Option<u64>) -> Option<u64> {
        let of_link = self.link.and_then(|link| link.rtt_us);
        if self.link.is_some_and(|link| link.sent_bytes_s > 0) { of_link.or(probed) } else { probed.or(of_link) }
    }

    /// Returns the loss if the link is lossy.
    pub fn high_loss(&self) -> Option<f64> {
        self.link.filter(|link| link.lossy)?.loss
    }
}
