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
//! An application that has its own event loop can drive the [`Node`](crate::Node) itself; `examples/own_loop.rs` shows
//! how.

mod address;
mod advertised;
mod backlog;
mod batch;
mod buffers;
mod builder;
mod counter_lead;
mod counters;
mod data_dir;
mod deliveries;
mod ending;
mod endpoint;
mod error;
mod event_loop;
mod fence;
mod handle;
mod incoming;
mod last_heard;
mod leaving;
mod loop_group;
mod loops;
#[cfg(all(test, unix))]
#[path = "../../tests/common/not_run.rs"]
mod not_run;
mod options;
mod payloads;
mod publications;
mod ranges_board;
#[cfg(unix)]
mod readiness;
#[cfg(not(unix))]
#[path = "no_readiness.rs"]
mod readiness;
mod refresh;
mod replay;
mod round;
mod seqlock;
mod shared;
mod snapshot;
mod socket;
mod state;
mod stats;
mod stats_board;
mod system;
mod tags;
mod text;
#[cfg(feature = "tracing")]
mod traces;
#[cfg(not(feature = "tracing"))]
#[path = "no_traces.rs"]
mod traces;
mod voters;
mod waiter;
mod waiting;
mod waker;

pub use address::{default_bind, reaches, source_towards};
pub use advertised::SetAddrError;
pub use builder::Builder;
pub use data_dir::Storage;
pub use deliveries::{Delivery, Rumor, RumorReader};
pub use error::{CommandError, SetSealingError, StartError};
pub use event_loop::{Loop, fresh_boot, start};
pub use fence::Fence;
pub use handle::Handle;
pub use incoming::Incoming;
pub use leaving::Shutdown;
pub use loops::{Loops, start_with, start_with_data_dir};
pub use options::{BATCH_MAX, Options};
#[cfg(unix)]
pub use readiness::Readiness;
pub use state::{Change, Contributed, Merged, SharedKey, Surveyed, Value};
pub use stats::{Figure, Info, IoMode, Member, Ranges, Stats, Suspicion, Usage, Zone};
pub use tags::SetTagsError;
pub use voters::SetVotersError;
pub use waiter::Waiter;

/// Does nothing.
///
/// # Errors
/// Never.
#[deprecated(note = "remove the call: the kernel reclaims unused pages of a program by itself")]
pub const fn forget_start() -> std::io::Result<()> {
    Ok(())
}
