//! Starts a simulated cluster, writes keys, and reads which keys each member holds.

use std::collections::BTreeMap;

use bruit::internals::wire::Section;
use bruit::{Class, Config, Event, Instant, Limits, NodeId, Refusal, StateRef, Write};
use bruit_sim::{HostId, Observer, Passing, Spec, World};

use crate::common::clusters::{busy, formed, short_link};
use crate::common::params::params_with;

/// Records which keys change, which members die, and how much is sent.
#[derive(Default)]
pub struct Watch {
    pub changed: Vec<(Instant, HostId, StateRef)>,
    pub datagrams: u64,
    pub bytes: u64,
    pub pages: u64,
    /// The owner of each page.
    pub paged: Vec<NodeId>,
    pub sums: u64,
    pub deaths: u64,
}

impl Observer for Watch {
    fn sent(&mut self, passing: &Passing<'_>) {
        self.datagrams += 1;
        self.bytes += passing.bytes.len() as u64;
        for section in passing.sections().into_iter().flatten() {
            match section {
                Section::StatePage(page) => {
                    self.pages += 1;
                    self.paged.push(page.head().owner);
                }
                Section::StateSums(_) => self.sums += 1,
                _ => {}
            }
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        match event {
            Event::Changed(changed) => self.changed.push((at, host, *changed)),
            Event::Failed(_) => self.deaths += 1,
            _ => {}
        }
    }
}

pub type Cluster = World<Watch>;

/// Returns a running cluster of `nodes` members. The one-way latency is 100 µs.
pub fn replicas(seed: u64, nodes: u32, config: &Config, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let names: Vec<String> = (0..nodes).map(|n| format!("n{n}")).collect();
    named_replicas(seed, &names, config, loss_permille)
}

/// Returns a running cluster of members with these names. The one-way latency is 100 µs.
pub fn named_replicas(seed: u64, names: &[String], config: &Config, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let nodes = names.len() as u32;
    let params = params_with(config, &Limits::for_members(nodes + 8));
    let specs: Vec<Spec> = names.iter().map(|name| Spec::new(name, params.clone())).collect();
    formed(seed, busy(nodes + 8), short_link(loss_permille), &specs)
}

/// Returns a write for an ephemeral key, which is valid only while its owner is up.
pub fn own<'a>(key: &'a str, value: &'a str) -> Write<'a> {
    let value = Some(value.as_bytes());
    Write { key: key.as_bytes(), value, class: Class::Normal, durable: false, ttl: None }
}

/// Returns a write for a durable key, which remains after its owner has failed or left.
pub fn durable<'a>(key: &'a str, value: &'a str) -> Write<'a> {
    Write { durable: true, ..own(key, value) }
}

/// Returns a write that removes a key.
pub fn removed(key: &str) -> Write<'_> {
    Write { value: None, ..own(key, "") }
}

pub fn write(world: &mut Cluster, host: HostId, write: Write<'_>) -> Result<(), Refusal> {
    world.write(host, write)
}

/// Returns all keys that a node holds with their values, by owner and key.
pub fn held(world: &Cluster, host: HostId) -> BTreeMap<(NodeId, String), String> {
    let (node, now) = (world.node(host).expect("it runs"), Instant::ZERO + world.clock(host));
    let mut all = BTreeMap::new();
    let mut slot = 0;
    while let Some((at, view)) = node.next_state_from(now, slot) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        // A writer can have several contributions to a shared key, in different logs.
        let write =
            if view.shared { format!(" {} {} {}", view.life, view.version, text(view.value)) } else { String::new() };
        let before = all.insert((view.owner, text(view.key) + &write), text(view.value));
        assert!(view.shared || before.is_none(), "one value for a key: {before:?}");
        slot = at + 1;
    }
    all
}

pub fn value_at(world: &Cluster, host: HostId, owner: HostId, key: &str) -> Option<String> {
    held(world, host).remove(&(world.id(owner), key.to_owned()))
}

/// Returns whether all these hosts hold the same keys and values, and have the same fingerprint.
pub fn converged(world: &Cluster, hosts: &[HostId]) -> bool {
    let first = held(world, hosts[0]);
    let root = |host: &HostId| world.node(*host).expect("it runs").state_root();
    hosts.iter().all(|host| held(world, *host) == first && root(host) == root(&hosts[0]))
}
