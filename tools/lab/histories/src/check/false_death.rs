//! Checks that no member considers a living member dead, once all faults are repaired and all updates have spread. The
//! check ignores members that are paused, blocked or starved, and those on another side of a partition.

use bruit_sim::HostId;

use super::census::Census;

/// Returns an error message for each case in which a member lists a living one as dead or departed.
pub(super) fn found(census: &Census) -> Vec<(HostId, String)> {
    let mut all = Vec::new();
    for holder in census.members() {
        for held in holder.members.iter().filter(|held| !held.state.is_up()) {
            if census.members().any(|process| process.boot == held.boot && process.side == holder.side) {
                all.push((holder.host, format!("considers {} {}, which lives", held.name, held.state.name())));
            }
        }
    }
    all
}
