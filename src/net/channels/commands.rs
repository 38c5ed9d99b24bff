//! The commands that handles send to the event loop. Each has a channel for its answer.

use core::net::SocketAddr;
use core::time::Duration;
use std::sync::{Arc, OnceLock};

use arrayvec::{ArrayString, ArrayVec};
use crossbeam_channel::Sender;

use super::tap::TapRequest;
use crate::config::{Voters, VotersError};
use crate::events::Notice;
use crate::members::TagsError;
use crate::net::error::CommandError;
use crate::node::Node;
use crate::rumors::Order;
use crate::seal::Sealing;
use crate::types::{ClusterKey, Instant, NodeId, RumorId, Topic};

/// The highest number of seeds that one command carries. A longer list takes several commands.
pub(crate) const SEEDS_PER_COMMAND: usize = 16;

/// The time that a command waits for its answer.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// A request of a program to the event loop.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    Join(ArrayVec<SocketAddr, SEEDS_PER_COMMAND>),
    Leave,
    Remove(NodeId),
    RemoveZone(ArrayString<{ u8::MAX as usize }>),
    RemoveMissing,
    Subscribe(Option<Topic>, Order),
    Unsubscribe(Option<Topic>),
    Reread(RumorId),
    /// Advertise this address, which the handle has checked.
    SetAddr(SocketAddr),
    SetTags(Arc<NewTags>),
    SetVoters(Arc<NewVoters>),
    ForgetSilentSeeds,
    Tap(TapRequest),
    /// Pass a notice of another thread on to the program.
    Notify(Notice),
    ForgetSeeds(ArrayVec<SocketAddr, SEEDS_PER_COMMAND>),
    /// Send with the label of the first cluster, and also accept that of the second.
    SetCluster(ClusterKey, Option<ClusterKey>),
    /// Replace the keys with which the node encrypts datagrams. The handle has checked that the node has memory for
    /// them.
    SetSealing(Sealing),
}

/// A request, and the channel for its answer.
#[derive(Debug)]
pub(crate) struct Command {
    pub request: Request,
    pub reply: Sender<Result<(), CommandError>>,
}

/// New tags for a node. The handle frees this memory, since it keeps a reference until it has the answer.
#[derive(Debug)]
pub(crate) struct NewTags {
    pub tags: Vec<(String, String)>,
    /// Whether these are the tags for the node's next start, and not the ones that it has now.
    pub are_configured: bool,
    pub refused: OnceLock<TagsError>,
}

impl NewTags {
    /// Hands the tags to the node, and stores the reason if the node refuses them.
    pub(crate) fn hand_to(&self, node: &mut Node, now: Instant) {
        let tags = self.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let set = if self.are_configured { node.set_configured_tags(tags) } else { node.set_tags(now, tags) };
        if let Err(error) = set {
            // This cannot fail, because the request is carried out only once.
            let _ = self.refused.set(error);
        }
    }
}

/// New voters for a node. The handle frees this memory, since it keeps a reference until it has the answer.
#[derive(Debug)]
pub(crate) struct NewVoters {
    pub voters: Voters,
    pub refused: OnceLock<VotersError>,
}

impl NewVoters {
    /// Hands the voters to the node, and stores the reason if the node refuses them.
    pub(crate) fn hand_to(&self, node: &mut Node, now: Instant) {
        if let Err(error) = node.set_voters(now, &self.voters) {
            // This cannot fail, because the request is carried out only once.
            let _ = self.refused.set(error);
        }
    }
}
