//! `bruit remove`: removes a dead member, a lost zone or all missing members from the cluster.

use bruit_agent::protocol::view::{Removed, RemovedMissing, RemovedZone};
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

/// Remove a dead member, a lost zone, or all missing members from the whole cluster
///
/// A member of an unreachable zone can be removed like a dead one. A removed member that still runs comes back when it
/// reaches the cluster again. A removed voter loses its seat only if a majority of the voters is up; otherwise see
/// `bruit force-voters-gone`.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The member's name, or its id (16 hexadecimal digits)
    #[arg(required_unless_present_any = ["zone", "missing"])]
    node: Option<String>,
    /// Remove all members of this zone; none of them may be up
    #[arg(long, value_name = "ZONE", conflicts_with = "node")]
    zone: Option<String>,
    /// Remove all members that are not up, so that stranded agents accept the smaller cluster. Only if they are gone for
    /// good: if they still run, writes may be dropped when they return. Fails if none is missing
    #[arg(long, conflicts_with_all = ["node", "zone"])]
    missing: bool,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    if args.missing {
        let removed: RemovedMissing = client.ask(&Request::RemoveMissing {})?;
        if let Some(stranded) = removed.stranded {
            eprintln!("warning: the agent is still stranded with {}. {}", stranded.seen(), stranded.remedy());
        }
        if args.json {
            return output::print_json(&removed);
        }
        let members = output::count(removed.members as usize, "member");
        return output::print(&format!("removed all missing members; the cluster has {members}\n"));
    }
    if let Some(zone) = args.zone {
        let removed: RemovedZone = client.ask(&Request::RemoveZone { zone })?;
        if args.json {
            return output::print_json(&removed);
        }
        let members = output::count(removed.removed.len() as u64, "member");
        return output::print(&format!("removed {members} of the zone {}\n", removed.zone));
    }
    let removed: Removed = client.ask(&Request::Remove { node: args.node.unwrap_or_default() })?;
    if args.json {
        return output::print_json(&removed);
    }
    output::print(&format!("removed {} ({})\n", removed.removed, removed.id))
}
