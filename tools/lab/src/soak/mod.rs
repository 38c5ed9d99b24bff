//! A long test of real agents, which get random requests and suffer random faults. It checks that all agents receive
//! all rumors exactly once, that no living member is declared dead, that fences are valid on only one side of a cut,
//! and that all agents are one cluster at the end.
//!
//! ```text
//! features, fleet, process              what the agents are, and their processes
//! requests, churn, faults/, cut         what happens to them
//! record, presence                      what has happened
//! ledger, deaths, fences, agreement     the checks
//! ```
//! An instance of an agent is one run of its process. This file runs the loop of the test, and feeds the checks.

mod agreement;
mod churn;
mod cut;
mod deaths;
mod faults;
pub mod features;
mod fences;
mod fleet;
mod launch;
pub mod ledger;
pub mod presence;
mod record;
mod requests;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bruit::internals::Rng;
use bruit::{Config, Limits};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use crate::interrupt;
use agreement::View;
use churn::Churn;
use deaths::Party;
use faults::Schedule;
use features::{Feature, Features};
use fences::{Fences, Promise};
use fleet::{FIRST, Fleet, SHORT_RUMOR_RETENTION};
use launch::Report;
use ledger::Verdict;

use crate::usage::Memory;
use record::Record;
use requests::{COUNTER, KEPT, Requests, boot};

/// The pause between two rounds of the test's loop. Each round does the publications, writes and faults that are due.
const STEP: Duration = Duration::from_millis(20);
/// The time from when all agents have joined until the first fault.
const FIRST_FAULT_AFTER: Duration = Duration::from_secs(1);
/// The test begins to crash and pause agents at most this long after its start, even if some agents have not joined by
/// then.
const JOINED_WITHIN: Duration = Duration::from_secs(5);
/// How much longer than planned the test runs if it could not yet publish all rumors, or begin each kind of fault.
const LATE_MAX: Duration = Duration::from_secs(300);
/// How long the agents may take to agree after the last fault.
const AGREE_WITHIN: Duration = Duration::from_secs(120);
/// The time between two requests for the fence of each agent, during a cut.
const FENCES_EVERY: Duration = Duration::from_millis(250);

/// The parameters of a soak test.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The path of the agent's program.
    pub binary: PathBuf,
    /// The number of agents. Only a rolling restart stops the first one.
    pub agents: usize,
    /// How long the test sends requests to the agents and causes faults. On a slow machine, it goes on for a few minutes
    /// until as many rumors are published as were planned for this time.
    pub time: Duration,
    /// How many rumors all agents together publish per second.
    pub rumors: u32,
    /// The average time between two faults, in seconds.
    pub fault_every: u32,
    /// The seed for all random choices.
    pub seed: u64,
    /// The features of the agents, and the faults besides crashes, pauses and departures.
    pub features: Features,
    /// Whether shared keys come and go, and short jobs run, in place of the random writes and faults.
    pub has_churn: bool,
    /// A file for the faults and the lines of the agents' logs, in the order of time.
    pub journal: Option<PathBuf>,
}

impl Plan {
    /// Returns the random numbers for one purpose. They depend on the seed, but not on what other purposes draw.
    fn rng(&self, purpose: &str) -> Rng {
        Rng::from_seed(purpose.bytes().fold(self.seed, |seed, byte| Rng::from_seed(seed ^ u64::from(byte)).next_u64()))
    }

    /// Returns for how long agents retain a rumor at least: until it is too old, or until they need its room.
    fn retention(&self) -> Duration {
        let is_short = self.features.has(Feature::Retentions);
        let by_age = if is_short { SHORT_RUMOR_RETENTION } else { Config::default().rumor_retention };
        let factor = if self.features.has(Feature::Traffic) { requests::FACTOR_MAX } else { 1.0 };
        let by_room = f64::from(Limits::default().rumors) / (f64::from(self.rumors.max(1)) * factor);
        by_age.min(Duration::from_secs_f64(by_room))
    }
}

/// The results of a soak test.
#[derive(Debug, Default)]
pub struct Outcome {
    /// How many rumors were delivered, and how many deliveries were missing or repeated.
    pub rumors: Verdict,
    /// How often the test did each kind of action, such as to publish a rumor or to crash an agent.
    pub acts: Vec<(&'static str, u64)>,
    /// A sentence for each living member that was declared dead.
    pub false_deaths: Vec<String>,
    /// How many valid fences were seen while the network had sides.
    pub fences_seen: u64,
    /// A sentence for each time that fences were valid on different sides.
    pub fence_overlaps: Vec<String>,
    /// How many shared keys that were written once the agents must hold at the end.
    pub kept_keys: usize,
    /// How long the agents took to agree after the last fault, or `None` if they did not.
    pub agreed_after: Option<Duration>,
    /// One sentence for each difference between the agents that was left at the end.
    pub differences: Vec<String>,
    /// The lowest and the highest value that the shared counter, to which all agents add, may have at the end. An
    /// addition can get lost if its agent crashes or is paused right afterwards. The lowest value does not include such
    /// additions.
    pub counter: (i64, i64),
    /// The value that each agent has for the shared counter at the end.
    pub counted: Vec<i64>,
    /// The memory of the first agent, measured about three hundred times at equal intervals.
    pub memory: Vec<Memory>,
    /// How often agents refused requests, by the kind of request and the message of the refusal.
    pub refusals: HashMap<String, u64>,
}

struct Soak<'a> {
    /// Its jobs must end before the fleet's folder is removed.
    churn: Option<Churn>,
    fleet: Fleet<'a>,
    record: Record,
    requests: Requests,
    schedules: Vec<Schedule>,
    fences: Fences,
    /// The instances that have reported one of `joined` and `subscribed`.
    half_ready: HashSet<usize>,
    reports: Receiver<Report>,
    outcome: Outcome,
}

/// Runs a soak test.
///
/// # Errors
/// On Ctrl-C, if the features cannot be had, or if an agent does not start or answer.
pub fn run(plan: &Plan, progress: &Line) -> Result<Outcome, Failure> {
    let (report, reports) = channel();
    let mut record = Record::new(plan)?;
    let mut soak = Soak {
        fleet: Fleet::start(plan, report, &mut record)?,
        churn: plan.has_churn.then(|| Churn::new(plan.rng("churn"), record.now())),
        requests: Requests::new(plan, record.now()),
        record,
        schedules: Vec::new(),
        fences: Fences::default(),
        half_ready: HashSet::new(),
        reports,
        outcome: Outcome::default(),
    };
    soak.run_with_faults(progress)?;
    soak.heal(progress)?;
    Ok(soak.finish())
}

impl Soak<'_> {
    /// Makes requests and causes faults until the time is up.
    fn run_with_faults(&mut self, progress: &Line) -> Result<(), Failure> {
        let (plan, began) = (self.fleet.plan, self.record.now());
        let end = began + plan.time;
        let is_steady = !plan.features.has(Feature::Traffic);
        let planned = if is_steady { (plan.time.as_secs_f64() * f64::from(plan.rumors)) as u64 } else { 0 };
        let sample_every = (plan.time / 300).max(Duration::from_millis(200));
        let (mut sample_at, mut fences_at) = (began, began);
        while self.record.now() < end || self.is_behind(planned) && self.record.now() < end + LATE_MAX {
            interrupt::check()?;
            self.read_reports();
            let now = self.record.now();
            self.fleet.resume_and_restart(now, &mut self.record)?;
            if let Some(churn) = &mut self.churn {
                churn.step(&mut self.fleet, &mut self.record)?;
            } else if self.schedules.is_empty()
                && (self.record.ledger.have_all_subscribed() || now >= began + JOINED_WITHIN)
            {
                self.schedules = Schedule::all(plan, now + FIRST_FAULT_AFTER);
            }
            self.requests.step(&mut self.fleet, &mut self.record)?;
            for schedule in &mut self.schedules {
                schedule.step(&mut self.fleet, &mut self.record, false)?;
            }
            if now >= fences_at {
                fences_at = now + FENCES_EVERY;
                self.check_fences()?;
            }
            if now >= sample_at {
                sample_at += sample_every;
                self.outcome.memory.extend(self.fleet.process(FIRST).map(|first| first.memory()).transpose()?);
                self.record.note(format_args!("the first agent has {:?}", self.outcome.memory.last()));
            }
            progress.show(format_args!("{} s of {} s", now.as_secs(), end.as_secs()));
            std::thread::sleep(STEP);
        }
        Ok(())
    }

    /// Returns whether fewer than `rumors` rumors are published, or a kind of fault has not occurred yet.
    fn is_behind(&self, rumors: u64) -> bool {
        let have_all_begun = !self.schedules.is_empty() && self.schedules.iter().all(Schedule::has_begun);
        self.record.ledger.publications() < rumors || self.churn.is_none() && !have_all_begun
    }

    /// Records everything that the agents have reported.
    fn read_reports(&mut self) {
        while let Ok(Report { instance, at, line }) = self.reports.try_recv() {
            let at = at - self.record.began;
            if line["event"] != "rumor" {
                self.record.note(format_args!("instance {instance}: {line}"));
            }
            let (ledger, number) = (&mut self.record.ledger, |key: &str| line[key].as_u64().unwrap_or_default());
            match line["event"].as_str() {
                // An agent reports both `joined` and `subscribed`, in either order. After the second of these reports,
                // the agent is ready to receive rumors.
                Some("joined" | "subscribed") if !self.half_ready.insert(instance) => ledger.subscribed(instance, at),
                Some("rumor") => ledger.received(instance, (boot(&line), number("sequence")), at),
                Some("rumors_lost") => ledger.lost(instance, boot(&line), (number("from"), number("to")), at),
                Some("resync") => ledger.unread(instance, number("lost")),
                Some("failed") => self.check_death(instance, at, &line),
                Some(_) | None => {}
            }
        }
    }

    /// Checks the report of the instance `by` that a member has died.
    fn check_death(&mut self, by: usize, at: Duration, line: &Value) {
        let Some(&instance) = line["boot_id"].as_str().and_then(|boot| self.fleet.instances.get(boot)) else { return };
        let party = |of: usize| Party { seat: self.fleet.seats[of], presence: self.record.ledger.presence_of(of) };
        if deaths::is_false(party(by), party(instance), at, &self.record.cuts) {
            let name = line["name"].as_str().unwrap_or_default();
            let ran = party(by).presence.running_time(Duration::ZERO, at);
            let cut = self.record.cuts.last().filter(|cut| at <= cut.to);
            let during = cut.map(|cut| format!(", during {:?}", cut.shape)).unwrap_or_default();
            self.outcome.false_deaths.push(format!(
                "instance {by} at seat {}, which had run for {ran:.1?}, declared {name} dead after {at:.1?}{during}",
                party(by).seat
            ));
        }
    }

    /// Asks the running agents for their fences, if the network is cut.
    fn check_fences(&mut self) -> Result<(), Failure> {
        let Some(cut) = self.record.cuts.last().filter(|cut| cut.to == Duration::MAX) else { return Ok(()) };
        for seat in self.fleet.running() {
            let asked = self.record.now();
            let fence = self.fleet.info(seat)?.unwrap_or_default()["fence"].take();
            if let Some(remaining) = fence["remaining_ms"].as_u64().filter(|_| fence["valid"] == true) {
                let remaining = Duration::from_millis(remaining);
                self.fences.note(Promise { seat, asked, answered: self.record.now(), remaining }, cut);
            }
        }
        Ok(())
    }

    /// Ends all faults and completes all procedures. Then waits until all rumors have arrived and the agents are one
    /// cluster, or until [`AGREE_WITHIN`] has passed.
    fn heal(&mut self, progress: &Line) -> Result<(), Failure> {
        let healed = self.record.now();
        self.record.note(format_args!("the faults end"));
        loop {
            interrupt::check()?;
            self.read_reports();
            for schedule in &mut self.schedules {
                schedule.step(&mut self.fleet, &mut self.record, true)?;
            }
            // Only agents that have left for good stay down.
            self.fleet.resume_and_restart(Duration::MAX - STEP, &mut self.record)?;
            self.outcome.differences = self.differences()?;
            let now = self.record.now();
            let waited = now - healed;
            if self.outcome.differences.is_empty() {
                self.outcome.agreed_after.get_or_insert(waited);
            } else {
                self.outcome.agreed_after = None;
            }
            let is_over = self.outcome.agreed_after.is_some() && self.record.ledger.is_complete(now);
            if waited > AGREE_WITHIN || is_over && waited > ledger::SENT_WITHIN {
                return Ok(());
            }
            progress.show(format_args!("settling: {} differences", self.outcome.differences.len()));
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    /// Returns a sentence for each difference between the views of the agents. Also records the value that each agent
    /// has for the shared counter.
    fn differences(&mut self) -> Result<Vec<String>, Failure> {
        let mut differences: Vec<String> = self.schedules.iter().filter_map(Schedule::unfinished).collect();
        let mut views = Vec::new();
        self.outcome.counted.clear();
        for seat in self.fleet.agents.keys().copied().collect::<Vec<_>>() {
            let (name, round) = (self.fleet.agents[&seat].name.clone(), self.fleet.agents[&seat].rounds);
            let Some(process) = self.fleet.process(seat) else {
                differences.push(format!("{name} is not running"));
                continue;
            };
            let members = process.ask(&json!({ "cmd": "members" }))?;
            let keys = process.ask(&json!({ "cmd": "keys", "prefix": KEPT }))?;
            views.push(View { name, round, members, info: process.ask(&json!({ "cmd": "info" }))?, keys });
            let counter = process.ask(&json!({ "cmd": "get", "key": COUNTER }))?;
            let value = counter["value"].as_str().and_then(|value| value.parse().ok());
            self.outcome.counted.push(value.unwrap_or_default());
        }
        if let Some(churn) = &mut self.churn {
            differences.extend(churn.differences(&mut self.fleet, &mut self.record)?);
        }
        let kept = self.requests.kept(&self.record.ledger);
        self.outcome.kept_keys = kept.len();
        differences.extend(agreement::differences(&views, &kept));
        Ok(differences)
    }

    fn finish(mut self) -> Outcome {
        self.read_reports();
        Outcome {
            rumors: self.record.ledger.verdict(self.record.now()),
            counter: self.requests.counter(&self.record.ledger),
            acts: self.record.acts.into_iter().collect(),
            refusals: self.record.refusals,
            fences_seen: self.fences.seen,
            fence_overlaps: self.fences.overlaps,
            ..self.outcome
        }
    }
}
