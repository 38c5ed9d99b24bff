//! All networks of five nodes whose links may work in one direction only.

use bruit_sim::{HostId, Network};

pub const NODES: usize = 5;
const LINKS: usize = NODES * (NODES - 1);

/// The set of working links between five nodes. Bit `a * 4 + b` is the link from node `a` to the `b`-th of the other
/// four.
#[derive(Clone, Copy)]
pub struct Graph(pub u32);

fn bit(from: usize, to: usize) -> usize {
    from * (NODES - 1) + to - usize::from(to > from)
}

/// Returns all ordered pairs of different nodes.
pub fn pairs() -> impl Iterator<Item = (usize, usize)> {
    (0..NODES).flat_map(|a| (0..NODES).filter(move |b| *b != a).map(move |b| (a, b)))
}

impl Graph {
    /// Whether there is a link from one node to another.
    pub fn has(self, from: usize, to: usize) -> bool {
        self.0 >> bit(from, to) & 1 == 1
    }

    /// Cuts all links between the hosts except those of this graph.
    pub fn cut_others(self, network: &mut Network, hosts: &[HostId]) {
        for (a, b) in pairs().filter(|(a, b)| !self.has(*a, *b)) {
            network.cut(hosts[a], hosts[b]);
        }
    }

    /// Returns whether links in any direction connect all nodes.
    fn is_connected(self) -> bool {
        let mut reached = 1_u32;
        for _ in 0..NODES {
            for (a, b) in pairs().filter(|(a, b)| self.has(*a, *b) || self.has(*b, *a)) {
                if reached >> a & 1 == 1 {
                    reached |= 1 << b;
                }
            }
        }
        reached == (1 << NODES) - 1
    }

    /// Returns the same graph with other numbers for its nodes.
    fn reordered(self, order: &[usize; NODES]) -> Self {
        Self(pairs().filter(|(a, b)| self.has(*a, *b)).map(|(a, b)| 1 << bit(order[a], order[b])).sum())
    }
}

fn orders() -> Vec<[usize; NODES]> {
    let all = (0..NODES.pow(NODES as u32)).map(|n| core::array::from_fn(|i| n / NODES.pow(i as u32) % NODES));
    all.filter(|order: &[usize; NODES]| (0..NODES).all(|n| order.contains(&n))).collect()
}

/// Returns every connected graph. Of graphs that differ only in the numbering of the nodes, it returns one.
pub fn shapes() -> Vec<Graph> {
    let orders = orders();
    let mut seen = vec![false; 1 << LINKS];
    let mut shapes = Vec::new();
    for graph in (0..1 << LINKS).map(Graph) {
        if seen[graph.0 as usize] {
            continue;
        }
        orders.iter().for_each(|order| seen[graph.reordered(order).0 as usize] = true);
        if graph.is_connected() {
            shapes.push(graph);
        }
    }
    // There are 9,364 connected directed graphs of five nodes if their numbering does not matter (OEIS A003085).
    assert_eq!(shapes.len(), 9_364);
    shapes
}
