//! Programs whose shared keys come and go, and the promises about room that they put to the test.
//!
//! The verdicts rest on the writes that nodes have accepted, and on the ends of processes. They never ask a node how full
//! it is.

use core::iter::successors;
use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::{ParamsFields, ParamsHooks};
use bruit::{BootId, Class, Input, Instant, MergeRule, Node, Phase, Refusal, SharedOp, SharedValue, SharedWrite, Span};
use bruit_sim::HostId;

use crate::check::{CheckedWorld, Promise, Promises};

/// The set of [`Chore::Visitors`].
const VISITORS: &str = "visitors";
/// The counter of [`Chore::Job`].
const JOBS: &str = "jobs";
/// The prefix of the keys of [`Chore::FloodValues`] and [`Chore::FloodCounters`].
const FLOOD: &str = "flood";
/// The number of visitors, and of values, that stay.
const STAYING: usize = 4;
/// The time for which one counter of [`Chore::Windows`] gets the additions.
const WINDOW: Span = Span::secs(2);
/// The time to live of [`Chore::Leases`].
const LEASE: Span = Span::secs(2);
/// The entries that a running writer needs for its logs.
const HEADERS: usize = 3;
/// The probe intervals by which the room of an ended process may outlast `down_retention`: its end must be noticed, its
/// writes must settle, and a fold must spread.
const FOLD_INTERVALS: u32 = 15;
/// The time for which an operator unsets the keys of a full store, in addition to `down_retention`.
pub(super) const SWEEP_FOR: Span = Span::secs(90);

/// The work that a program repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Chore {
    /// Inserts a new element into a set, and removes all but the newest ones.
    Visitors,
    /// Adds to the counter of the present window of time, and unsets those before the last one.
    Windows,
    /// Sets a new key, and unsets all but the newest ones.
    Values,
    /// Sets a new key that expires.
    Leases,
    /// Adds 1 to a counter that is never unset.
    Job,
    /// Sets new keys until the node refuses.
    FloodValues,
    /// Adds to new counters until the node refuses.
    FloodCounters,
    /// Unsets the keys of all floods.
    Sweep,
}

impl Chore {
    /// All chores, with their names in scripts.
    pub const ALL: [(Self, &'static str); 8] = [
        (Self::Visitors, "visitors"),
        (Self::Windows, "windows"),
        (Self::Values, "values"),
        (Self::Leases, "leases"),
        (Self::Job, "job"),
        (Self::FloodValues, "flood-values"),
        (Self::FloodCounters, "flood-counters"),
        (Self::Sweep, "sweep"),
    ];

    pub(super) const fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }
}

/// A key or an element that was written and not removed.
#[derive(Debug, Default)]
struct Live {
    writers: BTreeSet<BootId>,
    is_counter: bool,
    expires_at: Option<Instant>,
}

/// The writes of the programs.
#[derive(Debug, Default)]
pub(super) struct Churn {
    /// The number in the name of the last new key or element.
    newest: u64,
    live: BTreeMap<String, Live>,
    /// The processes that run, and have had a write accepted.
    writers: BTreeMap<BootId, HostId>,
    /// The processes that have been ready. Before that, one may refuse any write.
    ready: BTreeSet<BootId>,
    /// When writers have ended, and how many entries the totals of each take until a fold.
    ended: Vec<(Instant, usize)>,
    /// The first and the last time at which a host was stranded, unless a fold has been due since. `None` stands for half
    /// of the running hosts or more, which leaves no side that can fold.
    stranded: BTreeMap<Option<HostId>, (Instant, Instant)>,
    has_had_cut: bool,
    /// The process of each addition to [`JOBS`].
    jobs: Vec<BootId>,
    /// Whether keys of a flood may be left.
    is_flooded: bool,
    /// The time since which [`Chore::Sweep`] has run without a cut, a flood or the end of a writer.
    swept_since: Option<Instant>,
}

impl Churn {
    /// Does a chore once. `is_last` says that it will not be repeated.
    pub fn work(&mut self, world: &mut CheckedWorld, host: HostId, chore: Chore, is_last: bool) {
        self.look(world);
        let window = world.now().since(Instant::ZERO).as_nanos() / WINDOW.as_nanos();
        match chore {
            Chore::Visitors => {
                let visitor = self.fresh("visitor");
                self.write(world, host, (VISITORS, MergeRule::Set), SharedOp::Insert(visitor.as_bytes()), None);
                let held = world.node(host).into_iter().flat_map(|node| node.shared_elements(VISITORS.as_bytes()));
                for old in held.map(<[u8]>::to_vec).collect::<BTreeSet<_>>().iter().rev().skip(STAYING) {
                    self.write(world, host, (VISITORS, MergeRule::Set), SharedOp::Remove(old), None);
                }
            }
            Chore::Windows => {
                self.write(world, host, (&format!("window{window:06}"), MergeRule::Counter), SharedOp::Add(1), None);
                self.unset_oldest(world, host, "window", 2);
            }
            Chore::Values => {
                let key = self.fresh("value");
                self.write(world, host, (&key, MergeRule::Conflict), SharedOp::Set(b"on"), None);
                self.unset_oldest(world, host, "value", STAYING);
            }
            Chore::Leases => {
                let key = self.fresh("lease");
                self.write(world, host, (&key, MergeRule::Latest), SharedOp::Set(b"held"), Some(LEASE));
            }
            Chore::Job => {
                if self.write(world, host, (JOBS, MergeRule::Counter), SharedOp::Add(1), None) {
                    self.jobs.extend(world.node(host).map(|node| node.me().boot));
                }
            }
            Chore::FloodValues => self.flood(world, host, MergeRule::Conflict, SharedOp::Set(b"full")),
            Chore::FloodCounters => self.flood(world, host, MergeRule::Counter, SharedOp::Add(1)),
            Chore::Sweep => self.sweep(world, host, is_last),
        }
    }

    /// Returns a name that sorts after all earlier ones with this prefix.
    fn fresh(&mut self, prefix: &str) -> String {
        self.newest += 1;
        format!("{prefix}{:024}", self.newest)
    }

    /// Unsets the keys with a prefix that a node holds, except for the `staying` newest ones.
    fn unset_oldest(&mut self, world: &mut CheckedWorld, host: HostId, prefix: &str, staying: usize) {
        let keys = world.node(host).map(|node| keys_of(node, prefix)).unwrap_or_default();
        for (key, rule) in keys.iter().rev().skip(staying) {
            self.write(world, host, (key, *rule), SharedOp::Unset, None);
        }
    }

    fn flood(&mut self, world: &mut CheckedWorld, host: HostId, rule: MergeRule, op: SharedOp<'_>) {
        (self.is_flooded, self.swept_since) = (true, None);
        for _ in 0..world.spec(host).params.limits().state_keys {
            let key = self.fresh(FLOOD);
            if !self.write(world, host, (&key, rule), op, None) {
                return;
            }
        }
    }

    /// Unsets the keys of the floods. After a long enough sweep, all members must be rid of them, agree, and be ready.
    fn sweep(&mut self, world: &mut CheckedWorld, host: HostId, is_last: bool) {
        self.unset_oldest(world, host, FLOOD, 0);
        let (now, retention) = (world.now(), world.spec(host).params.down_retention());
        let since = *self.swept_since.get_or_insert(now);
        if !is_last || !self.is_flooded || now.since(since) < retention + SWEEP_FOR || !self.stranded.is_empty() {
            return;
        }
        let root = world.node(host).map(Node::state_root);
        let wrong = |node: &Node| match keys_of(node, FLOOD).len() {
            0 if Some(node.state_root()) != root => {
                Some("has another state than the node that has unset the keys".into())
            }
            0 => (!node.is_ready()).then(|| "is not ready".to_owned()),
            left => Some(format!("still holds {left} keys")),
        };
        let members = world.running().filter(|(_, node)| node.phase() == Phase::Joined);
        for (member, wrong) in members.map(|(member, node)| (member, wrong(node))).collect::<Vec<_>>() {
            judge(world, Promise::CanBeEmptied, member, wrong);
        }
        self.is_flooded = false;
    }

    /// Makes a write, and judges a refusal. Returns whether the node has accepted it.
    fn write(
        &mut self,
        world: &mut CheckedWorld,
        host: HostId,
        (key, rule): (&str, MergeRule),
        op: SharedOp<'_>,
        ttl: Option<Span>,
    ) -> bool {
        let (now, wall_ms) = (world.now(), world.wall_clock_ms(host));
        let write = SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class: Class::Normal, wall_ms };
        // The model of all replicas is slow with many keys, so it does not learn of these.
        let result = match ttl {
            None => world.input(host, Input::WriteShared(write)),
            Some(ttl) => {
                let local = Instant::ZERO + world.clock(host);
                let node = world.node_mut(host).expect("the process runs");
                node.write_shared_with_ttl(local, &write, ttl).and_then(|()| world.input(host, Input::Tick))
            }
        };
        let Some(boot) = world.node(host).map(|node| node.me().boot) else { return false };
        self.ready.extend(world.node(host).is_some_and(Node::is_ready).then_some(boot));
        let is_starting = matches!(result, Err(Refusal::NotReady | Refusal::BehindFold)) && !self.ready.contains(&boot);
        if !self.is_flooded && !is_starting && !matches!(result, Err(Refusal::NotJoined | Refusal::NotRunning)) {
            self.judge_write(world, host, key, result);
        }
        if result.is_ok() {
            self.writers.insert(boot, host);
            let name = match op {
                SharedOp::Insert(element) | SharedOp::Remove(element) => String::from_utf8_lossy(element).into_owned(),
                SharedOp::Set(_) | SharedOp::Unset | SharedOp::Add(_) => key.to_owned(),
            };
            if matches!(op, SharedOp::Unset | SharedOp::Remove(_)) {
                self.live.remove(&name);
            } else {
                let live = self.live.entry(name).or_default();
                live.writers.insert(boot);
                (live.is_counter, live.expires_at) = (rule == MergeRule::Counter, ttl.map(|ttl| now + ttl));
            }
        }
        result.is_ok()
    }

    /// Judges a write, if the live keys take less than half of the store, and the totals of ended writers fit beside them.
    fn judge_write(&self, world: &mut CheckedWorld, host: HostId, key: &str, result: Result<(), Refusal>) {
        let limit = world.spec(host).params.limits().state_keys as usize;
        let live =
            self.live.values().map(|live| live.writers.len().max(1)).sum::<usize>() + HEADERS * self.writers.len();
        let stranded = [None, Some(host)].into_iter().filter_map(|whom| self.stranded.get(&whom));
        let since = stranded.map(|(first, _)| *first).min().unwrap_or(world.now()) - totals_last(world);
        let totals: usize = self.ended.iter().filter(|(at, _)| *at >= since).map(|(_, entries)| entries).sum();
        if 2 * live < limit && live + totals <= limit {
            let what =
                |refusal| format!("refuses {key} with {live} live entries and {totals} of ended writers: {refusal}");
            judge(world, Promise::NoRefusal, host, result.err().map(what));
        } else {
            world.observer.1.count("shared", "beyond_the_promise");
        }
    }

    /// Notes the writers that have ended, the keys that have expired, and the hosts that are stranded.
    fn look(&mut self, world: &CheckedWorld) {
        let now = world.now();
        self.live.retain(|_, live| live.expires_at.is_none_or(|at| at > now));
        for (boot, _) in self.writers.extract_if(.., |boot, host| !runs(world, *host, *boot)) {
            let accounts =
                self.live.values_mut().map(|live| usize::from(live.writers.remove(&boot) && live.is_counter));
            // The header of the log, and each account with its unset.
            self.ended.push((now, 1 + 2 * accounts.sum::<usize>()));
            self.swept_since = None;
        }
        if world.network.is_cut() {
            (self.has_had_cut, self.swept_since) = (true, None);
        }
        // Voters that restart without folders can lose their seats, and then all members are stranded.
        let has_voters = world.first_spec().expect("there is a host").params.voters().is_some();
        let may_be_stranded = self.has_had_cut || has_voters || world.running().count() * 2 <= world.hosts().count();
        let stranded = world.running().filter(|(_, node)| may_be_stranded && node.stranded().is_some());
        let mut hosts: Vec<_> = stranded.map(|(host, _)| Some(host)).collect();
        hosts.extend((hosts.len() * 2 >= world.running().count()).then_some(None));
        for whom in hosts {
            self.stranded.entry(whom).or_insert((now, now)).1 = now;
        }
        self.stranded.retain(|_, (_, last)| now.since(*last) <= totals_last(world));
    }

    /// Returns the members that count more jobs than have run, or miss one that has handed its write over.
    pub fn miscounts(&self, world: &CheckedWorld, promises: &Promises) -> Vec<(HostId, String)> {
        // A job may have handed over to a member that was cut off for longer than `down_retention`.
        let least = if self.has_had_cut {
            0
        } else {
            self.jobs.iter().filter(|job| !promises.has_ended_abruptly(**job)).count()
        };
        let wrong = |node: &Node| {
            let counted = if let Some((_, SharedValue::Number(sum))) = node.merged(JOBS.as_bytes()) { sum } else { 0 };
            let is_right = usize::try_from(counted).is_ok_and(|counted| (least..=self.jobs.len()).contains(&counted));
            (!is_right).then(|| format!("counts {counted} jobs, and not {least} to {}", self.jobs.len()))
        };
        let members = world.running().filter(|(_, node)| node.phase() == Phase::Joined);
        members.filter_map(|(host, node)| Some((host, wrong(node)?))).collect()
    }
}

/// Returns the time for which a store that is not stranded may hold the totals of a writer that has ended.
fn totals_last(world: &CheckedWorld) -> Span {
    let params = &world.first_spec().expect("there is a host").params;
    params.down_retention() + params.probe_interval() * FOLD_INTERVALS
}

fn runs(world: &CheckedWorld, host: HostId, boot: BootId) -> bool {
    world.node(host).is_some_and(|node| node.me().boot == boot && node.phase() != Phase::Left)
}

/// Returns the shared keys with a prefix that have a value at a node, with their rules.
fn keys_of(node: &Node, prefix: &str) -> BTreeMap<String, MergeRule> {
    let entries =
        successors(node.next_state_from(Instant::ZERO, 0), |(slot, _)| node.next_state_from(Instant::ZERO, slot + 1));
    let with_rule = |key| {
        let (rule, _) = node.merged(key).filter(|(_, value)| *value != SharedValue::Absent)?;
        Some((String::from_utf8_lossy(key).into_owned(), rule))
    };
    entries.map(|(_, entry)| entry.key).filter(|key| key.starts_with(prefix.as_bytes())).filter_map(with_rule).collect()
}

fn judge(world: &mut CheckedWorld, promise: Promise, host: HostId, wrong: Option<String>) {
    let now = world.now();
    let (checks, coverage) = &mut world.observer;
    coverage.count("promise", promise.name());
    if let Some(what) = wrong {
        checks.add(promise.broken(now, host, what));
    }
}
