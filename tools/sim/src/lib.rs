//! Simulates a cluster: a small virtual network runs real [`Node`](bruit::Node)s in virtual time.
//!
//! A [`World`] has hosts, each of which runs one real `Node`. The [`Network`] between them delays, loses, duplicates
//! and cuts off datagrams. The world drives each `Node` through the same calls as the real event loop, so a node
//! behaves as it would behind a real socket.
//!
//! All randomness comes from one seed. Two worlds with the same seed and the same calls exchange the same datagrams, on
//! every machine and in every build. [`World::trace`] returns a hash of all datagrams, by which two worlds can be
//! compared. The monotonic clocks of the nodes show different times, because nodes must not rely on synchronized
//! clocks.
//!
//! ```
//! use bruit_sim::{Spec, World};
//! use bruit::{Config, Params, Span};
//!
//! let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
//! let mut world = World::new(7);
//! let first = world.start(&Spec::new("a", params.clone()), &[]).expect("a good name");
//! let seed = world.addr(first);
//! for name in ["b", "c"] {
//!     world.start(&Spec::new(name, params.clone()), &[seed]).expect("a good name");
//! }
//! let took = world.run_until(Span::secs(10), |w| w.all_see(3));
//! assert!(took.is_some(), "not together, seed {}", world.seed());
//! ```
//!
//! [`World::form`] creates a cluster of thousands of nodes that already know each other. An [`Observer`] is called for
//! everything that happens.
//!
//! A simulator with a mocked protocol would be smaller and faster, but it would be a second implementation of the
//! protocol.
//!
//! [`Bounds`] limit the memory. Datagrams that find no room on the network or in the buffer of a socket are lost and
//! counted, as on a real network.
//!
//! [`experiment`] has the experiments of `bruit sim`, and [`plan`] the planner, with which they are compared. The random
//! histories and their checkers are in `tools/lab/histories`. This crate has no stable API.
#![forbid(unsafe_code)]

mod addresses;
mod build;
mod cable;
mod disk;
mod envelope;
pub mod experiment;
mod flights;
pub mod inserted;
mod keys;
mod link;
mod lognormal;
mod network;
mod observe;
pub mod passing;
pub mod plan;
mod schedule;
mod spec;
mod tally;
mod world;

pub use addresses::address;
pub use build::Build;
pub use cable::Cable;
pub use envelope::{Envelope, Sender, Writable};
pub use keys::numbered_keys;
pub use link::{Latency, Link};
pub use network::Network;
pub use observe::{FolderEvent, Observer, Written};
pub use passing::{Fate, Passing};
pub use spec::{Death, HostId, Spec};
pub use tally::Tally;
pub use world::shortage::Shortage;
pub use world::work::CheckedCalls;
pub use world::{Bounds, World};
