//! Plans a cluster: computes how fast updates spread, how soon failures are detected, and what that costs. The planner
//! uses recurrences and formulas. Simulations in the same module check them.
//!
//! - A [`Scenario`] describes a cluster and how updates spread in it. [`Rounds`] computes the spread in synchronous
//!   rounds, and [`EventTime`] if each node contacts others at its own moment. [`run`] and [`run_event`] simulate the
//!   same two models.
//! - A [`Watch`] describes a cluster whose members probe each other as the nodes of this crate do. [`Detection`]
//!   computes how long a silent host stays undetected, and how often lost datagrams lead to accusations of living
//!   members. [`cost`] computes the traffic and the memory of a node.
//! - [`solve`] finds the cheapest parameters that meet a [`Demand`].
//! - [`Mongering`] simulates the rumor mongering of Demers et al., with its rules for stopping.
//!
//! ```
//! use bruit_sim::plan::{Mode, Model, Rounds, Scenario};
//!
//! let scenario = Scenario { nodes: 1_000, mode: Mode::Push, fanout: 3, loss: 0.01, dead: 0.0 };
//! let [most, _, all] = Rounds::of(&Model::try_from(scenario)?).arrivals;
//! assert_eq!((most.quantile(0.5), all.quantile(0.5), all.quantile(0.99)), (Some(7), Some(8), Some(10)));
//! # Ok::<(), bruit_sim::plan::PlanError>(())
//! ```
//!
//! No node uses these results to decide anything, so floating-point numbers do no harm, although their rounding can
//! differ between machines. `tools/sim/GUIDE.md` describes the method.
//!
//! To read the code, begin with `model`, `one_round`, `lattice`, `rounds`. Event time, in which each node calls others
//! at its own moment, follows in `event_model`, `early_rates`, `head_start`, `curve`, `event`. The detection of
//! failures is in `first_ping`, `probe`, `verdict_spread` and `detection`. `cost` and `solve` use all of these.
//! `mongering` stands alone.

mod complex;
pub mod cost;
mod curve;
mod detection;
mod early_rates;
mod error;
mod event;
mod event_model;
mod gamma;
mod head_start;
mod lattice;
mod model;
mod mongering;
mod one_round;
mod probe;
mod rounds;
mod solve;

pub use bruit::internals::wire::Mode;
pub use detection::{Detection, Milestone, Watch};
pub use error::PlanError;
pub use event::{EventTime, LATENCY_MAX, SMALL};
pub use event_model::run_event;
pub use model::{Model, NODES_MAX, PLAN_FANOUT_MAX, ROUNDS_MAX, Scenario, run};
pub use mongering::{Calls, Counts, Mongering, Outcome, Stops};
pub use probe::{Probe, Sent};
pub use rounds::{Arrival, Coverage, GOALS, Rounds};
pub use solve::{Answer, Binding, Demand, Detect, Fixed, Ground, solve, with_probe_interval};
