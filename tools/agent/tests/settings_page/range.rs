//! Finds the range of each key: it gives the key extreme values, and reads the messages with which they are refused.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit_agent::config::{KEYS, Key, Setting};

use super::{link, readable, settings_with};

/// A range that no single message tells, with values at its ends.
struct Written {
    path: &'static str,
    text: &'static str,
    /// The settings that the key needs.
    with: &'static [(&'static str, &'static str)],
    accepted: &'static [&'static str],
    refused: &'static [&'static str],
}

const FAST: &[(&str, &str)] = &[("fast_suspicion", "true")];
const VOTERS: &[(&str, &str)] = &[("voters", "3")];

const WRITTEN: [Written; 10] = [
    Written {
        path: "voters",
        text: "1 to `limits.members`",
        with: &[],
        accepted: &["1", "1024"],
        refused: &["0", "1025"],
    },
    Written { path: "voter_tag", text: "`KEY=VALUE`", with: VOTERS, accepted: &["a=b"], refused: &["a", "=b"] },
    Written {
        path: "fence_ttl",
        text: "`protocol.probe_interval` to `protocol.down_retention`",
        with: VOTERS,
        accepted: &["1s", "10m"],
        refused: &["999ms", "601s"],
    },
    Written {
        path: "fast_interval",
        text: "`1ms` to a third of `fast_silence`; at most `protocol.probe_interval`; at least 4 s divided by \
               `protocol.datagrams_per_second`",
        with: FAST,
        accepted: &["1ms", "16ms"],
        refused: &["999us", "17ms"],
    },
    Written {
        path: "fast_silence",
        text: "three times `fast_interval` to `protocol.pause_to_forgive`",
        with: FAST,
        accepted: &["30ms", "1s"],
        refused: &["29ms", "1001ms"],
    },
    Written {
        path: "protocol.sends",
        text: "`derived`, `endless`, or 1 to 63",
        with: &[],
        accepted: &["derived", "endless", "1", "63"],
        refused: &["0", "64"],
    },
    Written {
        path: "protocol.gossip_phase",
        text: "a duration below `protocol.gossip_interval`",
        with: &[],
        accepted: &["0s", "99ms"],
        refused: &["100ms"],
    },
    Written {
        path: "protocol.rumor_rule",
        text: "`blind-counter-K`, `blind-coin-K`, `feedback-counter-K` or `feedback-coin-K`, with K from 1 to 63",
        with: &[],
        accepted: &["blind-counter-1", "blind-coin-63", "feedback-counter-1", "feedback-coin-63"],
        refused: &["blind-counter-0", "blind-counter-64"],
    },
    Written {
        path: "limits.rumor_payload",
        text: "0 to `protocol.max_datagram` minus 98, or minus 90 if `unsealed`",
        with: &[],
        accepted: &["0", "1110"],
        refused: &["1111"],
    },
    Written {
        path: "zones.bytes_per_second",
        text: "0, or 1,000 or more",
        with: &[],
        accepted: &["0", "1000", "4294967295"],
        refused: &["1", "999"],
    },
];

/// The pairs of keys of which the first must not be above the second.
pub struct Ranges(BTreeSet<(&'static str, &'static str)>);

impl Ranges {
    /// Gives each key its highest value, and then raises the keys that it exceeds, one after the other.
    pub fn find() -> Self {
        let mut ordered = BTreeSet::new();
        for key in KEYS.iter().filter(|key| written(key).is_none()) {
            let Some([_, extreme]) = extremes(key) else { continue };
            let highest = bounds(key).map_or(extreme.to_owned(), |[_, highest]| highest);
            let mut values = vec![(key.path, highest.as_str())];
            for _ in KEYS {
                let Some(pair) = settings_with(&values).err().as_deref().and_then(contradiction) else { break };
                ordered.insert(pair);
                values.push((pair.1, &highest));
            }
        }
        Self(ordered)
    }

    /// Returns the range of a key, as Markdown.
    pub fn of(&self, key: &Key) -> String {
        if let Some(written) = written(key) {
            return written.text.to_owned();
        }
        let mut text = match bounds(key) {
            Some([lowest, highest]) if highest == u32::MAX.to_string() => format!("{} or more", readable(&lowest)),
            Some([lowest, highest]) => format!("{} to {}", readable(&lowest), readable(&highest)),
            None if key.kind == Duration::KIND => "any duration".to_owned(),
            None if key.kind == u32::KIND => "0 or more".to_owned(),
            None if key.kind == bool::KIND => "`true` or `false`".to_owned(),
            None => key.kind.replace('"', "`") + &lengths(key).unwrap_or_default(),
        };
        for (less, more) in &self.0 {
            if *more == key.path {
                text += &format!("; at least {}", link(less));
            } else if *less == key.path {
                text += &format!("; at most {}", link(more));
            }
        }
        text
    }
}

fn written(key: &Key) -> Option<&'static Written> {
    WRITTEN.iter().find(|written| written.path == key.path)
}

/// Returns the lowest value and a very high one, if the key is a number or a duration.
fn extremes(key: &Key) -> Option<[&'static str; 2]> {
    match key.kind {
        <u32 as Setting>::KIND => Some(["0", "4294967295"]),
        <Duration as Setting>::KIND => Some(["0s", "100years"]),
        _ => None,
    }
}

/// Returns the bounds in a message such as "protocol.fanout is 0; it can be 1 to 16".
fn bounds(key: &Key) -> Option<[String; 2]> {
    let refusal = |value: &str| settings_with(&[(key.path, value)]).err();
    extremes(key)?.into_iter().filter_map(refusal).find_map(|mistakes| {
        let mistake = mistakes.lines().find(|line| line.contains(&format!(" {} is ", key.path)))?;
        let (lowest, highest) = mistake.split_once("; it can be ")?.1.split_once(" to ")?;
        Some([lowest, highest].map(in_days))
    })
}

/// Returns the lengths in a message such as "name has 300 bytes; it can have 1 to 64: shorten it".
fn lengths(key: &Key) -> Option<String> {
    let mistake = settings_with(&[(key.path, &format!("key={}", "x".repeat(300)))]).err()?;
    Some(format!(" of {} bytes", mistake.split_once("; it can have ")?.1.split_once(':')?.0))
}

/// Writes a duration of whole days in days. Messages have months of 30.44 days.
fn in_days(value: &str) -> String {
    const DAY: u64 = 86_400;
    match Duration::from_text(value).map(|time| time.as_secs()) {
        Ok(seconds) if seconds > DAY && seconds % DAY == 0 => format!("{}days", seconds / DAY),
        Ok(_) | Err(_) => value.to_owned(),
    }
}

/// Returns the keys in the first message such as "BRUIT_A: a (2s) is above b (1s)".
fn contradiction(mistakes: &str) -> Option<(&'static str, &'static str)> {
    let (less, more) = mistakes.lines().find_map(|line| line.split_once(") is above "))?;
    let named = |text: &str| text.split(' ').find_map(|word| KEYS.iter().find(|key| key.path == word));
    Some((named(less)?.path, named(more)?.path))
}

#[test]
fn written_ranges_are_those_of_the_code() {
    for Written { path, with, accepted, refused, .. } in WRITTEN {
        for (values, is_valid) in [(accepted, true), (refused, false)] {
            for value in values {
                let mistakes = settings_with(&[with, &[(path, value)]].concat()).err();
                assert_eq!(mistakes.is_none(), is_valid, "{path} = {value}: {mistakes:?}");
            }
        }
    }
}
