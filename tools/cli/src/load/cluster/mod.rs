//! Measures how many rumors a running cluster can handle, on all its hosts. One agent publishes at a given rate. All
//! others count what arrives and how old it is, and report at the end. This command merges their reports.
//!
//! The age of a rumor is the sum of two times. The publisher measures how late it published the rumor, and the
//! receiving node estimates how long the rumor then travelled. So clocks of different hosts are never compared.

mod hosts;
mod inquiry;
mod listed;
mod member;

use std::time::{Duration, Instant};

use bruit_agent::protocol::Control;
use bruit_agent::protocol::load::{Publishing, Tally};
use bruit_agent::protocol::measuring::{Figures, counters};
use bruit_agent::protocol::view::Stat;
use bruit_agent::terminal::failure::{Code, Failure};

use super::Load;
use super::report::{Measured, Outcome};
use hosts::{Host, Overhead};
use inquiry::Inquiry;
use member::Silent;

pub use hosts::Hosts;
pub use listed::Listed;

/// Runs a load test in the cluster of the agent that `control` names, among all its agents or the `listed` ones.
/// Meanwhile shows a progress line with this name.
///
/// # Errors
/// If another load test is running, or if no agent takes part.
pub fn measure(load: &Load, control: &Control, listed: Option<Listed>, name: &str) -> Result<Outcome, Failure> {
    let (rumors, is_listed) = (load.schedule().rumors, listed.is_some());
    let publishing = Publishing { run: number(), rumors, rate: load.rate, size: load.size, class: load.class };
    let mut inquiry = Inquiry::begin(control, listed, publishing, load.patience)?;
    let (others, allocated_before) = (inquiry.others()?, inquiry.allocations()?);
    let (idle, began) = (inquiry.stat()?, Instant::now());
    let ready = inquiry.prepare(others)?;
    check_answers(ready.len(), &inquiry.silent)?;

    let (before, start) = (inquiry.stat()?, Instant::now());
    let published = inquiry.publish(publishing, name)?;
    let published_in = start.elapsed();
    let (settled, reports) = (inquiry.settle()?, Instant::now());

    let (own, counting) = (between(&before, &settled), ready.len());
    let mut total = Tally { figures: own, ..Tally::default() };
    let mut hosts = inquiry.report(ready, &published, |name, tally| {
        total.merge(&tally);
        Host::of_report(name, &tally, published.published)
    })?;
    let (after, end) = (inquiry.stat()?, Instant::now());
    let overhead = Overhead {
        bytes: traffic(between(&idle, &before)) + traffic(between(&settled, &after)),
        took_ms: ((start - began) + (end - reports)).as_secs_f64() * 1e3,
    };

    // Agents that miss rumors go on with their repair until they report.
    let have_all_arrived = hosts.iter().all(|host| host.delivered >= Some(published.published));
    let elapsed = if have_all_arrived { published_in } else { (end - start).min(published_in + load.patience) };
    let dropped_out = counting - hosts.len();
    hosts.insert(0, Host::of_publisher(&inquiry.info.name, &own));
    let load = Load { nodes: hosts.len(), ..*load };
    let measured = Measured {
        agents: Some(hosts.iter().map(|host| host.name.clone()).collect()),
        elapsed: elapsed.max(Duration::from_micros(total.figures.span_us)).max(load.duration),
        published,
        total,
        by_node: hosts.iter().skip(usize::from(is_listed)).map(|host| host.delivered.unwrap_or_default()).collect(),
        allocations: inquiry.allocations()?.zip(allocated_before).map(|(after, before)| after.saturating_sub(before)),
        hosts: Some(Hosts { hosts, silent: inquiry.silent, overhead }),
        dropped_out,
    };
    Ok(Outcome::new(&load, measured))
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
