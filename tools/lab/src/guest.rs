//! A member that this program runs itself, so that it can keep the datagrams that the member sends.

use std::hash::{BuildHasher, RandomState};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant as Clock};

use bruit::seal::{Keyring, Sealing};
use bruit::{BootId, Class, Config, Identity, Instant, Limits, Name, Node, Params, Phase, Publication, Topic, Write};
use bruit_agent::terminal::failure::Failure;

/// How long the guest waits for a datagram before it looks at its timers.
const WAIT: Duration = Duration::from_millis(2);
/// While it is recorded, the guest publishes a rumor and writes a key once in this many turns.
const WRITE_EVERY: usize = 32;
const CLASSES: [Class; 3] = [Class::Urgent, Class::Normal, Class::Bulk];

/// A member of a cluster.
#[derive(Debug)]
pub struct Guest {
    node: Node,
    socket: UdpSocket,
    began: Clock,
    buf: Vec<u8>,
    /// The member through which the node joined.
    seed: SocketAddr,
}

impl Guest {
    /// Creates a node that joins the cluster with this label through the member at `seed`.
    ///
    /// # Errors
    /// If the node cannot be created or has no socket.
    pub fn new(cluster: &str, config: &Config, keys: Keyring, seed: SocketAddr) -> Result<Self, Failure> {
        let doing = "starting a member in this process";
        let params = Params::new(config, &Limits::default()).map_err(Failure::doing(doing))?.unsealed();
        let params = params.with_sealing(Sealing::new(keys)).map_err(Failure::doing(doing))?;
        let socket = UdpSocket::bind("127.0.0.1:0").map_err(Failure::doing(doing))?;
        socket.set_read_timeout(Some(WAIT)).map_err(Failure::doing(doing))?;
        let addr = socket.local_addr().map_err(Failure::doing(doing))?;
        let name: Name = "guest".parse().map_err(Failure::doing(doing))?;
        let identity = Identity { name, cluster, addr, boot: BootId::from_u64(random()), zone: "", tags: &[] };
        let buf = vec![0; params.max_datagram() + 1];
        let mut node = Node::new(params, &identity, random(), Instant::ZERO).map_err(Failure::doing(doing))?;
        node.join(Instant::ZERO, &[seed]).map_err(Failure::doing(doing))?;
        Ok(Self { node, socket, began: Clock::now(), buf, seed })
    }

    /// Whether the node is a member.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.node.phase() == Phase::Joined
    }

    /// Joins the cluster. Returns whether the node is a member within this time.
    #[must_use]
    pub fn joins(&mut self, within: Duration) -> bool {
        while !self.is_member() && self.began.elapsed() < within {
            self.turn(|_| ());
        }
        self.is_member()
    }

    /// Takes part in the cluster until `ended` is true.
    pub fn run(&mut self, ended: &AtomicBool) {
        while !ended.load(Ordering::Relaxed) {
            self.turn(|_| ());
        }
    }

    /// Takes part in the cluster for `time`, publishes rumors and writes keys. Returns all datagrams that the node has
    /// sent to the member through which it joined.
    pub fn record(&mut self, time: Duration) -> Vec<Vec<u8>> {
        let mut sent = Vec::new();
        let (mut turns, began) = (0_usize, Clock::now());
        while began.elapsed() < time {
            if turns % WRITE_EVERY == 0 && self.is_member() {
                let (now, class) = (self.now(), CLASSES[turns / WRITE_EVERY % CLASSES.len()]);
                // If the node refuses one, the recording is shorter, and still a recording.
                let _ = self.node.publish(now, Publication { topic: Topic::from_u64(1), class, payload: b"recorded" });
                let (key, value) = (turns.to_le_bytes(), Some(&b"recorded"[..]));
                let _ = self.node.write(now, Write { key: &key, value, class, durable: true, ttl: None });
            }
            turns += 1;
            self.turn(|bytes| sent.push(bytes.to_vec()));
        }
        sent
    }

    /// Waits shortly for a datagram, lets the node handle it and its timers, and sends what the node wants to send.
    /// Calls `to_seed` for each datagram to the member through which it joined.
    fn turn(&mut self, mut to_seed: impl FnMut(&[u8])) {
        // An error means that nothing came in time.
        if let Ok((len, from)) = self.socket.recv_from(&mut self.buf) {
            self.node.receive(self.now(), from, &self.buf[..len]);
        }
        let now = self.now();
        self.node.tick(now);
        while let Some(transmit) = self.node.poll_transmit(now, &mut self.buf) {
            let bytes = &self.buf[..transmit.len];
            if transmit.to == self.seed {
                to_seed(bytes);
            }
            // If this fails, the datagram is lost, as on any network.
            let _ = self.socket.send_to(bytes, transmit.to);
        }
        while self.node.poll_event().is_some() {}
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.began.elapsed().into()
    }
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}
