//! The results that theory predicts for the spread of an update: from an exact recurrence or a model in continuous
//! time, and from a proven formula if there is one.

use bruit::internals::wire::Mode;
use libm::{log, log2};

use super::Setup;
use crate::experiment::{SetupError, Timing};
use crate::plan::{EventTime, Model, Rounds, Scenario};

/// A proven formula for the number of rounds until all nodes are informed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Closed {
    /// The author and the formula.
    pub name: &'static str,
    /// The mean number of rounds until all nodes are informed.
    pub rounds: f64,
}

/// The results that theory predicts for a setup.
#[derive(Clone, Debug, PartialEq)]
pub struct Theory {
    /// The name of the theory.
    pub name: &'static str,
    /// The time until 99 %, 99.9 % and all of the nodes are informed. Each is given as mean and 99th percentile.
    pub rounds_to: [(f64, f64); 3],
    /// The mean share of informed nodes over time, as (round, share).
    pub coverage: Vec<(f64, f64)>,
    /// A proven formula for the mean number of rounds until all nodes are informed, if there is one.
    pub closed: Option<Closed>,
}

impl Theory {
    /// Returns the predicted results. `None` if there is no theory for the setup.
    pub(super) fn of(setup: &Setup, model: &Model) -> Result<Option<Self>, SetupError> {
        match (setup.timing, setup.latency_intervals()) {
            (Timing::Rounds, _) => Ok(Some(Self::in_rounds(model))),
            (Timing::Event, Some(latency)) if !setup.eager => Self::in_event_time(model, latency).map(Some),
            (Timing::Event, _) => Ok(None),
        }
    }

    /// Predicts the results if all rounds begin at the same moments.
    fn in_rounds(model: &Model) -> Self {
        let rounds = Rounds::of(model);
        let time = |arrival: &crate::plan::Arrival| {
            // `None` means that the update needs more rounds than are computed. No run has so many rounds.
            let (mean, p99) = (arrival.mean(), arrival.quantile(0.99));
            (mean.unwrap_or(f64::INFINITY), p99.map_or(f64::INFINITY, f64::from))
        };
        Self {
            name: "recurrence",
            rounds_to: [0, 1, 2].map(|goal| time(&rounds.arrivals[goal])),
            coverage: (0_u32..).map(f64::from).zip(rounds.coverage.iter().map(|c| c.mean)).collect(),
            closed: proven_formula(model.scenario()),
        }
    }

    /// Predicts the results if each node begins its rounds at its own moment. `latency` is in gossip intervals.
    fn in_event_time(model: &Model, latency: f64) -> Result<Self, SetupError> {
        let prediction = EventTime::of(model, latency)?;
        let end = (prediction.quantile(2, 0.999) * 4.0).ceil() as u32;
        Ok(Self {
            name: "event time",
            rounds_to: [0, 1, 2].map(|goal| (prediction.mean(goal), prediction.quantile(goal, 0.99))),
            coverage: (0..=end).map(|i| f64::from(i) / 4.0).map(|t| (t, prediction.coverage(t).mean)).collect(),
            closed: None,
        })
    }
}

/// Returns a proven formula for the mean number of rounds until all nodes are informed, if there is one. The formulas
/// hold for fanout 1 without loss and dead nodes.
fn proven_formula(scenario: &Scenario) -> Option<Closed> {
    let Scenario { nodes, mode, fanout, loss, dead } = *scenario;
    if (fanout, loss, dead) != (1, 0.0, 0.0) {
        return None;
    }
    let n = f64::from(nodes);
    match mode {
        Mode::Push => Some(Closed { name: "Pittel 1987: log2 N + ln N + 1.17", rounds: log2(n) + log(n) + 1.17 }),
        Mode::Pull => None,
        Mode::PushPull => {
            Some(Closed { name: "Karp et al. 2000: log3 N + log2 ln N", rounds: log(n) / log(3_f64) + log2(log(n)) })
        }
    }
}
