//! Combines the layers of the configuration: flags, environment variables, the configuration file and the profile.

use std::collections::BTreeMap;

use std::path::Path;

use bruit::{Name, Profile};

use super::{KEYS, Key, Origin, Resolved, Settings, check, file, nearest, slips};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::screen::printable;
use crate::terminal::secrets::hidden;
use crate::terminal::slip::cleaned_path;

/// The configuration keys that were given as flags on the command line. Each has a function that writes the given value
/// into the settings.
pub type Flags = Vec<(&'static str, Box<dyn Fn(&mut Settings) + Send + Sync>)>;

/// The environment variables that begin with `BRUIT_`, with their values.
pub type Environment = Vec<(String, String)>;

/// Returns the environment variables that begin with `BRUIT_`.
pub fn environment() -> Environment {
    let ours = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        let name = name.into_string().ok().filter(|n| n.starts_with("BRUIT_"))?;
        Some((name, value.to_string_lossy().into_owned()))
    };
    std::env::vars_os().filter_map(ours).collect()
}

/// Combines flags, environment variables, the configuration file and the defaults into the settings of an agent.
///
/// # Errors
/// [`Code::Invalid`] with a list of all mistakes. Each one names the place where the wrong value was set.
pub fn resolve(flags: &Flags, env: &Environment, path: Option<&Path>) -> Result<Resolved, Failure> {
    let path = path.map(cleaned_path);
    let bytes = path.map(file::read).transpose()?;
    resolve_with(flags, env, bytes.as_deref().zip(path))
}

/// Like [`resolve`], for a configuration file that has been read already: its bytes, and its path for messages.
///
/// # Errors
/// As [`resolve`].
pub fn resolve_with(flags: &Flags, env: &Environment, file: Option<(&[u8], &Path)>) -> Result<Resolved, Failure> {
    let text = file.map(|(bytes, path)| file::decode(bytes, path)).transpose()?;
    let file = text.as_deref().zip(file).map(|(text, (_, path))| file::parse(text, path));
    let file = file.transpose()?.unwrap_or_default();

    let mut layers = Layers { settings: Settings::of(Profile::Lan), origins: BTreeMap::new(), mistakes: Vec::new() };
    layers.mistakes.extend(file.unknown.iter().map(|(line, what)| (*line, format!("{}:{line}: {what}", file.name))));
    // The profile sets the defaults of other keys, so look for it first: in the flags, the environment and the file.
    layers.apply(flags, env, &file, |key| key.path == "profile");
    layers.settings = Settings::of(layers.settings.profile);
    layers.apply(flags, env, &file, |_| true);
    layers.settle_opposites();

    let Layers { settings, origins, mut mistakes } = layers;
    let mut resolved = Resolved { settings, origins, warnings: unknown_variables(env), unusable_seeds: Vec::new() };
    // If a value could not be read, a reported contradiction might be wrong. So contradictions are reported only if all
    // values could be read.
    let is_complete = mistakes.is_empty();
    for found in slips::find(&resolved) {
        let located = check::located(&resolved, &file.name, &[found.key], &found.message);
        if found.is_mistake { mistakes.push(located) } else { resolved.warnings.push(located.1) }
    }
    // No address has a comma. So a flag and the file take lists as the variable does.
    let join = &mut resolved.settings.join;
    let seeds = join.iter().flat_map(|seeds| seeds.split_terminator(',').chain(seeds.is_empty().then_some("")));
    *join = seeds.map(|seed| seed.trim().to_owned()).collect();
    mistakes.extend(check::mistakes(&resolved, &file.name, is_complete));
    mistakes.sort();
    mistakes.dedup();
    if !mistakes.is_empty() {
        // Each mistake is one line, whatever the values contain.
        let lines: Vec<String> = mistakes.iter().map(|(_, what)| printable(what)).collect();
        return Err(Failure::new(Code::Invalid, lines.join("\n")));
    }
    resolved.unusable_seeds = check::unusable_seeds(&resolved, &file.name);
    resolved.warnings.extend(resolved.unusable_seeds.iter().cloned());
    resolved.warnings.extend(ignored_zone(&resolved.settings.zone));
    resolved.warnings.extend(resolved.settings.tags.iter().filter_map(|(key, value)| joined_tags(key, value)));
    let voter_tag = resolved.settings.voter_tag.as_deref().and_then(|tag| tag.split_once('='));
    resolved.warnings.extend(voter_tag.and_then(|(key, value)| joined_tags(key, value)));
    resolved.warnings.iter_mut().for_each(|warning| *warning = hidden(warning));
    Ok(resolved)
}

/// Returns a warning if the value of a tag looks like a list of further tags.
pub fn joined_tags(key: &str, value: &str) -> Option<String> {
    let is_list = value.split(',').skip(1).any(|part| part.contains('='));
    is_list.then(|| format!("{key:?} is one tag with the value {value:?}; for several tags, give each by itself"))
}

/// Returns a warning if the agent ignores its zone, because the name of the zone has more than 64 bytes. Such a name is
/// no error, since it still fits into the description of the agent that the other members receive.
fn ignored_zone(zone: &str) -> Option<String> {
    let is_ignored = !zone.is_empty() && Name::new(zone).is_none();
    is_ignored.then(|| {
        format!(
            "the name of the zone has {} bytes; above 64, the agent exchanges data as if it had no zone",
            zone.len()
        )
    })
}

struct Layers {
    settings: Settings,
    origins: BTreeMap<&'static str, Origin>,
    /// Messages about mistakes, each with its line in the configuration file. The line is `usize::MAX` if the mistake
    /// is not in the file.
    mistakes: Vec<(usize, String)>,
}

impl Layers {
    /// Whether one key was set in a layer that takes precedence over that of another one.
    fn overrides(&self, path: &str, other: &str) -> bool {
        let rank = |path| match self.origins.get(path) {
            Some(Origin::Flag) => 3,
            Some(Origin::Env(_)) => 2,
            Some(Origin::File(_)) => 1,
            Some(Origin::Profile | Origin::Default) | None => 0,
        };
        rank(path) > rank(other)
    }

    /// Lets the higher layer decide between keys that contradict each other. `unsealed` never wins, so that a forgotten
    /// variable cannot turn encryption off.
    fn settle_opposites(&mut self) {
        if self.settings.unsealed && self.settings.key_file.is_some() && self.overrides("key_file", "unsealed") {
            self.settings.unsealed = false;
            self.origins.remove("unsealed");
        }
        if self.settings.in_memory && self.settings.data_dir.is_some() {
            if self.overrides("data_dir", "in_memory") {
                self.settings.in_memory = false;
                self.origins.remove("in_memory");
            } else if self.overrides("in_memory", "data_dir") {
                self.settings.data_dir = None;
                self.origins.remove("data_dir");
            }
        }
    }

    fn apply(&mut self, flags: &Flags, env: &Environment, file: &file::File, which: impl Fn(&Key) -> bool) {
        for entry in file.entries.iter().filter(|e| which(e.key)) {
            match (entry.key.from_toml)(&mut self.settings, &entry.value) {
                Ok(()) => drop(self.origins.insert(entry.key.path, Origin::File(entry.line))),
                Err(why) => {
                    let what = format!("{}:{}: {}: {why}", file.name, entry.line, entry.key.path);
                    self.mistakes.push((entry.line, what));
                }
            }
        }
        for key in KEYS.iter().filter(|key| which(key)) {
            let Some((name, value)) = env.iter().find(|(name, _)| *name == key.variable()) else { continue };
            let Some(value) = slips::meant(key, value) else { continue };
            match (key.from_text)(&mut self.settings, value) {
                Ok(()) => drop(self.origins.insert(key.path, Origin::Env(name.clone()))),
                Err(why) => self.mistakes.push((usize::MAX, format!("{name}: {why}"))),
            }
        }
        for (path, set) in flags {
            if KEYS.iter().any(|key| key.path == *path && which(key)) {
                set(&mut self.settings);
                self.origins.insert(path, Origin::Flag);
            }
        }
    }
}

/// Returns a warning for each environment variable that begins with `BRUIT_` but is no setting. Its name may be
/// misspelled, or it may belong to another program.
fn unknown_variables(env: &Environment) -> Vec<String> {
    let known: Vec<String> = KEYS.iter().map(Key::variable).chain(["BRUIT_CONFIG".to_owned()]).collect();
    let unknown = env.iter().map(|(name, _)| name).filter(|name| !known.contains(name));
    unknown
        .map(|name| {
            let nearest = nearest(name, known.iter().map(String::as_str));
            let hint = nearest.map_or(String::new(), |n| format!("; the nearest name is {n}"));
            format!("the variable {name} is not a setting and is ignored{hint}")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bruit::{Config, Mode};

    use super::*;

    fn env(pairs: &[(&str, &str)]) -> Environment {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    fn with_file(text: &str, env: &Environment, flags: &Flags) -> Result<Resolved, Failure> {
        resolve_with(flags, env, Some((text.as_bytes(), Path::new("F"))))
    }

    #[test]
    fn flags_override_environment_file_and_profile() {
        let file = "profile = \"wan\"\nname = \"file\"\nzone = \"file\"\ncluster = \"file\"\n[protocol]\nhelpers = 5\n";
        let env = env(&[("BRUIT_NAME", "env"), ("BRUIT_ZONE", "env")]);
        let flags: Flags = vec![("name", Box::new(|s| s.name = "flag".to_owned()))];
        let resolved = with_file(file, &env, &flags).expect("a valid configuration");
        let s = &resolved.settings;
        assert_eq!((s.name.as_str(), s.zone.as_str(), s.cluster.as_str()), ("flag", "env", "file"));
        assert_eq!((s.protocol.helpers, s.protocol.probe_interval), (5, Duration::from_secs(5)), "wan but for helpers");
        let origin = |path: &str| resolved.origin(path).to_string();
        assert_eq!(origin("name"), "flag");
        assert_eq!(origin("zone"), "BRUIT_ZONE");
        assert_eq!(origin("cluster"), "file, line 4");
        assert_eq!(origin("protocol.fanout"), "profile");
        assert_eq!(origin("bind"), "default");
    }

    #[test]
    fn the_higher_layer_decides_between_opposites() {
        let cases = [
            ("in_memory = true", Some(("BRUIT_DATA_DIR", "/d")), Ok((true, false))),
            ("data_dir = '/d'", Some(("BRUIT_IN_MEMORY", "true")), Ok((false, false))),
            ("data_dir = '/d'", Some(("BRUIT_IN_MEMORY", "false")), Ok((true, false))),
            ("data_dir = '/d'\nin_memory = true", None, Err("in_memory contradicts data_dir")),
            ("unsealed = true", None, Ok((false, true))),
            ("unsealed = true", Some(("BRUIT_KEY_FILE", "/k")), Ok((false, false))),
            ("key_file = '/k'", Some(("BRUIT_UNSEALED", "true")), Err("unsealed contradicts key_file")),
            ("unsealed = true\nsend_unsealed = true", None, Err("send_unsealed needs a key")),
        ];
        for (file, variable, expected) in cases {
            match (with_file(file, &env(variable.as_slice()), &Vec::new()), expected) {
                (Ok(Resolved { settings, .. }), Ok(expected)) => {
                    assert_eq!((settings.data_dir().is_some(), settings.unsealed), expected, "{file}");
                }
                (Err(failure), Err(cause)) => assert!(failure.cause.contains(cause), "{failure}"),
                (got, _) => panic!("{file} with {variable:?}: {got:?}"),
            }
        }
    }

    #[test]
    fn profile_keeps_explicit_settings() {
        let env = env(&[("BRUIT_PROFILE", "local"), ("BRUIT_PROTOCOL_FANOUT", "7")]);
        let resolved = with_file("profile = \"wan\"\n", &env, &Vec::new()).expect("a valid configuration");
        assert_eq!(resolved.settings.protocol, Config { fanout: 7, ..Config::new(Profile::Local) });
    }

    #[test]
    fn all_mistakes_are_reported_with_lines() {
        let file = "nam = \"a\"\nprobe_interval = \"1s\"\n[protocol]\nhelpers = \"many\"\nprobe_intervall = \"1s\"\n[limit]\nmembers = 3\n";
        let failure = with_file(file, &Vec::new(), &Vec::new()).expect_err("five mistakes");
        assert_eq!(failure.code, Code::Invalid);
        assert_eq!(
            failure.cause,
            "F:1: unknown key `nam`; the nearest is `name`\n\
             F:2: unknown key `probe_interval`; `probe_interval` belongs below [protocol]\n\
             F:4: protocol.helpers: a number is expected, not the text \"many\"\n\
             F:5: unknown key `protocol.probe_intervall`; the nearest is `protocol.probe_interval`\n\
             F:6: unknown table [limit]; the nearest is [limits]"
        );
    }

    /// Checks the messages about mistakes in a configuration file. Each message has the line, the value and a remedy.
    #[test]
    fn file_mistakes_have_line_and_remedy() {
        let long = "x".repeat(300);
        let many = "???\n".repeat(30);
        let cases = [
            // These texts are not valid TOML.
            ("name = \"a\"\nname = \"b\"\n", "F:2: duplicate key `name`; keep one of the two"),
            ("[net]\n[net]\n", "F:2: `[net]` appears twice; put all its keys below the first one"),
            ("name = db-7\nzone = eu\n", "F:1: the value must be in quotes\nF:2: the value must be in quotes"),
            ("[protocol]\nprobe_interval = 500ms\n", "F:2: the value must be in quotes"),
            ("name: db\n", "F:1: this line is not TOML: invalid unquoted key, expected letters, numbers, `-`, `_`"),
            (&many, "F: and 10 more lines with mistakes"),
            // These keys or tables are unknown, or are in the wrong table.
            ("zoen = \"eu\"\n", "F:1: unknown key `zoen`; the nearest is `zone`"),
            ("[net]\nzone = \"eu\"\n", "`zone` belongs at the top of the file, before any [table]"),
            ("[limits]\nfanout = 3\n", "F:2: unknown key `limits.fanout`; `fanout` belongs below [protocol]"),
            ("[protocol]\nevents = 3\n", "`events` belongs below [limits] or [net]"),
            ("[protocl]\nfanout = 3\n", "F:1: unknown table [protocl]; the nearest is [protocol]"),
            ("[logging]\n", "F:1: unknown table [logging]; remove it"),
            ("limits = 5\n", "F:1: `limits` is a table; write [limits] and put its keys below"),
            // These values have a wrong type or a wrong unit.
            ("name = 7\n", "F:1: name: a string is expected, not `7`; write it in quotes"),
            ("name = 2024-01-01\n", "F:1: name: a string is expected, not a datetime"),
            ("join = { a = 1 }\n", "F:1: join: a list of strings is expected, not a table"),
            ("leave_on_term = \"no\"\n", "F:1: leave_on_term: true or false is expected, not the text \"no\""),
            ("[limits]\nmembers = \"64\"\n", "a number is expected, not the text \"64\"; write it without quotes"),
            ("[limits]\nmembers = -1\n", "a number from 0 to 4294967295 is expected, not -1"),
            ("leave_timeout = 500\n", "F:1: leave_timeout: a duration like \"500ms\" is expected, not `500`"),
            ("leave_timeout = \"500\"\n", "is expected, not `500`: time unit needed, for example 500sec or 500ms"),
            ("bind = \"db-7:4100\"\n", "is expected, not `db-7:4100`; write the IP address, not a name"),
            // A node cannot run with these values. All of them are reported at once.
            (
                "[protocol]\nfanout = 99\nhelpers = 99\n",
                "F:2: protocol.fanout is 99; it can be 1 to 16\nF:3: protocol.helpers is 99",
            ),
            ("[net]\nbatch = 0\n", "F:2: net.batch is 0; it can be 1 to 1024"),
            (
                "[protocol]\nack_ceiling = \"2s\"\n",
                "F:2: protocol.ack_ceiling (2s) is above protocol.probe_interval (1s); lower the first or raise the second",
            ),
            ("name = \"\"\n", "F:1: name is empty; it can have 1 to 64 bytes"),
            (&format!("name = \"{long}\"\n"), "F:1: name has 300 bytes; it can have 1 to 64: shorten it"),
            ("zone = \"e\\nu\"\n", "F:1: zone has a control character: `e\\nu`; remove it"),
            (
                &format!("tags = {{ role = \"{long}\" }}\n"),
                "F:1: the value of the tag \"role\" has 300 bytes; it can have 0 to 255: shorten it",
            ),
        ];
        for (text, said) in cases {
            let cause = with_file(text, &Vec::new(), &Vec::new()).expect_err(text).cause;
            assert!(cause.contains(said), "{text}\n{cause}\n{said}");
        }
    }

    #[test]
    fn backslashes_get_advice_that_works() {
        let read = |value: &str| with_file(&format!("data_dir = {value} # a folder\n"), &Vec::new(), &Vec::new());
        for path in [r"C:\data", r"C:\Users", r"C:\temp\", r"\\host\share"] {
            let cause = read(&format!("\"{path}\"")).expect_err(path).cause;
            assert!(cause.starts_with("F:1: a backslash"), "{path}: {cause}");
            assert!(cause.ends_with("in single quotes, or write each backslash twice"), "{path}: {cause}");
            for value in [format!("'{path}'"), format!("\"{}\"", path.replace('\\', r"\\"))] {
                assert_eq!(read(&value).expect(path).settings.data_dir, Some(path.into()));
            }
        }
        assert!(!read("\"unclosed").expect_err("no closing quote").cause.contains("backslash"));
    }

    #[test]
    fn mistakes_name_their_variable_or_flag() {
        let failure = resolve(&Vec::new(), &env(&[("BRUIT_PROTOCOL_FANOUT", "99")]), None).expect_err("out of range");
        assert_eq!(failure.cause, "BRUIT_PROTOCOL_FANOUT: protocol.fanout is 99; it can be 1 to 16");
        let flags: Flags = vec![("tags", Box::new(|s| drop(s.tags.insert("a\n".to_owned(), "b".to_owned()))))];
        let failure = resolve(&flags, &Vec::new(), None).expect_err("a control character");
        assert!(failure.cause.starts_with("--tag: tags has a control character"), "{}", failure.cause);
    }

    #[test]
    fn unreadable_values_are_not_compared() {
        let file = "[protocol]\nprobe_interval = \"10 parsec\"\nack_ceiling = \"2s\"\n";
        let failure = with_file(file, &Vec::new(), &Vec::new()).expect_err("no duration");
        assert!(failure.cause.starts_with("F:2: ") && failure.cause.lines().count() == 1, "{}", failure.cause);
    }

    #[test]
    fn unusable_seeds_only_cause_warnings() {
        let resolved = with_file("\njoin = [\"seed-1:\", \"seed-2\"]\n", &Vec::new(), &Vec::new());
        let resolved = resolved.expect("one of them is right");
        let [said] = &resolved.unusable_seeds[..] else { panic!("{:?}", resolved.unusable_seeds) };
        assert!(said.ends_with(":2: join: `seed-1:`: a port is a number up to 65535"), "{said}");
        assert_eq!(resolved.warnings, resolved.unusable_seeds);
    }

    #[test]
    fn mistakes_name_flags_as_they_are_typed() {
        let flags: Flags =
            vec![("fence_ttl", Box::new(|s: &mut Settings| s.fence_ttl = Some(Duration::from_millis(1))))];
        let failure = resolve(&flags, &Vec::new(), None).expect_err("a short time");
        assert!(failure.cause.starts_with("--fence-ttl: "), "{}", failure.cause);
    }

    #[test]
    fn scripts_lose_the_carriage_returns_of_their_file() {
        let resolved = with_file("on_event = \'\'\'\r\none\r\ntwo\'\'\'\r\n", &Vec::new(), &Vec::new()).expect("valid");
        assert_eq!(resolved.settings.on_event.as_deref(), Some("one\ntwo"));
    }

    #[test]
    fn long_names_of_zones_cause_warnings() {
        for (len, warnings) in [(64, 0), (65, 1), (255, 1)] {
            let resolved = with_file(&format!("zone = \"{}\"\n", "z".repeat(len)), &Vec::new(), &Vec::new());
            assert_eq!(resolved.expect("a valid zone").warnings.len(), warnings, "{len} bytes");
        }
    }

    #[test]
    fn files_are_utf8_or_marked_utf16() {
        let read = |bytes: &[u8]| {
            let resolved = resolve_with(&Vec::new(), &Vec::new(), Some((bytes, Path::new("F"))));
            resolved.map(|r| r.settings.zone).map_err(|f| f.cause)
        };
        let utf16: Vec<u8> = "\u{feff}zone = \"é\"\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&utf16).as_deref(), Ok("é"));
        assert_eq!(read("\u{feff}zone = \"é\"\n".as_bytes()).as_deref(), Ok("é"));
        let said = "F: line 2 is not text in UTF-8; save the file as UTF-8, without compression";
        assert_eq!(read(b"\nzone = \"\xe9\"\n"), Err(said.to_owned()));
        assert_eq!(read(b"\n\0z\0o\0"), Err(said.to_owned()));
        assert_eq!(read(&utf16[..utf16.len() - 1]), Err(said.replace('2', "1")));
    }

    #[test]
    fn unknown_variables_warn_but_invalid_values_fail() {
        let resolved = resolve(&Vec::new(), &env(&[("BRUIT_PROFIL", "lan"), ("BRUIT_XYZZY_4", "1")]), None);
        assert_eq!(
            resolved.expect("only warnings").warnings,
            [
                "the variable BRUIT_PROFIL is not a setting and is ignored; the nearest name is BRUIT_PROFILE",
                "the variable BRUIT_XYZZY_4 is not a setting and is ignored",
            ]
        );
        let failure =
            resolve(&Vec::new(), &env(&[("BRUIT_LEAVE_TIMEOUT", "3 parsecs")]), None).expect_err("no duration");
        assert!(failure.cause.starts_with("BRUIT_LEAVE_TIMEOUT: "), "{}", failure.cause);
    }

    #[test]
    fn state_modes_are_read_by_name() {
        let with_mode =
            |text: &str| with_file(&format!("[protocol]\nstate_mode = \"{text}\"\n"), &env(&[]), &Vec::new());
        let mode = |resolved: &Resolved| resolved.settings.protocol.state_mode;
        for known in Mode::ALL {
            assert_eq!(mode(&with_mode(known.name()).expect("a mode")), known);
        }
        let over = env(&[("BRUIT_PROTOCOL_STATE_MODE", "pull")]);
        assert_eq!(mode(&resolve(&Vec::new(), &over, None).expect("a mode")), Mode::Pull);
        assert_eq!(mode(&resolve(&Vec::new(), &env(&[]), None).expect("nothing is wrong")), Mode::PushPull);
        let failure = with_mode("both").expect_err("no mode");
        assert!(
            failure.cause.contains("\"push\", \"pull\" or \"push-pull\" is expected, not `both`"),
            "{}",
            failure.cause
        );
    }
}
