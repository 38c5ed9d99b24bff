//! Servers of core NATS with their default settings, one on each host in a full mesh, and clients of their text protocol.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Instant;

use bruit_agent::terminal::failure::Failure;

use super::peer::Peer;
use super::{Carrier, Hosts, PATIENCE};
use crate::burst::{Burst, Dialect, Item, Outcome, READ_WITHIN, append};
use crate::interrupt;

/// A cluster of NATS.
pub(super) struct Nats<'a> {
    hosts: Hosts<'a>,
    /// Each server with the address for its clients.
    servers: Vec<(Peer, SocketAddr)>,
    subjects: usize,
}

impl<'a> Nats<'a> {
    /// Starts the servers. They learn of each other through the first one.
    pub(super) fn start(program: &Path, hosts: Hosts<'a>) -> Result<Self, Failure> {
        let (mut servers, mut routes) = (Vec::new(), None);
        for host in 0..hosts.count {
            let [clients, cluster] = hosts.free_addrs(host)?;
            let mut command = hosts.command(host, program);
            command.args([format!("--addr={}", clients.ip()), format!("--port={}", clients.port())]);
            command.args(["--log=/dev/stdout", "--cluster_name=race", &format!("--cluster=nats://{cluster}")]);
            let server = Peer::start(command.args(&routes), "Listening for route connections")?;
            servers.push((server, clients));
            routes.get_or_insert(format!("--routes=nats://{cluster}"));
        }
        Ok(Self { hosts, servers, subjects: 0 })
    }

    /// Connects a client, and waits until the server has processed these commands.
    fn client(&self, host: usize, commands: &str) -> Result<TcpStream, Failure> {
        let stream = self.hosts.connect(host, self.servers[host].1)?;
        let greet = || {
            (&stream).write_all(format!("CONNECT {{\"verbose\":false}}\r\n{commands}PING\r\n").as_bytes())?;
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            lines.find(|line| line == "PONG").ok_or(io::ErrorKind::UnexpectedEof)?;
            stream.set_read_timeout(Some(READ_WITHIN))
        };
        greet().map_err(Failure::doing("greeting a server of NATS")).map(|()| stream)
    }
}

impl Carrier for Nats<'_> {
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        self.subjects += 1;
        let subject = format!("t{}", self.subjects);
        let subscribers = (1..self.servers.len()).map(|host| self.client(host, &format!("SUB {subject} 1\r\n")));
        let (subscribers, publisher) = (subscribers.collect::<Result<Vec<_>, _>>()?, self.client(0, "")?);
        // A subscription takes time to reach the other servers. Send empty messages until each subscriber has one.
        let began = Instant::now();
        while !subscribers.iter().all(has_message) {
            interrupt::check()?;
            if began.elapsed() > PATIENCE {
                return Err(Failure::because("the servers of NATS have not formed a cluster"));
            }
            let probe = format!("PUB {subject} 0\r\n\r\n");
            (&publisher).write_all(probe.as_bytes()).map_err(Failure::doing("publishing"))?;
        }
        burst.run(&Core { head: format!("PUB {subject} {}\r\n", burst.size) }, &publisher, &subscribers)
    }
}

/// Waits briefly for a message, but leaves it unread.
fn has_message(stream: &TcpStream) -> bool {
    let mut bytes = [0; 64];
    stream.peek(&mut bytes).is_ok_and(|len| bytes[..len].windows(3).any(|word| word == b"MSG"))
}

/// Publications whose first line is `head`.
struct Core {
    head: String,
}

impl Dialect for Core {
    fn publish(&self, payload: &[u8], out: &mut Vec<u8>) {
        append(out, &[self.head.as_bytes(), payload, b"\r\n"]);
    }

    fn take<'a>(&self, bytes: &mut &'a [u8]) -> Option<Item<'a>> {
        let mut rest = *bytes;
        let first = line(&mut rest)?;
        // Payloads consist of digits, so they are lines too.
        let item = match first.first() {
            Some(b'M') => match line(&mut rest)? {
                [] => Item::Other,
                payload => Item::Message(payload),
            },
            Some(b'-') => Item::Refused,
            Some(_) | None => Item::Other,
        };
        *bytes = rest;
        Some(item)
    }
}

fn line<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let all = *bytes;
    all[..bytes.skip_until(b'\n').ok()?].strip_suffix(b"\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_messages_are_taken() {
        let all = b"PING\r\nMSG t 1 0\r\n\r\nMSG t 1 2\r\n42\r\n";
        for len in 0..=all.len() {
            let mut bytes = &all[..len];
            let items: Vec<_> = std::iter::from_fn(|| Core { head: String::new() }.take(&mut bytes)).collect();
            let ends = [6, 19, all.len()].into_iter().filter(|end| *end <= len);
            assert_eq!((items.len(), len - bytes.len()), (ends.clone().count(), ends.max().unwrap_or(0)));
            assert_eq!(matches!(items[..], [Item::Other, Item::Other, Item::Message(b"42")]), len == all.len());
        }
    }
}
