//! Runs the benchmarks for replicated state with chitchat: two servers on one thread, which exchange messages through
//! memory instead of sockets.
//!
//! They use chitchat's `ChannelTransport`, which encodes and decodes each message, and compares the result with the
//! original. Gossip begins only on request. The cost of the async runtime is included: a few polls for each message.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use chitchat::transport::{ChannelTransport, RecvOutcome, SendOutcome, Socket, Transport};
use chitchat::{
    ChitchatConfig, ChitchatEnvelope, ChitchatHandle, ChitchatId, DeletionStatus, FailureDetectorConfig,
    ProtocolVersion, VersionedValue, spawn_chitchat,
};
use tokio::runtime::{Builder, Runtime};

use crate::calls::Calls;
use crate::side::{Cost, Sent, measured};
use crate::states::{KEYS, States, value_of};
use crate::support::state::key_of;

/// The number of messages in an exchange: syn, syn-ack, ack.
const MESSAGES: u64 = 3;

/// The progress of an exchange.
#[derive(Default)]
struct Post {
    sent: Sent,
    received: u64,
    /// Whether each server waits for a message, and does not handle an earlier one.
    is_waiting: [bool; 2],
    /// A call of a server handles one message and makes the next. The work of the transport does not count.
    calls: Calls,
}

/// A transport or a socket of one of the two servers, which notes the progress.
struct Counted<T> {
    inner: T,
    post: Arc<Mutex<Post>>,
    own: usize,
}

impl<T> Counted<T> {
    fn post(&self) -> MutexGuard<'_, Post> {
        self.post.lock().expect("one thread")
    }
}

#[async_trait]
impl Transport for Counted<ChannelTransport> {
    async fn open(&self, addr: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        Ok(Box::new(Counted { inner: self.inner.open(addr).await?, post: Arc::clone(&self.post), own: self.own }))
    }
}

#[async_trait]
impl Socket for Counted<Box<dyn Socket>> {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        self.inner.local_addr()
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> anyhow::Result<SendOutcome> {
        // In its first round, a server also gossips with members that exist only in its state.
        if to != addr_of(1 - self.own) {
            return Ok(SendOutcome { num_bytes_sent: 0 });
        }
        self.post().calls.end();
        let outcome = self.inner.send(to, envelope).await?;
        self.post().sent.count(outcome.num_bytes_sent);
        Ok(outcome)
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        self.post().is_waiting[self.own] = true;
        let outcome = self.inner.recv().await;
        let mut post = self.post();
        post.is_waiting[self.own] = false;
        post.received += 1;
        post.calls.begin();
        outcome
    }
}

fn addr_of(member: usize) -> SocketAddr {
    let [_, a, b, c] = u32::try_from(member).expect("fewer than 2^24").to_be_bytes();
    SocketAddr::from(([10, a, b, c], 4_100))
}

fn id_of(member: usize) -> ChitchatId {
    ChitchatId::new(format!("node-{member:05}"), 1, addr_of(member))
}

/// Two servers of chitchat.
pub struct ChitchatStates {
    runtime: Runtime,
    handles: [ChitchatHandle; 2],
    post: Arc<Mutex<Post>>,
    members: usize,
    /// The number of rounds in which keys were changed, and the index of the member whose keys change next.
    round: u64,
    next: usize,
    /// For each key of each member: the round in which its value was written, and its version.
    keys: Vec<[(u64, u64); KEYS]>,
}

impl ChitchatStates {
    /// Hands one of the two servers the state of a member.
    fn tell(&self, to: usize, member: usize) {
        let keys = self.keys[member];
        let last = keys.iter().map(|(_, version)| *version).max().unwrap_or(0);
        let values = || {
            keys.into_iter().enumerate().map(|(key, (round, version))| {
                (
                    key_of(key),
                    VersionedValue { value: value_of(member, key, round), version, status: DeletionStatus::Set },
                )
            })
        };
        let (handle, id) = (&self.handles[to], id_of(member));
        self.runtime
            .block_on(handle.with_chitchat(|chitchat| chitchat.reset_node_state_if_update(&id, values(), last, 0)));
    }

    /// Returns everything that one of the two servers holds.
    fn held(&self, by: usize) -> Vec<(String, String)> {
        self.runtime.block_on(self.handles[by].with_chitchat(|chitchat| {
            let states = chitchat.node_states().iter();
            states
                .flat_map(|(id, state)| {
                    state.key_values().map(move |(key, value)| (format!("{id:?} {key}"), value.to_owned()))
                })
                .collect()
        }))
    }
}

impl States for ChitchatStates {
    fn in_step(members: usize) -> Self {
        let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
        let post = Arc::new(Mutex::new(Post::default()));
        let channels = ChannelTransport::default();
        let handles = [0, 1].map(|own| {
            let config = ChitchatConfig {
                chitchat_id: id_of(own),
                cluster_id: "bench".to_owned(),
                gossip_interval: Duration::from_secs(86_400),
                listen_addr: addr_of(own),
                seed_nodes: Vec::new(),
                failure_detector_config: FailureDetectorConfig::default(),
                marked_for_deletion_grace_period: Duration::from_secs(3_600),
                catchup_callback: None,
                extra_liveness_predicate: None,
                // This version compresses digests.
                protocol_version: ProtocolVersion::V1,
            };
            let keys = (0..KEYS).map(|key| (key_of(key), value_of(own, key, 0))).collect();
            let end = Counted { inner: channels.clone(), post: Arc::clone(&post), own };
            runtime.block_on(spawn_chitchat(config, keys, &end)).expect("a server")
        });
        let keys = vec![std::array::from_fn(|key| (0, key as u64 + 1)); members];
        let mut states = Self { runtime, handles, post, members, round: 0, next: 2, keys };
        for (to, member) in (2..members).flat_map(|member| [(0, member), (1, member)]) {
            states.tell(to, member);
        }
        // Let the two servers learn of each other, and of each other's keys, before anything is measured.
        for _ in 0..20 {
            states.exchange(&mut Calls::default());
        }
        assert!(states.agree() && states.held(0).len() == members * KEYS, "both hold everything");
        states
    }

    fn exchange(&mut self, calls: &mut Calls) -> Cost {
        let Self { runtime, handles, post, .. } = self;
        let post = || post.lock().expect("one thread");
        let idle = || {
            let post = post();
            post.is_waiting == [true; 2] && post.received == post.sent.datagrams
        };
        let until = |done: &dyn Fn() -> bool| {
            runtime.block_on(async {
                while !done() {
                    tokio::task::yield_now().await;
                }
            });
        };
        until(&idle);
        *post() = Post { is_waiting: [true; 2], calls: std::mem::take(calls), ..Post::default() };
        post().calls.begin();
        let mut cost = measured(|_| {
            handles[0].gossip(addr_of(1)).expect("it runs");
            until(&|| post().sent.datagrams >= MESSAGES && idle());
        });
        *calls = std::mem::take(&mut post().calls);
        calls.end();
        cost.sent = post().sent;
        cost
    }

    fn differ(&mut self, owners: usize) {
        self.round += 1;
        for nth in 0..owners {
            let member = self.next;
            self.next = if member + 1 == self.members { 2 } else { member + 1 };
            let last = self.keys[member].iter().map(|(_, version)| *version).max().unwrap_or(0);
            self.keys[member][KEYS - 1] = (self.round, last + 1);
            self.tell(nth % 2, member);
        }
    }

    fn agree(&self) -> bool {
        self.held(0) == self.held(1)
    }
}
