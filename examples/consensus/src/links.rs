//! The links between the nodes. All nodes run in this process, so Raft's messages are function calls.
//!
//! [`Links::cut_off`] separates some nodes from the others. Both Raft's messages and bruit's datagrams are then lost.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::VoteOf;
use openraft::{BasicNode, RaftNetworkFactory, RaftNetworkV2};

use crate::store::{Machine, Raft, Settings, Snapshot, Types, lock};

/// A node as the others reach it.
#[derive(Clone)]
pub struct Peer {
    pub gossip: SocketAddr,
    pub raft: Raft,
    pub machine: Machine,
}

#[derive(Default)]
pub struct Links {
    peers: Mutex<BTreeMap<u64, Peer>>,
    cut_off: Mutex<BTreeSet<u64>>,
}

impl Links {
    pub fn add(&self, id: u64, peer: Peer) {
        lock(&self.peers).insert(id, peer);
    }

    pub fn remove(&self, id: u64) {
        lock(&self.peers).remove(&id);
    }

    /// Separates these nodes from all others. An empty list heals the network.
    pub fn cut_off(&self, ids: impl IntoIterator<Item = u64>) {
        *lock(&self.cut_off) = ids.into_iter().collect();
    }

    /// Returns the node `to` if `from` can reach it.
    pub fn reach(&self, from: u64, to: u64) -> Result<Peer, Unreachable<Types>> {
        let cut_off = lock(&self.cut_off);
        let peer = lock(&self.peers).get(&to).filter(|_| cut_off.contains(&from) == cut_off.contains(&to)).cloned();
        peer.ok_or_else(|| Unreachable::new(&Error::from(ErrorKind::HostUnreachable)))
    }

    /// Whether a datagram from `from` arrives at this address.
    pub fn pass(&self, from: u64, to: SocketAddr) -> bool {
        let to = lock(&self.peers).iter().find(|(_, peer)| peer.gossip == to).map(|(id, _)| *id);
        to.is_some_and(|to| self.reach(from, to).is_ok())
    }
}

/// Creates the links of one node for openraft.
pub struct LinksFrom {
    pub id: u64,
    pub links: Arc<Links>,
}

/// The link from one node to another.
pub struct Link {
    from: u64,
    to: u64,
    links: Arc<Links>,
}

impl RaftNetworkFactory<Types> for LinksFrom {
    type Network = Link;

    async fn new_client(&mut self, to: u64, _node: &BasicNode) -> Link {
        Link { from: self.id, to, links: Arc::clone(&self.links) }
    }
}

type Answer<T> = Result<T, RPCError<Types>>;

/// A node whose Raft has stopped with an error counts as unreachable.
impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Settings;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Answer<AppendResult<Types>> {
        let answer = self.links.reach(self.from, self.to)?.raft.append_entries(request).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _option: RPCOption) -> Answer<VoteResponse<Types>> {
        let answer = self.links.reach(self.from, self.to)?.raft.vote(request).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _option: RPCOption) -> Answer<VoteResponse<Types>> {
        let answer = self.links.reach(self.from, self.to)?.raft.pre_vote(request).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _option: RPCOption,
    ) -> Answer<TransferLeaderResponse<Types>> {
        let answer = self.links.reach(self.from, self.to)?.raft.handle_transfer_leader(request).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: Snapshot,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let answer = self.links.reach(self.from, self.to)?.raft.install_full_snapshot(vote, snapshot).await;
        answer.map_err(|error| Unreachable::new(&error).into())
    }
}
