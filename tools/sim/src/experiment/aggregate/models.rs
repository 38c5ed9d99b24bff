//! Simple models of averaging methods, as their papers describe them. In each round, all nodes act once. A datagram
//! arrives at once or never.
//!
//! Each node holds a [`Share`]: its part of the sum of all contributed numbers, and its part of their count. In
//! push-sum, each node also holds a weight.

use bruit::internals::Rng;

use super::Share;

/// The number of neighbours that each node picks for flow updating, in which only neighbours exchange values. A node is
/// also a neighbour of the nodes that pick it, so it has twice as many neighbours on average. Real nodes pick their
/// neighbours in the same way.
const NEIGHBOURS_PICKED: usize = 4;

/// An averaging method, with the values of all nodes that use it.
pub(super) trait Model {
    /// Simulates one round, in which `loss_permille` of a thousand datagrams are lost. Returns the number of datagrams
    /// sent.
    fn round(&mut self, rng: &mut Rng, loss_permille: u32) -> u64;
    /// Returns the two estimates of a node. The first is the mean number over all nodes, where a node that contributes
    /// none counts as 0. The second is the share of nodes that contribute a number.
    fn estimate(&self, node: usize) -> Share;
    /// Lets all nodes crash except the first `survivors`, which learn of it at once.
    fn crash_all_but(&mut self, survivors: usize);
}

/// Returns whether a datagram is lost.
fn draw_loss(rng: &mut Rng, permille: u32) -> bool {
    rng.below(1_000) < permille
}

/// Returns the indices of all nodes in a random order.
fn random_order(rng: &mut Rng, nodes: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..nodes).collect();
    for at in (1..nodes).rev() {
        order.swap(at, rng.below(at as u32 + 1) as usize);
    }
    order
}

/// Returns a random node other than `node`.
fn other_node(rng: &mut Rng, nodes: usize, node: usize) -> usize {
    let drawn = rng.below(nodes as u32 - 1) as usize;
    if drawn >= node { drawn + 1 } else { drawn }
}

fn halved([a, b]: Share) -> Share {
    [a / 2.0, b / 2.0]
}

fn sum([a, b]: Share, [c, d]: Share) -> Share {
    [a + c, b + d]
}

fn difference([a, b]: Share, [c, d]: Share) -> Share {
    [a - c, b - d]
}

/// Push-sum (Kempe, Dobra, Gehrke, FOCS 2003): in each round, each node sends half of its share and of its weight to a
/// random node. Contains the share and the weight of each node.
pub(super) struct PushSum(pub Vec<(Share, f64)>);

impl Model for PushSum {
    fn round(&mut self, rng: &mut Rng, loss_permille: u32) -> u64 {
        let nodes = self.0.len();
        let halves: Vec<_> = self.0.iter().map(|(share, weight)| (halved(*share), weight / 2.0)).collect();
        self.0.clone_from(&halves);
        for (node, (share, weight)) in halves.into_iter().enumerate() {
            let to = other_node(rng, nodes, node);
            if !draw_loss(rng, loss_permille) {
                let (all, weights) = self.0[to];
                self.0[to] = (sum(all, share), weights + weight);
            }
        }
        nodes as u64
    }

    fn estimate(&self, node: usize) -> Share {
        let ([sum, count], weight) = self.0[node];
        [sum / weight, count / weight]
    }

    fn crash_all_but(&mut self, survivors: usize) {
        self.0.truncate(survivors);
    }
}

/// Push-pull averaging (Jelasity, Montresor, Babaoglu, TOCS 2005) without its restarts: two nodes exchange their
/// shares, and both continue with the mean. Contains the share of each node.
pub(super) struct PushPull(pub Vec<Share>);

impl Model for PushPull {
    fn round(&mut self, rng: &mut Rng, loss_permille: u32) -> u64 {
        let nodes = self.0.len();
        let mut sent = 0;
        for node in random_order(rng, nodes) {
            let to = other_node(rng, nodes, node);
            sent += 1;
            if draw_loss(rng, loss_permille) {
                continue;
            }
            let mean = halved(sum(self.0[node], self.0[to]));
            self.0[to] = mean;
            sent += 1;
            if !draw_loss(rng, loss_permille) {
                self.0[node] = mean;
            }
        }
        sent
    }

    fn estimate(&self, node: usize) -> Share {
        self.0[node]
    }

    fn crash_all_but(&mut self, survivors: usize) {
        self.0.truncate(survivors);
    }
}

/// Flow updating (Jesus, Baquero, Almeida, DAIS 2009). In each round, a node averages its estimate with the last known
/// estimates of all neighbours. It then tells each neighbour how much has moved between the two in total. This amount
/// is called the flow.
pub(super) struct FlowUpdating {
    /// The number and the count that each node contributes itself.
    own: Vec<Share>,
    /// The links of each node.
    links: Vec<Vec<FlowLink>>,
}

/// A link to a neighbour, as one of the two nodes stores it.
#[derive(Clone, Copy)]
struct FlowLink {
    /// The neighbour.
    to: usize,
    /// The index of the same link in the neighbour's list of links.
    back: usize,
    /// The part of its share that this node has given to the neighbour in total.
    flow: Share,
    /// The last known estimate of the neighbour.
    peer_estimate: Option<Share>,
}

/// A datagram to a neighbour.
struct FlowMessage {
    to: usize,
    /// The index of the link to the sender in the receiver's list of links.
    link: usize,
    flow: Share,
    /// The estimate of the sender.
    estimate: Share,
}

impl FlowUpdating {
    /// Creates the model. Draws the neighbours of each node.
    pub(super) fn new(own: Vec<Share>, rng: &mut Rng) -> Self {
        let nodes = own.len();
        let mut links: Vec<Vec<FlowLink>> = vec![Vec::new(); nodes];
        for node in 0..nodes {
            for _ in 0..NEIGHBOURS_PICKED.min(nodes - 1) {
                let to = other_node(rng, nodes, node);
                if links[node].iter().all(|link| link.to != to) {
                    let (here, there) = (links[node].len(), links[to].len());
                    links[node].push(FlowLink { to, back: there, flow: [0.0; 2], peer_estimate: None });
                    links[to].push(FlowLink { to: node, back: here, flow: [0.0; 2], peer_estimate: None });
                }
            }
        }
        Self { own, links }
    }
}

impl Model for FlowUpdating {
    fn round(&mut self, rng: &mut Rng, loss_permille: u32) -> u64 {
        let mut messages = Vec::new();
        for node in 0..self.own.len() {
            let own_estimate = self.estimate(node);
            let links = &mut self.links[node];
            let all = links.iter().fold(own_estimate, |all, link| sum(all, link.peer_estimate.unwrap_or(own_estimate)));
            let mean = all.map(|all| all / (links.len() + 1) as f64);
            for link in links {
                link.flow = sum(link.flow, difference(mean, link.peer_estimate.unwrap_or(own_estimate)));
                link.peer_estimate = Some(mean);
                messages.push(FlowMessage { to: link.to, link: link.back, flow: link.flow, estimate: mean });
            }
        }
        for message in &messages {
            if !draw_loss(rng, loss_permille) {
                let link = &mut self.links[message.to][message.link];
                (link.flow, link.peer_estimate) = (difference([0.0; 2], message.flow), Some(message.estimate));
            }
        }
        messages.len() as u64
    }

    fn estimate(&self, node: usize) -> Share {
        self.links[node].iter().fold(self.own[node], |share, link| difference(share, link.flow))
    }

    fn crash_all_but(&mut self, survivors: usize) {
        self.own.truncate(survivors);
        self.links.truncate(survivors);
        let indices: Vec<Vec<Option<usize>>> = self.links.iter().map(|links| new_indices(links, survivors)).collect();
        for links in &mut self.links {
            links.retain(|link| link.to < survivors);
            for link in links {
                link.back = indices[link.to][link.back].unwrap_or(0);
            }
        }
    }
}

/// Returns the new index of each link after the removal of all links to crashed nodes; `None` for the removed links.
/// The nodes `0..survivors` have not crashed.
fn new_indices(links: &[FlowLink], survivors: usize) -> Vec<Option<usize>> {
    let mut next = 0;
    let new_index = |link: &FlowLink| {
        (link.to < survivors).then(|| {
            next += 1;
            next - 1
        })
    };
    links.iter().map(new_index).collect()
}
