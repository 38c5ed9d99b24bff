//! Replaces `traces.rs` if the feature `tracing` is off.

use crate::events::{Event, Notice};
use crate::net::system::counters::IoCounters;
use crate::node::Node;
use crate::types::{Instant, Name};

/// Reports nothing.
#[derive(Debug)]
pub(crate) struct Traces;

impl Traces {
    pub(crate) const fn new(_node: Name) -> Self {
        Self
    }

    pub(crate) const fn report_event(&self, _now: Instant, _event: &Event) {}

    pub(crate) const fn report_notice(&self, _now: Instant, _notice: &Notice) {}

    pub(crate) const fn report_unsent(&self, _rumors: u32) {}

    pub(crate) const fn report_sums(&self, _now: Instant, _node: &Node, _io: &IoCounters) {}
}
