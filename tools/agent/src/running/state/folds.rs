//! Describes the folding of shared keys, which replaces old writes by a checkpoint when all members have confirmed them.

use bruit::net::Handle;

use crate::protocol::view::Folding;

/// The advice while a fold waits for a member.
pub const REMEDY: &str = "Start that member or repair the network to it, and upgrade it if it has an earlier version. If it \
                          is gone for good, pass its name or id to `bruit remove`; otherwise the wait ends after protocol.down_retention";

/// Asks the event loop for the state of the folding. Returns `None` if it does not answer.
pub fn described(handle: &Handle) -> Option<Folding> {
    let folding = handle.folding().ok()?;
    let name = |id: bruit::NodeId| {
        let member = handle.members().into_iter().find(|member| member.id == id);
        member.map_or_else(|| id.to_string(), |member| member.name.to_string())
    };
    Some(Folding { checkpoints: folding.checkpoints, waits_for: folding.waits_for.map(name) })
}
