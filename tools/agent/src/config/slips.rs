//! Decides which [slips](Slip) in the settings are mistakes, and which may be meant and only cause a warning.
//!
//! No shell has read most environment files, so a variable loses the quotes around it, and must have no other slip. The
//! configuration file has quotes of its own, so it can give any text. A path with a slip is a mistake unless it exists: a
//! data folder must open, whatever its name is.

use std::path::{Path, PathBuf};

use bruit::internals::net::seeds::name::{PORT_MIN, needs_brackets, port_without_brackets, split};

use super::{Key, Origin, Resolved, Setting};
use crate::terminal::slip::{Slip, cleaned, cleaned_path, missing_part, unquoted};

/// Returns the text that the variable of a key stands for. An empty one counts as not set, since environment files pass
/// on variables that nobody has set. So does a list of such variables.
pub fn meant<'a>(key: &Key, value: &'a str) -> Option<&'a str> {
    let is_empty = cleaned(value).chars().all(|char| char == ',' || char.is_whitespace());
    (!is_empty).then(|| match key.path {
        // The quotes may be meant for the shell that runs the command.
        "on_event" => value.trim_end_matches('\r'),
        _ if key.kind == PathBuf::KIND => cleaned_path(Path::new(value)).to_str().unwrap_or(value),
        _ => cleaned(value),
    })
}

/// A slip in the value of a key.
pub struct Found {
    /// The path of the key.
    pub key: &'static str,
    pub message: String,
    /// Whether the agent must not start with it.
    pub is_mistake: bool,
}

/// Returns the slips in all texts, paths and commands of the settings.
pub fn find(resolved: &Resolved) -> Vec<Found> {
    let settings = &resolved.settings;
    let mut texts = vec![("name", &*settings.name), ("cluster", &settings.cluster), ("zone", &settings.zone)];
    texts.extend(settings.accept_cluster.as_deref().map(|label| ("accept_cluster", label)));
    texts.extend(settings.join.iter().map(|seed| ("join", seed.trim())));
    texts
        .extend(settings.zones.links.iter().flat_map(|link| link.split_whitespace()).map(|word| ("zones.links", word)));
    let mut found: Vec<Found> = texts.into_iter().filter_map(|(key, text)| in_text(resolved, key, text)).collect();

    let tags = settings.tags.iter().map(|(name, value)| ("tags", name.as_str(), value.as_str()));
    let voter_tag = settings.voter_tag.iter().filter_map(|tag| tag.split_once('='));
    let tags = tags.chain(voter_tag.map(|(name, value)| ("voter_tag", name, value)));
    found.extend(tags.filter_map(|(key, name, value)| in_tag(resolved, key, name, value)));

    let paths = [("control", &settings.control), ("key_file", &settings.key_file), ("data_dir", &settings.data_dir)];
    found.extend(paths.into_iter().filter_map(|(key, path)| in_path(resolved, key, path.as_deref()?)));
    found.extend(settings.on_event.as_deref().and_then(in_command));

    let advertised = settings.advertise.filter(|addr| addr.port() == 0).map(|addr| addr.ip().to_string());
    let addresses =
        settings.join.iter().map(|seed| ("join", seed)).chain(advertised.iter().map(|ip| ("advertise", ip)));
    found.extend(addresses.filter_map(|(key, text)| in_address(key, text.trim(), settings.bind.port())));
    found
}

/// Finds an IPv6 address that ends with the port on which the agent listens. The parser has refused the other
/// addresses whose last part is a port.
fn in_address(key: &'static str, text: &str, own_port: u16) -> Option<Found> {
    let (host, port) = port_without_brackets(text).filter(|(_, port)| *port == own_port && *port >= PORT_MIN)?;
    split(text).is_ok().then(|| Found { key, message: needs_brackets(host, port), is_mistake: true })
}

/// Returns a slip that only the line of an environment file has: a comment, or a quote without its partner.
fn in_line(origin: &Origin, text: &str) -> Option<Slip> {
    let slip =
        if text.contains(" #") { Some(Slip::Comment) } else { text.starts_with(['"', '\'']).then_some(Slip::Quotes) };
    slip.filter(|_| matches!(origin, Origin::Env(_)))
}

fn in_text(resolved: &Resolved, key: &'static str, text: &str) -> Option<Found> {
    let origin = resolved.origin(key);
    let slip = Slip::in_text(text).or(in_line(origin, text))?;
    let is_control = matches!(slip, Slip::CarriageReturn | Slip::Control);
    let is_mistake = match origin {
        Origin::Env(_) => true,
        Origin::Flag => is_control || slip == Slip::Quotes,
        // The second label opens a data folder that has any label.
        Origin::File(_) | Origin::Profile | Origin::Default => is_control && key != "accept_cluster",
    };
    Some(Found { key, message: slip.message(key, text), is_mistake })
}

fn in_tag(resolved: &Resolved, key: &'static str, name: &str, value: &str) -> Option<Found> {
    let whole = in_text(resolved, key, &format!("{name}={value}"));
    // A program may pass any text as the value, such as a string of JSON.
    let is_mistake = matches!(resolved.origin(key), Origin::Env(_));
    let in_value = in_text(resolved, key, value).map(|found| Found { is_mistake, ..found });
    whole.or(in_text(resolved, key, name)).or(in_value)
}

fn in_path(resolved: &Resolved, key: &'static str, path: &Path) -> Option<Found> {
    let slip = |path: &Path| Slip::in_path(path).or(in_line(resolved.origin(key), &path.to_string_lossy()));
    let message = slip(path)?.message(key, &path.to_string_lossy());
    Some(Found { key, message, is_mistake: slip(missing_part(path)).is_some() })
}

/// A shell reads the command, so it may have quotes, variables and several lines.
fn in_command(command: &str) -> Option<Found> {
    let is_one_long_word = unquoted(command).is_some_and(|word| word.contains(' ') && !word.contains(['"', '\'']));
    let (slip, is_mistake) = match command.as_bytes() {
        [.., b'\r'] => (Slip::CarriageReturn, true),
        [_drive, b':', escaped, ..] if escaped.is_ascii_control() => (Slip::Control, true),
        _ if is_one_long_word => (Slip::Quotes, false),
        _ => return None,
    };
    Some(Found { key: "on_event", message: slip.message("on_event", command), is_mistake })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Flags, KEYS, resolve_with};

    /// The result of a value: the settings, or the message of a mistake.
    type Outcome = Result<Resolved, String>;

    fn key(path: &str) -> &'static Key {
        KEYS.iter().find(|key| key.path == path).expect(path)
    }

    fn read(flags: &Flags, variable: Option<(&str, &str)>, file: &str) -> Outcome {
        let variables = variable.into_iter().chain([("voters", "3")]);
        let env = variables.map(|(path, value)| (key(path).variable(), value.to_owned())).collect();
        resolve_with(flags, &env, Some((file.as_bytes(), Path::new("F")))).map_err(|failure| failure.cause)
    }

    fn variable(path: &str, value: &str) -> Outcome {
        read(&Vec::new(), Some((path, value)), "")
    }

    fn flag(path: &'static str, value: &str) -> Outcome {
        let value = value.to_owned();
        read(&vec![(path, Box::new(move |s| (key(path).from_text)(s, &value).expect("a text")))], None, "")
    }

    fn file(line: &str) -> Outcome {
        read(&Vec::new(), None, line)
    }

    #[track_caller]
    fn assert_refused(outcome: Outcome, said: &str) {
        let cause = outcome.map(|resolved| resolved.warnings).expect_err(said);
        assert!(cause.contains(said), "{said}: {cause}");
    }

    #[track_caller]
    fn assert_warned(outcome: Outcome, said: &str) {
        let warnings = outcome.expect(said).warnings;
        assert!(warnings.iter().any(|warning| warning.contains(said)), "{said}: {warnings:?}");
    }

    /// Returns a valid value for each key.
    fn samples() -> impl Iterator<Item = (&'static Key, String)> {
        let defaults = crate::config::Settings::of(bruit::Profile::Lan);
        KEYS.iter().map(move |key| {
            let sample = match (key.path, (key.show)(&defaults)) {
                ("tags", _) => "role=db,rack=7",
                ("voter_tag", _) => "role=db",
                ("zones.links", _) => "eu us fanout=2",
                ("advertise" | "http" | "join", _) => "127.0.0.1:9",
                ("on_event", _) => "logger event",
                ("voters", _) => "3",
                ("fence_ttl", _) => "5s",
                ("protocol.gossip_phase", _) => "1ms",
                (_, shown) if shown.is_empty() => "word",
                (_, shown) => return (key, shown),
            };
            (key, sample.to_owned())
        })
    }

    #[test]
    fn no_variable_keeps_its_quotes_or_a_carriage_return() {
        for (key, sample) in samples() {
            let shown = |value: &str| variable(key.path, value).map(|it| ((key.show)(&it.settings), it.warnings));
            let clean = (shown(&sample).expect(key.path).0, Vec::new());
            assert_eq!(shown(&format!("{sample}\r")).as_ref(), Ok(&clean));
            for quoted in [format!("\"{sample}\""), format!("'{sample}'\r"), format!("“{sample}”")] {
                match key.path {
                    "on_event" => assert_warned(variable(key.path, &quoted), "on_event has quotes"),
                    _ => assert_eq!(shown(&quoted).as_ref(), Ok(&clean)),
                }
            }
        }
        assert_refused(variable("join", r#""a","b""#), "has quotes");
    }

    #[test]
    fn an_empty_variable_is_not_set() {
        for key in KEYS.iter().filter(|key| key.path != "voters") {
            for empty in ["", "\r", "\"\"", " ", ","] {
                assert!(!variable(key.path, empty).expect(key.path).is_set(key), "{}={empty:?}", key.path);
            }
        }
    }

    #[test]
    fn paths_that_need_a_shell_are_refused() {
        let cases = [
            ("~/state", "begins with a `~`"),
            ("~bruit", "begins with a `~`"),
            ("$HOME/state", "has a variable"),
            ("/var/lib/bruit-${NAME}", "has a variable"),
            ("/data/$(POD_NAME)", "has a variable"),
            (r"%APPDATA%\bruit", "has a variable"),
            ("\"/var/lib\"/bruit", "has quotes"),
            ("state ", "begins or ends with a blank"),
            ("C:\temp", "has a control character"),
        ];
        for path in KEYS.iter().filter(|key| key.kind == PathBuf::KIND).map(|key| key.path) {
            for (value, said) in cases {
                for outcome in [variable(path, value), flag(path, value), file(&format!("{path} = {value:?}"))] {
                    assert_refused(outcome, &format!("{path} {said}"));
                }
            }
            assert_refused(variable(path, "'~/state'"), "write the full path");
            assert_refused(flag(path, "'state'"), "has quotes");
            assert_refused(flag(path, "state\r"), "with Unix line ends");
            for value in ["/data/a~b", "./~", r"\\host\c$\x", "/data/50%", "/data/it's", "/my data/größe"] {
                assert_eq!(variable(path, value).expect(value).warnings, [""; 0]);
            }
        }
    }

    #[test]
    fn a_folder_that_exists_opens_with_a_warning() {
        let folder = std::env::temp_dir().join(format!("bruit-slips-$HOME-{}\r", std::process::id()));
        let path = folder.to_str().expect("a plain path");
        assert_refused(variable("data_dir", path), "has a variable");
        std::fs::create_dir(&folder).expect("a folder of our own");
        let (kept, within) = (variable("data_dir", path), flag("control", &format!("{path}/a.sock")));
        std::fs::remove_dir(&folder).expect("our own folder");
        assert_eq!(kept.as_ref().map(|resolved| resolved.settings.data_dir()), Ok(Some(&*folder)));
        assert_warned(kept, "the carriage return");
        assert_warned(within, "has a control character");
    }

    #[test]
    fn a_text_with_a_slip_is_refused_or_warned_of() {
        type Check = fn(Outcome, &str);
        let (refused, warned): (Check, Check) = (assert_refused, assert_warned);
        // The results for a flag and for the file. A variable is always refused.
        let cases = [
            ("'e'u'", "has quotes", refused, warned),
            ("eu ", "begins or ends with a blank", warned, warned),
            ("${ZONE}", "has a variable", warned, warned),
            ("z\u{fffd}rich", "is not UTF-8", warned, warned),
            ("e\tu", "has a control character", refused, refused),
        ];
        for path in ["name", "cluster", "zone"] {
            for (value, said, as_flag, in_file) in cases {
                let said = format!("{path} {said}");
                assert_refused(variable(path, value), &said);
                as_flag(flag(path, value), &said);
                in_file(file(&format!("{path} = {value:?}")), &said);
            }
            assert_refused(variable(path, "eu # Europe"), "has a comment");
        }
        assert_warned(file(r#"accept_cluster = "orders\r""#), "the carriage return");
        assert_refused(file(r#"on_event = "C:\tools""#), "has a control character");
        assert_refused(flag("voter_tag", "'role=db'"), "has quotes");
        assert_refused(variable("tags", "role=\"db\",rack=7"), "has quotes");
        assert_refused(variable("tags", "{role=\"db\"}"), "has quotes");
        assert_refused(variable("tags", "role =db"), "a blank");
        assert_warned(flag("tags", "role=\"db\""), "has quotes");
        assert_eq!(variable("on_event", r#""$HOME/notify" "$1""#).expect("a command").warnings, [""; 0]);
    }
}
