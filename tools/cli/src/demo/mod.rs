//! Runs the demo. It has eight steps, each with a condition that must become true within a time limit. After them, the
//! demo measures the traffic of the cluster while nothing happens.

mod cluster;
mod report;
mod rumor;
mod state;

use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::wire::State;
use bruit::{Event, Name};
use bruit_agent::allocations;
use bruit_agent::nodes::{LOOPBACK, Nodes};
use bruit_agent::protocol::view::Distribution;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, BOLD, DIM, GOOD, Paint, micros};

use cluster::{member, not_started, others};
use report::{Report, Snapshot, Step};
use rumor::Heard;

/// The fewest nodes with which all steps work: one that crashes, one that leaves, and one that observes them.
pub const NODES_MIN: usize = 3;
/// The most nodes. Each costs a thread, and two cores must be enough for all of them.
pub const NODES_MAX: usize = 64;

/// The time limit of each step of the demo. Most take less than a second, but the machine may be busy with other work.
const STEP_MAX: Duration = Duration::from_secs(30);
/// After the last node has joined, the demo waits this long before it publishes a rumor. A node that has just joined
/// assumes that arriving rumors were published before it joined, and does not deliver them.
const SETTLED_AFTER: Duration = Duration::from_secs(1);
/// How long to wait after the last step for its traffic to end. Then the traffic of the quiet cluster is measured.
const CALM: Duration = Duration::from_millis(1_500);
/// How long the traffic of the quiet cluster is measured.
const QUIET: Duration = Duration::from_secs(4);

/// If a step has more than nine nodes to list, the demo lists only this many: the first ones and the last.
const SHOWN: usize = 8;

/// Runs all steps of the demo and prints the report.
pub fn play(nodes: usize, json: bool) -> Result<(), Failure> {
    let mut demo = Demo {
        teller: Teller { start: Instant::now(), silent: json, paint: Paint::stdout() },
        nodes: cluster::empty()?,
        steps: Vec::new(),
        rumor_age: None,
        gone: Snapshot::default(),
    };
    demo.teller.title(&format!("{nodes} nodes on loopback, profile local, each with its own loop and socket"))?;
    demo.join(nodes)?;
    demo.rumor(0)?;
    demo.shared_key(1)?;
    demo.crash_and_restart(nodes / 2)?;
    demo.leave(nodes - 1)?;
    demo.conflict(1)?;
    let report = demo.measure()?;
    if json {
        output::print_json(&report)?;
    } else {
        output::print(&report.text(demo.teller.paint))?;
    }
    let failed: Vec<&str> = report.steps.iter().filter(|step| !step.ok).map(|step| step.name).collect();
    if failed.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(Code::Failed, format_args!("failed steps: {}", failed.join(", "))))
    }
}

struct Demo {
    teller: Teller,
    nodes: Nodes,
    steps: Vec<Step>,
    /// How long the demo's rumor took to reach the other nodes.
    rumor_age: Option<Distribution>,
    /// The counters of the nodes that have ended.
    gone: Snapshot,
}

impl Demo {
    fn join(&mut self, nodes: usize) -> Result<(), Failure> {
        self.teller.happens("starting: the first founds a cluster, the others join through it")?;
        let start = Instant::now();
        for i in 1..=nodes {
            let name = Name::new(&format!("n{i}")).expect("our names are short");
            self.nodes.start(name, LOOPBACK).map_err(not_started(name))?;
        }
        let all: Vec<Handle> = self.nodes.iter().cloned().collect();
        let sees_all = |node: &Handle| cluster::up(node) == nodes;
        self.step("all_joined", start, &all, sees_all, &format!("sees all {nodes}"))
    }

    fn rumor(&mut self, teller: usize) -> Result<(), Failure> {
        std::thread::sleep(SETTLED_AFTER);
        let origin = self.nodes[teller].clone();
        let name = origin.name();
        self.teller.happens(&format!("{name} publishes a rumor, which every member forwards at first receipt"))?;
        let start = Instant::now();
        let others = others(&self.nodes, &origin);
        // If the node refuses the rumor, no other node has received it, so the step fails.
        let heard = rumor::spread(&origin, &others, STEP_MAX)
            .unwrap_or_else(|_| others.iter().map(|node| (node, None)).collect());
        let mut missing = Vec::new();
        for (i, (node, heard_there)) in heard.iter().enumerate() {
            let Some(Heard { after, hops }) = *heard_there else {
                missing.push(node.name().to_string());
                continue;
            };
            let way = match hops {
                0 | 1 => format!("from {name} itself"),
                2 => "through another node".to_owned(),
                hops => format!("through {} other nodes", hops - 1),
            };
            let what = format!("{:<4} at {} receives it {way}", node.name(), node.addr());
            self.teller.one_of(i + 1, heard.len(), after, &what)?;
        }
        self.rumor_age = rumor::distribution(&heard);
        let slowest = heard.iter().filter_map(|(_, heard)| *heard).map(|heard| heard.after).max();
        self.conclude("rumor_heard", slowest.unwrap_or(start.elapsed()), &missing)
    }

    fn shared_key(&mut self, writer: usize) -> Result<(), Failure> {
        let node = self.nodes[writer].clone();
        self.teller
            .happens(&format!("{} writes a shared key, and every node writes its load as an attribute", node.name()))?;
        let start = Instant::now();
        // If the node refuses the write, no other node receives it, so the step fails.
        let written = state::write_shared(&node);
        let all: Vec<Handle> = self.nodes.iter().cloned().collect();
        for (node, load) in all.iter().zip(1..) {
            state::write_load(node, load).unwrap_or_default();
        }
        let owners: Vec<_> = all.iter().map(Handle::id).collect();
        let holds = |node: &Handle| written.is_ok() && state::holds_all(node, &owners);
        self.step("shared_key", start, &all, holds, "holds the key and the load of all nodes")
    }

    fn crash_and_restart(&mut self, victim: usize) -> Result<(), Failure> {
        let node = self.nodes[victim].clone();
        let (name, addr, old) = (node.name(), node.addr(), node.boot());
        self.gone.add(&node);
        self.teller.happens(&format!("{name} at {addr} crashes"))?;
        let start = Instant::now();
        self.nodes.end(victim);
        let others = others(&self.nodes, &node);
        let dead = |node: &Handle| member(node, name).is_none_or(|m| m.state == State::Dead);
        self.step("crash_detected", start, &others, dead, "has declared it dead")?;
        let gone = |node: &Handle| matches!(node.value(name.id(), state::ATTRIBUTE), Ok(None));
        self.step("attribute_gone", start, &others, gone, "has removed its load")?;

        // The port can be used again as soon as the loop of the crashed node has closed its socket.
        let free = node.wait_stopped(Duration::from_secs(1));
        self.teller.happens(&format!(
            "{name} is started again{}",
            if free { " on the same port" } else { " on another port" }
        ))?;
        let start = Instant::now();
        self.nodes.restart(victim, if free { addr } else { LOOPBACK }).map_err(not_started(name))?;
        let all: Vec<Handle> = self.nodes.iter().cloned().collect();
        let back = |node: &Handle| {
            cluster::up(node) == all.len()
                && member(node, name).is_some_and(|m| m.state == State::Alive && m.boot != old)
        };
        self.step("restarted", start, &all, back, "sees it alive again, in a new generation")
    }

    fn leave(&mut self, leaver: usize) -> Result<(), Failure> {
        let node = self.nodes[leaver].clone();
        let name = node.name();
        self.teller.happens(&format!("{name} leaves the cluster"))?;
        let start = Instant::now();
        // If the node refuses to leave, `left` never returns true, so the step fails.
        let asked = node.leave();
        let others = others(&self.nodes, &node);
        let left = |node: &Handle| asked.is_ok() && member(node, name).is_none_or(|m| m.state == State::Left);
        self.step("left", start, &others, left, "knows that it has left")?;
        self.gone.add(&node);
        self.nodes.end(leaver);
        Ok(())
    }

    fn conflict(&mut self, older: usize) -> Result<(), Failure> {
        let first = self.nodes[older].clone();
        let name = first.name();
        self.teller.happens(&format!("a second node starts with the name {name}"))?;
        let start = Instant::now();
        let number = self.nodes.start(name, LOOPBACK).map_err(not_started(name))?;
        let second = self.nodes[number].clone();
        let reported = |node: &Handle| {
            std::iter::from_fn(|| node.next_event(Duration::ZERO))
                .any(|event| matches!(event, Event::NameConflict { .. }))
        };
        self.step("name_conflict", start, &[first, second.clone()], reported, "reports the conflict")?;
        self.gone.add(&second);
        self.nodes.end(number);
        Ok(())
    }

    /// Waits until the condition holds at all of `nodes`. Prints for each node how long that took.
    fn step(
        &mut self,
        name: &'static str,
        start: Instant,
        nodes: &[Handle],
        holds: impl Fn(&Handle) -> bool,
        what: &str,
    ) -> Result<(), Failure> {
        let teller = &self.teller;
        let mut done = 0;
        let told = |node: &Handle| {
            done += 1;
            let what = format!("{:<4} at {} {what}", node.name(), node.addr());
            teller.one_of(done, nodes.len(), start.elapsed(), &what)
        };
        let missing = cluster::until_all(nodes, start + STEP_MAX, holds, told)?;
        self.conclude(name, start.elapsed(), &missing)
    }

    /// Records and prints the result of a step.
    fn conclude(&mut self, name: &'static str, took: Duration, missing: &[String]) -> Result<(), Failure> {
        self.teller.verdict(name, took, missing)?;
        self.steps.push(Step { name, ok: missing.is_empty(), took_ms: took.as_secs_f64() * 1e3 });
        Ok(())
    }

    /// Measures the traffic of the cluster while nothing happens.
    fn measure(&mut self) -> Result<Report, Failure> {
        self.teller
            .happens(&format!("measuring the traffic of the quiet cluster for {} s", (CALM + QUIET).as_secs_f64()))?;
        std::thread::sleep(CALM);
        let (before, at) = (cluster::snapshot(&self.nodes), Instant::now());
        std::thread::sleep(QUIET);
        let (after, seconds) = (cluster::snapshot(&self.nodes), at.elapsed().as_secs_f64());
        let nodes = self.nodes.iter().count();
        let mut whole = std::mem::take(&mut self.gone);
        whole.merge(&after);
        Ok(Report::new(
            (std::mem::take(&mut self.steps), self.rumor_age.take()),
            &whole,
            (&before, &after, seconds, nodes),
            allocations::counted(),
        ))
    }
}

/// Prints the events of the demo as they happen.
struct Teller {
    start: Instant,
    silent: bool,
    paint: Paint,
}

impl Teller {
    fn print(&self, text: &str) -> Result<(), Failure> {
        if self.silent { Ok(()) } else { output::print(text) }
    }

    fn title(&self, text: &str) -> Result<(), Failure> {
        self.print(&format!("{}\n", self.paint.paint(BOLD, text)))
    }

    fn happens(&self, text: &str) -> Result<(), Failure> {
        let now = format!("{:7.3} s", self.start.elapsed().as_secs_f64());
        self.print(&format!("\n{}  {text}\n", self.paint.paint(DIM, &now)))
    }

    fn detail(&self, after: Duration, text: &str) -> Result<(), Failure> {
        let after = format!("{:>9}", micros(u64::try_from(after.as_micros()).unwrap_or(u64::MAX)));
        self.print(&format!("  {}  {text}\n", self.paint.paint(DIM, &after)))
    }

    /// Prints the `i`th of `n` similar lines. If there are many, only the first ones and the last are printed.
    fn one_of(&self, i: usize, n: usize, after: Duration, text: &str) -> Result<(), Failure> {
        match i {
            SHOWN if n > SHOWN + 1 => self.detail(after, "and so on"),
            i if i > SHOWN && i < n => Ok(()),
            _ => self.detail(after, text),
        }
    }

    fn verdict(&self, name: &str, took: Duration, missing: &[String]) -> Result<(), Failure> {
        let name = name.replace('_', " ");
        let took = micros(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        self.print(&if missing.is_empty() {
            format!("  {}  {name} after {took}\n", self.paint.paint(GOOD, "       ok"))
        } else {
            format!(
                "  {}  {name}: missing at {} after {took}\n",
                self.paint.paint(BAD, "   FAILED"),
                missing.join(", ")
            )
        })
    }
}
