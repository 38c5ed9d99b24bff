//! Simulates a lossy network of several hosts on one machine, with one network namespace for each host and one for the
//! switch.
//!
//! ```text
//!   NAME-0 eth0 ──veth── h0 ┐
//!   NAME-1 eth0 ──veth── h1 ├ br0 in NAME-sw         NAME = bl<process id>; 10.77.0.<host + 1>/24
//!   NAME-2 eth0 ──veth── h2 ┘
//! ```
//! Nothing is created in the namespace of the machine itself. Packets are lost at the receivers: nft drops the given
//! share of the UDP and TCP packets from other hosts at random, and counts them. To cut off a host, its interface at the
//! switch is taken down.
//!
//! `netem` delays datagrams on their way from the switch to a host. Many kernels are built without it. Then a thread of
//! this process takes the place of the bridge ([`Switch`]).

use std::fs::File;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use nix::sched::{CloneFlags, setns};

use crate::delay::Switch;
use crate::tool::run;

/// The addresses of the hosts.
const SUBNET: &str = "10.77.0.0/24";
/// The port of every node.
const PORT: u16 = 4_100;
/// The highest number of hosts. The subnet has an address for each of them.
pub const HOSTS_MAX: usize = 100;

/// Keeps the threads of a process from trying the same namespace at once.
static TRIAL: Mutex<()> = Mutex::new(());

/// The quality of the network between the hosts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    /// The share of the datagrams that each host should receive but loses, from 0 to 1.
    pub loss: f64,
    /// How long a datagram takes from one host to another.
    pub delay: Duration,
}

/// The resolution of the loss rate. For each datagram, `nft` draws a random number below this one, and drops the
/// datagram if the drawn number is low enough.
const RANDOM_PARTS: u32 = 10_000;

/// A network of several hosts. All of it is removed when this value is dropped.
#[derive(Debug)]
pub struct Network {
    /// The name of the program or thread that delays the datagrams, or `None` if they are not delayed.
    delayed_by: Option<&'static str>,
    /// The thread that replaces the bridge, if the kernel cannot delay datagrams.
    switch: Option<Switch>,
    name: String,
    namespaces: Vec<String>,
}

impl Network {
    /// Returns why no network can be created here, or `None` if it can. Possible reasons are that the user is not root,
    /// that a tool is missing, or that the system refuses namespaces.
    #[must_use]
    pub fn unavailable_because() -> Option<String> {
        if !nix::unistd::geteuid().is_root() {
            return Some("network namespaces need root; run it with sudo".to_owned());
        }
        let missing = [("ip", "-V", "iproute2"), ("nft", "--version", "nftables")]
            .into_iter()
            .find(|(tool, version, _)| run(tool, &[version], "").is_err());
        if let Some((tool, _, package)) = missing {
            return Some(format!("`{tool}` does not run here; install {package}"));
        }
        let _only_one = TRIAL.lock().unwrap_or_else(PoisonError::into_inner);
        let mut trial = Self::new();
        let made = trial.add("try").and_then(|namespace| nft(&namespace, "add table inet lab\n"));
        made.err().map(|failure| format!("this machine cannot create network namespaces: {failure}"))
    }

    /// Creates hosts that are connected by one switch.
    ///
    /// # Errors
    /// If a tool fails. Everything created until then is removed.
    pub fn make(hosts: usize, link: &Link) -> Result<Self, Failure> {
        let mut network = Self::new();
        let switch = network.add("sw")?;
        let has_netem = !link.delay.is_zero() && delay_by(&switch, "lo", link.delay).is_ok();
        let has_bridge = link.delay.is_zero() || has_netem;
        if has_bridge {
            ip(&["-n", &switch, "link", "add", "br0", "type", "bridge"])?;
            ip(&["-n", &switch, "link", "set", "br0", "up"])?;
        }
        for host in 0..hosts {
            let (own, port) = (network.add(&host.to_string())?, port(host));
            let addr = format!("{}/24", network.addr(host).ip());
            ip(&["link", "add", "eth0", "netns", &own, "type", "veth", "peer", "name", &port, "netns", &switch])?;
            if has_bridge {
                ip(&["-n", &switch, "link", "set", &port, "master", "br0"])?;
            }
            if has_netem {
                delay_by(&switch, &port, link.delay)?;
            }
            ip(&["-n", &switch, "link", "set", &port, "up"])?;
            ip(&["-n", &own, "addr", "add", &addr, "dev", "eth0"])?;
            ip(&["-n", &own, "link", "set", "lo", "up"])?;
            // A node may pass several datagrams to the kernel as one message. Make the kernel divide the message before
            // it leaves the host, so that single datagrams are lost and not whole messages.
            ip(&["-n", &own, "link", "set", "eth0", "gso_max_segs", "1", "up"])?;
            nft(&own, &drop_rules(link.loss))?;
        }
        if has_netem {
            network.delayed_by = Some("netem");
        } else if !has_bridge {
            let switch = Switch::start(file(&switch), PORT_PREFIX, link.delay);
            let advice = "use a kernel with `netem` or with packet sockets, or --delay 0ms";
            network.switch = Some(switch.map_err(|no| Failure::because(format_args!("{no}; {advice}")))?);
            network.delayed_by = Some("a thread of this program, since the kernel has no netem");
        }
        Ok(network)
    }

    /// Creates one host that has only loopback. Nodes at different addresses of it can be cut off from each other with
    /// [`Network::drop_only`].
    ///
    /// # Errors
    /// If a tool fails. Everything created until then is removed.
    pub fn one_host() -> Result<Self, Failure> {
        let mut network = Self::new();
        let own = network.add("0")?;
        ip(&["-n", &own, "link", "set", "lo", "up"])?;
        nft(&own, &drop_rules(0.0))?;
        Ok(network)
    }

    /// Makes the first host drop the UDP datagrams with these sources and destinations, and no others.
    ///
    /// # Errors
    /// If `nft` fails.
    pub fn drop_only(&self, links: &[(Ipv4Addr, Ipv4Addr)]) -> Result<(), Failure> {
        let rule = |(from, to): &(Ipv4Addr, Ipv4Addr)| {
            format!("add rule inet lab in meta l4proto udp ip saddr {from} ip daddr {to} drop\n")
        };
        nft(&self.namespace(0), &format!("flush chain inet lab in\n{}", links.iter().map(rule).collect::<String>()))
    }

    /// Lets several packets of UDP or TCP pass from host to host as one, as network cards with offloads do. Use this only
    /// without loss, which would then hit all of them together.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn allow_offloads(&self) -> Result<(), Failure> {
        let allow = |host| ip(&["-n", &self.namespace(host), "link", "set", "eth0", "gso_max_segs", "65535"]).map(drop);
        // The first namespace is that of the switch.
        (0..self.namespaces.len() - 1).try_for_each(allow)
    }

    /// Changes the share of packets that each host loses, and sets the count of [`Network::lost`] to 0.
    ///
    /// # Errors
    /// If `nft` fails.
    pub fn set_loss(&self, share: f64) -> Result<(), Failure> {
        let rules = format!("flush chain inet lab in\n{}", drop_rules(share));
        (0..self.hosts()).try_for_each(|host| nft(&self.namespace(host), &rules))
    }

    /// Sets the least retransmission timeout of TCP on the route between the hosts. With `None` it is the
    /// kernel's default of 200 ms. An open connection follows a lower value within some round trips, but not a higher one.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn set_rto_min(&self, rto_min: Option<Duration>) -> Result<(), Failure> {
        let metric = rto_min.map(|time| format!(" rto_min {}ms", time.as_millis())).unwrap_or_default();
        let route = format!("route replace {SUBNET} dev eth0{metric}\n");
        (0..self.hosts())
            .try_for_each(|host| run("ip", &["-n", &self.namespace(host), "-batch", "-"], &route).map(drop))
    }

    /// Tells each host the hardware addresses of all others. The kernel's table of learned addresses is shared by all
    /// namespaces, and by default too small for more than 32 hosts that all talk to each other.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn avoid_arp(&self) -> Result<(), Failure> {
        let hardware = |host: usize| format!("02:00:00:00:00:{host:02x}");
        let entry = |host| format!("neigh replace {} lladdr {} dev eth0\n", self.addr(host).ip(), hardware(host));
        let entries: String = (0..self.hosts()).map(entry).collect();
        (0..self.hosts()).try_for_each(|host| {
            let commands = format!("link set eth0 address {}\n{entries}", hardware(host));
            run("ip", &["-n", &self.namespace(host), "-batch", "-"], &commands).map(drop)
        })
    }

    /// Returns what delays the datagrams, or `None` if nothing does.
    #[must_use]
    pub const fn delayed_by(&self) -> Option<&'static str> {
        self.delayed_by
    }

    /// Returns how many datagrams were lost because this machine was too busy to forward them. Only a [`Switch`] counts
    /// them, so the result is 0 without one.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.switch.as_ref().map_or(0, Switch::missed)
    }

    /// Returns the address at which a host's node listens.
    #[must_use]
    pub fn addr(&self, host: usize) -> SocketAddr {
        SocketAddr::from(([10, 77, 0, u8::try_from(host + 1).unwrap_or(u8::MAX)], PORT))
    }

    /// Returns the name of a host's namespace, for `ip netns exec`.
    #[must_use]
    pub fn namespace(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }

    /// Returns the file of a host's namespace, for `setns`.
    #[must_use]
    pub fn file(&self, host: usize) -> PathBuf {
        file(&self.namespace(host))
    }

    /// Disconnects a host from the switch.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn cut(&self, host: usize) -> Result<(), Failure> {
        ip(&["-n", &self.switch(), "link", "set", &port(host), "down"]).map(drop)
    }

    /// Connects a host to the switch again.
    ///
    /// # Errors
    /// If `ip` fails.
    pub fn heal(&self, host: usize) -> Result<(), Failure> {
        ip(&["-n", &self.switch(), "link", "set", &port(host), "up"]).map(drop)
    }

    /// Returns how many datagrams have been dropped on purpose so far, at all hosts together.
    ///
    /// # Errors
    /// If `nft` does not report it.
    pub fn lost(&self) -> Result<u64, Failure> {
        (0..self.hosts()).map(|host| lost_at(&self.namespace(host))).sum()
    }

    fn hosts(&self) -> usize {
        self.namespaces.len() - 1
    }

    fn switch(&self) -> String {
        format!("{}-sw", self.name)
    }

    fn new() -> Self {
        Self { delayed_by: None, switch: None, name: name(), namespaces: Vec::new() }
    }

    fn add(&mut self, what: &str) -> Result<String, Failure> {
        let namespace = format!("{}-{what}", self.name);
        ip(&["netns", "add", &namespace])?;
        self.namespaces.push(namespace.clone());
        Ok(namespace)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // End the thread of the switch first, because it uses one of the namespaces.
        drop(self.switch.take());
        for namespace in &self.namespaces {
            if let Err(failure) = ip(&["netns", "del", namespace]) {
                eprintln!("cannot remove the namespace {namespace}: {failure}");
            }
        }
    }
}

/// Calls `work` in the network namespace that has this file. Its sockets and threads stay in that namespace.
pub(crate) fn within<T: Send>(path: &Path, work: impl FnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
    let file = File::open(path).map_err(Failure::doing(path.display()))?;
    let work = || {
        setns(file, CloneFlags::CLONE_NEWNET).map_err(Failure::doing("entering a network namespace"))?;
        work()
    };
    // Only this short-lived thread changes its namespace, so that no thread has to return to the old one.
    let entered = std::thread::scope(|scope| scope.spawn(work).join());
    entered.unwrap_or_else(|_| Err(Failure::because("a thread in a network namespace has ended")))
}

fn name() -> String {
    format!("bl{}", std::process::id())
}

/// Returns the file of a network namespace.
fn file(namespace: &str) -> PathBuf {
    PathBuf::from("/run/netns").join(namespace)
}

/// The beginning of the names of all interfaces at the switch.
const PORT_PREFIX: &str = "h";

fn port(host: usize) -> String {
    format!("{PORT_PREFIX}{host}")
}

/// Delays everything that leaves through this interface.
fn delay_by(namespace: &str, interface: &str, delay: Duration) -> Result<(), Failure> {
    let delay = format!("{}us", delay.as_micros());
    let netem = ["qdisc", "add", "dev", interface, "root", "netem", "delay", &delay, "limit", "100000"];
    run("tc", &[&["-n", namespace][..], &netem].concat(), "").map(drop)
}

/// Returns the `nft` rules for a host that drops this share of the packets from other hosts.
fn drop_rules(share: f64) -> String {
    let dropped = (share * f64::from(RANDOM_PARTS)).round();
    format!(
        "table inet lab {{\n  chain in {{\n    type filter hook input priority 0;\n    \
         iifname eth0 meta l4proto {{ udp, tcp }} numgen random mod {RANDOM_PARTS} < {dropped} counter drop\n  }}\n}}\n"
    )
}

fn lost_at(namespace: &str) -> Result<u64, Failure> {
    let rules = run("ip", &["netns", "exec", namespace, "nft", "list", "chain", "inet", "lab", "in"], "")?;
    let mut words = rules.split_whitespace().skip_while(|word| *word != "packets").skip(1);
    let count = words.next().and_then(|word| word.parse().ok());
    count.ok_or_else(|| Failure::because(format_args!("nft reports no count in {namespace}: {rules}")))
}

fn ip(args: &[&str]) -> Result<String, Failure> {
    run("ip", args, "")
}

fn nft(namespace: &str, rules: &str) -> Result<(), Failure> {
    run("ip", &["netns", "exec", namespace, "nft", "-f", "-"], rules).map(drop)
}
