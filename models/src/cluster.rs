//! Three members, the network between them, and their restarts and disks. Lists the steps that can happen next.

use crate::promises::Unset;
use crate::records::{CHECKPOINTS, Checkpoint, Era, Records};
use crate::replica::{Notice, Replica};
use crate::rule::{Rule, Rules};
use crate::set::Set;

const HOSTS: usize = 3;
/// The host that has a disk and restarts first. All hosts are alike at the start, so any one would do.
const RESTARTED: usize = HOSTS - 1;

/// How much may happen in one history.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The most additions and unsets, up to 4.
    pub writes: usize,
    /// The most checkpoints, up to 3. Proposals that fail do not count.
    pub checkpoints: u8,
    /// The number of eras that can be folded. Members also write in the era after them.
    pub eras: Era,
    /// The most proposals that are open at the same time.
    pub leaders: usize,
    /// The most restarts.
    pub restarts: u8,
    /// Whether the member that restarts first has a disk.
    pub has_disk: bool,
    /// Whether members drop overwritten entries before they are folded.
    pub has_drops: bool,
    /// Whether members may be away for longer than the others wait, restore a backup, or found a cluster with a wrong
    /// clock. Only these accidents, and a second cluster of several members, permit the report of a dropped write.
    pub has_accidents: bool,
}

/// The design within some bounds. This is what the checker explores.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    bounds: Bounds,
    rules: Rules,
    first_steps: &'static [Step],
}

/// One step of a history. Hosts, writes and checkpoints are named by their indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say it all")]
pub enum Step {
    /// A user adds to the counter, or unsets it. The member uses its open log, or opens one of the given era.
    Write { host: usize, unsets: bool, new_log: Option<Era> },
    /// A page with a write arrives.
    TakeWrite { host: usize, write: u8 },
    /// A member drops an overwritten entry, or gets a page that shows its absence.
    Drop { host: usize, write: u8 },
    /// The last missing part of a checkpoint arrives.
    Install { host: usize, checkpoint: u8 },
    /// A member pledges a new checkpoint, and asks the others to confirm it.
    Propose { host: usize, checkpoint: u8, through: Era },
    /// A member pledges a proposal, and votes for it.
    Confirm { host: usize, checkpoint: u8 },
    /// A leader writes its checkpoint. It wins or loses against those of the same era that exist.
    Commit { host: usize, wins: bool },
    /// A member writes its state to its disk.
    Store,
    /// A process ends, and another one starts under its name.
    Restart { host: usize, from_disk: bool },
    /// A member that has met nobody founds a cluster.
    Found { host: usize, is_clock_right: bool },
    /// Two processes learn of each other.
    Meet(usize, usize),
}

/// A checkpoint that its leader has not written yet. The digests of its request follow from the leader's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Proposal {
    checkpoint: u8,
    confirmed: Set,
}

/// The datagrams that a member has been sent. Each may arrive at any time, any number of times, or never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Mail {
    writes: Set,
    absences: Set,
    checkpoints: Set,
}

/// One process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Member {
    pub replica: Replica,
    /// The lowest era that its wall clock can give. It is 0 until it belongs to a cluster.
    clock: Era,
    proposal: Option<Proposal>,
    /// The process that it knows on each host, counted from 1. It is 0 if it knows none.
    processes: [u8; HOSTS],
    /// The datagrams from each host. They are bound to this process, and its successor does not get them. Where the
    /// sender does not matter any more, they are listed under the member's own host.
    mail: [Mail; HOSTS],
}

/// The data folder of the host that restarts first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Disk {
    replica: Replica,
    clock: Era,
    /// Whether it is from before the last vote of its member.
    is_backup: bool,
}

/// One state of the model.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cluster {
    pub(crate) records: Records,
    pub(crate) members: [Member; HOSTS],
    disk: Disk,
    restarts_left: u8,
    has_restarted: bool,
    /// For each write that is an unset, what its user expects of it.
    pub(crate) unsets: [Option<Unset>; 4],
    /// Whether any member has reported a dropped write.
    pub(crate) is_told: bool,
    pub(crate) has_had_accident: bool,
}

impl Design {
    /// Returns the design with all its rules.
    #[must_use]
    pub const fn new(bounds: Bounds) -> Self {
        Self { bounds, rules: Rules { without: None }, first_steps: &[] }
    }

    /// Switches one rule off.
    #[must_use]
    pub const fn without(self, rule: Rule) -> Self {
        Self { rules: Rules { without: Some(rule) }, ..self }
    }

    /// Restricts the search to the histories that begin with these steps.
    #[must_use]
    pub const fn beginning_with(self, first_steps: &'static [Step]) -> Self {
        Self { first_steps, ..self }
    }

    /// Returns three members that know each other, after the first steps.
    pub(crate) fn start(self) -> Cluster {
        let member = Member { clock: 1, processes: [1; HOSTS], ..Member::default() };
        let mut cluster =
            Cluster { members: [member; HOSTS], restarts_left: self.bounds.restarts, ..Cluster::default() };
        cluster.store();
        self.first_steps.iter().fold(cluster, |cluster, step| {
            let mut possible = Vec::new();
            self.list_steps(&cluster, &mut possible);
            assert!(possible.contains(step), "{step:?} is not possible here");
            self.after(&cluster, *step)
        })
    }

    /// Returns the highest era in which members write: the first one that is never folded.
    const fn last_era(self) -> Era {
        self.bounds.eras + 1
    }

    /// Adds the steps that are possible next.
    pub(crate) fn list_steps(self, cluster: &Cluster, steps: &mut Vec<Step>) {
        for (host, member) in cluster.members.iter().enumerate() {
            if member.clock > 0 {
                self.list_writes(cluster, host, steps);
                self.list_folding(cluster, host, steps);
            }
            self.list_restarts(cluster, host, steps);
            for mail in member.mail {
                steps.extend(mail.writes.iter().map(|write| Step::TakeWrite { host, write }));
                steps.extend(mail.absences.iter().map(|write| Step::Drop { host, write }));
                steps.extend(mail.checkpoints.iter().map(|checkpoint| Step::Install { host, checkpoint }));
            }
        }
    }

    fn list_writes(self, Cluster { records, members, .. }: &Cluster, host: usize, steps: &mut Vec<Step>) {
        let Member { replica, clock, .. } = members[host];
        if records.writes.len() < self.bounds.writes {
            let has_key = !(replica.entries(records) | replica.sum(records)).is_empty();
            let eras = clock.max(replica.lowest_era(records))..=self.last_era();
            for new_log in eras.map(Some).chain(replica.open.map(|_| None)) {
                steps.push(Step::Write { host, unsets: false, new_log });
                steps.extend(has_key.then_some(Step::Write { host, unsets: true, new_log }));
            }
        }
        if self.bounds.has_drops {
            steps.extend(replica.droppable(self.rules, records).iter().map(|write| Step::Drop { host, write }));
        }
    }

    fn list_folding(self, Cluster { records, members, .. }: &Cluster, host: usize, steps: &mut Vec<Step>) {
        let (member, rules) = (&members[host], self.rules);
        if let Some(Proposal { checkpoint, confirmed }) = member.proposal {
            if confirmed.len() as usize == HOSTS || self.bounds.has_accidents {
                let through = records.checkpoint(checkpoint).through;
                let has_rival = records.checkpoints.iter().any(|other| other.through == through && other.luck != 0);
                steps.push(Step::Commit { host, wins: true });
                steps.extend(has_rival.then_some(Step::Commit { host, wins: false }));
            }
            for (host, voter) in members.iter().enumerate().filter(|(host, _)| !confirmed.has(*host as u8)) {
                let knows_the_same = voter.processes == member.processes;
                let is_asked = voter.processes[host] == member.processes[host];
                if is_asked && knows_the_same && voter.replica.agrees(rules, records, &member.replica, checkpoint) {
                    steps.push(Step::Confirm { host, checkpoint });
                }
            }
        } else if members.iter().filter_map(|other| other.proposal).count() < self.bounds.leaders {
            let Some(checkpoint) = (1..=self.bounds.checkpoints).find(|index| records.checkpoint(*index).through == 0)
            else {
                return;
            };
            let eras = records.checkpoint(member.replica.checkpoint).through + 1..self.last_era();
            steps.extend(eras.map(|through| Step::Propose { host, checkpoint, through }));
        }
    }

    fn list_restarts(self, cluster: &Cluster, host: usize, steps: &mut Vec<Step>) {
        if cluster.may_restart(host) {
            steps.push(Step::Restart { host, from_disk: false });
            if self.bounds.has_disk && host == RESTARTED {
                steps.extend([Step::Store, Step::Restart { host, from_disk: true }]);
            }
        }
        if cluster.members[host].clock == 0 {
            steps.push(Step::Found { host, is_clock_right: true });
            steps.extend(self.bounds.has_accidents.then_some(Step::Found { host, is_clock_right: false }));
        }
        // One of the two must belong to a cluster.
        let is_member = |host: usize| cluster.members[host].clock > 0;
        let may_meet = |other: &usize| !cluster.have_met(host, *other) && (is_member(host) || is_member(*other));
        steps.extend((0..host).filter(may_meet).map(|other| Step::Meet(other, host)));
    }

    /// Returns the state after a step.
    pub(crate) fn after(self, before: &Cluster, step: Step) -> Cluster {
        let (mut cluster, rules) = (before.clone(), self.rules);
        let Cluster { records, members, unsets: expected, .. } = &mut cluster;
        let mut notice = Notice::None;
        match step {
            Step::Write { host, unsets, new_log } => {
                expected[records.writes.len()] = unsets.then(|| Unset::at(&members[host].replica, records));
                members[host].replica.write(rules, records, unsets, new_log);
            }
            Step::TakeWrite { host, write } => notice = members[host].replica.take_write(rules, records, write),
            Step::Drop { host, write } => members[host].replica.drop_entry(records, write),
            Step::Install { host, checkpoint } => notice = members[host].replica.install(rules, records, checkpoint),
            Step::Propose { host, checkpoint, through } => {
                records.checkpoints[usize::from(checkpoint)].through = through;
                members[host].proposal = Some(Proposal { checkpoint, confirmed: Set::EMPTY });
                self.confirm(&mut cluster, host, checkpoint);
            }
            Step::Confirm { host, checkpoint } => self.confirm(&mut cluster, host, checkpoint),
            Step::Commit { host, wins } => notice = self.commit(&mut cluster, host, wins),
            Step::Store => cluster.store(),
            Step::Restart { host, from_disk } => cluster.restart(host, from_disk),
            Step::Found { host, is_clock_right } => {
                // Leaders fold only eras that their clocks have passed.
                let uses_clock = is_clock_right && rules.has(Rule::FounderUsesClock);
                members[host].clock = if uses_clock { self.last_era() } else { 1 };
                cluster.has_had_accident |= !is_clock_right;
            }
            Step::Meet(a, b) => self.meet(&mut cluster, a, b),
        }
        cluster.is_told |= notice == Notice::Dropped;
        self.end_outdated_proposals(before, &mut cluster);
        self.send(&mut cluster);
        self.clear_unused(&mut cluster);
        cluster
    }

    fn confirm(self, cluster: &mut Cluster, host: usize, checkpoint: u8) {
        let mut proposals = cluster.members.iter_mut().filter_map(|member| member.proposal.as_mut());
        let proposal = proposals.find(|open| open.checkpoint == checkpoint).expect("only proposals are confirmed");
        proposal.confirmed = proposal.confirmed | Set::of(host as u8);
        cluster.members[host].replica.pledge(self.rules, &cluster.records, checkpoint);
        if host == RESTARTED {
            // A backup is a disk that has missed this write.
            if self.bounds.has_accidents {
                cluster.disk.is_backup = true;
            } else {
                cluster.store();
            }
        }
    }

    fn commit(self, cluster: &mut Cluster, host: usize, wins: bool) -> Notice {
        let (Member { replica, proposal, .. }, records) = (&mut cluster.members[host], &mut cluster.records);
        let Proposal { checkpoint, confirmed } = proposal.take().expect("only proposals are committed");
        cluster.has_had_accident |= self.bounds.has_accidents && (confirmed.len() as usize) < HOSTS;
        let through = records.checkpoint(checkpoint).through;
        let of_the_era = records.checkpoints.iter().filter(|other| other.through == through && other.luck != 0);
        let luck = (of_the_era.count() as i8 + 1) * if wins { 1 } else { -1 };
        records.checkpoints[usize::from(checkpoint)] =
            Checkpoint { luck, ..replica.fold(self.rules, records, through) };
        replica.install(self.rules, records, checkpoint)
    }

    fn meet(self, cluster: &mut Cluster, a: usize, b: usize) {
        cluster.has_had_accident |= cluster.is_apart(a) && cluster.is_apart(b);
        for (host, other) in [(a, b), (b, a)] {
            let (Member { replica, processes, clock, .. }, member) =
                (cluster.members[other], &mut cluster.members[host]);
            if member.processes[other] != processes[other] && self.rules.has(Rule::RefuseFormerProcesses) {
                member.mail[other] = Mail::default();
            }
            member.replica.inherit(self.rules, &cluster.records, &replica);
            member.processes[other] = processes[other];
            if member.clock == 0 {
                member.clock = clock;
            }
        }
    }

    /// Ends the proposals whose leaders have another parent, other logs or other processes than they have asked for.
    ///
    /// A checkpoint that is never written changes no value, so its index is removed everywhere and used again.
    fn end_outdated_proposals(self, before: &Cluster, cluster: &mut Cluster) {
        for (host, was) in before.members.iter().enumerate() {
            let Some(Proposal { checkpoint, .. }) = was.proposal else { continue };
            let (is, records) = (&cluster.members[host], &mut cluster.records);
            let Checkpoint { through, luck, .. } = records.checkpoint(checkpoint);
            let has_new_logs = !records.up_to(through, is.replica.known - was.replica.known).is_empty();
            let is_outdated = is.proposal.is_none()
                || is.replica.checkpoint != was.replica.checkpoint
                || has_new_logs && self.rules.has(Rule::NewLogsVoidVotes)
                || is.processes != was.processes;
            if luck != 0 || !is_outdated {
                continue;
            }
            let ended = Set::of(checkpoint);
            cluster.members[host].proposal = None;
            records.checkpoints[usize::from(checkpoint)] = Checkpoint::default();
            for write in &mut records.writes {
                write.pledges = write.pledges - ended;
            }
            for replica in cluster.replicas_mut() {
                replica.pledges = replica.pledges - ended;
            }
        }
    }

    /// Lets each member send all that it holds to those that it has met. Drops the datagrams that can change nothing.
    fn send(self, cluster: &mut Cluster) {
        let (records, rules) = (&cluster.records, self.rules);
        let entries = cluster.members.each_ref().map(|member| member.replica.entries(records));
        for to in 0..HOSTS {
            let (receiver, mut all) = (cluster.members[to].replica, cluster.members[to].mail);
            for from in (0..HOSTS).filter(|from| *from != to && cluster.have_met(*from, to)) {
                let (sender, earlier) = (cluster.members[from].replica, std::mem::take(&mut all[from]));
                let may_end = cluster.may_restart(from) || cluster.restarts_left > 1;
                let mail = &mut all[if may_end { from } else { to }];
                mail.writes = mail.writes | earlier.writes | entries[from];
                mail.absences = mail.absences | earlier.absences | sender.dropped;
                mail.checkpoints = mail.checkpoints | earlier.checkpoints | Set::of(sender.checkpoint);
            }
            let unknown = receiver.not_void(rules, records, Set::below(records.writes.len()) - receiver.known);
            let preferred = Set::below(CHECKPOINTS).filter(|index| receiver.prefers(rules, records, index));
            cluster.members[to].mail = all.map(|mail| Mail {
                writes: mail.writes & unknown,
                absences: mail.absences & (unknown | entries[to]),
                checkpoints: mail.checkpoints & preferred,
            });
        }
    }

    /// Clears what no later step can use, so that the checker takes states for equal that differ only in this.
    fn clear_unused(self, cluster: &mut Cluster) {
        if !(self.bounds.has_disk && cluster.may_restart(RESTARTED)) {
            cluster.disk = Disk::default();
        }
        if self.rules.has(Rule::WriterIsProcess) {
            cluster.disk.replica.open = None;
        }
        let (is_told, has_written_all) = (cluster.is_told, cluster.records.writes.len() == self.bounds.writes);
        for replica in cluster.replicas_mut() {
            if has_written_all {
                (replica.open, replica.pledges, replica.heard_of) = (None, Set::EMPTY, Set::EMPTY);
            }
            if is_told {
                (replica.reached, replica.seen_gone, replica.heard_of) = (Set::EMPTY, Set::EMPTY, Set::EMPTY);
            }
        }
        if has_written_all {
            for member in &mut cluster.members {
                member.clock = member.clock.min(1);
            }
        }
        if is_told {
            cluster.unsets = [None; 4];
        }
    }
}

impl Cluster {
    /// Returns one state for all those that differ from this one only in the order of hosts that are alike.
    #[must_use]
    pub fn in_standard_order(&self) -> Self {
        let orders = [[0, 1, 2], [1, 0, 2], [0, 2, 1], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
        let permitted = &orders[..if self.restarts_left > 0 { 2 } else { orders.len() }];
        let reordered = permitted.iter().map(|order| {
            let reorder = |proposal: Proposal| Proposal {
                confirmed: Set::below(HOSTS).filter(|host| proposal.confirmed.has(order[usize::from(host)] as u8)),
                ..proposal
            };
            order.map(|host| self.members[host]).map(|member| Member {
                proposal: member.proposal.map(reorder),
                processes: order.map(|host| member.processes[host]),
                mail: order.map(|host| member.mail[host]),
                ..member
            })
        });
        Self { members: reordered.min().expect("there are orders"), ..self.clone() }
    }

    /// Returns the replicas of all members, and the one on the disk.
    fn replicas_mut(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.members.iter_mut().map(|member| &mut member.replica).chain([&mut self.disk.replica])
    }

    /// Returns whether the process on a host may be the next one to be replaced.
    const fn may_restart(&self, host: usize) -> bool {
        self.restarts_left > 0 && (host == RESTARTED || self.has_restarted)
    }

    fn have_met(&self, a: usize, b: usize) -> bool {
        let (one, other) = (self.members[a].processes, self.members[b].processes);
        (one[a], one[b]) == (other[a], other[b])
    }

    /// Returns whether a process has met nobody, and has nothing from the cluster that was there at the start.
    fn is_apart(&self, host: usize) -> bool {
        let Member { clock, processes, .. } = self.members[host];
        clock != 1 && processes.iter().filter(|process| **process > 0).count() == 1
    }

    fn store(&mut self) {
        let Member { replica, clock, .. } = self.members[RESTARTED];
        self.disk = Disk { replica, clock, is_backup: false };
    }

    fn restart(&mut self, host: usize, from_disk: bool) {
        let mut processes = [0; HOSTS];
        processes[host] = self.members[host].processes[host] + 1;
        let Disk { replica, clock, is_backup } = if from_disk { self.disk } else { Disk::default() };
        self.members[host] = Member { replica, clock, processes, ..Member::default() };
        self.has_had_accident |= is_backup;
        (self.restarts_left, self.has_restarted) = (self.restarts_left - 1, true);
    }
}
