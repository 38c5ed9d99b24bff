//! Offers the metrics of a node to the registry of the program that runs it.

use std::fmt;
use std::sync::{Arc, Weak};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::formats::classic;
use super::history::Monitor;
use super::metrics::{Scrape, encoded};
use crate::running::shared::Shared;

/// The metrics of a node, without those of the process. This is a [`Collector`] for the crate `prometheus-client`, and
/// [`Metrics::text`] serves other registries. It has no metrics once the parts are detached.
///
/// Each collection reads the present values. It waits for the event loop, usually for less than a millisecond.
#[derive(Clone, Debug)]
pub struct Metrics {
    shared: Weak<Shared>,
    monitor: Arc<Monitor>,
}

impl Metrics {
    pub(in crate::running) fn new(shared: &Arc<Shared>, monitor: &Arc<Monitor>) -> Self {
        Self { shared: Arc::downgrade(shared), monitor: Arc::clone(monitor) }
    }

    /// Returns the metrics in the text format 0.0.4 of Prometheus. Append it to the text of another registry.
    #[must_use]
    pub fn text(&self) -> String {
        // Writing into memory does not fail.
        classic(&encoded([Box::new(self.clone())]).unwrap_or_default())
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        match self.shared.upgrade() {
            Some(shared) => Scrape::new(&shared, &self.monitor).encode(encoder),
            None => Ok(()),
        }
    }
}
