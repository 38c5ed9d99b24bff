//! Tests how agents on different hosts find each other.
//!
//! Each host is a network namespace with its own hosts file. The tests create and remove them, use no real resolver,
//! and send no datagram to other networks. Without root, `ip` or `nft`, a test prints a notice and passes.

mod links;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::doctor::said;
use crate::support::{self, Running, TIMEOUT, bruit, command_of, end_of, scratch, until};

/// Hosts on one switch, with the addresses 10.77.0.1, 10.77.0.2 and so on. Dropping this value removes the hosts.
struct Hosts {
    name: String,
    dir: PathBuf,
    spaces: Vec<String>,
}

/// Runs a command until it ends.
///
/// # Errors
/// The standard error of the command, or the reason why it could not be run.
fn done(command: &mut Command) -> Result<(), String> {
    match command.output() {
        Ok(done) if done.status.success() => Ok(()),
        Ok(done) => Err(format!("{command:?}: {}", String::from_utf8_lossy(&done.stderr).trim())),
        Err(error) => Err(format!("{command:?}: {error}")),
    }
}

fn ip(args: &[&str]) -> Result<(), String> {
    done(Command::new("ip").args(args))
}

impl Hosts {
    /// Creates hosts that are not connected yet. Returns `None` if the test does not run as root, or if `ip` or the
    /// bridges of the kernel are not available.
    fn new(test: &str, hosts: u8) -> Option<Self> {
        static NETWORKS: AtomicU32 = AtomicU32::new(0);
        let nth = NETWORKS.fetch_add(1, Ordering::Relaxed);
        let mut network = Self { name: format!("bh{}-{nth}-", std::process::id()), dir: scratch(test), spaces: vec![] };
        if let Err(why) = network.build(hosts) {
            crate::not_run::not_run(&format!("it needs root and iproute2 to make network namespaces ({why})"));
            return None;
        }
        Some(network)
    }

    fn build(&mut self, hosts: u8) -> Result<(), String> {
        let switch = self.space("sw");
        ip(&["netns", "add", &switch])?;
        self.spaces.push(switch.clone());
        ip(&["-n", &switch, "link", "add", "br0", "type", "bridge"])?;
        ip(&["-n", &switch, "link", "set", "br0", "up"])?;
        for host in 1..=hosts {
            let space = self.space(&host.to_string());
            ip(&["netns", "add", &space])?;
            self.spaces.push(space.clone());
            fs::create_dir_all(Path::new("/etc/netns").join(&space)).map_err(|error| format!("/etc/netns: {error}"))?;
            self.names(host, "");
            self.write(host, "resolv.conf", "nameserver 127.0.0.1\n");
            let port = format!("h{host}");
            ip(&["-n", &space, "link", "add", "eth0", "type", "veth", "peer", "name", &port, "netns", &switch])?;
            ip(&["-n", &switch, "link", "set", &port, "master", "br0", "up"])?;
            ip(&["-n", &space, "link", "set", "lo", "up"])?;
        }
        Ok(())
    }

    /// Like [`Hosts::new`], but connects all hosts to the network.
    fn connected(test: &str, hosts: u8) -> Option<Self> {
        let network = Self::new(test, hosts)?;
        (1..=hosts).for_each(|host| network.connect(host));
        Some(network)
    }

    fn space(&self, host: &str) -> String {
        format!("{}{host}", self.name)
    }

    fn on(&self, host: u8, args: &[&str]) {
        ip(&[&["-n", &self.space(&host.to_string())], args].concat()).expect("the host is there");
    }

    /// Returns the lines of `ip` about the IPv6 addresses that the kernel still checks.
    fn tentative(&self, host: u8) -> String {
        let space = self.space(&host.to_string());
        let shown = Command::new("ip").args(["-n", &space, "-6", "addr", "show", "dev", "eth0", "tentative"]).output();
        String::from_utf8(shown.expect("ip(8)").stdout).expect("text")
    }

    fn connect(&self, host: u8) {
        self.on(host, &["addr", "add", &format!("10.77.0.{host}/24"), "dev", "eth0"]);
        self.on(host, &["link", "set", "eth0", "up"]);
    }

    /// Sets the port of the switch to which a host is connected `up` or `down`. The host keeps its addresses.
    fn set_port(&self, host: u8, state: &str) {
        ip(&["-n", &self.space("sw"), "link", "set", &format!("h{host}"), state]).expect("the port is there");
    }

    fn write(&self, host: u8, file: &str, text: &str) {
        // Write into the existing file. It is mounted in the agent's namespace, where a new file with the same path
        // would not appear.
        let path = Path::new("/etc/netns").join(self.space(&host.to_string())).join(file);
        fs::write(path, text).expect("our own file");
    }

    /// Sets the names that a host can resolve, as lines of its hosts file.
    fn names(&self, host: u8, lines: &str) {
        self.write(host, "hosts", &format!("127.0.0.1 localhost\n{lines}"));
    }

    /// Loads nftables rules on a host, such as an address translation.
    fn nft(&self, host: u8, rules: &str) -> Result<(), String> {
        let space = self.space(&host.to_string());
        let file = self.dir.join("rules");
        fs::write(&file, rules).expect("our own file");
        done(Command::new("ip").args(["netns", "exec", &space, "nft", "-f"]).arg(&file))
    }

    /// Sends a request to the HTTP port 9464 of a host. Returns the whole response.
    fn get(&self, host: u8, path: &str) -> String {
        self.get_from(host, "127.0.0.1", path)
    }

    /// Sends a request from a host to the HTTP port 9464 of an address. Returns the whole response.
    fn get_from(&self, host: u8, to: &str, path: &str) -> String {
        let script = format!("exec 3<>/dev/tcp/{to}/9464; printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3");
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.space(&host.to_string()), "bash", "-c", &script]);
        support::run(command, "").stdout
    }

    /// Starts an agent on a host, and waits until it has started.
    fn start(&self, host: u8, name: &str, args: &[&str]) -> Agent {
        let mut agent = self.spawn(host, name, args);
        agent.started = agent.log("started");
        agent
    }

    /// Starts an agent on a host without waiting for it.
    fn spawn(&self, host: u8, name: &str, args: &[&str]) -> Agent {
        let control = self.dir.join(format!("{name}.sock")).to_str().expect("a plain path").to_owned();
        let program = env!("CARGO_BIN_EXE_bruit");
        let space = self.space(&host.to_string());
        let mut command = command_of(Path::new("ip"), &["netns", "exec", &space, program]);
        command.args(["agent", "--name", name, "--control", &control]);
        command.args(["--log-format", "json"]).args(args).env("BRUIT_IN_MEMORY", "true");
        let (child, lines) = Running::piped(command.stdin(Stdio::null()));
        Agent { child, control, started: Value::Null, lines }
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for space in &self.spaces {
            // If a test has failed, some of these namespaces and folders may not exist.
            let _ = Command::new("ip").args(["netns", "del", space]).status();
            let _ = fs::remove_dir_all(Path::new("/etc/netns").join(space));
        }
    }
}

struct Agent {
    child: Running,
    control: String,
    /// The first log line of the agent, with the event `started`.
    started: Value,
    lines: BufReader<ChildStdout>,
}

impl Agent {
    /// Returns the log lines up to the next one with this event, including that one.
    fn log_until(&mut self, event: &str) -> Vec<Value> {
        let mut seen = Vec::new();
        let mut line = String::new();
        while self.lines.read_line(&mut line).expect("a line") > 0 {
            seen.push(serde_json::from_str::<Value>(&line).unwrap_or_else(|e| panic!("{e}: {line:?}")));
            if seen[seen.len() - 1]["event"] == event {
                return seen;
            }
            line.clear();
        }
        panic!("the log has ended without `{event}`: {seen:?}")
    }

    fn log(&mut self, event: &str) -> Value {
        self.log_until(event).pop().expect("it ends with that line")
    }

    fn ask(&self, args: &[&str]) -> support::Outcome {
        bruit(&[args, &["--control", &self.control]].concat(), "")
    }

    fn waits_for(&self, members: &str) {
        let waited = self.ask(&["wait", "--members", members, "--timeout", TIMEOUT]);
        assert_eq!(waited.code, 0, "{}{}", waited.stderr, self.ask(&["members"]).stdout);
    }

    /// Waits until this agent sees the member `name` at the address `addr`.
    fn sees_at(&mut self, name: &str, addr: &str) {
        loop {
            self.log("up");
            let members = self.ask(&["members", "--json"]).json();
            let list = members["members"].as_array().expect("a list").clone();
            if list.iter().any(|m| m["name"] == name && m["addr"] == addr) {
                return;
            }
        }
    }
}

#[test]
fn shared_name_merges_separate_clusters() {
    let Some(hosts) = Hosts::connected("apart", 2) else { return };
    let mut agents = [1, 2].map(|host| {
        hosts.names(host, &format!("10.77.0.{host} peers\n"));
        hosts.start(host, &format!("n{host}"), &["--join", "peers"])
    });
    for agent in &mut agents {
        assert_eq!(agent.log("joined")["members"], json!(1));
    }
    [1, 2].iter().for_each(|host| hosts.names(*host, "10.77.0.1 peers\n10.77.0.2 peers\n"));
    agents.iter().for_each(|agent| agent.waits_for("2"));
}

#[test]
fn stale_names_do_not_prevent_joining() {
    let Some(hosts) = Hosts::connected("stale", 3) else { return };
    [1, 2, 3].iter().for_each(|host| hosts.names(*host, "10.77.0.101 peers\n10.77.0.102 peers\n"));
    let mut single = hosts.start(1, "single", &["--join", "peers"]);
    let pair = [2, 3].map(|host| hosts.start(host, &format!("n{host}"), &["--join", "peers"]));
    hosts.names(1, "10.77.0.1 peers\n");
    [2, 3].iter().for_each(|host| hosts.names(*host, "10.77.0.2 peers\n10.77.0.3 peers\n"));
    pair.iter().for_each(|agent| agent.waits_for("2"));
    assert_eq!(single.log("joined")["members"], json!(1));
}

#[test]
fn own_and_unreachable_seeds_are_ignored() {
    let Some(hosts) = Hosts::connected("mislead", 2) else { return };
    for host in [1, 2] {
        hosts.on(host, &["addr", "add", &format!("fd00::{host}/64"), "dev", "eth0", "nodad"]);
    }
    // Debian's installer maps a host's own name to 127.0.1.1. The other host's first address is an IPv6 address.
    hosts.names(1, "127.0.1.1 one\nfd00::2 two\n10.77.0.2 two\n");
    hosts.names(2, "fd00::1 one\n10.77.0.1 one\n127.0.1.1 two\n");
    let agents =
        [(1, "one"), (2, "two")].map(|(host, name)| hosts.start(host, name, &["--join", "one", "--join", "two"]));
    for (agent, addr) in agents.iter().zip(["10.77.0.1:4100", "10.77.0.2:4100"]) {
        assert_eq!(agent.started["addr"], addr);
        agent.waits_for("2");
    }
}

#[test]
fn clients_rejoin_replaced_servers() {
    let Some(hosts) = Hosts::connected("replaced", 3) else { return };
    hosts.names(2, "10.77.0.1 servers\n");
    let old = hosts.start(1, "old", &[]);
    let client = hosts.start(2, "client", &["--join", "servers:4100"]);
    client.waits_for("2");
    drop(old);
    hosts.names(2, "10.77.0.3 servers\n");
    let new = hosts.start(3, "new", &[]);
    assert_eq!(client.ask(&["wait", "--members", "1", "--state", "dead"]).code, 0);
    client.waits_for("2");
    new.waits_for("2");
}

#[test]
fn sighup_resolves_names_at_once() {
    let Some(hosts) = Hosts::connected("hangup", 3) else { return };
    hosts.names(1, "10.77.0.2 peers\n");
    let second = hosts.start(2, "b", &[]);
    let first = hosts.start(1, "a", &["--join", "peers"]);
    first.waits_for("2");
    // An agent that already sees other members resolves the names of its seeds only once a minute, which is longer than
    // this test waits. SIGHUP makes the agent resolve them at once.
    hosts.names(1, "10.77.0.2 peers\n10.77.0.3 peers\n");
    let third = hosts.start(3, "c", &[]);
    first.child.signal("HUP");
    [&first, &second, &third].iter().for_each(|agent| agent.waits_for("3"));
}

#[test]
fn partitions_end_with_one_summary() {
    let Some(hosts) = Hosts::connected("partition", 3) else { return };
    let [mut a, b, mut c] = [1, 2, 3].map(|host| {
        let (name, bind) = (format!("n{host}"), format!("10.77.0.{host}:4100"));
        let args = ["--bind", &bind, "--join", "10.77.0.1", "--profile", "local", "--voters", "3"];
        hosts.start(host, &name, &args)
    });
    [&a, &b, &c].iter().for_each(|agent| agent.waits_for("3"));
    hosts.set_port(3, "down");
    for (agent, dead, standing) in [(&a, "1", "majority"), (&b, "1", "majority"), (&c, "2", "minority")] {
        assert_eq!(agent.ask(&["wait", "--members", dead, "--state", "dead"]).code, 0);
        assert_eq!(agent.ask(&["wait", "--standing", standing]).code, 0);
    }
    assert_eq!(
        [(&b, "red"), (&c, "blue")].map(|(agent, value)| agent.ask(&["set", "color", value, "--quick"]).code),
        [0, 0]
    );

    hosts.set_port(3, "up");
    for (agent, mut back) in [(&mut a, vec!["n3"]), (&mut c, vec!["n1", "n2"])] {
        let mut seen = agent.log_until("partition_healed");
        let healed = seen.pop().expect("it ends with that line");
        let standing = seen.iter().rfind(|line| line["event"] == "standing").expect("it was reported");
        assert_eq!(standing["standing"], "majority", "{standing}");
        assert_eq!((&healed["members"], &healed["conflicts"]), (&json!(back.len()), &json!(["color"])), "{healed}");
        let names = healed["names"].as_array().expect("a list");
        back.retain(|name| !names.contains(&json!(name)));
        assert!(back.is_empty(), "{healed}");
        assert_eq!(agent.ask(&["conflicts"]).code, 4);
    }
}

#[test]
fn address_changes_cause_no_death() {
    let Some(hosts) = Hosts::new("moves", 2) else { return };
    hosts.connect(1);
    let mut first = hosts.start(1, "a", &[]);
    let second = hosts.start(2, "b", &["--join", "10.77.0.1"]);
    assert_eq!(second.started["addr"], "127.0.0.1:4100");
    hosts.connect(2);
    first.sees_at("b", "10.77.0.2:4100");

    hosts.on(2, &["addr", "del", "10.77.0.2/24", "dev", "eth0"]);
    hosts.on(2, &["addr", "add", "10.77.0.22/24", "dev", "eth0"]);
    let seen = first.log_until("up");
    assert_eq!(seen[seen.len() - 1]["addr"], "10.77.0.22:4100", "{seen:?}");
    assert!(seen.iter().all(|line| line["event"] != "failed"), "{seen:?}");
    assert_eq!(second.ask(&["info", "--json"]).json()["addr"], "10.77.0.22:4100");
}

#[test]
fn renumbered_clusters_reunite_by_name() {
    let Some(hosts) = Hosts::connected("renumbered", 2) else { return };
    let both = |names: &str| [1, 2].iter().for_each(|host| hosts.names(*host, names));
    both("10.77.0.1 peers\n10.77.0.2 peers\n");
    let mut agents =
        [1, 2].map(|host| hosts.start(host, &format!("n{host}"), &["--profile", "local", "--join", "peers"]));
    agents.iter().for_each(|agent| agent.waits_for("2"));
    both("10.78.0.1 peers\n10.78.0.2 peers\n");
    for host in [1, 2] {
        hosts.on(host, &["addr", "del", &format!("10.77.0.{host}/24"), "dev", "eth0"]);
        hosts.on(host, &["addr", "add", &format!("10.78.0.{host}/24"), "dev", "eth0"]);
    }
    // Each agent considers the other one dead until it has found the other one's new address.
    agents
        .iter_mut()
        .for_each(|agent| assert_eq!(agent.log("address_changed")["to"].as_str().map(|to| &to[..7]), Some("10.78.0")));
    agents.iter().for_each(|agent| agent.waits_for("2"));
}

#[test]
fn only_automatic_addresses_are_corrected() {
    let Some(hosts) = Hosts::connected("bridge", 3) else { return };
    for host in [1, 2, 3] {
        // This address exists on each host and is listed before the reachable one, like the address of a container
        // bridge.
        hosts.on(host, &["addr", "add", "172.17.0.1/32", "dev", "lo"]);
    }
    // The profile `local` has shorter probe intervals and suspicion timeouts, so the test takes less time.
    let mut chosen = hosts.start(1, "chosen", &["--profile", "local"]);
    assert_eq!(chosen.started["addr"], "172.17.0.1:4100");
    let mut other = hosts.start(2, "other", &["--profile", "local", "--join", "10.77.0.1"]);
    assert_eq!(chosen.log("address_changed")["to"], "10.77.0.1:4100");
    other.sees_at("chosen", "10.77.0.1:4100");

    let mut given =
        hosts.start(3, "given", &["--profile", "local", "--join", "10.77.0.1", "--advertise", "172.17.0.1"]);
    let told = given.log("unreachable");
    assert_eq!((&told["addr"], &told["seen"]), (&json!("172.17.0.1:4100"), &json!("10.77.0.3:4100")));
    assert_eq!(given.ask(&["info", "--json"]).json()["addr"], "172.17.0.1:4100");
}

#[test]
fn silent_resolvers_do_not_block_agents() {
    let Some(hosts) = Hosts::connected("silent", 1) else { return };
    // With a permanent neighbour entry for an absent host, datagrams to it are lost without an error.
    hosts.on(1, &["neigh", "add", "10.77.0.99", "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "permanent"]);
    hosts.write(1, "resolv.conf", "nameserver 10.77.0.99\noptions timeout:30 attempts:5\n");
    let mut waiting = hosts.spawn(1, "waiting", &["--join", "s1.example", "--bind", "0.0.0.0:4101"]);
    let mut running = hosts.start(1, "running", &[]);
    running.log("joined");
    let asked = running.ask(&["join", "s1.example", "--json"]).json();
    assert_eq!(asked, json!({"schema": 1, "asked": [], "waiting": ["s1.example:4100"]}));

    assert!(waiting.log("message")["message"].as_str().is_some_and(|text| text.contains("s1.example:4100")));
    waiting.child.signal("TERM");
    assert_eq!(end_of(&mut waiting.child.0, Duration::from_secs(60)), Some(0), "the resolver gives up after 150 s");
}

#[test]
fn self_seeded_agents_found_a_cluster() {
    let Some(hosts) = Hosts::connected("service", 1) else { return };
    hosts.on(1, &["route", "add", "10.96.0.10/32", "dev", "eth0"]);
    let rules = "table ip service {\n chain out {\n  type nat hook output priority -100\n  ip daddr 10.96.0.10 udp dport 4100 dnat to 10.77.0.1\n }\n}\n";
    if let Err(why) = hosts.nft(1, rules) {
        return crate::not_run::not_run(&format!("it needs nftables to translate an address ({why})"));
    }
    // An agent with a key does not trust its own hello, since anybody can reflect that. It waits for a second agent.
    let mut first = hosts.start(1, "first", &["--join", "10.96.0.10", "--unsealed"]);
    assert_eq!(first.log("joined")["members"], json!(1));
}

#[test]
fn a_local_page_leaves_other_hosts_only_checks_and_metrics() {
    let Some(hosts) = Hosts::connected("local-page", 2) else { return };
    let _a = hosts.start(1, "a", &["--http", "0.0.0.0:9464", "--http-local-page"]);
    let status = |host, to, path| hosts.get_from(host, to, path).split(' ').nth(1).unwrap_or_default().to_owned();
    for path in ["/healthz", "/readyz", "/metrics"] {
        support::until(path, || status(2, "10.77.0.1", path) == "200");
    }
    for path in ["/", "/status.json", "/targets.json", "/links.json", "/keys.json", "/members/a.json"] {
        assert_eq!(status(2, "10.77.0.1", path), "403", "{path}");
    }
    assert_eq!([status(1, "127.0.0.1", "/"), status(1, "127.0.0.1", "/status.json")], ["200", "200"]);
}

#[test]
fn failed_joins_are_explained() {
    let Some(hosts) = Hosts::connected("nobody", 2) else { return };
    let mut other = hosts.start(1, "other", &["--cluster", "another"]);
    other.log("joined");
    let mut wrong = hosts.start(2, "wrong", &["--join", "10.77.0.1"]);
    assert_eq!(wrong.log("other_cluster")["at"], "10.77.0.1:4100");
    drop(wrong);
    let mut alone = hosts.start(2, "alone", &["--profile", "local", "--join", "10.77.0.9"]);
    assert_eq!(alone.log("no_seed_answers")["asked"], json!(1));
}

#[test]
fn tentative_ipv6_addresses_are_advertised() {
    let Some(hosts) = Hosts::connected("checked", 2) else { return };
    let agents = [1, 2].map(|host| {
        // The kernel sends from the link-local address once it has checked that one, and before it has checked the other.
        until("the link-local address is checked", || hosts.tentative(host).is_empty());
        hosts.on(host, &["addr", "add", &format!("fd00::{host}/64"), "dev", "eth0"]);
        hosts.start(host, &format!("n{host}"), &["--bind", "[::]", "--join", "fd00::1"])
    });
    assert_eq!(agents[1].started["addr"], "[fd00::2]:4100");
    agents.iter().for_each(|agent| agent.waits_for("2"));
}

#[test]
fn hosts_with_only_ipv6_join_with_the_defaults() {
    let Some(hosts) = Hosts::new("only-six", 3) else { return };
    // The first has no seed, the second an IPv6 seed, and the third a seed with addresses of both families.
    let seeds: [&[&str]; 3] = [&[], &["--join", "fd00::1"], &["--join", "both"]];
    hosts.names(3, "10.77.0.1 both\nfd00::1 both\n");
    let agents = [1, 2, 3].map(|host| {
        hosts.on(host, &["addr", "add", &format!("fd00::{host}/64"), "dev", "eth0", "nodad"]);
        hosts.on(host, &["link", "set", "eth0", "up"]);
        let agent = hosts.start(host, &format!("n{host}"), seeds[usize::from(host) - 1]);
        assert_eq!(agent.started["addr"], format!("[fd00::{host}]:4100"));
        agent
    });
    agents.iter().for_each(|agent| agent.waits_for("3"));
}

#[test]
fn members_of_another_family_are_explained() {
    let Some(hosts) = Hosts::connected("families", 2) else { return };
    hosts.on(1, &["addr", "add", "fd00::1/64", "dev", "eth0", "nodad"]);
    let _both = hosts.start(1, "both", &["--advertise", "fd00::1"]);
    let mut four = hosts.start(2, "four", &["--join", "10.77.0.1"]);
    let line = four.log("address_family").to_string();
    assert!(line.contains("IPv6 addresses of both") && line.contains("--advertise"), "{line}");
    let address = said(&four.ask(&["doctor", "--local", "--json"]), "address");
    assert!(address.contains("IPv6 addresses of both") && address.contains("--bind [::]"), "{address}");
}

#[test]
fn link_local_members_reach_each_other() {
    let Some(hosts) = Hosts::connected("link", 2) else { return };
    for host in [1, 2] {
        hosts.on(host, &["addr", "add", &format!("fe80::{host}/64"), "dev", "eth0", "nodad"]);
    }
    let first = hosts.start(1, "a", &["--bind", "fe80::1%eth0"]);
    let second = hosts.start(2, "b", &["--bind", "[fe80::2%eth0]:4100", "--join", "fe80::1%eth0"]);
    [&first, &second].iter().for_each(|agent| agent.waits_for("2"));
}

#[test]
fn agents_answer_while_no_seed_resolves() {
    let Some(hosts) = Hosts::connected("unresolved-seeds", 1) else { return };
    let mut a = hosts.spawn(1, "a", &["--join", "s1.example", "--join", "s2.example", "--http", "127.0.0.1:9464"]);
    a.log("message");
    let out = a.ask(&["doctor", "--json"]);
    assert_eq!(out.code, 4, "{out:?}");
    assert!(said(&out, "resolver").contains("critical: The seed s1.example:4100 does not resolve"), "{out:?}");
    assert!(hosts.get(1, "/healthz").starts_with("HTTP/1.1 200"));
    let ready = hosts.get(1, "/readyz");
    assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("no seed has an address"), "{ready}");
    assert!(hosts.get(1, "/metrics").contains("\nbruit_joined 0\n"));

    let mut b = hosts.spawn(1, "b", &["--join", "s3.example", "--bind", "0.0.0.0:4101"]);
    b.log("message");
    assert_eq!((b.ask(&["leave"]).code, end_of(&mut b.child.0, support::PATIENCE)), (0, Some(0)));

    hosts.names(1, "10.77.0.1 s1.example\n");
    a.waits_for("1");
    let resolver = said(&a.ask(&["doctor", "--json"]), "resolver");
    assert!(resolver.contains("warning: The seed s2.example:4100 does not resolve"), "{resolver}");
    assert!(!resolver.contains("s1.example:4100 does not"), "{resolver}");
    assert!(a.ask(&["top"]).stdout.contains("s2.example:4100 does not resolve"));
}

#[test]
fn doctor_finds_narrow_routes_and_lost_datagrams() {
    let Some(hosts) = Hosts::connected("mtu", 2) else { return };
    let a = hosts.start(1, "a", &[]);
    let b = hosts.start(2, "b", &["--join", "10.77.0.1"]);
    [&a, &b].iter().for_each(|agent| agent.waits_for("2"));
    let network = |args: &[&str]| said(&a.ask(&[&["doctor", "--json"], args].concat()), "network");
    assert!(network(&["--local"]).contains("at least 1500 bytes"));
    hosts.on(1, &["route", "add", "10.77.0.2", "dev", "eth0", "mtu", "1000"]);
    let narrow = network(&["--local"]);
    assert!(narrow.contains("warning: the route to b has an MTU of 1000 bytes"), "{narrow}");
    hosts.on(1, &["route", "del", "10.77.0.2"]);

    let rules =
        "table ip narrow {\n chain in {\n  type filter hook input priority 0\n  udp length gt 700 drop\n }\n}\n";
    if let Err(why) = hosts.nft(2, rules) {
        return crate::not_run::not_run(&format!("it needs nftables to drop datagrams ({why})"));
    }
    until("the loss is found", || network(&[]).contains("critical: long datagrams do not reach b"));
}
