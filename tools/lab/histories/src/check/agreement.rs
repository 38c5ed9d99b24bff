//! Checks that all members agree once all faults are repaired and all updates have spread.
//!
//! No running process may still be joining or leaving. Only a process whose name belongs to another member may go on
//! trying to join. All members that can exchange datagrams must list the same processes as up, with the same
//! incarnations and attributes (rule R11 in `CONTRIBUTING.md`). They must also have the same fingerprints of members,
//! rumors and replicated state.
//!
//! The result is valid only if the member table of each node has room for all members, because a node with a smaller
//! table cannot agree with the others. The replicated state is not compared if one of the members has no room for
//! another key.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Incarnation, Phase};
use bruit_sim::HostId;
use bruit_sim::inserted::Inserted;

use super::census::{Attributes, Census, MemberRecord, ProcessView};
use super::excuses::{Excuse, Judgements};

/// Returns the processes that are still joining or leaving, and the members that disagree with another one, each with
/// an error message. Each member is compared with the first one on its side of the partition.
pub(super) fn found(census: &Census, judgements: &mut Judgements) -> Vec<(HostId, String)> {
    let mut all = Vec::new();
    for process in census.0.iter().filter(|process| process.runs_normally) {
        let has_its_name = |other: &ProcessView| other.id == process.id && other.phase == Phase::Joined;
        match process.phase {
            Phase::Joined => {}
            Phase::Joining if census.0.iter().any(has_its_name) => continue,
            Phase::Idle | Phase::Left => continue,
            Phase::Joining | Phase::Leaving => {
                all.push((process.host, format!("is still {}", process.phase.name())));
                continue;
            }
        }
        let Some(first) = census.members().find(|other| other.side == process.side) else { continue };
        let side = || census.members().filter(|other| other.side == process.side);
        let rumors = judgements.judge("rumor_root", root_difference("rumor", first, process, |of| of.rumor_root), None);
        let excuse = side().any(|other| other.state_full).then_some(Excuse::ROOTS_OF_FULL_STORE);
        let state =
            judgements.judge("state_root", root_difference("state", first, process, |of| of.state_root), excuse);
        let members = || root_difference("member", first, process, |of| of.fingerprint);
        let what = difference(first, process).or(rumors).or_else(members).or(state);
        all.extend(what.map(|what| (process.host, what)));
    }
    all
}

/// Returns an error message if the members of two processes differ.
fn difference(first: &ProcessView, other: &ProcessView) -> Option<String> {
    let ups = |process: &ProcessView| -> BTreeSet<(String, BootId, Incarnation)> {
        let up = |held: &&MemberRecord| held.state.is_up();
        process.members.iter().filter(up).map(|held| (held.name.clone(), held.boot, held.incarnation)).inserted()
    };
    let (theirs, ours) = (ups(first), ups(other));
    if let Some((name, _, incarnation)) = theirs.difference(&ours).next() {
        return Some(format!("does not list {name} {incarnation} as up, {} does", first.name));
    }
    if let Some((name, _, incarnation)) = ours.difference(&theirs).next() {
        return Some(format!("lists {name} {incarnation} as up, {} does not", first.name));
    }
    let attributes = |process: &ProcessView| -> BTreeMap<String, Attributes> {
        let up = |held: &&MemberRecord| held.state.is_up();
        process.members.iter().filter(up).map(|held| (held.name.clone(), held.attributes.clone())).inserted()
    };
    let (theirs, ours) = (attributes(first), attributes(other));
    let (name, attributes) = ours.iter().find(|(name, attributes)| theirs.get(*name) != Some(attributes))?;
    Some(format!("lists {name} with {attributes:?}, {} with {:?}", first.name, theirs.get(name)))
}

/// Returns an error message if a fingerprint of two processes differs.
fn root_difference(
    kind: &str,
    first: &ProcessView,
    other: &ProcessView,
    of: fn(&ProcessView) -> u64,
) -> Option<String> {
    let (theirs, ours) = (of(first), of(other));
    (theirs != ours).then(|| format!("has {kind} fingerprint {ours:016x}, {} has {theirs:016x}", first.name))
}
