//! Checks that all members agree once all faults are repaired and all updates have spread.
//!
//! No running process may still be joining or leaving. Only a process whose name belongs to another member may go on
//! trying to join. All members that can exchange datagrams must list the same processes as up, with the same
//! incarnations and attributes (rule R11 in `docs/rules.md`). They must also have the same fingerprints of members,
//! rumors and replicated state.
//!
//! The result is valid only if the member table of each node has room for all members, because a node with a smaller
//! table cannot agree with the others. The replicated state is not compared if one of the members has no room for
//! another key.

use std::collections::{BTreeMap, BTreeSet};

use super::census::{Attributes, Census, MemberRecord, ProcessView};
use crate::sim::HostId;
use crate::sim::inserted::Inserted;
use crate::types::{BootId, Incarnation, Phase};

/// Returns the processes that are still joining or leaving, and the members that disagree with another one, each with
/// an error message. Each member is compared with the first one on its side of the partition.
pub(super) fn found(census: &Census) -> Vec<(HostId, String)> {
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
        let first = census.members().find(|other| other.side == process.side);
        let what =
            first.and_then(|first| difference(first, process).or_else(|| state_difference(census, first, process)));
        all.extend(what.map(|what| (process.host, what)));
    }
    all
}

/// Returns an error message if the members or rumors of two processes differ.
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
    if let Some((name, attributes)) = ours.iter().find(|(name, attributes)| theirs.get(*name) != Some(attributes)) {
        return Some(format!("lists {name} with {attributes:?}, {} with {:?}", first.name, theirs.get(name)));
    }
    if first.rumor_root != other.rumor_root {
        let (theirs, ours) = (first.rumor_root, other.rumor_root);
        return Some(format!("has rumor fingerprint {ours:016x}, {} has {theirs:016x}", first.name));
    }
    let differs = first.fingerprint != other.fingerprint;
    differs.then(|| {
        format!("has member fingerprint {:016x}, {} has {:016x}", other.fingerprint, first.name, first.fingerprint)
    })
}

/// Returns an error message if the replicated state of two processes differs, and all members on their side of the
/// partition have room for another key.
fn state_difference(census: &Census, first: &ProcessView, other: &ProcessView) -> Option<String> {
    let any_full = census.members().any(|process| process.side == first.side && process.state_full);
    let (theirs, ours) = (first.state_root, other.state_root);
    let differs = theirs != ours && !any_full;
    differs.then(|| format!("has state fingerprint {ours:016x}, {} has {theirs:016x}", first.name))
}
