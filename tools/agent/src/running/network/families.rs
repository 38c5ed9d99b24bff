//! Finds members that advertise an address of a family, IPv4 or IPv6, to which this agent cannot send.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use bruit::internals::net::{reaches, source_towards};
use bruit::net::{Handle, Member};

use crate::protocol::event::Level;
use crate::running::log::Log;
use crate::terminal::output::named;

/// The most routes that are looked up. A single route proves that this host can use the address family.
const ROUTES_MAX: usize = 8;

/// Members to which this agent cannot send, as text for people.
#[derive(Debug)]
pub struct Mismatch {
    pub text: String,
    pub advice: &'static str,
}

/// Returns the mismatch between the members and an agent that listens on `bind` and advertises `own`, if there is one.
pub fn mismatch(bind: SocketAddr, own: SocketAddr, members: &[Member]) -> Option<Mismatch> {
    let others: Vec<&Member> = members.iter().filter(|m| m.state.is_up() && is_v4(m.addr) != is_v4(own)).collect();
    let addrs: Vec<SocketAddr> = others.iter().map(|member| member.addr).take(ROUTES_MAX).collect();
    let first = *addrs.first()?;
    if source_towards(bind, &addrs).is_some() {
        return None;
    }
    let family = if is_v4(first) { "IPv4" } else { "IPv6" };
    let why = if reaches(bind, first) { "its host has no route".to_owned() } else { format!("it listens on {bind}") };
    let names: Vec<String> = others.iter().map(|member| member.name.to_string()).collect();
    let text = format!("This agent cannot send to the {family} addresses of {}, because {why}", named(&names));
    let advice = if is_v4(first) {
        "Start those members with --bind [::] and an IPv6 address in --advertise, or give this host IPv4 and this \
         agent --bind [::]"
    } else {
        "Start those members with an IPv4 address in --advertise, or give this host IPv6 and this agent --bind [::]"
    };
    Some(Mismatch { text, advice })
}

fn is_v4(addr: SocketAddr) -> bool {
    addr.ip().to_canonical().is_ipv4()
}

/// Logs a mismatch of address families once, and again only after it has ended.
#[derive(Debug, Default)]
pub struct Families {
    is_logged: AtomicBool,
}

impl Families {
    /// Looks for a mismatch, because a member has come up at `addr`.
    pub fn note_up(&self, addr: SocketAddr, handle: &Handle, log: &Log) {
        if is_v4(addr) == is_v4(handle.addr()) && !self.is_logged.load(Ordering::Relaxed) {
            return;
        }
        let found = mismatch(handle.local_addr(), handle.addr(), &handle.members());
        let was_logged = self.is_logged.swap(found.is_some(), Ordering::Relaxed);
        if let Some(Mismatch { text, advice }) = found.filter(|_| !was_logged) {
            let sentence = format!("{text}. {advice}");
            log.event(Level::Warn, "address_family", vec![("message", sentence.as_str().into())], &sentence);
        }
    }
}
