//! A model of shared keys: how writers clean up, and how folds replace the logs of processes that have ended. It shares
//! no code with the engine. `README.md` in this package has the promises, the rules, and what the model leaves out.
//!
//! - `rule`: the rules of the design. Each can be switched off, to show that it is needed.
//! - `log`: the entries of one writer, and how a page brings them to another member.
//! - `replica`: what one member holds, and how it reads, writes and cleans.
//! - `fold`: how a checkpoint is made and installed.
//! - `cluster`: a random history of writes, partitions, crashes and folds.
//! - `promises`: the verdict on a history.

mod cluster;
mod fold;
mod log;
mod promises;
mod replica;
mod rule;

pub use promises::{Promise, Verdict, play};
pub use rule::Rule;
