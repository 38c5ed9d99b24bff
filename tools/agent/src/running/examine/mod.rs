//! Examines the cluster for `bruit doctor`: compares the settings and the clocks of the members, and tests the network.
//!
//! `questions` asks the members and answers them, and `routes` asks the kernel. Without a request, neither sends anything.

mod clocks;
pub mod examiner;
mod questions;
mod routes;
mod settings;

use std::sync::{Arc, TryLockError};
use std::time::Duration;

use bruit::net::Member;
use bruit::{Name, Phase};

use crate::protocol::examination::{Examination, Group};
use crate::running::links::Links;
use crate::terminal::failure::{Code, Failure};
use examiner::Examiner;
pub use questions::on_query;

/// The longest time for which each step waits.
const PATIENCE_MAX: Duration = Duration::from_secs(6);
/// The test of links may take as long as so many steps. It has up to two rounds, each with several steps.
const STEPS_OF_LINKS: u32 = 20;

/// Answers the request `examine`. With `local`, sends nothing to the members.
pub fn examine(examiner: &Examiner, links: &Arc<Links>, local: bool, timeout_ms: Option<u64>) -> Examination {
    let handle = &examiner.cx.handle;
    let mut others = handle.members();
    others.retain(|member| member.state.is_up() && !member.is_self);
    others.sort_by_key(|member| member.name);
    let mut found = Examination {
        schema: 1,
        others: others.len() as u32,
        max_datagram: examiner.max_datagram,
        narrowest_route: routes::narrowest(handle.local_addr(), &others),
        ..Examination::default()
    };
    let patience = timeout_ms.map_or(examiner.patience, Duration::from_millis).min(PATIENCE_MAX);
    let reason = if local {
        Some("only local checks were requested")
    } else if handle.info().phase != Phase::Joined {
        Some("the agent is no member of a cluster")
    } else if others.is_empty() {
        Some("no other member is up")
    } else {
        None
    };
    found.skipped = match reason {
        Some(reason) => Some(reason.to_owned()),
        None => ask(examiner, links, &others, patience, &mut found).err().map(|no| no.cause),
    };
    found.failed = reason.is_none() && found.skipped.is_some();
    found
}

/// Asks the members, and adds the results to `found`.
fn ask(
    examiner: &Examiner,
    links: &Arc<Links>,
    others: &[Member],
    patience: Duration,
    found: &mut Examination,
) -> Result<(), Failure> {
    let _running = match examiner.running.try_lock() {
        Ok(guard) => guard,
        // The mutex protects no data, so a panic cannot have left it inconsistent.
        Err(TryLockError::Poisoned(guard)) => guard.into_inner(),
        Err(TryLockError::WouldBlock) => {
            return Err(Failure::new(Code::NotMet, "another `bruit doctor` is asking through this agent now"));
        }
    };
    let names = others.iter().map(|member| member.name).collect();
    let (comparison, clocks, long) = questions::examine(examiner, &names, patience)?;
    let unreached: Vec<Name> = comparison.unreached.iter().filter_map(|name| Name::new(name)).collect();
    (found.clocks, found.long_value) = (Some(clocks), Some(long));
    found.links = links.test(&unreached, patience * STEPS_OF_LINKS);
    let comparison = found.settings.insert(comparison);
    // These members differ only in the defaults of their version, or because they are programs.
    let is_alike = |group: &Group| group.complete && group.differences.is_empty();
    let alike: usize = comparison.groups.iter().filter(|group| is_alike(group)).map(|group| group.members.len()).sum();
    comparison.same += alike as u32;
    comparison.groups.retain(|group| !is_alike(group));
    comparison.groups.sort_by(|a, b| a.members.cmp(&b.members));
    Ok(())
}
