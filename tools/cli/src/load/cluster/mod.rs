//! Measures how many rumors a running cluster can handle, on all its hosts. One agent leads the test, and publishes alone
//! or with others. All count what arrives and how old it is, and report at the end. This command merges their reports.
//!
//! Each payload has its scheduled time by the leader's clock. The other agents compare their clocks with that one, and
//! report how wrong they can be.

mod hindrances;
mod hosts;
mod inquiry;
mod intervals;
mod listed;
mod member;
mod shares;

use std::time::{Duration, Instant};

use bruit_agent::protocol::Control;
use bruit_agent::protocol::load::{Publishing, Tally};
use bruit_agent::protocol::measuring::{Figures, Published, counters};
use bruit_agent::protocol::view::Stat;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;
use bruit_agent::terminal::progress::Line;

use super::Load;
use super::{Measured, Outcome};
use hindrances::Hindrances;
use hosts::{Host, Overhead};
use inquiry::Inquiry;
use intervals::{Interval, Intervals};
use member::{Participant, Silent};
use shares::Shares;

pub use hosts::Hosts;
pub use listed::Listed;

/// Runs a load test in the cluster of the agent that `control` names, among all its agents or the `listed` ones.
/// Meanwhile prints the intervals, or shows a progress line with this name.
///
/// # Errors
/// If another load test is running, or if no agent takes part.
pub fn measure(load: &Load, control: &Control, listed: Option<Listed>, name: &str) -> Result<Outcome, Failure> {
    let (is_listed, [publishing, share]) = (listed.is_some(), shares::divided(load, number()));
    let mut inquiry = Inquiry::begin(control, listed, publishing, load)?;
    let (others, allocated_before) = (inquiry.others()?, inquiry.allocations()?);
    let (idle, began) = (inquiry.stat()?, Instant::now());
    let ready = inquiry.prepare(others)?;
    check_answers(ready.len(), &inquiry.silent)?;

    let (before, start) = (inquiry.stat()?, Instant::now());
    let mut shares = Shares::begin(&mut inquiry, &ready, load, share)?;
    let (of_leader, intervals) = publish(&mut inquiry, &mut shares, &ready, (load, publishing), name)?;
    let (published, published_in) = (shares.with(&of_leader), start.elapsed());
    let (settled, reports) = (inquiry.settle()?, Instant::now());

    let (leader, counting, mut total) = (inquiry.info.name.clone(), ready.len(), Tally::default());
    let mut held_back_by = Hindrances::default();
    let mut hosts = inquiry.report(ready, published.published, &of_leader, |name, tally| {
        total.merge(&tally);
        tally.routes.iter().for_each(|(to, route)| held_back_by.add(name, to, route, start.elapsed()));
        let own = if name == leader { of_leader.published } else { shares.of(name).unwrap_or(0) };
        Host::of_report(name, &tally, published.published - own)
    })?;
    let (after, end) = (inquiry.stat()?, Instant::now());
    let overhead = Overhead {
        bytes: traffic(between(&idle, &before)) + traffic(between(&settled, &after)),
        took_ms: ((start - began) + (end - reports)).as_secs_f64() * 1e3,
    };

    // Agents that miss rumors go on with their repair until they report.
    let have_all_arrived = hosts.iter().all(|host| host.failures() == 0);
    let elapsed = if have_all_arrived { published_in } else { (end - start).min(published_in + load.patience) };
    let dropped_out = counting - hosts.len();
    if hosts.first().is_none_or(|first| first.name != leader) {
        let own = between(&before, &settled);
        total.figures = counters::sum(total.figures, own);
        hosts.insert(0, Host::of_publisher(&leader, &own));
        for member in inquiry.members()?.members {
            held_back_by.add(&leader, &member.name, &member.route, start.elapsed());
        }
    }
    // An age is wrong by the errors of both its publisher and its reader.
    let publishers = hosts.iter().filter(|host| shares.of(&host.name).is_some());
    total.clock_error_us += publishers.filter_map(|host| host.clock_error_us).max().unwrap_or(0);
    let load = Load { nodes: hosts.len(), ..*load };
    let measured = Measured {
        agents: Some(hosts.iter().map(|host| host.name.clone()).collect()),
        elapsed: elapsed.max(Duration::from_micros(total.figures.span_us)).max(load.duration),
        published,
        total,
        by_node: hosts.iter().skip(usize::from(is_listed)).map(|host| host.delivered.unwrap_or_default()).collect(),
        allocations: inquiry.allocations()?.zip(allocated_before).map(|(after, before)| after.saturating_sub(before)),
        hosts: Some(Hosts { hosts, silent: inquiry.silent, held_back_by, overhead, intervals }),
        dropped_out,
    };
    Ok(Outcome::new(&load, measured))
}

/// Makes the leader publish, and waits until all publishers have finished. Returns the leader's counts, and the intervals.
fn publish(
    inquiry: &mut Inquiry,
    shares: &mut Shares,
    ready: &[Participant],
    (load, publishing): (&Load, Publishing),
    name: &str,
) -> Result<(Published, Vec<Interval>), Failure> {
    let every = load.every.filter(|every| *every < load.duration);
    let mut intervals = every.map(|every| Intervals::begin(every, ready, load.prints_intervals)).transpose()?;
    let prints = intervals.is_some() && load.prints_intervals;
    let (progress, start) = (if prints { Line::hidden() } else { Line::new(name) }, Instant::now());
    let of_leader = inquiry.publish(publishing, |inquiry, told| {
        progress.tell(start.elapsed().min(load.duration).as_secs() as u32, load.duration.as_secs() as u32);
        intervals.as_mut().map_or(Ok(()), |intervals| intervals.follow(inquiry, shares, told))
    })?;
    shares.finish(inquiry)?;
    if prints {
        output::print("\n")?;
    }
    Ok((of_leader, intervals.map(|intervals| intervals.all).unwrap_or_default()))
}

/// Fails if agents were asked, but none has answered.
pub fn check_answers(answered: usize, silent: &[Silent]) -> Result<(), Failure> {
    let Some(Silent { name, why }) = silent.first().filter(|_| answered == 0) else { return Ok(()) };
    Err(Failure::new(Code::NotMet, format_args!("none of {} agents has reported; `{name}`: {why}", silent.len()))
        .advise("`bruit views` shows which agents answer at all"))
}

/// Returns a random number that identifies this load test.
fn number() -> u32 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(std::process::id()) as u32
}

/// Returns how much the counters of an agent have grown between two of its documents.
fn between(earlier: &Stat, later: &Stat) -> Figures {
    counters::since(counters::of_agent(later), counters::of_agent(earlier))
}

/// Returns the bytes that an agent has sent and received.
const fn traffic(figures: Figures) -> u64 {
    figures.sent + figures.received
}
