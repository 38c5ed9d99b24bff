//! Checks that no key changes in silence. For each node that watches all keys, it keeps a *mirror* as a program would: it
//! reads a key only when an event says that it has a new value.
//! Once the cluster is quiet, the mirror must equal the node's keys.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::NodeHooks;
use bruit::{Event, Instant, Node, NodeId, Phase};
use bruit_sim::inserted::Inserted;
use bruit_sim::{HostId, Observer, World};

use super::oracle::Value;

/// A key with its owner, unless it is shared.
type Name = (Option<NodeId>, Vec<u8>);

/// The mirror of each process that watches all keys.
#[derive(Debug, Default)]
pub(super) struct Mirrors(BTreeMap<HostId, Mirror>);

#[derive(Debug)]
struct Mirror {
    values: BTreeMap<Name, Value>,
    /// The keys that events have named in this step, and whether the last one has called the key removed.
    named: BTreeMap<Name, bool>,
}

impl Mirrors {
    /// Makes the next step of a host read all keys.
    pub fn forget(&mut self, host: HostId) {
        self.0.remove(&host);
    }

    pub fn event(&mut self, host: HostId, event: &Event) {
        if let (Event::Changed(changed), Some(mirror)) = (event, self.0.get_mut(&host)) {
            mirror
                .named
                .insert(((!changed.shared).then_some(changed.owner), changed.key.as_bytes().to_vec()), changed.removed);
        } else if let Event::Resync { .. } = event {
            self.forget(host);
        }
    }

    pub fn stepped(&mut self, host: HostId, node: &Node) {
        if !node.watches_all_keys() {
            return self.forget(host);
        }
        let mirror = self.0.entry(host).or_insert_with(|| Mirror {
            values: BTreeMap::new(),
            named: names(node).into_iter().map(|name| (name, false)).collect(),
        });
        while let Some((name, is_removed)) = mirror.named.pop_first() {
            let value = if is_removed { Value::Absent } else { read(node, &name) };
            mirror.values.insert(name, value);
        }
    }

    /// Returns the members whose mirrors are wrong, each with an error message.
    pub fn wrong<O: Observer>(&self, world: &World<O>) -> Vec<(HostId, String)> {
        let members = world.running().filter(|(_, node)| node.phase() == Phase::Joined);
        members.filter_map(|(host, node)| Some((host, self.0.get(&host)?.wrong(node)?))).collect()
    }
}

impl Mirror {
    fn wrong(&self, node: &Node) -> Option<String> {
        names(node).iter().chain(self.values.keys()).find_map(|name| {
            let (held, reported) = (read(node, name), self.values.get(name).unwrap_or(&Value::Absent));
            let (owner, key) = (name.0.map_or("all".to_owned(), |owner| owner.to_string()), name.1.escape_ascii());
            (held != *reported)
                .then(|| format!("holds {held:?} as {key} of {owner}, but has last reported {reported:?}"))
        })
    }
}

fn names(node: &Node) -> BTreeSet<Name> {
    let next = |slot| node.next_state_from(Instant::ZERO, slot);
    let views = core::iter::successors(next(0), |(slot, _)| next(slot + 1));
    views.map(|(_, view)| ((!view.shared).then_some(view.owner), view.key.to_vec())).inserted()
}

fn read(node: &Node, (owner, key): &Name) -> Value {
    let Some(owner) = owner else { return Value::at(node, key) };
    node.state(Instant::ZERO, *owner, key).map_or(Value::Absent, |view| Value::Bytes(view.value.to_vec()))
}
