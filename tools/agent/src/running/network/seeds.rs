//! Finds the nodes to join through. The seeds' names are resolved again and again while the node runs, because the
//! addresses of other members change. If a name leads to another cluster with the same label, the two clusters merge.
//! An address to which no name leads any more stops being a seed, since another cluster may get it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Phase, Refusal};
use bruit_config::{Seed, Settings};
use bruit_terminal::failure::Failure;

use super::address;
use super::advertising::Advertising;
use super::interfaces::Interfaces;
use super::resolver::{Found, Resolver};
use crate::protocol::event::Level;
use crate::protocol::status::SeedName;
use crate::running::context::Context;
use crate::running::log::Log;
use crate::running::threads::{locked, no_thread, thread};

/// The first pause between two attempts to join through the seeds. The pause doubles while the node knows no other live
/// member.
pub const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause between two attempts to join, while the node knows no other live member.
pub const PAUSE_MAX: Duration = Duration::from_secs(15);
/// The pause between two attempts to join through the seeds, once the node knows other live members.
const PAUSE_IN_COMPANY: Duration = Duration::from_secs(60);
/// How long each attempt to join waits for the name resolver.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// After a member has gone, how long to wait before checking whether most members have gone. Members often go at about
/// the same time, for example when the network fails.
const LOSS_LASTS: Duration = Duration::from_secs(1);
/// The maximum number of addresses of seeds that are remembered, to forget them when they are stale.
const NAMED_MAX: usize = 4_096;

/// Returns the configured seeds, without those that cannot be parsed.
pub fn of(settings: &Settings) -> Vec<Seed> {
    settings.join.iter().filter_map(|seed| seed.parse().ok()).collect()
}

/// For each seed whose name cannot be resolved, the reason that was logged. The same reason is not logged again.
#[derive(Debug, Default)]
pub struct LoggedFailures(BTreeMap<Seed, String>);

impl LoggedFailures {
    pub fn log_new(&mut self, found: &Found, log: &Log) {
        let silent = |seed: &Seed| (seed.clone(), "the resolver does not answer".to_owned());
        let now: BTreeMap<Seed, String> =
            found.failed.iter().cloned().chain(found.waiting.iter().map(silent)).collect();
        for (seed, why) in now.iter().filter(|(seed, why)| self.0.get(seed) != Some(why)) {
            log.say(Level::Warn, &format!("cannot resolve `{seed}`: {why}"));
        }
        self.0 = now;
    }
}

/// Returns the addresses that the node gets as seeds, at most as many as `limits.seeds` allows. Leaves out the node's
/// own address and those that its socket cannot reach. If it can reach none, returns the unreachable ones.
pub fn usable(addrs: &[SocketAddr], settings: &Settings, advertised: SocketAddr, log: &Log) -> Vec<SocketAddr> {
    let host = Interfaces::now();
    let mut seeds: Vec<SocketAddr> = Vec::new();
    for &addr in addrs {
        if !address::is_own(&host, addr, settings.bind, advertised) && !seeds.contains(&addr) {
            seeds.push(addr);
        }
    }
    if seeds.is_empty() && !addrs.is_empty() {
        log.say(Level::Info, "this node is the only seed: it founds a cluster, or continues one that remembers it");
    }
    let (reachable, others): (Vec<_>, Vec<_>) =
        seeds.into_iter().partition(|seed| bruit::net::reaches(settings.bind, *seed));
    if reachable.is_empty() && !others.is_empty() {
        let (seed, bind) = (others[0], settings.bind);
        log.say(
            Level::Warn,
            &format!(
                "the seed {seed} cannot be reached from a socket bound to {bind}; --bind [::] reaches IPv4 and IPv6"
            ),
        );
        // Return the unreachable seeds anyway. The node then waits for them instead of founding a cluster of its own.
        return others.into_iter().take(settings.limits.seeds as usize).collect();
    }
    let max = settings.limits.seeds as usize;
    if reachable.len() > max {
        let found = reachable.len();
        log.say(Level::Info, &format!("joining through only {max} of {found} seeds; raise limits.seeds to use more"));
    }
    reachable.into_iter().take(max).collect()
}

/// A command to the thread that resolves the seeds.
enum Order {
    /// Replace the list of seeds by this one.
    Only(Vec<Seed>),
    /// Add these seeds.
    Also(Vec<Seed>),
    /// A member has gone. Soon after, check whether most members have gone.
    MemberGone,
}

/// The seeds of the running node: their resolver, and the channel to the thread that resolves them again and again.
#[derive(Debug)]
pub struct Seeds {
    pub resolver: Resolver,
    orders: Sender<Order>,
    /// The seeds that were resolved last.
    resolved: Mutex<Vec<Seed>>,
}

/// The receiving end of the channel to the thread that resolves the seeds.
pub struct Orders(Receiver<Order>);

impl Seeds {
    /// Creates both ends of the channel to the thread that resolves the seeds. `resolver` looks up their names.
    pub fn new(resolver: Resolver, settings: &Settings) -> (Self, Orders) {
        let (orders, receiver) = channel();
        (Self { resolver, orders, resolved: Mutex::new(of(settings)) }, Orders(receiver))
    }

    /// Returns the results of the last lookups of the seeds.
    pub fn names(&self) -> Vec<SeedName> {
        let seeds = locked(&self.resolved).clone();
        self.resolver.report(&seeds)
    }

    /// Replaces the list of seeds and resolves all of them now.
    pub fn set(&self, seeds: Vec<Seed>) {
        self.tell(Order::Only(seeds));
    }

    /// Adds seeds to the list of those that are resolved again and again.
    pub fn add(&self, seeds: Vec<Seed>) {
        self.tell(Order::Also(seeds));
    }

    /// Reports that a member has gone. If at least half of all members are gone soon after, all seeds are resolved
    /// again.
    pub fn member_gone(&self) {
        self.tell(Order::MemberGone);
    }

    fn tell(&self, order: Order) {
        // Ignore an error: sending fails only if the receiving thread has ended, and that thread ends only with the
        // agent.
        let _ = self.orders.send(order);
    }
}

/// Starts the thread that resolves the seeds again and again, and joins through every new address.
///
/// # Errors
/// If the system does not start the thread.
pub fn keep_resolving(
    settings: &Settings,
    (found, given): (&Found, &[SocketAddr]),
    orders: Orders,
    (lookups, advertising): (&Arc<Seeds>, &Arc<Advertising>),
    cx: &Context,
) -> Result<(), Failure> {
    let mut keeper = Keeper {
        cx: cx.clone(),
        lookups: Arc::clone(lookups),
        advertising: Arc::clone(advertising),
        seeds: of(settings),
        max: settings.limits.seeds as usize,
        given: given.iter().copied().collect(),
        named: Named::default().after(found),
        logged: LoggedFailures::default(),
        pause: PAUSE_MIN,
    };
    thread("seeds", move || keeper.run(&orders.0)).map(drop).map_err(no_thread)
}

/// Addresses of seeds, each with the names that lead to it.
#[derive(Debug, Default)]
struct Named(BTreeMap<SocketAddr, BTreeSet<Seed>>);

impl Named {
    /// Returns the addresses that are seeds after a lookup. A name whose lookup has failed keeps its addresses.
    fn after(&self, found: &Found) -> Self {
        let is_open = |seed: &Seed| found.waiting.contains(seed) || found.failed.iter().any(|(name, _)| name == seed);
        let before = self.0.iter().flat_map(|(addr, seeds)| seeds.iter().map(move |seed| (addr, seed)));
        let mut after = Self::default();
        for (addr, seed) in before.filter(|(_, seed)| is_open(seed)).chain(found.addrs.iter().zip(&found.sources)) {
            if after.0.len() < NAMED_MAX || after.0.contains_key(addr) {
                after.0.entry(*addr).or_default().insert(seed.clone());
            }
        }
        after
    }
}

struct Keeper {
    cx: Context,
    lookups: Arc<Seeds>,
    advertising: Arc<Advertising>,
    seeds: Vec<Seed>,
    /// The most addresses that the node accepts as seeds.
    max: usize,
    /// The addresses that the node has already received as seeds. An address is removed when no name of a seed resolves
    /// to it any more.
    given: BTreeSet<SocketAddr>,
    /// The addresses to which the seeds have resolved, and which the node was not told to forget.
    named: Named,
    logged: LoggedFailures,
    pause: Duration,
}

impl Keeper {
    fn run(&mut self, orders: &Receiver<Order>) {
        let mut next = Instant::now() + PAUSE_MIN;
        // The time at which to check whether most members have gone.
        let mut loss: Option<Instant> = None;
        while !self.cx.has_ended() {
            let due = loss.map_or(next, |at| at.min(next));
            let mut at_once = false;
            match orders.recv_timeout(due.saturating_duration_since(Instant::now())) {
                Ok(Order::MemberGone) => loss = loss.or_else(|| Some(Instant::now() + LOSS_LASTS)),
                Ok(Order::Only(seeds)) => {
                    (self.seeds, self.given, self.logged) = (seeds, BTreeSet::new(), LoggedFailures::default());
                    at_once = true;
                }
                Ok(Order::Also(seeds)) => {
                    let new: Vec<Seed> = seeds.into_iter().filter(|seed| !self.seeds.contains(seed)).collect();
                    at_once = !new.is_empty();
                    self.seeds.extend(new);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let now = Instant::now();
            if loss.is_some_and(|at| at <= now) {
                loss = None;
                at_once |= self.has_lost_a_seed();
                if self.have_most_gone() {
                    // Try all addresses again, even those that the node has already received as seeds. Other nodes may
                    // use these addresses by now.
                    self.given.clear();
                    at_once = true;
                }
            }
            if at_once {
                self.pause = PAUSE_MIN;
            }
            if at_once || next <= now {
                let alone = self.others_up().is_empty();
                self.resolve();
                next = Instant::now() + self.next_pause(alone || self.has_lost_a_seed());
            }
        }
    }

    /// Returns the time until the next attempt. While the node misses members, the first attempts follow quickly and
    /// later ones more slowly. Otherwise attempts are rare.
    fn next_pause(&mut self, misses: bool) -> Duration {
        let pause = if misses { self.pause } else { PAUSE_IN_COMPANY };
        self.pause = if misses { (self.pause * 2).min(PAUSE_MAX) } else { PAUSE_MIN };
        // Add jitter, so that nodes that were started together do not send their requests together.
        let jitter = u32::try_from(self.cx.handle.boot().as_u64() % 256).unwrap_or_default();
        pause + pause * jitter / 1_024
    }

    fn others_up(&self) -> BTreeSet<SocketAddr> {
        let members = self.cx.handle.members();
        members.into_iter().filter(|m| !m.is_self && m.state.is_up()).map(|m| m.addr).collect()
    }

    /// Whether a member that is down had the address of a seed. The name of that seed may soon lead elsewhere.
    fn has_lost_a_seed(&self) -> bool {
        self.cx.handle.members().iter().any(|m| !m.state.is_up() && self.named.0.contains_key(&m.addr))
    }

    /// Makes the node forget the addresses to which no seed resolves any more.
    fn forget_stale(&mut self, found: &Found) {
        let mut named = self.named.after(found);
        let stale: Vec<SocketAddr> = self.named.0.keys().filter(|addr| !named.0.contains_key(addr)).copied().collect();
        if self.cx.handle.forget_seeds(&stale).is_err() {
            // A node that is still joining refuses. These addresses are stale again at the next attempt.
            let room = NAMED_MAX.saturating_sub(named.0.len());
            named.0.extend(stale.into_iter().take(room).map(|addr| (addr, BTreeSet::new())));
        }
        self.named = named;
    }

    fn have_most_gone(&self) -> bool {
        let members = self.cx.handle.members();
        let up = members.iter().filter(|m| m.state.is_up()).count();
        members.len() >= 2 * up
    }

    /// Resolves the names of the seeds, and joins the cluster through the addresses that are new.
    fn resolve(&mut self) {
        locked(&self.lookups.resolved).clone_from(&self.seeds);
        let found = self.lookups.resolver.resolve(&self.seeds, ANSWER_WITHIN);
        self.logged.log_new(&found, &self.cx.log);
        self.advertising.note_seeds(&found.addrs, &self.cx);
        self.forget_stale(&found);
        let known = self.others_up();
        let is_new = |addr: &&SocketAddr| !self.given.contains(*addr) && !known.contains(*addr);
        // A name may have more addresses than the node accepts at once. The rest follow at the next attempt.
        let new: Vec<SocketAddr> = found.addrs.iter().filter(is_new).take(self.max).copied().collect();
        self.given.retain(|addr| found.addrs.contains(addr));
        self.given.extend(&new);
        let joined = match join(&self.cx.handle, &new) {
            // All seeds now lead to this node itself. So let the node forget the seed addresses that do not answer,
            // instead of waiting for them before it founds a cluster.
            Ok(_) if self.waits_for_itself(&found) => self.cx.handle.forget_silent_seeds(),
            joined => joined.map(drop),
        };
        match joined {
            // The node refuses a new seed only if each of its present seeds answers or was added recently. So it has
            // enough seeds, and no warning is needed.
            Ok(()) | Err(CommandError::Refused(Refusal::TooManySeeds { .. })) => {}
            Err(error) => self.cx.log.say(Level::Warn, &format!("cannot join through {new:?}: {error}")),
        }
    }

    /// Whether this node is still joining although no seed leads to another node.
    fn waits_for_itself(&self, found: &Found) -> bool {
        let handle = &self.cx.handle;
        let (host, bind, advertised) = (Interfaces::now(), handle.local_addr(), handle.addr());
        let is_certain = found.failed.is_empty() && found.waiting.is_empty();
        let is_own = |addr: &SocketAddr| address::is_own(&host, *addr, bind, advertised);
        is_certain && found.addrs.iter().all(is_own) && handle.info().phase == Phase::Joining
    }
}

/// Makes the node join the cluster through these addresses, except its own. Returns the addresses that were used.
///
/// # Errors
/// If the node refuses them or does not answer.
pub fn join(handle: &Handle, addrs: &[SocketAddr]) -> Result<Vec<SocketAddr>, CommandError> {
    let host = Interfaces::now();
    let (bind, advertised) = (handle.local_addr(), handle.addr());
    let others = addrs.iter().copied().filter(|addr| !address::is_own(&host, *addr, bind, advertised));
    let others: Vec<SocketAddr> = others.collect();
    if !others.is_empty() {
        handle.join(&others)?;
    }
    Ok(others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_fails_keeps_its_addresses() {
        type Hosts = &'static [u8];
        let seeds: [Seed; 2] = ["a:1", "b:1"].map(|name| name.parse().expect("a seed"));
        // The last bytes of the addresses of both names, and of those that are seeds then. A name without any fails.
        let steps: [([Hosts; 2], Hosts, &str); 4] = [
            ([&[1, 2], &[2, 3]], &[1, 2, 3], "both answer"),
            ([&[4], &[]], &[2, 3, 4], "only the name that answers loses an address"),
            ([&[], &[]], &[2, 3, 4], "the resolver is down"),
            ([&[], &[3]], &[3, 4], "the second name is back"),
        ];
        let mut named = Named::default();
        for (answers, expected, why) in steps {
            let resolver = Resolver::new(move |host, port| {
                Ok(answers[usize::from(host == "b")].iter().map(|last| ([10, 0, 0, *last], port).into()).collect())
            });
            let mut tries = (0..100).map(|_| resolver.resolve(&seeds, ANSWER_WITHIN));
            named = named.after(&tries.find(|found| found.waiting.is_empty()).expect("both lookups end"));
            let expected = expected.iter().map(|last| SocketAddr::from(([10, 0, 0, *last], 1)));
            assert!(named.0.keys().copied().eq(expected), "{why}: {named:?}");
        }
    }
}
