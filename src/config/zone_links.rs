//! The settings for the exchange of data between zones.

use core::time::Duration;

use super::limits::FANOUT_MAX;
use crate::types::{ConfigError, Name, Span, in_range};

/// The settings for the exchange of data between two zones. A zone is a group of members that are close to each other,
/// such as one site.
///
/// ```
/// use std::time::Duration;
///
/// let mut link = bruit::ZoneLink::default();
/// link.interval = Duration::from_secs(30);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct ZoneLink {
    /// The interval at which each node contacts members of the other zone, to compare the data of the two zones, and to
    /// find out whether the other zone can be reached. Default: 10 s. If it is shorter than the probe interval, the
    /// probe interval applies.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub interval: Duration,
    /// The number of members of the other zone that each node contacts in an interval. Default: 1.
    pub fanout: u32,
    /// The number of bytes per second that the link carries in one direction; 0 means no limit. Default: 0. All nodes
    /// of a zone together use at most three quarters of this rate for data, and each node has an equal share. The rest
    /// is left for probes, and for the headers of IP and UDP.
    pub bytes_per_second: u32,
}

impl Default for ZoneLink {
    fn default() -> Self {
        Self { interval: Duration::from_secs(10), fanout: 1, bytes_per_second: 0 }
    }
}

/// The settings for the exchange of data between all zones.
///
/// Nodes exchange most data within their zone. Pass this to [`Params::with_zone_links`](crate::Params::with_zone_links)
/// to change how they exchange data with other zones. All nodes should have the same settings.
///
/// With the feature `serde`, the fields are `every`, `down_after` and `pairs`. Each pair has two `zones` and a `link`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ZoneLinks {
    every: ZoneLink,
    pairs: Vec<(Name, Name, ZoneLink)>,
    down_after: Duration,
}

impl Default for ZoneLinks {
    fn default() -> Self {
        Self { every: ZoneLink::default(), pairs: Vec::new(), down_after: Duration::from_secs(3_600) }
    }
}

impl ZoneLinks {
    /// Sets the link between all pairs of zones for which [`ZoneLinks::with_pair`] sets no other.
    #[must_use]
    pub const fn with_every(mut self, link: ZoneLink) -> Self {
        self.every = link;
        self
    }

    /// Sets the link between two zones, in both directions. A later call for the same zones replaces an earlier one.
    ///
    /// # Errors
    /// If the two names are equal, or one of them is not a valid name of a zone.
    pub fn with_pair(mut self, zones: (&str, &str), link: ZoneLink) -> Result<Self, ConfigError> {
        let (Some(a), Some(b)) = (Name::new(zones.0), Name::new(zones.1)) else {
            return Err(ConfigError::BadText("the name of a zone in a link"));
        };
        if a == b {
            return Err(ConfigError::OutOfRange { field: "the number of zones in a link", got: 1, min: 2, max: 2 });
        }
        self.pairs.retain(|(x, y, _)| (*x, *y) != (a, b) && (*x, *y) != (b, a));
        self.pairs.push((a, b, link));
        Ok(self)
    }

    /// Sets the time after which a node gives up a zone that cannot be reached. Default: 1 h.
    ///
    /// The members of such a zone are not up from the beginning. But until this time has passed, they are all back as
    /// soon as the zone answers. After it, they are dead at this node: each has to refute that, or is forgotten.
    #[must_use]
    pub const fn with_down_after(mut self, after: Duration) -> Self {
        self.down_after = after;
        self
    }

    /// Returns the link between two zones.
    #[must_use]
    pub fn between(&self, a: &str, b: &str) -> ZoneLink {
        let joins = |x: &Name, y: &Name| (x.as_str(), y.as_str()) == (a, b) || (x.as_str(), y.as_str()) == (b, a);
        self.pairs.iter().find(|(x, y, _)| joins(x, y)).map_or(self.every, |(.., link)| *link)
    }

    /// Returns the time after which a node gives up a zone that cannot be reached.
    #[must_use]
    pub const fn down_after(&self) -> Duration {
        self.down_after
    }

    /// Returns the pairs of zones that have settings of their own.
    #[cfg(feature = "net")]
    pub(crate) fn pairs(&self) -> &[(Name, Name, ZoneLink)] {
        &self.pairs
    }

    /// Returns the number of bytes that the list of zone pairs with their own settings takes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.pairs.capacity() * size_of::<(Name, Name, ZoneLink)>()
    }

    /// Checks that all values are in range.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let (least, day) = (Span::millis(100).as_nanos(), Span::secs(86_400).as_nanos());
        for link in self.pairs.iter().map(|(.., link)| link).chain([&self.every]) {
            in_range("zones.interval", Span::from(link.interval).as_nanos(), least, day)?;
            in_range("zones.fanout", u64::from(link.fanout), 1, FANOUT_MAX as u64)?;
            if link.bytes_per_second > 0 {
                in_range("zones.bytes_per_second", u64::from(link.bytes_per_second), 1_000, u64::from(u32::MAX))?;
            }
        }
        in_range("zones.down_after", Span::from(self.down_after).as_nanos(), least * 10, 365 * day)
    }
}

#[cfg(feature = "serde")]
mod form {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    use super::{Duration, Name, ZoneLink, ZoneLinks};

    /// The serialized form of [`ZoneLinks`], whose pairs are not checked yet.
    #[derive(Serialize, Deserialize)]
    #[serde(rename = "ZoneLinks", default, deny_unknown_fields)]
    struct Links {
        every: ZoneLink,
        #[serde(with = "crate::types::human_duration")]
        down_after: Duration,
        pairs: Vec<Pair>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Pair {
        zones: (Name, Name),
        link: ZoneLink,
    }

    impl Links {
        fn of(links: &ZoneLinks) -> Self {
            let pairs = links.pairs.iter().map(|&(a, b, link)| Pair { zones: (a, b), link }).collect();
            Self { every: links.every, down_after: links.down_after, pairs }
        }
    }

    impl Default for Links {
        fn default() -> Self {
            Self::of(&ZoneLinks::default())
        }
    }

    impl Serialize for ZoneLinks {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            Links::of(self).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for ZoneLinks {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let Links { every, down_after, pairs } = Links::deserialize(deserializer)?;
            let mut links = Self::default().with_every(every).with_down_after(down_after);
            for Pair { zones: (a, b), link } in pairs {
                links = links.with_pair((a.as_str(), b.as_str()), link).map_err(de::Error::custom)?;
            }
            Ok(links)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every(seconds: u64) -> ZoneLink {
        ZoneLink { interval: Duration::from_secs(seconds), ..ZoneLink::default() }
    }

    #[test]
    fn pairs_apply_in_both_directions() {
        let links = ZoneLinks::default().with_every(every(20)).with_pair(("eu", "us"), every(30)).expect("two zones");
        let links = links.with_pair(("us", "eu"), every(40)).expect("two zones");
        for (zones, seconds) in [(("eu", "us"), 40), (("us", "eu"), 40), (("eu", "ap"), 20)] {
            assert_eq!(links.between(zones.0, zones.1), every(seconds), "{zones:?}");
        }
        assert!(links.clone().with_pair(("eu", "eu"), every(1)).is_err());
        assert!(links.with_pair(("eu", ""), every(1)).is_err());
    }

    #[test]
    fn errors_show_durations_with_units() {
        let error = |links: ZoneLinks| links.check().expect_err("it is out of range").to_string();
        let short = ZoneLinks::default().with_down_after(Duration::from_millis(999));
        assert_eq!(error(short), "zones.down_after is 999ms; it can be 1s to 365d");
        assert_eq!(error(ZoneLinks::default().with_every(every(0))), "zones.interval is 0s; it can be 100ms to 1d");
    }

    #[test]
    fn errors_tell_bad_names_from_equal_ones() {
        let error = |zones| ZoneLinks::default().with_pair(zones, every(1)).expect_err("no pair").to_string();
        assert_eq!(error(("eu", "eu")), "the number of zones in a link is 1; it can be 2 to 2");
        assert!(error(("eu", "")).contains("is empty, too long, or contains a control character"));
    }

    #[test]
    fn values_out_of_range_are_refused() {
        let slow = ZoneLink { bytes_per_second: 999, ..ZoneLink::default() };
        let wide = ZoneLink { fanout: 0, ..ZoneLink::default() };
        assert_eq!(ZoneLinks::default().check(), Ok(()));
        for link in [slow, wide, every(0)] {
            assert!(ZoneLinks::default().with_every(link).check().is_err(), "{link:?}");
            let pair = ZoneLinks::default().with_pair(("a", "b"), link).expect("two zones");
            assert!(pair.check().is_err(), "{link:?}");
        }
        assert!(ZoneLinks::default().with_down_after(Duration::from_millis(999)).check().is_err());
    }
}
