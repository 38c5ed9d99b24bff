//! Asks the other members which writes they hold, and for the fingerprints of their data. A node can run only one such
//! survey at a time, so requests take turns.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, TryLockError};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::{Handle, Surveyed};
use bruit::wire::Progress;
use bruit_terminal::failure::{Code, Failure};

use super::super::asker::Asker;
use super::super::{Shared, answers};
use super::holding::require_ready;
use super::reading::{missing, owner};
use super::who::Who;
use crate::state::asked;
use crate::state::documents::{Fingerprints, Holder, Reset, Trace, Traced, View, Views};
use crate::state::spelling;

/// How long to wait for answers if the request sets no time limit.
const WAIT: Duration = Duration::from_secs(2);
/// How long to wait after a reset until all members hold the same state again, if the request sets no time limit.
const RESET_WAIT: Duration = Duration::from_secs(30);
/// The pause between two checks for new answers.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Ensures that only one request at a time asks all members about their data.
#[derive(Debug, Default)]
pub struct Surveys(Mutex<()>);

/// The members that have answered a survey about a write.
#[derive(Debug, Default)]
pub struct Holders {
    /// The members that hold the write, and all earlier ones of its owner.
    pub hold: BTreeSet<NodeId>,
    /// The members that did not hold it when they answered last.
    pub lack: BTreeSet<NodeId>,
}

impl Holders {
    fn of(surveyed: &Surveyed) -> Self {
        let mut holders = Self::default();
        for (id, progress) in &surveyed.members {
            if let Some(progress) = progress {
                let holds = progress.complete >= surveyed.coverage.version;
                if holds { &mut holders.hold } else { &mut holders.lack }.insert(*id);
            }
        }
        holders
    }
}

impl Surveys {
    /// Asks all members whether they hold a write of this node, which is given by its generation and version. Waits
    /// until all `awaited` members hold it, but not longer than `timeout`.
    pub fn holders(
        &self,
        handle: &Handle,
        asker: Asker<'_>,
        (life, version): (u32, u64),
        awaited: &BTreeSet<NodeId>,
        timeout: Duration,
    ) -> Result<Holders, Failure> {
        let turn = self.turn(handle, asker, Instant::now() + timeout)?;
        let enough = |surveyed: &Surveyed| awaited.is_subset(&Holders::of(surveyed).hold);
        Ok(Holders::of(&turn.survey(Some((handle.id(), life, version)), enough)?))
    }

    /// Waits until no other survey runs. The next request can start when the returned guard is dropped.
    pub(super) fn turn<'a>(&'a self, handle: &'a Handle, asker: Asker<'a>, end: Instant) -> Result<Turn<'a>, Failure> {
        loop {
            let guard = match self.0.try_lock() {
                Ok(guard) => Some(guard),
                // The mutex protects no data, so a panic cannot have left it inconsistent.
                Err(TryLockError::Poisoned(guard)) => Some(guard.into_inner()),
                Err(TryLockError::WouldBlock) => None,
            };
            if let Some(guard) = guard {
                return Ok(Turn { handle, asker, end, _guard: guard });
            }
            if Instant::now() >= end {
                return Err(Failure::new(Code::NotMet, "another request to all members is still running").advise(
                    "an agent runs only one `set --wait`, `trace`, `views`, `doctor` or `reset-state` at a time; try again \
                     later",
                ));
            }
            wait(asker)?;
        }
    }
}

/// Sleeps until the next check. Fails if the client no longer waits for the answer.
pub(super) fn wait(asker: Asker<'_>) -> Result<(), Failure> {
    if asker.has_gone() {
        return Err(Failure::new(Code::Failed, "the client has closed its connection"));
    }
    std::thread::sleep(LOOK_EVERY);
    Ok(())
}

/// Sleeps until `end`. Fails if the client no longer waits for the answer.
fn wait_until(end: Instant, asker: Asker<'_>) -> Result<(), Failure> {
    while Instant::now() < end {
        wait(asker)?;
    }
    Ok(())
}

/// The right to survey the members for one client until `end`. Dropping it ends the survey.
pub(super) struct Turn<'a> {
    handle: &'a Handle,
    asker: Asker<'a>,
    end: Instant,
    _guard: MutexGuard<'a, ()>,
}

impl Turn<'_> {
    /// Asks all members whether they hold a write. `of` has the owner of the write, the owner's generation (which grows
    /// when it restarts), and the version of the write. With `None`, asks about this node's last write. Waits until
    /// `enough` accepts the answers, or until the time limit of the request has passed.
    pub(super) fn survey(
        &self,
        of: Option<(NodeId, u32, u64)>,
        enough: impl Fn(&Surveyed) -> bool,
    ) -> Result<Surveyed, Failure> {
        self.handle.survey(of).map_err(answers::refused)?;
        self.answers(enough)
    }

    /// Asks all members whether they have this node's writes on disk, and waits as [`Turn::survey`] does.
    pub(super) fn survey_stored(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        self.handle.survey_stored(None).map_err(answers::refused)?;
        self.answers(enough)
    }

    fn answers(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        loop {
            let surveyed = self.handle.surveyed().map_err(answers::refused)?;
            let surveyed = surveyed.ok_or_else(|| Failure::new(Code::Failed, "the node has dropped this request"))?;
            if enough(&surveyed) || Instant::now() >= self.end {
                return Ok(surveyed);
            }
            wait(self.asker)?;
        }
    }

    /// Asks each member for the fingerprints of its data, which are part of every answer about a write. A survey asks a
    /// member again until it holds the write. This one is about version 0, which every member holds, so one answer is
    /// enough.
    fn survey_views(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        self.survey(Some((self.handle.id(), 0, 0)), enough)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        // Ignore an error: this fails only if the node's loop has stopped, and then no survey runs.
        let _ = self.handle.end_survey();
    }
}

fn all_answered(surveyed: &Surveyed) -> bool {
    surveyed.members.iter().all(|(_, progress)| progress.is_some())
}

/// Finds out which members hold the current writes of a key.
pub fn trace(shared: &Shared, asker: Asker<'_>, asked: &asked::Named) -> Result<Trace, Failure> {
    let (who, handle, key) = (Who::now(&shared.handle), &shared.handle, asked.key()?);
    let owner = owner(shared, &who, asked)?;
    let stamps: Vec<(NodeId, u32, u64)> = match owner {
        Some(owner) => {
            let value = handle.value(owner, &key).map_err(answers::refused)?.filter(|value| !value.shared);
            value.into_iter().map(|value| (value.owner, value.life, value.version)).collect()
        }
        None => {
            let found = handle.shared(&key).map_err(answers::refused)?;
            let standing = found.iter().flat_map(|found| &found.contributions).filter(|held| !held.dominated);
            standing.map(|held| (held.stamp.owner, held.stamp.life, held.stamp.version)).collect()
        }
    };
    if stamps.is_empty() {
        return Err(missing(&who, asked, &key));
    }
    let end = Instant::now() + asked.timeout_ms.map_or(WAIT, Duration::from_millis);
    let turn = shared.surveys.turn(handle, asker, end)?;
    let writes: Result<Vec<Traced>, Failure> = stamps
        .into_iter()
        .map(|stamp| turn.survey(Some(stamp), all_answered).map(|surveyed| traced(&who, &surveyed)))
        .collect();
    let (key, key_hex) = spelling::said(&key);
    Ok(Trace { schema: 1, key, key_hex, shared: owner.is_none(), writes: writes? })
}

fn traced(who: &Who, surveyed: &Surveyed) -> Traced {
    let coverage = &surveyed.coverage;
    let mut members = surveyed.members.clone();
    who.sort(&mut members);
    let holder = |(id, progress): &(NodeId, Option<Progress>)| Holder {
        name: who.name(*id),
        id: id.to_string(),
        zone: who.zone(*id),
        holds: progress.map(|progress| progress.complete >= coverage.version),
        complete: progress.map(|progress| progress.complete),
    };
    Traced {
        owner: who.name(coverage.owner),
        owner_id: coverage.owner.to_string(),
        life: coverage.life,
        version: coverage.version,
        held: coverage.held,
        of: coverage.of,
        datagrams: coverage.asked,
        members: members.iter().map(holder).collect(),
    }
}

/// Asks all members for the fingerprints of their data, and compares these.
pub fn views(shared: &Shared, asker: Asker<'_>, asked: &asked::Views) -> Result<Views, Failure> {
    let end = Instant::now() + asked.timeout_ms.map_or(WAIT, Duration::from_millis);
    let turn = shared.surveys.turn(&shared.handle, asker, end)?;
    // Add 1, because this node's own fingerprints count as one of the answers.
    let wanted = asked.peers.map_or(usize::MAX, |peers| peers.saturating_add(1));
    let enough = |surveyed: &Surveyed| answered(surveyed) >= wanted || all_answered(surveyed);
    let mut surveyed = turn.survey_views(enough)?;
    let who = Who::now(&shared.handle);
    who.sort(&mut surveyed.members);
    let of_all: Vec<Progress> = surveyed.members.iter().filter_map(|(_, progress)| *progress).collect();
    let most = |of: fn(&Progress) -> u64| majority(&of_all, of);
    let majority = Progress {
        complete: 0,
        membership: most(|p| p.membership),
        rumors: most(|p| p.rumors),
        state: most(|p| p.state),
    };
    let members = surveyed.members.iter().map(|(id, progress)| View {
        name: who.name(*id),
        id: id.to_string(),
        zone: who.zone(*id),
        fingerprints: progress.as_ref().map(fingerprints),
        differs: progress.as_ref().map_or_else(Vec::new, |progress| differs(progress, &majority)),
    });
    Ok(Views {
        schema: 1,
        own: shared.handle.name().to_string(),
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
pub fn reset(shared: &Shared, asker: Asker<'_>, asked: &asked::Reset) -> Result<Reset, Failure> {
    let handle = &shared.handle;
    let began = Instant::now();
    let end = began + asked.timeout_ms.map_or(RESET_WAIT, Duration::from_millis);
    require_ready(handle, asker, end)?;
    let turn = shared.surveys.turn(handle, asker, end)?;
    let before = bytes(handle);
    handle.reset_state().map_err(answers::refused)?;
    // The order to rebuild is this node's last write, so a member that holds this write has begun to rebuild.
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
