//! Validated parameters, and the checks that a configuration must pass.

use core::fmt;
use core::net::SocketAddr;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::sync::Arc;

use super::limits::{
    ACCUSERS_MAX, DIRECT_PINGS_MAX, FANOUT_MAX, HELPER_ROUNDS_MAX, HELPERS_MAX, Limits, QuestionLimits, SENDS_MAX,
};
use super::voters::Voters;
use super::zone_links::ZoneLinks;
use super::{Config, Profile, Rule, RumorStart, Sends};
use crate::seal::Sealing;
use crate::types::{ClusterKey, ConfigError, Span, in_range};
use crate::wire::{MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM, Mode, OVERHEAD_SEALED, RUMOR_OVERHEAD};

/// The longest permitted [`Config::tombstone_retention`] in days.
const TOMBSTONE_DAYS_MAX: u64 = 40;

const _: () = {
    assert!(TOMBSTONE_DAYS_MAX * 86_400_000 <= u32::MAX as u64, "ages are sent as 32 bits of milliseconds");
    assert!(RUMOR_OVERHEAD < MIN_MAX_DATAGRAM, "every datagram has room for a rumor");
};

/// The validated parameters of a node, made from a [`Config`] and [`Limits`]. The fields are described there.
#[derive(Clone, Debug)]
pub struct Params {
    pub(crate) probe_interval: Span,
    /// Whether each member is watched by its two neighbours in the order of ids (see `src/members/probes/ring_watch.rs`).
    /// Otherwise members are probed in random order.
    pub(crate) ring_watch: bool,
    pub(crate) helpers: usize,
    pub(crate) direct_pings: u32,
    pub(crate) helper_rounds: u32,
    pub(crate) helper_nacks: bool,
    pub(crate) ack_floor: Span,
    pub(crate) ack_prior: Span,
    pub(crate) ack_ceiling: Span,
    pub(crate) pause_to_forgive: Span,
    pub(crate) suspect_first: bool,
    pub(crate) suspicion_factor: u32,
    pub(crate) confirmations: u32,
    pub(crate) accusers: u32,
    pub(crate) volunteers: u32,
    pub(crate) loud_suspicions: bool,
    pub(crate) buddy: bool,
    pub(crate) any_proof: bool,
    pub(crate) health_max: u32,
    pub(crate) lag_tolerance: Span,
    pub(crate) lag_grace: bool,
    pub(crate) kernel_evidence: bool,
    pub(crate) gossip_interval: Span,
    pub(crate) fanout: usize,
    pub(crate) expected_loss_permille: u32,
    pub(crate) one_miss_in: u32,
    pub(crate) sends: Sends,
    pub(crate) gossip_phase: Option<Span>,
    pub(crate) quiet_after: u32,
    pub(crate) rumor_rule: Rule,
    pub(crate) rumor_digests: bool,
    pub(crate) rumor_retention: Span,
    pub(crate) tombstone_retention: Span,
    pub(crate) rumor_start: RumorStart,
    pub(crate) state_mode: Mode,
    pub(crate) claims_per_second: u32,
    pub(crate) eager_per_second: u32,
    pub(crate) strangers_per_second: u32,
    pub(crate) repair_per_second: u32,
    pub(crate) datagrams_per_second: u32,
    pub(crate) bytes_per_second: u32,
    /// Whether both budgets have the defaults of a LAN, which a stream may exceed.
    pub(crate) has_default_budgets: bool,
    pub(crate) down_retention: Span,
    pub(crate) revive_interval: Span,
    pub(crate) hello_interval: Span,
    pub(crate) cold_start_wait: Span,
    pub(crate) conflict_wait: Span,
    pub(crate) max_datagram: usize,
    pub(crate) limits: Limits,
    pub(crate) zone_links: ZoneLinks,
    pub(crate) voters: Option<Voters>,
    pub(crate) fence: Option<FenceParams>,
    pub(crate) fast: Option<FastParams>,
    pub(crate) sealing: Option<Sealing>,
    /// See [`Params::unsealed`].
    pub(crate) may_be_unsealed: bool,
    /// Whether the keys are those of a default key file that was made for this node.
    pub(crate) has_made_key: bool,
    /// See [`Params::with_common_key`].
    pub(crate) has_common_key: bool,
    /// `None` if the node neither asks nor answers.
    pub(crate) questions: Option<QuestionLimits>,
    /// The second cluster whose label the node accepts from its start on.
    pub(crate) accepted_cluster: Option<ClusterKey>,
    pub(crate) admit: Option<AdmitRule>,
    /// Whether the event loop leaves the node idle at its start, because no seed has an address yet.
    #[cfg(feature = "net")]
    pub(crate) starts_idle: bool,
    /// The configuration from which these parameters were made, for tools that describe a running node.
    #[cfg(feature = "net")]
    pub(crate) config: Config,
}

/// The settings of a node's fence, see [`Params::with_fence`].
#[derive(Clone, Debug)]
pub(crate) struct FenceParams {
    /// The time for which a member's vote for the fence counts, from the moment at which the node asked for the vote.
    pub ttl: Span,
}

/// The validated form of [`FastSuspicion`](crate::FastSuspicion).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FastParams {
    /// The time between two fast pings.
    pub interval: Span,
    /// The least silence after which a neighbour is suspected.
    pub silence: Span,
}

impl Params {
    /// Returns the capacities of the node's tables and queues.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns the length of the largest datagram that the node sends, in bytes of UDP payload.
    #[must_use]
    pub const fn max_datagram(&self) -> usize {
        self.max_datagram
    }

    /// Divides the limits on datagrams and bytes per second among several event loops that work for one node.
    #[cfg(feature = "net")]
    pub(crate) fn divide_budgets(&mut self, loops: u32) {
        // A burst must have room for the longest datagram.
        let bytes_min = 10 * self.max_datagram as u32;
        self.bytes_per_second = (self.bytes_per_second / loops).max(bytes_min);
        // A burst is a fifth of this rate.
        self.datagrams_per_second = (self.datagrams_per_second / loops).max(5);
    }

    /// Removes everything that an event loop does not need if it handles only rumors.
    #[cfg(feature = "net")]
    pub(crate) fn handle_only_rumors(&mut self) {
        (self.voters, self.fence, self.questions, self.fast) = (None, None, None, None);
        self.has_made_key = false;
        self.limits = Limits {
            suspects: 1,
            book: 1,
            seeds: 1,
            state_owners: 2,
            state_keys: 16,
            state_bytes: 2 * MIN_MAX_DATAGRAM as u32,
            state_value: 8,
            averages: 1,
            watches: 1,
            ..self.limits.clone()
        };
    }

    /// Validates a configuration together with its limits.
    ///
    /// # Errors
    /// Returns the first value that is out of range or contradicts another.
    pub fn new(c: &Config, limits: &Limits) -> Result<Self, ConfigError> {
        let budgets = |c: &Config| (c.bytes_per_second, c.datagrams_per_second);
        limits.check()?;
        check_ranges(c)?;
        check_order(c)?;
        check_payload(c.max_datagram as usize, limits)?;
        Ok(Self {
            probe_interval: c.probe_interval.into(),
            ring_watch: c.accusers > 0,
            helpers: c.helpers as usize,
            direct_pings: c.direct_pings,
            helper_rounds: c.helper_rounds,
            helper_nacks: c.helper_nacks,
            ack_floor: c.ack_floor.into(),
            ack_prior: c.ack_prior.into(),
            ack_ceiling: c.ack_ceiling.into(),
            pause_to_forgive: c.pause_to_forgive.into(),
            suspect_first: c.suspect_first,
            suspicion_factor: c.suspicion_factor,
            confirmations: c.confirmations,
            accusers: c.accusers,
            volunteers: c.volunteers,
            loud_suspicions: c.loud_suspicions,
            buddy: c.buddy,
            any_proof: c.any_proof,
            health_max: c.health_max,
            lag_tolerance: c.lag_tolerance.into(),
            lag_grace: c.lag_grace,
            kernel_evidence: c.kernel_evidence,
            gossip_interval: c.gossip_interval.into(),
            fanout: c.fanout as usize,
            expected_loss_permille: c.expected_loss_permille,
            one_miss_in: c.one_miss_in,
            sends: c.sends,
            gossip_phase: c.gossip_phase.map(Span::from),
            quiet_after: c.quiet_after,
            rumor_rule: c.rumor_rule,
            rumor_digests: c.rumor_digests,
            rumor_retention: c.rumor_retention.into(),
            rumor_start: c.rumor_start,
            tombstone_retention: c.tombstone_retention.into(),
            state_mode: c.state_mode,
            claims_per_second: c.claims_per_second,
            eager_per_second: c.eager_per_second,
            strangers_per_second: c.strangers_per_second,
            repair_per_second: c.repair_per_second,
            datagrams_per_second: c.datagrams_per_second,
            bytes_per_second: c.bytes_per_second,
            has_default_budgets: budgets(c) == budgets(&Config::new(Profile::Lan)),
            down_retention: c.down_retention.into(),
            revive_interval: c.revive_interval.into(),
            hello_interval: c.hello_interval.into(),
            cold_start_wait: c.cold_start_wait.into(),
            conflict_wait: c.conflict_wait.into(),
            max_datagram: c.max_datagram as usize,
            limits: limits.clone(),
            zone_links: ZoneLinks::default(),
            voters: None,
            fence: None,
            fast: None,
            sealing: None,
            has_common_key: false,
            may_be_unsealed: false,
            has_made_key: false,
            questions: Some(QuestionLimits::default()),
            accepted_cluster: None,
            admit: None,
            #[cfg(feature = "net")]
            starts_idle: false,
            #[cfg(feature = "net")]
            config: c.clone(),
        })
    }

    /// Declares the voters, so that the node can tell whether it sees a
    /// majority of them. [`Params::with_fence`] does this too. Declare them at every voter.
    #[must_use]
    pub fn with_voters(self, voters: Voters) -> Self {
        Self { voters: Some(voters), ..self }
    }

    /// Gives the node a fence: a deadline that moves on as long as a majority of the voters answers the node.
    /// [`Node::fence_deadline`](crate::Node::fence_deadline) returns it. Once the two sides of a partition have been
    /// apart for `ttl`, at most one of them has nodes with a valid fence.
    ///
    /// The node asks the voters for votes again and again. Each vote counts for `ttl`, from the moment at which the
    /// node sent the request. The fence is valid as long as the votes of a majority count.
    ///
    /// Set the same voters and the same `ttl` at every voter, and at every node that needs a fence. Members without
    /// these settings give no votes. The node asks each voter more than three times in each `ttl`, so a few voters are
    /// better than many. Voters may come and go one at a time.
    ///
    /// # Errors
    /// If `ttl` is shorter than `probe_interval` or longer than `down_retention`.
    pub fn with_fence(self, voters: Voters, ttl: Duration) -> Result<Self, ConfigError> {
        let ttl = Span::from(ttl);
        let (probe, retention) = (("probe_interval", self.probe_interval), ("down_retention", self.down_retention));
        for ((less, less_is), (more, more_is)) in [(probe, ("fence_ttl", ttl)), (("fence_ttl", ttl), retention)] {
            if less_is > more_is {
                let (less_is, more_is) = (less_is.as_nanos(), more_is.as_nanos());
                return Err(ConfigError::Contradiction { less, less_is, more, more_is });
            }
        }
        Ok(Self { fence: Some(FenceParams { ttl }), ..self.with_voters(voters) })
    }

    /// Gives the node keys, with which it encrypts and authenticates its datagrams.
    ///
    /// A node that was created with keys can get others while it runs, see
    /// [`Node::set_sealing`](crate::Node::set_sealing).
    ///
    /// # Errors
    /// If [`Limits::rumor_payload`] is so high that the longest rumor does not fit into a sealed datagram. A sealed
    /// datagram has 16 bytes less for rumors than an unsealed one. A limit that is at most 8 bytes too high is lowered.
    pub fn with_sealing(mut self, sealing: Sealing) -> Result<Self, ConfigError> {
        // Stored configurations may have the highest limit of a seal without a salt.
        let room = self.max_datagram - OVERHEAD_SEALED;
        check_payload(room + size_of::<crate::seal::Salt>(), &self.limits)?;
        self.limits.rumor_payload = self.limits.rumor_payload.min((room - RUMOR_OVERHEAD) as u32);
        Ok(Self { sealing: Some(sealing), ..self })
    }

    /// Lets the node run without keys. Anybody who can send datagrams to it, also another user of its host, can then
    /// join, read and write. [Keys](Params::with_sealing) still count, whatever the order of the calls.
    #[must_use]
    pub fn unsealed(self) -> Self {
        Self { may_be_unsealed: true, ..self }
    }

    /// Whether the parameters have neither keys nor the choice to do without.
    pub(crate) const fn lacks_key(&self) -> bool {
        self.sealing.is_none() && !self.may_be_unsealed
    }

    /// Says that other clusters have the node's key too, as they have the default key. The key then does not show that a
    /// [restored](crate::Node::restore) node has found its own cluster.
    #[must_use]
    pub fn with_common_key(self) -> Self {
        Self { has_common_key: true, ..self }
    }

    /// Returns the keys of the node, and how it uses them. `None` if it has none.
    #[must_use]
    pub const fn sealing(&self) -> Option<&Sealing> {
        self.sealing.as_ref()
    }

    /// Makes the node also accept datagrams with this label, while its cluster changes from one label to another. See
    /// [`Node::set_cluster`](crate::Node::set_cluster).
    #[must_use]
    pub fn with_accepted_cluster(self, label: &str) -> Self {
        Self { accepted_cluster: Some(ClusterKey::from_label(label)), ..self }
    }

    /// Lets the program refuse nodes by their name, address, zone and tags: `rule` returns whether one may join. It runs
    /// inside [`Node::handle_input`](crate::Node::handle_input), so it must be quick and must not panic.
    ///
    /// - The rule is asked about each new instance that introduces itself, or that a non-member tells of. It is not
    ///   asked about those that a member passes on, nor when a member changes its tags. So **give every member the
    ///   rule**: a node that one member admits becomes a member everywhere.
    /// - A refused node gets no entry here, and is counted in `members_refused`. The answer holds for
    ///   [`down_retention`](Config::down_retention), or until that node restarts.
    /// - A node introduces itself only after it has copied the members and the keys. So a refused one takes itself for
    ///   a member for some seconds. It then leaves, reports [`Notice::NotAdmitted`](crate::Notice::NotAdmitted) and
    ///   [`Event::JoinRefused`](crate::Event::JoinRefused), and keeps asking at long intervals.
    ///
    /// A rule guards against mistakes, such as a wrong version or environment. Only [keys](Params::with_sealing) keep
    /// attackers out.
    #[must_use]
    pub fn with_admit(self, rule: impl Fn(&Applicant<'_>) -> bool + Send + Sync + 'static) -> Self {
        Self { admit: Some(AdmitRule::new(rule)), ..self }
    }

    /// Sets the room for [questions](crate::Question) and their answers.
    ///
    /// # Errors
    /// Returns the first value that is out of range.
    pub fn with_questions(self, limits: QuestionLimits) -> Result<Self, ConfigError> {
        limits.check()?;
        Ok(Self { questions: Some(limits), ..self })
    }

    /// Saves the memory for [questions](crate::Question). The node cannot ask, and has no handler for any topic.
    #[must_use]
    pub fn without_questions(self) -> Self {
        Self { questions: None, ..self }
    }

    /// Sets how nodes of different zones exchange data.
    ///
    /// # Errors
    /// Returns the first value that is out of range.
    pub fn with_zone_links(self, links: ZoneLinks) -> Result<Self, ConfigError> {
        links.check()?;
        Ok(Self { zone_links: links, ..self })
    }
}

impl TryFrom<Config> for Params {
    type Error = ConfigError;

    /// Validates the configuration with [`Limits::default`].
    fn try_from(config: Config) -> Result<Self, ConfigError> {
        Self::new(&config, &Limits::default())
    }
}

fn nanos(d: Duration) -> u64 {
    Span::from(d).as_nanos()
}

/// Checks that each value is in its range.
fn check_ranges(c: &Config) -> Result<(), ConfigError> {
    let day = Span::secs(86_400).as_nanos();
    let durations = [
        ("probe_interval", c.probe_interval),
        ("ack_floor", c.ack_floor),
        ("ack_prior", c.ack_prior),
        ("ack_ceiling", c.ack_ceiling),
        ("pause_to_forgive", c.pause_to_forgive),
        ("lag_tolerance", c.lag_tolerance),
        ("gossip_interval", c.gossip_interval),
        ("revive_interval", c.revive_interval),
        ("hello_interval", c.hello_interval),
        ("cold_start_wait", c.cold_start_wait),
        ("conflict_wait", c.conflict_wait),
        ("rumor_retention", c.rumor_retention),
    ];
    for (field, value) in durations {
        in_range(field, nanos(value), 1_000, day)?;
    }
    in_range("tombstone_retention", nanos(c.tombstone_retention), 1_000, TOMBSTONE_DAYS_MAX * day)?;
    in_range("down_retention", nanos(c.down_retention), 1_000, 365 * day)?;
    let numbers = [
        ("helpers", c.helpers, 0, HELPERS_MAX as u32),
        ("direct_pings", c.direct_pings, 1, DIRECT_PINGS_MAX),
        ("helper_rounds", c.helper_rounds, 1, HELPER_ROUNDS_MAX),
        ("accusers", c.accusers, 0, 2),
        ("volunteers", c.volunteers, 0, 1_000),
        ("suspicion_factor", c.suspicion_factor, 1, 100),
        ("confirmations", c.confirmations, 0, ACCUSERS_MAX as u32 - 1),
        ("health_max", c.health_max, 0, 64),
        ("fanout", c.fanout, 1, FANOUT_MAX as u32),
        ("expected_loss_permille", c.expected_loss_permille, 0, 900),
        ("one_miss_in", c.one_miss_in, 1, 1_000_000_000),
        ("quiet_after", c.quiet_after, 0, 10),
        ("rumor_rule.k", c.rumor_rule.k, 1, SENDS_MAX),
        ("datagrams_per_second", c.datagrams_per_second, 100, u32::MAX),
        ("bytes_per_second", c.bytes_per_second, 100_000, u32::MAX),
        ("max_datagram", c.max_datagram, MIN_MAX_DATAGRAM as u32, MAX_MAX_DATAGRAM as u32),
    ];
    for (field, got, min, max) in numbers {
        in_range(field, u64::from(got), u64::from(min), u64::from(max))?;
    }
    match c.sends {
        Sends::Times(n) => in_range("sends", u64::from(n), 1, u64::from(SENDS_MAX))?,
        Sends::Derived | Sends::Endless => {}
    }
    // The phase is the time to the first gossip round. A phase of one whole interval would be the same as a phase of 0.
    let latest = nanos(c.gossip_interval).saturating_sub(1);
    in_range("gossip_phase", c.gossip_phase.map_or(0, nanos), 0, latest)
}

/// Checks that the longest permitted rumor fits into one datagram.
fn check_payload(max_datagram: usize, limits: &Limits) -> Result<(), ConfigError> {
    let room = max_datagram - RUMOR_OVERHEAD;
    in_range("limits.rumor_payload", u64::from(limits.rumor_payload), 0, room as u64)
}

/// Checks that no two values contradict each other.
fn check_order(c: &Config) -> Result<(), ConfigError> {
    let ordered = [
        ("ack_floor", c.ack_floor, "ack_prior", c.ack_prior),
        ("ack_prior", c.ack_prior, "ack_ceiling", c.ack_ceiling),
        // If the wait for an ack were longer than the probe interval, then in a cluster of two a probe of a slow peer
        // would overlap with the next probe of the same peer.
        ("ack_ceiling", c.ack_ceiling, "probe_interval", c.probe_interval),
        ("gossip_interval", c.gossip_interval, "probe_interval", c.probe_interval),
        ("gossip_interval", c.gossip_interval, "pause_to_forgive", c.pause_to_forgive),
        ("lag_tolerance", c.lag_tolerance, "ack_ceiling", c.ack_ceiling),
        ("gossip_interval", c.gossip_interval, "rumor_retention", c.rumor_retention),
        ("pause_to_forgive", c.pause_to_forgive, "down_retention", c.down_retention),
    ];
    for (less, less_is, more, more_is) in ordered {
        if less_is > more_is {
            return Err(ConfigError::Contradiction { less, less_is: nanos(less_is), more, more_is: nanos(more_is) });
        }
    }
    let caps = [
        ("claims_per_second", c.claims_per_second),
        ("eager_per_second", c.eager_per_second),
        ("strangers_per_second", c.strangers_per_second),
        ("repair_per_second", c.repair_per_second),
    ];
    for (less, value) in caps {
        if value > c.datagrams_per_second {
            return Err(ConfigError::Contradiction {
                less,
                less_is: u64::from(value),
                more: "datagrams_per_second",
                more_is: u64::from(c.datagrams_per_second),
            });
        }
    }
    Ok(())
}

/// A node that wants to become a member, as it describes itself. See [`Params::with_admit`](crate::Params::with_admit).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Applicant<'a> {
    /// The name of the node.
    pub name: &'a str,
    /// The address that the node advertises. Its datagrams may come from another one.
    pub addr: SocketAddr,
    /// The zone of the node; may be empty.
    pub zone: &'a str,
    pub(crate) raw_tags: &'a [u8],
}

type Decide = dyn Fn(&Applicant<'_>) -> bool + Send + Sync;

/// A function of the program that says whether a node may join.
pub(crate) struct AdmitRule(AssertUnwindSafe<Arc<Decide>>);

impl AdmitRule {
    pub(crate) fn new(rule: impl Fn(&Applicant<'_>) -> bool + Send + Sync + 'static) -> Self {
        Self(AssertUnwindSafe(Arc::new(rule)))
    }

    pub(crate) fn admits(&self, applicant: &Applicant<'_>) -> bool {
        (self.0.0)(applicant)
    }
}

impl Clone for AdmitRule {
    fn clone(&self) -> Self {
        Self(AssertUnwindSafe(Arc::clone(&self.0)))
    }
}

impl fmt::Debug for AdmitRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdmitRule").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fences_outlast_a_probe_interval() {
        let fence = |ttl| {
            let params = Params::try_from(Config::default()).expect("the defaults are consistent");
            let voters = Voters::new(3).expect("not 0");
            params.with_fence(voters, Duration::from_millis(ttl)).map(drop).map_err(|error| error.to_string())
        };
        assert_eq!((fence(1_000), fence(600_000)), (Ok(()), Ok(())));
        let short = "probe_interval (1s) is above fence_ttl (999ms); lower the first or raise the second";
        assert_eq!(fence(999), Err(short.to_owned()));
        let long = "fence_ttl (600001ms) is above down_retention (10min); lower the first or raise the second";
        assert_eq!(fence(600_001), Err(long.to_owned()));
    }

    #[test]
    fn every_profile_is_consistent() {
        for profile in Profile::ALL {
            assert!(Params::try_from(Config::new(profile)).is_ok(), "{}", profile.name());
            assert_eq!(Profile::from_name(profile.name()), Some(profile));
        }
    }

    #[test]
    fn errors_report_the_invalid_values() {
        let config = Config { ack_ceiling: Duration::from_secs(2), ..Config::default() };
        let error = Params::try_from(config).expect_err("a probe that outlasts its interval");
        assert_eq!(
            error.to_string(),
            "ack_ceiling (2s) is above probe_interval (1s); lower the first or raise the second"
        );
        let config = Config { probe_interval: Duration::ZERO, ..Config::default() };
        let error = Params::try_from(config).expect_err("no time to probe in");
        assert_eq!(error.to_string(), "probe_interval is 0s; it can be 1us to 1d");
        let config = Config { fanout: 0, ..Config::default() };
        let config_of = |direct_pings| Config { direct_pings, ..Config::default() };
        assert!([1, 2, 3].into_iter().all(|pings| Params::try_from(config_of(pings)).is_ok()));
        for pings in [0, DIRECT_PINGS_MAX + 1] {
            assert_eq!(
                Params::try_from(config_of(pings)).expect_err("the number of pings is out of range"),
                ConfigError::OutOfRange {
                    field: "direct_pings",
                    got: pings.into(),
                    min: 1,
                    max: DIRECT_PINGS_MAX.into()
                }
            );
        }
        assert_eq!(
            Params::try_from(config).expect_err("a fanout of 0"),
            ConfigError::OutOfRange { field: "fanout", got: 0, min: 1, max: FANOUT_MAX as u64 }
        );
        for (sends, accepted) in [(0, false), (1, true), (63, true), (64, false)] {
            let config = Config { sends: Sends::Times(sends), ..Config::default() };
            assert_eq!(Params::try_from(config).is_ok(), accepted, "{sends} sends");
        }
        for (phase, accepted) in [(0, true), (99, true), (100, false)] {
            let config = Config { gossip_phase: Some(Duration::from_millis(phase)), ..Config::default() };
            assert_eq!(Params::try_from(config).is_ok(), accepted, "{phase} ms into rounds of 100 ms");
        }
    }
}
