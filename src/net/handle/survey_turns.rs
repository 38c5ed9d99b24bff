//! Lets any number of threads wait for their writes, although a node runs only one survey at a time.
//!
//! A survey of the node's last write covers all earlier ones. So a waiter reads any survey of its kind that has begun
//! after its call, and otherwise begins one when the present one has had its time.

use core::time::Duration;
use std::time::Instant;

use crate::net::error::CommandError;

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

/// The running survey, and the number of calls that wait.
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
        if let Some(running) = self.running.filter(|_| number == self.begun) {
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
