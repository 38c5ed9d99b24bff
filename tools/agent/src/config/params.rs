//! Turns the settings of an agent into the parameters of its node, and explains the errors in its own words.

use super::DEFAULT_CLUSTER;
use super::{
    AgentProfile, DEFAULT_PORT, KEYS, LogFormat, MinorityWrites, Setting as _, Settings, ZoneSettings, key_value,
};
use crate::terminal::failure::{Code, Failure};
use bruit::net::{Dscp, Loops, Options, Scheduling};
use bruit::{Config, ConfigError, FastSuspicion, Limits, Params, Voters};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

impl Settings {
    /// Returns the built-in settings with the parameters of a profile.
    pub fn of(profile: impl Into<AgentProfile>) -> Self {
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
            http_local_page: false,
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
            unsealed: false,
            accept_unsealed: false,
            send_unsealed: false,
            data_dir: None,
            in_memory: false,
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
            // A client that waits for each answer makes a batch of each rumor.
            limits: Limits { rumors: 32_768, ..Limits::default() },
            net: Options::default(),
            zones: ZoneSettings::default(),
        }
    }

    /// Returns the settings of fast suspicion, if it is on.
    #[must_use]
    pub fn fast_suspicion(&self) -> Option<FastSuspicion> {
        let mut fast = FastSuspicion::default();
        fast.interval = self.fast_interval;
        fast.silence = self.fast_silence;
        self.fast_suspicion.then_some(fast)
    }

    /// Returns the data folder. An empty path means none.
    #[must_use]
    pub fn data_dir(&self) -> Option<&Path> {
        self.data_dir.as_deref().filter(|dir| !self.in_memory && !dir.as_os_str().is_empty())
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
        if let Some(fast) = self.fast_suspicion() {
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
    let failure = Failure::new(Code::Invalid, described(error).1);
    if matches!(error, ConfigError::OutOfMemory { .. }) {
        // `bruit config check` fails in the same way.
        return failure;
    }
    failure.advise("`bruit config check` shows every value and where it comes from")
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
        ConfigError::NoKey => (vec!["key_file".to_owned()], error.to_string()),
        ConfigError::OutOfMemory { .. } => (Vec::new(), error.to_string().replace("options.", "net.")),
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
