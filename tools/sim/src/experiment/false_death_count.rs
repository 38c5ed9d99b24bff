//! An observer that counts how often a running process is declared dead.

use std::collections::BTreeSet;

use bruit::{BootId, Event, Instant, Node};

use crate::{HostId, Observer};

/// Counts how often a running process is declared dead. For this it keeps a list of the running processes.
#[derive(Debug, Default)]
pub(super) struct FalseDeathCount {
    running: BTreeSet<BootId>,
    /// The running process on each host, by host index.
    by_host: Vec<Option<BootId>>,
    /// The number of times that a node declared a running process dead, or believed such a claim.
    pub false_deaths: u64,
}

impl FalseDeathCount {}

impl Observer for FalseDeathCount {
    fn started(&mut self, _: Instant, host: HostId, node: &Node) {
        self.by_host.resize(self.by_host.len().max(host.index() + 1), None);
        self.by_host[host.index()] = Some(node.me().boot);
        self.running.insert(node.me().boot);
    }

    fn crashed(&mut self, _: Instant, host: HostId, _: &Node) {
        if let Some(boot) = self.by_host[host.index()].take() {
            self.running.remove(&boot);
        }
    }

    fn event(&mut self, _: Instant, _: HostId, event: &Event) {
        if let Event::Failed(member) = event {
            self.false_deaths += u64::from(self.running.contains(&member.boot));
        }
    }
}
