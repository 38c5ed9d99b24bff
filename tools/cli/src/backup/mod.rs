//! Shared keys as JSON lines, for `bruit export` and `bruit import`. `docs/keys.md` specifies the format.
//!
//! `held` reads the keys of an agent, and `write` turns them into lines. `read` parses a file, and `line` one line of
//! it. `plan` finds the writes that an import needs, and `room` checks that they fit.

pub mod held;
mod line;
pub mod plan;
pub mod read;
pub mod room;
pub mod write;

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use bruit_agent::protocol::state::asked::Rule;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::count;

use crate::time::millis;

/// The name of the format, in the first line of an export.
const FORMAT: &str = "bruit-keys";
/// The version of the format that this program writes. It reads all versions up to this one.
const VERSION: u64 = 1;
/// The beginning of a warning of `bruit export`. A terminal mixes it into the export, so `bruit import` skips such lines.
pub const WARNING: &str = "warning: ";
/// The most mistakes that a message lists.
const LISTED_MAX: usize = 20;

/// The content of a shared key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// A key with the rule `conflict`, `latest`, `max` or `min`.
    Values {
        /// The rule. Only a file can leave it out.
        rule: Option<Rule>,
        /// One value, or the different values of a conflict in sorted order.
        values: Vec<Value>,
        /// Whether an unset of the key is in conflict with the values.
        has_unset: bool,
    },
    Counter(Counter),
    Set(BTreeSet<Vec<u8>>),
}

/// The value of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counter {
    pub total: i64,
    /// The end of the last amount that expires.
    pub expiry: Expiry,
    /// The sum of the amounts that last, if there are such beside those that expire.
    pub lasting: Option<i64>,
}

impl Counter {
    /// Returns what is left of the counter at the time `now`.
    fn at(self, now: u64) -> Option<Self> {
        match self.expiry {
            Expiry::At(at) if at <= now => self.lasting.map(Self::from),
            Expiry::At(_) | Expiry::After(_) | Expiry::Never => Some(self),
        }
    }

    /// Returns its value after all expiry.
    fn in_the_end(self) -> Option<i64> {
        if self.expiry == Expiry::Never { Some(self.total) } else { self.lasting }
    }
}

impl From<i64> for Counter {
    fn from(total: i64) -> Self {
        Self { total, expiry: Expiry::Never, lasting: None }
    }
}

/// One value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    pub bytes: Vec<u8>,
    pub expiry: Expiry,
}

/// The end of a value's time to live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    /// So many milliseconds after the import.
    After(u64),
    /// At this time, in milliseconds since 1970.
    At(u64),
    Never,
}

impl Content {
    /// Whether the time to live of all values is over.
    fn is_over(&self, now: u64) -> bool {
        match self {
            Self::Values { values, .. } => values.iter().all(|value| value.is_over(now)),
            Self::Counter(counter) => counter.at(now).is_none(),
            Self::Set(_) => false,
        }
    }

    /// Returns the merge rule, if it is known.
    pub const fn rule(&self) -> Option<Rule> {
        match self {
            Self::Values { rule, .. } => *rule,
            Self::Counter(_) => Some(Rule::Counter),
            Self::Set(_) => Some(Rule::Set),
        }
    }
}

/// Sorts values, but the last one stays last, since a conflict reads as it. Of equal ones, keeps the one that expires last.
fn sort(values: &mut Vec<Value>) {
    let last = values.last().map(|value| value.bytes.clone()).unwrap_or_default();
    values.sort_by(|a, b| (a.bytes == last, &a.bytes, &b.expiry).cmp(&(b.bytes == last, &b.bytes, &a.expiry)));
    values.dedup_by(|a, b| a.bytes == b.bytes);
}

fn rule_name(rule: Rule) -> &'static str {
    bruit::MergeRule::from(rule).name()
}

fn rule_named(name: &str) -> Option<Rule> {
    clap::ValueEnum::from_str(name.trim(), true).ok()
}

/// Whether agents use this shared key for commands to each other. Another cluster must not follow these.
fn is_command(key: &[u8]) -> bool {
    key.starts_with(bruit_agent::protocol::keyring::WANTED.as_bytes())
}

/// Returns the time in milliseconds since 1970.
pub fn now_ms() -> u64 {
    millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// The mistakes that were found in a file.
#[derive(Debug)]
struct Mistakes<'a> {
    file: &'a str,
    listed: Vec<String>,
    count: usize,
}

impl<'a> Mistakes<'a> {
    const fn new(file: &'a str) -> Self {
        Self { file, listed: Vec::new(), count: 0 }
    }

    fn add(&mut self, line: usize, cause: &str) {
        self.count += 1;
        if self.listed.len() < LISTED_MAX {
            let cause = bruit_agent::protocol::rumor::printable(cause);
            self.listed.push(format!("{}, line {line}: {cause}", self.file));
        }
    }

    /// Fails if there are any.
    fn check(mut self) -> Result<(), Failure> {
        if self.count == 0 {
            return Ok(());
        }
        if self.count > LISTED_MAX {
            self.listed.push(format!("and {}", count(self.count - LISTED_MAX, "further mistake")));
        }
        Err(Failure::new(Code::Failed, self.listed.join("\n"))
            .advise("nothing was written; correct the file, and import it again"))
    }
}
