//! Lists the probe and gossip intervals that the planner tries. They have two significant digits, such as 3.6 s,
//! because a person would configure such values.

use core::time::Duration;

/// The longest interval that the planner tries: a minute, in nanoseconds.
const LONGEST: u64 = 60_000_000_000;

/// Returns all intervals with two significant digits between two bounds, both included. All of them are between 1 µs
/// and a minute.
pub fn between(from: Duration, to: Duration) -> Vec<Duration> {
    let decades = (2..).map(|decade| 10_u64.pow(decade)).take_while(|unit| unit * 10 <= LONGEST);
    let all = decades.flat_map(|unit| (10..100).map(move |digits| digits * unit)).filter(|nanos| *nanos <= LONGEST);
    let values: Vec<Duration> = all.map(Duration::from_nanos).filter(|value| (from..=to).contains(value)).collect();
    debug_assert!(values.is_sorted_by(|a, b| a < b), "searches halve this list");
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_differ_by_at_most_a_tenth() {
        let millis = Duration::from_millis;
        assert_eq!(between(millis(98), millis(120)), [98, 99, 100, 110, 120].map(millis));
        assert_eq!(between(millis(99), millis(99)), [millis(99)]);
        let all = between(Duration::ZERO, Duration::MAX);
        assert_eq!((all[0], all[all.len() - 1]), (Duration::from_micros(1), Duration::from_secs(60)));
        let apart = |w: &[Duration]| w[1].as_secs_f64() / w[0].as_secs_f64();
        assert!(all.windows(2).all(|w| (1.01..1.101).contains(&apart(w))));
    }
}
