//! The document in which an agent describes itself, and its parts.

use serde::{Deserialize, Serialize};

use super::{Counts, Pairs};
use crate::terminal::output::count;

/// The answer to `bruit info --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Info {
    /// The schema version: 1.
    pub schema: u32,
    /// The agent's name.
    pub name: String,
    /// The agent's id, which is the hash of its name.
    pub id: String,
    /// The boot id, which identifies this instance of the agent.
    pub boot_id: String,
    /// The cluster's label.
    pub cluster: String,
    /// The second label that the agent accepts, while the cluster changes its label.
    pub accept_cluster: Option<String>,
    /// The address at which other members reach the agent.
    pub addr: String,
    /// The address to which the agent's socket is bound.
    pub bind: String,
    /// The agent's zone.
    pub zone: String,
    /// The profile (`lan`, `wan`, `local` or `realtime`) that the protocol's parameters come from.
    pub profile: String,
    /// The phase that the agent is in: `idle`, `joining`, `joined`, `leaving` or `left`.
    pub phase: String,
    /// Whether the agent is a member that holds the keys of its cluster.
    pub ready: bool,
    /// Seconds since the agent started.
    pub uptime_s: f64,
    /// The local health score, as in Lifeguard; 0 is healthy.
    pub health: u32,
    /// How much of each limit is used.
    pub limits: Pairs<Usage>,
    /// The bytes of memory that the node allocated at its start.
    pub memory_bytes: u64,
    /// How many allocations the node's event loop has made since it started. Null unless the agent is built with
    /// `count-alloc`.
    pub allocations_after_start: Option<u64>,
    /// The fingerprints of the data that the agent holds.
    pub fingerprints: Fingerprints,
    /// How many datagrams one system call sends or receives: several (`mmsg`) or one (`single`).
    pub io: String,
    /// How many event loops work for the node.
    pub loops: u32,
    /// The socket buffers that the kernel granted.
    pub socket: Socket,
    /// Milliseconds since the last round of the node's event loop. More than a second or two means that the loop is
    /// stuck or gets too little processor time.
    pub since_last_round_ms: u64,
    /// The version of the program.
    pub version: String,
    /// The process id.
    pub pid: u32,
    /// The path of the control socket.
    pub control: String,
    /// The address at which the agent answers HTTP requests. Null if it does not.
    pub http: Option<String>,
    /// How many members are in each state.
    pub members: Counts,
    /// The limits of the control socket, and how much of each limit the clients use.
    pub clients: Clients,
    /// Whether the agent sees a majority of the voters: `majority`, `minority`, or `undeclared` if its configuration
    /// declares no voters.
    pub standing: String,
    /// How many voters the agent sees. Null if its configuration declares none.
    pub voters: Option<Voters>,
    /// The agent's fence, which is valid while a majority of the voters answers the agent. Null if it has none.
    pub fence: Option<Fence>,
    /// How the agent encrypts its datagrams. Null if it does not.
    pub seal: Option<Seal>,
    /// The id of the key that the agent lacks, if it is locked out of its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_key: Option<String>,
    /// The setting `limits.state_value`.
    pub state_value_max: u32,
    /// The data folder. Null if the agent has none.
    pub storage: Option<Storage>,
    /// The folding of shared keys. Null while the event loop does not answer.
    pub folding: Option<Folding>,
    /// How much of its cluster the agent sees, if that is half of it or less. Otherwise null.
    pub stranded: Option<Stranded>,
}

/// How much of its cluster a stranded agent sees.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Stranded {
    /// The number of members that are up, including the agent.
    pub up: u32,
    /// The number of members that are up or missing.
    pub of: u32,
    /// Whether both numbers count only the declared voters.
    pub counts_voters: bool,
}

impl From<bruit::Stranded> for Stranded {
    fn from(bruit::Stranded { up, of, counts_voters, .. }: bruit::Stranded) -> Self {
        Self { up, of, counts_voters }
    }
}

impl Stranded {
    /// Returns the numbers, for example `1 of 5 members`.
    #[must_use]
    pub fn seen(&self) -> String {
        format!("{} of {} {}", self.up, self.of, if self.counts_voters { "voters" } else { "members" })
    }

    /// Returns what an operator can do.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        if self.counts_voters {
            "Start the other voters, or repair the network to them. If they are gone for good, or have come back without their \
             data folders or with copies of them, run `bruit force-voters-gone`"
        } else {
            "Start the other members, or repair the network to them. If they are gone for good, run `bruit remove --missing`"
        }
    }
}

/// The answer to `bruit force-voters-gone --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ForcedSeats {
    /// The schema version: 1.
    pub schema: u32,
    /// The number of voters that have seats now.
    pub seats: u32,
}

/// The folding of shared keys, which replaces old writes by a checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Folding {
    /// How many checkpoints the agent has installed since its start.
    pub checkpoints: u64,
    /// The name or id of the member for which a fold waits.
    pub waits_for: Option<String>,
}

/// The data folder of an agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Storage {
    /// The path of the folder.
    pub dir: String,
    /// When the state was last stored, in milliseconds since 1970. Null if it never was.
    pub stored_at_ms: Option<u64>,
    /// The milliseconds since then.
    pub stored_ago_ms: Option<u64>,
    /// Whether nothing has changed since then.
    pub current: bool,
    /// The size of the last snapshot.
    pub bytes: u64,
    /// How many snapshots the agent has stored since its start.
    pub snapshots: u64,
    /// How many attempts have failed since its start.
    pub failures: u64,
    /// Whether the last attempt has failed.
    pub failing: bool,
    /// The reason for that.
    pub error: Option<String>,
}

impl Storage {
    /// Says when the state was last stored, such as `stored 2m 5s ago, and unchanged since`.
    pub fn when(&self) -> String {
        let ago = |ms: u64| humantime::format_duration(std::time::Duration::from_secs(ms / 1_000));
        let when = self.stored_ago_ms.map_or_else(|| "never stored".to_owned(), |ms| format!("stored {} ago", ago(ms)));
        match (self.failing, self.current) {
            (true, _) => format!("{when}; FAILING: {}", self.error.as_deref().unwrap_or("the disk refuses writes")),
            (false, true) if self.stored_ago_ms.is_some() => format!("{when}, and unchanged since"),
            (false, _) => when,
        }
    }
}

/// How an agent encrypts and authenticates its datagrams.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Seal {
    /// The name of the cipher with which the agent encrypts.
    pub suite: String,
    /// The ids of the keys that the agent has. The first one is that of the key with which it encrypts.
    pub keys: Vec<String>,
    /// Whether the agent also accepts datagrams without encryption.
    pub accepts_unsealed: bool,
    /// Whether the agent sends its datagrams without encryption.
    pub sends_unsealed: bool,
    /// The instructions that the agent's processor lacks for this cipher, `AES` or `AVX`. Null if it has all.
    pub processor_lacks: Option<String>,
}

/// The fence of an agent, which shows whether the agent may act for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// Whether the fence is valid: a majority of the voters has answered the agent within the time to live of the
    /// fence.
    pub valid: bool,
    /// Milliseconds until the fence is no longer valid, unless voters answer the agent again. 0 if it is not valid now.
    pub remaining_ms: u64,
}

/// How many voters an agent sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voters {
    /// Voters that are up. This includes suspected ones.
    pub up: u32,
    /// Voters in the member table that are up or dead, but have not left. This is at least the highest number of voters
    /// that the agent has seen up at the same time.
    pub known: u32,
    /// The number of voters that the agent's configuration declares.
    pub declared: u32,
    /// Voters that run, but do not count as up because they have no seat. Missing if there are none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub without_seat: u32,
}

const fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Voters {
    /// Returns the numbers, for example `2 of 3 voters up`.
    #[must_use]
    pub fn seen(&self) -> String {
        let Self { up, without_seat, .. } = self;
        let of = self.known.max(self.declared);
        if *without_seat == 0 {
            format!("{up} of {of} voters up")
        } else {
            format!("{up} of {of} seats held, {} running without one", count(*without_seat as usize, "voter"))
        }
    }

    /// Returns the cause and the remedy if voters without seats keep the agent in the minority.
    #[must_use]
    pub const fn lost_seats(&self) -> Option<&'static str> {
        if self.without_seat == 0 {
            return None;
        }
        Some(
            "a voter whose data folder is lost, damaged or a restored copy has no seat, and only a majority of the seats \
             gives it one; if their holders are gone for good, run `bruit force-voters-gone` at one agent",
        )
    }
}

/// The limits of the control socket, and how much of each limit the clients use.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Clients {
    /// Open connections.
    pub connections: Usage,
    /// Bytes of answers that are being built or have not been read.
    pub answer_bytes: Usage,
    /// Bytes of events and rumors that subscribers have not read.
    pub line_bytes: Usage,
}

/// How much of a limit is used.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// The amount in use.
    pub used: u32,
    /// The largest amount that can be in use.
    pub max: u32,
}

/// Fingerprints of the data that the agent holds. Nodes that hold the same data have equal fingerprints.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fingerprints {
    /// The fingerprint of the membership, without recent changes.
    pub membership: String,
    /// The fingerprint of the replicated state, without recent writes; all zeros if there is no state.
    pub state: String,
}

/// The socket buffers that the kernel granted.
#[derive(Debug, Serialize, Deserialize)]
pub struct Socket {
    /// Size of the buffer for datagrams that wait to be read.
    pub receive_buffer_bytes: u64,
    /// Size of the buffer for datagrams that wait to be sent.
    pub send_buffer_bytes: u64,
    /// The size of the receive buffer that the agent has asked for: `net.recv_buffer`.
    pub receive_buffer_wanted_bytes: u64,
}
