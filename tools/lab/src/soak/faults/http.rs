//! Sends HTTP requests to the agents, in their network namespace.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use nix::sched::{CloneFlags, setns};

use super::super::fleet::Fleet;

/// How long an agent may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Returns the status and the body of the response to a GET request.
pub fn get(fleet: &Fleet<'_>, addr: SocketAddr, path: &str) -> io::Result<(u16, String)> {
    let namespace = fleet.network.as_ref().map(|network| network.file(0));
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    // A thread stays in the namespace that it has entered.
    let asking = std::thread::spawn(move || {
        if let Some(namespace) = namespace {
            setns(File::open(namespace)?, CloneFlags::CLONE_NEWNET)?;
        }
        let mut stream = TcpStream::connect_timeout(&addr, ANSWER_WITHIN)?;
        stream.set_read_timeout(Some(ANSWER_WITHIN))?;
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response).map(|_| response)
    });
    let response = asking.join().map_err(|_| io::ErrorKind::Other)??;
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    let body = response.split_once("\r\n\r\n").map(|(_, body)| body.to_owned());
    status.zip(body).ok_or_else(|| io::ErrorKind::InvalidData.into())
}
