//! Waits until the writes of this agent would survive its crash. Only then are they confirmed to a client.

use std::time::Duration;

use crate::terminal::failure::{Code, Failure};
use bruit::net::Handle;

/// How long to wait if the request sets no time limit. Clients wait a second longer for an answer.
const WAIT: Duration = Duration::from_secs(4);
/// The longest wait. It does not end when the client goes.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Where confirmed writes are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// They are on the disk of this agent, or at another member.
    Safely,
    /// The agent was told to use no folder, and is its whole cluster. So there is no other place for them.
    OnlyInMemory,
}

/// Waits until all writes so far are on the agent's disk or at another member.
///
/// A failure says that the writes count, so that nobody repeats them.
pub fn keep(handle: &Handle, timeout_ms: Option<u64>) -> Result<Kept, Failure> {
    let timeout = timeout_ms.map_or(WAIT, Duration::from_millis).min(WAIT_MAX);
    let failure = |why: &str, remedy: &str| {
        Failure::new(
            Code::NotMet,
            format_args!("the write is made, but would not survive a crash of this agent: {why}"),
        )
        .advise(format!("it spreads as soon as it can, so do not repeat it; {remedy}"))
    };
    match handle.wait_kept(timeout) {
        Ok(true) => return Ok(Kept::Safely),
        Ok(false) => {}
        Err(error) => return Err(failure(&error.to_string(), "see `bruit get` at another agent")),
    }
    let disk = match handle.storage() {
        None if handle.is_whole_cluster() => return Ok(Kept::OnlyInMemory),
        None => "it has no data folder".to_owned(),
        Some(storage) => match storage.last_error.filter(|_| storage.is_failing) {
            Some(error) => format!("its disk fails ({error})"),
            None => "its disk has not stored it in time".to_owned(),
        },
    };
    Err(if handle.stranded().is_some() {
        let remedy = "if the other members are gone for good, run `bruit remove --missing`";
        failure(&format!("{disk}, and it is stranded"), remedy)
    } else {
        failure(&format!("{disk}, and no other member has confirmed it"), "see `bruit doctor`")
    })
}
