//! The exchange with agents of protocol versions below 4, which know no questions. It uses attributes, and runs only if
//! such an agent asks, or is among the members that are examined.
//!
//! `exchange` defines the question and the replies, `asking` is the side of the agent that a client has asked, and
//! `replying` the side of all others. `long_value` tests the network.

pub mod asking;
pub mod exchange;
mod long_value;
pub mod replying;
pub mod turns;
