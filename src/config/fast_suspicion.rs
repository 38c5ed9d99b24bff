//! The settings of fast suspicion.

use core::time::Duration;

use super::params::{FastParams, Params};
use crate::types::{ConfigError, Span, in_range};

/// The shortest interval. An event loop cannot sleep for less.
const INTERVAL_MIN: Span = Span::millis(1);
/// The silence lasts at least this many intervals. A member that sends no fast pings is heard only in every second one.
const SILENCE_INTERVALS_MIN: u32 = 3;
/// A node sends up to two fast pings in an interval, and they may use half of its budget of datagrams.
const BUDGET_PER_INTERVAL: u32 = 4;

/// The settings of fast suspicion: members suspect a silent host within tens of milliseconds, so that programs can route
/// around it. The time until a member is declared dead stays as [`Config`](crate::Config) says.
///
/// Pass them to [`Params::with_fast_suspicion`]. The defaults are those of `bruit agent --profile realtime`.
///
/// ```
/// use bruit::{Config, FastSuspicion, Params};
///
/// # fn main() -> Result<(), bruit::ConfigError> {
/// let params = Params::try_from(Config::default())?.with_fast_suspicion(FastSuspicion::default())?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct FastSuspicion {
    /// The time between two pings to a neighbour in the order of ids. Default: 10 ms. A neighbour is watched only if
    /// the round trip to it is shorter. Errors call this `fast_interval`.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub interval: Duration,
    /// The silence after which the node asks helpers, and suspects the neighbour if they get no answer either: at least
    /// three intervals. Default: 50 ms. The node waits twice as long after each false alarm, and slowly returns to this
    /// value. Errors call this `fast_silence`.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub silence: Duration,
}

impl Default for FastSuspicion {
    fn default() -> Self {
        Self { interval: Duration::from_millis(10), silence: Duration::from_millis(50) }
    }
}

impl Params {
    /// Makes the node watch its two neighbours closely, and forward suspicions and their refutations at once. Programs
    /// see them as [`Event::Suspected`](crate::Event::Suspected) and [`Event::Refuted`](crate::Event::Refuted).
    ///
    /// Give all members of a zone these settings. Members without them answer the pings, but neither watch nor forward.
    ///
    /// # Errors
    /// If the interval is below 1 ms or above `probe_interval`, or its pings would use more than half of
    /// `datagrams_per_second`. If the silence is below three intervals, or above `pause_to_forgive`.
    pub fn with_fast_suspicion(self, settings: FastSuspicion) -> Result<Self, ConfigError> {
        let (interval, silence) = (Span::from(settings.interval), Span::from(settings.silence));
        let least = INTERVAL_MIN.max(Span::secs(BUDGET_PER_INTERVAL.into()) / self.datagrams_per_second);
        let most = self.probe_interval.min(self.pause_to_forgive / SILENCE_INTERVALS_MIN);
        in_range("fast_interval", interval.as_nanos(), least.as_nanos(), most.as_nanos())?;
        let least = interval * SILENCE_INTERVALS_MIN;
        if silence < least {
            let (less_is, more_is) = (least.as_nanos(), silence.as_nanos());
            return Err(ConfigError::Contradiction {
                less: "3 * fast_interval",
                less_is,
                more: "fast_silence",
                more_is,
            });
        }
        in_range("fast_silence", silence.as_nanos(), least.as_nanos(), self.pause_to_forgive.as_nanos())?;
        Ok(Self { fast: Some(FastParams { interval, silence }), ..self })
    }

    /// Returns the settings of fast suspicion, if the node has it.
    #[must_use]
    pub fn fast_suspicion(&self) -> Option<FastSuspicion> {
        self.fast.map(|fast| FastSuspicion { interval: fast.interval.into(), silence: fast.silence.into() })
    }
}
