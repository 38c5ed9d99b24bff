//! Sums the counters of all nodes and of the simulated network. They show which parts of the protocol a test has
//! exercised. Nodes that died during the test are included.

use std::collections::BTreeMap;

use bruit::internals::{NOTICE_NAMES, NodeHooks};
use bruit::wire::Kind;
use bruit::{Counters, DropReason, Event, Instant, Node, Notice};
use bruit_sim::{FolderEvent, HostId, Observer, Tally, World};

/// The sum of the counters of all nodes, over one or several runs. Use it as the [`Observer`] of a world: it then adds
/// the counters of each process when the process dies. [`Coverage::finish`] adds those of the processes that still run.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    counters: Counters,
    tally: Tally,
    /// The number of events of each kind, and the counts that a test adds with [`Coverage::count`]. The key is the
    /// group and the name of the count.
    others: BTreeMap<(&'static str, &'static str), u64>,
}

impl Observer for Coverage {
    fn crashed(&mut self, _at: Instant, _host: HostId, node: &Node) {
        if let Some(job) = node.fold_job() {
            self.count("crash_in_fold", job);
        }
        self.add_node(node);
    }

    fn event(&mut self, _at: Instant, _host: HostId, event: &Event) {
        self.count("event", event.name());
    }

    fn folder(&mut self, _at: Instant, _host: HostId, event: FolderEvent) {
        self.count("folder", event.name());
    }

    fn noticed(&mut self, _at: Instant, _host: HostId, notice: &Notice) {
        self.count("notice", notice.name());
        // Only the entries of a checkpoint have no writer.
        if let Notice::WriteDropped { writer: None, .. } = notice {
            self.count("shared", "rival_checkpoint");
        }
    }
}

impl Coverage {
    /// Adds 1 to a count that the test defines itself, such as the number of processes that it has killed.
    pub fn count(&mut self, group: &'static str, name: &'static str) {
        self.count_many(group, name, 1);
    }

    pub(crate) fn count_many(&mut self, group: &'static str, name: &'static str, times: u64) {
        *self.others.entry((group, name)).or_default() += times;
    }

    /// Adds the counters of the nodes that still run, and the counters of the network. Call this once, at the end.
    pub fn finish<O: Observer>(&mut self, world: &World<O>) {
        world.hosts().filter_map(|host| world.node(host)).for_each(|node| self.add_node(node));
        self.tally += world.tally();
    }

    fn add_node(&mut self, node: &Node) {
        self.counters += node.counters();
        *self.others.entry(("shared", "checkpoints_installed")).or_default() += node.folding().checkpoints;
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.counters += &other.counters;
        self.tally += other.tally;
        for (what, n) in &other.others {
            *self.others.entry(*what).or_default() += n;
        }
    }

    /// Returns the counters of all nodes together.
    #[must_use]
    pub const fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns all counts, each with its group (`network`, `counter`, `drop`, `sent`, `event`, `notice`, `folder`, or a group passed to
    /// [`Coverage::count`]) and its name. Each counter and each notice has a row, even if its count is 0.
    #[must_use]
    pub fn rows(&self) -> Vec<(&'static str, &'static str, u64)> {
        let network = self.tally.named().map(|(name, n)| ("network", name, n));
        let counters = self.counters.named().map(|(name, n)| ("counter", name, n));
        let drops = DropReason::ALL.iter().map(|reason| ("drop", reason.name(), self.counters.dropped(*reason)));
        let sent = Kind::ALL.iter().map(|kind| ("sent", kind.name(), self.counters.sent(*kind)));
        let mut others = self.others.clone();
        NOTICE_NAMES.iter().for_each(|name| _ = others.entry(("notice", name)).or_default());
        let others = others.into_iter().map(|((group, name), n)| (group, name, n));
        network.chain(counters).chain(drops).chain(sent).chain(others).collect()
    }

    /// Returns the count with this group and this name, as [`Coverage::rows`] lists them. Returns 0 if there is none.
    #[must_use]
    pub fn of(&self, group: &str, name: &str) -> u64 {
        self.rows().into_iter().find(|(g, n, _)| (*g, *n) == (group, name)).map_or(0, |(.., n)| n)
    }
}
