//! `bruit demo`: runs a real cluster on loopback in one process, and shows with times how it reacts to typical events.

use bruit_agent::terminal::failure::Failure;

use crate::demo::{self, NODES_MAX, NODES_MIN};

/// Run a cluster on loopback and show what happens: join, rumor, shared key, crash, restart, leave, name conflict
///
/// The nodes are real: each has its own UDP socket, and its own loop on its own thread. The demo ends by itself in less
/// than 30 s. The exit code is 0 only if every step succeeded.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The number of nodes, 3 to 64
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(NODES_MIN as i64..=NODES_MAX as i64))]
    nodes: u16,
    /// Print one JSON document at the end, and nothing before
    #[arg(long)]
    json: bool,
}

/// Runs the demo.
pub fn run(args: &Args) -> Result<(), Failure> {
    demo::play(usize::from(args.nodes), args.json)
}
