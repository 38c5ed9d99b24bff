//! A cluster of programs that flood each other: `bruit-client`, the program in `benches/zenoh`, or the floor.
//! `bin/bruit-client/flood.rs` has their side of the dialogue.

use std::path::Path;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;

use super::embedded::{make_secrets, wait_until_ready};
use super::peer::Peer;
use super::{Hosts, PATIENCE, System};
use crate::folder::Folder;

/// One process on each host. The first ones publish.
pub(crate) struct Flooded {
    peers: Vec<Peer>,
    publishers: usize,
    _secrets: Option<Folder>,
}

/// The result of one flood.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flood {
    /// The messages a second that were published and have reached the others.
    pub rate: f64,
    /// The deliveries that did not happen.
    pub missing: u64,
    /// The deliveries since the cluster's start that came twice, or after a later message.
    pub out_of_order: u64,
}

impl Flooded {
    /// Starts the processes, and waits until the messages of each publisher reach all others.
    pub(crate) fn start(
        system: System,
        program: &Path,
        hosts: Hosts<'_>,
        publishers: usize,
        is_encrypted: bool,
    ) -> Result<Self, Failure> {
        let addrs = hosts.one_addr_each()?;
        let secrets = is_encrypted.then(|| make_secrets(system, &addrs[..publishers])).transpose()?;
        let mut peers = Vec::new();
        for host in 0..hosts.count {
            let mut command = hosts.command(host, program);
            command.args(["flood", &host.to_string(), &publishers.to_string()]);
            command.arg(secrets.as_ref().map_or(Path::new("-"), Folder::path));
            let peer = Peer::spawn(command.args(addrs.iter().map(ToString::to_string)))?;
            // The later processes connect to the publishers.
            if host < publishers {
                peer.wait_for("started")?;
            }
            peers.push(peer);
        }
        peers[publishers..].iter().try_for_each(|peer| peer.wait_for("started"))?;
        let cluster = Self { peers, publishers, _secrets: secrets };
        wait_until_ready(&cluster.peers[..publishers], &cluster.peers[cluster.first_receiver()..])?;
        Ok(cluster)
    }

    const fn first_receiver(&self) -> usize {
        if self.publishers == 1 { 1 } else { 0 }
    }

    /// Lets all publishers send messages of `size` bytes for a time, and waits until the last one has arrived everywhere.
    pub(crate) fn flood(&self, size: usize, time: Duration) -> Result<Flood, Failure> {
        let (publishers, began) = (&self.peers[..self.publishers], Instant::now());
        publishers.iter().try_for_each(|peer| peer.tell(&format!("send {size} {}", time.as_millis())))?;
        let count = |peer: &Peer| peer.find(PATIENCE + time, |line| numbers(line, "sent").map(|[sent]| sent));
        let sent = publishers.iter().map(count).collect::<Result<Vec<u64>, _>>()?;
        let receivers = || self.peers.iter().enumerate().skip(self.first_receiver());
        let due = |host: usize| sent.iter().sum::<u64>() - sent.get(host).unwrap_or(&0);
        receivers().try_for_each(|(host, peer)| peer.tell(&format!("await {}", due(host))))?;

        let (mut delivered, mut took) = (0, Duration::ZERO);
        let mut flood = Flood { rate: 0.0, missing: 0, out_of_order: 0 };
        for (host, peer) in receivers() {
            let (at, [heard, out_of_order, idle_us]) = peer.find_timed(PATIENCE, |line| numbers(line, "heard"))?;
            took = took.max((at - began).saturating_sub(Duration::from_micros(idle_us)));
            delivered += heard;
            flood.missing += due(host).saturating_sub(heard);
            flood.out_of_order += out_of_order;
        }
        flood.rate = delivered as f64 / (self.peers.len() - 1) as f64 / took.max(time).as_secs_f64();
        Ok(flood)
    }
}

/// Returns the numbers of a line that begins with this word.
fn numbers<const N: usize>(line: &str, word: &str) -> Option<[u64; N]> {
    let numbers: Option<Vec<u64>> = line.strip_prefix(word)?.split_whitespace().map(|text| text.parse().ok()).collect();
    numbers?.try_into().ok()
}
