//! Three hosts, the network between them, and their restarts. Lists the steps that can happen next, and takes them.

use std::hash::{BuildHasher, RandomState};

use arrayvec::ArrayVec;
use bruit::Span;

use crate::node::{Facts, HOSTS, Node, Store, Tick, Writes, process, up_to};
use crate::search::{Bounds, Fault};
use crate::state::store::LogId;
use crate::votes::{Disk, Input, Pledge, Request, Vote};

/// The votes within some bounds. This is what the checker explores.
#[derive(Clone, Copy, Debug)]
pub struct Folds {
    pub bounds: Bounds,
    pub fault: Option<Fault>,
}

/// One step of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A member writes, in the lowest era that it has not ended.
    Write { host: usize },
    /// A page with a write arrives.
    TakeWrite { host: usize, write: Writes },
    /// The timer of folds fires, and the store is short of room.
    Timer { host: usize },
    /// A request or a vote arrives.
    Receive { host: usize, message: Message },
    /// The last part of a checkpoint arrives.
    Install { host: usize, checkpoint: LogId },
    /// The host with the data folder stores a snapshot.
    Store,
    /// A member declares another one dead.
    Lose { host: usize, peer: usize },
    /// A member learns that the present process of another host is up.
    Meet { host: usize, peer: usize },
    /// A process ends, and another one starts at its address.
    Restart { host: usize, from_disk: bool },
    /// A process joins through a seed. Without one, it goes on alone with its snapshot.
    Join { host: usize, seed: Option<usize> },
}

/// A datagram that was sent. It may arrive at any time, any number of times, or never.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    from: u8,
    boot: u8,
    proposal: LogId,
    body: Body,
}

/// The fields of a [`Request`] or a [`Vote`] that do not only go into reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Body {
    Request { parent: Option<LogId>, number: u8, logs: u8, members: u16 },
    Vote { waits: bool },
}

#[derive(Clone, Debug, Default, Hash)]
struct Snapshot {
    store: Store,
    pledges: ArrayVec<Pledge, 3>,
}

/// A process that has ended. Its pages may still be on their way.
#[derive(Clone, Copy, Debug, Hash)]
struct Former {
    host: usize,
    boot: u8,
    writes: Writes,
}

/// One state of the model.
#[derive(Clone, Debug, Hash)]
#[expect(clippy::derived_hash_with_manual_eq, reason = "equality is defined by the hash")]
pub struct Cluster {
    pub nodes: [Node; HOSTS],
    /// The checkpoints that were made, each with the writes that it contains.
    pub made: ArrayVec<(LogId, Writes), 3>,
    /// Sorted, and without repetitions.
    network: ArrayVec<Message, 24>,
    /// The host that restarts first, and its data folder.
    first: usize,
    snapshot: Option<Snapshot>,
    formers: ArrayVec<Former, 2>,
    now: Tick,
    writes: u8,
    proposals: u8,
    verdicts: u8,
}

impl Folds {
    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    /// Returns three members that know each other, once for each host that may restart first.
    pub fn starts(&self) -> Vec<Cluster> {
        let start = |first| {
            let nodes = std::array::from_fn(|host| {
                let mut node = Node { is_member: true, ..Node::new(host, 1, self.bounds.has_disk && host == first) };
                (0..HOSTS).filter(|peer| *peer != host).for_each(|peer| node.meet(peer, 1));
                node
            });
            let ((made, network, formers), snapshot) = (Default::default(), Some(Snapshot::default()));
            let [now, writes, proposals, verdicts] = [0; 4];
            Cluster { nodes, made, network, first, snapshot, formers, now, writes, proposals, verdicts }
        };
        (0..if self.bounds.restarts > 0 { HOSTS } else { 1 }).map(start).collect()
    }

    fn may_restart(&self, cluster: &Cluster) -> bool {
        cluster.formers.len() < self.bounds.restarts.into()
    }

    /// Adds the steps that are possible next.
    pub fn list_steps(&self, cluster: &Cluster, steps: &mut Vec<Step>) {
        for (host, node) in cluster.nodes.iter().enumerate() {
            if self.may_restart(cluster) && (host == cluster.first || !cluster.formers.is_empty()) {
                steps.push(Step::Restart { host, from_disk: false });
                let has_snapshot = node.has_disk && cluster.snapshot.is_some();
                steps.extend(has_snapshot.then_some(Step::Restart { host, from_disk: true }));
            }
            if node.is_member {
                steps.extend((node.is_writing || node.has_disk && self.may_restart(cluster)).then_some(Step::Store));
                self.list_steps_of_member(cluster, node, steps);
            } else {
                let seeds = (0..HOSTS).filter(|seed| cluster.nodes[*seed].is_member);
                steps.extend(seeds.map(|seed| Step::Join { host, seed: Some(seed) }));
                let is_restored = node.peers.iter().any(|peer| peer.absent_since.is_some());
                steps.extend(is_restored.then_some(Step::Join { host, seed: None }));
            }
        }
    }

    fn list_steps_of_member(&self, cluster: &Cluster, node: &Node, steps: &mut Vec<Step>) {
        let (host, bounds) = (node.host, self.bounds);
        if cluster.writes < bounds.writes && node.store.ended_era < bounds.eras {
            steps.push(Step::Write { host });
        }
        let offered = Self::offered(cluster, node) & !node.store.writes;
        let writes = (0..Writes::BITS).map(|bit| 1 << bit).filter(|write| offered & write != 0);
        steps.extend(writes.map(|write| Step::TakeWrite { host, write }));
        if node.votes.is_leading() || cluster.proposals < bounds.proposals {
            steps.push(Step::Timer { host });
        }
        let is_received = |message: &&Message| {
            let is_for_it = match message.body {
                Body::Request { .. } => node.has_majority(),
                Body::Vote { .. } => usize::from(message.proposal.host) == host,
            };
            is_for_it && node.peers[usize::from(message.from)].boot == message.boot
        };
        steps.extend(cluster.network.iter().filter(is_received).map(|&message| Step::Receive { host, message }));
        let higher = cluster.made.iter().map(|(id, _)| *id).filter(|id| Some(*id) > node.store.installed);
        steps.extend(higher.map(|checkpoint| Step::Install { host, checkpoint }));
        for (peer, known) in node.peers.iter().enumerate().filter(|(peer, _)| *peer != host) {
            let is_new = cluster.nodes[peer].is_member && !(known.is_up && known.boot == cluster.nodes[peer].boot);
            steps.extend(is_new.then_some(Step::Meet { host, peer }));
            steps.extend((known.is_up && cluster.verdicts < bounds.verdicts).then_some(Step::Lose { host, peer }));
        }
    }

    /// Returns the writes that a member would take from the pages of present and former members. It takes no write of
    /// an era that it has ended from a process that it does not list.
    fn offered(cluster: &Cluster, node: &Node) -> Writes {
        let members = cluster.nodes.iter().filter(|other| other.is_member);
        let present = members.map(|other| Former { host: other.host, boot: other.boot, writes: other.store.writes });
        let taken = present.chain(cluster.formers.iter().copied()).map(|Former { host, boot, writes }| {
            if node.peers[host].boot == boot { writes } else { writes & !up_to(node.store.ended_era) }
        });
        taken.fold(0, |all, writes| all | writes) & !up_to(node.store.installed.map_or(0, LogId::era))
    }

    /// Returns the state after a step, or `None` if it is beyond the bounds.
    pub fn after(&self, before: &Cluster, step: Step) -> Option<Cluster> {
        let mut cluster = before.clone();
        let nodes = &mut cluster.nodes;
        match step {
            Step::Write { host } => {
                nodes[host].store.writes |= 1 << (4 * nodes[host].store.ended_era + u32::from(cluster.writes));
                cluster.writes += 1;
            }
            Step::TakeWrite { host, write } => nodes[host].store.writes |= write,
            Step::Timer { host } => self.fire_timer(&mut cluster, host),
            Step::Receive { host, message } => self.receive(&mut cluster, host, message),
            Step::Install { host, checkpoint } => {
                nodes[host].install(checkpoint, cluster.made.iter().find(|(id, _)| *id == checkpoint)?.1);
            }
            Step::Store => {
                let node = &mut nodes[cluster.first];
                cluster.snapshot =
                    Some(Snapshot { store: node.store, pledges: node.votes.pledges().try_into().expect("they fit") });
                node.is_writing = false;
            }
            Step::Lose { host, peer } => {
                (cluster.now, cluster.verdicts) = (cluster.now + 1, cluster.verdicts + 1);
                (nodes[host].peers[peer].is_up, nodes[host].peers[peer].absent_since) = (false, Some(cluster.now));
                nodes[host].votes.on_member_change(None);
            }
            Step::Meet { host, peer } if self.has(Fault::NewProcessIgnored) && nodes[host].peers[peer].is_up => {
                nodes[host].peers[peer].boot = nodes[peer].boot;
            }
            Step::Meet { host, peer } if self.has(Fault::FormerVoteAssumed) => {
                let (slot, request) = (nodes[host].slot_of(peer), nodes[host].votes.request(None));
                if let Some(Request { proposal, .. }) = request {
                    nodes[host].votes.on_vote(slot, Vote { proposal, waits_for: None });
                }
                nodes[host].meet(peer, before.nodes[peer].boot);
            }
            Step::Meet { host, peer } => nodes[host].meet(peer, before.nodes[peer].boot),
            Step::Restart { host, from_disk } => cluster.restart(host, from_disk),
            Step::Join { host, seed: Some(seed) } => self.join(&mut cluster, host, seed),
            Step::Join { host, seed: None } => nodes[host].is_member = true,
        }
        self.clear_unused(&mut cluster);
        (cluster.proposals <= self.bounds.proposals).then_some(cluster)
    }

    fn input(&self, node: &Node, now: Tick) -> Input<Facts> {
        let mut input = node.input(now);
        if self.has(Fault::AbsencesHidden) {
            input.view.peers = Default::default();
        }
        if self.has(Fault::DiskNotAwaited) {
            input.disk = Disk::None;
        }
        input
    }

    fn fire_timer(&self, cluster: &mut Cluster, host: usize) {
        let node = &mut cluster.nodes[host];
        if !node.has_majority() {
            return node.votes.resign();
        }
        let needed = Some(node.store.installed.map_or(0, LogId::era) + 1).filter(|era| *era <= self.bounds.eras);
        let output = node.votes.on_timer(&self.input(node, cluster.now), needed, |era| {
            cluster.proposals += 1;
            LogId { era: era as u8, host: host as u8, number: cluster.proposals }
        });
        node.apply(&output);
        if let Some(id) = output.make {
            cluster.made.push((id, node.store.writes & up_to(id.era())));
            cluster.made.sort_unstable();
            node.install(id, 0);
        }
        // Any member may get any request, so it does not matter whom the round asks.
        if let Some(Request { proposal, parent, number, logs, members, .. }) = node.votes.request(node.store.installed)
        {
            node.votes.on_asked(None, Span::ZERO, Span::ZERO);
            let body = Body::Request { parent, number: number as u8, logs: logs as u8, members: members as u16 };
            cluster.send(host, proposal, body);
        }
    }

    fn receive(&self, cluster: &mut Cluster, host: usize, Message { from, boot, proposal, body }: Message) {
        let node = &mut cluster.nodes[host];
        match body {
            Body::Request { parent, number, logs, members } => {
                let mut input = self.input(node, cluster.now);
                if self.has(Fault::LogsNotCompared) {
                    input.view.writes = logs;
                }
                if self.has(Fault::MembersNotCompared) {
                    input.view.members = members.into();
                }
                let (number, logs, members) = (number.into(), logs.into(), members.into());
                let request = Request { proposal, parent, number, logs, totals: 0, members, waits_for: None };
                let mut output = node.votes.on_request(&input, process(from.into(), boot), &request);
                output.end_era.take_if(|_| self.has(Fault::EraNotEnded));
                node.apply(&output);
                if let Some(vote) = output.vote {
                    cluster.send(host, vote.proposal, Body::Vote { waits: vote.waits_for.is_some() });
                }
            }
            Body::Vote { waits } => {
                let waits_for = waits.then_some(process(HOSTS, 0).id);
                node.votes.on_vote(node.slot_of(from.into()), Vote { proposal, waits_for });
            }
        }
    }

    /// The joiner gets the notes and the members of the seed. The seed waits for it.
    fn join(&self, cluster: &mut Cluster, host: usize, seed: usize) {
        let (from, node) = (cluster.nodes[seed].clone(), &mut cluster.nodes[host]);
        if !self.has(Fault::NothingInherited) {
            node.inherit(from.store.ended_era, from.votes.pledges());
        }
        for (peer, known) in from.peers.iter().enumerate().filter(|(peer, _)| *peer != host) {
            match known {
                _ if peer == seed => node.meet(seed, from.boot),
                known if known.is_up => node.meet(peer, known.boot),
                known => node.peers[peer].absent_since = node.peers[peer].absent_since.or(known.absent_since),
            }
        }
        node.is_member = true;
        let known = &mut cluster.nodes[seed].peers[host];
        let since = if known.is_up { &mut known.succeeded_at } else { &mut known.absent_since };
        if since.is_none() && !(known.is_up && self.has(Fault::SuccessorUnnoticed)) {
            cluster.now += 1;
            *since = Some(cluster.now);
        }
    }

    /// Clears what no later step can use, so that the checker takes states for equal that differ only in this.
    fn clear_unused(&self, cluster: &mut Cluster) {
        let may_restart = self.may_restart(cluster);
        if !may_restart {
            cluster.snapshot = None;
        }
        let nodes = &cluster.nodes;
        cluster.network.retain(|&mut Message { from, boot, proposal, body }| {
            let (from, leader) = (usize::from(from), &nodes[usize::from(proposal.host)]);
            let is_known = |node: &Node| node.host != from && node.peers[from].boot <= boot;
            let may_take = |node: &Node| is_known(node) && node.store.installed.is_none_or(|id| id.era < proposal.era);
            match body {
                Body::Request { .. } => may_restart || nodes.iter().any(may_take),
                Body::Vote { .. } => {
                    is_known(leader) && leader.votes.request(None).is_some_and(|it| it.proposal == proposal)
                }
            }
        });
    }
}

/// The votes define their identity by their hash.
impl PartialEq for Cluster {
    fn eq(&self, other: &Self) -> bool {
        let hasher = RandomState::new();
        hasher.hash_one(self) == hasher.hash_one(other)
    }
}

impl Cluster {
    fn send(&mut self, host: usize, proposal: LogId, body: Body) {
        let message = Message { from: host as u8, boot: self.nodes[host].boot, proposal, body };
        if let Err(index) = self.network.binary_search(&message) {
            self.network.insert(index, message);
        }
    }

    fn restart(&mut self, host: usize, from_disk: bool) {
        let Node { boot, store, has_disk, .. } = self.nodes[host];
        let mut node = Node::new(host, boot + 1, has_disk);
        if let (Some(snapshot), true) = (&self.snapshot, from_disk) {
            node.store = snapshot.store;
            node.inherit(snapshot.store.ended_era, &snapshot.pledges);
            // The members of a snapshot are absent from the start on.
            self.now += 1;
            (0..HOSTS).filter(|peer| *peer != host).for_each(|peer| node.peers[peer].absent_since = Some(self.now));
        } else if has_disk {
            self.snapshot = None;
        }
        self.formers.push(Former { host, boot, writes: store.writes });
        self.nodes[host] = node;
    }
}
