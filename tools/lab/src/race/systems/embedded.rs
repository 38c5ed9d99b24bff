//! Programs that embed a library: `bruit-client`, or the one in `benches/zenoh`. Each host has one process, which is both
//! the node and its client. The subscribers get the address of the publisher.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;

use super::peer::Peer;
use super::{Carrier, Hosts, PATIENCE, System};
use crate::burst::{Burst, Heard, Outcome};
use crate::folder::Folder;
use crate::tool;
use crate::{encryption, interrupt};

/// A publisher and its subscribers.
pub(super) struct Embedded {
    publisher: Peer,
    subscribers: Vec<Peer>,
    _secrets: Option<Folder>,
}

impl Embedded {
    /// Starts the processes, and waits until messages reach all subscribers.
    pub(super) fn start(system: System, program: &Path, hosts: Hosts<'_>, is_encrypted: bool) -> Result<Self, Failure> {
        let addrs = hosts.one_addr_each()?;
        let secrets = is_encrypted.then(|| make_secrets(system, &addrs[..1])).transpose()?;
        let start = |host: usize| {
            let mut command = hosts.command(host, program);
            command.args([addrs[host], addrs[0]].map(|addr| addr.to_string()));
            Peer::spawn(command.args(secrets.iter().map(Folder::path)))
        };
        let publisher = start(0)?;
        publisher.wait_for("started")?;
        let subscribers = (1..hosts.count).map(start).collect::<Result<Vec<_>, _>>()?;
        subscribers.iter().try_for_each(|subscriber| subscriber.wait_for("started"))?;
        wait_until_ready(std::slice::from_ref(&publisher), &subscribers)?;
        Ok(Self { publisher, subscribers, _secrets: secrets })
    }
}

/// Lets the publishers send probes until all subscribers have had them.
pub(super) fn wait_until_ready(publishers: &[Peer], subscribers: &[Peer]) -> Result<(), Failure> {
    let began = Instant::now();
    for subscriber in subscribers {
        while !subscriber.lines.try_iter().any(|(_, line)| line == "ready") {
            if began.elapsed() > PATIENCE {
                return Err(Failure::because("the subscribers have not connected"));
            }
            publishers.iter().try_for_each(|publisher| publisher.tell("probe"))?;
            interrupt::sleep(Duration::from_millis(50), |_| {})?;
        }
    }
    Ok(())
}

/// Returns a folder with a new key for bruit, or with a new certificate of the publishers for Zenoh.
pub(super) fn make_secrets(system: System, publishers: &[SocketAddr]) -> Result<Folder, Failure> {
    let folder = Folder::make("lab-keys")?;
    if system.is_bruit() {
        return encryption::write(&encryption::draw()?, folder.path()).map(|_| folder);
    }
    let names = publishers.iter().map(|addr| format!("IP:{}", addr.ip())).collect::<Vec<_>>().join(",");
    let request = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=race \
         -addext subjectAltName={names} -addext basicConstraints=critical,CA:FALSE"
    );
    let [key, certificate] = ["tls.key", "tls.crt"].map(|file| folder.path().join(file).display().to_string());
    let args: Vec<_> = request.split(' ').chain(["-keyout", &key, "-out", &certificate]).collect();
    tool::run("openssl", &args, "").map_err(|failure| failure.advise("TLS needs Debian's package `openssl`"))?;
    Ok(folder)
}

impl Carrier for Embedded {
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        let within = PATIENCE + Duration::from_secs(burst.within_s);
        self.subscribers.iter().try_for_each(|subscriber| subscriber.tell(&burst.line()))?;
        self.subscribers.iter().try_for_each(|subscriber| subscriber.wait_for("listening"))?;
        self.publisher.tell(&burst.line())?;
        let began_ns = self.publisher.find(within, |line| line.parse().ok())?;
        self.subscribers.iter().try_for_each(|subscriber| subscriber.wait_for("over"))?;
        let counts =
            |subscriber: &Peer| subscriber.tell("counts").and_then(|()| subscriber.find(PATIENCE, Heard::parse));
        Ok(Outcome::of(burst, began_ns, &self.subscribers.iter().map(counts).collect::<Result<Vec<_>, _>>()?))
    }
}
