//! The settings with which a script starts its next nodes.

use std::net::SocketAddr;

use bruit::seal::Sealing;
use bruit::{Config, ConfigError, Limits, Params, Profile, Span, Voters, ZoneLinks};
use bruit_sim::Spec;

use super::words::{Field, after, assign, differences, keyring, named, span, unless_none, voters};
use crate::swarm::VOTER_TAG;

/// The settings of the nodes that start next.
#[derive(Debug)]
pub(crate) struct Settings {
    pub config: Config,
    pub limits: Limits,
    cluster: Option<String>,
    down_after: Option<Span>,
    /// The voters, and the time for which a vote counts, if nodes have fences.
    fence: Option<(Voters, Option<Span>)>,
    keys: Option<Sealing>,
}

impl Default for Settings {
    fn default() -> Self {
        let (config, limits) = (Config::default(), Limits::for_members(64));
        Self { config, limits, cluster: None, down_after: None, fence: None, keys: None }
    }
}

impl Settings {
    /// Returns the commands that give a new script this configuration and these limits.
    pub(super) fn commands_for(profile: Profile, config: &Config, limits: &Limits) -> Vec<String> {
        let set = differences(&config_fields(&mut config.clone()), &config_fields(&mut Config::new(profile)));
        let limit = differences(&limit_fields(&mut limits.clone()), &limit_fields(&mut Self::default().limits));
        let mut commands = vec![format!("profile {}", profile.name())];
        commands.extend((!set.is_empty()).then(|| format!("set {set}")));
        commands.extend((!limit.is_empty()).then(|| format!("limits {limit}")));
        commands
    }

    /// Runs a command that changes a setting.
    pub(super) fn change(&mut self, words: &[&str]) -> Result<(), String> {
        match *words {
            ["profile", name] => self.config = Config::new(named(&Profile::ALL, Profile::name, name)?),
            ["set", ref pairs @ ..] => assign(&mut config_fields(&mut self.config), pairs)?,
            ["limits", ref pairs @ ..] => assign(&mut limit_fields(&mut self.limits), pairs)?,
            ["cluster", label] => self.cluster = Some(label.to_owned()),
            ["down-after", time] => self.down_after = Some(span(time)?),
            ["fence", count, ttl] => self.fence = Some((voters(count)?, unless_none(ttl, span)?)),
            ["keyfile", keys] => self.keys = Some(keyring(keys)?),
            _ => return Err("these words do not fit the command".to_owned()),
        }
        Ok(())
    }

    /// Returns the description of the node that the command `start` with these options starts on a host.
    pub(super) fn spec(&self, host: &str, addr: SocketAddr, options: &[&str]) -> Result<Spec, String> {
        let params = self.params().map_err(|error| error.to_string())?;
        let mut spec = Spec::new(after(options, "name").unwrap_or(host), params);
        spec.addr = Some(addr);
        spec.zone = after(options, "zone").unwrap_or_default().to_owned();
        if let Some(cluster) = &self.cluster {
            spec.cluster.clone_from(cluster);
        }
        if options.contains(&"voter") {
            spec.tags.push((VOTER_TAG.0.to_owned(), VOTER_TAG.1.to_owned()));
        }
        Ok(spec)
    }

    fn params(&self) -> Result<Params, ConfigError> {
        let mut params = Params::new(&self.config, &self.limits)?;
        if let Some(after) = self.down_after {
            params = params.with_zone_links(ZoneLinks::default().with_down_after(after.into()))?;
        }
        params = match self.fence.clone() {
            Some((voters, Some(ttl))) => params.with_fence(voters, ttl.into())?,
            Some((voters, None)) => params.with_voters(voters),
            None => params,
        };
        match &self.keys {
            Some(keys) => params.with_sealing(keys.clone()),
            None => Ok(params),
        }
    }
}

/// Returns the fields of a configuration that scripts can set.
const fn config_fields(config: &mut Config) -> [Field<'_>; 21] {
    [
        ("probe_interval", &mut config.probe_interval),
        ("gossip_interval", &mut config.gossip_interval),
        ("pause_to_forgive", &mut config.pause_to_forgive),
        ("down_retention", &mut config.down_retention),
        ("revive_interval", &mut config.revive_interval),
        ("cold_start_wait", &mut config.cold_start_wait),
        ("rumor_retention", &mut config.rumor_retention),
        ("tombstone_retention", &mut config.tombstone_retention),
        ("rumor_start", &mut config.rumor_start),
        ("kernel_evidence", &mut config.kernel_evidence),
        ("helper_nacks", &mut config.helper_nacks),
        ("state_mode", &mut config.state_mode),
        ("max_datagram", &mut config.max_datagram),
        ("fanout", &mut config.fanout),
        ("helpers", &mut config.helpers),
        ("confirmations", &mut config.confirmations),
        ("datagrams_per_second", &mut config.datagrams_per_second),
        ("bytes_per_second", &mut config.bytes_per_second),
        ("eager_per_second", &mut config.eager_per_second),
        ("strangers_per_second", &mut config.strangers_per_second),
        ("repair_per_second", &mut config.repair_per_second),
    ]
}

/// Returns the limits that scripts can set.
const fn limit_fields(limits: &mut Limits) -> [Field<'_>; 16] {
    [
        ("members", &mut limits.members),
        ("probes", &mut limits.probes),
        ("relays", &mut limits.relays),
        ("events", &mut limits.events),
        ("suspects", &mut limits.suspects),
        ("outbox", &mut limits.outbox),
        ("seeds", &mut limits.seeds),
        ("book", &mut limits.book),
        ("origins", &mut limits.origins),
        ("rumors", &mut limits.rumors),
        ("rumor_window", &mut limits.rumor_window),
        ("rumor_bytes", &mut limits.rumor_bytes),
        ("state_owners", &mut limits.state_owners),
        ("state_keys", &mut limits.state_keys),
        ("state_value", &mut limits.state_value),
        ("state_bytes", &mut limits.state_bytes),
    ]
}
