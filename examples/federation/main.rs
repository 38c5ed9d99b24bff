//! Three clusters of four members form a federation, and one of them loses both of its relays, one after the other.
//!
//! ```sh
//! cargo run --example federation
//! ```
//!
//! `member.rs` has the part to copy, and `README.md` beside it the design and its limits. This file runs all members on a
//! network in memory. On real hosts, pass `Member::start` two builders with a port and seeds each.

mod member;
mod message;

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::testing::Network;
use bruit::{Class, Topic};

use crate::member::{Member, RELAYS, relays};
use crate::message::Message;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const CLUSTERS: [&str; 3] = ["east", "north", "west"];
const MEMBERS: usize = 4;
/// The topic that is relayed.
const ALERTS: &str = "alerts";
/// The limit of every step. A step ends as soon as it has its result.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The time after which a further alert is published if the last one has not reached everybody.
const PUBLISH_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// A member, and all that its program has received.
struct Host {
    name: String,
    member: Arc<Member>,
    inbox: Receiver<Message>,
    received: Vec<Message>,
}

impl Host {
    fn has(&mut self, text: &str) -> bool {
        self.received.extend(self.inbox.try_iter());
        self.received.iter().any(|message| message.payload == text.as_bytes())
    }
}

struct Federation {
    network: Network,
    /// A permanent member of the upper cluster. It is the seed for the relays, which change, and reads the summaries.
    hub: Handle,
    /// The hosts that are running.
    hosts: Vec<Host>,
    published: u32,
}

impl Federation {
    fn start() -> Result<Self> {
        let network = Network::new();
        let hub = network.builder("hub").cluster("upper").start()?;
        let mut hosts = Vec::new();
        for cluster in CLUSTERS {
            for name in (1..=MEMBERS).map(|nth| format!("{cluster}-{nth}")) {
                let upper = network.builder(&upper_name(&name)).cluster("upper").seed(hub.addr());
                let (member, inbox) = Member::start(cluster, &[Topic::new(ALERTS)], network.builder(&name), upper)?;
                hosts.push(Host { name, member, inbox, received: Vec::new() });
            }
        }
        Ok(Self { network, hub, hosts, published: 0 })
    }

    /// Returns the relays of a cluster, if exactly these are in the upper cluster, and their summaries are right.
    fn settled_relays(&self, cluster: &str) -> Option<Vec<String>> {
        let running: Vec<&Host> = self.hosts.iter().filter(|host| host.member.cluster == cluster).collect();
        let (lower, upper) = (running.first()?.member.node.view(), self.hub.view());
        let chosen = relays(&lower);
        let expected: BTreeSet<_> = chosen.iter().map(|name| (upper_name(name), Some(running.len()))).collect();
        let found: BTreeSet<_> = (upper.select().with_tag("cluster", cluster).members())
            .map(|relay| (relay.name().to_owned(), relay.attribute("members").and_then(|value| value.parse())))
            .collect();
        let is_whole = lower.members().iter().map(|member| member.name()).eq(running.iter().map(|host| &host.name));
        (is_whole && chosen.len() == RELAYS && found == expected).then_some(chosen)
    }

    /// Waits until the hub has the right summary of a cluster from each of its relays, and returns these.
    fn wait_for_summary(&self, cluster: &str) -> Result<Vec<String>> {
        let relays = within(TIMEOUT, || self.settled_relays(cluster)).ok_or(format!("no summary of {cluster}"))?;
        let members = self.hosts.iter().filter(|host| host.member.cluster == cluster).count();
        println!("the hub reads that {cluster} has {members} members, from the relays {}", relays.join(" and "));
        Ok(relays)
    }

    /// Publishes alerts in a cluster until one has reached all other hosts. On a machine that is not overloaded, the
    /// first one does.
    fn alert_from(&mut self, cluster: &str) -> Result<()> {
        let publisher = self.hosts.iter().find(|host| host.member.cluster == cluster).ok_or("no host runs")?;
        let (name, member, began) = (publisher.name.clone(), Arc::clone(&publisher.member), Instant::now());
        while began.elapsed() < TIMEOUT {
            self.published += 1;
            let text = format!("alert {} of {name}", self.published);
            if let Err(error) = member.publish(Topic::new(ALERTS), Class::Urgent, text.as_bytes()) {
                eprintln!("{name}: {error}");
            }
            let all_have_it = || self.hosts.iter_mut().all(|host| host.name == name || host.has(&text)).then_some(());
            if within(PUBLISH_AGAIN_AFTER, all_have_it).is_some() {
                println!("{text} has reached all {} other hosts", self.hosts.len() - 1);
                return Ok(());
            }
        }
        Err(format!("no alert of {name} has reached all hosts").into())
    }

    /// Ends both nodes of a host, as `kill -9` does.
    fn kill(&mut self, name: &str) {
        println!("\nthe relay {name} is killed");
        self.network.kill(&upper_name(name));
        self.network.kill(name);
        self.hosts.retain(|host| host.name != name);
    }
}

/// Returns the name of a host's second node. A network in memory needs another name for each node.
fn upper_name(host: &str) -> String {
    format!("{host}.upper")
}

/// Repeats a question until it has an answer, or the time is over.
fn within<T>(time: Duration, mut question: impl FnMut() -> Option<T>) -> Option<T> {
    let began = Instant::now();
    loop {
        let answer = question();
        if answer.is_some() || began.elapsed() > time {
            return answer;
        }
        sleep(Duration::from_millis(10));
    }
}

/// Plays the whole story. In the end, alerts can enter and leave `east` only through members that have taken over.
fn play() -> Result<Federation> {
    let mut federation = Federation::start()?;
    for cluster in ["west", "north"] {
        federation.wait_for_summary(cluster)?;
    }
    let first_relays = federation.wait_for_summary("east")?;
    for cluster in CLUSTERS {
        federation.alert_from(cluster)?;
    }
    for relay in &first_relays {
        federation.kill(relay);
        // The other relay carries this one, before anybody has noticed the death.
        federation.alert_from("east")?;
        federation.wait_for_summary("east")?;
        federation.alert_from("east")?;
        federation.alert_from("west")?;
    }
    Ok(federation)
}

fn main() -> Result<()> {
    play().map(drop)
}

#[test]
fn other_members_take_over_from_killed_relays() -> Result<()> {
    let mut federation = play()?;
    let survivors = federation.hosts.iter().filter(|host| host.member.cluster == "east").map(|host| host.name.clone());
    let survivors: BTreeSet<String> = survivors.collect();
    assert_eq!(survivors.len(), MEMBERS - RELAYS);
    assert_eq!(BTreeSet::from_iter(federation.wait_for_summary("east")?), survivors);

    for host in &mut federation.hosts {
        host.received.extend(host.inbox.try_iter());
        let mut texts = BTreeSet::new();
        for message in &host.received {
            let text = std::str::from_utf8(&message.payload)?;
            let (_, publisher) = text.split_once(" of ").ok_or("this is no alert")?;
            assert!(texts.insert(text), "{} has got {text} twice", host.name);
            assert_ne!(publisher, host.name, "{text} has come back");
            assert!(publisher.starts_with(&message.cluster), "{text} has come from {}", message.cluster);
        }
        let clusters: BTreeSet<&str> = host.received.iter().map(|message| message.cluster.as_str()).collect();
        assert!(CLUSTERS.iter().all(|cluster| *cluster == host.member.cluster || clusters.contains(cluster)));
    }
    Ok(())
}
