//! The errors that the planner returns if a value in its input is out of range or contradicts another one.

use core::fmt;

use bruit::ConfigError;

/// The reason why nothing can be planned from the inputs.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum PlanError {
    /// A value is out of its range.
    OutOfRange {
        /// The name of the input.
        field: &'static str,
        /// The value of that input.
        got: f64,
        /// The smallest allowed value.
        min: f64,
        /// The largest allowed value.
        max: f64,
    },
    /// The fanout is as large as the number of nodes. It must be smaller, because each node picks distinct targets
    /// among the other nodes.
    FanoutTooLarge {
        /// The number of targets that one node picks in one round.
        fanout: u32,
        /// The number of nodes.
        nodes: u32,
    },
    /// So many nodes are dead that fewer than two are alive, or all datagrams are lost.
    NoneLeft {
        /// The name of the input: `dead` or `loss`.
        field: &'static str,
        /// The value of that input.
        got: f64,
    },
    /// Two settings of the configuration contradict each other.
    Config(ConfigError),
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange { field, got, min, max } if max.is_infinite() => {
                write!(f, "{field} is {got}; it must be at least {min}")
            }
            Self::OutOfRange { field, got, min, max } => write!(f, "{field} is {got}; it can be {min} to {max}"),
            Self::FanoutTooLarge { fanout, nodes } => {
                write!(
                    f,
                    "fanout is {fanout}, but there are only {} other nodes; lower the fanout, or raise the number of \
                     nodes",
                    nodes - 1
                )
            }
            Self::NoneLeft { field: "dead", got } => {
                write!(f, "with a dead share of {got}, fewer than two nodes are alive; lower it")
            }
            Self::NoneLeft { field, got } => {
                write!(f, "with a {field} of {got}, no datagram ever arrives; it must be below 1")
            }
            Self::Config(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for PlanError {}

impl From<ConfigError> for PlanError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

/// Returns the value if it is in the range, and [`PlanError::OutOfRange`] if it is not, or if it is not a number (NaN).
pub fn within(field: &'static str, got: f64, min: f64, max: f64) -> Result<f64, PlanError> {
    if (min..=max).contains(&got) { Ok(got) } else { Err(PlanError::OutOfRange { field, got, min, max }) }
}
