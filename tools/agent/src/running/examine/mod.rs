//! Examines the cluster for `bruit doctor`: compares the settings of the members, and tests the network to them.
//!
//! `exchange` defines the question and the replies, `asking` is the side of the agent that a client has asked, and
//! `replying` the side of all others. `long_value` tests the network, and `routes` asks the kernel. Without a request,
//! none of them sends anything.

mod asking;
pub mod examiner;
mod exchange;
mod long_value;
mod replying;
mod routes;
mod turns;

use std::sync::TryLockError;
use std::time::Duration;

use bruit::Phase;
use bruit_terminal::failure::{Code, Failure};

use crate::protocol::examination::Examination;
use crate::running::clients::asker::Asker;
use asking::Asking;
use examiner::Examiner;
pub use exchange::QUESTION_KEY;
pub use replying::on_question;

/// The longest time for which each step waits. The question and the long value must not expire meanwhile.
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
        None => ask(examiner, Asking::new(examiner, asker, &others, patience), &mut found).err().map(|no| no.cause),
    };
    found.failed = reason.is_none() && found.skipped.is_some();
    found
}

/// Asks the members, and adds the results to `found`.
fn ask(examiner: &Examiner, asking: Asking<'_>, found: &mut Examination) -> Result<(), Failure> {
    let _running = match examiner.running.try_lock() {
        Ok(guard) => guard,
        // The mutex protects no data, so a panic cannot have left it inconsistent.
        Err(TryLockError::Poisoned(guard)) => guard.into_inner(),
        Err(TryLockError::WouldBlock) => {
            return Err(Failure::new(Code::NotMet, "another `bruit doctor` is asking through this agent now"));
        }
    };
    // Declared after the guard, so that the question is withdrawn before the next examination can begin.
    let mut asking = asking;
    let (comparison, reached) = asking.compare()?;
    found.settings = Some(comparison);
    found.long_value = Some(asking.send_long_value(&reached)?);
    Ok(())
}
