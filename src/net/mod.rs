//! Runs nodes on the network: a UDP socket for each, a mio loop on a thread, and a [`Handle`] to control them.
//!
//! Only the loop touches the [`Node`](crate::Node)s that it drives, one or several ([`Loop::add`]). The loop and the
//! handles share only bounded queues, a few atomics and a snapshot of the members, which readers copy without a lock.
//! Once it runs, the loop allocates nothing.
//!
//! ```no_run
//! use bruit::net::Builder;
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! let node = Builder::new("alpha")?.bind("127.0.0.1:0".parse()?).seed("127.0.0.1:4100".parse()?).start()?;
//! for incoming in node.incoming() {
//!     println!("{incoming}");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`start`] and [`Loop`] run nodes too, but take the identity, the parameters and the options as arguments.
//!
//! On Linux, one system call carries many datagrams, and a peer's closed port is noticed at once. Other systems send
//! and receive one datagram with each call. Fences need a clock that goes on while the machine is suspended; not every
//! BSD has one.
//!
//! A program that has its own event loop runs the node there, with a `Driver`; `examples/own_loop.rs` shows how. The threads that
//! serve requests each take a [`Worker`], whose calls never wait.

// Each part uses only those in the lines below it:
//
//   internals    lists the private parts that the tools need
//   builder      starts a node with defaults;  metrics: what Prometheus reads
//   driver       runs an event loop inside that of the program
//   event_loop   drives the nodes
//   default_key  reads or makes the key of the user;  key_file: reads a file with keys
//   seeds        resolves the names of seeds
//   handle       the calls of a program;  data_dir: the thread that writes snapshots;  socket: batches of datagrams
//   view         the thread that builds views, and their types
//   channels     queues and memory that threads share
//   wakeups      how threads sleep and wake each other;  values: the types that a handle returns
//   lock_free    seqlock and ring;  system: system calls and clocks;  error;  options
//   driven       runs the drivers of a thread that waits;  lock
mod builder;
mod channels;
mod data_dir;
#[cfg(feature = "seal")]
mod default_key;
#[cfg_attr(not(unix), expect(dead_code, reason = "only Unix has drivers"))]
mod driven;
#[cfg(unix)]
mod driver;
mod error;
mod event_loop;
mod handle;
pub(crate) mod internals;
#[cfg(feature = "seal")]
mod key_file;
mod lock;
mod lock_free;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
#[cfg(all(test, unix))]
#[path = "../../tests/common/not_run.rs"]
mod not_run;
mod options;
mod scheduling;
mod seeds;
mod socket;
mod system;
mod values;
pub(crate) mod view;
mod wakeups;

pub use builder::Builder;
pub use channels::storage::Storage;
#[cfg(feature = "seal")]
pub use default_key::DefaultKeyError;
#[cfg(unix)]
pub use driver::Driver;
pub use error::{CommandError, SetSealingError, SetTagsError, StartError};
pub use event_loop::{Loop, Loops, start, start_with, start_with_data_dir};
pub use handle::{
    Answers, Asked, Closer, ClusterKeys, ClusterKeysError, Handle, Incoming, KeyReport, KeyringChange, Links,
    MemberKeys, Questions, RumorReader, Shutdown, Subscriber, Subscription, Worker,
};
#[cfg(feature = "metrics")]
pub use metrics::Metrics;
pub use options::{Dscp, DscpError, Options};
/// The version of the crate that [`Metrics`] is a collector for.
#[cfg(feature = "metrics")]
pub use prometheus_client;
pub use scheduling::Scheduling;
pub use values::{
    Answer, Change, Contributed, Delivery, Fence, Figure, Info, IoMode, Member, Merged, Rumor, SharedKey, Stats,
    Surveyed, Usage, Value,
};
#[cfg(feature = "serde")]
pub use view::json::Json;
pub use view::member::ViewMember;
pub use view::readers::{KeyChange, Views, Watch};
pub use view::value::ViewValue;
pub use view::{Selection, View, ViewId};
#[cfg(unix)]
pub use wakeups::readiness::Readiness;
#[cfg(feature = "testing")]
pub(crate) use {builder::Host, channels::shared::Shared, socket::MemorySocket, system::Arrived};
