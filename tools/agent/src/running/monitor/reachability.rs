//! Tells whether members still cannot reach this agent, after the node has reported that.
//!
//! The node repeats its notice more and more rarely, and does not report that the condition has ended. But members send
//! pings to the advertised address, so the first ping that arrives shows it.

use std::net::SocketAddr;
use std::sync::Mutex;

use bruit::Notice;
use bruit::net::{Handle, Stats};
use bruit::wire::Kind;

use super::snapshot::Snapshot;
use crate::running::threads::locked;

/// The last report that members cannot reach this agent.
#[derive(Debug, Default)]
pub struct Reachability(Mutex<Option<Report>>);

#[derive(Clone, Copy, Debug)]
struct Report {
    addr: SocketAddr,
    seen: Option<SocketAddr>,
    /// The number of pings that had arrived until the report.
    pings: u64,
}

impl Reachability {
    /// Notes a notice of the node.
    pub fn note(&self, notice: &Notice, handle: &Handle) {
        if let Notice::Unreachable { addr, seen, .. } = *notice {
            let pings = pings(&handle.stats());
            *locked(&self.0) = Some(Report { addr, seen, pings });
        }
    }

    /// Returns advice if other members are up, and none of their pings has arrived since the last report.
    pub fn advice(&self, snapshot: &Snapshot) -> Option<String> {
        let report = (*locked(&self.0))?;
        let has_others = snapshot.members.iter().any(|member| member.state.is_up() && !member.is_self);
        if !has_others || report.addr != snapshot.info.addr || report.pings != pings(&snapshot.stats) {
            return None;
        }
        Some(match report.seen.filter(|seen| *seen != report.addr) {
            Some(seen) => format!("They see it at {seen}. Give an address that they can reach with --advertise"),
            None => "Let UDP through to this address, or give another one with --advertise".to_owned(),
        })
    }
}

fn pings(stats: &Stats) -> u64 {
    stats.received.iter().find(|(kind, _)| *kind == Kind::Ping).map_or(0, |(_, count)| *count)
}
