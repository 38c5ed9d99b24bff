//! The running agent: a node, and the threads around it.
//!
//! The node's event loop has its own thread, and so have signals, the log, each queue of the node, and each connection.
//! All these threads are small and do not block each other. Each module imports only modules above it in this list:
//!
//! | module | job |
//! |---|---|
//! | `threads`, `convert` | helpers for all |
//! | `log` | the log |
//! | `clients` | slots, queues and memory of connected clients |
//! | `context` | the node, the log and the subscribers of events, as one argument |
//! | `queries` | asking other agents, and collecting their replies |
//! | `network` | this host's addresses, and the seeds |
//! | `inbox` | messages to the main thread |
//! | `membership` | departures, partitions, the majority, tags |
//! | `state` | requests about replicated keys |
//! | `encryption` | the rotation of encryption keys |
//! | `load`, `examine` | this agent's part in `bruit load` and `bruit doctor` |
//! | `links` | the test of who hears whom, for the page |
//! | `responder` | the thread that takes the queries of these three, and reports departures |
//! | `page` | the details of members and the keys, for the page |
//! | `shared` | all of the above in one struct |
//! | `monitor` | status, metrics and health |
//! | `server` | the control socket and HTTP |
//! | `system` | signals, systemd, child processes |
//! | `dispatch` | the threads that read the node's queues |
//! | `lifecycle` | the main thread: start, reload, leave; attaching to the node of a program |

mod clients;
mod context;
mod convert;
mod dispatch;
mod encryption;
mod examine;
mod heap;
mod inbox;
mod keeping;
pub mod lifecycle;
mod links;
mod load;
mod log;
mod membership;
mod monitor;
mod network;
mod page;
mod queries;
mod responder;
pub mod server;
mod shared;
mod state;
mod system;
mod threads;

pub use monitor::Metrics;
