//! Searches the highest rate of rumors that a node receives without a loss, and within a limit on their age.
//!
//! Each event loop shares its core with the thread that sends its rumors, as it would with the interrupts of a queue of
//! the network card. So a node with two event loops uses exactly two cores, and one with a single event loop one core.

use std::time::{Duration, Instant};

use bruit::net::{Delivery, Handle, Loops};
use bruit::{Order, Topic};
use serde_json::{Value, json};

use super::feed::{self, Feed, RUMORS_IN_MESSAGE, TIMED};
use super::{Args, PAYLOAD, start, wait_for_rumors};
use crate::failure::Failure;
use crate::figures::{millis, rounded, three_digits};
use crate::machine::Machine;
use crate::progress::Progress;
use crate::report::{Report, Table};
use crate::{cores, interrupt};

/// The time between two rumors of a feed whose ages are measured.
const SAMPLE_EVERY: Duration = Duration::from_millis(2);
/// The highest rate that is tried, in rumors a second.
const RATE_MAX: u64 = 1 << 30;
/// The search ends when the lowest failed rate exceeds the highest passed one by at most this fraction of it: 1/32.
const PRECISION_PART: u64 = 32;
/// The number of trials that must fail before a rate counts as too high. One may fail because of other work.
const TRIALS: usize = 3;
/// How long the rumors may take to arrive after the last one was sent.
const LAST_WITHIN: Duration = Duration::from_millis(500);

/// A rate at which all rumors have arrived, with the ages that they had.
#[derive(Clone, Copy, Debug)]
struct Passed {
    rate: u64,
    p50: Duration,
    p99: Duration,
}

/// Searches the highest rate for each number of event loops, several times. The searches take turns, so that other work
/// on the machine disturbs them alike.
pub(super) fn run(args: &Args, all_loops: &[Loops], machine: &Machine) -> Result<Report, Failure> {
    let limit = Duration::from_millis(args.age_ms);
    let mut progress = Progress::new();
    let mut found: Vec<(usize, Vec<Passed>)> = all_loops.iter().map(|loops| (loops.count(), Vec::new())).collect();
    for run in 1..=args.runs {
        for (loops, (count, best)) in all_loops.iter().zip(&mut found) {
            best.extend(search(args.rate, |rate| {
                progress
                    .show(format_args!("run {run} of {}, {count} event loop(s): {rate} rumors a second", args.runs));
                Ok(trial_on_own_cores(args, *loops, rate)?.filter(|passed| passed.p99 <= limit))
            })?);
            best.sort_unstable_by_key(|passed| passed.rate);
        }
    }
    drop(progress);
    Ok(report(args, machine, &found))
}

/// Doubles the rate until it fails, and then halves the distance. Returns `None` if the first rate fails.
fn search(
    first: u64,
    mut trial: impl FnMut(u64) -> Result<Option<Passed>, Failure>,
) -> Result<Option<Passed>, Failure> {
    let (mut best, mut failed, mut rate) = (None, RATE_MAX, first);
    loop {
        let mut passed = None;
        for _ in 0..TRIALS {
            passed = trial(rate)?;
            if passed.is_some() {
                break;
            }
        }
        match passed {
            Some(_) => best = passed,
            None => failed = rate,
        }
        let Some(Passed { rate: highest, .. }) = best else { return Ok(None) };
        if failed - highest <= highest / PRECISION_PART {
            return Ok(best);
        }
        rate = (highest * 2).min(highest.midpoint(failed));
    }
}

/// Runs a trial whose threads all stay on as many cores as there are event loops.
fn trial_on_own_cores(args: &Args, loops: Loops, rate: u64) -> Result<Option<Passed>, Failure> {
    let run = || cores::limit_to(0..loops.count()).and_then(|()| trial(args, loops, rate));
    std::thread::scope(|scope| scope.spawn(run).join().expect("a trial does not panic"))
}

/// Sends a new node rumors at a rate. Returns `None` if they could not be sent in time, or if any is lost.
fn trial(args: &Args, loops: Loops, rate: u64) -> Result<Option<Passed>, Failure> {
    let nodes = start(loops)?;
    let (receiver, sender) = (&nodes[0], &nodes[1]);
    receiver.subscribe(Some(Topic::new(TIMED)), Order::Arrival).map_err(Failure::doing("subscribing"))?;
    let feeds = Feed::all(receiver, sender, args.publishers, loops.count())?;
    let (began, lasts) = (Instant::now(), Duration::from_secs(args.seconds));
    let each = Schedule { began, lasts, rate: rate / feeds.len() as u64 };
    let (sent, mut ages) = std::thread::scope(|scope| {
        let threads: Vec<_> = feeds.into_iter().map(|feed| scope.spawn(move || each.send(feed))).collect();
        let ages = read_ages(receiver, began, || threads.iter().all(|thread| thread.is_finished()));
        let sent = threads.into_iter().map(|thread| thread.join().expect("a feed does not panic"));
        (sent.sum::<Result<Option<u64>, Failure>>(), ages)
    });
    let Some(sent) = sent? else { return Ok(None) };
    if wait_for_rumors(receiver, sent, LAST_WITHIN)? < sent || ages.is_empty() {
        return Ok(None);
    }
    ages.sort_unstable();
    Ok(Some(Passed { rate, p50: ages[ages.len() / 2], p99: ages[ages.len() * 99 / 100] }))
}

/// Returns the ages of the timed rumors. Reads until `have_ended` says that all are sent, and no more arrive.
fn read_ages(receiver: &Handle, began: Instant, have_ended: impl Fn() -> bool) -> Vec<Duration> {
    let mut ages = Vec::new();
    loop {
        match receiver.next_rumor(Duration::from_millis(50)) {
            Some(Delivery::Rumor(rumor)) => {
                ages.extend(feed::time_in(&rumor.payload).map(|due| began.elapsed().saturating_sub(due)));
            }
            // The caller finds a loss by the node's counter of rumors.
            Some(Delivery::Lost { .. } | Delivery::Resync { .. } | Delivery::Reread { .. }) => {}
            None if have_ended() => return ages,
            None => {}
        }
    }
}

/// When the messages of one feed are due.
#[derive(Clone, Copy)]
struct Schedule {
    began: Instant,
    lasts: Duration,
    /// The number of rumors in a second.
    rate: u64,
}

impl Schedule {
    /// Sends each message when it is due, from the core of its event loop. An age counts from this time, so it includes
    /// the time for which a message was late. Returns the number of rumors, or `None` if the feed fell far behind.
    fn send(self, mut feed: Feed) -> Result<Option<u64>, Failure> {
        cores::limit_to(feed.event_loop()..feed.event_loop() + 1)?;
        let (mut sent, mut next_sample) = (0, Duration::ZERO);
        loop {
            interrupt::check()?;
            let (due, now) = (Duration::from_secs_f64(sent as f64 / self.rate as f64), self.began.elapsed());
            if due >= self.lasts {
                return Ok(Some(sent));
            }
            if now > due + LAST_WITHIN {
                return Ok(None);
            }
            std::thread::sleep(due.saturating_sub(now));
            let time = (due >= next_sample).then_some(due);
            next_sample = time.map_or(next_sample, |due| due + SAMPLE_EVERY);
            feed.send(time)?;
            sent += RUMORS_IN_MESSAGE;
        }
    }
}

fn report(args: &Args, machine: &Machine, found: &[(usize, Vec<Passed>)]) -> Report {
    let title = format!(
        "the most rumors of {PAYLOAD} bytes, of {} publishers, that one node receives for {} s with a p99 age of at most {} ms",
        args.publishers, args.seconds, args.age_ms
    );
    let mut report = Report::new("receive", &title, machine);
    let mut table =
        Table::new(&["event loops", "rumors a second, median", "least", "most", "ratio", "age, p50", "age, p99"]);
    let median = |all: &[Passed]| all.get(all.len() / 2).copied();
    let first = found.first().and_then(|(_, all)| median(all));
    let ms = |age: Duration| age.as_secs_f64() * 1e3;
    let mut runs = Vec::new();
    for (loops, all) in found {
        let remedy = "lower --rate, or raise --age-ms";
        report.require(all.len() == args.runs, format_args!("{loops} event loop(s) fail at the first rate: {remedy}"));
        let Some(Passed { rate, p50, p99 }) = median(all) else { continue };
        let rates = [rate, all[0].rate, all[all.len() - 1].rate]
            .map(|rate| format!("{} million", three_digits(rate as f64 / 1e6)));
        let ratio = first.map_or_else(|| "-".to_owned(), |first| three_digits(rate as f64 / first.rate as f64));
        table.row([loops.to_string()].into_iter().chain(rates).chain([ratio, millis(ms(p50)), millis(ms(p99))]));
        let rates: Vec<u64> = all.iter().map(|passed| passed.rate).collect();
        runs.push(json!({ "loops": loops, "rate": rate, "rates": rates, "p50_ms": rounded(ms(p50)), "p99_ms": rounded(ms(p99)) }));
    }
    report.table(&table);
    report.line("each event loop shares its core with the thread that sends its rumors");
    report.key("publishers", args.publishers);
    report.key("age_ms", args.age_ms);
    report.key("runs", Value::from(runs));
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_ends_just_below_the_limit() {
        for (limit, is_found) in [(9_999, false), (10_000, true), (3_456_789, true), (RATE_MAX - 1, true)] {
            // Other work spoils two of three trials.
            let mut trials = 0;
            let best = search(10_000, |rate| {
                trials += 1;
                let passed = Passed { rate, p50: Duration::ZERO, p99: Duration::ZERO };
                Ok((rate <= limit && trials % TRIALS == 0).then_some(passed))
            });
            let rate = best.expect("no trial has an error").map(|passed| passed.rate);
            assert_eq!(rate.is_some(), is_found, "{limit}");
            assert!(
                rate.is_none_or(|rate| rate <= limit && limit - rate <= rate / PRECISION_PART),
                "{rate:?} of {limit}"
            );
        }
    }
}
