//! Runs a bruit node on a UDP socket of its own.
//!
//! This program drives the node itself, because it must be able to drop datagrams. Programs without this need call
//! `bruit::net::start` instead of using this file, and get the members from `Handle::members`.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use bruit::seal::Key;
use bruit::wire::State;
use bruit::{BootId, Config, Identity, Incarnation, Input, Limits, Name, Node, Params, Profile};
use tokio::net::UdpSocket;
use tokio::sync::watch;

use crate::links::Links;

/// The maximum number of datagrams that are read before the timers run.
const AT_ONCE: usize = 256;

/// A member as this node sees it.
#[derive(Clone, Debug)]
pub struct Member {
    pub name: Name,
    pub state: State,
    pub incarnation: Incarnation,
}

/// All servers run in this process, so their key needs no file.
static KEY: LazyLock<Key> = LazyLock::new(|| Key::random().expect("the system has random bytes"));

pub struct Gossip {
    node: Node,
    socket: UdpSocket,
    started: Instant,
    buf: Vec<u8>,
    links: Arc<Links>,
    members: watch::Sender<Vec<Member>>,
}

impl Gossip {
    /// Creates a node. [`Gossip::run`] runs it.
    pub fn new(
        name: Name,
        socket: UdpSocket,
        links: Arc<Links>,
        members: watch::Sender<Vec<Member>>,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let params =
            Params::new(&Config::new(Profile::Local), &Limits::for_members(32))?.with_sealing(KEY.clone().into())?;
        let addr = socket.local_addr()?;
        let boot = BootId::random();
        let identity = Identity { name, cluster: "settings", addr, boot, zone: "", tags: &[] };
        let buf = vec![0; params.max_datagram()];
        let node = Node::new(params, &identity, boot.as_u64(), bruit::Instant::ZERO)?;
        Ok(Self { node, socket, started: Instant::now(), buf, links, members })
    }

    /// Joins through these seeds, and runs until the task is aborted.
    pub async fn run(mut self, seeds: Vec<SocketAddr>) {
        let mut datagram = vec![0; self.buf.len() + 1];
        self.step(Input::Join(&seeds));
        loop {
            let wait = self.node.poll_timeout().map_or(Duration::MAX, |at| at.since(self.now()).into());
            // Both outcomes lead to the same steps: read what has arrived, then run the timers.
            let _ = tokio::time::timeout(wait, self.socket.readable()).await;
            for _ in 0..AT_ONCE {
                let Ok((len, from)) = self.socket.try_recv_from(&mut datagram) else { break };
                self.step(Input::Datagram { from, bytes: &datagram[..len] });
            }
            self.step(Input::Tick);
            let members = self.node.members().filter_map(|member| {
                let (state, incarnation) = (member.state, member.incarnation);
                Some(Member { name: Name::new(member.name)?, state, incarnation })
            });
            self.members.send_replace(members.collect());
        }
    }

    fn now(&self) -> bruit::Instant {
        bruit::Instant::ZERO + self.started.elapsed().into()
    }

    fn step(&mut self, input: Input<'_>) {
        let now = self.now();
        if let Err(refusal) = self.node.handle_input(now, input) {
            eprintln!("{}: {refusal}", self.node.me().name);
        }
        self.node.set_salt(bruit::seal::Salt::random());
        while let Some(transmit) = self.node.poll_transmit(now, &mut self.buf) {
            if self.links.pass(self.node.me().id.as_u64(), transmit.to) {
                // The node copes with lost datagrams.
                let _ = self.socket.try_send_to(&self.buf[..transmit.len], transmit.to);
            }
        }
        while self.node.poll_event().is_some() {}
    }
}
