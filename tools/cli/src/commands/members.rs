//! `bruit members`: lists the members of the cluster, as one agent sees them.

use bruit::wire::State;
use bruit_agent::protocol::view::{Counts, Member, Members};
use bruit_agent::protocol::{Request, parse};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, BOLD, Cell, DIM, Paint, Table, micros};
use clap::builder::PossibleValuesParser;

use crate::member_state::{self, LEAVING, UNREACHABLE};
use crate::route::{self, Columns};
use crate::watch::{self, Show};

/// List the members that an agent knows
///
/// With several filters, a member must match all of them. If no member matches, nothing is printed, and the exit code
/// is 0.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    show: Show,
    #[command(flatten)]
    filter: Filter,
}

/// Selects some of the members.
#[derive(Debug, Default, clap::Args)]
struct Filter {
    /// List only members in this zone
    #[arg(long)]
    zone: Option<String>,
    /// List only members with this tag; may be repeated, and then all must match
    #[arg(long, value_name = "KEY=VALUE", value_parser = super::tags::tag)]
    tag: Vec<(String, String)>,
    /// List only members in this state; may be repeated, and then any may match
    #[arg(long, value_parser = states())]
    state: Vec<String>,
}

impl Filter {
    fn is_empty(&self) -> bool {
        self.zone.is_none() && self.tag.is_empty() && self.state.is_empty()
    }

    fn matches(&self, member: &Member) -> bool {
        self.zone.as_ref().is_none_or(|zone| *zone == member.zone)
            && self.tag.iter().all(|(key, value)| member.tags.get(key) == Some(value))
            && (self.state.is_empty() || self.state.iter().any(|state| state == shown_state(member)))
    }
}

fn states() -> PossibleValuesParser {
    PossibleValuesParser::new(State::ALL.iter().map(|state| state.name()).chain([UNREACHABLE, LEAVING]))
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    if args.filter.is_empty() {
        return watch::show(&args.show, &Request::Members {}, table);
    }
    watch::repeat(&args.show, &Request::Members {}, |line, paint| {
        let mut doc: Members = parse(line)?;
        doc.members.retain(|member| args.filter.matches(member));
        Ok(match paint {
            None => format!("{}\n", output::json(&doc)),
            Some(_) if doc.members.is_empty() => String::new(),
            Some(paint) => rows(&doc).render(paint),
        })
    })
}

fn table(doc: &Members, paint: Paint) -> String {
    let counts =
        Counts::of(doc.members.iter().filter(|member| !member.unreachable).map(|member| member.state.as_str()));
    let unreachable = match doc.members.iter().filter(|member| member.unreachable).count() {
        0 => String::new(),
        count => format!(", {count} {UNREACHABLE}"),
    };
    let foot = format!("{counts}{unreachable}, as {} sees it; fingerprint {}", doc.own, doc.membership_fingerprint);
    format!("{}{}\n", rows(doc).render(paint), paint.paint(DIM, &foot))
}

fn rows(doc: &Members) -> Table {
    let columns = Columns::new(doc.members.iter().map(|member| &member.route));
    let mut table = Table::new(&columns.titles(&["name", "state", "address", ">incarn."], &[">heard", "zone", "tags"]));
    for member in &doc.members {
        table.row(row(member, member.name == doc.own, columns));
    }
    table
}

/// Formats the time since a member was last heard. It changes all the time, so a tenth of a second is exact enough.
fn since(ms: u64) -> String {
    if ms < 60_000 { format!("{:.1} s", ms as f64 / 1e3) } else { micros(ms.saturating_mul(1_000)) }
}

/// Returns the state that is shown for a member: `unreachable` if its zone cannot be reached, `leaving` if it is alive
/// but has announced its departure, and otherwise the state in the member table.
fn shown_state(member: &Member) -> &str {
    member_state::shown(if member.unreachable { UNREACHABLE } else { &member.state }, member.leaving)
}

fn row(member: &Member, own: bool, columns: Columns) -> Vec<Cell> {
    let state = shown_state(member);
    let name = if own { Cell::new(BOLD, format!("{} *", member.name)) } else { member.name.clone().into() };
    let refutations = member.incarnation as u32;
    let tags: Vec<String> = member.tags.iter().map(|(k, v)| format!("{k}={v}")).collect();
    let before = [
        name,
        member_state::cell(state, format!("{state}{}", route::remark(&member.route))),
        member.addr.clone().into(),
        format!("{}.{refutations}", member.life).into(),
    ];
    let heard = member.last_heard_ms.map_or_else(|| "-".to_owned(), since);
    let after = [heard, member.zone.clone(), tags.join(" ")].map(Cell::from);
    before.into_iter().chain(columns.cells(&member.route, member.rtt_us)).chain(after).collect()
}
