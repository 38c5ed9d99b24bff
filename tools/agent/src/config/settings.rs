//! All settings of an agent, and the check whether a node can run with them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bruit::net::{Dscp, Loops, Options};
use bruit::{Config, Limits};

use super::{AgentProfile, HttpAddr, LogFormat, MinorityWrites, ZoneSettings};

/// The label of the cluster if the configuration has none.
pub const DEFAULT_CLUSTER: &str = "default";

/// All settings of an agent. The comments on the fields are also the text of `docs/settings.md`.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node's name, which is its identity. It must be unique in the cluster, and the same after each restart.
    pub name: String,
    /// The address and UDP port to listen on. The port is 4100 if none is given. In place of the default, the agent
    /// binds `[::]:4100` if the host or the seeds have only IPv6.
    pub bind: SocketAddr,
    /// The address at which other members reach the node. Without it, the agent chooses an address, and corrects it
    /// when the host's interfaces change or members see another one. Without a port, that of `bind` applies.
    pub advertise: Option<SocketAddr>,
    /// The seeds: nodes to join through, each as `HOST` or `HOST:PORT`. The port is 4100 if none is given. Names are
    /// resolved again while the agent runs. Without seeds, the agent founds a cluster.
    pub join: Vec<String>,
    /// The cluster's label. Datagrams with another label are dropped. It keeps clusters apart, but is no secret and no
    /// protection.
    pub cluster: String,
    /// A second label whose datagrams the agent accepts, while the cluster changes its label.
    pub accept_cluster: Option<String>,
    /// The zone of the node: a group of members that are close to each other, such as one site. Members exchange most
    /// data within their zone. With a name of more than 64 bytes, the agent warns, and exchanges data as if it had no
    /// zone.
    pub zone: String,
    /// Pairs of key and value that describe the node to all members, such as `role = "db"`. Name, zone and tags
    /// together must fit into `limits.profile_bytes`.
    pub tags: BTreeMap<String, String>,
    /// The kind of network, which selects the defaults of the table `[protocol]`: `lan` for one site, `wan` for
    /// several, and `local` for one host. `realtime` is `lan` with `fast_suspicion`.
    pub profile: AgentProfile,
    /// The path of the control socket, through which commands and programs reach the agent. Without it, the socket is
    /// `bruit-NAME.sock` in `$XDG_RUNTIME_DIR` or in the temporary folder.
    pub control: Option<PathBuf>,
    /// The address at which the agent serves its page, its metrics and health checks. Without it, the agent serves no
    /// HTTP.
    pub http: Option<HttpAddr>,
    /// Whether answers over HTTP may contain the values of attributes and of shared keys. There is no password, so
    /// everybody who reaches `http` can then read them.
    pub http_values: bool,
    /// Whether only clients on this host, such as a forwarded port, get the page and the lists of members. Others then
    /// get only the health checks and the metrics.
    pub http_local_page: bool,
    /// A shell command that the agent runs for each event (a change of the membership) and each notice (a condition
    /// that an operator should know about). It runs one at a time, for 30 s at most. It reads the event as JSON from
    /// its standard input, and `$1` is the name of the event.
    pub on_event: Option<String>,
    /// The format of the log: text on standard error, or JSON lines on standard output.
    pub log_format: LogFormat,
    /// The time limit for leaving the cluster.
    pub leave_timeout: Duration,
    /// The time between the announcement that the agent will leave and its departure. Others show it as `leaving`
    /// meanwhile, and can stop using it while it still runs.
    pub leave_delay: Duration,
    /// Whether the agent leaves the cluster on SIGTERM and SIGINT. Otherwise it just stops, which others see as a
    /// crash, so that a restart does not look like a departure.
    pub leave_on_term: bool,
    /// The time between the start of the agent and the first lookup of its seeds' names. Use it if the names come into
    /// being with the agent, as on Kubernetes, since resolvers remember that a name does not exist.
    pub join_delay: Duration,
    /// Whether the agent ends with an error if it cannot join soon. Otherwise it tries for ever.
    pub join_once: bool,
    /// The number of voters, the members that count for a majority. With it, the agent can tell whether it sees more
    /// than half of them. If members come and go, give the highest number that can run at the same time.
    pub voters: Option<u32>,
    /// The tag that makes a member a voter. Without it, all members are voters. It needs `voters`.
    pub voter_tag: Option<String>,
    /// Whether the agent accepts writes of shared keys while it sees only a minority of the voters. Accepted writes of
    /// both sides are merged when the partition ends. `refuse` needs `voters`.
    pub minority_writes: MinorityWrites,
    /// Gives the node a fence, the proof that it belongs to the majority. The fence is valid while a majority of the
    /// voters has answered the node less than this time ago. Set the same time at every voter. It needs `voters`.
    pub fence_ttl: Option<Duration>,
    /// The file with the keys that encrypt and authenticate datagrams. `bruit keygen` makes it, and only its owner may
    /// be able to read it. The agent notices when the file changes. Without it, the agent takes the user's default key,
    /// `bruit/cluster.key` in `$XDG_CONFIG_HOME` or else in `~/.config`. It makes that file if all its seeds are on
    /// loopback. Other hosts need a copy.
    pub key_file: Option<PathBuf>,
    /// Whether the agent runs without any key. Anybody who can send UDP to it, also another user of its host, can then
    /// join, read and write.
    pub unsealed: bool,
    /// Whether the agent also accepts datagrams without encryption, while other agents have no key yet.
    pub accept_unsealed: bool,
    /// Whether the agent sends its datagrams without encryption, while other agents have no key yet.
    pub send_unsealed: bool,
    /// The folder in which the agent keeps shared keys, durable attributes, tags and the addresses of members across
    /// restarts. It is created if necessary. Without it, the folder is `bruit/LABEL/NAME` in `$STATE_DIRECTORY`, in
    /// `$XDG_STATE_HOME`, or else in `~/.local/state`. An empty path in the file means none.
    pub data_dir: Option<PathBuf>,
    /// Whether the agent does without a data folder. If all agents do, their restart loses every key.
    pub in_memory: bool,
    /// The number of event loops that work for the node; `auto` stands for one for each core. Further loops take over a
    /// part of the rumors that others publish.
    pub loops: Loops,
    /// Whether each event loop gets a processor core of its own.
    pub pin_loops: bool,
    /// The most bytes of rumors that may wait for one subscriber of the control socket, from each event loop.
    pub subscriber_buffer: usize,
    /// Whether the node pings its two neighbours in the order of ids so often that a silent host is suspected within
    /// tens of milliseconds. The time until a member is declared dead stays the same.
    pub fast_suspicion: bool,
    /// The time between two pings to a neighbour, with `fast_suspicion`. A neighbour is watched only if the round trip
    /// to it is shorter.
    pub fast_interval: Duration,
    /// The silence after which a node with `fast_suspicion` asks helpers, and suspects its neighbour if they get no
    /// answer either.
    pub fast_silence: Duration,
    /// The real-time priority (`SCHED_FIFO`) of the event loops, or 0 for none. It works only on Linux, and needs
    /// `CAP_SYS_NICE` or a sufficient `RLIMIT_RTPRIO`.
    pub realtime_priority: u32,
    /// Whether the agent keeps the memory of its node in RAM, so that the event loops never wait for paging. It works
    /// only on Linux, and needs `CAP_IPC_LOCK` or a sufficient `RLIMIT_MEMLOCK`.
    pub lock_memory: bool,
    /// The class of service (DSCP) with which the node marks its datagrams, or 0 for none. Switches and routers that
    /// are set up for it send marked datagrams first.
    pub dscp: Dscp,
    /// The protocol's parameters.
    pub protocol: Config,
    /// The capacities of the node's tables and queues.
    pub limits: Limits,
    /// The options of the socket and the event loop. The address to listen on is in [`Settings::bind`] instead.
    pub net: Options,
    /// The links between zones.
    pub zones: ZoneSettings,
}
