//! Finds the nodes to join through. The seeds' names are resolved again and again while the node runs, because the
//! addresses of other members change. If a name leads to another cluster with the same label, the two clusters merge.
//! An address to which no name leads any more stops being a seed, since another cluster may get it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::name::Seed;
use super::resolver::{Found, LastLookup, Resolver, thread};
use crate::net::error::CommandError;
use crate::net::handle::Handle;
use crate::types::{Phase, Refusal};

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

/// The program around a node whose seeds are resolved.
pub trait Host: Send + 'static {
    /// How often to call [`Host::has_member_gone`]. `None` if the program calls [`Seeds::member_gone`] instead.
    const LOOKS_EVERY: Option<Duration> = None;

    /// Returns the node, or `None` once it has ended.
    fn handle(&self) -> Option<Handle>;

    /// Returns the addresses that are not the node's own.
    fn others(&self, handle: &Handle, addrs: &[SocketAddr]) -> Vec<SocketAddr>;

    /// Is called after each lookup. Returns whether the node may join through the addresses.
    fn prepare(&mut self, handle: &Handle, found: &Found) -> bool;

    /// Whether a member has gone since the last call.
    fn has_member_gone(&mut self, _: &Handle) -> bool {
        false
    }

    /// Reports that a name has no address, or lacks it for another reason than before.
    fn cannot_resolve(&self, handle: &Handle, seed: &Seed, why: &str);

    /// Reports that the node has not taken these addresses.
    fn cannot_join(&self, addrs: &[SocketAddr], error: CommandError);
}

/// For each seed whose name cannot be resolved, the reason that was reported.
#[derive(Debug, Default)]
pub struct Failures(BTreeMap<Seed, String>);

impl Failures {
    /// Calls `report` with each name that has no address, unless the lookup before has failed for the same reason.
    pub fn report_new(&mut self, found: &Found, mut report: impl FnMut(&Seed, &str)) {
        let silent = |seed: &Seed| (seed.clone(), "the resolver does not answer".to_owned());
        let now: BTreeMap<Seed, String> =
            found.failed.iter().cloned().chain(found.waiting.iter().map(silent)).collect();
        for (seed, why) in now.iter().filter(|(seed, why)| self.0.get(seed) != Some(why)) {
            report(seed, why);
        }
        self.0 = now;
    }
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
    /// Looks up the names.
    pub resolver: Resolver,
    orders: Sender<Order>,
    /// The seeds that were resolved last.
    resolved: Mutex<Vec<Seed>>,
}

/// The receiving end of the channel to the thread that resolves the seeds.
#[derive(Debug)]
pub struct Orders(Receiver<Order>);

impl Seeds {
    /// Creates both ends of the channel to the thread that resolves the seeds. `resolver` looks up their names.
    pub fn new(resolver: Resolver, seeds: Vec<Seed>) -> (Self, Orders) {
        let (orders, receiver) = channel();
        (Self { resolver, orders, resolved: Mutex::new(seeds) }, Orders(receiver))
    }

    /// Returns the seeds, as names or addresses.
    pub fn list(&self) -> Vec<Seed> {
        self.resolved().clone()
    }

    /// Returns the results of the last lookups of the seeds.
    pub fn names(&self) -> Vec<LastLookup> {
        let seeds = self.resolved().clone();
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

    /// Starts the thread that resolves the seeds again and again, and joins through every new address. `found` is the
    /// first lookup. The node has got the seeds `given`, and takes at most `max`.
    ///
    /// # Errors
    /// If the system does not start the thread.
    pub fn keep_resolving(
        self: Arc<Self>,
        orders: Orders,
        host: impl Host,
        (found, given): (&Found, &[SocketAddr]),
        max: usize,
    ) -> io::Result<()> {
        let seeds = self.resolved().clone();
        let mut keeper = Keeper {
            host,
            lookups: self,
            seeds,
            max,
            given: given.iter().copied().collect(),
            named: Named::default().after(found),
            failures: Failures::default(),
            pause: PAUSE_MIN,
        };
        thread("seeds", move || {
            keeper.run(&orders.0);
        })
    }

    fn tell(&self, order: Order) {
        // Ignore an error: sending fails only if the receiving thread has ended, and that thread ends only with the
        // node.
        let _ = self.orders.send(order);
    }

    fn resolved(&self) -> MutexGuard<'_, Vec<Seed>> {
        self.resolved.lock().unwrap_or_else(PoisonError::into_inner)
    }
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

/// The thread that resolves the seeds. It holds no [`Handle`] while it waits, since that would keep the node running.
struct Keeper<H> {
    host: H,
    lookups: Arc<Seeds>,
    seeds: Vec<Seed>,
    /// The most addresses that the node accepts as seeds.
    max: usize,
    /// The addresses that the node has already received as seeds. An address is removed when no name of a seed resolves
    /// to it any more.
    given: BTreeSet<SocketAddr>,
    /// The addresses to which the seeds have resolved, and which the node was not told to forget.
    named: Named,
    failures: Failures,
    pause: Duration,
}

impl<H: Host> Keeper<H> {
    /// Returns `None` when the node has ended.
    fn run(&mut self, orders: &Receiver<Order>) -> Option<()> {
        let mut next = Instant::now() + PAUSE_MIN;
        // The time at which to check whether most members have gone.
        let mut loss: Option<Instant> = None;
        loop {
            let due = loss.map_or(next, |at| at.min(next));
            let wait = due.saturating_duration_since(Instant::now()).min(H::LOOKS_EVERY.unwrap_or(Duration::MAX));
            let (mut at_once, mut has_one_gone) = (false, false);
            match orders.recv_timeout(wait) {
                Ok(Order::MemberGone) => has_one_gone = true,
                Ok(Order::Only(seeds)) => {
                    (self.seeds, self.given, self.failures) = (seeds, BTreeSet::new(), Failures::default());
                    at_once = true;
                }
                Ok(Order::Also(seeds)) => {
                    let new: Vec<Seed> = seeds.into_iter().filter(|seed| !self.seeds.contains(seed)).collect();
                    at_once = !new.is_empty();
                    self.seeds.extend(new);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
            let (now, handle) = (Instant::now(), self.host.handle()?);
            if self.host.has_member_gone(&handle) || has_one_gone {
                loss = loss.or(Some(now + LOSS_LASTS));
            }
            if loss.is_some_and(|at| at <= now) {
                loss = None;
                at_once |= self.has_lost_a_seed(&handle);
                if have_most_gone(&handle) {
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
                let alone = others_up(&handle).is_empty();
                drop(handle);
                self.lookups.resolved().clone_from(&self.seeds);
                let found = self.lookups.resolver.resolve(&self.seeds, ANSWER_WITHIN);
                let handle = self.host.handle()?;
                self.join(&handle, &found);
                next = Instant::now() + self.next_pause(&handle, alone || self.has_lost_a_seed(&handle));
            }
        }
    }

    /// Returns the time until the next attempt. While the node misses members, the first attempts follow quickly and
    /// later ones more slowly. Otherwise attempts are rare.
    fn next_pause(&mut self, handle: &Handle, misses: bool) -> Duration {
        let pause = if misses { self.pause } else { PAUSE_IN_COMPANY };
        self.pause = if misses { (self.pause * 2).min(PAUSE_MAX) } else { PAUSE_MIN };
        // Add jitter, so that nodes that were started together do not send their requests together.
        let jitter = u32::try_from(handle.boot().as_u64() % 256).unwrap_or_default();
        pause + pause * jitter / 1_024
    }

    /// Whether a member that is down had the address of a seed. The name of that seed may soon lead elsewhere.
    fn has_lost_a_seed(&self, handle: &Handle) -> bool {
        handle.members().iter().any(|m| !m.state.is_up() && self.named.0.contains_key(&m.addr))
    }

    /// Makes the node forget the addresses to which no seed resolves any more.
    fn forget_stale(&mut self, handle: &Handle, found: &Found) {
        let mut named = self.named.after(found);
        let stale: Vec<SocketAddr> = self.named.0.keys().filter(|addr| !named.0.contains_key(addr)).copied().collect();
        if handle.forget_seeds(&stale).is_err() {
            // A node that is still joining refuses. These addresses are stale again at the next attempt.
            let room = NAMED_MAX.saturating_sub(named.0.len());
            named.0.extend(stale.into_iter().take(room).map(|addr| (addr, BTreeSet::new())));
        }
        self.named = named;
    }

    /// Joins the cluster through the addresses of a lookup that are new.
    fn join(&mut self, handle: &Handle, found: &Found) {
        self.failures.report_new(found, |seed, why| self.host.cannot_resolve(handle, seed, why));
        if !self.host.prepare(handle, found) {
            return;
        }
        self.forget_stale(handle, found);
        let known = others_up(handle);
        let is_new = |addr: &&SocketAddr| !self.given.contains(*addr) && !known.contains(*addr);
        // A name may have more addresses than the node accepts at once. The rest follow at the next attempt.
        let new: Vec<SocketAddr> = found.addrs.iter().filter(is_new).take(self.max).copied().collect();
        self.given.retain(|addr| found.addrs.contains(addr));
        self.given.extend(&new);
        let others = self.host.others(handle, &new);
        let joined = match if others.is_empty() { Ok(()) } else { handle.join(&others) } {
            // All seeds now lead to this node itself. So let the node forget the seed addresses that do not answer,
            // instead of waiting for them before it founds a cluster.
            Ok(()) if self.waits_for_itself(handle, found) => handle.forget_silent_seeds(),
            joined => joined,
        };
        match joined {
            // The node refuses a new seed only if each of its present seeds answers or was added recently. So it has
            // enough seeds, and no warning is needed.
            Ok(()) | Err(CommandError::Refused(Refusal::TooManySeeds { .. })) => {}
            Err(error) => {
                self.given.retain(|addr| !new.contains(addr));
                self.host.cannot_join(&new, error);
            }
        }
    }

    /// Whether this node is still joining although no seed leads to another node.
    fn waits_for_itself(&self, handle: &Handle, found: &Found) -> bool {
        let is_certain = found.failed.is_empty() && found.waiting.is_empty();
        is_certain && handle.phase() == Phase::Joining && self.host.others(handle, &found.addrs).is_empty()
    }
}

fn others_up(handle: &Handle) -> BTreeSet<SocketAddr> {
    handle.members().into_iter().filter(|m| !m.is_self && m.state.is_up()).map(|m| m.addr).collect()
}

fn have_most_gone(handle: &Handle) -> bool {
    let members = handle.members();
    let up = members.iter().filter(|m| m.state.is_up()).count();
    members.len() >= 2 * up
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
