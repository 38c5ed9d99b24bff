//! Measures the cost of replicated state.
//!
//! - [`in_step`]: the traffic of two nodes that already agree.
//! - [`repair`]: the bytes and round trips that two nodes need to agree again if they differ in a few of many keys.
//! - [`news`]: the time until a write has reached all nodes.
//! - [`unrest`]: how often two nodes have the same fingerprint of their state while keys are written all the time.
//! - [`newcomer`]: the time and the bytes that a new node needs to fetch all keys and values.
//!
//! Some experiments need the keys of thousands of owners, but not a cluster of this size. They send these keys to a few
//! nodes in the same datagrams as a member would. The owners are not members. Nodes keep their keys nevertheless,
//! because these are durable.

mod feed;
pub mod in_step;
pub mod newcomer;
pub mod news;
pub mod repair;
pub mod unrest;

use bruit::wire::Kind;
use bruit::{Limits, Params};

use super::{Base, SetupError};

/// The kinds of datagram sections that transfer or compare replicated keys and values.
const STATE_KINDS: [Kind; 4] = [Kind::StateSums, Kind::StateListing, Kind::StateWants, Kind::StatePage];
/// The largest number of owners that an experiment can have.
const OWNERS_MAX: u32 = 20_000;

/// Returns the parameters of nodes with room for a few keys of each node.
fn writer_params(base: &Base) -> Result<Params, SetupError> {
    let default = base.params(0)?;
    // Reserve room for two keys per node. In a small cluster a node may write more, so there is a minimum.
    let keys = (base.nodes * 2).max(1_024);
    let limits = Limits {
        state_owners: base.nodes + 8,
        state_keys: keys,
        state_bytes: keys * 80,
        state_value: 64,
        ..default.limits().clone()
    };
    Ok(Params::new(&base.config, &limits)?.without_questions())
}

/// The number of keys of each owner. The owners are not members in the experiments that use this.
pub const KEYS: u32 = 10;
/// The length of each value of the owners that are not members, in bytes.
pub const VALUE: usize = 64;
/// The length of each key of the owners that are not members, in bytes.
pub const KEY: usize = 8;
/// The approximate number of bytes that an entry takes in a datagram: the key, the value, and the fields before them.
pub const ENTRY: usize = 8 + 6 + KEY + VALUE;
