//! The settings that should be the same at all members of a cluster. `bruit doctor` compares them.

use std::collections::BTreeMap;

use bruit::{Limits, Profile};

use super::{AgentProfile, KEYS, Settings};

/// The keys at the top of the file that should be the same at all members.
const TOP: [&str; 5] = ["profile", "voters", "voter_tag", "minority_writes", "fence_ttl"];
/// The keys of the tables `protocol` and `limits` that concern only the agent itself: the moment of its gossip rounds,
/// and the sizes of its own queues.
const LOCAL: [&str; 10] = [
    "protocol.gossip_phase",
    "limits.suspects",
    "limits.probes",
    "limits.relays",
    "limits.outbox",
    "limits.events",
    "limits.seeds",
    "limits.book",
    "limits.topics",
    "limits.watches",
];

/// The values of the compared settings as text, by their keys. A setting without a value has an empty text.
pub type Compared = BTreeMap<String, String>;

fn is_compared(path: &str) -> bool {
    match path.split_once('.') {
        Some((table, _)) => table != "net" && !LOCAL.contains(&path),
        None => TOP.contains(&path),
    }
}

/// Returns the settings that should be the same at all members.
#[must_use]
pub fn compared(settings: &Settings) -> Compared {
    let keys = KEYS.iter().filter(|key| is_compared(key.path));
    keys.map(|key| (key.path.to_owned(), (key.show)(settings))).collect()
}

/// Returns the compared settings of a node with this profile and the limits of the library. Agents of all versions tell
/// each other how they differ from these.
#[must_use]
pub fn compared_defaults(profile: impl Into<AgentProfile>) -> Compared {
    compared(&Settings { limits: Limits::default(), ..Settings::of(profile) })
}

/// Whether one value of this key is the default of the library, and the other one that of the agent.
#[must_use]
pub fn are_both_defaults(path: &str, one: &str, other: &str) -> bool {
    let defaults = [compared_defaults(Profile::Lan), compared(&Settings::of(Profile::Lan))];
    let [library, agent] = defaults.each_ref().map(|all| all.get(path).map(String::as_str));
    [(library, agent), (agent, library)].contains(&(Some(one), Some(other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_of_library_and_agent_are_alike() {
        assert!(
            are_both_defaults("limits.rumors", "4096", "32768") && are_both_defaults("limits.rumors", "32768", "4096")
        );
        assert!(!are_both_defaults("limits.rumors", "4096", "8192"));
        assert!(!are_both_defaults("limits.state_keys", "4096", "32768"));
    }

    #[test]
    fn only_settings_of_the_cluster_are_compared() {
        for path in TOP.iter().chain(&LOCAL) {
            assert!(KEYS.iter().any(|key| key.path == *path), "{path} is no key");
        }
        let all = compared_defaults(Profile::Lan);
        for path in ["voters", "protocol.fanout", "limits.members", "zones.links"] {
            assert!(all.contains_key(path), "{path}");
        }
        for path in ["name", "key_file", "net.mmsg", "limits.outbox"] {
            assert!(!all.contains_key(path), "{path}");
        }
    }
}
