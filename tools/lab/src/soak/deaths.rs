//! Decides whether the report of a death is false.

use std::time::Duration;

use super::cut::{Cut, Shape};
use super::presence::Presence;

/// A member that has run for this long without a pause must not be declared dead.
const CALM: Duration = Duration::from_secs(10);
/// For this long after a cut that had sides, the deaths that each side declared may reach the other one.
const CARRIED_FOR: Duration = Duration::from_secs(20);
/// The longest pause of an agent, and some more.
const PAUSED_WITHIN: Duration = Duration::from_secs(30);

/// An instance of an agent, and its seat.
#[derive(Clone, Copy, Debug)]
pub struct Party<'a> {
    pub seat: usize,
    pub presence: &'a Presence,
}

/// Whether `observer` was wrong to report at the time `at` that `subject` is dead.
pub fn is_false(observer: Party<'_>, subject: Party<'_>, at: Duration, cuts: &[Cut]) -> bool {
    // An observer that continues after a pause first reads what has arrived meanwhile.
    let lately = at.saturating_sub(CALM + PAUSED_WITHIN).max(observer.presence.started()).min(at);
    let paused = (at - lately).saturating_sub(observer.presence.running_time(lately, at));
    let Some(from) = at.checked_sub(CALM + paused) else { return false };
    let explains = |cut: &Cut| match cut.shape {
        // A zone that an agent cannot reach is down for this agent, but for no other.
        Shape::Partial(..) => {
            cut.shape.drops(observer.seat, subject.seat) && cut.from <= at && at.saturating_sub(cut.to) <= CALM + paused
        }
        _ if at <= cut.to => cut.from <= at && cut.shape.separates(observer.seat, subject.seat),
        _ => at - cut.to <= CARRIED_FOR + paused,
    };
    subject.presence.ran_throughout(from, at) && !cuts.iter().any(explains)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn only_a_stop_or_a_side_explains_a_death() {
        let steady = Presence::new(s(0));
        let mut paused = steady.clone();
        paused.pause(s(90));
        paused.resume(s(95));
        let cut = |shape, to| vec![Cut { shape, from: s(60), to: s(to) }];
        let cases = [
            (&steady, vec![], true, "nothing has happened"),
            (&paused, vec![], false, "the subject was paused"),
            (&steady, cut(Shape::Split([1].into()), 110), false, "it is on the other side"),
            (&steady, cut(Shape::Mute([1].into()), 110), false, "its answers are dropped"),
            (&steady, cut(Shape::Split([2].into()), 110), true, "it is on the same side"),
            (&steady, cut(Shape::Partial([0].into(), [1].into()), 110), false, "the observer cannot reach it"),
            (&steady, cut(Shape::Partial([2].into(), [1].into()), 110), true, "only another agent cannot reach it"),
            (&steady, cut(Shape::Split([2].into()), 80), false, "the other side has just told its view"),
            (&steady, cut(Shape::Split([1].into()), 79), true, "the cut is long over"),
        ];
        for (presence, cuts, expected, why) in cases {
            let (observer, subject) = (Party { seat: 0, presence: &steady }, Party { seat: 1, presence });
            assert_eq!(is_false(observer, subject, s(100), &cuts), expected, "{why}");
        }
    }
}
