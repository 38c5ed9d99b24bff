//! The command line of the measurements. It reads the arguments, runs one measurement and prints its report.

use std::process::ExitCode;

use bruit_agent::terminal::failure::Failure;
use bruit_lab::{command, encryption, interrupt};
use clap::Parser;

/// Measure real bruit clusters on this machine, or play random histories on simulated ones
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
    task: Task,
}

#[derive(Debug, clap::Subcommand)]
enum Task {
    #[command(flatten)]
    Measure(Box<command::Command>),
    Swarm(command::swarm::Args),
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let outcome = match cli.task {
        Task::Measure(command) => {
            // `receive` writes its datagrams itself, and cannot encrypt them.
            if cli.unsealed || !cli.encrypt && matches!(*command, command::Command::Receive(_)) {
                encryption::turn_off();
            }
            measure(*command, cli.json)
        }
        Task::Swarm(_) if cli.encrypt || cli.unsealed => {
            Err(Failure::because("each history draws whether it encrypts").advise("leave out --encrypt and --unsealed"))
        }
        Task::Swarm(args) => command::swarm::run(&args, cli.json).map(|()| ExitCode::SUCCESS),
    };
    outcome.unwrap_or_else(|failure| {
        eprintln!("error: {failure}");
        ExitCode::FAILURE
    })
}

/// Runs a measurement, and prints its report.
fn measure(command: command::Command, json: bool) -> Result<ExitCode, Failure> {
    interrupt::listen()?;
    let report = command.run()?;
    let text = if json { format!("{}\n", report.json()) } else { report.text() };
    // Ignore an error here: the reader may have gone, and the exit code still tells the result.
    let _ = std::io::Write::write_all(&mut std::io::stdout().lock(), text.as_bytes());
    Ok(if report.is_kept() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
