//! Measures how many rumors running agents can handle. The first agent publishes and the others listen, all through
//! their control sockets. Datagrams and bytes are counted by comparing the agents' `stat` documents from before and
//! after the load test.
//!
//! The age of a rumor is measured by the clock of this process. It is the time from the scheduled publication until
//! this process has read the rumor, so it includes the way through the control sockets of both agents. An agent does
//! not receive its own rumors. So if there is only one agent, the report shows what it accepts and sends, but not what
//! arrives.

mod listener;
mod publisher;

use std::path::PathBuf;
use std::time::Instant;

use bruit_agent::protocol::load::{Figures, Published};
use bruit_agent::protocol::measuring::counters;
use bruit_agent::protocol::view::{Info, Members, Stat};
use bruit_agent::protocol::{Client, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::progress::Line;

use super::reader::{Arrivals, Heard};
use super::report::{Measured, Outcome};
use super::{Load, Progress, Show};
use listener::Listener;
use publisher::Publisher;

/// An agent: its control socket and its answer to `info`.
struct Agent {
    path: PathBuf,
    info: Info,
}

/// The counters of all agents at one moment.
struct Look {
    counted: Figures,
    /// How many allocations the event loops of the agents have made, or `None` if one of the agents does not count
    /// them.
    allocations: Option<u64>,
}

/// Runs the load test among the agents with these control sockets, and reports the results.
pub fn play(load: &Load, paths: &[PathBuf], show: &Show) -> Result<(), Failure> {
    let agents = connect(paths)?;
    let publisher = Publisher::new(load, &agents[0])?;
    let listeners: Vec<Listener> =
        agents[1..].iter().map(|agent| Listener::start(agent, &agents[0].info)).collect::<Result<_, _>>()?;
    let before = look(&agents)?;
    let (start, progress) = (Instant::now(), Progress::default());
    let (published, heard) = measure(load, publisher, listeners, start, &progress)?;
    let elapsed = start.elapsed();
    let after = look(&agents)?;
    let measured = Measured {
        agents: Some(agents.iter().map(|agent| agent.info.name.clone()).collect()),
        elapsed,
        cpu: None,
        counted: counters::since(after.counted, before.counted),
        published,
        heard: (agents.len() > 1).then(|| Arrivals::new(heard)),
        hosts: None,
        allocations: after.allocations.zip(before.allocations).map(|(after, before)| after.saturating_sub(before)),
    };
    show.show(&Outcome::new(load, measured))
}

/// Connects to all agents and checks that they are different members of one cluster.
fn connect(paths: &[PathBuf]) -> Result<Vec<Agent>, Failure> {
    let mut agents: Vec<Agent> = Vec::new();
    for path in paths {
        let mut client = Client::open(path.clone())?;
        let info: Info = client.ask(&Request::Info {})?;
        if info.phase != "joined" {
            let cause = format!("`{}` has not joined the cluster yet: it is {}", info.name, info.phase);
            return Err(Failure::new(Code::Failed, cause).advise("use `bruit wait --members N` to wait for it"));
        }
        if let Some(twin) = agents.iter().find(|agent| agent.info.boot_id == info.boot_id) {
            let (path, twin) = (path.display(), twin.path.display());
            return Err(Failure::new(
                Code::Usage,
                format_args!("{path} and {twin} belong to the same agent, `{}`", info.name),
            )
            .advise("give each agent only once"));
        }
        agents.push(Agent { path: path.clone(), info });
    }
    let known: Members = Client::open(agents[0].path.clone())?.ask(&Request::Members {})?;
    let is_up = |agent: &&Agent| {
        known.members.iter().any(|m| m.boot_id == agent.info.boot_id && matches!(&m.state[..], "alive" | "suspect"))
    };
    match agents.iter().find(|agent| !is_up(agent)) {
        None => Ok(agents),
        Some(stranger) => {
            let (own, other) = (&agents[0].info.name, &stranger.info.name);
            Err(Failure::new(Code::Failed, format_args!("`{own}` does not see `{other}` among its living members"))
                .advise("give agents of one cluster; `bruit members` lists them"))
        }
    }
}

/// Reads the counters of all agents. Opens new connections each time, because an agent closes a connection that is idle
/// for too long, and a load test may take longer than that.
fn look(agents: &[Agent]) -> Result<Look, Failure> {
    let mut look = Look { counted: Figures::default(), allocations: Some(0) };
    for agent in agents {
        let mut client = Client::open(agent.path.clone())?;
        let stat: Stat = client.ask(&Request::Stat {})?;
        look.counted = counters::sum(look.counted, counters::of_agent(&stat));
        let info: Info = client.ask(&Request::Info {})?;
        look.allocations = look.allocations.zip(info.allocations_after_start).map(|(sum, one)| sum + one);
    }
    Ok(look)
}

/// Publishes and listens until all rumors have arrived, the time limit for the last ones has passed, or an agent fails.
fn measure(
    load: &Load,
    publisher: Publisher,
    listeners: Vec<Listener>,
    start: Instant,
    progress: &Progress,
) -> Result<(Published, Vec<Heard>), Failure> {
    std::thread::scope(|scope| {
        let listeners: Vec<_> = listeners
            .into_iter()
            .map(|one| scope.spawn(move || ends_all(progress, one.listen(start, progress))))
            .collect();
        let publisher = scope.spawn(move || ends_all(progress, publisher.publish(load, start, progress)));
        let line = Line::new("load");
        let published = progress.follow(publisher, &line, load, start);
        progress.finish(load, published.as_ref().map_or(0, |(published, _)| published.published));
        let arrived: Result<Vec<_>, Failure> =
            listeners.into_iter().map(|one| one.join().expect("a listener does not panic")).collect();
        let (published, meant) = published?;
        Ok((published, arrived?.into_iter().map(|one| one.heard(&meant)).collect()))
    })
}

/// Makes all threads of the load test end if `result` is an error. Returns `result` unchanged.
fn ends_all<T>(progress: &Progress, result: Result<T, Failure>) -> Result<T, Failure> {
    result.inspect_err(|_| progress.end())
}
