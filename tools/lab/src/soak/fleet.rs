//! The agents of a soak test: their configurations, and the starts, pauses and ends of their processes.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::time::Duration;

use bruit::internals::Rng;
use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::Plan;
use super::features::Feature;
use super::launch::{self, Report};
use super::record::Record;
use crate::agent::{AgentProcess, Launch};
use crate::folder::Folder;
use crate::network::Network;
use crate::process::{command, output};

/// A starting agent gets the addresses of up to this many running agents, and joins the cluster through them.
pub const SEEDS: usize = 3;
/// The number of voters at the start, which is also the lowest.
pub const VOTERS_MIN: usize = 3;
/// The setting `fence_ttl` of all agents.
pub const FENCE_TTL: Duration = Duration::from_secs(3);
/// The setting `rumor_retention` with [`Feature::Retentions`].
pub const SHORT_RUMOR_RETENTION: Duration = Duration::from_secs(25);
/// The seat of the agent that no crash, pause or departure hits.
pub const FIRST: usize = 0;

/// The present state of an agent. `until` is the time at which it runs again.
#[derive(Debug)]
enum State {
    Running(AgentProcess),
    Paused { process: AgentProcess, until: Duration },
    Ending { process: AgentProcess, until: Duration },
    Down { until: Duration },
}

/// The way in which an agent stops running.
#[derive(Clone, Copy, Debug)]
pub enum Stop {
    Crash,
    Pause,
    Leave,
    Terminate,
}

/// One agent. It keeps its name when its process is restarted.
#[derive(Debug)]
pub struct Agent {
    pub name: String,
    /// The number of the agent's latest instance in the ledger.
    pub instance: usize,
    /// How often the agent has been started. Its tag `round` has this value, so that others can tell its instances
    /// apart.
    pub rounds: u32,
    pub is_voter: bool,
    /// The address of its latest instance.
    addr: String,
    seeds: Vec<String>,
    loops: u32,
    /// For a start by a rolling restart, which keeps the address: the number of seeds.
    planned_seeds: Option<usize>,
    state: State,
}

/// All agents, by their seats. A seat is a number that decides the address and the site of an agent.
#[derive(Debug)]
pub struct Fleet<'a> {
    pub plan: &'a Plan,
    pub agents: BTreeMap<usize, Agent>,
    /// The number of voters that the configuration files declare.
    pub voters: usize,
    /// The number of each instance in the ledger, by its boot id.
    pub instances: HashMap<String, usize>,
    /// The seat of each instance.
    pub seats: Vec<usize>,
    /// The number of names that agents have had.
    names: usize,
    reports: Sender<Report>,
    rng: Rng,
    /// The namespace of all agents, if there are cuts. Like the folder, it is dropped after the agents.
    pub network: Option<Network>,
    pub folder: Folder,
}

/// Returns the IP address of the agent at a seat.
pub const fn ip(seat: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, seat as u8 + 1)
}

impl<'a> Fleet<'a> {
    /// Starts all agents of a plan.
    ///
    /// # Errors
    /// If this machine lacks what the features need, or an agent does not start.
    pub fn start(plan: &'a Plan, reports: Sender<Report>, record: &mut Record) -> Result<Self, Failure> {
        let network = match plan.features.has(Feature::Cuts).then(Network::unavailable_because) {
            Some(Some(why)) => return Err(Failure::because(format_args!("no cuts: {why}; or add --without cuts"))),
            Some(None) => Some(Network::one_host()?),
            None => None,
        };
        let mut fleet = Self {
            plan,
            agents: BTreeMap::new(),
            voters: VOTERS_MIN,
            instances: HashMap::new(),
            seats: Vec::new(),
            names: 0,
            reports,
            rng: plan.rng("starts"),
            network,
            folder: Folder::make("soak")?,
        };
        for seat in 0..plan.agents {
            fleet.add(seat, plan.features.has(Feature::Fences) && seat < VOTERS_MIN, record)?;
        }
        Ok(fleet)
    }

    /// Starts an agent with a new name at a free seat. It gets the key file of the first agent.
    pub fn add(&mut self, seat: usize, is_voter: bool, record: &mut Record) -> Result<(), Failure> {
        let agent = Agent {
            name: format!("soak-{:02}", self.names),
            instance: 0,
            rounds: 0,
            is_voter,
            addr: String::new(),
            seeds: Vec::new(),
            loops: 1,
            planned_seeds: None,
            state: State::Down { until: Duration::ZERO },
        };
        self.names += 1;
        self.agents.insert(seat, agent);
        let file = self.file(seat, "key");
        let made = if seat == FIRST {
            output(command(None, &self.plan.binary).arg("keygen").arg(&file)).map(drop)
        } else {
            fs::copy(self.file(FIRST, "key"), &file).map(drop).map_err(|error| error.to_string())
        };
        made.map_err(Failure::doing(file.display()))?;
        self.launch(seat, record)
    }

    /// Returns the path of a file of an agent.
    pub fn file(&self, seat: usize, extension: &str) -> PathBuf {
        self.folder.path().join(format!("{}.{extension}", self.agents[&seat].name))
    }

    /// Writes the configuration file of an agent.
    fn configure(&self, seat: usize) -> Result<(), Failure> {
        let (agent, features) = (&self.agents[&seat], &self.plan.features);
        let mut settings = vec![("loops", json!(agent.loops)), ("tags.round", json!(agent.rounds.to_string()))];
        settings.extend(basic_settings(&agent.addr, &agent.seeds, &self.file(seat, "key")));
        settings.extend(features.layout.zone(features.layout.site(seat)).map(|zone| ("zone", json!(zone))));
        // The memory of the first agent must not grow, and an agent with a page keeps the history of all members.
        if features.has(Feature::Rolling) || features.has(Feature::Pages) && seat > 0 {
            settings.push(("http", json!(format!("{}:0", ip(seat)))));
        }
        if features.has(Feature::Realtime) || features.has(Feature::SomeRealtime) && seat.is_multiple_of(2) {
            settings.push(("fast_suspicion", json!(true)));
        }
        if agent.is_voter {
            settings.push(("tags.role", json!("voter")));
        }
        let seconds = |time: Duration| json!(format!("{}s", time.as_secs()));
        if features.has(Feature::Fences) {
            let voters = [("voters", json!(self.voters)), ("voter_tag", json!("role=voter"))];
            settings.extend(voters.into_iter().chain([("fence_ttl", seconds(FENCE_TTL))]));
        }
        if features.has(Feature::Retentions) {
            settings.push(("protocol.rumor_retention", seconds(SHORT_RUMOR_RETENTION)));
            settings.push(("protocol.down_retention", json!("40s")));
            settings.push(("protocol.tombstone_retention", json!("60s")));
            settings.push(("zones.down_after", json!("15s")));
        }
        write_settings(&self.file(seat, "toml"), &settings)
    }

    /// Writes the configuration file of an agent that has no seat, and returns its path.
    pub fn configure_guest(&self, name: &str, seeds: &[String]) -> Result<PathBuf, Failure> {
        let file = self.folder.path().join(format!("{name}.toml"));
        write_settings(&file, &basic_settings(&format!("{}:0", ip(FIRST)), seeds, &self.file(FIRST, "key")))?;
        Ok(file)
    }

    /// Declares another number of voters in the files of all agents, and makes them reload.
    pub fn declare_voters(&mut self, voters: usize) -> Result<(), Failure> {
        self.voters = voters;
        for (seat, agent) in &self.agents {
            self.configure(*seat)?;
            if let State::Running(process) | State::Paused { process, .. } = &agent.state {
                process.signal(Signal::SIGHUP)?;
            }
        }
        Ok(())
    }

    /// Starts the next instance of an agent.
    fn launch(&mut self, seat: usize, record: &mut Record) -> Result<(), Failure> {
        let planned_seeds = self.agent(seat).planned_seeds.take();
        let addrs = |seats: Vec<usize>| seats.iter().map(|seat| self.agents[seat].addr.clone()).collect::<Vec<_>>();
        let seeds = match planned_seeds {
            Some(seeds) => addrs(self.agents.keys().copied().take(seeds).collect()),
            None => addrs(self.running().into_iter().take(SEEDS).collect()),
        };
        let loops = if self.plan.features.has(Feature::Loops) { 1 + self.rng.below(3) } else { 1 };
        // On the machine's own loopback, a fixed port may be taken.
        let port = if self.network.is_some() { 4_100 } else { 0 };
        let instance = record.ledger.add_instance(record.now());
        self.seats.push(seat);
        let agent = self.agent(seat);
        (agent.instance, agent.rounds, agent.seeds, agent.loops) = (instance, agent.rounds + 1, seeds, loops);
        if planned_seeds.is_none() {
            agent.addr = format!("{}:{port}", ip(seat));
        }
        self.configure(seat)?;
        let agent = &self.agents[&seat];
        let namespace = self.network.as_ref().map(|network| network.namespace(0));
        let launch = Launch {
            binary: &self.plan.binary,
            namespace: namespace.as_deref(),
            name: &agent.name,
            folder: self.folder.path(),
        };
        let process = launch::start(&launch, &self.file(seat, "toml"), instance, &self.reports)?;
        record.note(format_args!("{} starts as instance {instance}, with seeds {:?}", agent.name, agent.seeds));
        self.instances.insert(process.boot_id.clone(), instance);
        let agent = self.agent(seat);
        agent.addr.clone_from(&process.addr);
        agent.state = State::Running(process);
        Ok(())
    }

    fn agent(&mut self, seat: usize) -> &mut Agent {
        self.agents.get_mut(&seat).expect("callers name only seats that are taken")
    }

    /// Returns the seats of the running agents, in order.
    pub fn running(&self) -> Vec<usize> {
        let running = self.agents.iter().filter(|(_, agent)| matches!(agent.state, State::Running(_)));
        running.map(|(seat, _)| *seat).collect()
    }

    /// Returns the process of the agent at a seat, if it is running.
    pub fn process(&mut self, seat: usize) -> Option<&mut AgentProcess> {
        match &mut self.agents.get_mut(&seat)?.state {
            State::Running(process) => Some(process),
            State::Paused { .. } | State::Ending { .. } | State::Down { .. } => None,
        }
    }

    /// Sends a request to an agent. Returns `None` if the agent is not running.
    pub fn ask(&mut self, seat: usize, request: &Value) -> Result<Option<Value>, Failure> {
        self.process(seat).map(|process| process.ask(request)).transpose()
    }

    /// Returns the document `info` of an agent. Returns `None` if the agent is not running.
    pub fn info(&mut self, seat: usize) -> Result<Option<Value>, Failure> {
        self.ask(seat, &json!({ "cmd": "info" }))
    }

    /// Runs the command `bruit` as a client of an agent.
    ///
    /// # Errors
    /// The message of the command, if it fails.
    pub fn client(&mut self, seat: usize, args: &[&str]) -> Result<String, String> {
        output(&mut self.process(seat).ok_or("the agent is not running")?.client(args))
    }

    /// Stops a running agent until the time `until`. A crash also hits an agent that is not running.
    pub fn stop(&mut self, seat: usize, how: Stop, until: Duration, record: &mut Record) -> Result<(), Failure> {
        let (agent, now) = (self.agent(seat), record.now());
        record.note(format_args!("{} stops: {how:?}", agent.name));
        let presence = record.ledger.presence(agent.instance);
        agent.state = match (std::mem::replace(&mut agent.state, State::Down { until }), how) {
            (_, Stop::Crash) => State::Down { until },
            (State::Running(process), Stop::Pause) => {
                process.signal(Signal::SIGSTOP)?;
                presence.pause(now);
                agent.state = State::Paused { process, until };
                return Ok(());
            }
            (State::Running(mut process), Stop::Leave) => {
                process.begin_to_leave()?;
                State::Ending { process, until }
            }
            (State::Running(process), Stop::Terminate) => {
                process.signal(Signal::SIGTERM)?;
                State::Ending { process, until }
            }
            (state, Stop::Pause | Stop::Leave | Stop::Terminate) => {
                agent.state = state;
                return Ok(());
            }
        };
        presence.end(now);
        Ok(())
    }

    /// Restarts a running agent as a service manager does, at the same address. Its seeds are the first `seeds` agents,
    /// whether they run or not.
    pub fn restart(&mut self, seat: usize, seeds: usize, record: &mut Record) -> Result<(), Failure> {
        self.agent(seat).planned_seeds = Some(seeds);
        self.stop(seat, Stop::Terminate, Duration::ZERO, record)
    }

    /// Frees the seat of an agent that has ended and is never to run again. Returns whether it has.
    pub fn retire(&mut self, seat: usize) -> bool {
        matches!(self.agents[&seat].state, State::Down { until: Duration::MAX }) && self.agents.remove(&seat).is_some()
    }

    /// Continues the paused agents and restarts the ended ones that are to run again by the time `due`.
    pub fn resume_and_restart(&mut self, due: Duration, record: &mut Record) -> Result<(), Failure> {
        for seat in self.agents.keys().copied().collect::<Vec<_>>() {
            let agent = self.agent(seat);
            match std::mem::replace(&mut agent.state, State::Down { until: due }) {
                State::Paused { process, until } if until <= due => {
                    process.signal(Signal::SIGCONT)?;
                    let now = record.now();
                    record.ledger.presence(agent.instance).resume(now);
                    record.note(format_args!("{} continues", agent.name));
                    agent.state = State::Running(process);
                }
                State::Ending { mut process, until } => {
                    agent.state =
                        if process.has_ended() { State::Down { until } } else { State::Ending { process, until } };
                }
                State::Down { until } if until <= due => self.launch(seat, record)?,
                other => agent.state = other,
            }
        }
        Ok(())
    }
}

/// Returns the settings that make an agent a member of the test's cluster.
fn basic_settings(addr: &str, seeds: &[String], key_file: &Path) -> [(&'static str, Value); 5] {
    [
        ("cluster", json!(format!("bruit-soak-{}", std::process::id()))),
        ("bind", json!(addr)),
        ("join", json!(seeds)),
        ("key_file", json!(key_file.to_string_lossy())),
        ("in_memory", json!(true)),
    ]
}

fn write_settings(file: &Path, settings: &[(&str, Value)]) -> Result<(), Failure> {
    // An agent that reloads meanwhile must not read half a file.
    let draft = file.with_extension("draft");
    // JSON's strings, numbers and lists are TOML too.
    let config: String = settings.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
    fs::write(&draft, config).and_then(|()| fs::rename(&draft, file)).map_err(Failure::doing(file.display()))
}
