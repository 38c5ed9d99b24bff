//! Agents of bruit beside those of Serf: joining, the cost of a quiet agent, a message, a question, and two failures.

use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::systems::{ANSWER_WITHIN, Bruit, Hosts, Members, Options, PATIENCE, Serf, System};
use super::table::{Table, Unit};
use super::{Race, SIZE};
use crate::burst::Burst;
use crate::figures::Spread;
use crate::interrupt;
use crate::usage::{self, Status};
use crate::views::Views;

pub(crate) const BLOCK: &str = "agents";
const JOINING: &str = "all are started and join: all see all";
pub(super) const KILLED: &str = "a process is killed: all others know";
const SILENT: &str = "a host falls silent: all others know";
pub(super) const MESSAGE: &str = "a message: all clients have it";
const QUESTION: &str = "a question to all: the asker has all answers";
const PROCESSOR: &str = "quiet: processor time of an agent in a second";
const RESIDENT: &str = "quiet: resident memory of an agent";
const OWN_PAGES: &str = "of that, pages that it shares with no other process";

/// The number of messages and of questions in each run, whose median is the result of the run.
const TRIALS: u32 = 3;
/// Both systems probe once in this time.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Serf gossips once in this time.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(200);

/// The cluster of one system, and how its members see each other.
struct Runner {
    system: System,
    cluster: Box<dyn Members>,
    views: Views,
}

impl Runner {
    /// Returns the nanoseconds from `began` until the logs of the agents met a condition.
    fn until(&mut self, began: Instant, holds: impl Fn(&Views) -> bool) -> Result<f64, Failure> {
        let mut reports = Vec::new();
        while began.elapsed() < PATIENCE {
            interrupt::sleep(Duration::from_millis(50), |_| {})?;
            self.cluster.take_reports(&mut reports);
            reports.sort_by_key(|report| report.at);
            let mut met = None;
            for report in reports.drain(..) {
                self.views.apply(report);
                met = met.or_else(|| holds(&self.views).then_some(report.at));
            }
            if let Some(at) = met {
                return Ok(nanos(Some(at.saturating_duration_since(began))));
            }
        }
        let (name, seconds) = (self.system.name(), PATIENCE.as_secs());
        Err(Failure::because(format_args!("the agents of {name} do not agree on their members after {seconds} s")))
    }

    /// Returns the average of a figure over the processes of all agents.
    fn average(&self, figure: impl Fn(u32) -> Result<u64, Failure>) -> Result<f64, Failure> {
        let members = self.views.members();
        let sum: Result<u64, _> = (0..members).map(|member| figure(self.cluster.pid(member)?)).sum();
        Ok(sum? as f64 / members as f64)
    }

    fn processor_ns(&self) -> Result<f64, Failure> {
        self.average(|pid| Ok(usage::of_process(pid).as_nanos() as u64))
    }
}

/// One run, with a new cluster of each system.
struct Run<'a> {
    race: &'a mut Race,
    table: &'a mut Table,
    nth: usize,
    runners: Vec<Runner>,
}

/// Measures clusters of so many agents on loopback.
pub(crate) fn run(race: &mut Race, nodes: usize) -> Result<Table, Failure> {
    let note = format!("{}. {}", race.medians(), race.versions(&[System::Serf]));
    let mut table =
        Table::new(BLOCK, format!("{nodes} agents"), &[System::Bruit, System::Serf].map(System::name), note);
    for nth in 0..race.runs {
        let result = Run { race, table: &mut table, nth, runners: Vec::new() }.all(nodes);
        race.survive("membership", result)?;
    }
    Ok(table)
}

impl Run<'_> {
    fn all(&mut self, nodes: usize) -> Result<(), Failure> {
        self.join(Hosts { count: nodes, network: None })?;
        self.quiet()?;
        self.trials(MESSAGE, |cluster| {
            let outcome = cluster.send(&Burst::at_once(1, SIZE, ANSWER_WITHIN.as_secs()))?;
            Ok((outcome.missing() == 0).then_some(outcome.took))
        })?;
        self.trials(QUESTION, |cluster| cluster.ask())?;
        self.fail(KILLED, nodes - 1, Signal::SIGKILL)?;
        self.fail(SILENT, nodes - 2, Signal::SIGSTOP)?;
        let deaths = self.runners[0].views.view_errors(0).deaths;
        if deaths > 0 {
            self.race.broken.push(format!("membership: bruit has declared living members dead {deaths} times"));
        }
        Ok(())
    }

    fn pause(&self, time: Duration, step: &str) -> Result<(), Failure> {
        self.race.pause(time, format_args!("membership, run {} of {}: {step}", self.nth + 1, self.race.runs))
    }

    fn join(&mut self, hosts: Hosts<'static>) -> Result<(), Failure> {
        for (system, program) in self.race.installed(&[System::Bruit, System::Serf]) {
            self.pause(Duration::from_millis(200), JOINING)?;
            let began = Instant::now();
            let cluster: Box<dyn Members> = if system == System::Bruit {
                Box::new(Bruit::start(&program.path, hosts, Options::DEFAULT)?)
            } else {
                Box::new(Serf::start(&program.path, hosts)?)
            };
            let mut runner = Runner { system, cluster, views: Views::new(hosts.count) };
            self.table.add((JOINING, ""), Unit::Nanoseconds, system.name(), runner.until(began, Views::all_alive)?);
            self.runners.push(runner);
        }
        Ok(())
    }

    fn quiet(&mut self) -> Result<(), Failure> {
        let time = Duration::from_secs(self.race.seconds) * 2 / 5;
        // The gossip about the joins has to end first.
        self.pause(time, "quiet")?;
        let before = self.runners.iter().map(Runner::processor_ns).collect::<Result<Vec<_>, _>>()?;
        let began = Instant::now();
        self.pause(time, "quiet")?;
        for (runner, before) in self.runners.iter().zip(before) {
            let (name, spent) = (runner.system.name(), runner.processor_ns()? - before);
            self.table.add((PROCESSOR, ""), Unit::Nanoseconds, name, spent.max(0.0) / began.elapsed().as_secs_f64());
            for (title, key) in [(RESIDENT, "VmRSS"), (OWN_PAGES, "RssAnon")] {
                let kib = runner.average(|pid| Status::of(pid)?.figure(key))?;
                self.table.add((title, ""), Unit::Bytes, name, kib * 1_024.0);
            }
        }
        Ok(())
    }

    /// Returns a part of an interval that differs for each run. Times depend on the moment within such intervals.
    fn phase(&self, interval: Duration) -> Duration {
        interval.mul_f64((self.nth as f64 + 0.5) / self.race.runs as f64)
    }

    fn trials(
        &mut self,
        title: &str,
        trial: fn(&mut dyn Members) -> Result<Option<Duration>, Failure>,
    ) -> Result<(), Failure> {
        for at in 0..self.runners.len() {
            let mut times = Vec::new();
            for nth in 0..TRIALS {
                self.pause((GOSSIP_INTERVAL * nth + self.phase(GOSSIP_INTERVAL)) / TRIALS, title)?;
                times.push(nanos(trial(self.runners[at].cluster.as_mut())?));
            }
            let system = self.runners[at].system;
            if system == System::Bruit && times.contains(&f64::INFINITY) {
                self.race.broken.push(format!("membership: this did not happen with bruit: {title}"));
            }
            let median = Spread::of(times).map_or(f64::INFINITY, |spread| spread.median);
            self.table.add((title, ""), Unit::Nanoseconds, system.name(), median);
        }
        Ok(())
    }

    /// Sends a signal to one agent of each cluster, and waits until all others have declared it dead.
    fn fail(&mut self, title: &str, victim: usize, signal: Signal) -> Result<(), Failure> {
        self.pause(self.phase(PROBE_INTERVAL), title)?;
        let began = Instant::now();
        for runner in &mut self.runners {
            runner.views.on_crash(victim);
            let pid = Pid::from_raw(runner.cluster.pid(victim)? as i32);
            kill(pid, signal).map_err(Failure::doing(format_args!("{signal} to an agent")))?;
        }
        for runner in &mut self.runners {
            let took = runner.until(began, |views| views.all_see_down(victim))?;
            self.table.add((title, ""), Unit::Nanoseconds, runner.system.name(), took);
        }
        Ok(())
    }
}

fn nanos(time: Option<Duration>) -> f64 {
    time.map_or(f64::INFINITY, |time| time.as_nanos() as f64)
}
