//! Checks the values that an agent would run with. Each mistake is reported with the place where the value was set and
//! a remedy.

use bruit::net::Scheduling;
use bruit::{ConfigError, NAME_MAX};

use super::params::described;
use super::{KEYS, MinorityWrites, Origin, Resolved, Seed, Settings, key_value};

/// The longest name of a zone, and the longest key and value of a tag, in bytes.
const TEXT_MAX: usize = 255;
/// The lowest and the highest `subscriber_buffer`.
const SUBSCRIBER_BUFFER: [usize; 2] = [4 << 10, 1 << 30];

/// Returns all mistakes that would prevent a node from starting. Each one has a message, and the line of the wrong
/// value in the configuration file, or `usize::MAX` if the value is not from the file.
///
/// `is_complete` says whether every value could be read. If not, contradictions between values are not reported.
pub fn mistakes(resolved: &Resolved, file: &str, is_complete: bool) -> Vec<(usize, String)> {
    let settings = &resolved.settings;
    let mut found = Vec::new();
    let mut add = |paths: &[&str], what: String| found.push(located(resolved, file, paths, &what));
    if let Some(wrong) = wrong_length("name", &settings.name, 1, NAME_MAX) {
        add(&["name"], wrong);
    }
    if let Some(wrong) = wrong_length("zone", &settings.zone, 0, TEXT_MAX) {
        add(&["zone"], wrong);
    }
    for (key, value) in &settings.tags {
        let shown = key.chars().take(40).collect::<String>();
        let wrong = wrong_length(&format!("the key of the tag {shown:?}"), key, 0, TEXT_MAX);
        if let Some(wrong) =
            wrong.or_else(|| wrong_length(&format!("the value of the tag {shown:?}"), value, 0, TEXT_MAX))
        {
            add(&["tags"], wrong);
        }
    }
    for (path, wrong) in wrong_voters(settings) {
        add(&[path], wrong);
    }
    for (path, is_set) in [("accept_unsealed", settings.accept_unsealed), ("send_unsealed", settings.send_unsealed)] {
        if is_set && settings.unsealed {
            add(&[path], format!("{path} needs a key; with unsealed, nothing is sealed anyway"));
        }
    }
    if settings.unsealed && settings.key_file.is_some() {
        add(&["unsealed"], "unsealed contradicts key_file; remove one of them".to_owned());
    }
    if settings.in_memory && settings.data_dir.as_ref().is_some_and(|dir| !dir.as_os_str().is_empty()) {
        add(&["in_memory"], "in_memory contradicts data_dir; remove one of them".to_owned());
    }
    let (bytes, [min, max]) = (settings.subscriber_buffer, SUBSCRIBER_BUFFER);
    if !(min..=max).contains(&bytes) {
        add(&["subscriber_buffer"], format!("subscriber_buffer is {bytes}; it can be {min} to {max}"));
    }
    let (priority, max) = (settings.realtime_priority, Scheduling::PRIORITY_MAX);
    if priority > max {
        add(&["realtime_priority"], format!("realtime_priority is {priority}; it can be 0 to {max}"));
    }
    if let Err(wrong) = settings.zones.links() {
        add(&["zones.links"], wrong);
    }
    for error in library_errors(settings) {
        if !is_complete && matches!(error, ConfigError::Contradiction { .. }) {
            continue;
        }
        let (paths, what) = described(&error);
        add(&paths.iter().map(String::as_str).collect::<Vec<_>>(), what);
    }
    found
}

/// Returns the mistakes in the settings about voters, the members that count for a majority. Each mistake has the wrong
/// key and a message.
fn wrong_voters(settings: &Settings) -> Vec<(&'static str, String)> {
    let max = settings.limits.members;
    let count = match settings.voters {
        Some(0) => Some("voters is 0; declare at least 1, or leave the key out".to_owned()),
        Some(voters) if voters > max => {
            Some(format!("voters is {voters}, but limits.members permits only {max} members; raise the limit"))
        }
        Some(_) => None,
        None if settings.voter_tag.is_some() => {
            Some("voter_tag needs voters, the number of members that vote".to_owned())
        }
        None if settings.minority_writes == MinorityWrites::Refuse => {
            Some("minority_writes = \"refuse\" needs voters, the number of members that vote".to_owned())
        }
        None if settings.fence_ttl.is_some() => {
            Some("fence_ttl needs voters, the number of members that vote".to_owned())
        }
        None => None,
    };
    let tag = settings.voter_tag.as_deref().and_then(|tag| key_value(tag).err());
    let tag = tag.map(|wrong| ("voter_tag", format!("voter_tag: {wrong}")));
    let path = match settings.voters {
        Some(_) => "voters",
        None if settings.voter_tag.is_some() => "voter_tag",
        None if settings.minority_writes == MinorityWrites::Refuse => "minority_writes",
        None => "fence_ttl",
    };
    count.map(|wrong| (path, wrong)).into_iter().chain(tag).collect()
}

/// Returns a message for each seed that cannot be parsed. A seed is the address of a node through which the agent
/// joins. The agent starts without these seeds.
pub fn unusable_seeds(resolved: &Resolved, file: &str) -> Vec<String> {
    let wrong = resolved.settings.join.iter().filter_map(|seed| wrong_seed(seed));
    wrong.map(|wrong| located(resolved, file, &["join"], &format!("join: {wrong}")).1).collect()
}

/// Returns what is wrong with a seed (the address of a node through which the agent joins), or `None` if it can be
/// parsed.
pub fn wrong_seed(seed: &str) -> Option<String> {
    seed.parse::<Seed>().err()
}

/// Returns what is wrong with the length of a name, a zone or a part of a tag, or `None` if it is valid.
fn wrong_length(what: &str, text: &str, min: usize, max: usize) -> Option<String> {
    match text.len() {
        0 if min > 0 => Some(format!("{what} is empty; it can have {min} to {max} bytes")),
        len if len > max => Some(format!("{what} has {len} bytes; it can have {min} to {max}: shorten it")),
        _ => None,
    }
}

/// Returns all errors that the library finds in the settings. The library reports one error at a time. So each value
/// that it reports is set to its default, and the check is repeated.
fn library_errors(settings: &Settings) -> Vec<ConfigError> {
    let (mut settings, defaults) = (settings.clone(), Settings::of(settings.profile));
    let mut errors = Vec::new();
    while let Err(error) = settings.net.check().and_then(|()| settings.checked_params().map(drop)) {
        let (paths, _) = described(&error);
        errors.push(error);
        let mut progress = false;
        for key in KEYS.iter().filter(|key| paths.iter().any(|path| path == key.path)) {
            let default = (key.show)(&defaults);
            progress |= (key.show)(&settings) != default && (key.from_text)(&mut settings, &default).is_ok();
        }
        if !progress {
            break;
        }
    }
    errors
}

/// Returns a message about a value. It begins with the place where the value was set, as in `file:line: message`. If
/// the message concerns several keys, the place is that of the first one that was set. Also returns the line in the
/// file, or `usize::MAX` if the value is not from the file.
pub fn located(resolved: &Resolved, file: &str, paths: &[&str], what: &str) -> (usize, String) {
    for path in paths {
        match resolved.origin(path) {
            Origin::File(line) => return (*line, format!("{file}:{line}: {what}")),
            Origin::Env(name) => return (usize::MAX, format!("{name}: {what}")),
            Origin::Flag => {
                return (
                    usize::MAX,
                    format!("--{}: {what}", if *path == "tags" { "tag".to_owned() } else { path.replace('_', "-") }),
                );
            }
            Origin::Profile | Origin::Default => {}
        }
    }
    (usize::MAX, what.to_owned())
}

#[cfg(test)]
mod tests {
    use bruit::Profile;

    use super::*;

    #[test]
    fn shown_defaults_can_be_parsed() {
        for profile in crate::config::AgentProfile::ALL {
            let defaults = Settings::of(profile);
            for key in KEYS {
                let shown = (key.show)(&defaults);
                let mut read = Settings::of(Profile::Lan);
                if !shown.is_empty() {
                    (key.from_text)(&mut read, &shown).unwrap_or_else(|error| panic!("{}: {error}", key.path));
                    assert_eq!((key.show)(&read), shown, "{}", key.path);
                }
            }
        }
    }
}
