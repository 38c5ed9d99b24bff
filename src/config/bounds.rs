//! The upper bounds of some parameters. They are also the capacities of lists of fixed size.

use crate::bounded::TRANSMISSIONS_MAX;

/// The maximum number of helpers that a probe asks at once: members that ping a silent target for the prober. This is
/// the upper bound of [`Config::helpers`](crate::Config::helpers).
pub const HELPERS_MAX: usize = 8;
/// The upper bound of [`Config::direct_pings`](crate::Config::direct_pings), the number of pings that a probe sends to
/// its target itself.
pub const DIRECT_PINGS_MAX: u32 = 3;
/// The maximum number of times that one probe asks other members to ping its target. This is the upper bound of
/// [`Config::helper_rounds`](crate::Config::helper_rounds).
pub const HELPER_ROUNDS_MAX: u32 = 2;
/// The maximum number of peers to which a gossip round sends. This is the upper bound of
/// [`Config::fanout`](crate::Config::fanout).
pub const FANOUT_MAX: usize = 16;
/// The maximum number of accusers that a node stores for one suspicion. The first one begins the suspicion, and the
/// others confirm it. So [`Config::confirmations`](crate::Config::confirmations) must be lower.
pub const ACCUSERS_MAX: usize = 8;

/// The maximum number of times that an update can be sent.
pub const SENDS_MAX: u32 = TRANSMISSIONS_MAX;

/// The maximum number of peers to which a member forwards an urgent rumor at once.
pub const DEGREE_MAX: usize = FANOUT_MAX;
