//! One axis of a plot: its range, its scale (linear or logarithmic) and its ticks.

use libm::{log, log10, pow};

/// The share of a logarithmic axis that is reserved for the value 0, if 0 is among the data.
const ZERO_ROOM: f64 = 0.1;
/// The most ticks that fit on an axis.
const TICKS_MAX: usize = 8;

/// One axis. A linear axis begins and ends at a tick. A logarithmic axis goes from the lowest to the highest positive
/// value. Since 0 has no place on it, a 0 among the data gets a separate position at the low end, so that it does not
/// look like a missing result.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    low: f64,
    high: f64,
    log: bool,
    zero: bool,
    /// Whether the axis shows percentiles. A percentile p, as a share such as 0.99, then lies at the value 1/(1 - p),
    /// such as 100.
    percentiles: bool,
    ticks: Vec<f64>,
}

impl Axis {
    /// Creates an axis that covers all of these values. Values that cannot be shown are ignored: those that are not
    /// finite, and negative ones on a logarithmic axis. If no values are left, the axis goes from 0 to 1, or from 1 to
    /// 10 if it is logarithmic.
    pub fn covering(values: impl Iterator<Item = f64>, log: bool) -> Self {
        let mut zero = false;
        let (low, high) = values
            .inspect(|v| zero |= log && *v == 0.0)
            .filter(|v| v.is_finite() && (!log || *v > 0.0))
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), v| (low.min(v), high.max(v)));
        match (low <= high, log) {
            (false, false) => Self::linear(0.0, 1.0),
            (false, true) => Self::logarithmic(1.0, 10.0, zero),
            (true, false) => Self::linear(low, high),
            (true, true) => Self::logarithmic(low, high, zero),
        }
    }

    /// Creates a logarithmic axis for percentiles. Each percentile p is given as the value 1/(1 - p). So the tick at
    /// the value 100 is labelled `99%`.
    pub fn percentiles(values: impl Iterator<Item = f64>) -> Self {
        Self { percentiles: true, ..Self::covering(values, true) }
    }

    fn linear(low: f64, high: f64) -> Self {
        // Begin the axis at zero, unless the data would then use less than 40 % of its length.
        let low = if low > 0.0 && low < high * 0.6 { 0.0 } else { low };
        let (low, high) = if low < high { (low, high) } else { (low - 0.5, high + 0.5) };
        let step = nice_step((high - low) / (TICKS_MAX - 2) as f64);
        let (first, last) = ((low / step).floor(), (high / step - 1e-9).ceil());
        let ticks: Vec<f64> = (0..=(last - first) as usize).map(|i| (first + i as f64) * step).collect();
        Self { low: first * step, high: last * step, log: false, zero: false, percentiles: false, ticks }
    }

    fn logarithmic(low: f64, high: f64, zero: bool) -> Self {
        let low = if zero { pow(10_f64, log10(low).floor()) } else { low };
        let (low, high) = if high / low > 1.2 { (low, high) } else { (low / 2.0, high * 2.0) };
        let inside = |v: &f64| *v >= low * (1.0 - 1e-9) && *v <= high * (1.0 + 1e-9);
        let decades = log10(low).floor() as i32..=log10(high).ceil() as i32;
        let marks = |digits: &[f64]| -> Vec<f64> {
            let powers = decades.clone().map(|d| 10_f64.powi(d));
            powers.flat_map(|power| digits.iter().map(move |d| d * power)).filter(inside).collect()
        };
        let finest = marks(&[1.0, 2.0, 5.0]);
        let powers = marks(&[1.0]);
        let ticks = if finest.len() <= TICKS_MAX {
            finest
        } else {
            let every = powers.len().div_ceil(TICKS_MAX);
            powers.into_iter().step_by(every.max(1)).collect()
        };
        let ticks = zero.then_some(0.0).into_iter().chain(ticks).collect();
        Self { low, high, log: true, zero, percentiles: false, ticks }
    }

    /// Returns the position of a value on the axis, from 0 at the low end to 1 at the high end. Returns `None` if the
    /// value is not on the axis.
    pub fn position(&self, value: f64) -> Option<f64> {
        let share = if self.log && value == 0.0 {
            return self.zero.then_some(0.0);
        } else if self.log {
            let room = if self.zero { ZERO_ROOM } else { 0.0 };
            room + (1.0 - room) * log(value / self.low) / log(self.high / self.low)
        } else {
            (value - self.low) / (self.high - self.low)
        };
        (share.is_finite() && (-1e-9..=1.0 + 1e-9).contains(&share)).then_some(share)
    }

    /// Returns the position of the gap between the value 0 and the rest of a logarithmic axis, or `None` if the axis
    /// has no gap.
    pub fn gap(&self) -> Option<f64> {
        self.zero.then_some(ZERO_ROOM / 2.0)
    }

    /// Returns the ticks: the position and the label of each.
    pub fn ticks(&self) -> impl Iterator<Item = (f64, String)> + '_ {
        let label = |v: f64| if self.percentiles { percentile(v) } else { label(v) };
        self.ticks.iter().filter_map(move |v| Some((self.position(*v)?, label(*v))))
    }
}

/// Returns the smallest number that is at least `least` and is 1, 2 or 5 times a power of ten.
fn nice_step(least: f64) -> f64 {
    let power = pow(10_f64, log10(least).floor());
    [1.0, 2.0, 5.0].map(|d| d * power).into_iter().find(|step| *step >= least * (1.0 - 1e-9)).unwrap_or(10.0 * power)
}

/// Returns the label of a tick, with no more digits than needed. Thousands and millions are abbreviated by a letter.
fn label(value: f64) -> String {
    let short = |v: f64| {
        let text = format!("{v:.6}");
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    match value.abs() {
        v if v >= 1e9 || (v > 0.0 && v < 1e-3) => format!("{value:.0e}"),
        v if v >= 1e6 => format!("{}M", short(value / 1e6)),
        v if v >= 1e4 => format!("{}k", short(value / 1e3)),
        _ => short(value),
    }
}

/// Returns the label of a tick on an axis of percentiles. The value 100 gives `99%`, and 1000 gives `99.9%`.
fn percentile(value: f64) -> String {
    // Show as many digits as there are nines: 99%, 99.9%, 99.99%.
    let digits = (log10(value).ceil() as usize).saturating_sub(2);
    format!("{:.digits$}%", 100.0 - 100.0 / value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(values: &[f64], log: bool) -> Vec<String> {
        Axis::covering(values.iter().copied(), log).ticks().map(|(_, text)| text).collect()
    }

    #[test]
    fn ticks_are_few_round_numbers() {
        assert_eq!(labels(&[2.0, 9.7], false), ["0", "2", "4", "6", "8", "10"]);
        assert_eq!(labels(&[0.0, 1.0], false), ["0", "0.2", "0.4", "0.6", "0.8", "1"]);
        assert_eq!(labels(&[-3.0, 4.0], false), ["-4", "-2", "0", "2", "4"]);
        assert_eq!(labels(&[10.0, 1e6], true), ["10", "100", "1000", "10k", "100k", "1M"]);
        assert_eq!(labels(&[1.0, 60.0], true), ["1", "2", "5", "10", "20", "50"]);
        for (values, log) in [(&[0.0, 12_345.0][..], false), (&[1e-9, 1e9], true), (&[5.0], false), (&[5.0], true)] {
            let labels = labels(values, log);
            assert!((2..=TICKS_MAX + 1).contains(&labels.len()), "{values:?}: {labels:?}");
        }
    }

    #[test]
    fn logarithmic_axis_has_room_for_zero() {
        let axis = Axis::covering([0.0, 30.0, 1e4].into_iter(), true);
        let positions: Vec<_> = [0.0, 10.0, 1e4].into_iter().map(|v| axis.position(v).expect("a position")).collect();
        assert_eq!((positions[0], positions[1]), (0.0, ZERO_ROOM));
        assert!((positions[2] - 1.0).abs() < 1e-9 && axis.gap().is_some_and(|gap| gap < ZERO_ROOM));
        assert_eq!(labels(&[0.0, 30.0, 1e4], true), ["0", "10", "100", "1000", "10k"]);
        assert_eq!(labels(&[0.0], true)[..2], ["0", "1"]);
    }

    #[test]
    fn unplottable_values_have_no_position() {
        let axis = Axis::covering([1.0, 7.0, f64::NAN].into_iter(), false);
        assert_eq!(axis.position(0.0), Some(0.0));
        assert!(axis.position(7.0).is_some() && axis.position(f64::NAN).is_none());
        let axis = Axis::covering([-1.0, 1.0, 100.0].into_iter(), true);
        assert_eq!((axis.position(1.0), axis.position(10.0), axis.position(0.0)), (Some(0.0), Some(0.5), None));
        assert_eq!((axis.position(-1.0), axis.gap()), (None, None));
        assert!(Axis::covering([].into_iter(), true).position(2.0).is_some());
    }
}
