//! Answers requests about averages that the members compute by gossip.

use crate::terminal::failure::{Code, Failure};

use super::replica::Replica;
use crate::protocol::state::asked;
use crate::protocol::state::documents::{Contributed, Estimate};
use crate::protocol::state::spelling::{said, spelled};
use crate::running::convert;

/// Returns this node's estimate of an average that the members compute by gossip.
pub fn estimate(replica: &Replica, asked: &asked::Average) -> Result<Estimate, Failure> {
    let name = asked.key()?;
    let Some(found) = replica.handle.estimate(&name).map_err(convert::refused)? else {
        let cause = format!("no member is known to contribute to an average `{}`", spelled(&name));
        let advice = "contribute with `bruit agg NAME --contribute VALUE`; other members hear of it within some rounds";
        return Err(Failure::new(Code::Failed, cause).advise(advice));
    };
    let (key, key_hex) = said(&name);
    let bruit::internals::Estimate { mean, sum, count, rounds } = found;
    Ok(Estimate { schema: 1, key, key_hex, count, sum, mean, rounds })
}

/// Makes this node contribute a value to an average that the members compute by gossip. The value replaces its earlier
/// contribution.
pub fn contribute(replica: &Replica, asked: &asked::Contribution) -> Result<Contributed, Failure> {
    set_contribution(replica, &asked.key()?, Some(asked.value))
}

/// Ends this node's contribution to an average that the members compute by gossip.
pub fn withdraw(replica: &Replica, asked: &asked::Average) -> Result<Contributed, Failure> {
    set_contribution(replica, &asked.key()?, None)
}

fn set_contribution(replica: &Replica, name: &[u8], contributes: Option<f64>) -> Result<Contributed, Failure> {
    replica.handle.contribute(name, contributes).map_err(convert::refused)?;
    let (key, key_hex) = said(name);
    Ok(Contributed { schema: 1, key, key_hex, contributes })
}
