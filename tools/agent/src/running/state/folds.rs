//! Describes the folding of shared keys, which replaces old writes by a checkpoint when all members have confirmed them.

use crate::terminal::failure::Failure;
use bruit::net::Handle;

use crate::protocol::view::{Folding, Stranded};

/// The advice while a fold waits for a member.
pub const REMEDY: &str = "Start that member or repair the network to it. If it \
                          is gone for good, pass its name or id to `bruit remove`; otherwise the wait ends after protocol.down_retention. \
                          If it is up, its store may have no room for the fold: raise limits.state_keys and limits.state_bytes";

/// Asks the event loop for the state of the folding. Returns `None` if it does not answer.
pub fn described(handle: &Handle) -> Option<Folding> {
    let folding = handle.folding().ok()?;
    let name = |id: bruit::NodeId| {
        let member = handle.members().into_iter().find(|member| member.id == id);
        member.map_or_else(|| id.to_string(), |member| member.name.to_string())
    };
    Some(Folding { checkpoints: folding.checkpoints, waits_for: folding.waits_for.map(name) })
}

/// Adds to the refusal of a write in a full store why no fold makes room, if there is a reason.
pub fn explain_full(handle: &Handle, no: Failure) -> Failure {
    let waits_for = described(handle).and_then(|folding| folding.waits_for);
    let waits = waits_for.map(|member| format!("; the fold that would make room waits for {member}"));
    match (handle.stranded().map(Stranded::from), waits) {
        (Some(stranded), waits) => {
            let (waits, seen) = (waits.unwrap_or_default(), stranded.seen());
            Failure::new(no.code, format_args!("{no}{waits}; this agent is stranded with {seen}, so it does not fold"))
                .advise(stranded.remedy())
        }
        (None, Some(waits)) => Failure::new(no.code, format_args!("{no}{waits}")).advise(REMEDY),
        (None, None) => no,
    }
}
