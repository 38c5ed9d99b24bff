//! `bruit completions SHELL`: prints the script with which a shell completes the arguments of `bruit`.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;
use clap_complete::Shell;

/// Print a completion script for a shell
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The shell
    shell: Shell,
}

/// Prints the completion script.
pub fn run(args: &Args, mut command: clap::Command) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "bruit", &mut script);
    output::print(&String::from_utf8_lossy(&script))
}
