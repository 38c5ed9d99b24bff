//! All settings of an agent, and the check whether a node can run with them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bruit::net::{Dscp, Loops, Options, Scheduling};
use bruit::{Config, ConfigError, FastSuspicion, Limits, Params, Voters};
use bruit_terminal::failure::{Code, Failure};

use super::{
    AgentProfile, DEFAULT_PORT, HttpAddr, KEYS, LogFormat, MinorityWrites, Setting as _, ZoneSettings, key_value,
};

/// The label of the cluster if the configuration has none.
pub const DEFAULT_CLUSTER: &str = "default";
/// An agent has room for this many rumors of 64 bytes in its store, and in its window of each origin.
/// So a burst of that size survives if any agent, or any of its threads, is held up meanwhile.
const BURST: u32 = 32_768;

/// All settings of an agent.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node's name. The default is the name of the host.
    pub name: String,
    /// The address to which the node's socket is bound.
    pub bind: SocketAddr,
    /// The address at which other members reach the node. If it is not given, the agent finds it out.
    pub advertise: Option<SocketAddr>,
    /// The nodes to join through, each as HOST:PORT.
    pub join: Vec<String>,
    /// The cluster's label.
    pub cluster: String,
    /// A second label that the agent accepts, while the cluster changes its label.
    pub accept_cluster: Option<String>,
    /// The node's zone.
    pub zone: String,
    /// Tags that the other members see.
    pub tags: BTreeMap<String, String>,
    /// The profile that the protocol's parameters come from.
    pub profile: AgentProfile,
    /// The path of the control socket. The default is a file in the runtime folder, named after the node.
    pub control: Option<PathBuf>,
    /// The address at which the agent answers HTTP requests. Without it, the agent does not listen for HTTP requests.
    pub http: Option<HttpAddr>,
    /// Whether answers over HTTP may contain the values of attributes and of shared keys.
    pub http_values: bool,
    /// The shell command that the agent runs for each event (a change of the membership) and each notice (a condition
    /// that an operator should know about).
    pub on_event: Option<String>,
    /// The format of log lines.
    pub log_format: LogFormat,
    /// The time limit for leaving the cluster.
    pub leave_timeout: Duration,
    /// The time between the announcement that the agent will leave and its departure.
    pub leave_delay: Duration,
    /// Whether the agent leaves the cluster on SIGTERM and SIGINT, or just stops.
    pub leave_on_term: bool,
    /// The time between the start of the agent and the first lookup of its seeds' names.
    pub join_delay: Duration,
    /// Whether the agent gives up if it cannot join soon. Otherwise it tries for ever.
    pub join_once: bool,
    /// The number of voters, the members that count for a majority. The agent needs it to tell whether it sees more
    /// than half of them. If it is not set, there are no [`Voters`].
    pub voters: Option<u32>,
    /// The tag of the voters (the members that count for a majority), as KEY=VALUE. Without it, all members are voters.
    pub voter_tag: Option<String>,
    /// Whether the agent writes shared keys while it sees only a minority of the voters (the members that count for a
    /// majority).
    pub minority_writes: MinorityWrites,
    /// The time after which a node without contact to a majority of the voters loses its fence, the proof that it
    /// belongs to the majority. If this is not set, the node never has a fence.
    pub fence_ttl: Option<Duration>,
    /// The file with the keys that seal (encrypt and authenticate) datagrams. Without it, the agent sends them
    /// unsealed.
    pub key_file: Option<PathBuf>,
    /// Whether the agent accepts unsealed (unencrypted) datagrams although it has a key.
    pub accept_unsealed: bool,
    /// Whether the agent sends its datagrams unsealed (unencrypted) although it has a key.
    pub send_unsealed: bool,
    /// The folder in which the agent keeps its state across restarts. See [`Settings::data_dir`].
    pub data_dir: Option<PathBuf>,
    /// How many event loops work for the node.
    pub loops: Loops,
    /// Whether each event loop gets a processor core of its own.
    pub pin_loops: bool,
    /// The most bytes of rumors that wait for one subscriber of the control socket.
    pub subscriber_buffer: usize,
    /// Whether the node watches its neighbours closely. The profile `realtime` turns this on.
    pub fast_suspicion: bool,
    /// The time between two pings of fast suspicion.
    pub fast_interval: Duration,
    /// The silence after which fast suspicion asks helpers.
    pub fast_silence: Duration,
    /// The real-time priority of the event loops, or 0 for none.
    pub realtime_priority: u32,
    /// Whether the agent locks the memory that it has when its node starts.
    pub lock_memory: bool,
    /// The DSCP class of the node's datagrams, or 0 for none.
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

impl Settings {
    /// Returns the built-in settings with the parameters of a profile.
    pub(crate) fn of(profile: impl Into<AgentProfile>) -> Self {
        let (profile, fast) = (profile.into(), FastSuspicion::default());
        Self {
            name: gethostname::gethostname().to_string_lossy().into_owned(),
            bind: SocketAddr::from(([0, 0, 0, 0], DEFAULT_PORT)),
            advertise: None,
            join: Vec::new(),
            cluster: DEFAULT_CLUSTER.to_owned(),
            accept_cluster: None,
            zone: String::new(),
            tags: BTreeMap::new(),
            profile,
            control: None,
            http: None,
            http_values: false,
            on_event: None,
            log_format: LogFormat::Text,
            leave_timeout: Duration::from_secs(3),
            leave_delay: Duration::ZERO,
            leave_on_term: true,
            join_delay: Duration::ZERO,
            join_once: false,
            voters: None,
            voter_tag: None,
            minority_writes: MinorityWrites::Accept,
            fence_ttl: None,
            key_file: None,
            accept_unsealed: false,
            send_unsealed: false,
            data_dir: None,
            loops: Loops::ONE,
            pin_loops: false,
            subscriber_buffer: 8 << 20,
            fast_suspicion: profile == AgentProfile::Realtime,
            fast_interval: fast.interval,
            fast_silence: fast.silence,
            realtime_priority: 0,
            lock_memory: false,
            dscp: Dscp::default(),
            protocol: Config::new(profile.base()),
            limits: Limits { rumors: BURST, rumor_bytes: 64 * BURST, rumor_window: BURST, ..Limits::default() },
            net: Options::default(),
            zones: ZoneSettings::default(),
        }
    }

    /// Returns the data folder. An empty path means none, so that a variable can overrule the file.
    #[must_use]
    pub fn data_dir(&self) -> Option<&Path> {
        self.data_dir.as_deref().filter(|dir| !dir.as_os_str().is_empty())
    }

    /// Returns the number and the tag of the voters, the members that count for a majority. Returns `None` if the
    /// settings declare no voters.
    #[must_use]
    pub fn voters(&self) -> Option<Voters> {
        let voters = Voters::new(self.voters?)?;
        let tag = self.voter_tag.as_deref().and_then(|tag| key_value(tag).ok());
        Some(match tag {
            Some((key, value)) => voters.with_tag(&key, &value),
            None => voters,
        })
    }

    /// Returns how the operating system is to treat the event loops.
    #[must_use]
    pub fn scheduling(&self) -> Scheduling {
        let mut scheduling = Scheduling::default();
        (scheduling.realtime_priority, scheduling.lock_memory) = (self.realtime_priority, self.lock_memory);
        scheduling
    }

    /// Checks the parameters and limits, and returns them in the form that the library needs.
    ///
    /// # Errors
    /// [`Code::Invalid`] if a value is out of range or contradicts another one.
    pub fn params(&self) -> Result<Params, Failure> {
        self.zones.links().map_err(|wrong| Failure::new(Code::Invalid, wrong))?;
        self.checked_params().map_err(|error| invalid(&error))
    }

    /// Like [`Settings::params`], but returns the error of the library unchanged, and ignores the links between zones
    /// if one of them is invalid.
    pub(crate) fn checked_params(&self) -> Result<Params, ConfigError> {
        let mut params = Params::new(&self.protocol, &self.limits)?;
        if let Ok(links) = self.zones.links() {
            params = params.with_zone_links(links)?;
        }
        if self.fast_suspicion {
            let mut fast = FastSuspicion::default();
            (fast.interval, fast.silence) = (self.fast_interval, self.fast_silence);
            params = params.with_fast_suspicion(fast)?;
        }
        match (self.voters(), self.fence_ttl) {
            (Some(voters), Some(ttl)) => params.with_fence(voters, ttl),
            (Some(voters), None) => Ok(params.with_voters(voters)),
            (None, _) => Ok(params),
        }
    }
}

/// Turns a configuration error of the library into a failure for the operator. Durations are shown with units.
pub fn invalid(error: &ConfigError) -> Failure {
    Failure::new(Code::Invalid, described(error).1)
        .advise("`bruit config check` shows every value and where it comes from")
}

/// Returns the keys that an error of the library concerns, and the error's message.
pub(crate) fn described(error: &ConfigError) -> (Vec<String>, String) {
    // The library names the fields of its own structs. Turn these into the keys of the configuration.
    let has_table = |field: &str| field.starts_with("limits.") || field.starts_with("zones.");
    let key = |field: &str| match (field.strip_prefix("options."), has_table(field)) {
        (Some(option), _) => format!("net.{option}"),
        (None, true) => field.to_owned(),
        (None, false) if KEYS.iter().any(|key| key.path == field) => field.to_owned(),
        (None, false) => format!("protocol.{field}"),
    };
    let shown = |field: &str, value: u64| {
        let path = key(field);
        let is_time = KEYS.iter().any(|k| k.path == path && k.kind == Duration::KIND);
        if is_time { Duration::from_nanos(value).show() } else { value.to_string() }
    };
    match error {
        ConfigError::OutOfRange { field, got, min, max } => {
            let [got, min, max] = [got, min, max].map(|n| shown(field, *n));
            (vec![key(field)], format!("{} is {got}; it can be {min} to {max}", key(field)))
        }
        ConfigError::Contradiction { less, less_is, more, more_is } => {
            // The lower value may be a multiple of a field, as in `3 * fast_interval`.
            let (factor, less) = less.split_at(less.rfind(' ').map_or(0, |at| at + 1));
            let (less_is, more_is) = (shown(less, *less_is), shown(more, *more_is));
            let (less, more) = (key(less), key(more));
            let what =
                format!("{factor}{less} ({less_is}) is above {more} ({more_is}); lower the first or raise the second");
            (vec![less, more], what)
        }
        ConfigError::NotAMultiple { field, got, of } => {
            (vec![key(field)], format!("{} is {got}; it must be a multiple of {of}", key(field)))
        }
        ConfigError::UnusableAddress(_) => (vec!["advertise".to_owned(), "bind".to_owned()], error.to_string()),
        ConfigError::ProfileTooLong { .. } => (vec!["tags".to_owned()], error.to_string()),
        ConfigError::BadText(_) => (Vec::new(), error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use bruit::Profile;

    use super::*;

    #[test]
    fn only_durations_are_shown_with_units() {
        for key in KEYS {
            let field = match key.path.split_once('.') {
                Some(("protocol", field)) => field.to_owned(),
                Some(("net", option)) => format!("options.{option}"),
                Some(("limits", _)) => key.path.to_owned(),
                Some(_) | None => continue,
            };
            let field: &'static str = field.leak();
            let said = ConfigError::OutOfRange { field, got: 0, min: 1_000, max: 1_500_000_000 }.to_string();
            let values = if key.kind == Duration::KIND { ["0s", "1us", "1500ms"] } else { ["0", "1000", "1500000000"] };
            let [got, min, max] = values;
            assert_eq!(said, format!("{field} is {got}; it can be {min} to {max}"));
        }
    }

    #[test]
    fn contradictions_show_readable_durations() {
        let mut settings = Settings::of(Profile::Lan);
        settings.protocol.ack_ceiling = Duration::from_secs(2);
        let failure = settings.params().expect_err("a probe that outlasts its interval");
        assert_eq!(
            failure.cause,
            "protocol.ack_ceiling (2s) is above protocol.probe_interval (1s); lower the first or raise the second"
        );
    }
}
