//! Corrects the address that this node advertises to the other members while the agent runs. The address changes when
//! the interfaces of this host change, or when other members see datagrams of this node come from another address. An
//! address that the user has configured never changes.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bruit::Notice;

use super::address::{self, Advertised};
use super::interfaces::{Interfaces, Watch};
use crate::config::Settings;
use crate::protocol::event::Level;
use crate::running::context::Context;
use crate::running::threads::{locked, thread};

/// The maximum time for which the thread waits for a change of the interfaces. Then it checks whether the agent has
/// ended.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
/// An address that no interface of this host has can come from address translation (NAT). The node advertises such an
/// address only if this many members have seen datagrams come from it.
const AGREEING_MIN: u32 = 2;

/// Decides whether the address that this node advertises to other members may change, and remembers how it was found.
#[derive(Debug)]
pub struct Advertising {
    /// Whether the user has configured the address. It then never changes.
    is_fixed: bool,
    /// Whether the socket is bound to a single address. The advertised address then never changes.
    is_bound: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Whether the advertised address is a loopback address, because no better one was found.
    is_makeshift: bool,
    /// Whether the advertised address comes from address translation (NAT): other members see it, but no interface of
    /// this host has it.
    is_translated: bool,
    /// Whether the agent has already logged that this host has lost the address to which the socket is bound.
    loss_told: bool,
    /// The addresses of the seeds. The address from which this host sends to a seed is a good one to advertise.
    seeds: Vec<SocketAddr>,
}

impl Advertising {
    /// Begins with `chosen`, the address that the agent has selected at its start.
    pub fn new(settings: &Settings, chosen: &Advertised, seeds: &[SocketAddr]) -> Self {
        let state =
            State { is_makeshift: chosen.is_makeshift, is_translated: false, loss_told: false, seeds: seeds.to_vec() };
        Self {
            is_fixed: settings.advertise.is_some(),
            is_bound: !settings.bind.ip().is_unspecified(),
            state: Mutex::new(state),
        }
    }

    /// Stores the present addresses of the seeds, and checks the advertised address again. This helps if all hosts have
    /// moved to another network: the known addresses of members are then useless, but the names of the seeds lead to
    /// new ones.
    pub fn note_seeds(&self, seeds: &[SocketAddr], cx: &Context) {
        if !seeds.is_empty() {
            self.locked().seeds = seeds.to_vec();
            self.look(&Interfaces::now(), cx);
        }
    }

    fn locked(&self) -> std::sync::MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Replaces the advertised address if the interfaces of this host no longer have it, or if a better one has
    /// appeared.
    fn look(&self, host: &Interfaces, cx: &Context) {
        let mut state = self.locked();
        let (addr, bind) = (cx.handle.addr(), cx.handle.local_addr());
        if self.is_bound {
            let lost = !host.have(bind.ip());
            if lost && !state.loss_told {
                let ip = bind.ip();
                cx.log.say(Level::Warn, &format!("this host no longer has the address {ip}, on which the agent listens; restart it with another --bind"));
            }
            state.loss_told = lost;
            return;
        }
        if self.is_fixed || state.is_translated || (host.have(addr.ip()) && !state.is_makeshift) {
            return;
        }
        let members = cx.handle.members();
        let others = members.iter().filter(|m| !m.is_self && m.state.is_up()).map(|m| m.addr);
        let others: Vec<SocketAddr> = others.chain(state.seeds.iter().copied()).collect();
        let chosen = if others.iter().any(|other| !host.have(other.ip())) {
            // Some members or seeds are on other hosts. Advertise an address from which this host can send to them,
            // because some of its interfaces may belong to unrelated networks.
            let elsewhere: Vec<SocketAddr> = others.into_iter().filter(|other| !host.have(other.ip())).collect();
            bruit::internals::net::source_towards(bind, &elsewhere)
        } else {
            Some(address::choose(host, bind, None, &others))
                .filter(|chosen| !chosen.is_makeshift)
                .map(|chosen| chosen.addr)
        };
        if let Some(chosen) = chosen {
            state.is_makeshift = false;
            advertise(cx, chosen);
        }
    }

    /// Handles the notice that members cannot reach this node at its advertised address. The notice may contain another
    /// address, from which members receive this node's datagrams. The node then advertises that address, if this host
    /// has it or if enough members see it.
    pub fn heed(&self, notice: &Notice, cx: &Context) {
        let Notice::Unreachable { addr, seen: Some(seen), members } = *notice else { return };
        if self.is_fixed || addr != cx.handle.addr() || seen == addr {
            return;
        }
        let is_here = Interfaces::now().have(seen.ip()) && !seen.ip().is_loopback();
        if is_here || members >= AGREEING_MIN {
            let mut state = self.locked();
            (state.is_makeshift, state.is_translated) = (false, !is_here);
            advertise(cx, seen);
        }
    }
}

fn advertise(cx: &Context, addr: SocketAddr) {
    if let Err(error) = cx.handle.set_addr(addr) {
        cx.log.say(Level::Warn, &format!("cannot advertise {addr}: {error}"));
    }
}

/// Starts the thread that corrects the advertised address whenever the interfaces of this host change.
///
/// # Errors
/// If the system does not start the thread.
pub fn follow(advertising: &Arc<Advertising>, cx: &Context) -> io::Result<()> {
    let (advertising, cx) = (Arc::clone(advertising), cx.clone());
    let work = move || {
        let watch = Watch::new();
        while !cx.has_ended() {
            // Check the advertised address at once, because other members may be using an outdated one. Several
            // interfaces often change together, so check it again when the changes have ended.
            advertising.look(&Interfaces::now(), &cx);
            watch.settle();
            advertising.look(&Interfaces::now(), &cx);
            watch.wait(LOOK_AGAIN);
        }
    };
    thread("interfaces", work).map(drop)
}
