//! Checks fences from the outside. It knows which datagrams have arrived, and nothing of their content.

use std::collections::HashMap;
use std::net::SocketAddr;

use bruit::{Instant, Node, Notice, Phase, Span};
use bruit_sim::{HostId, Observer, Passing, World};

use crate::rules::graphs::NODES;

/// A simulated cluster whose datagrams are followed.
pub type Cluster = World<Answers>;

/// The send time of the latest datagram of each host that counts for something. `Instant::ZERO` means that there was
/// none.
type Latest = [Instant; NODES];

/// Finds out how lately each host has been answered by each other one. Every datagram counts as an answer to all that
/// its sender has received before.
#[derive(Default)]
pub struct Answers {
    /// For each host, the latest datagram of each other one that it has received.
    received: [Latest; NODES],
    /// For each host, its latest datagram that each other one has answered.
    answered: [Latest; NODES],
    /// For each host, the time at which it has last received a datagram of each other one.
    heard: [Latest; NODES],
    /// For each datagram, by its checksum: its sender, the time of sending, and all that the sender had received by then.
    sent: HashMap<[u8; 8], (HostId, Instant, Latest)>,
}

fn checksum(datagram: &[u8]) -> [u8; 8] {
    *datagram.last_chunk().expect("a node sends no shorter ones")
}

impl Observer for Answers {
    fn started(&mut self, _at: Instant, host: HostId, _node: &Node) {
        self.received[host.index()] = Latest::default();
        self.answered[host.index()] = Latest::default();
    }

    fn sent(&mut self, passing: &Passing<'_>) {
        let had = self.received[passing.from.index()];
        self.sent.insert(checksum(passing.bytes), (passing.from, passing.at, had));
    }

    fn received(&mut self, now: Instant, host: HostId, _from: SocketAddr, bytes: &[u8]) {
        let Some((from, at, had)) = self.sent.get(&checksum(bytes)) else { return };
        let (host, from) = (host.index(), from.index());
        self.heard[host][from] = now;
        self.received[host][from] = self.received[host][from].max(*at);
        self.answered[host][from] = self.answered[host][from].max(had[host]);
    }
}

impl Answers {
    /// Returns a bit for each host on the side of `host`: linked to it by datagrams that have arrived since then, in any
    /// direction and through any others.
    fn side_of(&self, host: HostId, since: Instant) -> u32 {
        let (mut side, mut visited) = (1_u32 << host.index(), 0);
        while side != visited && side != (1 << NODES) - 1 {
            let a = (side & !visited).trailing_zeros() as usize;
            visited |= 1 << a;
            for b in 0..NODES {
                side |= u32::from(self.heard[a][b] >= since || self.heard[b][a] >= since) << b;
            }
        }
        side
    }
}

/// Looks at the cluster after each event, and notes the first violation of each rule.
#[derive(Default)]
pub struct Checker {
    /// The latest deadline that the process of each host has seen. A program may still hold the fence that it had then.
    deadlines: Latest,
    read: [usize; NODES],
    /// A bit for each host that has left at some time.
    departed: u32,
    /// For each host, the most seats that its process has seen given up. Only hosts that have left may lose theirs.
    given_up: [usize; NODES],
    /// How often a host has asked about the fence of another one, and when the next one does.
    asked: usize,
    asks_at: Instant,
    /// The number of members whose release has been reported.
    pub releases: u32,
    /// A valid fence of a host that no majority of the voters has answered lately enough. This is a fault only if
    /// all five hosts are voters.
    pub lonely: Option<String>,
    /// Valid fences on two sides of a partition that has lasted for as long as a fence.
    pub split: Option<String>,
    /// A release of a member that still held a valid fence.
    pub early: Option<String>,
}

impl Checker {
    /// Lets some time pass in a cluster whose fences last for `ttl`.
    pub fn run(&mut self, world: &mut Cluster, ttl: Span, span: Span) {
        self.run_until(world, (ttl, span), |_| false);
    }

    /// Like [`Checker::run`], but stops as soon as `ends` holds.
    pub fn run_until(&mut self, world: &mut Cluster, (ttl, span): (Span, Span), ends: impl Fn(&Cluster) -> bool) {
        let end = world.now() + span;
        while world.now() < end && !ends(world) && world.step() {
            self.look(world, ttl);
            if world.now() >= self.asks_at {
                self.asks_at = world.now() + ttl / 5;
                self.ask(world);
            }
        }
    }

    /// Lets a host ask whether another one may hold a fence. The pair changes after every third time.
    fn ask(&mut self, world: &mut Cluster) {
        let (hosts, pair): (Vec<HostId>, _) = (world.hosts().collect(), self.asked / 3);
        let (host, subject) = (hosts[pair % NODES], hosts[(pair + 1 + pair / NODES % (NODES - 1)) % NODES]);
        let id = world.id(subject);
        self.asked += 1;
        if world.call(host, |node, now| node.may_hold_fence(now, id)) == Some(false) && self.is_valid(world, subject) {
            let what =
                || format!("{:?}: {} denies the fence of {}", world.now(), world.name(host), world.name(subject));
            self.early.get_or_insert_with(what);
        }
    }

    /// Forgets the fences of a host, because its process has ended.
    pub fn restarted(&mut self, host: HostId) {
        self.deadlines[host.index()] = Instant::ZERO;
        self.given_up[host.index()] = 0;
    }

    fn is_valid(&self, world: &Cluster, host: HostId) -> bool {
        Instant::ZERO + world.clock(host) < self.deadlines[host.index()]
    }

    fn note(&mut self, host: usize, node: &Node) {
        self.deadlines[host] = self.deadlines[host].max(node.fence_deadline());
        self.departed |= u32::from(matches!(node.phase(), Phase::Leaving | Phase::Left)) << host;
        if !node.seated_voters().is_empty() {
            let given_up = (NODES - node.seated_voters().len()).min(self.departed.count_ones() as usize);
            self.given_up[host] = self.given_up[host].max(given_up);
        }
    }

    fn look(&mut self, world: &Cluster, ttl: Span) {
        for host in world.hosts() {
            world.node(host).into_iter().for_each(|node| self.note(host.index(), node));
        }
        // The clock of the host may lose a tenth and 500 ppm.
        let since = world.now() - ttl * 10_000 / 8_995;
        let mut valid = world.hosts().filter(|host| self.is_valid(world, *host));
        let apart = valid.next().and_then(|first| {
            let side = world.observer.side_of(first, since);
            Some((first, valid.find(|other| side & (1 << other.index()) == 0)?))
        });
        drop(valid);
        if let Some((a, b)) = apart {
            self.split.get_or_insert_with(|| format!("{:?}: {} and {}", world.now(), world.name(a), world.name(b)));
        }
        for host in world.hosts() {
            if !self.is_valid(world, host) {
                continue;
            }
            let answered = world.observer.answered[host.index()];
            let voters = 1 + answered.iter().filter(|at| **at >= since).count();
            if voters <= (NODES - self.given_up[host.index()]) / 2 {
                let what = || format!("{:?}: {} has {voters} voters: {answered:?}", world.now(), world.name(host));
                self.lonely.get_or_insert_with(what);
            }
        }
        for host in world.hosts() {
            let read = &mut self.read[host.index()];
            let new: Vec<Notice> = world.notices(host).skip(*read).map(|(_, notice)| notice).collect();
            *read += new.len();
            for notice in new {
                let Notice::Released(member) = notice else { continue };
                self.releases += 1;
                let subject = world.hosts().find(|host| world.id(*host) == member.id).expect("a host of the cluster");
                if self.is_valid(world, subject) {
                    let what = || format!("{:?}: {} releases {}", world.now(), world.name(host), member.name);
                    self.early.get_or_insert_with(what);
                }
            }
        }
    }
}
