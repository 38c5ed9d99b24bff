//! Sums up the reports of dropped writes in the log. After a long absence a node can make thousands at once.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::Entry;
use crate::protocol::event::Level;
use crate::terminal::output::count;

/// The event that names one key.
const ONE: &str = "write_dropped";
/// The event that counts further writes. The summary has this name too.
const MORE: &str = "more_writes_dropped";
/// So many keys of a series get a line of their own.
const OWN_LINES: usize = 5;
/// A series ends if no report has come for this time.
const SERIES_ENDS_AFTER: Duration = Duration::from_secs(60);
/// The summary is written if no report has come for this time.
const QUIET: Duration = Duration::from_secs(5);
/// The longest time for which a report waits for its summary.
const HELD_MAX: Duration = Duration::from_secs(60);
/// A summary is written early when its keys have this many bytes, since the journal of systemd splits long lines.
const KEY_BYTES_MAX: usize = 16 << 10;

/// A key as the log has it: as text, and in hexadecimal digits if it is no valid text.
type Key = (String, Option<String>);

/// The present series of reports.
#[derive(Debug, Default)]
pub struct DroppedWrites {
    /// The time of the last report.
    seen: Option<Instant>,
    /// The keys that have got a line of their own.
    logged: BTreeSet<Key>,
    held: Option<Summary>,
}

#[derive(Debug)]
struct Summary {
    since: Instant,
    writes: u64,
    /// The number of those writes whose keys the node has not named.
    unnamed: u64,
    keys: BTreeSet<Key>,
    key_bytes: usize,
}

impl DroppedWrites {
    /// Whether a line reports dropped writes.
    pub fn takes(entry: &Entry) -> bool {
        entry.name == ONE || entry.name == MORE
    }

    /// Takes a report. Returns the line to write now, if there is one.
    pub fn pass(&mut self, entry: Entry, now: Instant) -> Option<Entry> {
        if self.seen.replace(now).is_some_and(|seen| now >= seen + SERIES_ENDS_AFTER) {
            self.logged.clear();
        }
        let field = |wanted| entry.fields.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value);
        let text = |wanted| field(wanted).and_then(Value::as_str).map(str::to_owned);
        let key = (entry.name == ONE).then(|| (text("key").unwrap_or_default(), text("key_hex")));
        if key.as_ref().is_some_and(|key| self.logged.len() < OWN_LINES && self.logged.insert(key.clone())) {
            return Some(entry);
        }
        let new = Summary { since: now, writes: 0, unnamed: 0, keys: BTreeSet::new(), key_bytes: 0 };
        let summary = self.held.get_or_insert(new);
        let writes = field("count").and_then(Value::as_u64).unwrap_or(1);
        summary.writes += writes;
        match key {
            None => summary.unnamed += writes,
            Some(key) if summary.keys.contains(&key) => {}
            Some(key) => {
                summary.key_bytes += key.0.len() + key.1.as_ref().map_or(0, String::len) + r#""", "#.len();
                summary.keys.insert(key);
            }
        }
        self.held.take_if(|summary| summary.key_bytes >= KEY_BYTES_MAX).map(Summary::line)
    }

    /// Returns the time at which the summary is to be written.
    pub fn due(&self) -> Option<Instant> {
        Some((self.held.as_ref()?.since + HELD_MAX).min(self.seen? + QUIET))
    }

    /// Returns the summary, if it is due.
    pub fn release(&mut self, now: Instant) -> Option<Entry> {
        if self.due()? <= now { self.held.take().map(Summary::line) } else { None }
    }
}

impl Summary {
    fn line(self) -> Entry {
        let (keys, in_hex): (Vec<String>, Vec<Option<String>>) = self.keys.into_iter().unzip();
        let mut sentence = format!("{} to shared keys may be lost", count(self.writes, "further write"));
        if self.unnamed > 0 {
            sentence +=
                &format!("; for {} of them the key is unknown, so compare all keys with a backup", self.unnamed);
        }
        if !keys.is_empty() {
            sentence += &format!("; check the values of {}: {keys:?}", count(keys.len(), "key"));
        }
        let in_hex: Vec<String> = in_hex.into_iter().flatten().collect();
        let mut fields = vec![("count", self.writes.into()), ("unnamed", self.unnamed.into()), ("keys", keys.into())];
        if !in_hex.is_empty() {
            fields.push(("keys_hex", in_hex.into()));
        }
        Entry { level: Level::Error, name: MORE.to_owned(), fields, sentence }
    }
}

#[cfg(test)]
mod tests {
    use super::super::throttle::Throttle;
    use super::*;

    fn report(name: &str, field: &'static str, value: impl Into<Value>) -> Entry {
        Entry { level: Level::Error, name: name.into(), fields: vec![(field, value.into())], sentence: String::new() }
    }

    fn dropped(key: u32) -> Entry {
        report(ONE, "key", format!("k{key}"))
    }

    fn keys(summary: &Entry) -> usize {
        summary.fields[2].1.as_array().map_or(0, Vec::len)
    }

    #[test]
    fn a_series_has_a_few_lines_and_one_summary() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let reports = (0..2_500).map(|nth| dropped(nth % 250)).chain([report(MORE, "count", 191)]);
        let lines: Vec<Entry> = reports.flat_map(|entry| throttle.pass(entry, start)).collect();
        assert_eq!(lines, [0, 1, 2, 3, 4].map(dropped));
        assert_eq!((throttle.due(), throttle.release(start)), (Some(start + QUIET), Vec::new()));
        let [summary] = &throttle.release(start + QUIET)[..] else { panic!("one summary") };
        assert_eq!(summary.fields[..2], [("count", 2_686.into()), ("unnamed", 191.into())]);
        assert!(keys(summary) == 250 && summary.sentence.contains(r#""k249""#) && throttle.due().is_none());
        assert_eq!(throttle.pass(dropped(9), start + SERIES_ENDS_AFTER), [dropped(9)], "a new series");
    }

    #[test]
    fn every_key_is_named_and_no_summary_waits_for_ever() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let mut lines: Vec<Entry> = (0..10_000).flat_map(|key| throttle.pass(dropped(key), start)).collect();
        throttle.pass(dropped(10_000), start + HELD_MAX - QUIET / 2);
        assert_eq!(throttle.due(), Some(start + HELD_MAX));
        lines.extend(throttle.release_all(start));
        assert_eq!((lines.len(), lines[OWN_LINES..].iter().map(keys).sum::<usize>()), (11, 10_001 - OWN_LINES));
    }
}
