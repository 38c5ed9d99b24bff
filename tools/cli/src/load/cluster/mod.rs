//! Measures how many rumors a running cluster can handle, on all its hosts. One agent publishes at a given rate. All
//! others count what arrives and how old it is, and report at the end. This command merges their reports.
//!
//! The age of a rumor is the sum of two times. The publisher measures how late it published the rumor, and the
//! receiving node estimates how long the rumor then travelled. So clocks of different hosts are never compared.

mod hosts;
mod inquiry;
mod member;

use std::time::{Duration, Instant};

use bruit::Sketch;
use bruit_agent::protocol::load::{Figures, Published, Publishing};
use bruit_agent::protocol::measuring::counters;
use bruit_agent::protocol::view::Stat;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::progress::Line;

use super::ages::Ages;
use super::reader::Arrivals;
use super::report::{Measured, Outcome};
use super::{Load, Show};
use inquiry::Inquiry;
use member::{Answer, Replies, Silent};

pub use hosts::{Hosts, Overhead};

/// Runs the load test in the cluster of the agent that `control` names, and reports the results. Returns the names of
/// the agents that have published or reported.
///
/// # Errors
/// If the agent is the only member, if another load test is running, or if no agent takes part.
pub fn play(load: &Load, control: &Control, show: &Show) -> Result<Vec<String>, Failure> {
    let publishing = Publishing {
        run: number(),
        rumors: load.schedule().rumors,
        rate: load.rate,
        size: u32::try_from(load.size).unwrap_or(u32::MAX),
        class: load.class,
    };
    let mut inquiry = Inquiry::begin(control, publishing, load.patience)?;
    let others = inquiry.others()?;
    if others.is_empty() {
        let cause =
            format!("`{}` sees no other member that is alive, so nobody would receive the rumors", inquiry.info.name);
        return Err(Failure::new(Code::Failed, cause)
            .advise("start more agents that join it, or measure nodes in this process with `bruit load` alone"));
    }
    let (idle, began) = (inquiry.stat()?, Instant::now());
    let (ready, mut silent) = inquiry.prepare(others)?;
    if ready.is_empty() {
        return Err(nobody(&silent));
    }
    let (before, start) = (inquiry.stat()?, Instant::now());
    let told = publish(&mut inquiry, control, publishing)?;
    let published_in = start.elapsed();
    let (settled, reports) = (inquiry.settle()?, Instant::now());
    let Replies { answers, silent: late } = inquiry.report(ready, &told)?;
    let (after, end) = (inquiry.stat()?, Instant::now());
    silent.extend(late);
    if answers.is_empty() {
        return Err(nobody(&silent));
    }
    let overhead = Overhead {
        bytes: traffic(between(&idle, &before)) + traffic(between(&settled, &after)),
        took_ms: ((start - began) + (end - reports)).as_secs_f64() * 1e3,
    };
    let own = between(&before, &settled);
    let names = [inquiry.info.name.clone()].into_iter().chain(answers.iter().map(|(host, ..)| host.name.clone()));
    let names: Vec<String> = names.collect();
    let counted = answers.iter().filter_map(|(_, reply, _)| reply.figures).fold(own, counters::sum);
    let heard = arrivals(&answers);
    // Agents that miss rumors go on with their repair until they report.
    let have_all_arrived = heard.by_node[1..].iter().all(|delivered| *delivered >= told.published);
    let elapsed = if have_all_arrived { published_in } else { (end - start).min(published_in + load.patience) };
    let measured = Measured {
        agents: Some(names.clone()),
        elapsed: elapsed.max(heard.last).max(load.duration),
        cpu: Some(Duration::from_micros(counted.cpu_us)),
        counted,
        heard: Some(heard),
        allocations: None,
        hosts: Some(Hosts::new(&inquiry.info.name, &own, &told, &answers, silent, overhead)),
        published: told,
    };
    drop(inquiry);
    show.show(&Outcome::new(&Load { nodes: answers.len() + 1, ..*load }, measured))?;
    Ok(names)
}

/// Returns a random number that identifies this load test.
fn number() -> u32 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(std::process::id()) as u32
}

fn nobody(silent: &[Silent]) -> Failure {
    let first = silent.first().map_or_else(String::new, |one| format!("; `{}`: {}", one.name, one.why));
    Failure::new(Code::NotMet, format_args!("none of {} agents has reported{first}", silent.len()))
        .advise("`bruit views` shows which agents answer at all")
}

/// Makes the agent that `control` names publish all rumors. Shows the progress.
fn publish(inquiry: &mut Inquiry<'_>, control: &Control, publishing: Publishing) -> Result<Published, Failure> {
    let mut client = Client::connect(control)?;
    client.sender()?.send(bruit_agent::protocol::line(&Request::Load(publishing)).as_bytes())?;
    let line = Line::new("load");
    inquiry::published(&mut client, |told| {
        let number = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
        line.tell(number(told.offered()), number(publishing.rumors));
        inquiry.renew()
    })
}

/// Returns how much the counters of an agent have grown between two of its documents.
fn between(earlier: &Stat, later: &Stat) -> Figures {
    counters::since(counters::of_agent(later), counters::of_agent(earlier))
}

/// Returns the bytes that an agent has sent and received.
const fn traffic(figures: Figures) -> u64 {
    figures.sent + figures.received
}

/// Merges the reports of all agents about the rumors that have arrived.
fn arrivals(answers: &[Answer]) -> Arrivals {
    // The publisher comes first, and does not receive its own rumors.
    let (mut arrivals, mut sketch) = (Arrivals { by_node: vec![0], ..Arrivals::default() }, Sketch::new());
    for (_, reply, ages) in answers {
        let figures = reply.figures.unwrap_or_default();
        arrivals.by_node.push(figures.delivered);
        arrivals.lost += figures.lost;
        arrivals.unread += figures.unread;
        arrivals.last = arrivals.last.max(Duration::from_micros(figures.span_us));
        sketch.merge_encoded(ages);
    }
    Arrivals { ages: Ages::Sketched(Box::new(sketch)), ..arrivals }
}
