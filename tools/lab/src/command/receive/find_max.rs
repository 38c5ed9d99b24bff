//! Searches the highest rate of rumors that a node receives without a loss, and within a limit on their age.
//!
//! Each event loop shares its core with the thread that sends its rumors, as it would with the interrupts of a queue of
//! the network card, and with the thread that reads them. So a node with two event loops uses exactly two cores, and one
//! with a single event loop one core.
//!
//! Two cores are rarely twice as fast as one: they share caches, and each must keep up for the whole trial. Separate
//! nodes on the same cores show how much the machine permits.

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bruit::net::{Delivery, Loops, RumorReader};
use bruit::{Order, Topic};
use bruit_agent::nodes::Nodes;
use bruit_agent::nodes::search::Search;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, three_digits};
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use super::feed::{self, Feed, RUMORS_IN_MESSAGE, TIMED};
use super::{Args, PAYLOAD, RATE_MIN, start, wait_for_rumors};
use crate::figures::{millis, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::{cores, interrupt};

/// The time between two rumors of a feed whose ages are measured.
const SAMPLE_EVERY: Duration = Duration::from_millis(2);
/// The highest rate that is tried, in rumors a second.
const RATE_MAX: u64 = 1 << 30;
/// Tries a rate up to three times, and finds the highest one to within 1/32.
const SEARCH: Search = Search { least: RATE_MIN as u32, most: RATE_MAX as u32, trials: 3, ratio: 1.0 + 1.0 / 32.0 };
/// How long the rumors may take to arrive after the last one was sent.
const LAST_WITHIN: Duration = Duration::from_millis(500);

/// A rate at which all rumors have arrived, with the ages that they had.
#[derive(Clone, Copy, Debug)]
struct Passed {
    rate: u64,
    p50: Duration,
    p99: Duration,
}

/// The nodes that receive the rumors together. Each event loop has a core of its own.
#[derive(Clone, Copy, Debug)]
struct Receivers {
    nodes: usize,
    /// The event loops of each node.
    loops: Loops,
}

impl Receivers {
    /// Returns a setup of one node for each number N of event loops. With `separate`, adds a setup of N nodes with one
    /// event loop each, for each N above 1.
    fn all(all_loops: &[Loops], separate: bool) -> Result<Vec<Self>, Failure> {
        let mut all: Vec<Self> = all_loops.iter().map(|&loops| Self { nodes: 1, loops }).collect();
        for loops in all_loops.iter().filter(|loops| separate && loops.count() > 1) {
            all.push(Self { nodes: loops.count(), loops: Loops::new(1).map_err(Failure::because)? });
        }
        Ok(all)
    }
}

impl fmt::Display for Receivers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.nodes {
            1 => write!(f, "{} event loop(s)", self.loops.count()),
            nodes => write!(f, "{nodes} separate nodes"),
        }
    }
}

/// Searches the highest rate for each number of event loops, several times. The searches take turns, so that other work
/// on the machine disturbs them alike.
pub(super) fn run(args: &Args, all_loops: &[Loops], machine: &Machine) -> Result<Report, Failure> {
    let limit = Duration::from_secs_f64(args.age_ms / 1e3);
    let progress = Line::direct();
    let mut found: Vec<_> = Receivers::all(all_loops, args.separate)?.into_iter().map(|to| (to, Vec::new())).collect();
    for run in 1..=args.runs {
        for (receivers, best) in &mut found {
            best.extend(SEARCH.run(args.rate as u32, |rate| {
                progress.show(format_args!("run {run} of {}, {receivers}: {rate} rumors a second", args.runs));
                Ok::<_, Failure>(trial(args, *receivers, rate.into())?.filter(|passed| passed.p99 <= limit))
            })?);
            best.sort_unstable_by_key(|passed| passed.rate);
        }
    }
    drop(progress);
    Ok(report(args, machine, &found))
}

/// Sends new nodes rumors at a rate. Returns `None` if they could not be sent in time, or if any is lost.
fn trial(args: &Args, receivers: Receivers, rate: u64) -> Result<Option<Passed>, Failure> {
    let (count, loops) = (receivers.nodes as u64, receivers.loops);
    let clusters = on_own_cores(receivers, |_| start(loops, args.read_all))?;
    let load = Load {
        publishers: args.publishers.div_ceil(count),
        rate: rate / count,
        lasts: Duration::from_secs(args.seconds),
        reads_all: args.read_all,
    };
    let ages = on_own_cores(receivers, |nth| feed_node(&clusters[nth], loops, load))?;
    let Some(mut ages) = ages.into_iter().collect::<Option<Vec<_>>>().map(|ages| ages.concat()) else {
        return Ok(None);
    };
    ages.sort_unstable();
    Ok(Some(Passed { rate, p50: ages[ages.len() / 2], p99: ages[ages.len() * 99 / 100] }))
}

/// Calls `work` for the index of each receiving node, all at the same time. Each call, and the threads that it starts,
/// stay on the cores of that node.
fn on_own_cores<T: Send>(
    receivers: Receivers,
    work: impl Fn(usize) -> Result<T, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    let cores = receivers.loops.count();
    let run = |nth: usize| cores::limit_to(nth * cores..(nth + 1) * cores).and_then(|()| work(nth));
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..receivers.nodes).map(|nth| scope.spawn(move || run(nth))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a trial does not panic")).collect()
    })
}

/// The rumors that one node receives in a trial.
#[derive(Clone, Copy)]
struct Load {
    publishers: u64,
    /// The number of rumors in a second.
    rate: u64,
    lasts: Duration,
    /// Whether the program reads all rumors. Otherwise it subscribes only to the timed ones.
    reads_all: bool,
}

/// Sends the load to the first of `nodes`, and returns the ages of the timed rumors. Returns `None` if the rumors could
/// not be sent in time, or if any is lost.
fn feed_node(nodes: &Nodes, loops: Loops, load: Load) -> Result<Option<Vec<Duration>>, Failure> {
    let (receiver, sender) = (&nodes[0], &nodes[1]);
    let topic = (!load.reads_all).then(|| Topic::new(TIMED));
    receiver.subscribe(topic, Order::Arrival).map_err(Failure::doing("subscribing"))?;
    let feeds = Feed::all(receiver, sender, load.publishers, loops.count())?;
    let each = Schedule { began: Instant::now(), lasts: load.lasts, rate: load.rate / feeds.len() as u64 };
    let is_all_sent = &AtomicBool::new(false);
    let (sent, read) = std::thread::scope(|scope| {
        let read_on = |(core, reader): (usize, RumorReader)| {
            scope.spawn(move || cores::limit_to(core..core + 1).map(|()| read_rumors(&reader, each.began, is_all_sent)))
        };
        let readers: Vec<_> = receiver.rumor_readers().into_iter().enumerate().map(read_on).collect();
        let senders: Vec<_> = feeds.into_iter().map(|feed| scope.spawn(move || each.send(feed))).collect();
        let sent: Vec<_> = senders.into_iter().map(|thread| thread.join()).collect();
        // Let the readers end even if a feed has panicked.
        is_all_sent.store(true, Relaxed);
        let sent = sent.into_iter().map(|sent| sent.expect("a feed does not panic"));
        let read = readers.into_iter().map(|thread| thread.join().expect("a reader does not panic"));
        (sent.sum::<Result<Option<u64>, Failure>>(), read.collect::<Result<Vec<Read>, Failure>>())
    });
    let (Some(sent), read) = (sent?, read?) else { return Ok(None) };
    let arrived = match load.reads_all {
        true => read.iter().map(|read| read.rumors).sum(),
        false => wait_for_rumors(receiver, sent, LAST_WITHIN)?,
    };
    let ages: Vec<Duration> = read.into_iter().flat_map(|read| read.ages).collect();
    Ok((arrived >= sent && !ages.is_empty()).then_some(ages))
}

/// The rumors that one thread of the program has read.
#[derive(Default)]
struct Read {
    rumors: u64,
    /// The ages of the timed rumors.
    ages: Vec<Duration>,
}

/// Reads rumors until all are sent, and no more arrive.
fn read_rumors(reader: &RumorReader, began: Instant, is_all_sent: &AtomicBool) -> Read {
    let (mut read, mut spare, timed) = (Read::default(), Vec::new(), Topic::new(TIMED));
    loop {
        match reader.next_reusing(Duration::from_millis(50), &mut spare) {
            Some(Delivery::Rumor(rumor)) => {
                read.rumors += 1;
                if rumor.topic == timed {
                    read.ages.extend(feed::time_in(&rumor.payload).map(|due| began.elapsed().saturating_sub(due)));
                }
                spare = rumor.payload;
            }
            // The caller finds a loss by the number of rumors.
            Some(Delivery::Lost { .. } | Delivery::Resync { .. } | Delivery::Reread { .. }) => {}
            None if is_all_sent.load(Relaxed) => return read,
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

fn report(args: &Args, machine: &Machine, found: &[(Receivers, Vec<Passed>)]) -> Report {
    let title = format!(
        "the most rumors of {PAYLOAD} bytes, of {} publishers, that one node receives for {} s with a p99 age of at most {} ms",
        args.publishers, args.seconds, args.age_ms
    );
    let mut report = Report::new("receive", &title, machine);
    let mut table =
        Table::new(&["event loops", ">rumors a second, median", ">least", ">most", ">ratio", ">age, p50", ">age, p99"]);
    let median = |all: &[Passed]| all.get(all.len() / 2).copied();
    let first = found.first().and_then(|(_, all)| median(all));
    let ms = |age: Duration| age.as_secs_f64() * 1e3;
    let (mut runs, mut separate) = (Vec::new(), Vec::new());
    for (receivers, all) in found {
        let are_all_found = all.len() == args.runs;
        report.require(
            are_all_found,
            format_args!("{receivers} fail even at {RATE_MIN} rumors a second: raise --age-ms"),
        );
        let Some(Passed { rate, p50, p99 }) = median(all) else { continue };
        let rates = [rate, all[0].rate, all[all.len() - 1].rate]
            .map(|rate| format!("{} million", three_digits(rate as f64 / 1e6)));
        let ratio = first.map_or_else(|| "-".to_owned(), |first| three_digits(rate as f64 / first.rate as f64));
        let (loops, is_one_node) = (receivers.nodes * receivers.loops.count(), receivers.nodes == 1);
        let label = if is_one_node { loops.to_string() } else { receivers.to_string() };
        table.text_row([label].into_iter().chain(rates).chain([ratio, millis(ms(p50)), millis(ms(p99))]));
        let rates: Vec<u64> = all.iter().map(|passed| passed.rate).collect();
        let list = if is_one_node { &mut runs } else { &mut separate };
        list.push(json!({ "loops": loops, "rate": rate, "rates": rates, "p50_ms": rounded(ms(p50)), "p99_ms": rounded(ms(p99)) }));
    }
    report.table(&table);
    report.line("each event loop shares its core with the threads that send and read its rumors");
    report.line(match args.read_all {
        true => "the program reads every rumor",
        false => "the program subscribes only to a sample of the rumors; with --read-all, it reads all",
    });
    if args.separate {
        report.line("separate nodes have one event loop each and share nothing: their ratio is the most that this machine permits");
        report.key("separate", Value::from(separate));
    }
    report.key("publishers", args.publishers);
    report.key("age_ms", args.age_ms);
    report.key("read_all", args.read_all);
    report.key("runs", Value::from(runs));
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn separate_nodes_have_as_many_cores_as_the_event_loops() {
        let loops = [1, 3].map(|count| Loops::new(count).expect("a few"));
        let setups = |separate| {
            let all = Receivers::all(&loops, separate).expect("valid numbers");
            all.iter().map(|setup| (setup.nodes, setup.loops.count())).collect::<Vec<_>>()
        };
        assert_eq!(setups(false), [(1, 1), (1, 3)]);
        assert_eq!(setups(true), [(1, 1), (1, 3), (3, 1)]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_low_rate_passes_and_one_that_nobody_reaches_fails() {
        let args = Args {
            loops: Vec::new(),
            rate: RATE_MAX,
            publishers: 16,
            seconds: 1,
            find_max: true,
            age_ms: 500.0,
            runs: 1,
            separate: false,
            read_all: false,
        };
        let receivers = Receivers { nodes: 1, loops: Loops::new(2).expect("a few") };
        assert!(trial(&args, receivers, args.rate).expect("the nodes start").is_none());
        // A trial fails if the machine holds up its sender, so there are several.
        let args = Args { read_all: true, ..args };
        assert!((0..60).any(|_| trial(&args, receivers, RATE_MIN).expect("the nodes start").is_some()));
    }

    #[test]
    fn the_search_ends_just_below_the_limit() {
        let limits = [(9_999, false), (10_000, true), (3_456_789, true), (RATE_MAX - 1, true)];
        for (first, (limit, is_found)) in [RATE_MIN, 100_000_000].into_iter().flat_map(|at| limits.map(|to| (at, to))) {
            // Other work spoils two of three trials.
            let mut trials = 0;
            let best = SEARCH.run(first as u32, |rate| {
                trials += 1;
                Ok::<_, Failure>(Some(u64::from(rate)).filter(|rate| *rate <= limit && trials % 3 == 0))
            });
            let rate = best.expect("no trial has an error");
            assert_eq!(rate.is_some(), is_found, "{limit}");
            assert!(rate.is_none_or(|rate| rate <= limit && limit - rate <= rate / 32), "{rate:?} of {limit}");
        }
    }
}
