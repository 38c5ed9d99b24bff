//! A gossip engine for UDP: cluster membership, failure detection, messages to all members and replicated keys. It
//! needs no server, and the engine allocates nothing after its start.
//!
//! | begin with | it |
//! |---|---|
//! | [`Builder`](net::Builder) | starts a node, with its socket and its thread |
//! | [`Handle`](net::Handle) | controls the running node: writes keys, publishes messages, asks other members |
//! | [`View`](net::View) | is one consistent picture of the members, their attributes and the shared keys |
//! | [the guide] | teaches all this with one program, step by step |
//!
//! This program joins a cluster, tells the others where it serves, and follows who else does:
//!
//! ```no_run
//! # #[cfg(feature = "net")]
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! use bruit::net::Builder;
//!
//! let node = Builder::new("web-1")?.bind("10.0.0.7:4100".parse()?).seed("10.0.0.1:4100".parse()?).start()?;
//! node.set_attribute("http", "10.0.0.7:8080")?;
//! for view in node.views() {
//!     let servers: Vec<_> = view.members().iter().filter_map(|member| member.attribute("http")).collect();
//!     println!("{servers:?}");
//! }
//! # Ok(())
//! # }
//! # #[cfg(not(feature = "net"))]
//! # fn main() {}
//! ```
//!
//! The node encrypts with the user's default key, `~/.config/bruit/cluster.key`. The first node of a cluster makes that
//! file, and other hosts need a copy.
//!
//! [`owners`] assigns keys to members, and [`seal`] has the keys for encryption. The module `testing` runs clusters in
//! memory for your tests. For programs on tokio, there is the crate `bruit-tokio`, and the crate `bruit-cli` has the
//! command `bruit`.
//!
//! [the guide]: https://docs.rs/crate/bruit/latest/source/docs/guide.md
//!
//! # Your own event loop
//! The protocol runs in a [`Node`], a state machine without I/O. It never blocks, reads no clock, draws no randomness
//! from the system and touches no socket: time, a random seed and received bytes are arguments. The event loop in
//! [`net`], the simulator, the fuzzers and the benchmarks all drive the same `Node` through the same five calls.
//! Your own event loop can do so too:
//!
//! ```
//! use bruit::{BootId, Config, Identity, Instant, Node, Params};
//! # #[cfg(not(all(feature = "net", feature = "seal")))]
//! # fn main() {}
//! # #[cfg(all(feature = "net", feature = "seal"))]
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! let identity = Identity {
//!     name: "alpha".parse()?,
//!     cluster: "example",
//!     addr: "127.0.0.1:4100".parse()?,
//!     boot: BootId::random(), // never the same twice: it is part of the nonce of the cipher
//!     zone: "",
//!     tags: &[],
//! };
//! let params = Params::try_from(Config::default())?;
//! # let params = params.with_sealing(bruit::seal::Key::random()?.into())?; // So that the test makes no file.
//! let params = params.with_default_key(&[])?; // pass the seeds; `with_sealing` takes a key of your own
//! let mut buf = vec![0; params.max_datagram()];
//! let now = Instant::ZERO; // nanoseconds on your monotonic clock
//! let mut node = Node::new(params, &identity, 7, now)?;
//!
//! node.join(now, &[])?; //                                         1. one input: a datagram, a tick, a command
//! node.set_salt(bruit::seal::Salt::random()); //                      fresh bits for the nonces of the cipher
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
//! - `seal` (default): encrypts and authenticates datagrams, see [`seal`]. Needs a C compiler.
//! - `aes`: the same as `seal`, and keys for AES-256-GCM.
//! - `serde`: settings, ids, names, members, events, rumors and values can be serialized and deserialized. Notices and
//!   statistics can be serialized, and secret keys never. In formats such as JSON, ids and names have the same text as
//!   `Display` prints. [`Config`], [`Limits`], [`ZoneLinks`] and `net::Options` can be part of your program's
//!   configuration file: missing fields get their defaults, unknown fields are refused, and durations are texts such as
//!   `500ms` or `10min`. The ranges of the values are checked later, by [`Params`] and at the start of the node.
//!   The values of keys can be typed, see `net::Json`.
//! - `metrics`: the metrics of a node for Prometheus, see `net::Metrics`.
//! - `tracing`: the event loop reports what happens to a node as events of the crate `tracing`, so that it appears in
//!   the log of your program. The target is `bruit`. There are events for changes of the membership, for what an
//!   operator should fix, and for dropped datagrams and errors of the socket, summed up. `docs/guide.md` lists them.
//! - `testing`: real nodes on a network in memory, which your tests can cut and on which they can crash nodes.
//! - `sim-hooks`: what the crate `bruit-sim`, the simulator, needs to look into a node. Programs have no use for it.
//!
//! # Wire format and data folders
//! `docs/spec/wire.md` specifies the datagrams, and `docs/spec/protocol.md` the behavior, for authors of a peer in another
//! language. With [`folder`], a node in your own event loop survives a restart.
//!
//! # Reading the source
//! `ARCHITECTURE.md` has a map of the code, a glossary and the reasons for its design. Begin with `node/receive.rs` and
//! `node/transmit`, the paths of a datagram. They connect the components of the protocol, which have one folder each:
//! `members`, `rumors`, `state`, `fences`, `averaging` and `questions`.
//!
//! # Papers
//! SWIM (Das, Gupta, Motivala, DSN 2002); Lifeguard (Dadgar, Phillips, Currey, DSN-W 2018); epidemic algorithms (Demers
//! et al., PODC 1987). Where the code departs from a paper, a comment there says so and gives the reason.

#![deny(unsafe_code)]
// On docs.rs, each item shows the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod averaging;
mod bounded;
mod config;
mod context;
mod events;
mod fences;
pub mod folder;
#[doc(hidden)]
pub mod internals;
mod life;
mod measure;
mod members;
#[cfg(feature = "net")]
pub mod net;
mod node;
pub mod owners;
mod proposals;
mod questions;
mod rumors;
pub mod seal;
mod snapshot;
mod state;
#[cfg(feature = "testing")]
pub mod testing;
mod text;
mod types;
pub mod wire;

pub use averaging::{Aggregate, Sketch};
pub use config::{
    Applicant, Config, FastSuspicion, Identity, Limits, Params, Profile, QUESTION_PAYLOAD_MAX, QuestionLimits, Rule,
    RumorStart, Sends, Standing, Voters, ZoneLink, ZoneLinks,
};
pub use events::{Capacity, Event, JoinRefusal, Key, MemberRef, Notice, RumorRef, StateRef, Stranded};
pub use measure::{Counters, Summary};
pub use members::{MemberView, TagKey, TagsError};
pub use node::{Handover, Input, Node, SnapshotPart, Transmit};
pub use proposals::{ConsensusGroup, Proposal, ProposalOutcome, ProposalRules, Proposals};
pub use questions::{Question, QuestionError, QuestionEvent, QuestionId, Unanswered};
pub use rumors::{LinkStats, Order, Publication};
pub use snapshot::RestoreError;
pub use state::{Coverage, SharedContribution, SharedOp, SharedValue, SharedWrite, Stamp, StateView, Write};
pub use text::{NameError, ParseError, Severity};
pub use types::{
    BootId, Class, ClusterKey, ConfigError, DropReason, Incarnation, Instant, MergeRule, NAME_MAX, Name, NodeId, Phase,
    Refusal, RumorId, Span, Topic,
};
pub use wire::sections::state_page::KEY_MAX;
pub use wire::sections::state_repair::Mode;
