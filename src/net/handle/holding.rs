//! The calls that find out which members hold a write.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};
use std::time::Instant;

use super::survey_turns::{Kind, Step, SurveyTurns, Waiter};
use super::{Handle, reads};
use crate::config::Standing;
use crate::net::channels::calls::{Turn, Work};
use crate::net::error::CommandError;
use crate::net::values::keys::Surveyed;
use crate::node::Input;
use crate::state::{Inability, Stamp};
use crate::types::{NodeId, Refusal};

/// The longest pause between two looks at the answers.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// The longest time for which a node tries to keep its writes for one call.
const KEEP_WITHIN_MAX: Duration = Duration::from_secs(3_600);
/// The time between two checks whether the node has ended, while a call waits until writes are kept.
const END_CHECKED_EVERY: Duration = Duration::from_millis(50);

/// # Confirmations of writes
///
/// A write returns before a disk or other members have it. [`wait_kept`](Self::wait_kept) waits for the first of these.
/// To find out who has the write, the node runs a *survey*: it asks each member up
/// to which version it holds the writes of one member, and asks again until it holds the newest. A node runs one survey
/// at a time. [`wait_held`](Self::wait_held) and [`wait_stored`](Self::wait_stored) begin and end it.
impl Handle {
    /// Waits until this node's writes so far would survive its crash, or until `timeout`. Returns whether they would: they
    /// are in its [data folder](crate::net::Builder::data_dir), or at another member. Returns `false` at once if the node
    /// has no folder, and no other member is up.
    ///
    /// Takes one sync or, without a folder, one round trip to one member. Threads that wait at the same time share it.
    ///
    /// # Errors
    /// When the node ends, or the event loop does not accept or answer the request. The writes count all the same.
    pub fn wait_kept(&self, timeout: Duration) -> Result<bool, CommandError> {
        let (shared, began, within) = (&*self.0.shared, Instant::now(), timeout.min(KEEP_WITHIN_MAX));
        let request = self.0.state.call(move |turn| turn.node.keep_writes(turn.now, within.into()))?;
        let Some(request) = request else { return Ok(false) };
        loop {
            let left = within.saturating_sub(began.elapsed());
            let is_kept = shared.kept_writes.wait(request, left.min(END_CHECKED_EVERY));
            if is_kept || left.is_zero() {
                return Ok(is_kept);
            }
            if shared.has_stopped() {
                return Err(CommandError::Stopped);
            }
        }
    }

    /// Waits until the given share of the members that are up holds this node's writes so far, or until `timeout`. A
    /// `share` of 0.5 means half of the members, and 1 means all. Returns the progress of the writes, after a time-out
    /// too. If [voters](crate::Params::with_voters) are declared, only they count, and at least the declared number.
    /// A member with a [data folder](crate::net::Builder::data_dir) counts only when it has stored the writes.
    ///
    /// Costs one datagram to each member and one back, and the same again every gossip interval for each member that
    /// does not hold the write yet. Afterwards no member is asked any more. A large set adds one question for about
    /// 700 inserts or removals that a member has not confirmed before. Any number of threads may wait at once.
    ///
    /// They take turns, so use one `share` for all. A stream of waits for few members can starve a wait for distant ones,
    /// and waits that keep failing can delay another one by five seconds.
    ///
    /// A write that has expired counts as held, although members that never had it still hold the value before it. So
    /// choose a `timeout` that ends before the time to live does.
    ///
    /// # Errors
    /// When the node is [stranded](Handle::stranded) at the timeout, refuses to ask the members, or the event loop does
    /// not accept or answer the request. The writes count all the same, so do not repeat them. If the loop hangs, the call can take two seconds more than `timeout`.
    pub fn wait_held(&self, share: f64, timeout: Duration) -> Result<Surveyed, CommandError> {
        self.wait_for_share(Kind::Held, share, timeout)
    }

    /// Like [`Handle::wait_held`], but members without a [data folder](crate::net::Builder::data_dir) do not count. So the
    /// write survives a power cut of all. The share is still one of all
    /// members that are up, or of the voters.
    ///
    /// # Errors
    /// As [`Handle::wait_held`].
    pub fn wait_stored(&self, share: f64, timeout: Duration) -> Result<Surveyed, CommandError> {
        self.wait_for_share(Kind::Stored, share, timeout)
    }

    /// Begins a survey: asks all members up to which version they hold the writes of an owner. `of` consists of the
    /// owner, its generation, and the version that the members should hold. `None` means this node's own last write,
    /// which a member with a data folder confirms only when it has stored it.
    /// A node has one survey, so this replaces the previous one, and [`Handle::wait_held`] replaces this one. In each gossip
    /// interval, up to 256 members that do not hold this version yet are asked again.
    /// This ends with [`Handle::end_survey`], or after 600 intervals.
    ///
    /// # Errors
    /// When the node refuses the survey, or the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn survey(&self, of: Option<(NodeId, u32, u64)>) -> Result<(), CommandError> {
        self.replace_survey(begin_survey(Kind::Held, of))
    }

    /// Like [`Handle::survey`], but a member counts only when it has the write in its
    /// [data folder](crate::net::Builder::data_dir).
    ///
    /// # Errors
    /// When the node refuses the survey, or the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn survey_stored(&self, of: Option<(NodeId, u32, u64)>) -> Result<(), CommandError> {
        self.replace_survey(begin_survey(Kind::Stored, of))
    }

    /// Returns the members that cannot store on disk the write that the last survey has asked them to store.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn unable_to_store(&self) -> Result<Vec<(NodeId, Inability)>, CommandError> {
        reads::unable_to_store(&self.0.state)
    }

    /// Ends the survey that [`Handle::survey`] began: this node no longer asks the members which writes they hold. The
    /// answers so far can still be read.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn end_survey(&self) -> Result<(), CommandError> {
        self.replace_survey(end_survey)
    }

    /// Returns the answers that the last [`Handle::survey`] has brought so far, or `None` when there was no survey.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn surveyed(&self) -> Result<Option<Surveyed>, CommandError> {
        self.with_survey(|| reads::surveyed(&self.0.state))
    }

    fn survey_turns(&self) -> MutexGuard<'_, SurveyTurns> {
        self.0.survey_turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins or ends a survey for the caller. Threads that wait then begin their own again.
    fn replace_survey(&self, work: impl Work<Result<(), Refusal>>) -> Result<(), CommandError> {
        let mut turns = self.survey_turns();
        self.with_survey(|| {
            turns.note_ended();
            self.0.state.request(work)
        })
    }

    fn wait_for_share(&self, kind: Kind, share: f64, timeout: Duration) -> Result<Surveyed, CommandError> {
        let began = Instant::now();
        let mut waiter = self.survey_turns().enter(kind);
        let result = self.poll_share(&mut waiter, kind, share, began, timeout);
        let mut turns = self.survey_turns();
        if turns.leave(&waiter) {
            // An error must not hide the result. The survey then ends by itself.
            let _ = self.with_survey(|| self.0.state.request(end_survey));
        }
        result
    }

    fn poll_share(
        &self,
        waiter: &mut Waiter,
        kind: Kind,
        share: f64,
        began: Instant,
        timeout: Duration,
    ) -> Result<Surveyed, CommandError> {
        let mut pause = Duration::from_millis(1);
        let mut best: Option<(u64, Surveyed)> = None;
        loop {
            let step = self.survey_turns().unless_hung_since(began, |turns| self.take_step(turns, waiter, kind))?;
            // The members that a stranded node reaches may lose against the others, whatever their share.
            let is_stranded = self.stranded().is_some();
            if let Some((number, surveyed)) = step.filter(|_| !is_stranded) {
                let surveyed = self.among_voters(surveyed);
                if f64::from(surveyed.coverage.held) >= (share * f64::from(surveyed.coverage.of)).ceil() {
                    self.survey_turns().note_success(Instant::now(), number);
                    return Ok(surveyed);
                }
                // A survey that has just replaced another one has fewer answers.
                if best.as_ref().is_none_or(|(of, best)| *of == number || best.coverage.held <= surveyed.coverage.held)
                {
                    best = Some((number, surveyed));
                }
            }
            if began.elapsed() >= timeout && is_stranded {
                return Err(CommandError::Stranded);
            }
            if began.elapsed() >= timeout {
                return best.map_or_else(|| self.unconfirmed(), |(_, surveyed)| Ok(surveyed));
            }
            std::thread::sleep(pause);
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    /// Returns the number and the answers of the present survey, if it is one for this waiter. Begins one in its turn.
    fn take_step(
        &self,
        turns: &mut SurveyTurns,
        waiter: &mut Waiter,
        kind: Kind,
    ) -> Result<Option<(u64, Surveyed)>, CommandError> {
        match turns.next_step(Instant::now(), waiter) {
            Step::Wait => return Ok(None),
            Step::Read => {}
            Step::Begin => {
                turns.note_ended();
                self.with_survey(|| self.0.state.request(begin_survey(kind, None)))?;
                turns.note_begun(Instant::now(), waiter);
            }
        }
        let surveyed = self.surveyed()?.ok_or(CommandError::NoAnswer)?;
        if !surveyed.coverage.running && surveyed.coverage.held < surveyed.coverage.of {
            // The survey has reached the end of its time.
            turns.note_ended();
        }
        Ok(Some((turns.begun(), surveyed)))
    }

    /// Returns the result for a waiter whose time was over before its first turn: no member has confirmed.
    fn unconfirmed(&self) -> Result<Surveyed, CommandError> {
        let mut surveyed = self.surveyed()?.ok_or(CommandError::NoAnswer)?;
        surveyed.coverage.held = 0;
        surveyed.members.iter_mut().for_each(|(_, progress)| *progress = None);
        Ok(self.among_voters(surveyed))
    }

    /// Counts only the voters, if any are declared.
    fn among_voters(&self, mut surveyed: Surveyed) -> Surveyed {
        let Some(declared) = self.setup().voters else { return surveyed };
        let mut voters = BTreeSet::new();
        self.visit_members(|member| voters.extend(declared.include(member.tags()).then_some(member.id)));
        let answers = surveyed.members.iter().filter(|(id, _)| voters.contains(id)).map(|(_, progress)| progress);
        let held = answers.clone().flatten().filter(|progress| progress.complete >= surveyed.coverage.version).count();
        let (held, of) = (held as u32, declared.count().max(answers.count() as u32));
        // Voters without a seat do not stand in for a majority that is missing.
        let minority = self.seen_voters().filter(|seen| seen.standing() == Standing::Minority);
        (surveyed.coverage.held, surveyed.coverage.of) =
            minority.map_or((held, of), |seen| (held.min(seen.up), of.max(seen.known)));
        surveyed
    }
}

/// Returns the call that begins a survey. `of` is as for [`Handle::survey`].
fn begin_survey(kind: Kind, of: Option<(NodeId, u32, u64)>) -> impl Work<Result<(), Refusal>> {
    move |turn: &mut Turn<'_>| {
        let (owner, life, version) = of.unwrap_or_else(|| turn.node.last_write());
        match kind {
            Kind::Held if of.is_none() => turn.node.survey_kept(turn.now, Stamp { owner, life, version }),
            Kind::Held => turn.input(Input::Survey { owner, life, version }),
            Kind::Stored => turn.node.survey_stored(turn.now, Stamp { owner, life, version }),
        }
    }
}

fn end_survey(turn: &mut Turn<'_>) -> Result<(), Refusal> {
    turn.input(Input::EndSurvey)
}
