//! The detectors that are compared: SWIM as memberlist implements it, each part of Lifeguard alone, all parts together,
//! and bruit.
//!
//! All of them run on bruit's nodes. For the first five, settings of [`Config`] switch off the mechanisms that they do
//! not have.

use core::time::Duration;

use bruit::internals::Spread;
use bruit::{Config, Sends, Span};
use libm::log10;

use crate::experiment::swim::plain_swim;

/// The parameter α of the Lifeguard paper. In a cluster of n members, a suspicion lasts at least α · log10(n) probe
/// periods.
const ALPHA: f64 = 5.0;
/// The parameter β of the Lifeguard paper. A suspicion that no other member confirms lasts β times as long as the
/// shortest one.
const BETA: u32 = 6;
/// The parameter K of the Lifeguard paper: the number of confirmations after which a suspicion is as short as possible.
const CONFIRMATIONS: u32 = 3;
/// The parameter S of the Lifeguard paper: the upper bound of the local health score.
const HEALTH_MAX: u32 = 8;
/// memberlist's ack time-out, in thousandths of the probe period.
const ACK_PERMILLE: u64 = 500;
/// memberlist's number of gossip rounds per probe period.
const ROUNDS: u32 = 5;
/// memberlist's number of peers in each gossip round.
const FANOUT: u32 = 3;
/// In a cluster of n members, memberlist sends each update `RETRANSMITS` · ⌈log10(n + 1)⌉ times.
const RETRANSMITS: u32 = 4;

/// A failure detector to compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// SWIM (Das, Gupta, Motivala 2002) with memberlist's gossip.
    Swim,
    /// SWIM, but a member that seems to be slow itself probes less often and waits longer for acks (Lifeguard, §III.A).
    Probes,
    /// SWIM, but a suspicion begins with a long timer, which each confirmation shortens (Lifeguard, §III.B).
    Suspicion,
    /// SWIM with the buddy system: a ping to a suspected member tells it of the suspicion (Lifeguard, §III.C).
    Buddy,
    /// SWIM with all three parts of Lifeguard.
    Lifeguard,
    /// Bruit (this crate), with its usual configuration.
    Bruit,
}

impl Row {
    /// All detectors, in the order of the Lifeguard paper. Bruit comes last, since the paper does not have it.
    pub const ALL: [Self; 6] = [Self::Swim, Self::Probes, Self::Suspicion, Self::Buddy, Self::Lifeguard, Self::Bruit];

    /// Returns the name of the detector for printed reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Swim => "swim",
            Self::Probes => "swim+probes",
            Self::Suspicion => "swim+suspicion",
            Self::Buddy => "swim+buddy",
            Self::Lifeguard => "lifeguard",
            Self::Bruit => "bruit",
        }
    }

    /// Returns the results of this detector in the Lifeguard paper, in percent of those of SWIM: false positives, false
    /// positives at healthy members, messages, and bytes. `None` for bruit, which the paper does not have.
    #[must_use]
    pub const fn printed(self) -> Option<[f64; 4]> {
        match self {
            Self::Swim => Some([100.0, 100.0, 100.0, 100.0]),
            Self::Probes => Some([67.7, 32.9, 98.5, 90.0]),
            Self::Suspicion => Some([3.0, 6.7, 111.0, 107.0]),
            Self::Buddy => Some([94.1, 44.6, 100.0, 99.0]),
            Self::Lifeguard => Some([1.53, 1.89, 111.0, 98.0]),
            Self::Bruit => None,
        }
    }

    /// Returns the configuration of this detector for a cluster of `nodes`. It is derived from the configuration of
    /// bruit.
    #[must_use]
    pub fn config(self, bruit: &Config, nodes: u32) -> Config {
        match self {
            Self::Swim => swim(bruit, nodes),
            Self::Probes => with_health(swim(bruit, nodes)),
            Self::Suspicion => with_confirmations(swim(bruit, nodes)),
            Self::Buddy => with_buddy(swim(bruit, nodes)),
            Self::Lifeguard => with_buddy(with_confirmations(with_health(swim(bruit, nodes)))),
            Self::Bruit => bruit.clone(),
        }
    }
}

/// Returns the configuration of plain SWIM, with the parameters of the Lifeguard paper.
fn swim(bruit: &Config, nodes: u32) -> Config {
    let period = Span::from(bruit.probe_interval);
    let ack = Duration::from_nanos(period.permille(ACK_PERMILLE).as_nanos());
    let gossip_interval = bruit.probe_interval / ROUNDS;
    let swim = Config {
        helpers: 3,
        gossip_interval,
        fanout: FANOUT,
        sends: Sends::Times(RETRANSMITS * decimal_digits(nodes)),
        ..plain_swim(bruit, ack)
    };
    Config { pause_to_forgive: pause_to_forgive(&swim, nodes), ..swim }
}

/// Returns ⌈log10(n + 1)⌉, which is the number of digits of `n`.
const fn decimal_digits(n: u32) -> u32 {
    match n.checked_ilog10() {
        Some(log) => log + 1,
        None => 1,
    }
}

/// Returns the value of [`Config::pause_to_forgive`] with which a suspicion in a cluster of n members lasts α ·
/// log10(n) periods. Nodes add twice the time in which an update reaches all members to that setting, so this function
/// subtracts it. The length is rounded to milliseconds, because the last digits of a logarithm can differ between
/// machines.
fn pause_to_forgive(swim: &Config, nodes: u32) -> Duration {
    let periods = ALPHA * log10(f64::from(nodes.max(10)));
    let suspicion = Duration::from_millis((periods * swim.probe_interval.as_millis() as f64).round() as u64);
    let spread = Spread {
        fanout: swim.fanout,
        loss_permille: swim.expected_loss_permille,
        one_miss_in: swim.one_miss_in,
        interval: swim.gossip_interval.into(),
    };
    let added = Duration::from_nanos((spread.time_to_all(nodes) * 2).as_nanos());
    suspicion.saturating_sub(added).max(swim.gossip_interval)
}

/// Adds the first part of Lifeguard: a member that seems to be slow probes less often, and waits longer for acks.
fn with_health(config: Config) -> Config {
    Config { health_max: HEALTH_MAX, helper_nacks: true, ..config }
}

/// Adds the second part of Lifeguard: confirmations shorten a suspicion.
fn with_confirmations(config: Config) -> Config {
    Config { suspicion_factor: BETA, confirmations: CONFIRMATIONS, ..config }
}

/// Adds the third part of Lifeguard: a ping tells a suspected member of the suspicion.
fn with_buddy(config: Config) -> Config {
    Config { buddy: true, ..config }
}

#[cfg(test)]
mod tests {
    use bruit::{Params, Profile};

    use super::*;

    #[test]
    fn swim_suspicion_timeout_matches_memberlist() {
        let swim = Row::Swim.config(&Config::new(Profile::Lan), 128);
        // 5 · log10(128) = 10.536 periods. To `pause_to_forgive`, the node adds twice the time in which an update
        // reaches all members, which is 7 rounds of 200 ms.
        assert_eq!(swim.pause_to_forgive, Duration::from_millis(10_536 - 2 * 7 * 200));
    }

    #[test]
    fn rows_are_valid_under_each_profile() {
        for profile in Profile::ALL {
            for row in Row::ALL {
                let config = row.config(&Config::new(profile), 128);
                assert!(Params::try_from(config).is_ok(), "{} under {}", row.name(), profile.name());
            }
        }
    }

    #[test]
    fn lifeguard_combines_exactly_three_parts() {
        let bruit = Config::default();
        let row = |row: Row| row.config(&bruit, 128);
        let parts = Config {
            health_max: row(Row::Probes).health_max,
            helper_nacks: row(Row::Probes).helper_nacks,
            suspicion_factor: row(Row::Suspicion).suspicion_factor,
            confirmations: row(Row::Suspicion).confirmations,
            buddy: row(Row::Buddy).buddy,
            ..row(Row::Swim)
        };
        assert_eq!(parts, row(Row::Lifeguard));
        assert_eq!(bruit, row(Row::Bruit));
    }
}
