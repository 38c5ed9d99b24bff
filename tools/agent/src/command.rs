//! The command `bruit agent`, which runs one node in the foreground.

pub use crate::running::lifecycle::args::Args;
pub use crate::running::lifecycle::default_key::warning as key_warning;
pub use crate::running::lifecycle::node_settings::{check, memory_bytes, params};
pub use crate::running::lifecycle::supervise::run;
#[doc(hidden)]
pub use crate::running::lifecycle::task::{OwnAgent, run_for};
use clap::{Args as _, Command, FromArgMatches};

/// The greatest width of `--help`, in columns.
pub const HELP_WIDTH_MAX: usize = 100;

/// Returns the parser for the arguments of `bruit agent` alone, so that a running agent does not load the code of the
/// other commands.
pub fn command() -> Command {
    Args::augment_args(Command::new("agent").bin_name("bruit agent").max_term_width(HELP_WIDTH_MAX))
}

/// Parses the arguments of this process, the first of which is `agent`.
///
/// # Errors
/// If they are not valid, or ask for help.
pub fn arguments() -> Result<Args, clap::Error> {
    Args::from_arg_matches_mut(&mut command().try_get_matches_from(std::env::args_os().skip(1))?)
}
