//! The command line of bruit: run, watch and dissect a gossip cluster.
//!
//! This is a library only to shorten the first build: it is compiled while the library `bruit` is still being optimized.
//! A program has to wait for that. [`decode`] is public for the fuzzer.
#![forbid(unsafe_code)]

mod args;
mod backup;
mod commands;
pub mod decode;
mod deferred;
mod demo;
mod figures;
mod follow;
mod help;
mod holding;
mod input;
mod keys;
mod load;
mod member_state;
mod pairs;
mod plan;
#[cfg(unix)]
mod process_one;
mod program;
mod route;
mod sim;
mod time;
mod usage;
mod watch;
mod words;

use std::io::Write;
use std::process::ExitCode;

use bruit_agent::command as agent;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::journal;
use bruit_agent::terminal::output::{BAD, Paint};
use bruit_agent::terminal::screen::printable_lines;
use clap::Parser;

/// Runs the command. `bruit agent` has an argument parser of its own, because the parser for all commands would take
/// memory for as long as the agent runs.
fn run() -> Result<(), Failure> {
    if std::env::args_os().nth(1).is_some_and(|command| command == "agent") {
        return agent::run(agent::arguments().unwrap_or_else(|error| usage::exit(error)));
    }
    #[cfg(unix)]
    process_one::end_at_signals()?;
    args::run(args::Cli::try_parse().unwrap_or_else(|error| usage::exit(help::grouped(error))).command)
}

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    #[cfg(windows)]
    // Ignore a failure: a console that knows no colours shows their codes.
    let _ = anstyle_query::windows::enable_ansi_colors();
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if failure.code != Code::PipeClosed {
                let text = journal::error(&format!("error: {failure}")).unwrap_or_else(|| {
                    format!("{} {}", Paint::stderr().paint(BAD, "error:"), printable_lines(&failure.to_string()))
                });
                // Ignore an error here: a closed terminal or a full disk must not change the exit code.
                let _ = writeln!(std::io::stderr(), "{text}");
            }
            ExitCode::from(failure.code as u8)
        }
    }
}
