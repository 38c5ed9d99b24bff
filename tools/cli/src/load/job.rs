//! One task of a batch job that makes a cluster only for a load test. All tasks run the same command, each with an agent
//! of its own. The agent whose name comes first is the publisher.
//!
//! The publisher leaves the cluster only after a complete report, and otherwise just stops. So its state tells the other
//! tasks how the test has ended.

use std::time::{Duration, Instant};

use bruit::wire::State;
use bruit_agent::command::{OwnAgent, run_for};
use bruit_agent::protocol::view::{Members, Tags};
use bruit_agent::protocol::{Client, Control, NOT_STARTED, Request};
use bruit_agent::terminal::failure::{Code, Failure};

use super::{Load, Show, Target};
use crate::time::Time;

/// How often to look at the members. Each look takes processor time from the load.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long the publisher must count as dead. Under a high load, it may be declared dead although it runs.
const DEAD_FOR: Duration = Duration::from_secs(10);
/// How long the agent may take to answer. It shares an overloaded host with the load.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The tag of an agent that is ready for the test.
const READY_TAG: &str = "ready-for-load";
/// The most warnings of the agent that a failure shows.
const WARNINGS_MAX: usize = 5;

/// The size of a job, and the time that its agents have to find each other.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    pub agents: usize,
    pub timeout: Time,
}

/// Runs one task. Only that of the publisher prints the report.
///
/// # Errors
/// If the agent cannot start or is ended, if the cluster or the report has another number of agents, or if the publisher fails.
pub fn play(job: Job, load: Load, show: Show) -> Result<(), Failure> {
    run_for(move |agent| take_part(agent, job, &load, &show))
}

fn take_part(agent: &OwnAgent, job: Job, load: &Load, show: &Show) -> Result<(), Failure> {
    let control = Control::at(Some(agent.control.clone()));
    let mut client = Client::connect(&control)?;
    client.patience(Some(ANSWER_WITHIN))?;
    let members = gather(agent, &mut client, job)?;
    let mut names: Vec<&String> = members.members.iter().map(|member| &member.name).collect();
    names.sort_unstable();
    match names.first() {
        Some(&publisher) if *publisher != members.own => follow(&mut client, publisher),
        _ => check_reports(&names, super::play(load, &Target::Cluster(control), show)?.agents.unwrap_or_default()),
    }
}

/// Waits until all members are ready. Those that are down count too, since a short test may be over already.
///
/// A member is listed a moment before it answers questions. So each task gives its agent a tag when that knows all others.
fn gather(agent: &OwnAgent, client: &mut Client, job: Job) -> Result<Members, Failure> {
    let (began, mut is_tagged) = (Instant::now(), false);
    loop {
        let (known, ready) = match client.ask::<Members>(&Request::Members {}) {
            Ok(members) if members.members.len() > job.agents => return Err(too_many(members.members.len(), job)),
            Ok(members) if count_ready(&members) == job.agents => return Ok(members),
            Ok(members) => (members.members.len(), count_ready(&members)),
            Err(no) if no.cause.starts_with(NOT_STARTED) => (1, 0),
            Err(no) => return Err(no),
        };
        if known == job.agents && !is_tagged {
            let set = [(READY_TAG.to_owned(), "yes".to_owned())].into();
            client.ask::<Tags>(&Request::Tags { set, unset: Vec::new() })?;
            is_tagged = true;
        }
        if began.elapsed() >= *job.timeout {
            return Err(too_few(agent, (known, ready), job));
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

fn count_ready(members: &Members) -> usize {
    members.members.iter().filter(|member| member.tags.contains_key(READY_TAG)).count()
}

/// Returns the failure for agents that have not found each other in time.
fn too_few(agent: &OwnAgent, (known, ready): (usize, usize), job: Job) -> Failure {
    let mut cause = format!("this agent knows {known} of {} agents after {}", job.agents, job.timeout);
    if known == job.agents {
        cause += &format!(", but only {ready} of them know all others");
    }
    for warning in agent.warnings().iter().take(WARNINGS_MAX) {
        cause += &format!("\n  it has warned: {warning}");
    }
    Failure::new(Code::NotMet, cause)
        .advise("check that all tasks run with the same BRUIT_JOIN, and that UDP passes between their hosts")
}

/// Returns the failure for a cluster with more members than tasks. They might not choose the same publisher.
fn too_many(known: usize, job: Job) -> Failure {
    Failure::new(Code::NotMet, format_args!("the cluster has {known} members, but --agents is {}", job.agents))
        .advise("set --agents to the number of tasks, and give each job a BRUIT_CLUSTER of its own")
}

/// Checks that each of the members has reported.
fn check_reports(members: &[&String], mut reported: Vec<String>) -> Result<(), Failure> {
    reported.sort_unstable();
    let mut missing = members.iter().filter(|name| reported.binary_search(name).is_err());
    let Some(first) = missing.next() else { return Ok(()) };
    let cause = format!("the report lacks {} of {} agents, among them `{first}`", 1 + missing.count(), members.len());
    Err(Failure::new(Code::NotMet, cause)
        .advise("see the output of their tasks; if they were overloaded, lower --rate"))
}

/// Waits until the publisher has left the cluster.
fn follow(client: &mut Client, publisher: &str) -> Result<(), Failure> {
    let mut last_up = Instant::now();
    while last_up.elapsed() < DEAD_FOR {
        std::thread::sleep(LOOK_EVERY);
        let Members { members, .. } = client.ask(&Request::Members {})?;
        match members.iter().find(|member| member.name == publisher) {
            Some(member) if member.state == State::Left.name() => return Ok(()),
            Some(member) if member.state != State::Dead.name() => last_up = Instant::now(),
            Some(_) | None => {}
        }
    }
    Err(Failure::new(Code::Unreachable, format_args!("the publisher `{publisher}` has gone without a complete report"))
        .advise("the output of its task has the cause"))
}
