//! The settings of the links between zones.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit::{ZoneLink, ZoneLinks};

use super::key_value;
use super::values::Setting as _;

/// The settings in the table `[zones]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneSettings {
    /// The interval at which the node contacts some members of every other zone, to compare the data of the zones and
    /// to find out whether the other one can be reached. If it is shorter than `protocol.probe_interval`, that applies.
    pub interval: Duration,
    /// The number of members that the node contacts in every other zone per interval.
    pub fanout: u32,
    /// The number of bytes per second that the link from one zone to another carries; 0 means no limit. All nodes of a
    /// zone together use at most three quarters of it for data, and leave the rest for probes and headers.
    pub bytes_per_second: u32,
    /// The time after which the members of an unreachable zone count as dead.
    pub down_after: Duration,
    /// Other values of `interval`, `fanout` and `bytes_per_second` for single pairs of zones. Each entry names two
    /// zones and then the values, as in `"eu us interval=30s fanout=2"`.
    pub links: Vec<String>,
}

impl Default for ZoneSettings {
    fn default() -> Self {
        let (every, links) = (ZoneLink::default(), ZoneLinks::default());
        Self {
            interval: every.interval,
            fanout: every.fanout,
            bytes_per_second: every.bytes_per_second,
            down_after: links.down_after(),
            links: Vec::new(),
        }
    }
}

impl ZoneSettings {
    /// Returns the settings in the form that the library needs.
    ///
    /// # Errors
    /// Says what is wrong with an entry of `links`.
    pub fn links(&self) -> Result<ZoneLinks, String> {
        let mut every = ZoneLink::default();
        (every.interval, every.fanout, every.bytes_per_second) = (self.interval, self.fanout, self.bytes_per_second);
        let mut links = ZoneLinks::default().with_every(every).with_down_after(self.down_after);
        for text in &self.links {
            let wrong = |why: String| format!("zones.links: `{text}`: {why}");
            let mut words = text.split_whitespace();
            let (Some(a), Some(b)) = (words.next(), words.next()) else {
                return Err(wrong("two zones are expected, as in \"eu us interval=30s\"".to_owned()));
            };
            let mut link = every;
            for word in words {
                set(&mut link, word).map_err(wrong)?;
            }
            if a == b {
                return Err(wrong("the two zones must differ".to_owned()));
            }
            links = links.with_pair((a, b), link).map_err(|error| wrong(error.to_string()))?;
        }
        Ok(links)
    }

    /// Returns the names of the zones in `links`, each once.
    #[must_use]
    pub fn linked(&self) -> BTreeSet<String> {
        self.links.iter().flat_map(|text| text.split_whitespace().take(2)).map(ToOwned::to_owned).collect()
    }
}

/// Sets one value of a link, given as `key=value`.
fn set(link: &mut ZoneLink, word: &str) -> Result<(), String> {
    let (key, value) = key_value(word)?;
    match key.as_str() {
        "interval" => link.interval = Duration::from_text(&value)?,
        "fanout" => link.fanout = u32::from_text(&value)?,
        "bytes_per_second" => link.bytes_per_second = u32::from_text(&value)?,
        _ => return Err(format!("`{key}` is none of interval, fanout, bytes_per_second")),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_change_single_values() {
        let links = vec!["eu us interval=30s bytes_per_second=8000".to_owned()];
        let settings = ZoneSettings { fanout: 2, links, ..ZoneSettings::default() };
        let links = settings.links().expect("all is right");
        let (pair, every) = (links.between("us", "eu"), links.between("eu", "ap"));
        assert_eq!((pair.interval.as_secs(), pair.fanout, pair.bytes_per_second), (30, 2, 8_000));
        assert_eq!((every.interval.as_secs(), every.fanout, every.bytes_per_second), (10, 2, 0));
    }

    #[test]
    fn wrong_pairs_are_explained() {
        let long = format!("eu {}", "u".repeat(65));
        let cases = [
            ("eu", "two zones are expected"),
            ("eu eu", "the two zones must differ"),
            (long.as_str(), "is empty, too long"),
            ("eu us 30s", "key=value"),
            ("eu us intervall=30s", "`intervall` is none of interval, fanout, bytes_per_second"),
            ("eu us interval=30", "a duration like"),
        ];
        for (text, said) in cases {
            let settings = ZoneSettings { links: vec![text.to_owned()], ..ZoneSettings::default() };
            let wrong = settings.links().expect_err(text);
            assert!(wrong.starts_with("zones.links: `") && wrong.contains(said), "{wrong}");
        }
    }
}
