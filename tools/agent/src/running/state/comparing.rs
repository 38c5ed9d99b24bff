//! Compares the data of the members: answers `bruit trace`, `bruit views` and `bruit reset-state`.

use std::time::{Duration, Instant};

use crate::terminal::failure::Failure;
use bruit::NodeId;
use bruit::net::{Handle, Surveyed};
use bruit::wire::Progress;

use super::holding::require_ready;
use super::reading::{missing, owner};
use super::replica::Replica;
use super::roster::Roster;
use super::surveys::wait;
use crate::protocol::state::documents::{Fingerprints, Holder, Reset, Trace, Traced, View, Views};
use crate::protocol::state::{asked, spelling};
use crate::running::clients::asker::Asker;
use crate::running::convert;

/// How long to wait for answers if the request sets no time limit.
const WAIT: Duration = Duration::from_secs(2);
/// How long to wait after a reset until all members hold the same state again, if the request sets no time limit.
const RESET_WAIT: Duration = Duration::from_secs(30);

/// Sleeps until `end`. Fails if the client no longer waits for the answer.
fn wait_until(end: Instant, asker: Asker<'_>) -> Result<(), Failure> {
    while Instant::now() < end {
        wait(asker)?;
    }
    Ok(())
}

fn all_answered(surveyed: &Surveyed) -> bool {
    surveyed.members.iter().all(|(_, progress)| progress.is_some())
}

/// Finds out which members hold the current writes of a key.
pub fn trace(replica: &Replica, asker: Asker<'_>, asked: &asked::Named) -> Result<Trace, Failure> {
    let (roster, handle, key) = (Roster::now(&replica.handle), &replica.handle, asked.key()?);
    let owner = owner(replica, &roster, asked)?;
    let stamps: Vec<(NodeId, u32, u64)> = match owner {
        Some(owner) => {
            let value = handle.value(owner, &key).map_err(convert::refused)?.filter(|value| !value.shared);
            value.into_iter().map(|value| (value.owner, value.life, value.version)).collect()
        }
        None => {
            let found = handle.shared(&key).map_err(convert::refused)?;
            let standing = found.iter().flat_map(|found| &found.contributions).filter(|held| !held.dominated);
            standing.map(|held| (held.stamp.owner, held.stamp.life, held.stamp.version)).collect()
        }
    };
    if stamps.is_empty() {
        return Err(missing(&roster, asked, &key));
    }
    let end = Instant::now() + asked.timeout_ms.map_or(WAIT, Duration::from_millis);
    let turn = replica.surveys.turn(handle, asker, end)?;
    let writes: Result<Vec<Traced>, Failure> = stamps
        .into_iter()
        .map(|stamp| turn.survey(Some(stamp), all_answered).map(|surveyed| traced(&roster, stamp, &surveyed)))
        .collect();
    let (key, key_hex) = spelling::said(&key);
    Ok(Trace { schema: 1, key, key_hex, shared: owner.is_none(), writes: writes? })
}

/// Describes who holds a write. The survey of a shared key names a log of the writer, which has an id and versions of its
/// own, so the document has those of the write.
fn traced(roster: &Roster, (owner, life, version): (NodeId, u32, u64), surveyed: &Surveyed) -> Traced {
    let coverage = &surveyed.coverage;
    let offset = coverage.version.saturating_sub(version);
    let mut members = surveyed.members.clone();
    roster.sort(&mut members);
    let holder = |(id, progress): &(NodeId, Option<Progress>)| Holder {
        name: roster.name(*id),
        id: id.to_string(),
        zone: roster.zone(*id),
        holds: progress.map(|progress| progress.complete >= coverage.version),
        complete: progress.map(|progress| progress.complete.saturating_sub(offset)),
    };
    Traced {
        owner: roster.name(owner),
        owner_id: owner.to_string(),
        life,
        version,
        held: coverage.held,
        of: coverage.of,
        datagrams: coverage.asked,
        members: members.iter().map(holder).collect(),
    }
}

/// Asks all members for the fingerprints of their data, and compares these.
pub fn views(replica: &Replica, asker: Asker<'_>, asked: &asked::Views) -> Result<Views, Failure> {
    let end = Instant::now() + asked.timeout_ms.map_or(WAIT, Duration::from_millis);
    let turn = replica.surveys.turn(&replica.handle, asker, end)?;
    // Add 1, because this node's own fingerprints count as one of the answers.
    let wanted = asked.peers.map_or(usize::MAX, |peers| peers.saturating_add(1));
    let enough = |surveyed: &Surveyed| answered(surveyed) >= wanted || all_answered(surveyed);
    let mut surveyed = turn.survey_views(enough)?;
    let roster = Roster::now(&replica.handle);
    roster.sort(&mut surveyed.members);
    let of_all: Vec<Progress> = surveyed.members.iter().filter_map(|(_, progress)| *progress).collect();
    let most = |of: fn(&Progress) -> u64| majority(&of_all, of);
    let majority = Progress {
        complete: 0,
        membership: most(|p| p.membership),
        rumors: most(|p| p.rumors),
        state: most(|p| p.state),
    };
    let members = surveyed.members.iter().map(|(id, progress)| View {
        name: roster.name(*id),
        id: id.to_string(),
        zone: roster.zone(*id),
        fingerprints: progress.as_ref().map(fingerprints),
        differs: progress.as_ref().map_or_else(Vec::new, |progress| differs(progress, &majority)),
    });
    Ok(Views {
        schema: 1,
        own: replica.handle.name().to_string(),
        of: surveyed.coverage.of,
        answered: of_all.len() as u32,
        datagrams: surveyed.coverage.asked,
        majority: fingerprints(&majority),
        members: members.collect(),
    })
}

fn answered(surveyed: &Surveyed) -> usize {
    surveyed.members.iter().filter(|(_, progress)| progress.is_some()).count()
}

/// Returns the value of `of` that most members have. If several are equally common, returns the one that comes first.
fn majority(all: &[Progress], of: fn(&Progress) -> u64) -> u64 {
    let count = |value: u64| all.iter().filter(|progress| of(progress) == value).count();
    all.iter().map(of).rev().max_by_key(|value| count(*value)).unwrap_or_default()
}

fn differs(one: &Progress, other: &Progress) -> Vec<String> {
    let parts = [
        ("membership", one.membership == other.membership),
        ("rumors", one.rumors == other.rumors),
        ("state", one.state == other.state),
    ];
    parts.into_iter().filter(|(_, same)| !same).map(|(name, _)| name.to_owned()).collect()
}

fn fingerprints(progress: &Progress) -> Fingerprints {
    let hex = |n: u64| format!("{n:016x}");
    Fingerprints { membership: hex(progress.membership), rumors: hex(progress.rumors), state: hex(progress.state) }
}

/// Makes all members rebuild their replicated state, and waits until all members hold the same state again.
pub fn reset(replica: &Replica, asker: Asker<'_>, asked: &asked::Reset) -> Result<Reset, Failure> {
    let handle = &replica.handle;
    let began = Instant::now();
    let end = began + asked.timeout_ms.map_or(RESET_WAIT, Duration::from_millis);
    require_ready(handle, asker, end)?;
    let turn = replica.surveys.turn(handle, asker, end)?;
    let before = bytes(handle);
    handle.reset_state().map_err(convert::refused)?;
    // The command to rebuild is this node's last write, so a member that holds this write has begun to rebuild.
    let told = turn.survey(None, |surveyed| surveyed.coverage.held >= surveyed.coverage.of)?;
    // Fingerprints leave out recent writes, so at first they would be equal in any case. Wait until the writes are old
    // enough to be included.
    let settled = began + Duration::from(told.coverage.settle);
    wait_until(settled.min(end), asker)?;
    let (mut datagrams, mut in_step) = (told.coverage.asked, false);
    let all_told = told.coverage.held == told.coverage.of;
    while all_told && !in_step && Instant::now() < end {
        let surveyed = turn.survey_views(all_answered)?;
        datagrams += surveyed.coverage.asked;
        let mut states = surveyed.members.iter().map(|(_, progress)| progress.map(|progress| progress.state));
        let first = states.next().flatten();
        in_step = first.is_some() && states.all(|state| state == first);
        if !in_step {
            wait_until(Instant::now() + Duration::from_millis(50), asker)?;
        }
    }
    let after = bytes(handle);
    Ok(Reset {
        schema: 1,
        in_step,
        held: told.coverage.held,
        of: told.coverage.of,
        took_ms: began.elapsed().as_secs_f64() * 1e3,
        bytes_sent: after.0 - before.0,
        bytes_received: after.1 - before.1,
        datagrams,
    })
}

/// Returns the bytes that the node has sent and received.
fn bytes(handle: &Handle) -> (u64, u64) {
    let counters = handle.stats().counters;
    let counted = |name| counters.iter().find(|(known, _)| *known == name).map_or(0, |(_, n)| *n);
    (counted("bytes_sent"), counted("bytes_received"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_the_most_common_value() {
        let views = |states: &[u64]| -> Vec<Progress> {
            states.iter().map(|state| Progress { state: *state, ..Progress::default() }).collect()
        };
        for (states, most) in [(&[1, 2, 2][..], 2), (&[1, 2], 1), (&[2, 1, 1, 2], 2), (&[7], 7), (&[], 0)] {
            assert_eq!(majority(&views(states), |p| p.state), most, "{states:?}");
        }
        let [one, other] = [1, 2].map(|state| Progress { state, rumors: 5, ..Progress::default() });
        assert_eq!((differs(&one, &other), differs(&one, &one)), (vec!["state".to_owned()], vec![]));
    }
}
