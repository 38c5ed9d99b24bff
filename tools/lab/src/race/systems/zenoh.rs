//! Peers of Zenoh. Zenoh is a library, so each host has one process that is both the node and its client: the program in
//! `benches/zenoh`. All subscribers connect to the publisher.

use std::path::Path;
use std::time::{Duration, Instant};

use bruit_terminal::failure::Failure;

use super::process::Process;
use super::{Carrier, Hosts, PATIENCE};
use crate::burst::{Burst, Heard, Outcome};
use crate::interrupt;

/// A publisher and its subscribers.
pub(super) struct Zenoh {
    publisher: Process,
    subscribers: Vec<Process>,
}

impl Zenoh {
    /// Starts the peers, and waits until messages reach all subscribers.
    pub(super) fn start(program: &Path, hosts: Hosts<'_>) -> Result<Self, Failure> {
        let [addr] = hosts.free_addrs(0)?;
        let start =
            |host, role| Process::start(hosts.command(host, program).arg(role).arg(addr.to_string()), "started");
        let publisher = start(0, "publisher")?;
        let subscribers = (1..hosts.count).map(|host| start(host, "subscriber")).collect::<Result<Vec<_>, _>>()?;
        let began = Instant::now();
        for subscriber in &subscribers {
            while !subscriber.lines.try_iter().any(|(_, line)| line == "ready") {
                if began.elapsed() > PATIENCE {
                    return Err(Failure::because("the peers of Zenoh have not connected"));
                }
                publisher.tell("probe")?;
                interrupt::sleep(Duration::from_millis(50), |_| {})?;
            }
        }
        Ok(Self { publisher, subscribers })
    }
}

impl Carrier for Zenoh {
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        let within = PATIENCE + Duration::from_secs(burst.within_s);
        self.subscribers.iter().try_for_each(|subscriber| subscriber.tell(&burst.line()))?;
        self.subscribers.iter().try_for_each(|subscriber| subscriber.wait_for("listening"))?;
        self.publisher.tell(&burst.line())?;
        let began_ns = self.publisher.find(within, |line| line.parse().ok())?;
        self.subscribers.iter().try_for_each(|subscriber| subscriber.wait_for("over"))?;
        let counts =
            |subscriber: &Process| subscriber.tell("counts").and_then(|()| subscriber.find(PATIENCE, Heard::parse));
        Ok(Outcome::of(burst, began_ns, &self.subscribers.iter().map(counts).collect::<Result<Vec<_>, _>>()?))
    }
}
