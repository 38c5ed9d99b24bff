//! Connects the agent to the library's lookups of seeds: its settings, its log, and the addresses of this host.

use std::net::SocketAddr;
use std::sync::Arc;

use bruit::internals::net::seeds::{Found, Host, LastLookup, Orders, Seeds};
use bruit::net::{CommandError, Handle};

use super::address;
use super::advertising::Advertising;
use super::interfaces::Interfaces;
use crate::config::{Seed, Settings};
use crate::protocol::event::Level;
use crate::protocol::status::SeedName;
use crate::running::context::Context;
use crate::running::convert::millis;
use crate::running::log::Log;
use crate::running::threads::no_thread;
use crate::terminal::failure::{Code, Failure};

/// Returns the configured seeds, without those that cannot be parsed.
pub fn of(settings: &Settings) -> Vec<Seed> {
    settings.join.iter().filter_map(|seed| seed.parse().ok()).collect()
}

/// Refuses a list in which no seed can be parsed. The node would found a cluster of its own.
pub fn check(settings: &Settings) -> Result<(), Failure> {
    if settings.join.is_empty() || !of(settings).is_empty() {
        return Ok(());
    }
    let wrong: Vec<String> = settings.join.iter().filter_map(|seed| seed.parse::<Seed>().err()).collect();
    Err(Failure::new(Code::Invalid, format_args!("no seed can be used: {}", wrong.join("; "))))
}

/// Logs that the name of a seed has no address.
pub fn log_failure(log: &Log, seed: &Seed, why: &str) {
    log.say(Level::Warn, &format!("cannot resolve `{seed}`: {why}"));
}

/// Converts the results of lookups for the status.
pub fn names(lookups: Vec<LastLookup>) -> Vec<SeedName> {
    let name = |LastLookup { seed, addresses, error, took }| SeedName {
        name: seed.to_string(),
        addresses: addresses as u32,
        error,
        took_ms: millis(took),
    };
    lookups.into_iter().map(name).collect()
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
        seeds.into_iter().partition(|seed| bruit::internals::net::reaches(settings.bind, *seed));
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

/// Starts the thread that resolves the seeds again and again, and joins through every new address.
///
/// # Errors
/// If the system does not start the thread.
pub fn keep_resolving(
    settings: &Settings,
    (found, given): (&Found, &[SocketAddr]),
    orders: Orders,
    (seeds, advertising): (&Arc<Seeds>, &Arc<Advertising>),
    cx: &Context,
) -> Result<(), Failure> {
    let host = Agent { cx: cx.clone(), advertising: Arc::clone(advertising) };
    Arc::clone(seeds).keep_resolving(orders, host, found, given, settings.limits.seeds as usize).map_err(no_thread)
}

/// The parts of the agent that the thread for the seeds uses.
struct Agent {
    cx: Context,
    advertising: Arc<Advertising>,
}

impl Host for Agent {
    fn handle(&self) -> Option<Handle> {
        (!self.cx.has_ended()).then(|| self.cx.handle.clone())
    }

    fn others(&self, handle: &Handle, addrs: &[SocketAddr]) -> Vec<SocketAddr> {
        others(handle, addrs)
    }

    fn prepare(&mut self, _: &Handle, found: &Found) -> bool {
        self.advertising.note_seeds(&found.addrs, &self.cx);
        true
    }

    fn cannot_resolve(&self, _: &Handle, seed: &Seed, why: &str) {
        log_failure(&self.cx.log, seed, why);
    }

    fn cannot_join(&self, addrs: &[SocketAddr], error: CommandError) {
        self.cx.log.say(Level::Warn, &format!("cannot join through {addrs:?}: {error}"));
    }
}

/// Returns the addresses that are not the node's own.
fn others(handle: &Handle, addrs: &[SocketAddr]) -> Vec<SocketAddr> {
    let (host, bind, advertised) = (Interfaces::now(), handle.local_addr(), handle.addr());
    addrs.iter().copied().filter(|addr| !address::is_own(&host, *addr, bind, advertised)).collect()
}

/// Makes the node join the cluster through these addresses, except its own. Returns the addresses that were used.
///
/// # Errors
/// If the node refuses them or does not answer.
pub fn join(handle: &Handle, addrs: &[SocketAddr]) -> Result<Vec<SocketAddr>, CommandError> {
    let others = others(handle, addrs);
    if !others.is_empty() {
        handle.join(&others)?;
    }
    Ok(others)
}
