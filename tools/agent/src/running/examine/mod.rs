//! Examines the cluster for `bruit doctor`: compares the settings of the members, and tests the network to them.
//!
//! `questions` asks the members and answers them, `older` does both for agents that know no questions, and `routes` asks
//! the kernel. Without a request, none of them sends anything.

pub mod examiner;
mod older;
mod questions;
mod routes;
mod settings;

use std::sync::TryLockError;
use std::time::Duration;

use bruit::Phase;
use bruit::net::Member;
use bruit_terminal::failure::{Code, Failure};

use crate::protocol::examination::{Comparison, Examination, Group, LongValue};
use crate::running::clients::asker::Asker;
use examiner::Examiner;
use older::asking::Asking;
pub use older::exchange::QUESTION_KEY;
pub use older::replying::on_attribute;
pub use questions::{TOPIC, on_question};

/// The longest time for which each step waits. The attributes for older members must not expire meanwhile.
const PATIENCE_MAX: Duration = Duration::from_secs(6);

/// Answers the request `examine`. With `local`, sends nothing to the members.
pub fn examine(examiner: &Examiner, asker: Asker<'_>, local: bool, timeout_ms: Option<u64>) -> Examination {
    let handle = &examiner.handle;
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
        None => ask(examiner, asker, others, patience, &mut found).err().map(|no| no.cause),
    };
    found.failed = reason.is_none() && found.skipped.is_some();
    found
}

/// Asks the members, and adds the results to `found`.
fn ask(
    examiner: &Examiner,
    asker: Asker<'_>,
    others: Vec<Member>,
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
    let names = examiner.handle.older_members();
    let (older, present): (Vec<_>, Vec<_>) = others.into_iter().partition(|member| names.contains(&member.name));
    let present = present.iter().map(|member| member.name).collect();
    let (comparison, long) = questions::examine(examiner, &present, patience)?;
    let (comparison, long) = (found.settings.insert(comparison), found.long_value.insert(long));
    if !older.is_empty() {
        // Declared after the guard, so that the question is withdrawn before the next examination can begin.
        let mut asking = Asking::new(examiner, asker, &older, patience);
        let (theirs, reached) = asking.compare()?;
        add_comparison(comparison, theirs);
        add_long_value(long, asking.send_long_value(&reached)?);
    }
    // These members differ only in the defaults of their version, or because they are programs.
    let is_alike = |group: &Group| group.complete && group.differences.is_empty();
    let alike: usize = comparison.groups.iter().filter(|group| is_alike(group)).map(|group| group.members.len()).sum();
    comparison.same += alike as u32;
    comparison.groups.retain(|group| !is_alike(group));
    comparison.groups.sort_by(|a, b| a.members.cmp(&b.members));
    Ok(())
}

/// Adds the comparison with other members.
fn add_comparison(all: &mut Comparison, more: Comparison) {
    all.asked += more.asked;
    all.same += more.same;
    all.more_may_differ |= more.more_may_differ;
    add_names(&mut all.silent, more.silent);
    add_names(&mut all.unreached, more.unreached);
    for group in more.groups {
        let alike =
            all.groups.iter_mut().find(|it| it.complete && group.complete && it.differences == group.differences);
        match alike {
            Some(alike) => add_names(&mut alike.members, group.members),
            None => all.groups.push(group),
        }
    }
}

/// Adds the result of the long value at other members.
fn add_long_value(all: &mut LongValue, more: LongValue) {
    all.arrived += more.arrived;
    add_names(&mut all.lost, more.lost);
    add_names(&mut all.behind, more.behind);
}

fn add_names(all: &mut Vec<String>, more: Vec<String>) {
    all.extend(more);
    all.sort();
}
