//! The form in which an agent describes its settings, and their comparison.

use bruit::NodeId;
use serde::{Deserialize, Serialize};

use crate::config::{AgentProfile, Compared, are_both_defaults, compared_defaults};
use crate::protocol::examination::{Difference, Group};
use crate::terminal::output;

/// Returns a hash that is the same in all builds and on all systems, as the ids of nodes are.
pub fn hash(text: &str) -> u64 {
    NodeId::from_name(text).as_u64()
}

/// Returns a hash of the compared settings.
pub fn fingerprint(settings: &Compared) -> u64 {
    hash(&output::json(settings))
}

/// The settings of an agent. A description does not depend on the query, so one serves all askers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// The [`fingerprint`] of all compared settings.
    pub fingerprint: u64,
    profile: String,
    /// The settings that do not have the values of the profile.
    #[serde(default, skip_serializing_if = "Compared::is_empty")]
    changed: Compared,
    /// Whether `changed` lacks settings, because the description would have been too long.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    cut: bool,
}

impl Description {
    /// Describes settings in at most `room` bytes of JSON, if the fingerprint and the profile fit.
    pub fn new(settings: &Compared, profile: AgentProfile, room: usize) -> Self {
        let defaults = compared_defaults(profile);
        let mut changed = settings.clone();
        changed.retain(|key, value| defaults.get(key) != Some(value));
        let mut description =
            Self { fingerprint: fingerprint(settings), profile: profile.name().into(), changed, cut: false };
        while output::json(&description).len() > room {
            // Drop keys such as `protocol.*` first. Top-level keys such as `voters` matter most.
            let least =
                description.changed.iter().max_by_key(|(key, value)| (key.contains('.'), key.len() + value.len()));
            let Some(key) = least.map(|(key, _)| key.clone()) else { break };
            description.changed.remove(&key);
            description.cut = true;
        }
        description
    }

    /// Returns how the settings in this description differ from `own`, which are based on `own_profile`.
    pub fn compare(&self, members: Vec<String>, own: &Compared, own_profile: AgentProfile) -> Group {
        let own_defaults = compared_defaults(own_profile);
        // A description that was cut does not show which settings have their default values.
        let profile = AgentProfile::from_name(&self.profile).filter(|_| !self.cut);
        let mut theirs = profile.map(compared_defaults).unwrap_or_default();
        theirs.insert("profile".to_owned(), self.profile.clone());
        theirs.extend(self.changed.clone());
        let mut differences = Vec::new();
        for (key, here) in own {
            if let Some(there) = theirs.get(key).filter(|there| *there != here && !are_both_defaults(key, here, there))
            {
                let is_default = own_defaults.get(key) == Some(here) && !self.changed.contains_key(key);
                let from_profile = is_default && key != "profile";
                differences.push(Difference {
                    key: key.clone(),
                    here: here.clone(),
                    there: there.clone(),
                    from_profile,
                });
            }
        }
        let complete = fingerprint(&theirs) == self.fingerprint && theirs.len() == own.len();
        Group { members, differences, complete }
    }
}

#[cfg(test)]
mod tests {
    use bruit::Profile;

    use super::*;

    #[test]
    fn descriptions_show_both_values() {
        let own = compared_defaults(Profile::Lan);
        let mut theirs = compared_defaults(Profile::Wan);
        theirs.extend([("voters".to_owned(), "5".to_owned()), ("zones.links".to_owned(), "x".repeat(300))]);
        let compare =
            |room| Description::new(&theirs, Profile::Wan.into(), room).compare(Vec::new(), &own, Profile::Lan.into());
        let find = |group: &Group, key: &str| {
            let found = group.differences.iter().find(|difference| difference.key == key)?;
            Some((format!("{}/{}", found.here, found.there), found.from_profile))
        };
        let whole = compare(1_000);
        assert!(whole.complete);
        assert_eq!(find(&whole, "voters"), Some(("/5".to_owned(), false)));
        assert_eq!(find(&whole, "profile"), Some(("lan/wan".to_owned(), false)));
        assert_eq!(find(&whole, "protocol.probe_interval"), Some(("1s/5s".to_owned(), true)));
        let cut = compare(200);
        assert!(!cut.complete && find(&cut, "voters").is_some() && find(&cut, "zones.links").is_none());
    }
}
