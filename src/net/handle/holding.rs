//! The calls that find out which members hold a write.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::MutexGuard;
use std::time::Instant;

use super::{Handle, reads};
use crate::config::Standing;
use crate::net::channels::calls::{Turn, Work};
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::values::Surveyed;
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
    /// A write that has expired counts as held by the members at which the values before it are gone.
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
        self.0.survey_turns.locked()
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
            if !is_stranded && let Some((number, surveyed)) = step {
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
            crate::net::driven::sleep(pause);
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

/// The time for which the first survey of a kind is not replaced. It doubles with each further one until a wait succeeds,
/// so that it comes to exceed any round trip and any write to a disk.
const FIRST_TURN: Duration = Duration::from_millis(50);
const LONGEST_TURN: Duration = Duration::from_secs(5);

/// The kind of a survey: members confirm a write when they hold it, or when it is on their disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Held,
    Stored,
}

/// One call that waits.
#[derive(Debug)]
pub(super) struct Waiter {
    kind: Kind,
    /// Surveys from this number on cover the caller's writes.
    first: u64,
    /// How long its next survey holds up the other kind.
    turn: Duration,
}

/// The next step of a waiter: it reads the present survey, begins one, or waits for its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Read,
    Begin,
    Wait,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    kind: Kind,
    began: Instant,
    /// The end of its turn, by the [`Kind`] of the waiter that wants to replace it.
    until: [Instant; 2],
    /// The number of waiters that it serves.
    readers: usize,
}

/// Lets any number of threads wait for their writes, although a node runs only one survey at a time.
///
/// A survey of the node's last write covers all earlier ones. So a waiter reads any survey of its kind that has begun
/// after its call, and otherwise begins one when the present one has had its time.
#[derive(Debug, Default)]
pub(super) struct SurveyTurns {
    /// The number of surveys so far, which is also the number of the last one.
    begun: u64,
    running: Option<Running>,
    /// By [`Kind`].
    waiters: [usize; 2],
    /// By [`Kind`]: the length of the last turn, or the part of it that a successful wait has needed.
    needed: [Duration; 2],
    /// When the event loop has last failed to take or answer a waiter's call.
    hung: Option<(Instant, CommandError)>,
}

impl SurveyTurns {
    pub fn enter(&mut self, kind: Kind) -> Waiter {
        if self.waiters[kind as usize] == 0 {
            self.needed[kind as usize] = Duration::ZERO;
        }
        self.waiters[kind as usize] += 1;
        Waiter { kind, first: self.begun + 1, turn: FIRST_TURN }
    }

    /// Makes a waiter's calls, unless another waiter has found since `began` that the event loop hangs. Otherwise each
    /// would wait for the time limits of all before it.
    pub fn unless_hung_since<T>(
        &mut self,
        began: Instant,
        calls: impl FnOnce(&mut Self) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        if let Some((_, error)) = self.hung.filter(|(at, _)| *at >= began) {
            return Err(error);
        }
        let result = calls(self);
        if let Err(error @ (CommandError::NoAnswer | CommandError::QueueFull)) = result {
            self.hung = Some((Instant::now(), error));
        }
        result
    }

    /// Returns the number of the last survey.
    pub const fn begun(&self) -> u64 {
        self.begun
    }

    fn serves(&self, waiter: &Waiter) -> bool {
        self.running.is_some_and(|running| running.kind == waiter.kind) && self.begun >= waiter.first
    }

    pub fn next_step(&self, now: Instant, waiter: &Waiter) -> Step {
        let Some(running) = self.running else { return Step::Begin };
        if self.serves(waiter) {
            return Step::Read;
        }
        let is_turn_of_others = running.kind == waiter.kind && self.waiters[1 - waiter.kind as usize] > 0;
        if is_turn_of_others || running.readers > 0 && now < running.until[waiter.kind as usize] {
            Step::Wait
        } else {
            Step::Begin
        }
    }

    /// Notes that a waiter has begun a survey.
    pub fn note_begun(&mut self, now: Instant, waiter: &mut Waiter) {
        self.begun += 1;
        let readers = self.waiters[waiter.kind as usize];
        let turn = (self.needed[waiter.kind as usize] * 2).clamp(FIRST_TURN, LONGEST_TURN);
        self.needed[waiter.kind as usize] = turn;
        // A stream of failing waits, as with a full disk, must not lengthen the waits of the other kind.
        let mut until = [now + waiter.turn; 2];
        until[waiter.kind as usize] = now + turn.max(waiter.turn);
        self.running = Some(Running { kind: waiter.kind, began: now, until, readers });
        waiter.turn = LONGEST_TURN.min(waiter.turn * 2);
    }

    /// Notes that the survey with this number has brought a waiter enough confirmations.
    pub fn note_success(&mut self, now: Instant, number: u64) {
        if number == self.begun
            && let Some(running) = self.running
        {
            self.needed[running.kind as usize] = now.duration_since(running.began);
        }
    }

    /// Notes that the survey has ended, or that something else has replaced it.
    pub const fn note_ended(&mut self) {
        self.running = None;
    }

    /// Removes a waiter. Returns whether it was the last one, and has left a survey behind that must be ended.
    pub fn leave(&mut self, waiter: &Waiter) -> bool {
        let was_served = self.serves(waiter);
        if let Some(running) = &mut self.running {
            running.readers -= usize::from(was_served);
        }
        self.waiters[waiter.kind as usize] -= 1;
        self.waiters == [0, 0] && self.running.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_waiter_finds_out_that_the_loop_hangs() {
        let (mut turns, began) = (SurveyTurns::default(), Instant::now());
        let hangs = Err(CommandError::NoAnswer);
        assert_eq!(turns.unless_hung_since(began, |_| hangs), hangs);
        assert_eq!(turns.unless_hung_since(began, |_| Ok(())), hangs);
        assert_eq!(turns.unless_hung_since(Instant::now() + FIRST_TURN, |_| Ok(())), Ok(()));
    }

    #[test]
    fn only_a_later_survey_of_the_same_kind_is_shared() {
        let (mut turns, now) = (SurveyTurns::default(), Instant::now());
        let [mut first, second, stored] = [Kind::Held, Kind::Held, Kind::Stored].map(|kind| turns.enter(kind));
        turns.note_begun(now, &mut first);
        let late = turns.enter(Kind::Held);
        let steps = |at| [&first, &second, &stored, &late].map(|waiter| turns.next_step(at, waiter));
        assert_eq!(steps(now), [Step::Read, Step::Read, Step::Wait, Step::Wait]);
        assert_eq!(steps(now + FIRST_TURN), [Step::Read, Step::Read, Step::Begin, Step::Wait], "the kinds alternate");
    }

    #[test]
    fn turns_grow_until_a_wait_succeeds_although_newcomers_begin_them() {
        let (mut turns, mut now) = (SurveyTurns::default(), Instant::now());
        for factor in [1, 2, 4, 8, 6, 12] {
            let mut newcomer = turns.enter(Kind::Held);
            assert_eq!(turns.next_step(now, &newcomer), Step::Begin);
            turns.note_begun(now, &mut newcomer);
            if factor == 8 {
                turns.note_success(now + FIRST_TURN * 3, turns.begun());
            }
            assert_eq!(turns.running.map(|running| running.until), Some([now + FIRST_TURN * factor, now + FIRST_TURN]));
            now += FIRST_TURN * factor;
        }
    }

    #[test]
    fn a_turn_ends_with_its_last_reader() {
        let (mut turns, now) = (SurveyTurns::default(), Instant::now());
        let mut first = turns.enter(Kind::Held);
        turns.note_begun(now, &mut first);
        let second = turns.enter(Kind::Held);
        assert!(!turns.leave(&first));
        assert_eq!(turns.next_step(now, &second), Step::Begin);
        assert!(turns.leave(&second));
    }
}
