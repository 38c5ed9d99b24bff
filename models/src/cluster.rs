//! A random history of writes, partitions, crashes and folds.

use std::collections::BTreeSet;

use crate::log::{ADDITIONS, Amount, COUNTERS, Key, Tick, hash};
use crate::replica::{Context, Element, Replica, Reports};
use crate::rule::{Rule, Rules};

/// The model's `down_retention`.
pub const RETENTION: Tick = 30;
/// Members that can reach each other come in sync once in this time, and store their state.
pub const SETTLE: Tick = 4;
const SERVERS: usize = 3;

struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = hash(self.0);
        self.0
    }

    fn below<T: TryFrom<u64> + TryInto<u64>>(&mut self, end: T) -> T {
        let drawn = end.try_into().ok().and_then(|end| T::try_from(self.next() % end).ok());
        drawn.expect("the range is small and not empty")
    }

    fn percent(&mut self, chance: u32) -> bool {
        self.below(100) < chance
    }
}

/// A server, which has a data folder and restarts, or a job, which ends for good.
#[derive(Clone, Default)]
pub struct Host {
    pub replica: Replica,
    /// The folder and its older backups. A job has none.
    folders: Vec<Replica>,
    restarts_at: Option<Tick>,
    is_cut_off: bool,
    absent_since: Option<Tick>,
    /// The start of the oldest absence from which the host has writes that may not have spread yet.
    carries_since: Option<Tick>,
}

/// The chances of events, in percent for each tick. They differ between histories.
struct Rates {
    add: u32,
    unset: u32,
    crash: u32,
    job: u32,
    fold: u32,
    /// An absence outlasts the retention, a backup is restored, or a member that is cut off leads.
    accident: u32,
}

pub struct Cluster {
    pub cx: Context,
    pub hosts: Vec<Host>,
    random: Random,
    rates: Rates,
    /// When each process has ended.
    ends: Vec<Option<Tick>>,
    /// The starts of the absences of jobs that have crashed.
    lost_jobs: Vec<Tick>,
    heals_at: Option<Tick>,
    /// The key of each addition.
    pub additions: Vec<Key>,
    /// The additions that any unset has named.
    pub unset: u64,
    pub removed: BTreeSet<Element>,
    pub has_had_accident: bool,
}

impl Cluster {
    pub fn new(seed: u64, rules: Rules) -> Self {
        let mut random = Random(seed);
        let rates = Rates {
            add: 5 + random.below(15),
            unset: 1 + random.below(10),
            crash: random.below(4),
            job: 10 + random.below(30),
            fold: 10 + random.below(60),
            accident: [0, 0, 10, 50][random.below(4)],
        };
        let server = |process| {
            let replica = Replica { process, ..Replica::default() };
            Host { folders: vec![replica.clone()], replica, ..Host::default() }
        };
        Self {
            cx: Context { rules, now: 1, reports: Reports::default() },
            hosts: (0..SERVERS).map(server).collect(),
            random,
            rates,
            ends: vec![None; SERVERS],
            lost_jobs: Vec::new(),
            heals_at: None,
            additions: Vec::new(),
            unset: 0,
            removed: BTreeSet::new(),
            has_had_accident: false,
        }
    }

    pub fn tick(&mut self) {
        self.cx.now += 1;
        self.change_network();
        for index in (0..self.hosts.len()).rev() {
            match self.hosts[index].restarts_at {
                Some(at) if at <= self.cx.now => self.restart(index),
                Some(_) => {}
                None => {
                    self.write(index);
                    self.gossip(index);
                    self.lead(index);
                    self.store_or_end(index);
                }
            }
        }
        let seed = self.random.below(self.hosts.len());
        if self.random.percent(self.rates.job) && self.hosts[seed].restarts_at.is_none() {
            self.hosts.push(Host { folders: Vec::new(), ..self.hosts[seed].clone() });
            self.start_process(self.hosts.len() - 1);
        }
        if self.cx.now.is_multiple_of(SETTLE) {
            self.settle();
        }
    }

    /// Returns whether all members are up, and have just come in sync.
    pub fn is_in_sync(&self) -> bool {
        self.cx.now.is_multiple_of(SETTLE) && self.hosts.iter().all(|host| host.absent_since.is_none())
    }

    /// Ends the partition, restarts all servers, and brings all members in sync.
    pub fn heal(&mut self) {
        for index in 0..self.hosts.len() {
            self.hosts[index].is_cut_off = false;
            if self.hosts[index].restarts_at.is_some() {
                self.restart(index);
            }
        }
        self.settle();
    }

    fn end_of_absence(&mut self) -> Tick {
        let longest = if self.random.percent(self.rates.accident) { 2 * RETENTION } else { RETENTION - 2 * SETTLE };
        self.cx.now + 1 + self.random.below(longest)
    }

    fn change_network(&mut self) {
        if self.heals_at.take_if(|at| *at == self.cx.now).is_some() {
            self.hosts.iter_mut().for_each(|host| host.is_cut_off = false);
        } else if self.heals_at.is_none() && self.random.percent(15) {
            self.heals_at = Some(self.end_of_absence());
            for host in &mut self.hosts {
                host.is_cut_off = self.random.percent(30);
                if host.is_cut_off {
                    host.leave(self.cx.now);
                }
            }
        }
    }

    fn start_process(&mut self, index: usize) {
        let replica = &mut self.hosts[index].replica;
        (replica.process, replica.open) = (self.ends.len(), None);
        self.ends.push(None);
        // A new process does not know when its entries have arrived elsewhere.
        replica.logs.values_mut().for_each(|log| log.changed = self.cx.now);
    }

    fn restart(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if self.random.percent(self.rates.accident / 2) {
            host.folders.truncate(1 + self.random.below(host.folders.len()));
            self.has_had_accident = true;
        }
        host.replica = host.folders.last().expect("only servers restart").clone();
        host.restarts_at = None;
        self.start_process(index);
    }

    fn write(&mut self, index: usize) {
        let (replica, key) = (&mut self.hosts[index].replica, self.random.below(COUNTERS));
        if self.random.percent(self.rates.add) && self.additions.len() < ADDITIONS {
            let mut amount = Amount::ZERO;
            amount.0[self.additions.len()] = 1;
            self.additions.push(key);
            replica.add(&mut self.cx, key, amount);
        } else if self.random.percent(self.rates.unset) {
            self.unset |= replica.unset(&mut self.cx, key);
        } else if self.random.percent(2) {
            replica.insert(&mut self.cx);
        } else if self.random.percent(4)
            && let Some(&element) = replica.elements().first()
        {
            replica.remove(element);
            self.removed.insert(element);
        }
    }

    fn can_reach(&self, a: usize, b: usize) -> bool {
        let (one, other) = (&self.hosts[a], &self.hosts[b]);
        a != b && one.is_cut_off == other.is_cut_off && one.restarts_at.or(other.restarts_at).is_none()
    }

    /// Copies the state of one host to another. In percent, `loss` of the logs arrive in part or not at all.
    fn copy(&mut self, from: usize, to: usize, loss: u32) {
        if !self.can_reach(from, to) {
            return;
        }
        let [from, to] = self.hosts.get_disjoint_mut([from, to]).expect("the hosts differ");
        to.carries_since = to.carries_since.into_iter().chain(from.carries_since).min();
        to.replica.pull(&mut self.cx, &from.replica, |version| {
            if self.random.percent(loss) { self.random.below(version + 1).checked_sub(1) } else { Some(version) }
        });
    }

    fn gossip(&mut self, index: usize) {
        let peer = self.random.below(self.hosts.len());
        self.copy(peer, index, 40);
    }

    /// Brings the members of each side in sync.
    pub fn settle(&mut self) {
        for is_cut_off in [false, true] {
            let is_here = |host: &Host| host.is_cut_off == is_cut_off && host.restarts_at.is_none();
            let side: Vec<_> = (0..self.hosts.len()).filter(|&index| is_here(&self.hosts[index])).collect();
            // The second round spreads the cleaning that the first has caused.
            for _ in 0..2 {
                for &index in &side {
                    self.copy(index, side[0], 0);
                }
                for &index in &side {
                    self.copy(side[0], index, 0);
                }
            }
            let has_majority = !is_cut_off && side.iter().filter(|&&index| index < SERVERS).count() * 2 > SERVERS;
            for index in side {
                let host = &mut self.hosts[index];
                host.store();
                if has_majority {
                    host.end_absence(self.cx.now);
                } else {
                    host.leave(self.cx.now - SETTLE);
                }
            }
        }
    }

    fn store_or_end(&mut self, index: usize) {
        let (now, is_job) = (self.cx.now, index >= SERVERS);
        let process = self.hosts[index].replica.process;
        let heir = self.random.below(SERVERS);
        if self.random.percent(self.rates.crash * if is_job { 2 } else { 1 }) {
            self.ends[process] = Some(now);
            self.hosts[index].leave(now);
            if is_job {
                self.lost_jobs.extend(self.hosts.remove(index).absent_since);
            } else {
                self.hosts[index].restarts_at = Some(self.end_of_absence());
            }
        } else if is_job && self.random.percent(30) && self.can_reach(index, heir) {
            self.ends[process] = Some(now);
            self.copy(index, heir, 0);
            // The absence of a job that leaves before it is in sync never ends.
            self.lost_jobs.extend(self.hosts.remove(index).absent_since);
        } else if self.random.percent(50) {
            self.hosts[index].store();
        }
    }

    fn lead(&mut self, index: usize) {
        let is_present = |host: &Host| host.absent_since.is_none();
        if self.hosts.iter().position(is_present) == Some(index) {
            if self.random.percent(self.rates.fold) {
                self.fold(index);
            }
        } else if self.hosts[index].is_cut_off && self.random.percent(self.rates.accident / 10) {
            self.has_had_accident = true;
            let (rank, ends) = ((self.cx.now.saturating_sub(SETTLE + 1), self.random.next()), &self.ends);
            self.hosts[index].replica.fold(&mut self.cx, rank, |log| ends[log.process].is_some());
        }
    }

    /// Lets a member fold up to the horizon.
    pub fn fold(&mut self, leader: usize) {
        let Context { rules, now, .. } = self.cx;
        let is_away =
            |host: &&Host| host.is_cut_off || host.restarts_at.is_some() || rules.has(Rule::AbsentUntilInSync);
        let absences = self.hosts.iter().filter(is_away).filter_map(|host| host.absent_since);
        let is_young = |since: &Tick| now - since < RETENTION;
        let oldest = absences.chain(self.lost_jobs.iter().copied()).filter(is_young).min();
        let era = oldest.filter(|_| rules.has(Rule::Horizon)).unwrap_or(now).saturating_sub(SETTLE + 1);
        self.has_had_accident |= self.hosts.iter().filter_map(|host| host.carries_since).any(|since| !is_young(&since));
        let parent = self.hosts[leader].replica.checkpoint.rank;
        self.has_had_accident |= self.hosts.iter().any(|host| host.replica.checkpoint.rank > parent);
        // The leader cannot tell a process that is cut off from one that has ended.
        let mut ends = self.ends.clone();
        for host in self.hosts.iter().filter(|host| host.is_cut_off) {
            ends[host.replica.process] = host.absent_since;
        }
        let rank = (era, self.random.next());
        self.hosts[leader].replica.fold(&mut self.cx, rank, |log| ends[log.process].is_some_and(|end| end <= era));
    }
}

impl Host {
    fn leave(&mut self, now: Tick) {
        self.absent_since.get_or_insert(now);
        self.carries_since.get_or_insert(now);
    }

    fn end_absence(&mut self, now: Tick) {
        self.carries_since = None;
        let Some(since) = self.absent_since.take() else { return };
        // The others have only now got what the host has held during its absence.
        self.replica.logs.values_mut().filter(|log| log.changed + SETTLE >= since).for_each(|log| log.changed = now);
    }

    fn store(&mut self) {
        if self.folders.is_empty() {
            return;
        }
        // One state for each checkpoint stays as a backup.
        self.folders.pop_if(|folder| folder.checkpoint.rank == self.replica.checkpoint.rank);
        self.folders.push(self.replica.clone());
    }
}
