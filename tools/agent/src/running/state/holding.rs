//! Waits until enough members hold the writes of this agent.
//!
//! An agent that has just started may be alone only because its former cluster has not found it yet. So members are
//! counted only when the agent is ready.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::terminal::failure::{Code, Failure};
use bruit::internals::Inability;
use bruit::net::{Handle, Surveyed};
use bruit::wire::Progress;
use bruit::{NodeId, Phase};

use super::replica::Replica;
use super::roster::Roster;
use super::surveys::wait;
use crate::protocol::state::asked::WaitHeld;
use crate::protocol::state::documents::{Held, HeldInZone, Unable, Waited};
use crate::running::clients::asker::Asker;
use crate::running::convert;
use crate::running::keeping::keep;
use crate::running::membership::standing::Electorate;

/// How long to wait for other members to hold a write if the request sets no time limit.
const WAIT: Duration = Duration::from_secs(5);
/// The time that the agent gets to keep a write, even if the wait for the members has taken all.
const KEEP_MIN: Duration = Duration::from_secs(1);

/// The two steps of `--wait`: before the write, wait until the agent is ready; after it, wait for its replication.
#[derive(Debug)]
pub struct Waiting<'a> {
    asked: WaitHeld,
    asker: Asker<'a>,
    began: Instant,
    end: Instant,
    is_ready: bool,
}

impl<'a> Waiting<'a> {
    /// Waits until the agent is ready, so that the write replaces the values that the cluster has.
    pub fn begin(replica: &Replica, asker: Asker<'a>, asked: WaitHeld) -> Result<Self, Failure> {
        if !(0.0..=1.0).contains(&asked.wait) {
            return Err(Failure::new(Code::Usage, "wait must be a share of the members, from 0 to 1"));
        }
        let began = Instant::now();
        let end = began + asked.timeout_ms.map_or(WAIT, Duration::from_millis);
        let is_ready = wait_ready(&replica.handle, asker, if asked.wait > 0.0 { end } else { began })?;
        Ok(Self { asked, asker, began, end, is_ready })
    }

    /// Waits until the requested share of members has the writes. It is a share of the voters if the agent's
    /// configuration declares any, and otherwise of all members that are up. A member with a data folder counts when it
    /// has stored them. A small share may be the agent alone, so the writes must also be [kept](keep).
    ///
    /// A failure says that the writes count, so that nobody repeats them.
    pub fn finish(self, replica: &Replica) -> Result<Held, Failure> {
        let end = self.end;
        let held = self.count_holders(replica).map_err(|failure| {
            Failure::new(Code::NotMet, format_args!("the write is made, but not confirmed: {}", failure.cause))
                .advise("it counts if another member or a data folder has it; see `bruit get` at another agent before you repeat it")
        })?;
        if held.met && held.held < 2 {
            keep(&replica.handle, Some(convert::millis(end.saturating_duration_since(Instant::now()).max(KEEP_MIN))))?;
        }
        Ok(held)
    }

    fn count_holders(self, replica: &Replica) -> Result<Held, Failure> {
        let turn = replica.surveys.turn(&replica.handle, self.asker, self.end)?;
        // Voters may join during the wait.
        let voters = || replica.standings.electorate(&replica.handle);
        let is_enough = |(held, of): (u32, u32)| f64::from(held) >= (self.asked.wait * f64::from(of)).ceil();
        let may_succeed = || self.asked.wait == 0.0 || replica.handle.stranded().is_none();
        let is_met = |surveyed: &Surveyed| is_enough(counted(surveyed, voters().as_ref())) && may_succeed();
        // If the event loop does not answer, the survey fails too.
        let unable = || replica.handle.unable_to_store().unwrap_or_default();
        // Stop early if all members have answered, and too many of them cannot store the write.
        let is_hopeless = |surveyed: &Surveyed| {
            let mut unable: BTreeSet<NodeId> = unable().into_iter().map(|(id, _)| id).collect();
            let voters = voters();
            let (_, of) = counted(surveyed, voters.as_ref());
            let is_final =
                surveyed.members.iter().all(|(id, progress)| holds(surveyed, progress) || unable.contains(id));
            unable.retain(|id| voters.as_ref().is_none_or(|voters| voters.includes(*id)));
            is_final && !is_enough((of.saturating_sub(unable.len() as u32), of))
        };
        let (surveyed, unable) = if self.asked.stored {
            (turn.survey_stored(|surveyed| is_met(surveyed) || is_hopeless(surveyed))?, unable())
        } else {
            (turn.survey(None, is_met)?, unable())
        };
        let voters = voters();
        let (held, of) = counted(&surveyed, voters.as_ref());
        let roster = Roster::now(&replica.handle);
        let mut zones: BTreeMap<String, (u32, u32)> = BTreeMap::new();
        for (id, progress) in &surveyed.members {
            let (held, of) = zones.entry(roster.zone(*id)).or_default();
            *held += u32::from(holds(&surveyed, progress));
            *of += 1;
        }
        let missing = surveyed.members.iter().filter(|(_, progress)| !holds(&surveyed, progress));
        let stranded = replica.handle.stranded().is_some();
        Ok(Held {
            met: is_enough((held, of)) && (self.is_ready && !stranded || self.asked.wait == 0.0),
            stranded,
            ready: self.is_ready,
            held,
            of,
            voters: voters.is_some(),
            by_zone: zones.into_iter().map(|(zone, (held, of))| HeldInZone { zone, held, of }).collect(),
            missing: missing.map(|(id, _)| roster.name(*id)).collect(),
            stored: self.asked.stored,
            unable: unable
                .into_iter()
                .map(|(id, why)| Unable { name: roster.name(id), why: name(why).to_owned() })
                .collect(),
            took_ms: self.began.elapsed().as_secs_f64() * 1e3,
            datagrams: surveyed.coverage.asked,
        })
    }
}

const fn name(why: Inability) -> &'static str {
    match why {
        Inability::NoFolder => "no_folder",
        _ => "disk_fails",
    }
}

fn holds(surveyed: &Surveyed, progress: &Option<Progress>) -> bool {
    progress.is_some_and(|progress| progress.complete >= surveyed.coverage.version)
}

/// Returns how many members hold the write that the survey was about, and how many members there are. With `voters`,
/// counts only voters.
fn counted(surveyed: &Surveyed, voters: Option<&Electorate>) -> (u32, u32) {
    voters.map_or((surveyed.coverage.held, surveyed.coverage.of), |voters| voters.held(surveyed))
}

/// Waits until members hold all writes that the agent has made so far. With the share 0, waits only until they are
/// [kept](keep).
pub fn wait_held(replica: &Replica, asker: Asker<'_>, asked: WaitHeld) -> Result<Waited, Failure> {
    let (handle, began) = (&replica.handle, Instant::now());
    let held = if asked.wait == 0.0 {
        // No member has to be asked, so this does not wait for the node's survey.
        keep(handle, asked.timeout_ms)?;
        let of = handle.members().iter().filter(|member| member.state.is_up()).count() as u32;
        let (ready, stranded, took_ms) =
            (handle.is_ready(), handle.stranded().is_some(), began.elapsed().as_secs_f64() * 1e3);
        Held { met: true, ready, stranded, held: 1, of, stored: asked.stored, took_ms, ..Held::default() }
    } else {
        Waiting::begin(replica, asker, asked)?.finish(replica)?
    };
    Ok(Waited { schema: 1, held, only_in_memory: handle.storage().is_none() && handle.is_whole_cluster() })
}

/// Waits until the agent is ready, or until `end`. Returns whether it is.
fn wait_ready(handle: &Handle, asker: Asker<'_>, end: Instant) -> Result<bool, Failure> {
    while !handle.is_ready() {
        if Instant::now() >= end || matches!(handle.phase(), Phase::Leaving | Phase::Left) {
            return Ok(false);
        }
        wait(asker)?;
    }
    Ok(true)
}

/// Waits until the agent is ready, for a request that concerns all members. Fails if it is not ready at `end`.
pub fn require_ready(handle: &Handle, asker: Asker<'_>, end: Instant) -> Result<(), Failure> {
    if wait_ready(handle, asker, end)? {
        return Ok(());
    }
    Err(Failure::new(Code::NotMet, "the agent is not ready, and may not know all members of its cluster")
        .advise("try again in a few seconds; if this lasts, `bruit doctor` says why"))
}
