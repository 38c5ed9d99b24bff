//! Follows the seed names of a node that a `Builder` starts.

use core::net::SocketAddr;
use core::time::Duration;
use std::io;
use std::sync::{Arc, Weak};

use super::keeper::{Host, Seeds};
use super::name::Seed;
use super::resolver::{FIRST_IS_ENOUGH, Found, Resolver};
use crate::events::Notice;
use crate::net::error::{CommandError, StartError};
use crate::net::handle::{Handle, Inner};
use crate::net::system::address::{is_own, reaches, source_towards};
use crate::types::{NAME_MAX, Name, Phase};

/// The seeds of a node that is about to start, after their first lookup.
pub(in crate::net) struct FirstLookup {
    resolver: Resolver,
    seeds: Vec<Seed>,
    found: Found,
}

impl FirstLookup {
    /// Looks up the names, and waits briefly for the answers. `addrs` are the seeds that are given by address.
    pub(in crate::net) fn new(resolver: Resolver, addrs: &[SocketAddr], names: &[String]) -> Result<Self, StartError> {
        let texts = addrs.iter().map(ToString::to_string).chain(names.iter().cloned());
        let seeds = texts.map(|text| text.parse()).collect::<Result<Vec<Seed>, String>>().map_err(|why| {
            StartError::Os { doing: "reading a seed", error: io::Error::new(io::ErrorKind::InvalidInput, why) }
        })?;
        let found = resolver.resolve(&seeds, FIRST_IS_ENOUGH);
        Ok(Self { resolver, seeds, found })
    }

    #[cfg(feature = "seal")]
    pub(in crate::net) fn seeds(&self) -> &[Seed] {
        &self.seeds
    }

    #[cfg(feature = "seal")]
    pub(in crate::net) const fn resolver(&self) -> &Resolver {
        &self.resolver
    }

    /// Returns the addresses that are known so far.
    pub(in crate::net) fn addrs(&self) -> &[SocketAddr] {
        &self.found.addrs
    }

    /// Starts the thread that resolves the names as long as the node runs. The node has got the seeds `given`, and takes
    /// at most `max`.
    pub(in crate::net) fn follow(
        self,
        handle: &Handle,
        (given, max): (&[SocketAddr], usize),
        lacks: Lacks,
    ) -> Result<(), StartError> {
        let host = Program { node: Arc::downgrade(&handle.0), lacks, max, down: 0 };
        let (seeds, orders) = Seeds::new(self.resolver, self.seeds);
        let started = Arc::new(seeds).keep_resolving(orders, host, (&self.found, given), max);
        started.map_err(|error| StartError::Os { doing: "starting the thread that resolves the seeds", error })
    }
}

/// Returns at most `max` of the addresses to begin with. Prefers those of other nodes that the socket can reach.
pub(in crate::net) fn first_seeds(bind: SocketAddr, addrs: &[SocketAddr], max: usize) -> Vec<SocketAddr> {
    let mut addrs = addrs.to_vec();
    addrs.sort_by_cached_key(|addr| (is_own(bind, *addr), !reaches(bind, *addr)));
    addrs.truncate(max);
    addrs
}

/// The things that a node needs before it can begin to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) enum Lacks {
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
