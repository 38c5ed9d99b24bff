//! Simulates a spread in event time, in which each node calls at its own moment (its tick). All ticks are processed in
//! order of time, without any approximation.
//!
//! The rules are those of [`model`](super::model), but each node ticks at its own random moment of the interval, and
//! each datagram arrives one latency after it was sent. A pull succeeds if the target is informed when the request
//! arrives. [`EventTime`](super::event::EventTime) is checked against this simulation. For small clusters `EventTime` uses
//! this simulation itself, because its formulas treat the start and the end of a spread separately. In a small cluster
//! the two overlap.

use bruit::internals::Rng;

use super::model::{Model, ROUNDS_MAX, Scenario, chance, pick_targets, uniform};

/// Simulates one spread. Returns the time at which each living node was informed, in intervals, ascending. The source
/// comes first, at time 0. Nodes that are still uninformed after [`ROUNDS_MAX`] intervals have the time infinity.
///
/// `latency` is the time that a datagram travels, in intervals. Nodes also send requests before time 0. The source
/// answers those that arrive at time 0 or later.
#[must_use]
pub fn run_event(model: &Model, latency: f64, rng: &mut Rng) -> Vec<f64> {
    let Scenario { mode, .. } = *model.scenario();
    // Living nodes have the lowest indices. Node 0 is the source.
    let living = model.living() as usize;
    let mut informed_at = vec![f64::INFINITY; living];
    informed_at[0] = 0.0;
    // The fraction of the interval at which each node calls others. It is the same in every interval.
    let mut ticks: Vec<(f64, usize)> = (0..living).map(|node| (uniform(rng), node)).collect();
    ticks.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut targets = Vec::new();
    // Start before time 0, because a request that is sent then may arrive when the source is already informed.
    for interval in -latency.ceil() as i32..ROUNDS_MAX as i32 {
        if informed_at.iter().all(|time| *time <= f64::from(interval)) {
            break;
        }
        for (fraction, caller) in &ticks {
            let now = f64::from(interval) + fraction;
            let is_informed = informed_at[*caller] <= now;
            if !(if is_informed { mode.pushes() } else { mode.pulls() }) {
                continue;
            }
            pick_targets(model, *caller, &mut targets, rng);
            for target in targets.iter().copied().filter(|target| *target < living) {
                if is_informed && chance(rng, model.push_success()) {
                    informed_at[target] = informed_at[target].min(now + latency);
                }
                if !is_informed && chance(rng, model.pull_success()) && informed_at[target] <= now + latency {
                    informed_at[*caller] = informed_at[*caller].min(now + 2.0 * latency);
                }
            }
        }
    }
    informed_at.sort_by(f64::total_cmp);
    informed_at
}

#[cfg(test)]
mod tests {
    use bruit::internals::wire::Mode;

    use super::*;

    #[test]
    fn run_reaches_all_living_nodes() {
        for mode in Mode::ALL {
            let scenario = Scenario { nodes: 50, mode, fanout: 2, loss: 0.2, dead: 0.1 };
            let informed_at = run_event(&Model::try_from(scenario).expect("makes sense"), 0.1, &mut Rng::from_seed(1));
            assert_eq!((informed_at.len(), informed_at[0]), (45, 0.0));
            assert!(informed_at.is_sorted() && informed_at[44].is_finite() && informed_at[1] >= 0.1, "{informed_at:?}");
        }
    }

    #[test]
    fn pulls_in_flight_receive_the_update() {
        // The other node pulls once per interval. A pull that is sent at time -0.4 or later reaches the source when the
        // source is informed, so the first such pull is sent between -0.4 and 0.6. The answer arrives 0.8 intervals
        // after the pull was sent.
        let scenario = Scenario { nodes: 2, mode: Mode::Pull, fanout: 1, loss: 0.0, dead: 0.0 };
        let model = Model::try_from(scenario).expect("makes sense");
        let mut rng = Rng::from_seed(1);
        let times: Vec<f64> = (0..200).map(|_| run_event(&model, 0.4, &mut rng)[1]).collect();
        assert!(times.iter().all(|t| (0.4..=1.4).contains(t)), "{times:?}");
    }
}
