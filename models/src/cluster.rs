//! Three members, the network between them, and their restarts and disks. Lists the steps that can happen next.

use crate::records::{Checkpoint, Era, Records, Set};
use crate::replica::{Notice, Replica};
use crate::rule::{Rule, Rules};

const HOSTS: usize = 3;
/// The host that has a disk and restarts first. All hosts are alike at the start, so it does not matter which one it is.
const RESTARTED: usize = HOSTS - 1;

/// How much may happen in one history.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The most additions and unsets, up to 4.
    pub writes: usize,
    /// The most checkpoints.
    pub checkpoints: usize,
    /// The most proposals for a checkpoint that are open at the same time: 1 or 2.
    pub leaders: usize,
    /// The most restarts.
    pub restarts: u8,
    /// Whether the member that restarts first has a disk.
    pub has_disk: bool,
    /// Whether members may be away for longer than the others wait, restore a backup, or found a cluster with a wrong
    /// clock. Only these accidents may make a member report a dropped write.
    pub has_accidents: bool,
}

/// The design within some bounds. This is what the checker explores.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    bounds: Bounds,
    pub(crate) rules: Rules,
}

/// One step of a history. Hosts, writes and checkpoints are named by their indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of the fields say it all")]
pub enum Step {
    /// A user adds to the counter, or unsets it. The member may end its era first.
    Write { host: usize, unsets: bool, ends_era: bool },
    /// A datagram with a write arrives.
    TakeWrite { host: usize, write: u8 },
    /// The last missing part of a checkpoint arrives.
    TakeCheckpoint { host: usize, checkpoint: u8 },
    /// A member asks the others to confirm its next checkpoint.
    Propose { host: usize, proposal: usize },
    /// A member confirms a proposal.
    Confirm { host: usize, proposal: usize },
    /// A leader writes its checkpoint. Any process that has confirmed it may play the leader.
    Commit { host: usize, proposal: usize },
    /// A member writes its state to its disk.
    Store,
    /// A process ends, and another one starts under its name.
    Restart { host: usize, from_disk: bool },
    /// A member that has met nobody founds a cluster.
    Found { host: usize, is_clock_right: bool },
    /// Two members learn each other's present process and era.
    Meet(usize, usize),
    /// A timer drops an unset. It is only there if [`Rule::RemovalsStay`] is switched off.
    Forget { host: usize, write: u8 },
}

/// A checkpoint that its leader has not written yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Proposal {
    checkpoint: Checkpoint,
    instances: [u8; HOSTS],
    confirmed: Set,
}

/// The datagrams that a member has been sent. Each may arrive at any time, any number of times, or never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Mail {
    writes: Set,
    checkpoints: Set,
}

/// One process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Member {
    pub replica: Replica,
    /// The process that it knows on each host, counted from 1. It is 0 if it knows none.
    instances: [u8; HOSTS],
    /// The datagrams from each host. They are bound to this process, and its successor does not get them. Where the
    /// sender does not matter any more, they are listed under the member's own host.
    mail: [Mail; HOSTS],
}

/// One state of the model.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cluster {
    pub(crate) records: Records,
    pub(crate) members: [Member; HOSTS],
    proposals: [Option<Proposal>; 2],
    disk: Replica,
    /// Whether the disk is from before the last confirmation of its member.
    is_disk_a_backup: bool,
    restarts_left: u8,
    has_restarted: bool,
    /// Whether any member has reported a dropped write.
    pub(crate) is_told: bool,
    pub(crate) has_had_accident: bool,
}

impl Design {
    /// Returns the design with all its rules.
    #[must_use]
    pub const fn new(bounds: Bounds) -> Self {
        Self { bounds, rules: Rules { without: None } }
    }

    /// Switches one rule off.
    #[must_use]
    pub const fn without(self, rule: Rule) -> Self {
        Self { rules: Rules { without: Some(rule) }, ..self }
    }

    /// Returns three members that know each other, and have written nothing.
    pub(crate) fn start(self) -> Cluster {
        let replica = Replica { era: 1, ..Replica::default() };
        Cluster {
            records: Records::new(),
            members: [Member { replica, instances: [1; HOSTS], ..Member::default() }; HOSTS],
            proposals: [None; 2],
            disk: replica,
            is_disk_a_backup: false,
            restarts_left: self.bounds.restarts,
            has_restarted: false,
            is_told: false,
            has_had_accident: false,
        }
    }

    /// Returns the highest era in which members write: the first one that is never folded.
    const fn last_era(self) -> Era {
        self.bounds.checkpoints as Era + 1
    }

    /// Adds the steps that are possible next.
    pub(crate) fn list_steps(self, cluster: &Cluster, steps: &mut Vec<Step>) {
        for host in 0..HOSTS {
            self.list_writes(cluster, host, steps);
            self.list_folding(cluster, host, steps);
            self.list_restarts(cluster, host, steps);
            for mail in cluster.members[host].mail {
                steps.extend(mail.writes.iter().map(|write| Step::TakeWrite { host, write }));
                steps.extend(mail.checkpoints.iter().map(|checkpoint| Step::TakeCheckpoint { host, checkpoint }));
            }
        }
    }

    fn list_writes(self, Cluster { records, members, .. }: &Cluster, host: usize, steps: &mut Vec<Step>) {
        let replica = members[host].replica;
        if replica.era > 0 && records.writes.len() < self.bounds.writes {
            let has_value = !replica.value(self.rules, records).all().is_empty();
            for (unsets, ends_era) in [(false, false), (false, true), (true, false), (true, true)] {
                if (has_value || !unsets) && (replica.era < self.last_era() || !ends_era) {
                    steps.push(Step::Write { host, unsets, ends_era });
                }
            }
        }
        if !self.rules.has(Rule::RemovalsStay) {
            steps.extend(
                (replica.held - records.additions(replica.held)).iter().map(|write| Step::Forget { host, write }),
            );
        }
    }

    fn list_folding(self, cluster: &Cluster, host: usize, steps: &mut Vec<Step>) {
        let (member, records) = (&cluster.members[host], &cluster.records);
        if records.checkpoints.len() > self.bounds.checkpoints || member.replica.era == 0 {
            return;
        }
        let next = member.replica.next_checkpoint(self.rules, records);
        for (proposal, open) in cluster.proposals[..self.bounds.leaders].iter().enumerate() {
            steps.push(Step::Propose { host, proposal });
            let Some(Proposal { checkpoint, instances, confirmed }) = *open else { continue };
            if confirmed.has(host as u8) {
                let may_stop_waiting = self.bounds.has_accidents || !self.rules.has(Rule::AllConfirm);
                let is_same =
                    instances[host] == member.instances[host] && checkpoint.parent == member.replica.checkpoint;
                if is_same && (confirmed.len() as usize == HOSTS || may_stop_waiting) {
                    steps.push(Step::Commit { host, proposal });
                }
            } else if checkpoint == next
                && (instances == member.instances || !self.rules.has(Rule::ConfirmSameInstances))
            {
                steps.push(Step::Confirm { host, proposal });
            }
        }
    }

    fn list_restarts(self, cluster: &Cluster, host: usize, steps: &mut Vec<Step>) {
        if cluster.may_restart(host) {
            steps.push(Step::Restart { host, from_disk: false });
            if self.bounds.has_disk && host == RESTARTED {
                steps.extend([Step::Store, Step::Restart { host, from_disk: true }]);
            }
        }
        if cluster.members[host].replica.era == 0 {
            steps.push(Step::Found { host, is_clock_right: true });
            steps.extend(self.bounds.has_accidents.then_some(Step::Found { host, is_clock_right: false }));
        }
        // One of the two must belong to a cluster.
        let has_era = |host: usize| cluster.members[host].replica.era > 0;
        let may_meet = |other: &usize| !cluster.have_met(host, *other) && (has_era(host) || has_era(*other));
        steps.extend((0..host).filter(may_meet).map(|other| Step::Meet(other, host)));
    }

    /// Returns the state after a step.
    pub(crate) fn after(self, before: &Cluster, step: Step) -> Cluster {
        let (mut cluster, rules) = (before.clone(), self.rules);
        let Cluster { records, members, .. } = &mut cluster;
        let mut notice = Notice::None;
        match step {
            Step::Write { host, unsets, ends_era } => {
                let stamp = self.next_stamp(before, host);
                members[host].replica.era += Era::from(ends_era);
                members[host].replica.write(rules, records, stamp, unsets);
            }
            Step::TakeWrite { host, write } => notice = members[host].replica.take_write(rules, records, write),
            Step::TakeCheckpoint { host, checkpoint } => {
                notice = members[host].replica.take_checkpoint(rules, records, checkpoint);
            }
            Step::Propose { host, proposal } => {
                let Member { replica, instances, .. } = members[host];
                let checkpoint = replica.next_checkpoint(rules, records);
                cluster.proposals[proposal] = Some(Proposal { checkpoint, instances, confirmed: Set::EMPTY });
                self.confirm(&mut cluster, host, proposal);
            }
            Step::Confirm { host, proposal } => self.confirm(&mut cluster, host, proposal),
            Step::Commit { host, proposal } => notice = self.commit(&mut cluster, host, proposal),
            Step::Store => (cluster.disk, cluster.is_disk_a_backup) = (members[RESTARTED].replica, false),
            Step::Restart { host, from_disk } => cluster.restart(host, from_disk),
            Step::Found { host, is_clock_right } => {
                // Eras end less often than the clock ticks, so it is ahead of the eras of all older clusters.
                let uses_clock = is_clock_right && rules.has(Rule::FounderUsesClock);
                members[host].replica.era = if uses_clock { self.last_era() } else { 1 };
                cluster.has_had_accident |= !is_clock_right;
            }
            Step::Meet(a, b) => self.meet(&mut cluster, a, b),
            Step::Forget { host, write } => members[host].replica.held = members[host].replica.held - Set::of(write),
        }
        cluster.is_told |= notice == Notice::Dropped;
        self.send(&mut cluster);
        self.drop_unused(&mut cluster);
        cluster
    }

    fn next_stamp(self, cluster: &Cluster, host: usize) -> u8 {
        let (records, replica) = (&cluster.records, cluster.members[host].replica);
        if self.rules.has(Rule::WriterIsInstance) {
            return records.writes.len() as u8;
        }
        // The member counts on from the last write of its name that it knows.
        let known = replica.reached.filter(|write| usize::from(records.write(write).stamp) % HOSTS == host);
        (known.len() as usize * HOSTS + host) as u8
    }

    fn confirm(self, cluster: &mut Cluster, host: usize, proposal: usize) {
        let proposal = cluster.proposals[proposal].as_mut().expect("only proposals are confirmed");
        proposal.confirmed = proposal.confirmed | Set::of(host as u8);
        let (next_era, replica) = (proposal.checkpoint.through + 1, &mut cluster.members[host].replica);
        if self.rules.has(Rule::ConfirmationEndsEra) {
            replica.era = replica.era.max(next_era);
        }
        if host == RESTARTED && self.rules.has(Rule::ConfirmOnlyStored) {
            // A backup is a disk that has missed this write.
            cluster.is_disk_a_backup = self.bounds.has_accidents;
            if !cluster.is_disk_a_backup {
                cluster.disk = *replica;
            }
        }
    }

    fn commit(self, cluster: &mut Cluster, host: usize, proposal: usize) -> Notice {
        let proposal = cluster.proposals[proposal].take().expect("only proposals are committed");
        cluster.has_had_accident |= self.bounds.has_accidents && (proposal.confirmed.len() as usize) < HOSTS;
        let index = cluster.records.index_of(proposal.checkpoint);
        cluster.members[host].replica.take_checkpoint(self.rules, &cluster.records, index)
    }

    fn meet(self, cluster: &mut Cluster, a: usize, b: usize) {
        let era = cluster.members[a].replica.era.max(cluster.members[b].replica.era);
        for (host, other) in [(a, b), (b, a)] {
            let instance = cluster.members[other].instances[other];
            let member = &mut cluster.members[host];
            if member.instances[other] != instance && self.rules.has(Rule::RefuseFormerInstances) {
                member.mail[other] = Mail::default();
            }
            (member.instances[other], member.replica.era) = (instance, era);
        }
    }

    /// Lets each member send all that it holds to those that it has met. Drops the datagrams that can change nothing.
    fn send(self, cluster: &mut Cluster) {
        for to in 0..HOSTS {
            let (receiver, mut all) = (cluster.members[to].replica, cluster.members[to].mail);
            for from in (0..HOSTS).filter(|from| *from != to && cluster.have_met(*from, to)) {
                let (sender, earlier) = (cluster.members[from].replica, std::mem::take(&mut all[from]));
                let may_end = cluster.may_restart(from) || cluster.restarts_left > 1;
                let mail = &mut all[if may_end { from } else { to }];
                mail.writes = mail.writes | earlier.writes | sender.held;
                mail.checkpoints = mail.checkpoints | earlier.checkpoints | Set::of(sender.checkpoint);
            }
            cluster.members[to].mail = all.map(|mail| Mail {
                writes: mail.writes.filter(|write| receiver.lacks(self.rules, &cluster.records, write)),
                checkpoints: mail.checkpoints.filter(|index| receiver.prefers(self.rules, &cluster.records, index)),
            });
        }
    }

    /// Clears what no later step can use, so that the checker takes states for equal that differ only in this.
    fn drop_unused(self, cluster: &mut Cluster) {
        if !(self.bounds.has_disk && cluster.may_restart(RESTARTED)) {
            (cluster.disk, cluster.is_disk_a_backup) = (Replica::default(), false);
        }
        if cluster.records.checkpoints.len() > self.bounds.checkpoints {
            cluster.proposals = [None; 2];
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
            let members = order.map(|host| self.members[host]).map(|member| Member {
                instances: order.map(|host| member.instances[host]),
                mail: order.map(|host| member.mail[host]),
                ..member
            });
            let reorder = |proposal: Proposal| Proposal {
                instances: order.map(|host| proposal.instances[host]),
                confirmed: Set::below(HOSTS).filter(|host| proposal.confirmed.has(order[usize::from(host)] as u8)),
                ..proposal
            };
            (members, self.proposals.map(|open| open.map(reorder)))
        });
        let (members, proposals) = reordered.min().expect("there are orders");
        Self { members, proposals, ..self.clone() }
    }

    /// Returns whether the process on a host may be the next one to be replaced.
    const fn may_restart(&self, host: usize) -> bool {
        self.restarts_left > 0 && (host == RESTARTED || self.has_restarted)
    }

    fn have_met(&self, a: usize, b: usize) -> bool {
        let (one, other) = (self.members[a].instances, self.members[b].instances);
        (one[a], one[b]) == (other[a], other[b])
    }

    fn restart(&mut self, host: usize, from_disk: bool) {
        let mut instances = [0; HOSTS];
        instances[host] = self.members[host].instances[host] + 1;
        let replica = if from_disk { self.disk } else { Replica::default() };
        self.members[host] = Member { replica, instances, ..Member::default() };
        self.has_had_accident |= from_disk && self.is_disk_a_backup;
        (self.restarts_left, self.has_restarted) = (self.restarts_left - 1, true);
    }
}
