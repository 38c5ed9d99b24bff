//! Seeds that are given by a host name.
//!
//! Programs use [`Builder::seed_name`](super::Builder::seed_name). The parts are public only for the agent, which has
//! its own log and its own choice of addresses, and reaches them through `internals`.

pub mod name;
mod resolver;

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Instant;

use crate::events::Notice;
use crate::net::error::{CommandError, StartError};
use crate::net::handle::{Handle, Inner};
use crate::net::lock::Lock;
use crate::net::system::address::{is_own, reaches, source_towards};
use crate::types::{NAME_MAX, Name, Phase, Refusal};
use resolver::thread;

pub use name::Seed;
pub use resolver::{FIRST_IS_ENOUGH, Found, LastLookup, Resolver};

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
        found: &Found,
        given: &[SocketAddr],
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
            have_led_home: BTreeSet::new(),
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
        self.resolved.locked()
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
///
/// The names are resolved again and again while the node runs, because the addresses of other members change. If a name
/// leads to another cluster with the same label, the two clusters merge, unless it has led to this one and no longer does.
/// An address to which no name leads any more stops being a seed, since another cluster may get it.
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
    /// The seeds that have led to a member since the operator last named them.
    have_led_home: BTreeSet<Seed>,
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
                    self.have_led_home.retain(|seed| self.seeds.contains(seed));
                    at_once = true;
                }
                Ok(Order::Also(seeds)) => {
                    self.have_led_home.retain(|seed| !seeds.contains(seed));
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
        let moved = self.moved_addrs(handle, found, &known);
        let (moved, others): (Vec<_>, Vec<_>) = others.iter().partition(|addr| moved.contains(addr));
        let joined = match handle.renew_seeds(&others, false).and_then(|()| handle.renew_seeds(&moved, true)) {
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

    /// Returns the addresses of the seeds that have led to a member before, and now lead to none. Another cluster may have
    /// got their names. `known` has the addresses of the other members that are up.
    fn moved_addrs(&mut self, handle: &Handle, found: &Found, known: &BTreeSet<SocketAddr>) -> BTreeSet<SocketAddr> {
        let (all, others) = (found.addrs.iter().zip(&found.sources), self.host.others(handle, &found.addrs));
        let at_home = all.clone().filter(|(addr, _)| known.contains(addr) || !others.contains(addr));
        let lead_home: BTreeSet<&Seed> = at_home.map(|(_, seed)| seed).collect();
        self.have_led_home.extend(lead_home.iter().copied().cloned());
        let moved = all.filter(|(_, seed)| self.have_led_home.contains(seed) && !lead_home.contains(seed));
        moved.map(|(addr, _)| *addr).collect()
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

/// The seeds of a node that is about to start, after their first lookup.
pub(crate) struct FirstLookup {
    resolver: Resolver,
    seeds: Vec<Seed>,
    found: Found,
}

impl FirstLookup {
    /// Looks up the names, and waits briefly for the answers. `addrs` are the seeds that are given by address.
    pub(super) fn new(resolver: Resolver, addrs: &[SocketAddr], names: &[String]) -> Result<Self, StartError> {
        let texts = addrs.iter().map(ToString::to_string).chain(names.iter().cloned());
        let seeds = texts.map(|text| text.parse()).collect::<Result<Vec<Seed>, String>>().map_err(|why| {
            StartError::Os { doing: "reading a seed", error: io::Error::new(io::ErrorKind::InvalidInput, why) }
        })?;
        let found = resolver.resolve(&seeds, FIRST_IS_ENOUGH);
        Ok(Self { resolver, seeds, found })
    }

    #[cfg(feature = "seal")]
    pub(super) fn seeds(&self) -> &[Seed] {
        &self.seeds
    }

    #[cfg(feature = "seal")]
    pub(super) const fn resolver(&self) -> &Resolver {
        &self.resolver
    }

    /// Returns the addresses that are known so far.
    pub(super) fn addrs(&self) -> &[SocketAddr] {
        &self.found.addrs
    }

    /// Starts the thread that resolves the names as long as the node runs. The node has got the seeds `given`, and takes
    /// at most `max`.
    pub(super) fn follow(
        self,
        handle: &Handle,
        given: &[SocketAddr],
        max: usize,
        lacks: Lacks,
    ) -> Result<(), StartError> {
        let host = Program { node: Arc::downgrade(&handle.0), lacks, max, down: 0 };
        let (seeds, orders) = Seeds::new(self.resolver, self.seeds);
        let started = Arc::new(seeds).keep_resolving(orders, host, &self.found, given, max);
        started.map_err(|error| StartError::Os { doing: "starting the thread that resolves the seeds", error })
    }
}

/// Returns at most `max` of the addresses to begin with. Prefers those of other nodes that the socket can reach.
pub(super) fn first_seeds(bind: SocketAddr, addrs: &[SocketAddr], max: usize) -> Vec<SocketAddr> {
    let mut addrs = addrs.to_vec();
    addrs.sort_by_cached_key(|addr| (is_own(bind, *addr), !reaches(bind, *addr)));
    addrs.truncate(max);
    addrs
}

/// The things that a node needs before it can begin to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lacks {
    Nothing,
    /// The node is idle until a seed has an address.
    Seed,
    /// The node is idle, and also needs the address of a seed to choose the one that it advertises.
    SeedAndAddress,
}

/// The program that has started the node.
struct Program {
    /// Weak, so that the node still ends with the last handle of the program.
    node: Weak<Inner>,
    lacks: Lacks,
    max: usize,
    /// The number of members that were down at the last look.
    down: usize,
}

impl Program {
    /// Advertises the address from which this host sends to the seeds, and returns whether there is one.
    fn choose_address(&self, handle: &Handle, found: &Found) -> bool {
        let (here, elsewhere): (Vec<SocketAddr>, Vec<_>) = found.addrs.iter().partition(|it| it.ip().is_loopback());
        let bind = handle.local_addr();
        let chosen = source_towards(bind, &elsewhere).or_else(|| source_towards(bind, &here));
        if let (None, Some(seed)) = (chosen, found.sources.first()) {
            self.cannot_resolve(handle, seed, "no route leads from the socket to its addresses");
        }
        chosen.is_some_and(|addr| handle.set_addr(addr).is_ok())
    }
}

impl Host for Program {
    const LOOKS_EVERY: Option<Duration> = Some(Duration::from_secs(1));

    fn handle(&self) -> Option<Handle> {
        self.node.upgrade().map(Handle::guest).filter(|handle| !handle.0.shared.has_stopped())
    }

    fn others(&self, handle: &Handle, addrs: &[SocketAddr]) -> Vec<SocketAddr> {
        addrs.iter().copied().filter(|addr| *addr != handle.addr() && !is_own(handle.local_addr(), *addr)).collect()
    }

    fn prepare(&mut self, handle: &Handle, found: &Found) -> bool {
        if self.lacks == Lacks::SeedAndAddress && self.choose_address(handle, found) {
            self.lacks = Lacks::Seed;
        }
        if self.lacks == Lacks::Seed && !found.addrs.is_empty() {
            // With no seed but itself, the node founds the cluster.
            let others = first_seeds(handle.local_addr(), &self.others(handle, &found.addrs), self.max);
            if handle.phase() != Phase::Idle || handle.join(&others).is_ok() {
                self.lacks = Lacks::Nothing;
            }
        }
        self.lacks == Lacks::Nothing
    }

    fn has_member_gone(&mut self, handle: &Handle) -> bool {
        let mut down = 0;
        handle.visit_members(|member| down += usize::from(!member.state.is_up()));
        core::mem::replace(&mut self.down, down) < down
    }

    fn cannot_resolve(&self, handle: &Handle, seed: &Seed, why: &str) {
        // The standard library puts the same words before every reason.
        let why = why.trim_start_matches("failed to lookup address information: ");
        let notice = Notice::SeedUnresolved { host: beginning(&seed.host), port: seed.port, reason: beginning(why) };
        // This fails only if the event loop hangs or has ended.
        let _ = handle.0.commands.call(move |turn| turn.node.notify(notice));
    }

    fn cannot_join(&self, _: &[SocketAddr], _: CommandError) {
        // The node is leaving, or its event loop is busy. In that case the next attempt has these addresses again.
    }
}

/// Returns as much of a text as a notice has room for, without control characters.
fn beginning(text: &str) -> Name {
    let mut kept = arrayvec::ArrayString::<NAME_MAX>::new();
    let _ = text.chars().filter(|c| !c.is_control()).try_for_each(|c| kept.try_push(c));
    Name::new(&kept).or_else(|| Name::new("unknown")).expect("that is a name")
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
