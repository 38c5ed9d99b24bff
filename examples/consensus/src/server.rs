//! A node of the store. bruit tells it which other nodes there are, and Raft decides on the settings and on the voters.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bruit::{ConsensusGroup, Name, NodeId, Proposal, ProposalOutcome, ProposalRules, Proposals, Standing};
use openraft::async_runtime::WatchReceiver;
use openraft::{BasicNode, ChangeMembers, ReadPolicy, ServerState};
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::gossip::{Gossip, Member};
use crate::links::{Links, LinksFrom, Peer};
use crate::store::{Log, Machine, Put, Raft, Settings};

pub type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The number of voters that the group should have.
const VOTERS: u32 = 5;
/// The time for which a node tries to carry out a request. It ends earlier only if the answer is known.
const PATIENCE: Duration = Duration::from_secs(3);

pub struct Server {
    pub name: Name,
    pub gossip: SocketAddr,
    raft: Raft,
    machine: Machine,
    links: Arc<Links>,
    tasks: [JoinHandle<()>; 2],
}

impl Server {
    /// Starts a node that joins the others through `seeds`. It becomes a member of the consensus group when the leader
    /// adds it.
    pub async fn start(name: &str, seeds: Vec<SocketAddr>, links: &Arc<Links>) -> Result<Self> {
        let name = Name::new(name).ok_or("a name has 1 to 64 bytes")?;
        let (id, links) = (name.id().as_u64(), Arc::clone(links));
        let config = openraft::Config {
            heartbeat_interval: 100,
            election_timeout_min: 500,
            election_timeout_max: 1_000,
            ..openraft::Config::default()
        };
        let (log, machine) = (Log::default(), Machine::default());
        let network = LinksFrom { id, links: Arc::clone(&links) };
        let raft = Raft::new(id, Arc::new(config.validate()?), network, log, machine.clone()).await?;

        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let gossip = socket.local_addr()?;
        links.add(id, Peer { gossip, raft: raft.clone(), machine: machine.clone() });
        let (sender, members) = watch::channel(Vec::new());
        let node = Gossip::new(name, socket, Arc::clone(&links), sender)?;
        let tasks = [tokio::spawn(node.run(seeds)), tokio::spawn(keep_group(name, raft.clone(), members))];
        Ok(Self { name, gossip, raft, machine, links, tasks })
    }

    pub fn id(&self) -> u64 {
        self.name.id().as_u64()
    }

    /// Founds a consensus group with this node as its only member. Only one node may ever do this.
    pub async fn found(&self) -> Result<()> {
        self.raft.initialize(BTreeMap::from([(self.id(), BasicNode::new(self.name))])).await?;
        Ok(())
    }

    /// Stops the node without telling the others, like a crash.
    pub async fn kill(self) -> Result<()> {
        self.links.remove(self.id());
        self.tasks.iter().for_each(JoinHandle::abort);
        Ok(self.raft.shutdown().await?)
    }

    /// Returns the leader, if this node knows it and can reach it.
    pub async fn leader(&self) -> Result<(u64, Peer)> {
        let id = self.raft.current_leader().await.ok_or("no leader is known")?;
        Ok((id, self.links.reach(self.id(), id)?))
    }

    /// Changes a setting. When this returns, a majority of the voters has stored the value.
    ///
    /// After a timeout, the value may still be stored later. So a client must be able to repeat its requests.
    pub async fn put(&self, key: &str, value: &str) -> Result<()> {
        let (_, leader) = self.leader().await?;
        let put = Put { key: key.to_owned(), value: value.to_owned() };
        timeout(PATIENCE, leader.raft.client_write(put)).await.map_err(|_| "no majority answers")??;
        Ok(())
    }

    /// Returns the present value of a setting. The leader first makes sure that it still is the leader.
    pub async fn get(&self, key: &str) -> Result<Option<String>> {
        let (_, leader) = self.leader().await?;
        timeout(PATIENCE, leader.raft.ensure_linearizable(ReadPolicy::ReadIndex))
            .await
            .map_err(|_| "no majority answers")??;
        Ok(leader.machine.settings().remove(key))
    }

    /// Returns this node's own copy of all settings. It may be older than the leader's.
    pub fn copy(&self) -> Settings {
        self.machine.settings()
    }

    /// Returns the names of the voters, as far as this node knows.
    pub fn voters(&self) -> BTreeSet<String> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let group = metrics.membership_config.membership();
        group.voter_ids().filter_map(|id| group.get_node(&id)).map(|node| node.addr.clone()).collect()
    }
}

/// Shows the members to the source of proposals, and carries out its proposals while this node leads the group.
async fn keep_group(me: Name, raft: Raft, members: watch::Receiver<Vec<Member>>) {
    // These times are short, so that the example ends soon. The defaults are 30 s and 10 min.
    let (stable_for, gone_for) = (Duration::from_secs(2), Duration::from_secs(6));
    let rules = ProposalRules { stable_for, gone_for, ..ProposalRules::new(VOTERS) };
    let mut proposals = Proposals::new(&rules).expect("valid rules");
    let started = Instant::now();
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let metrics = raft.metrics().borrow_watched().clone();
        let group = metrics.membership_config.membership();
        let voters: Vec<NodeId> = group.voter_ids().map(NodeId::from_u64).collect();
        let learners: Vec<NodeId> = group.non_write_voter_ids().map(NodeId::from_u64).collect();
        let members = members.borrow().clone();
        let seen = members.iter().map(|member| (member.name.id(), member.state, member.incarnation));
        let now = bruit::Instant::ZERO + started.elapsed().into();
        // The group has a majority of its own, so no standing is declared here.
        proposals.observe(now, Standing::Undeclared, seen, ConsensusGroup { voters: &voters, learners: &learners });
        if metrics.state != ServerState::Leader {
            continue;
        }
        if let Some(proposal) = proposals.take() {
            let name = |id: NodeId| match members.iter().find(|member| member.name.id() == id) {
                Some(member) => member.name.to_string(),
                None => id.to_string(),
            };
            let outcome = match timeout(PATIENCE, change(&raft, proposal, &voters, &name)).await {
                Ok(Ok(done)) => {
                    println!("  {me} leads the group and {done}");
                    ProposalOutcome::CarriedOut
                }
                Ok(Err(_)) | Err(_) => ProposalOutcome::GivenUp,
            };
            proposals.finish(outcome);
        }
    }
}

/// Changes the consensus group as proposed. Returns a description of the change.
async fn change(
    raft: &Raft,
    proposal: Proposal,
    voters: &[NodeId],
    name: &impl Fn(NodeId) -> String,
) -> Result<String> {
    let mut voters: BTreeSet<u64> = voters.iter().map(|id| id.as_u64()).collect();
    let done = match proposal {
        Proposal::AddLearner { member } => {
            // Waits until the learner has the whole log.
            raft.add_learner(member.as_u64(), BasicNode::new(name(member)), true).await?;
            return Ok(format!("has added {} as a learner", name(member)));
        }
        Proposal::Promote { member } => {
            voters.insert(member.as_u64());
            format!("has made {} a voter", name(member))
        }
        Proposal::Replace { member, gone } => {
            voters.remove(&gone.as_u64());
            voters.insert(member.as_u64());
            format!("has replaced {} by {}", name(gone), name(member))
        }
        Proposal::Remove { member } => {
            if !voters.remove(&member.as_u64()) {
                let learner = BTreeSet::from([member.as_u64()]);
                raft.change_membership(ChangeMembers::RemoveNodes(learner), false).await?;
                return Ok(format!("has removed the learner {}", name(member)));
            }
            format!("has removed {}", name(member))
        }
    };
    raft.change_membership(voters, false).await?;
    Ok(done)
}
