//! Decides which members own a key, by rendezvous hashing (Thaler and Ravishankar, 1998).
//!
//! The owners are a pure function of the key and the candidates. It needs no message, and gives the same answer
//! wherever the candidates are the same, in any order. Members learn of a change at different times, so **two members
//! can own a key for a moment**. `docs/owners.md` says what to do about that, and specifies the function.
//!
//! Most programs ask their node: `View::owners` with the feature `net`, or [`Node::owners`](crate::Node::owners). This
//! module also works without one:
//!
//! ```
//! use bruit::NodeId;
//! use bruit::owners::{Candidate, Owner, choose};
//!
//! let members = [("a", "eu"), ("b", "eu"), ("c", "us")];
//! let candidates = members.map(|(name, zone)| Candidate::new(NodeId::from_name(name), zone));
//! let mut room = [Owner::default(); 2];
//! let owners = choose("user:42", candidates, &mut room);
//! assert_ne!(members[owners[0].index()].1, members[owners[1].index()].1); // one in each zone
//! ```

mod among;
mod rendezvous;
mod shards;

pub use among::Among;
pub use rendezvous::{Candidate, Owner, choose};
pub use shards::{Moves, Shards};

/// The attribute with which a member announces its departure. Its value does not matter for owners.
pub(crate) const LEAVING: &str = "bruit.leaving";
