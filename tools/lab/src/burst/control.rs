//! The clients of an agent's control socket for a burst, in both framings. They follow `docs/control.md`, and share no code
//! with the agent.

use std::io::{self, BufRead, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use serde_json::{Value, json};

use super::{Dialect, Item, READ_WITHIN, append};
use crate::cluster::Cluster;
use crate::cluster::agents::Agents;

/// Settings of agents with budgets that are higher than what a machine can send.
pub(crate) const NO_BUDGETS: [(&str, &str); 2] =
    [("BRUIT_PROTOCOL_DATAGRAMS_PER_SECOND", "1000000"), ("BRUIT_PROTOCOL_BYTES_PER_SECOND", "1000000000")];
/// How long an agent may take to answer, or to read.
const PATIENCE: Duration = Duration::from_secs(120);
/// The offset of the field `event` in the line of a rumor, after the schema and the time.
const EVENT_AT: usize = r#"{"schema":1,"time":"2000-01-01T00:00:00.000Z","#.len();

/// The clients for urgent rumors on one topic.
#[derive(Clone, Copy, Debug)]
pub struct Control<'a> {
    /// The name of the topic, which must need no escapes in JSON.
    pub topic: &'a str,
    /// Whether to use frames, and not lines of JSON.
    pub is_compact: bool,
}

impl Control<'_> {
    /// Connects a subscriber to the agent at `path`.
    ///
    /// # Errors
    /// If the agent does not answer, or refuses.
    pub fn subscriber(&self, path: &Path) -> Result<UnixStream, Failure> {
        let mut request = json!({ "cmd": "subscribe", "topic": self.topic });
        if self.is_compact {
            request["framing"] = "compact".into();
        }
        connect(path, &request)
    }

    /// Connects a publisher to the agent at `path`.
    ///
    /// # Errors
    /// If the agent does not answer, or refuses.
    pub fn publisher(&self, path: &Path) -> Result<UnixStream, Failure> {
        connect(path, &json!({ "cmd": if self.is_compact { "publish_frames" } else { "info" } }))
    }

    /// Connects a publisher to the first agent, and a subscriber to each other one.
    pub(crate) fn clients(&self, agents: &Agents) -> Result<(UnixStream, Vec<UnixStream>), Failure> {
        let subscribers = (1..agents.members()).map(|member| self.subscriber(agents.control(member)?));
        Ok((self.publisher(agents.control(0)?)?, subscribers.collect::<Result<_, _>>()?))
    }
}

/// Sends a request on a new connection, and reads the first line of the answer.
pub(crate) fn connect(path: &Path, request: &Value) -> Result<UnixStream, Failure> {
    let open = || {
        let mut stream = UnixStream::connect(path)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        stream.write_all(format!("{request}\n").as_bytes())?;
        // Read no byte beyond the answer.
        let (mut line, mut byte) = (Vec::new(), [0]);
        while byte != *b"\n" {
            stream.read_exact(&mut byte)?;
            line.extend(byte);
        }
        if let Some(why) = serde_json::from_slice::<Value>(&line)?.get("error") {
            return Err(io::Error::other(why.to_string()));
        }
        stream.set_read_timeout(Some(READ_WITHIN)).map(|()| stream)
    };
    open().map_err(Failure::doing(format_args!("asking {} {request}", path.display())))
}

impl Dialect for Control<'_> {
    fn publish(&self, payload: &[u8], out: &mut Vec<u8>) {
        let topic = self.topic.as_bytes();
        if self.is_compact {
            let len = (4 + topic.len() + payload.len()) as u32;
            append(out, &[&len.to_be_bytes(), &[2, 0], &(topic.len() as u16).to_be_bytes(), topic, payload]);
        } else {
            let head = br#"{"cmd":"publish","class":"urgent","topic":""#;
            append(out, &[head, topic, br#"","payload":""#, payload, b"\"}\n"]);
        }
    }

    fn take<'a>(&self, bytes: &mut &'a [u8]) -> Option<Item<'a>> {
        if self.is_compact {
            let (len, rest) = bytes.split_first_chunk()?;
            let frame;
            (frame, *bytes) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
            return Some(match frame {
                [0, text @ ..] => document(text),
                [1, rumor @ ..] => Item::Message(rumor),
                _ => Item::Other,
            });
        }
        let (line, rest) = bytes.split_at({ *bytes }.skip_until(b'\n').ok()?);
        let line = line.strip_suffix(b"\n")?;
        *bytes = rest;
        Some(if line.get(EVENT_AT..).is_some_and(|fields| fields.starts_with(br#""event":"rumor","#)) {
            Item::Message(&line[..line.len() - 2])
        } else if line.starts_with(br#"{"schema":1,"id":"#) {
            Item::Other
        } else {
            document(line)
        })
    }
}

fn document(text: &[u8]) -> Item<'static> {
    let document: Value = serde_json::from_slice(text).unwrap_or_default();
    let number = |key: &str| document[key].as_u64().unwrap_or_default();
    match document["event"].as_str() {
        Some("resync") => Item::Lost(number("lost")),
        Some("rumors_lost") => Item::Lost(number("to") + 1 - number("from")),
        None if document["error"].is_string() => Item::Refused,
        Some(_) | None => Item::Other,
    }
}
