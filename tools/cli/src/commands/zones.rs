//! `bruit zones`: lists the zones of the cluster, as one agent sees them.

use bruit_agent::protocol::Request;
use bruit_agent::protocol::view::{Zone, Zones};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{BAD, BOLD, Cell, DIM, DOUBTFUL, GOOD, Paint, Table, bytes};

use crate::watch::{self, Show};

/// List the zones that an agent knows, with their members and its traffic with them
///
/// A zone is unreachable if its members answer neither this agent nor the members that it asks. They are not declared
/// dead, because the network between the zones may have failed. Bridges are the members through which this agent sends
/// what it publishes and writes. If the zone answers only others, "through" names one of those instead.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    show: Show,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    watch::show(&args.show, &Request::Zones {}, table)
}

fn table(doc: &Zones, paint: Paint) -> String {
    let mut table =
        Table::new(&["zone", ">alive", ">suspect", ">dead", ">unreachable", "bridges", ">sent", ">received"]);
    for zone in &doc.zones {
        table.row(row(zone, zone.zone == doc.own));
    }
    table.render(paint)
}

fn row(zone: &Zone, own: bool) -> Vec<Cell> {
    let name = if zone.zone.is_empty() { "(none)".to_owned() } else { zone.zone.clone() };
    let name = if own { Cell::new(BOLD, format!("{name} *")) } else { name.into() };
    let count = |number: u32, style| Cell::new(if number > 0 { style } else { DIM }, number.to_string());
    vec![
        name,
        count(zone.alive, GOOD),
        count(zone.suspect, DOUBTFUL),
        count(zone.dead, BAD),
        count(zone.unreachable, BAD),
        match &zone.through {
            Some(through) => Cell::new(DOUBTFUL, format!("through {through}")),
            None => zone.bridges.join(" ").into(),
        },
        bytes(zone.sent_bytes).into(),
        bytes(zone.received_bytes).into(),
    ]
}
