//! Encrypted agents of bruit, and their clients.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use serde_json::{Value, json};

use super::{ANSWER_WITHIN, Carrier, Hosts, Members, PATIENCE};
use crate::burst::control::{Control, NO_BUDGETS, connect};
use crate::burst::{Burst, Outcome};
use crate::cluster::agents::{Agents, Setup};
use crate::cluster::{self, Cluster};
use crate::encryption;
use crate::folder::Folder;
use crate::views::{ViewReport, Views};
use crate::watch::Watch;

/// The settings in which the clusters of the race differ.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Whether clients use frames, and not lines of JSON.
    pub is_compact: bool,
    /// Whether the agents keep the default limits on what they send in a second.
    pub has_budgets: bool,
}

impl Options {
    /// The defaults of the agent and of the control protocol.
    pub(crate) const DEFAULT: Self = Self { is_compact: false, has_budgets: true };
    /// The defaults of the agent, with the protocol of `bruit publish --lines` and `bruit subscribe --payloads`.
    pub(crate) const FRAMES: Self = Self { is_compact: true, ..Self::DEFAULT };
}

/// A cluster of agents with the profile `lan`.
pub(crate) struct Bruit {
    agents: Agents,
    is_compact: bool,
    /// The number of topics so far. Each measurement has its own, so that late messages of another one do not count.
    topics: usize,
    _key: Folder,
}

impl Bruit {
    /// Starts one agent after the other. All join through the first one.
    pub(crate) fn start(program: &Path, hosts: Hosts<'_>, options: Options) -> Result<Self, Failure> {
        let folder = Folder::make("lab-keys")?;
        let key_file = encryption::write(&encryption::draw()?, folder.path())?;
        let mut settings = vec![("BRUIT_KEY_FILE", key_file.display().to_string())];
        if !options.has_budgets {
            settings.extend(NO_BUDGETS.map(|(variable, value)| (variable, value.to_owned())));
        }
        let setup = Setup { binary: program.to_owned(), profile: Profile::Lan, kernel_evidence: true, settings };
        let agents = Agents::start(setup, (0..hosts.count).map(|host| hosts.location(host)).collect())?;
        Ok(Self { agents, is_compact: options.is_compact, topics: 0, _key: folder })
    }

    /// Waits until all agents see each other.
    pub(super) fn joined(self) -> Result<Self, Failure> {
        let mut watch = Watch::new(self.agents);
        watch.until(PATIENCE, Views::all_alive)?.ok_or_else(|| Failure::because("the agents have not joined"))?;
        Ok(Self { agents: watch.cluster, ..self })
    }

    fn new_topic(&mut self) -> String {
        self.topics += 1;
        format!("t{}", self.topics)
    }

    fn client(&self, member: usize, request: &Value) -> Result<UnixStream, Failure> {
        let stream = connect(self.agents.control(member)?, request)?;
        stream.set_read_timeout(Some(ANSWER_WITHIN)).map_err(Failure::doing("setting a time limit"))?;
        Ok(stream)
    }
}

impl Carrier for Bruit {
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        let control = Control { topic: &self.new_topic(), is_compact: self.is_compact };
        let (publisher, subscribers) = control.clients(&self.agents)?;
        burst.run(&control, &publisher, &subscribers)
    }
}

impl Members for Bruit {
    fn pid(&self, member: usize) -> Result<u32, Failure> {
        self.agents.pid(member)
    }

    fn take_reports(&mut self, reports: &mut Vec<ViewReport>) {
        self.agents.take_reports(reports);
    }

    fn ask(&mut self) -> Result<Option<Duration>, Failure> {
        let (topic, others) = (self.new_topic(), self.agents.members() - 1);
        let answering = (1..=others).map(|member| self.client(member, &json!({ "cmd": "answer", "topic": topic })));
        let answering = answering.collect::<Result<Vec<_>, _>>()?;
        let asker = self.client(0, &json!({ "cmd": "info" }))?;
        let ask = || {
            let began = Instant::now();
            tell(&asker, &json!({ "cmd": "ask", "topic": topic, "payload": "?" }))?;
            let is_answer = |line: &Value| line["event"] == "answer" && line["name"] != cluster::name(0);
            let lines = documents(&asker).take_while(|line| line["event"] != "done");
            Ok::<_, io::Error>(lines.filter(is_answer).nth(others - 1).map(|_| began.elapsed()))
        };
        super::answered(&answering, answer, ask)
    }
}

/// Answers one question.
fn answer(stream: &UnixStream) -> io::Result<()> {
    let question = documents(stream).find(|line| line["event"] == "question").ok_or(io::ErrorKind::TimedOut)?;
    tell(stream, &json!({ "cmd": "reply", "id": question["id"], "payload": "!" }))
}

fn tell(mut stream: &UnixStream, request: &Value) -> io::Result<()> {
    stream.write_all(format!("{request}\n").as_bytes())
}

/// Returns the lines that an agent sends, until it is silent for long.
fn documents(stream: &UnixStream) -> impl Iterator<Item = Value> {
    BufReader::new(stream).lines().map_while(|line| serde_json::from_str(&line.ok()?).ok())
}
