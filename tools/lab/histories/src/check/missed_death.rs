//! Checks that no member still considers a process alive after it is gone, once all faults are repaired and all updates
//! have spread. A process is gone if it is down, has left the cluster, or had to give up its name.

use bruit::Phase;
use bruit_sim::HostId;

use super::census::Census;

/// Returns an error message for each case in which a member lists a process as up although it is gone.
pub(super) fn found(census: &Census) -> Vec<(HostId, String)> {
    let mut all = Vec::new();
    for holder in census.members() {
        for held in holder.members.iter().filter(|held| held.state.is_up()) {
            // A paused process is in the census too, so it is not reported here. Members may list it as up or as dead.
            if !census.0.iter().any(|p| p.boot == held.boot && p.phase == Phase::Joined) {
                all.push((
                    holder.host,
                    format!("considers {} {} {}, which is gone", held.name, held.boot, held.state.name()),
                ));
            }
        }
    }
    all
}
