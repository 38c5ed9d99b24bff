//! `bruit load`: measures how many rumors a cluster can handle, either among nodes in this process or among running
//! agents.

use std::path::PathBuf;
use std::time::Duration;

use bruit::Limits;
use bruit::net::Loops;
use bruit_agent::config::RumorClass;
use bruit_agent::protocol::Control;
use bruit_agent::protocol::load::STAMP;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::plot;

use crate::load::find_max::{self, Bounds};
use crate::load::job::{self, Job};
use crate::load::{self, Load, Show, Target};
use crate::time::Time;

/// The highest number of nodes in this process. Each takes up to three threads: for its event loop, its reader and its
/// publisher.
const NODES_MAX: i64 = 64;
/// The highest rate, in rumors a second.
const RATE_MAX: i64 = 10_000_000;
/// The highest value of `--spin`, the time for which an event loop looks for datagrams before it sleeps. The setting
/// `net.spin` of an agent has the same limit.
const SPIN_MAX: Duration = Duration::from_secs(3_600);
/// The default duration of a load test without `--find-max`.
const DURATION: Duration = Duration::from_secs(10);
/// The default duration at each rate with `--find-max`.
const STEP_DURATION: Duration = Duration::from_secs(2);
/// How long to wait for the last rumors to arrive after all have been published.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long `--find-max` waits for the last rumors at each rate. The time is short, because a rate at which rumors take
/// longer is too high in any case.
const STEP_PATIENCE: Duration = Duration::from_secs(3);
/// The arguments that do not go with `--agents`. The parser does not demand a required argument that would be in conflict.
const NOT_IN_A_JOB: [&str; 7] = ["unsealed", "control", "nodes", "find_max", "spin", "loops", "encrypt"];
/// The default of `--every`.
const EVERY: Duration = Duration::from_secs(1);
/// The shortest value of `--every`. Publishers tell their progress ten times a second.
const EVERY_MIN: Duration = Duration::from_millis(200);

/// Publish rumors at a given rate, and measure their age when they are read
///
/// By default, the nodes run in this process, and each reads the rumors of all others. With --control, running agents
/// of this host are measured, and with --cluster all agents of a cluster. The rate is a schedule: if a rumor is
/// published late, the delay counts as part of its age. Figures that cannot be known are shown as a dash, and are
/// null in JSON.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The number of nodes, 2 to 64
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(2..=NODES_MAX))]
    nodes: u16,
    /// The number of nodes that publish. With --cluster, they are its agent and the first others by name
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    publishers: u16,
    /// The control socket of a running agent, to be measured instead of nodes in this process; may be repeated. The
    /// first agent publishes, and the others count. An agent does not receive its own rumors, so a single agent only
    /// shows what it accepts and sends
    #[arg(long, value_name = "PATH", conflicts_with = "nodes")]
    control: Vec<PathBuf>,
    /// Measure all agents of the cluster to which one agent belongs, on any number of hosts. That agent publishes, and
    /// all others count what arrives and report at the end. Without --control, it is the one that BRUIT_CONTROL names,
    /// or else the only agent of this user
    #[arg(long, conflicts_with = "nodes")]
    cluster: bool,
    /// With --cluster, the time between two lines about the progress. Each line asks all agents [default: 1s; with
    /// --agents, no lines]
    #[arg(long, value_name = "TIME", requires = "cluster", conflicts_with = "find_max")]
    every: Option<Time>,
    /// With --cluster, as one of this many tasks of a batch job: run an agent with the settings in BRUIT_JOIN, BRUIT_NAME
    /// and so on, and wait for the others. The task whose agent has the first name publishes and prints the report. Then
    /// all end, with exit code 0 only if every agent has reported
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..), requires = "cluster")]
    #[arg(conflicts_with_all = NOT_IN_A_JOB)]
    agents: Option<u32>,
    /// How long to wait for the agents of --agents
    #[arg(long, value_name = "TIME", default_value = "2m", requires = "agents", conflicts_with_all = NOT_IN_A_JOB)]
    timeout: Time,
    /// Rumors per second, of all publishers together
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=RATE_MAX))]
    rate: u32,
    /// Publish without a schedule: the next rumors follow as soon as most of the earlier ones have been read or, with
    /// --cluster, as soon as the agent takes them. This finds the highest number of deliveries, per second and per core
    #[arg(long, conflicts_with_all = ["rate", "find_max"])]
    flat_out: bool,
    /// The length of each payload in bytes, at least 8
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(STAMP as i64..))]
    size: u32,
    /// How long to publish [default: 10s, or 2s at each rate with --find-max]
    #[arg(long, value_name = "TIME")]
    duration: Option<Time>,
    /// The class of the rumors
    #[arg(long, value_enum, default_value_t = RumorClass::Urgent)]
    class: RumorClass,
    /// How long the event loop of each node keeps looking for datagrams after the last one, before it sleeps. This
    /// lowers ages if each node has a core for itself
    #[arg(long, value_name = "TIME", default_value = "0s", conflicts_with_all = ["control", "cluster"])]
    spin: Time,
    /// How many event loops work for each node: 1 to 32, or `auto` for one for each core
    #[arg(long, value_name = "N", default_value = "1", conflicts_with_all = ["control", "cluster"])]
    loops: Loops,
    /// Encrypt the datagrams of the nodes in this process, with a new key. This is the default
    #[arg(long, conflicts_with_all = ["control", "cluster"])]
    encrypt: bool,
    /// Run the nodes in this process without a key
    #[arg(long, conflicts_with_all = ["encrypt", "control", "cluster"])]
    unsealed: bool,
    /// Find the highest rate that holds, which means that loss and p99 age stay within --max-loss and --max-p99. Starts
    /// at --rate and doubles it until a rate fails twice in a row, then narrows down the range. Finally, doubles the
    /// highest rate that held until hardly more rumors arrive. Exit code 4 if no rate holds
    #[arg(long)]
    find_max: bool,
    /// The highest share of missing deliveries at which a rate holds, from 0 to below 1
    #[arg(long, value_name = "SHARE", default_value = "0.001", value_parser = share, requires = "find_max")]
    max_loss: f64,
    /// The highest age at p99 at which a rate holds
    #[arg(long, value_name = "TIME", default_value = "10ms", requires = "find_max")]
    max_p99: Time,
    /// Draw the ages by percentile into this SVG file; with --find-max, the ages and arrivals by rate
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Runs the load test.
pub fn run(args: &Args) -> Result<(), Failure> {
    let load = args.load()?;
    // Check now whether the plot can be written, and not only after a long load test.
    plot::writable(args.svg.as_deref())?;
    let show = Show { json: args.json, svg: args.svg.clone() };
    if let Some(agents) = args.agents {
        return job::play(Job { agents: agents as usize, timeout: args.timeout }, load, show);
    }
    if args.find_max {
        let bounds = Bounds { max_loss: args.max_loss, max_p99: *args.max_p99, most: RATE_MAX as u32 };
        return find_max::play(&load, &args.target(), &bounds, &show);
    }
    load::play(&load, &args.target(), &show).map(drop)
}

impl Args {
    fn load(&self) -> Result<Load, Failure> {
        let has_intervals = self.cluster && !self.find_max && self.agents.is_none();
        let load = Load {
            nodes: usize::from(self.nodes),
            publishers: usize::from(self.publishers),
            rate: self.rate,
            flat_out: self.flat_out,
            size: self.size,
            duration: self.duration.map_or(if self.find_max { STEP_DURATION } else { DURATION }, Into::into),
            class: self.class,
            patience: if self.find_max { STEP_PATIENCE } else { PATIENCE },
            spin: *self.spin,
            loops: self.loops,
            encrypt: !self.unsealed,
            every: self.every.map(|every| EVERY_MIN.max(*every)).or(has_intervals.then_some(EVERY)),
            prints_intervals: !self.json,
        };
        self.check(&load).map(|()| load)
    }

    fn check(&self, load: &Load) -> Result<(), Failure> {
        let usage = |cause: String, advice: &str| Err(Failure::new(Code::Usage, cause).advise(advice));
        if self.cluster && self.control.len() > 1 {
            return usage(
                format!("--cluster takes one --control, not {}", self.control.len()),
                "name only the agent that shall publish; it finds the others by itself",
            );
        }
        if self.find_max && !self.cluster && self.control.len() == 1 {
            return usage(
                "--find-max needs an agent that receives the rumors".to_owned(),
                "give a second --control, or add --cluster",
            );
        }
        if !self.cluster && !self.control.is_empty() && (self.publishers > 1 || self.flat_out) {
            return usage("of listed agents, only the first publishes, and at a rate".to_owned(), "add --cluster");
        }
        if self.cluster && u32::from(self.publishers) > self.rate {
            return usage("each publisher needs at least one rumor a second".to_owned(), "raise --rate");
        }
        if !self.cluster && self.publishers > self.nodes {
            return usage(
                format!("there cannot be {} publishers among {} nodes", self.publishers, self.nodes),
                "raise --nodes",
            );
        }
        if load.spin > SPIN_MAX {
            return usage(format!("{} is too long to spin", self.spin), "--spin can be at most 1h");
        }
        // An agent checks the length against its own limit, but none takes more than a datagram holds.
        let max = if self.control.is_empty() && !self.cluster { Limits::default().rumor_payload } else { 1 << 16 };
        if self.size > max {
            return usage(
                format!("a payload of {} bytes is too long", self.size),
                &format!("--size can be at most {max}"),
            );
        }
        if load.duration.as_secs_f64() * f64::from(load.rate) < 1.0 {
            return usage("no rumor would be published".to_owned(), "raise --rate or --duration");
        }
        Ok(())
    }

    fn target(&self) -> Target {
        if self.cluster {
            Target::Cluster(Control::at(self.control.first().cloned()))
        } else if self.control.is_empty() {
            Target::Here
        } else {
            Target::Listed(self.control.clone())
        }
    }
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().map_err(|_| "a share is a number such as 0.05".to_owned())?;
    if (0.0..1.0).contains(&share) { Ok(share) } else { Err("a share is at least 0 and below 1".to_owned()) }
}
