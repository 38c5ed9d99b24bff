//! Encrypted agents of Serf with their default settings, and clients of their RPC protocol, which is MessagePack over TCP.

use std::io::{self, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use bruit::wire::State;
use bruit_agent::terminal::failure::Failure;
use rmpv::decode::{read_value, read_value_ref};
use rmpv::{Value, ValueRef};

use super::peer::Peer;
use super::{ANSWER_WITHIN, Carrier, Hosts, Members};
use crate::burst::{Burst, Dialect, Item, Outcome, READ_WITHIN};
use crate::views::{ViewChange, ViewReport};
use crate::{cluster, encryption};

/// The words in an agent's log that precede the name of a member, and the state that they report.
const EVENTS: [(&str, State); 2] = [("EventMemberJoin: ", State::Alive), ("EventMemberFailed: ", State::Dead)];

/// A cluster of Serf.
pub(crate) struct Serf<'a> {
    hosts: Hosts<'a>,
    /// Each agent with the address for its clients.
    agents: Vec<(Peer, SocketAddr)>,
    topics: usize,
}

impl<'a> Serf<'a> {
    /// Starts one agent after the other. All join through the first one.
    pub(crate) fn start(program: &Path, hosts: Hosts<'a>) -> Result<Self, Failure> {
        // Hexadecimal digits are also digits of base64. These stand for 32 bytes.
        let key = format!("-encrypt={}A=", &encryption::draw()?[..42]);
        let (mut agents, mut join) = (Vec::new(), None);
        for host in 0..hosts.count {
            let [bind, rpc] = hosts.free_addrs(host)?;
            let mut command = hosts.command(host, program);
            command.args(["agent", &key, &format!("-node={}", cluster::name(host))]).args(&join);
            command.args([format!("-bind={bind}"), format!("-advertise={bind}"), format!("-rpc-addr={rpc}")]);
            agents.push((Peer::start(&mut command, "Serf agent running!")?, rpc));
            join.get_or_insert(format!("-join={bind}"));
        }
        Ok(Self { hosts, agents, topics: 0 })
    }

    fn new_topic(&mut self) -> String {
        self.topics += 1;
        format!("t{}", self.topics)
    }

    /// Returns a client of the first agent, and of each other agent one that receives the events of this kind.
    fn clients(&self, kind: &str, read_within: Duration) -> Result<(TcpStream, Vec<TcpStream>), Failure> {
        let client = |host: usize| {
            let stream = self.hosts.connect(host, self.agents[host].1)?;
            let open = || {
                call(&stream, "handshake", &[("Version", 1.into())])?;
                if host > 0 {
                    call(&stream, "stream", &[("Type", kind.into())])?;
                    // The agent registers the stream after its answer, but before it reads the next request.
                    call(&stream, "stop", &[("Stop", 0.into())])?;
                }
                stream.set_read_timeout(Some(read_within))
            };
            open().map_err(Failure::doing("greeting an agent of Serf")).map(|()| stream)
        };
        Ok((client(0)?, (1..self.agents.len()).map(client).collect::<Result<_, _>>()?))
    }
}

impl Carrier for Serf<'_> {
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        let events = UserEvents(self.new_topic());
        let (publisher, subscribers) = self.clients(&format!("user:{}", events.0), READ_WITHIN)?;
        burst.run(&events, &publisher, &subscribers)
    }
}

impl Members for Serf<'_> {
    fn pid(&self, member: usize) -> Result<u32, Failure> {
        Ok(self.agents[member].0.process.pid())
    }

    fn take_reports(&mut self, reports: &mut Vec<ViewReport>) {
        for (by, (peer, _)) in self.agents.iter().enumerate() {
            let report = |(at, line): (Instant, String)| Some(ViewReport { at, by, change: change(&line)? });
            reports.extend(peer.lines.try_iter().filter_map(report));
        }
    }

    fn ask(&mut self) -> Result<Option<Duration>, Failure> {
        let topic = self.new_topic();
        let (asker, answering) = self.clients(&format!("query:{topic}"), ANSWER_WITHIN)?;
        let ask = || {
            let began = Instant::now();
            (&asker).write_all(&request("query", &[("Name", topic.into()), ("Payload", "?".into())]))?;
            let mut answers = values(&asker).filter(|value| value["Type"].as_str() == Some("response"));
            Ok(answers.nth(answering.len() - 1).map(|_| began.elapsed()))
        };
        super::answered(&answering, answer, ask)
    }
}

/// Returns the change that a line of the log reports.
fn change(line: &str) -> Option<ViewChange> {
    EVENTS.iter().find_map(|(words, state)| {
        let name = line.split_once(words)?.1.split(' ').next()?;
        Some(ViewChange::State(cluster::member(name)?, Some(*state)))
    })
}

/// Answers one query.
fn answer(mut stream: &TcpStream) -> io::Result<()> {
    let query = values(stream).find(|value| value["Event"].as_str() == Some("query")).ok_or(io::ErrorKind::TimedOut)?;
    stream.write_all(&request("respond", &[("ID", query["ID"].clone()), ("Payload", "!".into())]))
}

/// Returns a request: a map that names the command, and a map with its arguments.
fn request(command: &str, arguments: &[(&str, Value)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for fields in [&[("Command", command.into()), ("Seq", 1.into())], arguments] {
        let map = Value::Map(fields.iter().map(|(key, value)| ((*key).into(), value.clone())).collect());
        // Writing to a vector cannot fail.
        let _ = rmpv::encode::write_value(&mut bytes, &map);
    }
    bytes
}

/// Sends a request whose answer has no body, and reads no byte beyond it.
fn call(mut stream: &TcpStream, command: &str, arguments: &[(&str, Value)]) -> io::Result<()> {
    stream.write_all(&request(command, arguments))?;
    match read_value(&mut stream)?["Error"].as_str() {
        Some("") => Ok(()),
        why => Err(io::Error::other(format!("`{command}` was refused: {why:?}"))),
    }
}

/// Returns the headers and bodies that an agent sends, until it is silent for long.
fn values(stream: &TcpStream) -> impl Iterator<Item = Value> {
    let mut reader = BufReader::new(stream);
    std::iter::from_fn(move || read_value(&mut reader).ok())
}

/// User events with this name. They are not coalesced, which would delay them.
struct UserEvents(String);

impl Dialect for UserEvents {
    fn publish(&self, payload: &[u8], out: &mut Vec<u8>) {
        let payload = String::from_utf8_lossy(payload).into();
        out.extend(request(
            "event",
            &[("Name", self.0.as_str().into()), ("Payload", payload), ("Coalesce", false.into())],
        ));
    }

    fn take<'a>(&self, bytes: &mut &'a [u8]) -> Option<Item<'a>> {
        let mut rest = *bytes;
        let value = read_value_ref(&mut rest).ok()?;
        *bytes = rest;
        let ValueRef::Map(fields) = value else { return Some(Item::Other) };
        let item = fields.into_iter().find_map(|field| match field {
            (ValueRef::String(key), ValueRef::String(text)) => match (key.as_str()?, text.into_str()?) {
                ("Payload", payload) => Some(Item::Message(payload.as_bytes())),
                ("Error", why) if !why.is_empty() => Some(Item::Refused),
                _ => None,
            },
            (ValueRef::String(key), ValueRef::Binary(payload)) if key.as_str() == Some("Payload") => {
                Some(Item::Message(payload))
            }
            _ => None,
        });
        Some(item.unwrap_or(Item::Other))
    }
}
