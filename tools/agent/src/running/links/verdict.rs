//! Judges each link by the reports of a round. Without evidence, a link is unknown, and never a fault.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use bruit::BootId;

use super::messages::Call;
use super::picture::{Link, Part, Tested};
use super::round::Report;

/// A sender that answers no call counts as heard for this time after a datagram. It may send only every few seconds.
const HEARD_FOR: Duration = Duration::from_secs(60);

/// The links of the last round whose receiver got no answer, by receiver and sender.
#[derive(Debug, Default)]
pub struct Failures(HashMap<(BootId, BootId), Failure>);

#[derive(Clone, Copy, Debug)]
struct Failure {
    /// The sender's packet counter at the receiver.
    counter: u64,
    /// The last time at which that counter had risen, since the first round without an answer.
    heard_at: Option<Instant>,
    /// Whether the sender is alive, and this is the first round without its answer.
    is_unconfirmed: bool,
}

struct Round<'a> {
    members: &'a [Tested],
    reports: &'a [Option<Report>],
}

impl Failures {
    /// Whether the next round may show a fault that the last one could not prove.
    pub fn need_another_round(&self) -> bool {
        self.0.values().any(|failure| failure.is_unconfirmed)
    }

    /// Returns the links by receiver and sender, and remembers the failures for the next round.
    pub fn judge(&mut self, members: &[Tested], reports: &[Option<Report>], now: Instant) -> Vec<Vec<Link>> {
        let (round, earlier) = (Round { members, reports }, std::mem::take(&mut self.0));
        let mut link = |receiver: usize, sender: usize| {
            let counter = match round.evidence(receiver, sender) {
                Evidence::Certain(link) => return link,
                Evidence::NoAnswer { counter } => counter,
            };
            let key = (members[receiver].boot, members[sender].boot);
            let earlier = earlier.get(&key);
            let heard_at = earlier.and_then(|it| if counter > it.counter { Some(now) } else { it.heard_at });
            // Only a datagram from before the call proves a one-way link. After a later one, the link may work again.
            let heard_before = earlier.and_then(|it| it.heard_at);
            let is_unconfirmed = members[sender].is_alive && earlier.is_none();
            self.0.insert(key, Failure { counter, heard_at, is_unconfirmed });
            // A member that is alive may have been paused for a moment. If it answers nobody, it may have no budget
            // left for questions.
            if is_unconfirmed || members[sender].is_alive && !round.has_answered(sender) {
                Link::Unknown
            } else if heard_before.is_some_and(|at| now - at < HEARD_FOR) {
                Link::OneWay
            } else {
                Link::NoAnswer
            }
        };
        (0..members.len()).map(|receiver| (0..members.len()).map(|sender| link(receiver, sender)).collect()).collect()
    }
}

/// The evidence of one round about a link.
enum Evidence {
    Certain(Link),
    /// The receiver has got no answer, and the sender has not called it.
    NoAnswer {
        counter: u64,
    },
}

impl Round<'_> {
    fn call(&self, from: usize, to: usize) -> Call {
        self.reports[from].as_ref().map_or(Call::Unsure, |report| report.calls[to])
    }

    /// Whether a member has answered the call of any other.
    fn has_answered(&self, member: usize) -> bool {
        (0..self.members.len()).any(|other| other != member && self.call(other, member) == Call::Answered)
    }

    fn evidence(&self, receiver: usize, sender: usize) -> Evidence {
        let (there, back) = (self.call(sender, receiver), self.call(receiver, sender));
        let has_changed = [receiver, sender].iter().any(|at| self.members[*at].part == Part::Changed);
        let counters = self.reports[receiver].as_ref().map(|report| (report.before[sender], report.after[sender]));
        let is_lossy = self.reports[sender].as_ref().is_some_and(|report| report.lossy[receiver]);
        Evidence::Certain(match counters {
            _ if receiver == sender => Link::Same,
            _ if (there == Call::Answered || back == Call::Answered) && is_lossy => Link::Lossy,
            _ if there == Call::Answered || back == Call::Answered => Link::Hears,
            _ if has_changed => Link::Unknown,
            None => Link::Unknown,
            Some((before, after)) if there == Call::Silent && after == before => Link::Deaf,
            Some((_, counter)) if there != Call::Silent && back != Call::Unsure => {
                return Evidence::NoAnswer { counter };
            }
            Some((before, after)) if after > before => Link::Hears,
            Some(_) => Link::Unknown,
        })
    }
}

#[cfg(test)]
mod tests {
    use Call::{Answered, Down, Silent, Unsure};
    use Link::{Deaf, Hears, NoAnswer, OneWay, Unknown};

    use super::*;

    /// Returns the reports of a round in which the third member reaches both others. `rise` is added to the first
    /// member's counter of the second.
    fn reports(first: Call, second: Option<Call>, (counter, rise): (u64, u64)) -> Vec<Option<Report>> {
        let report = |calls: [Call; 3], rise| Report {
            before: vec![counter; 3],
            calls: calls.to_vec(),
            lossy: vec![false; 3],
            after: vec![counter, counter + rise, counter],
        };
        let second = second.map(|call| report([call, Answered, Answered], 0));
        vec![Some(report([Answered, first, Answered], rise)), second, Some(report([Answered; 3], 0))]
    }

    #[test]
    fn one_round_shows_only_proven_faults() {
        let cases = [
            (Answered, Some(Silent), 0, [Hears, Hears], "one answer proves both directions"),
            (Answered, None, 0, [Hears, Hears], "a program answers calls"),
            (Silent, Some(Silent), 1, [Hears, Deaf], "one direction is broken"),
            (Silent, Some(Silent), 0, [Deaf, Deaf], "both are broken"),
            (Unsure, Some(Unsure), 0, [Unknown, Unknown], "no call may have been sent"),
            (Unsure, None, 0, [Unknown, Unknown], "a member that makes no calls"),
            (Silent, None, 0, [Unknown, Unknown], "it may have been paused"),
            (Down, Some(Down), 0, [Unknown, Unknown], "a refutation may be on its way"),
        ];
        for (first, second, rise, expected, why) in cases {
            let members = Tested::all("a b c", 3);
            let links = Failures::default().judge(&members, &reports(first, second, (5, rise)), Instant::now());
            assert_eq!([links[0][1], links[1][0]], expected, "{why}");
        }
    }

    #[test]
    fn members_that_have_left_or_restarted_are_no_fault() {
        let mut members = Tested::all("a b c", 3);
        members[1].part = Part::Changed;
        let links = Failures::default().judge(&members, &reports(Silent, Some(Silent), (5, 0)), Instant::now());
        assert_eq!([links[0][1], links[1][0]], [Unknown; 2]);
    }

    #[test]
    fn missing_answers_count_from_the_second_round() {
        let (members, mut failures, began) = (Tested::all("a b c", 3), Failures::default(), Instant::now());
        let rounds = [
            (0, Silent, 5, Unknown),
            (5, Silent, 5, NoAnswer),
            (10, Silent, 6, NoAnswer),
            (15, Silent, 6, OneWay),
            (69, Silent, 6, OneWay),
            (70, Silent, 6, NoAnswer),
            (75, Answered, 7, Hears),
            (80, Silent, 8, Unknown),
        ];
        for (second, call, counter, expected) in rounds {
            let now = began + Duration::from_secs(second);
            assert_eq!(failures.judge(&members, &reports(call, None, (counter, 0)), now)[0][1], expected, "{second}");
            assert_eq!(failures.need_another_round(), expected == Unknown, "{second}");
        }
    }

    #[test]
    fn members_that_answer_nobody_are_a_fault_only_if_they_are_not_alive() {
        let mut reports = reports(Silent, None, (5, 0));
        reports[2] = None;
        for (is_alive, expected) in [(true, Unknown), (false, NoAnswer)] {
            let (mut members, mut failures) = (Tested::all("a b c", 3), Failures::default());
            members[1].is_alive = is_alive;
            for _ in 0..3 {
                assert_eq!(failures.judge(&members, &reports, Instant::now())[0][1], expected);
            }
        }
    }
}
