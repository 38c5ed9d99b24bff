//! The control protocol: requests, answers, and a client. Nothing here imports the running agent.
//!
//! Both sides send one JSON object per line over a Unix socket.
//!
//! ```text
//! $ nc -U /run/user/1000/bruit-a.sock
//! {"cmd":"members"}
//! {"schema":1,"self":"a","members":[…],"membership_fingerprint":"…"}
//! ```
//! A request that fails is answered with `{"schema":1,"error":…,"advice":…,"code":…}`, where the code is the exit code
//! of the command line. A connection may send any number of requests without waiting for the answers, which come in the
//! same order. Several `publish` requests that are sent this way are handled together. After a subscription has begun,
//! a connection takes no further requests, except the replies to questions. Subscribers and publishers of rumors can
//! switch their connection to [`compact`] frames.

mod client;
pub mod compact;
pub(crate) mod encoder;
pub mod event;
pub mod examination;
pub mod framing;
pub mod hex;
pub mod keyring;
pub mod listing;
pub mod load;
pub mod measuring;
pub(crate) mod names;
pub(crate) mod notice;
pub mod owners;
pub mod questions;
pub mod reloaded;
mod request;
pub mod rumor;
pub mod sockets;
pub mod state;
pub mod status;
pub mod view;

pub use client::{ANSWER_WITHIN, Client, Control, Next, Sender, line, parse};
pub use request::{Framing, NOT_A_REQUEST, NOT_STARTED, Publish, REQUEST_MAX, Refused, Request, RumorOrder, Subscribe};
