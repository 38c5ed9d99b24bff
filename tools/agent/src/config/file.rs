//! Reads a configuration file in TOML. It keeps the line of every key, and reports unknown keys.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use toml::de::{DeTable, DeValue, Error};

use super::keys::{KEYS, Key};
use super::nearest;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::input::{Input, is_pipe};
use crate::terminal::output::count;
use crate::terminal::text;

/// The most mistakes to report. A file that is no configuration at all has a mistake on each line.
const MISTAKES_MAX: usize = 20;
/// The most unknown keys to report.
const UNKNOWN_MAX: usize = 100;
/// The most characters of a line that a message repeats.
const QUOTED_MAX: usize = 200;
/// A configuration file. One with all keys and their comments has a few thousand bytes.
const CONFIGURATION: Input<'_> = Input {
    what: "configuration",
    max: 1 << 20,
    advice: "check that --config or BRUIT_CONFIG names the TOML file with the agent's settings",
    code: Code::Invalid,
};

/// The contents of a configuration file.
#[derive(Debug, Default)]
pub struct File<'t> {
    /// The file's name, for messages.
    pub name: String,
    /// The keys in the file that are valid configuration keys, with their values.
    pub entries: Vec<Entry<'t>>,
    /// The unknown keys: the line of each, and a message about it.
    pub unknown: Vec<(usize, String)>,
}

/// One key in a configuration file, with its value.
#[derive(Debug)]
pub struct Entry<'t> {
    /// The configuration key: its path, its type, and how it is set.
    pub key: &'static Key,
    /// The line of the configuration file in which the key stands, counted from 1.
    pub line: usize,
    /// The value in the file.
    pub value: DeValue<'t>,
}

/// Reads a file.
///
/// # Errors
/// [`Code::Invalid`] if the file cannot be read, is too long, or is a pipe that has been read before.
pub fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    // A reload would wait for a writer, or take the end of the pipe for an empty configuration.
    static HAS_READ_PIPE: AtomicBool = AtomicBool::new(false);
    if is_pipe(path) && HAS_READ_PIPE.swap(true, Ordering::Relaxed) {
        let cause = format!("{} is a pipe, which can be read only once", path.display());
        return Err(Failure::new(Code::Invalid, cause).advise("restart the agent, and give it a regular file"));
    }
    CONFIGURATION.read(path)
}

/// Returns the text in a file with these bytes. Its lines end with a line feed, also within a script for `on_event`.
///
/// # Errors
/// [`Code::Invalid`] if they are not text.
pub fn decode(bytes: &[u8], path: &Path) -> Result<String, Failure> {
    text::decode(bytes)
        .map(|text| text.replace("\r\n", "\n"))
        .map_err(|wrong| Failure::new(Code::Invalid, format_args!("{}: {wrong}", path.display())))
}

/// Parses the text of a configuration file.
///
/// # Errors
/// [`Code::Invalid`] if the text is not valid TOML, with a message for each wrong line. Unknown keys are no error here:
/// they are in [`File::unknown`], so that they can be reported together with all other mistakes.
pub fn parse<'t>(text: &'t str, path: &Path) -> Result<File<'t>, Failure> {
    let mut file = File { name: path.display().to_string(), ..File::default() };
    let (table, errors) = DeTable::parse_recoverable(text);
    let ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    if errors.is_empty() {
        file.collect(&ends, "", table.into_inner());
        return Ok(file);
    }
    // One mistake often causes a second error on the same line.
    let mut mistakes: BTreeMap<usize, Vec<&Error>> = BTreeMap::new();
    for error in &errors {
        mistakes.entry(line_of(&ends, error.span().unwrap_or_default().start)).or_default().push(error);
    }
    let more = mistakes.len().saturating_sub(MISTAKES_MAX);
    let message = |(line, errors): (&usize, &Vec<&Error>)| {
        let what = errors.iter().take(MISTAKES_MAX).map(|error| not_toml(text, *line, error)).min();
        format!("{}:{line}: {}", file.name, what.unwrap_or_default())
    };
    let mut lines: Vec<String> = mistakes.iter().take(MISTAKES_MAX).map(message).collect();
    if more > 0 {
        lines.push(format!("{}: and {} with mistakes", file.name, count(more, "more line")));
    }
    Err(Failure::new(Code::Invalid, lines.join("\n")))
}

/// Returns a message about a syntax error in this line. It shows no value, since the file may be one with secrets.
fn not_toml(text: &str, line: usize, error: &Error) -> String {
    let whole = shortened(text.lines().nth(line - 1).unwrap_or_default().trim());
    let part = shortened(text.get(error.span().unwrap_or_default()).unwrap_or_default());
    // Word processors and web pages put these characters into a text, and people do not see the difference.
    let typographic = whole.chars().find(|c| "“”„‘’".contains(*c) || c.is_whitespace() && !c.is_ascii());
    let hint =
        typographic.map(|c| format!("; the line has U+{:04X}, so type its spaces and quotes again", u32::from(c)));
    let what = match error.message() {
        "duplicate key" if whole.starts_with('[') => {
            format!("`{whole}` appears twice; put all its keys below the first one")
        }
        "duplicate key" => format!("duplicate key `{part}`; keep one of the two"),
        message if message.starts_with("string values must be quoted") => "the value must be in quotes".to_owned(),
        message if is_about_backslash(message, &whole) => {
            "a backslash between double quotes begins an escape sequence; put the text in single quotes, or write each \
             backslash twice"
                .to_owned()
        }
        message => format!("this line is not TOML: {message}"),
    };
    what + &hint.unwrap_or_default()
}

/// Whether a message of the TOML parser about this line is caused by a backslash in a string.
fn is_about_backslash(message: &str, line: &str) -> bool {
    // A backslash at the end of a path escapes the closing quote.
    let is_unclosed = message.starts_with("invalid basic string") && line.contains("\\\"");
    is_unclosed || ["missing escaped value", "too few unicode value digits"].iter().any(|it| message.starts_with(it))
}

fn shortened(text: &str) -> String {
    text.char_indices().nth(QUOTED_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

impl<'t> File<'t> {
    fn collect(&mut self, ends: &[usize], prefix: &str, table: DeTable<'t>) {
        for (key, value) in table {
            let line = line_of(ends, key.span().start);
            let path = format!("{prefix}{}", shortened(key.get_ref()));
            match (KEYS.iter().find(|k| k.path == path), value.into_inner()) {
                (Some(key), value) => self.entries.push(Entry { key, line, value }),
                (None, _) if self.unknown.len() > UNKNOWN_MAX => {}
                (None, _) if self.unknown.len() == UNKNOWN_MAX => {
                    self.unknown
                        .push((line, format!("more than {UNKNOWN_MAX} keys are unknown; check the name of the file")));
                }
                (None, DeValue::Table(inner)) => match unknown_table(&path, &inner) {
                    Some(what) => self.unknown.push((line, what)),
                    None => self.collect(ends, &format!("{path}."), inner),
                },
                (None, _) => self.unknown.push((line, unknown(&path))),
            }
        }
    }
}

/// Returns the names of all TOML tables that a configuration file can have, such as `net`.
fn tables() -> impl Iterator<Item = &'static str> {
    ["tags"].into_iter().chain(KEYS.iter().filter_map(|key| key.path.split_once('.')).map(|(table, _)| table))
}

/// Returns a message about an unknown table. Returns `None` if the table is known, or if each key in it gets a message
/// of its own instead.
fn unknown_table(path: &str, inner: &DeTable<'_>) -> Option<String> {
    if tables().any(|table| table == path) {
        return None;
    }
    match nearest(path, tables()) {
        Some(name) => Some(format!("unknown table [{path}]; the nearest is [{name}]")),
        None if inner.is_empty() => Some(format!("unknown table [{path}]; remove it")),
        None => None,
    }
}

fn unknown(path: &str) -> String {
    let leaf = path.rsplit('.').next().unwrap_or_default();
    if tables().any(|table| table == path) {
        return format!("`{path}` is a table; write [{path}] and put its keys below");
    }
    let same: Vec<&str> = KEYS.iter().map(|key| key.path).filter(|key| key.rsplit('.').next() == Some(leaf)).collect();
    let places: Vec<String> =
        same.iter().filter_map(|key| key.split_once('.')).map(|(t, _)| format!("[{t}]")).collect();
    let hint = match nearest(path, KEYS.iter().map(|k| k.path)) {
        _ if !places.is_empty() => format!("`{leaf}` belongs below {}", places.join(" or ")),
        _ if !same.is_empty() => format!("`{leaf}` belongs at the top of the file, before any [table]"),
        Some(name) => format!("the nearest is `{name}`"),
        None => "`bruit config check` lists every key".to_owned(),
    };
    format!("unknown key `{path}`; {hint}")
}

/// Returns the line of an offset, counted from 1. `ends` has the offsets of all line breaks.
fn line_of(ends: &[usize], at: usize) -> usize {
    ends.partition_point(|end| *end < at) + 1
}
