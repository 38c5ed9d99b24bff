//! Plays random histories, and checks that a table that is kept from a watch ends up equal to the node's other reads.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::net::{Handle, Merged, Options, Watch};
use bruit::testing::Network;
use bruit::{Class, Name, SharedOp, SharedWrite, Span, Write};

use crate::common::waiting::PATIENCE;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const STEPS: u32 = 250;

/// The values by member and key. A set is the concatenation of its elements.
type Table = BTreeMap<(Option<Name>, Vec<u8>), Vec<u8>>;

/// A node with a table.
struct Follower {
    node: Handle,
    watch: Watch,
    table: Table,
}

impl Follower {
    /// Starts a node whose queues overflow, since they are short and never read.
    fn start(network: &Network, name: &str) -> Self {
        let builder = network.builder(name).options(Options { events: 2, changes: 2, ..Options::default() });
        let node = builder.attribute("k/0", "first").start().expect("it starts");
        node.watch_prefix(b"").expect("room");
        Self { watch: node.follow("k/"), node, table: Table::new() }
    }

    /// Applies up to `limit` changes to the table.
    fn read(&mut self, limit: usize) {
        for change in std::iter::from_fn(|| self.watch.next_within(Duration::ZERO)).take(limit) {
            let key = (change.member, change.key);
            match change.value {
                Some(value) => {
                    let bytes = value.elements().flatten().chain(value.as_bytes()).copied().collect();
                    self.table.insert(key, bytes);
                }
                None => assert!(self.table.remove(&key).is_some(), "{key:?} was not there"),
            }
        }
    }

    /// Returns the table by the calls that ask the event loop.
    fn expected(&self) -> Option<Table> {
        let (mut table, members) = (Table::new(), self.node.members());
        for value in self.node.values(b"k/").ok()? {
            if !value.shared {
                let owner = members.iter().find(|member| member.id == value.owner && member.state.is_up());
                table.extend(owner.map(|owner| ((Some(owner.name), value.key), value.value)));
                continue;
            }
            let Some(shared) = self.node.shared(&value.key).ok()? else { continue };
            let standing = shared.contributions.into_iter().filter(|one| !one.dominated && !one.absent);
            let merged = match shared.value {
                Merged::Absent => None,
                Merged::Bytes(bytes) => Some(bytes),
                Merged::Number(number) => Some(number.to_string().into()),
                Merged::Set(elements) => Some(elements.concat()),
                Merged::Conflict => standing.map(|one| (one.wall_ms, one.said)).max().map(|(_, said)| said),
            };
            table.extend(merged.map(|merged| ((None, value.key), merged)));
        }
        Some(table)
    }
}

/// Makes a random write. Returns whether the node has accepted it.
fn write(node: &Handle, rng: &mut Rng) -> bool {
    let [key, other] = [0; 2].map(|_| format!("{}/{}", ["k", "k", "k", "x"][rng.below(4) as usize], rng.below(5)));
    let (value, ttl, class) = (rng.below(5).to_string(), Span::millis(rng.below(600).into()), Class::Normal);
    let own = Write { key: key.as_bytes(), value: Some(value.as_bytes()), class, durable: false, ttl: None };
    let shared = SharedWrite { key: own.key, op: SharedOp::Set(value.as_bytes()), rule: None, class, wall_ms: 0 };
    let written = match rng.below(13) {
        0 | 1 => node.set_attribute(&key, &value),
        2 => node.remove_attribute(&key),
        // Only half of the nodes write groups.
        3 if node.name().as_str() < "c" => node.set_attributes([(&key, Some(&value)), (&other, None)]),
        3 | 4 => node.write(&Write { ttl: Some(ttl), ..own }),
        5 => node.write(&Write { durable: true, ..own }),
        6 => node.set(&key, &value),
        7 => node.write_shared_with(&shared, Some(ttl), false),
        8 => node.unset([&*key, "k/hits", "k/who"][rng.below(3) as usize]),
        9 => node.add("k/hits", 1),
        10 => node.insert("k/who", &value),
        11 => node.discard("k/who", &value),
        _ => return node.set_tags([("tag", &*value)]).is_ok(),
    };
    written.is_ok()
}

fn play(seed: u64) {
    let (network, mut rng, mut writes) = (Network::with_seed(seed), Rng::from_seed(seed), 0);
    let mut nodes = NAMES.map(|name| Some(Follower::start(&network, name)));
    assert!(nodes.iter().flatten().all(|one| one.node.wait_ready(PATIENCE)), "seed {seed}");
    for _ in 0..STEPS {
        let at = rng.below(4) as usize;
        match (rng.below(100), &mut nodes[at]) {
            (0..=1, _) => network.isolate(NAMES[at]),
            (2, _) => network.cut(NAMES[at], NAMES[(at + 1) % 4]),
            (3..=4, _) => network.heal(),
            (5..=6, _) => network.loss(f64::from(rng.below(3)) / 10.0),
            (7..=8, node @ Some(_)) => {
                network.crash(NAMES[at]);
                *node = None;
            }
            (9..=30, node @ None) => *node = Some(Follower::start(&network, NAMES[at])),
            (9..=25, Some(one)) => one.read(rng.below(20) as usize),
            (_, Some(one)) => writes += u32::from(write(&one.node, &mut rng)),
            (_, None) => {}
        }
        std::thread::sleep(Duration::from_millis(rng.below(40).into()));
    }
    assert!(writes > 10, "seed {seed}: only {writes} writes");
    network.heal();
    network.loss(0.0);
    let mut nodes: Vec<_> = nodes
        .into_iter()
        .zip(NAMES)
        .map(|(one, name)| one.unwrap_or_else(|| Follower::start(&network, name)))
        .collect();
    let began = Instant::now();
    loop {
        nodes.iter_mut().for_each(|one| one.read(usize::MAX));
        let (table, id) = (&nodes[0].table, nodes[0].node.view().id());
        let is_right = |one: &&Follower| one.expected().as_ref() == Some(&one.table);
        let mut wrong = nodes.iter().filter(|one| !is_right(one) || one.table != *table || one.node.view().id() != id);
        let Some(one) = wrong.next() else { return };
        assert!(began.elapsed() < PATIENCE, "seed {seed}: {:?}, not {:?} or {table:?}", one.table, one.expected());
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// `BRUIT_VIEW_HISTORIES` sets the number of histories. They run side by side.
#[test]
fn a_table_from_a_watch_is_right_after_every_history() {
    let count = std::env::var("BRUIT_VIEW_HISTORIES").map_or(6, |count| count.parse().expect("a number"));
    std::thread::scope(|scope| (0..count).for_each(|seed| drop(scope.spawn(move || play(seed)))));
}
