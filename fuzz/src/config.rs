//! Reads arbitrary bytes as the configuration file of an agent.
//!
//! If the file is accepted, a node can run with its settings, and they are the same after they have been printed and read
//! back. They are also the same if the file is saved as UTF-16 or with a byte order mark. If the file is refused, each
//! message names the file, and a line of it or the cause.

use std::path::Path;

use bruit_agent::config::{Environment, KEYS, Key, Resolved, resolve_with};
use bruit_agent::terminal::slip::unquoted;

/// The name of the file in messages.
const NAME: &str = "F";

/// Reads the input as a configuration file. Returns whether it is valid.
pub fn run(input: &[u8]) -> bool {
    match read(input) {
        Ok(resolved) => {
            check_settings(&resolved);
            check_encodings(input, &resolved);
            true
        }
        Err(cause) => {
            check_messages(input, &cause);
            false
        }
    }
}

fn read(bytes: &[u8]) -> Result<Resolved, String> {
    resolve_with(&Vec::new(), &Vec::new(), Some((bytes, Path::new(NAME)))).map_err(|failure| failure.cause)
}

/// Returns the values of all keys as `bruit config check` prints them.
fn shown(resolved: &Resolved) -> Vec<(&'static str, String)> {
    KEYS.iter().map(|key| (key.path, (key.show)(&resolved.settings))).collect()
}

/// Sets environment variables to the printed values, and reads them.
fn check_settings(resolved: &Resolved) {
    assert!(resolved.settings.params().is_ok());
    // A variable must not have a value that is only doubtful in a file.
    if !resolved.warnings.is_empty() {
        return;
    }
    let printed = |key: &&Key| resolved.is_set(key) && is_one_line(resolved, key);
    let variables = KEYS.iter().filter(printed).map(|key| (key.variable(), (key.show)(&resolved.settings)));
    let variables: Environment = variables.collect();
    let again = resolve_with(&Vec::new(), &variables, None).unwrap_or_else(|no| panic!("{}: {variables:?}", no.cause));
    for key in KEYS.iter().filter(|key| !resolved.is_set(key) || printed(key)) {
        assert_eq!((key.show)(&again.settings), (key.show)(&resolved.settings), "{}", key.path);
    }
}

/// Whether a value can be written as one line. Lists have commas between their parts there, and the keys of tags end at
/// an equals sign. A file can also have parts that contain these characters, and values with quotes or a comment.
fn is_one_line(resolved: &Resolved, key: &Key) -> bool {
    let is_plain = |part: &str| !part.is_empty() && part.trim() == part && !part.contains(',');
    let settings = &resolved.settings;
    let shown = (key.show)(settings);
    match key.path {
        _ if shown.contains(" #") || unquoted(&shown).is_some() => false,
        "join" => settings.join.iter().all(|seed| is_plain(seed)),
        "zones.links" => settings.zones.links.iter().all(|link| is_plain(link)),
        "tags" => settings
            .tags
            .iter()
            .all(|(key, value)| is_plain(&format!("{key}={value}")) && !key.is_empty() && !key.contains('=')),
        _ => true,
    }
}

/// Reads the same text in the encodings in which editors save it.
fn check_encodings(input: &[u8], resolved: &Resolved) {
    let Ok(text) = std::str::from_utf8(input) else { return };
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let marked = format!("\u{feff}{text}");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    let mut files = vec![marked.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
    // In a text of several lines, the ends of the lines are part of the value.
    if !text.contains("\"\"\"") && !text.contains("'''") {
        files.push(text.replace("\r\n", "\n").replace('\n', "\r\n").into_bytes());
    }
    for file in files {
        assert_eq!(read(&file).as_ref().map(shown), Ok(shown(resolved)));
    }
}

/// Checks that a person finds the mistakes in the file.
fn check_messages(input: &[u8], cause: &str) {
    let lines = input.split(|byte| *byte == b'\n').count();
    assert!(!cause.is_empty());
    for message in cause.lines().filter(|line| line.starts_with("F:")) {
        let place = message.split(':').nth(1).expect("the name ends at a colon");
        let line = place.parse::<usize>().ok();
        assert!(line.map_or(place.starts_with(' '), |line| (1..=lines).contains(&line)), "{message}");
    }
    assert!(cause.starts_with("F:"), "{cause}");
}
