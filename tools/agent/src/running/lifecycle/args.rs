//! The arguments of `bruit agent`.

use std::net::SocketAddr;
use std::path::PathBuf;

use bruit::internals::default_key_path;
use bruit::net::Loops;

use super::default_folder::DefaultFolders;
use crate::config::{AgentProfile, Flags, HttpAddr, LogFormat, MinorityWrites, Resolved, Setting, key_value, named};
use crate::terminal::failure::Failure;

/// Run one node in the foreground
///
/// Each argument can also be set in a TOML file (--config), under its name with `_` in place of `-`, or in the
/// environment, as BRUIT_NAME, BRUIT_BIND and so on. Flags take precedence over the environment, the environment over
/// the file, and the file over the profile. `bruit config check` lists all keys. On SIGINT or SIGTERM, the agent leaves
/// the cluster; a second signal ends it at once, or ends the delay of --leave-delay. `bruit reload` and SIGHUP reload
/// the configuration.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The node's name, unique in the cluster [default: the host's name]
    #[arg(long)]
    name: Option<String>,
    /// The address to listen on. The port is 4100 if none is given [default: 0.0.0.0:4100, or [::]:4100 if
    /// the host or the seeds have only IPv6]
    #[arg(long, value_name = "IP:PORT", value_parser = <SocketAddr as Setting>::from_text)]
    bind: Option<SocketAddr>,
    /// The address at which other members reach this node. Without it, the agent chooses an address, and corrects it
    /// when the host's interfaces change or members see another address
    #[arg(long, value_name = "IP:PORT", value_parser = <SocketAddr as Setting>::from_text_optional)]
    advertise: Option<SocketAddr>,
    /// A node to join through; may be repeated. The port is 4100 if none is given. Names are resolved again while the
    /// agent runs. Without --join, the agent founds a cluster
    #[arg(long, value_name = "HOST:PORT")]
    join: Vec<String>,
    /// The cluster's label. Datagrams from nodes with another label are dropped [default: default]
    #[arg(long, value_name = "LABEL")]
    cluster: Option<String>,
    /// Also accept datagrams with this label, while the cluster changes its label
    #[arg(long, value_name = "LABEL")]
    accept_cluster: Option<String>,
    /// The node's zone
    #[arg(long)]
    zone: Option<String>,
    /// A tag, visible to all members; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    tag: Vec<(String, String)>,
    /// The profile that provides the protocol's parameters: lan, wan, local, or realtime, which is lan with suspicions
    /// within tens of milliseconds [default: lan]
    #[arg(long, value_parser = named(&AgentProfile::ALL, AgentProfile::name), hide_possible_values = true)]
    profile: Option<AgentProfile>,
    /// The path of the control socket [default: bruit-NAME.sock in $XDG_RUNTIME_DIR or the temporary folder]
    #[arg(long, value_name = "PATH")]
    control: Option<PathBuf>,
    /// Keep shared keys, durable attributes, tags and the addresses of members in this folder, which is created if
    /// necessary [default: bruit/LABEL/NAME in $STATE_DIRECTORY, $XDG_STATE_HOME or ~/.local/state]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Do without a data folder. If all agents do, their restart loses every key [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    in_memory: Option<bool>,
    /// Serve a page for people, metrics for Prometheus and health checks over HTTP at this address [default: off]
    #[arg(long, value_name = "IP:PORT", value_parser = <HttpAddr as Setting>::from_text)]
    http: Option<HttpAddr>,
    /// Show the values of attributes and shared keys on the page. It has no password, so everybody who reaches its
    /// address can then read them [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    http_values: Option<bool>,
    /// Serve the page and the lists of members only over loopback, and other hosts only health checks and metrics
    /// [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    http_local_page: Option<bool>,
    /// Run this shell command for each event and notice, one at a time, for 30 s at most. It reads the event as JSON
    /// from its standard input, and `$1` is the name of the event
    #[arg(long, value_name = "COMMAND")]
    on_event: Option<String>,
    /// The configuration file, in TOML
    #[arg(long, value_name = "FILE", env = "BRUIT_CONFIG")]
    config: Option<PathBuf>,
    /// The log format: text on standard error, or JSON lines on standard output [default: text]
    #[arg(long, value_enum)]
    log_format: Option<LogFormat>,
    /// The time limit for leaving the cluster [default: 3s]
    #[arg(long, value_name = "TIME")]
    leave_timeout: Option<humantime::Duration>,
    /// Announce the departure this long before it, so that others stop using this node while it still runs. Other
    /// agents then show it as `leaving` [default: 0s]
    #[arg(long, value_name = "TIME")]
    leave_delay: Option<humantime::Duration>,
    /// Whether the agent leaves the cluster on SIGTERM and SIGINT. With `=false` it just stops, so that a restart does
    /// not look like a departure [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    leave_on_term: Option<bool>,
    /// Wait this long before the first lookup of the seeds' names. Use it if the names come into being with the agent, as on
    /// Kubernetes, since resolvers remember that a name does not exist [default: 0s]
    #[arg(long, value_name = "TIME")]
    join_delay: Option<humantime::Duration>,
    /// Give up if joining does not succeed soon, instead of trying forever
    #[arg(long)]
    join_once: bool,
    /// The number of members that vote. With it, the agent can tell whether it sees a majority. If members come and go,
    /// give the highest number that can run at the same time
    #[arg(long, value_name = "N")]
    voters: Option<u32>,
    /// Only members with this tag vote; needs --voters
    #[arg(long, value_name = "KEY=VALUE")]
    voter_tag: Option<String>,
    /// Whether to accept writes of shared keys while the agent sees only a minority of the voters [default: accept]
    #[arg(long, value_enum)]
    minority_writes: Option<MinorityWrites>,
    /// Give the agent a fence, which is valid while a majority of the voters has answered it less than this time ago;
    /// needs --voters
    #[arg(long, value_name = "TIME")]
    fence_ttl: Option<humantime::Duration>,
    /// Encrypt and authenticate all datagrams with the first key of this file, and accept those of agents that have one
    /// of its keys. `bruit keygen` makes the file. Only its owner may be able to read it. The agent notices when
    /// the file changes [default: ~/.config/bruit/cluster.key, which is made if all seeds are on loopback; other hosts
    /// need a copy]
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Run without any key. Anybody who can send UDP to the agent can then join, read and write [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    unsealed: Option<bool>,
    /// Also accept datagrams without encryption, while other agents have no key yet [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    accept_unsealed: Option<bool>,
    /// Send datagrams without encryption, while other agents have no key yet [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    send_unsealed: Option<bool>,
    /// How many event loops work for the node: 1 to 32, or `auto` for one for each core. Further ones take over a part
    /// of the rumors that others publish [default: 1]
    #[arg(long, value_name = "N", value_parser = <Loops as Setting>::from_text)]
    loops: Option<Loops>,
    /// Give each event loop a processor core of its own [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pin_loops: Option<bool>,
    /// Run the event loops with this real-time priority (SCHED_FIFO), from 1 to 99. Linux only [default: 0, for none]
    #[arg(long, value_name = "N")]
    realtime_priority: Option<u32>,
    /// Keep the memory of the node in RAM, so that the event loops never wait for a page. Linux only [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    lock_memory: Option<bool>,
    /// Live exactly as long as the program that holds the lifeline in this folder. The package for Python uses this
    #[arg(long, value_name = "DIR", hide = true)]
    pub(super) private: Option<PathBuf>,
    /// Whether the agent runs for one task of a batch job.
    #[arg(skip)]
    pub(super) is_task: bool,
}

impl Args {
    /// Returns the agent's settings, combined from its arguments, the environment, the configuration file and the
    /// profile. They have the default paths of the key file and the data folder, if the user has a home.
    ///
    /// # Errors
    /// If a setting is not valid. The error lists every mistake.
    pub fn resolve(&self) -> Result<Resolved, Failure> {
        let mut resolved =
            crate::config::resolve(&self.flags(), &crate::config::environment(), self.config.as_deref())?;
        let settings = &mut resolved.settings;
        if settings.key_file.is_none() && !settings.unsealed {
            settings.key_file = default_key_path();
        }
        if settings.data_dir.is_none() {
            // An agent that is part of a program or a job writes no store unasked.
            settings.in_memory |= self.private.is_some() || self.is_task;
            if !settings.in_memory {
                settings.data_dir = DefaultFolders::of_user().map(|all| all.path(&settings.cluster, &settings.name));
            }
        }
        Ok(resolved)
    }

    fn flags(&self) -> Flags {
        let mut flags: Flags = Vec::new();
        macro_rules! flag {
            ($($field:ident).+, $value:expr) => {
                if let Some(value) = $value {
                    flags.push((stringify!($($field).+), Box::new(move |s| s.$($field).+ = value.clone())));
                }
            };
        }
        flag!(name, self.name.clone());
        flag!(bind, self.bind);
        flag!(advertise, self.advertise.map(Some));
        flag!(join, Some(self.join.clone()).filter(|list| !list.is_empty()));
        flag!(cluster, self.cluster.clone());
        flag!(accept_cluster, self.accept_cluster.clone().map(Some));
        flag!(zone, self.zone.clone());
        flag!(
            tags,
            Some(self.tag.iter().cloned().collect::<std::collections::BTreeMap<_, _>>()).filter(|t| !t.is_empty())
        );
        flag!(profile, self.profile);
        flag!(control, self.control.clone().map(Some));
        flag!(data_dir, self.data_dir.clone().map(Some));
        flag!(in_memory, self.in_memory);
        flag!(http, self.http.map(Some));
        flag!(http_values, self.http_values);
        flag!(http_local_page, self.http_local_page);
        flag!(on_event, self.on_event.clone().map(Some));
        flag!(log_format, self.log_format);
        flag!(leave_timeout, self.leave_timeout.map(|time| *time));
        flag!(leave_delay, self.leave_delay.map(|time| *time));
        flag!(leave_on_term, self.leave_on_term);
        flag!(join_delay, self.join_delay.map(|time| *time));
        flag!(join_once, self.join_once.then_some(true));
        flag!(voters, self.voters.map(Some));
        flag!(voter_tag, self.voter_tag.clone().map(Some));
        flag!(minority_writes, self.minority_writes);
        flag!(fence_ttl, self.fence_ttl.map(|time| Some(*time)));
        flag!(key_file, self.key_file.clone().map(Some));
        flag!(unsealed, self.unsealed);
        flag!(accept_unsealed, self.accept_unsealed);
        flag!(send_unsealed, self.send_unsealed);
        flag!(loops, self.loops);
        flag!(pin_loops, self.pin_loops);
        flag!(realtime_priority, self.realtime_priority);
        flag!(lock_memory, self.lock_memory);
        flags
    }
}
