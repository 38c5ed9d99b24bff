//! A gossip engine for bare UDP that allocates nothing after start: cluster membership, failure detection, messages to
//! all members and replicated state.
//!
//! This program joins a cluster, and prints everything that happens there. With the feature `net`, which is on by
//! default, bruit brings the socket and the thread:
//!
//! ```no_run
//! # #[cfg(feature = "net")]
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! use bruit::net::Builder;
//!
//! let node = Builder::new("web-1")?.bind("10.0.0.7:4100".parse()?).seed("10.0.0.1:4100".parse()?).start()?;
//! for incoming in node.incoming() {
//!     println!("{incoming}"); // members that come and go, messages, changes of shared keys
//! }
//! # Ok(())
//! # }
//! # #[cfg(not(feature = "net"))]
//! # fn main() {}
//! ```
//!
//! The handle also publishes messages, writes keys and lists the members: see `net::Handle`. **Begin with
//! `docs/guide.md`**, which teaches all this. For programs on tokio, there is the crate `bruit-tokio`.
//!
//! # Your own event loop
//! The protocol runs in a [`Node`], a state machine without I/O. It never blocks, reads no clock, draws no randomness
//! from the system and touches no socket: time, a random seed and received bytes are arguments. The event loop in
//! [`net`], the virtual network in `sim`, the fuzzers and the benchmarks all drive the same `Node` through the same
//! five calls. Your own event loop can do so too:
//!
//! ```
//! use bruit::{BootId, Config, Identity, Instant, Node, Params};
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! let identity = Identity {
//!     name: "alpha".parse()?,
//!     cluster: "example",
//!     addr: "127.0.0.1:4100".parse()?,
//!     boot: BootId::random(), // never the same twice: it is the nonce of the cipher
//!     zone: "",
//!     tags: &[],
//! };
//! let params = Params::try_from(Config::default())?;
//! let mut buf = vec![0; params.max_datagram()];
//! let now = Instant::ZERO; // nanoseconds on your monotonic clock
//! let mut node = Node::new(params, &identity, 7, now)?;
//!
//! node.join(now, &[])?; //                                         1. one input: a datagram, a tick, a command
//! while let Some(out) = node.poll_transmit(now, &mut buf) { //     2. drain the datagrams to send
//!     println!("send {} bytes to {}", out.len, out.to);
//! }
//! while let Some(event) = node.poll_event() { //                   3. drain the events
//!     println!("{event}");
//! }
//! while let Some(notice) = node.poll_notice() { //                 4. drain the notices, such as a dropped write
//!     eprintln!("{notice}");
//! }
//! let wake_at = node.poll_timeout(); //                            5. sleep until then, or until a datagram comes
//! # assert!(wake_at.is_some());
//! # Ok(())
//! # }
//! ```
//! Call them in this order: hand in one input, drain the datagrams to send, the events and the notices, then sleep
//! until the timeout. `now` must never go back. If datagrams have arrived by the time a timeout is due, hand them to
//! [`Node::receive`] before [`Node::tick`]: one of them may be the answer that the timeout is waiting for.
//!
//! # Features
//! - `net` (default): sockets, threads and the event loop, best on Linux.
//! - `seal`: encrypts and authenticates datagrams, see [`seal`]. Needs a C compiler.
//! - `aes`: the same as `seal`, and keys for AES-256-GCM.
//! - `serde`: settings, ids, names, members, events, rumors and values can be serialized and deserialized. Notices and
//!   statistics can be serialized, and secret keys never. In formats such as JSON, ids and names have the same text as
//!   `Display` prints. [`Config`], [`Limits`], [`ZoneLinks`] and `net::Options` can be part of your program's
//!   configuration file: missing fields get their defaults, unknown fields are refused, and durations are texts such as
//!   `500ms` or `10min`. The ranges of the values are checked later, by [`Params`] and at the start of the node.
//!   The values of keys can be typed, see `net::Json`.
//! - `tracing`: the event loop reports what happens to a node as events of the crate `tracing`, so that it appears in
//!   the log of your program. The target is `bruit`. There are events for changes of the membership, for what an
//!   operator should fix, and for dropped datagrams and errors of the socket, summed up. `docs/tracing.md` lists them.
//! - `testing`: real nodes on a network in memory, which your tests can cut and on which they can crash nodes.
//! - `sim`, `plan`: the simulator and the planner.
//!
//! # Where to start reading
//! - `node`: connects the components. Begin with `node/receive` and `node/transmit`, the paths of a datagram.
//! - `members`, `rumors`, `state`, `fences`, `averaging`, `questions`: the components of the protocol, one folder each.
//! - `context`: the time, timers, outbox and rate limits that the components share.
//! - [`wire`], [`seal`]: the layout of datagrams, and their encryption.
//! - [`net`]: sockets, threads and the event loop.
//! - `snapshot`, [`folder`]: the records and the files in which a node survives a restart.
//! - `sim`, `plan`: the simulator, and predictions of speed and cost.
//!
//! `ARCHITECTURE.md` has a map of the code, a glossary and the reasons for its design. `docs/wire.md` specifies the
//! wire format, and `docs/protocol.md` the behavior, for authors of a peer in another language.
//!
//! # Papers
//! SWIM (Das, Gupta, Motivala, DSN 2002); Lifeguard (Dadgar, Phillips, Currey, DSN-W 2018); epidemic algorithms (Demers
//! et al., PODC 1987). Where the code departs from a paper, a comment there says so and gives the reason.

#![deny(unsafe_code)]

mod averaging;
mod bounded;
mod config;
mod context;
mod events;
mod fences;
pub mod folder;
mod life;
mod measure;
mod members;
#[cfg(feature = "net")]
pub mod net;
mod node;
pub mod owners;
#[cfg(feature = "plan")]
pub mod plan;
mod proposals;
mod questions;
mod rumors;
pub mod seal;
#[cfg(feature = "sim")]
pub mod sim;
mod snapshot;
mod state;
#[cfg(feature = "testing")]
pub mod testing;
mod text;
mod types;
pub mod wire;

pub use averaging::{Aggregate, Estimate, Sketch};
pub use config::{
    ACCUSERS_MAX, Applicant, Config, DIRECT_PINGS_MAX, FANOUT_MAX, FastSuspicion, HELPER_ROUNDS_MAX, HELPERS_MAX,
    Identity, Limits, Params, Profile, QUESTION_PAYLOAD_MAX, QuestionLimits, Rule, RumorStart, SeenVoters, Sends,
    Standing, Voters, VotersError, ZoneLink, ZoneLinks,
};
pub use events::{Capacity, Event, JoinRefusal, Key, MemberRef, Notice, RumorRef, StateRef, Stranded};
pub use measure::{Counters, Histogram, NodeHistograms, Refused, Summary};
pub use members::{MemberView, TagKey, Tags, TagsError, ZoneTraffic, ZoneView};
pub use node::{Handover, Input, Node, SnapshotPart, SnapshotStatus, Transmit, extensions};
pub use proposals::{ConsensusGroup, Proposal, ProposalOutcome, ProposalRules, Proposals};
pub use questions::{Question, QuestionError, QuestionEvent, QuestionId, Unanswered};
pub use rumors::{Order, Publication};
pub use snapshot::RestoreError;
pub use state::{
    Coverage, Folding, Inability, SharedContribution, SharedOp, SharedValue, SharedWrite, Stamp, StateView, Write,
};
pub use text::{NameError, ParseError, Severity};
pub use types::{
    BootId, Class, ClusterKey, ConfigError, DropReason, Incarnation, Instant, MergeRule, NAME_MAX, Name, NodeId,
    PLAUSIBLE_LIVES, Phase, Refusal, Rng, RumorId, Span, Topic,
};
pub use wire::{KEY_MAX, Mode};
