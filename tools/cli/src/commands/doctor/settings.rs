//! Judges the settings that differ between the agent and other members.

use std::collections::BTreeMap;

use bruit_agent::config::AgentProfile;
use bruit_agent::protocol::examination::{Comparison, Difference, Examination, Group};
use bruit_agent::protocol::status::Severity;
use bruit_agent::terminal::output::{count, named};

use super::Check;

const CHECK: &str = "settings";
/// The most groups of members whose differences are listed, the worst first. The JSON document has all.
const GROUPS_MAX: usize = 5;

/// The harm that a difference does, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    /// Two agents count their majorities or time their fences differently.
    TwoMajorities,
    /// Only one of two agents declares voters or has a fence, or they treat a minority differently.
    Voting,
    Limits,
    DatagramSize,
    Timing,
    /// Two agents suspect at different speeds, but agree on the timers of a death.
    FastSuspicion,
    /// The difference only changes the speed and the cost of gossip.
    Little,
}

impl Harm {
    /// Classifies `difference`. `all` holds every difference of the same group.
    fn of(difference: &Difference, all: &[Difference]) -> Self {
        let is_one_sided = |one: &Difference| one.here.is_empty() || one.there.is_empty();
        let base = |profile: &str| AgentProfile::from_name(profile).map(AgentProfile::base);
        let has_one_base = || base(&difference.here).is_some_and(|here| Some(here) == base(&difference.there));
        match difference.key.as_str() {
            "voters" | "fence_ttl" if !is_one_sided(difference) => Self::TwoMajorities,
            // An agent that declares voters without a tag counts all members.
            "voter_tag" if !all.iter().any(|one| one.key == "voters" && is_one_sided(one)) => Self::TwoMajorities,
            "voters" | "voter_tag" | "fence_ttl" | "minority_writes" => Self::Voting,
            "protocol.max_datagram" => Self::DatagramSize,
            "profile" if has_one_base() => Self::FastSuspicion,
            key if key.starts_with("fast_") => Self::FastSuspicion,
            "profile" | "zones.down_after" => Self::Timing,
            key if key.starts_with("limits.") => Self::Limits,
            key if ["probe_", "ack_", "suspicion_", "_retention"].iter().any(|part| key.contains(part)) => Self::Timing,
            _ => Self::Little,
        }
    }

    const fn severity(self) -> Severity {
        match self {
            Self::TwoMajorities => Severity::Critical,
            Self::Voting | Self::Limits | Self::DatagramSize | Self::Timing | Self::FastSuspicion | Self::Little => {
                Severity::Warning
            }
        }
    }

    const fn advice(self) -> &'static str {
        match self {
            Self::TwoMajorities => {
                "Harmful: both sides of a partition may act as the majority. Set the same values at every agent now"
            }
            Self::Voting => {
                "Harmful if that agent is a voter: it votes only if voters and fence_ttl are set, and minority_writes may \
                 let it write in a minority. Set the same values at every voter"
            }
            Self::Limits => {
                "Harmful when the lower limit is reached: members, keys or rumors are then missing at that agent. Set the \
                 higher value at every agent"
            }
            Self::DatagramSize => {
                "Harmful for long rumors: an agent drops one that does not fit its own datagrams. Set the same \
                 value at every agent"
            }
            Self::Timing => {
                "Harmful under load or loss: agents suspect and forget at different speeds. Set the same values, and \
                 restart one agent after the other"
            }
            Self::FastSuspicion => {
                "Harmless: deaths take the same time, but some members hear of a suspicion late. Set the same values at \
                 all agents of a zone"
            }
            Self::Little => {
                "Harmless for a while: gossip may be slower or cost more. Set the same values, and restart one agent \
                 after the other"
            }
        }
    }
}

/// Returns the differences, and a line that says which members were checked.
pub fn checks(found: &Examination) -> Vec<Check> {
    let Some(comparison) = &found.settings else {
        return vec![Check::skipped(CHECK, "not compared", found)];
    };
    let mut groups: Vec<&Group> = comparison.groups.iter().collect();
    groups.sort_by_key(|group| by_harm(group).into_keys().next().unwrap_or(Harm::Little));
    let mut checks: Vec<Check> = groups.iter().take(GROUPS_MAX).flat_map(|group| of_group(group)).collect();
    let rest: Vec<String> = groups.iter().skip(GROUPS_MAX).flat_map(|group| group.members.clone()).collect();
    if !rest.is_empty() {
        let text = format!("settings also differ at {}", named(&rest));
        checks.push(Check::warning(CHECK, text, "`bruit doctor --json` lists all differences"));
    }
    checks.push(coverage(comparison, found.others));
    checks
}

/// Sorts the differences of a group by their harm. Leaves out those that follow from the profile.
fn by_harm(group: &Group) -> BTreeMap<Harm, Vec<&Difference>> {
    let mut sorted: BTreeMap<Harm, Vec<&Difference>> = BTreeMap::new();
    for difference in group.differences.iter().filter(|difference| !difference.from_profile) {
        sorted.entry(Harm::of(difference, &group.differences)).or_default().push(difference);
    }
    sorted
}

fn of_group(group: &Group) -> Vec<Check> {
    let members = named(&group.members);
    let implied = group.differences.iter().filter(|difference| difference.from_profile).count();
    let describe = |difference: &&Difference| {
        let [there, here] = [&difference.there, &difference.here].map(|v| if v.is_empty() { "not set" } else { v });
        let mut text = format!("{} is {there} there and {here} here", difference.key);
        if difference.key == "profile" && implied > 0 {
            text += &format!(", which changes {}", count(implied, "further setting"));
        }
        text
    };
    let mut checks = Vec::new();
    for (harm, differences) in by_harm(group) {
        let text = format!("{members}: {}", differences.iter().map(describe).collect::<Vec<_>>().join("; "));
        checks.push(Check { severity: harm.severity(), ..Check::warning(CHECK, text, harm.advice()) });
    }
    if !group.complete {
        checks.push(Check::warning(
            CHECK,
            format!("{members}: some settings could not be compared, because of another version or a too long reply"),
            "Run `bruit config check` with the arguments of the agents there and here, and compare the results",
        ));
    }
    checks
}

/// Says which members were checked, and which were not.
fn coverage(comparison: &Comparison, others: u32) -> Check {
    let Comparison { same, silent, groups, .. } = comparison;
    let differing: usize = groups.iter().map(|group| group.members.len()).sum();
    let mut text = format!("of {}, {same} answered with the same settings", count(others, "other member"));
    if differing > 0 {
        text += &format!(" and {differing} with different settings");
    }
    if !silent.is_empty() {
        text += &format!("; {} did not answer: {}", silent.len(), named(silent));
    }
    if silent.is_empty() {
        return Check::ok(CHECK, text);
    }
    Check::untested(CHECK, text, "Not checked: programs that embed the library, and stopped agents")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(key: &str, here: &str, there: &str) -> Difference {
        Difference { key: key.into(), here: here.into(), there: there.into(), from_profile: false }
    }

    #[test]
    fn a_failed_examination_is_a_warning() {
        for (failed, severity) in [(false, Severity::Ok), (true, Severity::Warning)] {
            let found = Examination { skipped: Some("the reason".to_owned()), failed, ..Examination::default() };
            assert!(checks(&found).iter().map(|check| check.severity).eq([severity]));
        }
    }

    #[test]
    fn differences_are_judged_by_their_harm() {
        let cases = [
            ("voters", "3", "5", Harm::TwoMajorities),
            ("voters", "3", "", Harm::Voting),
            ("voter_tag", "role=db", "", Harm::TwoMajorities),
            ("fence_ttl", "3s", "5s", Harm::TwoMajorities),
            ("fence_ttl", "", "5s", Harm::Voting),
            ("limits.members", "1024", "64", Harm::Limits),
            ("protocol.max_datagram", "1200", "8900", Harm::DatagramSize),
            ("protocol.probe_interval", "1s", "2s", Harm::Timing),
            ("profile", "lan", "realtime", Harm::FastSuspicion),
            ("profile", "wan", "realtime", Harm::Timing),
            ("fast_silence", "50ms", "80ms", Harm::FastSuspicion),
            ("protocol.fanout", "4", "3", Harm::Little),
        ];
        for (key, here, there, harm) in cases {
            assert_eq!(Harm::of(&difference(key, here, there), &[]), harm, "{key}: {here} and {there}");
        }
        let undeclared = [difference("voter_tag", "role=db", ""), difference("voters", "3", "")];
        assert_eq!(Harm::of(&undeclared[0], &undeclared), Harm::Voting);
    }
}
