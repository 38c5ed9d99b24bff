//! The data structures for rumors: the messages that programs publish through their nodes. Each member receives each
//! rumor once, or reports it as lost.
//!
//! Each file holds one mechanism. The component `src/node/rumors` connects them. They are best read in this order:
//!
//! - `rumor_ref`: the description of a rumor that has arrived
//! - `topic`: subscriptions
//! - `window`: the sequence numbers of one origin that have arrived
//! - `origins`: the table of origins, which are the nodes that publish rumors
//! - `requests`: when the next request for the missing rumors of an origin is due
//! - `loss_reports`: when the missing rumors are given up
//! - `forgotten_origins`: for each origin that has left the table, the sequence number up to which all rumors have
//!   arrived or were given up
//! - `own_history`: how many rumors this node had published at earlier times
//! - `deferred_losses`: the rumors that were given up, and may be too old to be reported
//! - `store`: the rumors that are retained, so that other members can request them
//! - `push_queue`: the new rumors that must be forwarded at once
//! - `batch_head`: the first of these rumors in their wire form, which several peers get
//! - `ranks`: the graph along which new rumors are forwarded
//! - `stream_links`: the tree along which the rumors of a steady publisher are forwarded instead
//! - `rule`: how often a rumor is sent in gossip rounds
//! - `part`: which event loop handles the rumors of an origin, if a node has several
//! - `peer_loops`: which peers have several event loops
//!
//! # Papers
//! - Epidemic algorithms (Demers et al., PODC 1987): gossip rounds, and when to stop sending a rumor.
//! - Bimodal multicast (Birman et al., TOCS 1999): digests repair what the first push has missed.
//! - Plumtree (Leitão, Pereira, Rodrigues, SRDS 2007): payloads travel along a tree, digests along all links.
//! - Imase, Itoh (IEEE Trans. Computers C-32, 1983): the graph along which rumors are pushed.

mod batch_head;
mod deferred_losses;
mod forgotten_origins;
mod fresh_origins;
mod loss_reports;
mod origins;
mod own_history;
mod part;
mod peer_loops;
mod push_queue;
mod ranks;
mod requests;
mod rule;
mod rumor_ref;
mod store;
mod stream_links;
mod topic;
mod window;

pub(crate) use deferred_losses::DeferredLosses;
pub(crate) use forgotten_origins::ForgottenOrigins;
pub(crate) use fresh_origins::FreshOrigins;
pub(crate) use loss_reports::LossReports;
pub(crate) use origins::{Gap, Origin, Origins, Start};
pub(crate) use own_history::OwnHistory;
pub use part::{LOOPS_MAX, Part};
pub(crate) use peer_loops::PeerLoops;
pub(crate) use push_queue::PushQueue;
pub(crate) use ranks::{DEGREE_MAX, Ranks};
pub(crate) use requests::{Cause, RumorRequests, Waits};
pub use rule::Rule;
pub use rumor_ref::RumorRef;
pub(crate) use store::{NewRumor, Room, RumorStore};
pub use topic::Order;
pub(crate) use topic::Subscriptions;
pub(crate) use window::{Marked, SequenceWindow};
