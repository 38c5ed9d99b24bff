//! Answers `bruit remove`: removes one member, all members of a lost zone, or all that are missing. Also answers
//! `bruit force-voters-gone`.

use bruit::net::{CommandError, Handle, Member};
use bruit::wire::State;
use bruit::{NodeId, Refusal};

use crate::protocol::view::{ForcedSeats, Removed, RemovedMissing, RemovedZone};
use crate::running::convert::refused;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// Removes a member that is dead or in an unreachable zone, so that all members treat it as if it had left. `node` is the
/// name or the id of the member.
pub fn member(handle: &Handle, node: &str) -> Result<Removed, Failure> {
    let members = handle.members();
    let by_id = u64::from_str_radix(node, 16).ok().filter(|_| node.len() == 16).map(NodeId::from_u64);
    let found =
        members.iter().find(|m| m.name.as_str() == node).or_else(|| members.iter().find(|m| Some(m.id) == by_id));
    let Some(member) = found else {
        // A dead voter keeps its seat, and a missing member counts or blocks a fold, although the member table lacks them.
        let mut ids = bruit::Name::new(node).map(|name| name.id()).into_iter().chain(by_id);
        if let Some(id) = ids.find(|id| handle.remove(*id).is_ok()) {
            return Ok(Removed { schema: 1, removed: node.to_owned(), id: id.to_string() });
        }
        return Err(Failure::new(Code::Failed, format_args!("no member is called `{node}`"))
            .advise("`bruit members` lists them"));
    };
    if member.state == State::Left {
        return Err(Failure::new(
            Code::Failed,
            format_args!("`{node}` has already left the cluster; the members will forget it by themselves"),
        ));
    }
    handle.remove(member.id).map_err(refused)?;
    Ok(Removed { schema: 1, removed: member.name.to_string(), id: member.id.to_string() })
}

/// Removes all members of a zone, if none of them is up.
pub fn zone(handle: &Handle, zone: &str) -> Result<RemovedZone, Failure> {
    let mut members = handle.members();
    members.retain(|member| member.zone == zone && member.state != State::Left);
    members.sort_by_key(|member| member.name);
    match handle.remove_zone(zone) {
        Ok(()) => {
            let removed = members.iter().map(|member| member.name.to_string()).collect();
            Ok(RemovedZone { schema: 1, zone: zone.to_owned(), removed })
        }
        Err(CommandError::Refused(Refusal::UnknownMember)) => {
            Err(Failure::new(Code::Failed, format_args!("no member is in a zone called `{zone}`"))
                .advise("`bruit zones` lists the zones; `bruit remove --missing` also removes forgotten members"))
        }
        Err(CommandError::Refused(Refusal::StillAlive)) => Err(still_answers(handle, zone, &members)),
        Err(error) => Err(refused(error)),
    }
}

/// Removes all members that are not up.
pub fn missing(handle: &Handle) -> Result<RemovedMissing, Failure> {
    handle.remove_missing().map_err(refused)?;
    let members = handle.members().iter().filter(|member| member.state.is_up()).count() as u32;
    Ok(RemovedMissing { schema: 1, members, stranded: handle.stranded().map(Into::into) })
}

/// Gives all seats to the voters that are up.
pub fn lost_voters(handle: &Handle) -> Result<ForcedSeats, Failure> {
    Ok(ForcedSeats { schema: 1, seats: handle.force_voters_gone().map_err(refused)? })
}

/// Returns the reason why a zone with these members cannot be removed.
fn still_answers(handle: &Handle, zone: &str, members: &[Member]) -> Failure {
    if members.iter().any(|member| member.is_self) {
        return Failure::new(Code::Failed, format_args!("this agent is in the zone `{zone}` itself"))
            .advise("stop the agents of that zone, and ask an agent of another zone");
    }
    let zones = handle.zones().unwrap_or_default();
    let cause = match zones.iter().find(|found| found.name == zone).and_then(|found| found.through) {
        Some(through) => format!("this agent cannot reach it, but {through} can"),
        None => {
            let up = members.iter().filter(|member| member.state.is_up()).count();
            format!("this agent sees {} up there", output::count(up as u64, "member"))
        }
    };
    Failure::new(Code::Failed, format_args!("the zone `{zone}` still answers: {cause}"))
        .advise("stop its agents, and wait until `bruit zones` shows them as unreachable or dead; or remove only the lost ones, by name")
}
