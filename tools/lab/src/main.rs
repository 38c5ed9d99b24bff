//! The command line of the measurements. It reads the arguments, runs one measurement and prints its report.

use std::process::ExitCode;

use bruit_lab::{command, encryption, interrupt};
use clap::Parser;

/// Measure real bruit clusters on this machine
///
/// The program uses only loopback and network namespaces of its own, and ends everything that it has started. Exit
/// codes: 0 all counts are as required, 1 some are not or something failed, 2 wrong usage. Times are printed but never
/// judged.
#[derive(Debug, Parser)]
#[command(name = "bruit-lab", version)]
struct Cli {
    /// Print one JSON document instead of tables
    #[arg(long, global = true)]
    json: bool,
    /// Encrypt the datagrams of all nodes and agents, with a new key. This is the default
    #[arg(long, global = true)]
    encrypt: bool,
    /// Run nodes and agents without a key
    #[arg(long, global = true, conflicts_with = "encrypt")]
    unsealed: bool,
    #[command(subcommand)]
    command: command::Command,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    // `receive` writes its datagrams itself, and cannot encrypt them.
    if cli.unsealed || !cli.encrypt && matches!(cli.command, command::Command::Receive(_)) {
        encryption::turn_off();
    }
    let report = interrupt::listen().and_then(|()| cli.command.run());
    match report {
        Ok(report) => {
            let text = if cli.json { format!("{}\n", report.json()) } else { report.text() };
            // Ignore an error here: the reader may have gone, and the exit code still tells the result.
            let _ = std::io::Write::write_all(&mut std::io::stdout().lock(), text.as_bytes());
            if report.is_kept() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(failure) => {
            eprintln!("error: {failure}");
            ExitCode::FAILURE
        }
    }
}
