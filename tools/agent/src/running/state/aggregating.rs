//! Aggregates an attribute over the members that have it. Each member has its own value, and this node uses its copies
//! of them.

use std::collections::BTreeSet;

use crate::terminal::failure::{Code, Failure};

use super::replica::Replica;
use crate::protocol::state::asked;
use crate::protocol::state::documents::{Aggregate, Fold, InZone};
use crate::protocol::state::spelling::{self, spelled};
use crate::running::convert;

/// Aggregates an attribute over all members that are up, and over each zone if the request asks for that.
pub fn agg(replica: &Replica, asked: &asked::Agg) -> Result<Aggregate, Failure> {
    let key = asked.key()?;
    let (owners, all) = folded(replica, &key, None)?;
    if owners.iter().sum::<u64>() == 0 {
        let cause = format!("no member that is up has an attribute `{}`", spelled(&key));
        return Err(Failure::new(Code::Failed, cause).advise("`bruit keys` lists all keys"));
    }
    let mut by_zone = asked.by_zone.then(Vec::new);
    if let Some(by_zone) = &mut by_zone {
        let zones: BTreeSet<String> = replica.handle.members().into_iter().map(|member| member.zone).collect();
        for zone in zones {
            let (_, fold) = folded(replica, &key, Some(&zone))?;
            if fold.count > 0 {
                by_zone.push(InZone { zone, fold });
            }
        }
    }
    let (key, key_hex) = spelling::said(&key);
    let [_, not_numbers] = owners;
    Ok(Aggregate { schema: 1, key, key_hex, not_numbers, all, by_zone })
}

/// Returns the aggregate, the number of members that have a value, and how many of these values are not numbers. The
/// library's aggregate (`fold`) is large and this thread's stack is small, so only one exists at a time.
fn folded(replica: &Replica, key: &[u8], zone: Option<&str>) -> Result<([u64; 2], Fold), Failure> {
    let fold = match replica.handle.aggregate(key, zone) {
        Ok(fold) => fold,
        Err(error) => return Err(convert::refused(error)),
    };
    let figures = Fold {
        count: fold.count(),
        sum: fold.sum(),
        mean: fold.mean(),
        min: fold.min(),
        p50: fold.quantile(0.5),
        p90: fold.quantile(0.9),
        p99: fold.quantile(0.99),
        max: fold.max(),
    };
    Ok(([fold.owners(), fold.not_numbers()].map(u64::from), figures))
}
