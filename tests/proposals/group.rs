//! A model of a consensus group whose leader follows the proposals of [`bruit::Proposals`]. The nodes that see the
//! members are real; only the consensus is modelled.
//!
//! A change is committed if the leader reaches more than half of the voters before the change, and more than half of
//! those after it. A leader that is cut off goes on for a while, but can commit nothing.

use std::collections::BTreeSet;

use bruit::{ConsensusGroup, Instant, NodeId, Proposal, ProposalOutcome, ProposalRules, Proposals, Span, Voters};
use bruit_sim::{HostId, World};

/// The time for which a leader tries to commit a change.
const COMMIT_WITHIN: Span = Span::secs(8);
/// The time without a leader after which the voters elect another one.
const ELECTION_AFTER: Span = Span::secs(3);
/// The time that gossip may take to tell all members that one has returned after a long absence.
const NEWS_TAKE: Span = Span::secs(30);
/// The same for a member that has restarted within a few seconds.
const RESTART_NEWS_TAKE: Span = Span::secs(5);

/// Applies a change to the members of a group.
pub fn apply(proposal: Proposal, voters: &mut Vec<NodeId>, learners: &mut Vec<NodeId>) {
    let member = proposal.member();
    voters.retain(|id| *id != member);
    learners.retain(|id| *id != member);
    match proposal {
        Proposal::AddLearner { .. } => learners.push(member),
        Proposal::Promote { .. } => voters.push(member),
        Proposal::Replace { gone, .. } => {
            voters.retain(|id| *id != gone);
            voters.push(member);
        }
        Proposal::Remove { .. } => {}
    }
}

/// Returns whether these voters have a majority that can reach each other through one of them. Those in `without` count
/// as voters that nobody reaches.
fn has_quorum(world: &World, voters: &[NodeId], without: &BTreeSet<NodeId>) -> bool {
    let votes: Vec<HostId> = hosts_of(world, voters).filter(|host| !without.contains(&world.id(*host))).collect();
    votes.iter().any(|leader| votes.iter().filter(|host| reach(world, *leader, **host)).count() * 2 > voters.len())
}

fn hosts_of<'a>(world: &'a World, ids: &'a [NodeId]) -> impl Iterator<Item = HostId> + 'a {
    world.running().map(|(host, _)| host).filter(|host| ids.contains(&world.id(*host)))
}

fn reach(world: &World, a: HostId, b: HostId) -> bool {
    world.network.connects(a, b) && world.network.connects(b, a)
}

/// A change that a leader tries to commit.
#[derive(Clone, Copy)]
struct Change {
    proposal: Proposal,
    /// The version of the group for which the change was proposed.
    version: u32,
    ready_at: Instant,
    begun: Instant,
}

/// The consensus part of one process.
struct Process {
    host: HostId,
    started: Instant,
    proposals: Proposals,
    /// The group's members, as far as this process has heard.
    known: (Vec<NodeId>, Vec<NodeId>),
    leads: bool,
    change: Option<Change>,
    /// The time since which the process is down, or reaches only a minority of the voters. It counts as back when it
    /// has reached a majority for [`NEWS_TAKE`].
    away_since: Option<Instant>,
    away_at: Instant,
}

/// The numbers of events in a history, or in all of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Seen {
    pub added: u32,
    pub promoted: u32,
    pub replaced: u32,
    pub removed: u32,
    pub refused: u32,
    pub given_up: u32,
    pub elections: u32,
    pub flaps: u32,
    /// Seconds without a majority.
    pub lost: u32,
    /// The same if no voter had been removed.
    pub lost_unreduced: u32,
    /// Seconds in which removed voters would have made a majority. They had returned after more than `gone_for`.
    pub missed_returns: u32,
}

impl Seen {
    pub fn add(&mut self, other: &Self) {
        self.added += other.added;
        self.promoted += other.promoted;
        self.replaced += other.replaced;
        self.removed += other.removed;
        self.refused += other.refused;
        self.given_up += other.given_up;
        self.elections += other.elections;
        self.flaps += other.flaps;
        self.lost += other.lost;
        self.lost_unreduced += other.lost_unreduced;
        self.missed_returns += other.missed_returns;
    }
}

/// The consensus group of a simulated cluster.
pub struct Group {
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
    pub seen: Seen,
    /// The rules that the proposals must follow, and those that [`Proposals`] gets. They differ only if a test plants
    /// a bug.
    pub rules: ProposalRules,
    given: ProposalRules,
    standing: Option<Voters>,
    /// All members that have ever been voters: the group as it would be without removals.
    unreduced: Vec<NodeId>,
    /// The removed voters that had really been out of reach for long enough.
    written_off: BTreeSet<NodeId>,
    pub errors: Vec<String>,
    version: u32,
    leader: Option<HostId>,
    leader_seen: Instant,
    processes: Vec<Process>,
}

impl Group {
    pub fn new((rules, given): (ProposalRules, ProposalRules), standing: Option<Voters>, founders: &[NodeId]) -> Self {
        Self {
            voters: founders.to_vec(),
            learners: Vec::new(),
            seen: Seen::default(),
            rules,
            given,
            standing,
            unreduced: founders.to_vec(),
            written_off: BTreeSet::new(),
            errors: Vec::new(),
            version: 0,
            leader: None,
            leader_seen: Instant::ZERO,
            processes: Vec::new(),
        }
    }

    /// Starts the consensus part of a process. It keeps only what is on its disk: the group's members.
    pub fn start(&mut self, now: Instant, host: HostId) {
        let proposals = Proposals::new(&self.given).expect("valid rules");
        let mut new = Process {
            host,
            started: now,
            proposals,
            known: (Vec::new(), Vec::new()),
            leads: false,
            change: None,
            away_since: None,
            away_at: now,
        };
        match self.processes.iter_mut().find(|process| process.host == host) {
            Some(old) => {
                (new.known, new.away_since, new.away_at) = (old.known.clone(), old.away_since, old.away_at);
                *old = new;
            }
            None => self.processes.push(new),
        }
    }

    /// Lets all processes look at the members, and the leaders make changes. Called once a second.
    pub fn tick(&mut self, world: &mut World) {
        self.elect(world);
        self.note_who_is_away(world);
        for at in 0..self.processes.len() {
            let host = self.processes[at].host;
            if !world.running().any(|(running, _)| running == host) {
                continue;
            }
            if self.leader.is_some_and(|leader| reach(world, host, leader)) {
                self.processes[at].known = (self.voters.clone(), self.learners.clone());
                self.processes[at].leads = self.leader == Some(host);
                if !self.processes[at].leads && self.processes[at].change.is_some() {
                    self.end_change(at, ProposalOutcome::GivenUp);
                }
            }
            self.processes[at].look(world, self.standing.as_ref());
            if self.processes[at].leads {
                self.lead(world, at);
            }
        }
        self.check_quorum(world);
    }

    fn majority_of(&self, world: &World, host: HostId, voters: &[NodeId]) -> bool {
        hosts_of(world, voters).filter(|other| reach(world, host, *other)).count() * 2 > voters.len()
    }

    fn elect(&mut self, world: &mut World) {
        let can_lead = |host: &HostId| self.majority_of(world, *host, &self.voters);
        let voters: Vec<HostId> = hosts_of(world, &self.voters).filter(can_lead).collect();
        if self.leader.is_some_and(|leader| voters.contains(&leader)) {
            self.leader_seen = world.now();
        } else if world.now().since(self.leader_seen) >= ELECTION_AFTER && !voters.is_empty() {
            let chosen = world.rng().below(voters.len() as u32) as usize;
            self.leader = Some(voters[chosen]);
            self.seen.elections += 1;
        }
    }

    fn note_who_is_away(&mut self, world: &World) {
        for at in 0..self.processes.len() {
            let host = self.processes[at].host;
            let runs = world.running().any(|(running, _)| running == host);
            let present = runs && self.majority_of(world, host, &self.voters);
            let (now, process) = (world.now(), &mut self.processes[at]);
            if !present {
                process.away_at = now;
                process.away_since.get_or_insert(now);
            } else if now.since(process.away_at) > NEWS_TAKE {
                process.away_since = None;
            }
        }
    }

    /// Lets a process that believes to lead the group take a proposal, or go on with its change.
    fn lead(&mut self, world: &mut World, at: usize) {
        let now = world.now();
        let process = &mut self.processes[at];
        if let Some(change) = process.change {
            return self.try_to_commit(world, at, change);
        }
        let Some(proposal) = process.proposals.take() else { return };
        assert_eq!(process.proposals.take(), None, "a second proposal");
        if world.rng().below(10) == 0 {
            process.proposals.finish(ProposalOutcome::Refused);
            self.seen.refused += 1;
        } else {
            let ready_at = now + Span::secs(world.rng().below(6).into());
            process.change = Some(Change { proposal, version: self.version, ready_at, begun: now });
        }
    }

    fn try_to_commit(&mut self, world: &mut World, at: usize, change: Change) {
        let (now, host) = (world.now(), self.processes[at].host);
        let (mut voters, mut learners) = (self.voters.clone(), self.learners.clone());
        apply(change.proposal, &mut voters, &mut learners);
        let agreed = [&self.voters, &voters].iter().all(|voters| self.majority_of(world, host, voters));
        if now < change.ready_at || self.leader != Some(host) || !agreed {
            if now.since(change.begun) >= COMMIT_WITHIN {
                self.seen.given_up += 1;
                self.end_change(at, ProposalOutcome::GivenUp);
            }
            return;
        }
        self.check_change(world, &change);
        self.version += 1;
        (self.voters, self.learners) = (voters, learners);
        for id in &self.voters {
            self.written_off.remove(id);
            if !self.unreduced.contains(id) {
                self.unreduced.push(*id);
            }
        }
        self.end_change(at, ProposalOutcome::CarriedOut);
        if let Proposal::Replace { gone: member, .. } | Proposal::Remove { member } = change.proposal {
            // The name will not return, so it need not count in the standing any more. This fails if gossip has
            // forgotten the member already.
            let _ = world.remove(host, member);
        }
    }

    fn end_change(&mut self, at: usize, outcome: ProposalOutcome) {
        self.processes[at].change = None;
        self.processes[at].proposals.finish(outcome);
    }

    /// Checks a change against what really happened to the members, which no node knows.
    fn check_change(&mut self, world: &World, change: &Change) {
        let Change { proposal, version, begun, .. } = *change;
        if version != self.version {
            self.errors.push(format!("{proposal:?} at the same time as another change"));
        }
        let process = |id: NodeId| self.processes.iter().find(|process| world.id(process.host) == id).expect("started");
        // If the member has restarted since the proposal, or just before, the leader could not know it.
        let known_restart = |id: NodeId| Some(begun.since(process(id).started)).filter(|up| *up > RESTART_NEWS_TAKE);
        let away_for = |id: NodeId| process(id).away_since.map_or(Span::ZERO, |since| world.now().since(since));
        let (added, removed) = match proposal {
            Proposal::AddLearner { member } | Proposal::Promote { member } => (Some(member), None),
            Proposal::Replace { member, gone } => (Some(member), Some(gone)),
            Proposal::Remove { member } => (None, Some(member)),
        };
        if let Some(up_for) = added.and_then(known_restart).filter(|up_for| *up_for < self.rules.stable_for.into()) {
            self.errors.push(format!("{proposal:?} after only {} ms", up_for.as_millis()));
        }
        if let Some((gone, away_for)) = removed.map(|gone| (gone, away_for(gone))) {
            if away_for + NEWS_TAKE >= self.rules.gone_for.into() {
                self.written_off.insert(gone);
            } else {
                self.errors.push(format!("{proposal:?} after only {} ms", away_for.as_millis()));
            }
        }
        let left = self.voters.iter().filter(|id| Some(**id) != removed).count() + usize::from(added.is_some());
        if left < self.voters.len().min(self.rules.voters as usize) {
            self.errors.push(format!("{proposal:?} leaves {left} voters"));
        }
        *match proposal {
            Proposal::AddLearner { .. } => &mut self.seen.added,
            Proposal::Promote { .. } => &mut self.seen.promoted,
            Proposal::Replace { .. } => &mut self.seen.replaced,
            Proposal::Remove { .. } => &mut self.seen.removed,
        } += 1;
    }

    /// Compares the group with what it would be if the same voters had been added, but none removed.
    ///
    /// Whenever that group has a majority, the real one must have one too. Voters that were out of reach for longer
    /// than `gone_for` do not count for this, even if they have returned. So if hosts that return do so within
    /// `gone_for`, removals never cost a majority.
    fn check_quorum(&mut self, world: &World) {
        let nobody = BTreeSet::new();
        let lost = !has_quorum(world, &self.voters, &nobody);
        let lost_unreduced = !has_quorum(world, &self.unreduced, &nobody);
        if lost && has_quorum(world, &self.unreduced, &self.written_off) {
            let error = format!("the removals cost {:?} the majority", self.voters);
            if self.errors.last() != Some(&error) {
                self.errors.push(error);
            }
        }
        self.seen.lost += u32::from(lost);
        self.seen.lost_unreduced += u32::from(lost_unreduced);
        self.seen.missed_returns += u32::from(lost && !lost_unreduced);
    }
}

impl Process {
    fn look(&mut self, world: &World, voters: Option<&Voters>) {
        let node = world.node(self.host).expect("it runs");
        let seen = voters.map(|voters| voters.seen(node.members().map(|member| (member.state, member.tags()))));
        let standing = seen.map_or(bruit::Standing::Undeclared, |seen| seen.standing());
        let members = node.members().map(|member| (member.id, member.state, member.incarnation));
        let group = ConsensusGroup { voters: &self.known.0, learners: &self.known.1 };
        self.proposals.observe(Instant::ZERO + world.clock(self.host), standing, members, group);
    }
}
