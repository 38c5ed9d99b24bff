//! Shared keys that come and go while agents crash: a set of visitors, windows of counters, and short jobs. Few keys are
//! live at any time, so no write may be refused, and each counter must be exact.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::mpsc::channel;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit_agent::terminal::failure::Failure;
use serde_json::{Value, json};

use super::fleet::{FIRST, Fleet, SEEDS, Stop};
use super::launch;
use super::record::Record;
use crate::agent::Launch;

const VISITORS: &str = "churn/visitors";
const JOBS: &str = "churn/jobs";
/// The prefix of the counters of the windows.
const WINDOWS: &str = "churn/window-";
/// The number of visitors in the set.
const STAYING: usize = 50;
/// The time between two visits. Each inserts an element, and adds to a counter of the present window.
const VISIT_EVERY: Duration = Duration::from_millis(50);
const WINDOW_SECONDS: u64 = 5;
const COUNTERS_PER_WINDOW: u32 = 25;
const JOB_EVERY: Duration = Duration::from_secs(1);
/// The most jobs that run at one time, so that a slow machine is not swamped.
const JOBS_MAX: usize = 16;
/// How long a job may take to leave.
const LEAVE_WITHIN: Duration = Duration::from_secs(60);
/// One lasting agent and one job crash once in this time. The agent returns after half of it.
const CRASH_EVERY: Duration = Duration::from_secs(60);
const FIRST_CRASH_AFTER: Duration = Duration::from_secs(10);
/// The most visits, or removals, before other things get their turn.
const AT_ONCE: usize = 8;

/// The programs, and all that they have written.
#[derive(Debug)]
pub struct Churn {
    rng: Rng,
    visit_at: Duration,
    job_at: Duration,
    crash_at: Duration,
    visits: u64,
    /// The elements of the set, oldest first.
    visitors: VecDeque<String>,
    /// The value of each counter that is not unset, by its window and name.
    counters: BTreeMap<(u64, String), u64>,
    /// The jobs that run. Each returns the answer to its addition.
    jobs: Vec<JoinHandle<Result<Value, Failure>>>,
    jobs_started: u64,
    jobs_counted: u64,
    is_job_doomed: bool,
}

impl Churn {
    pub const fn new(rng: Rng, now: Duration) -> Self {
        Self {
            rng,
            visit_at: now,
            job_at: now,
            crash_at: now.saturating_add(FIRST_CRASH_AFTER),
            visits: 0,
            visitors: VecDeque::new(),
            counters: BTreeMap::new(),
            jobs: Vec::new(),
            jobs_started: 0,
            jobs_counted: 0,
            is_job_doomed: false,
        }
    }

    /// Makes the writes, starts the jobs and causes the crashes that are due.
    pub fn step(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let now = record.now();
        for _ in 0..AT_ONCE {
            if now >= self.visit_at {
                self.visit_at += VISIT_EVERY;
                self.visit(fleet, record)?;
            }
        }
        self.remove_old(fleet, record)?;
        if now >= self.crash_at {
            self.crash_at += CRASH_EVERY;
            let seat = FIRST + 1 + self.rng.below(fleet.agents.len() as u32 - 1) as usize;
            record.act("crash", seat);
            fleet.stop(seat, Stop::Crash, now + CRASH_EVERY / 2, record)?;
            self.is_job_doomed = true;
        }
        self.reap_jobs(record)?;
        while now >= self.job_at && self.jobs.len() < JOBS_MAX {
            self.job_at += JOB_EVERY;
            self.start_job(fleet, record)?;
        }
        Ok(())
    }

    fn visit(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let (seat, visitor) = (self.seat(fleet), format!("visitor-{:032}", self.visits));
        self.visits += 1;
        if write("insert", &json!({ "cmd": "set", "key": VISITORS, "insert": visitor }), seat, fleet, record)? {
            self.visitors.push_back(visitor);
        }
        let window = record.now().as_secs() / WINDOW_SECONDS;
        let key = format!("{WINDOWS}{window}-{}", self.rng.below(COUNTERS_PER_WINDOW));
        if write("add to a window", &json!({ "cmd": "set", "key": key, "add": 1 }), seat, fleet, record)? {
            *self.counters.entry((window, key)).or_default() += 1;
        }
        Ok(())
    }

    /// Removes the oldest visitors, and unsets the counters of past windows. Each waits until a random agent has the
    /// element, or reads the exact sum, so a wrong value stays until the end.
    fn remove_old(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let seat = self.seat(fleet);
        for visitor in self.visitors.iter().rev().skip(STAYING).rev().take(AT_ONCE).cloned().collect::<Vec<_>>() {
            let held = ask(&json!({ "cmd": "contains", "key": VISITORS, "element": visitor }), seat, fleet)?;
            let removal = json!({ "cmd": "set", "key": VISITORS, "remove": visitor });
            if held["contains"] == true && write("remove", &removal, seat, fleet, record)? {
                self.visitors.retain(|other| *other != visitor);
            }
        }
        let present = record.now().as_secs() / WINDOW_SECONDS;
        let past = self.counters.keys().take_while(|(window, _)| window + 1 < present);
        for name in past.take(AT_ONCE).cloned().collect::<Vec<_>>() {
            let is_exact = number(&ask(&json!({ "cmd": "get", "key": name.1 }), seat, fleet)?) == self.counters[&name];
            if is_exact
                && write("unset an exact window", &json!({ "cmd": "unset", "key": name.1 }), seat, fleet, record)?
            {
                self.counters.remove(&name);
            }
        }
        Ok(())
    }

    /// Returns the seat of a random running agent.
    fn seat(&mut self, fleet: &Fleet<'_>) -> usize {
        let running = fleet.running();
        running[self.rng.below(running.len() as u32) as usize]
    }

    /// Starts an agent with a new name. It adds 1 to a counter, and then leaves or is killed.
    fn start_job(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let (name, is_doomed) = (format!("job-{}", self.jobs_started), std::mem::take(&mut self.is_job_doomed));
        self.jobs_started += 1;
        record.act(if is_doomed { "job that is killed" } else { "job" }, &name);
        let running = fleet.running().into_iter().take(SEEDS);
        let seeds: Vec<_> = running.filter_map(|seat| Some(fleet.process(seat)?.addr.clone())).collect();
        let config = fleet.configure_guest(&name, &seeds)?;
        let (binary, folder) = (fleet.plan.binary.clone(), fleet.folder.path().to_owned());
        let job = move || {
            let (reports, _unread) = channel();
            let launch = Launch { binary: &binary, namespace: None, name: &name, folder: &folder };
            let mut process = launch::start(&launch, &config, 0, &reports)?;
            let answer = process.ask(&json!({ "cmd": "set", "key": JOBS, "add": 1 }))?;
            if !is_doomed {
                process.begin_to_leave()?;
                let began = Instant::now();
                while !process.has_ended() && began.elapsed() < LEAVE_WITHIN {
                    thread::sleep(VISIT_EVERY);
                }
            }
            Ok(answer)
        };
        self.jobs.push(thread::Builder::new().spawn(job).map_err(Failure::doing("starting a thread"))?);
        Ok(())
    }

    fn reap_jobs(&mut self, record: &mut Record) -> Result<(), Failure> {
        for job in self.jobs.extract_if(.., |job| job.is_finished()) {
            let answer = job.join().map_err(|_| Failure::because("the thread of a job has panicked"))??;
            self.jobs_counted += u64::from(!record.is_refused("add in a job", &answer));
        }
        Ok(())
    }

    /// Returns a sentence for each difference between an agent's keys and the writes that were accepted.
    pub fn differences(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<Vec<String>, Failure> {
        self.reap_jobs(record)?;
        let mut differences = Vec::from_iter((!self.jobs.is_empty()).then(|| "jobs still run".to_owned()));
        let mut counters: BTreeMap<&str, u64> = self.counters.iter().map(|((_, key), sum)| (&**key, *sum)).collect();
        counters.insert(JOBS, self.jobs_counted);
        let visitors: BTreeSet<&str> = self.visitors.iter().map(String::as_str).collect();
        for seat in fleet.running() {
            let listing = ask(&json!({ "cmd": "keys", "prefix": "churn/" }), seat, fleet)?;
            let (name, keys) = (&fleet.agents[&seat].name, listing["keys"].as_array().into_iter().flatten());
            let (sets, others): (Vec<_>, Vec<_>) = keys.partition(|key| key["key"] == VISITORS);
            let elements = sets.iter().filter_map(|set| set["elements"].as_array()).flatten();
            let elements: BTreeSet<&str> = elements.filter_map(|element| element["value"].as_str()).collect();
            if let Some(visitor) = elements.symmetric_difference(&visitors).next() {
                differences.push(format!("{name} has {} visitors, and is wrong about {visitor}", elements.len()));
            }
            let held: BTreeMap<_, _> =
                others.iter().filter_map(|key| Some((key["key"].as_str()?, number(key)))).collect();
            if let Some(key) = held.keys().chain(counters.keys()).find(|key| held.get(*key) != counters.get(*key)) {
                differences.push(format!("{name} reads {key} as {:?}, and not {:?}", held.get(key), counters.get(key)));
            }
        }
        Ok(differences)
    }
}

impl Drop for Churn {
    fn drop(&mut self) {
        // Each thread ends its agent. Its result no longer matters.
        self.jobs.drain(..).for_each(|job| drop(job.join()));
    }
}

fn ask(request: &Value, seat: usize, fleet: &mut Fleet<'_>) -> Result<Value, Failure> {
    Ok(fleet.ask(seat, request)?.unwrap_or_default())
}

/// Makes a write at a running agent, and returns whether it was accepted.
fn write(
    act: &'static str,
    request: &Value,
    seat: usize,
    fleet: &mut Fleet<'_>,
    record: &mut Record,
) -> Result<bool, Failure> {
    record.count(act);
    Ok(!record.is_refused(act, &ask(request, seat, fleet)?))
}

/// Returns the value of a counter, or 0.
fn number(key: &Value) -> u64 {
    key["value"].as_str().and_then(|value| value.parse().ok()).unwrap_or_default()
}
