//! A model of shared keys with eras and checkpoints, for the model checker `stateright`. `README.md` in this package
//! has the promises, the rules, the bounds, and what the model leaves out. It takes the outcome of the votes as given:
//! `tests/folds` checks the engine's own code for them.
//!
//! - `rule`: the rules of the design. Each can be switched off, to show that it is needed.
//! - `records`: writes and checkpoints, and the value that follows from them.
//! - `set`: the small sets from which all states are made.
//! - `replica`: what one member holds, and how it writes, pledges, folds and reports.
//! - `cluster`: three members, the network between them, restarts and disks.
//! - `promises`: the properties that the checker verifies in every state.

mod cluster;
mod promises;
mod records;
mod replica;
mod rule;
mod set;

pub use cluster::{Bounds, Cluster, Design, Step};
pub use promises::Promise;
pub use rule::Rule;
