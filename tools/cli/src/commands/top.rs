//! `bruit top`: shows the state of an agent and its cluster at a glance.

use std::io::{self, IsTerminal};
use std::time::Duration;

use bruit_agent::protocol::status::{Member, Severity, Status};
use bruit_agent::protocol::{Client, Control, Request, parse};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{
    self, BAD, BOLD, Cell, DIM, DOUBTFUL, GOOD, PLAIN, Paint, Table, bytes, three_digits,
};
use bruit_agent::terminal::screen::{frame, printable};
use terminal_size::{Height, Width, terminal_size};

use crate::member_state::{self, UNREACHABLE};
use crate::route::{self, Columns};
use crate::time::Time;

/// The size that is assumed for a terminal that does not report its own, in columns and lines.
const USUAL_SIZE: (usize, usize) = (80, 24);
/// The states of members, in the order in which they are listed.
const STATES: [&str; 5] = ["dead", UNREACHABLE, "suspect", "alive", "left"];

/// Show what is wrong, the members, messages and traffic, updated every second
///
/// The agent's page (`bruit agent --http`) shows the same. Ctrl-C ends the command. If the output is no terminal, it is
/// printed once, with all members.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document, the same as /status.json
    #[arg(long)]
    json: bool,
    /// The time between two updates
    #[arg(long, value_name = "TIME", default_value = "1s")]
    every: Time,
}

/// Prints the state once, or on a terminal again and again.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let (paint, redraws) = (Paint::stdout(), io::stdout().is_terminal());
    loop {
        let line = client.ask_raw(&Request::Status {})?;
        if args.json {
            return output::print(&format!("{line}\n"));
        }
        let status: Status = parse(&line)?;
        if !redraws {
            return output::print(&report(&status, usize::MAX, paint));
        }
        let size = size();
        output::print(&frame(&report(&status, size.1.saturating_sub(1), paint), size))?;
        std::thread::sleep(Duration::max(*args.every, Duration::from_millis(100)));
    }
}

fn size() -> (usize, usize) {
    let size = terminal_size().map(|(Width(columns), Height(lines))| (usize::from(columns), usize::from(lines)));
    size.filter(|(columns, lines)| *columns > 0 && *lines > 0).unwrap_or(USUAL_SIZE)
}

/// Returns the whole report, with at most `height` lines.
fn report(status: &Status, height: usize, paint: Paint) -> String {
    let mut out = head(status, paint);
    // Leave out the zones if they take more than a quarter of the lines, because the members are more important.
    let zones = zones(status, paint);
    if zones.lines().count() * 4 <= height {
        out += &format!("\n{zones}");
    }
    out.push('\n');
    let room = height.saturating_sub(out.lines().count());
    let members = members(status, paint);
    let lines: Vec<&str> = members.lines().collect();
    if lines.len() <= room {
        return out + &members;
    }
    let shown = room.saturating_sub(1).max(1);
    let rest = paint.paint(DIM, &format!("and {} more; `bruit members` lists all", lines.len() - shown));
    format!("{out}{}\n{rest}\n", lines[..shown].join("\n"))
}

/// Returns the upper part of the report: the agent, the problems, and the most important figures.
fn head(status: &Status, paint: Paint) -> String {
    let agent = &status.agent;
    let zone = if agent.zone.is_empty() { String::new() } else { format!(", zone {}", agent.zone) };
    let place = format!("cluster {}{zone}, {}, {}", agent.cluster, agent.addr, status.time);
    let mut out = format!("{}  {}\n", paint.paint(BOLD, &printable(&agent.name)), paint.paint(DIM, &printable(&place)));
    if status.problems.is_empty() {
        out += &format!("{}\n", paint.paint(GOOD, &format!("ok: {}", status.summary)));
    }
    for problem in &status.problems {
        let (style, mark) = match problem.severity {
            Severity::Critical => (BAD, "critical"),
            Severity::Warning => (DOUBTFUL, "warning"),
            Severity::Ok => (PLAIN, "note"),
        };
        out += &format!("{}\n", paint.paint(style, &printable(&format!("{mark}: {}", problem.text))));
        if !problem.advice.is_empty() {
            out += &format!("  {}\n", printable(&problem.advice));
        }
    }
    out + "\n" + &figures(status, paint)
}

/// Returns the most important figures, each on a line that fits a terminal of 80 columns.
fn figures(status: &Status, paint: Paint) -> String {
    let (counts, agent, traffic) = (&status.counts, &status.agent, &status.traffic);
    let mut members = format!("{} of {} alive", counts.reachable.alive, counts.expected());
    if let Some(voters) = agent.voters {
        members += &format!("; {}, {}", voters.seen(), agent.standing);
    }
    if let Some(fence) = agent.fence {
        members += if fence.valid { ", fence valid" } else { ", fence not valid" };
    }
    let (sent, received) = (bytes(traffic.sent_bytes_s as u64), bytes(traffic.received_bytes_s as u64));
    let dropped = rate(traffic.dropped_datagrams_s);
    let mut table = Table::new(&["", ""]);
    table.row([Cell::new(DIM, "members"), members.into()]);
    if let Some(storage) = &agent.storage {
        table.row([Cell::new(DIM, "state"), storage.when().into()]);
    }
    table.row([
        Cell::new(DIM, "traffic"),
        format!("sent {sent}/s, received {received}/s, dropped {dropped} datagrams/s").into(),
    ]);
    if let Some(rounds) = status.rounds {
        let [median, most, longest] = [rounds.p50_us, rounds.p99_us, rounds.max_us].map(bound);
        let text = format!("median ≤ {median}, p99 ≤ {most}, longest ≤ {longest}, in {:.0} s", rounds.over_s);
        table.row([Cell::new(DIM, "loop rounds"), text.into()]);
    }
    if traffic.published_s + traffic.written_s > 0.0 {
        let text = format!("{} rumors/s, {} writes/s", rate(traffic.published_s), rate(traffic.written_s));
        table.row([Cell::new(DIM, "published"), text.into()]);
    }
    for messages in &status.messages {
        let Some((median, most)) = messages.age_p50_us.zip(messages.age_p99_us) else { continue };
        let (rate, median, most) = (rate(messages.per_s), bound(median), bound(most));
        let text = format!("{rate}/s arrive; estimated age: median ~{median}, p99 ~{most}");
        table.row([Cell::new(DIM, messages.kind.as_str()), text.into()]);
    }
    table.render(paint)
}

/// Returns the bound of a range of durations, without further digits.
fn bound(us: u64) -> String {
    match us {
        ..1_000 => format!("{us} µs"),
        1_000..1_000_000 => format!("{} ms", us as f64 / 1e3),
        1_000_000.. => format!("{} s", us as f64 / 1e6),
    }
}

fn rate(per_second: f64) -> String {
    if per_second > 0.0 { three_digits(per_second) } else { "0".to_owned() }
}

fn zones(status: &Status, paint: Paint) -> String {
    if status.zones.len() < 2 {
        return String::new();
    }
    let mut table = Table::new(&["zone", ">alive", ">suspect", ">dead", ">unreachable", ">sent/s", ">received/s"]);
    for shown in &status.zones {
        let zone = &shown.zone;
        let name = if zone.zone.is_empty() { "(none)".to_owned() } else { zone.zone.clone() };
        let count = |number: u32, style| Cell::new(if number > 0 { style } else { DIM }, number.to_string());
        table.row([
            name.into(),
            count(zone.alive, GOOD),
            count(zone.suspect, DOUBTFUL),
            count(zone.dead, BAD),
            count(zone.unreachable, BAD),
            bytes(shown.sent_bytes_s as u64).into(),
            bytes(shown.received_bytes_s as u64).into(),
        ]);
    }
    table.render(paint)
}

fn members(status: &Status, paint: Paint) -> String {
    let rank = |member: &Member| STATES.iter().position(|state| *state == member.state);
    let mut members: Vec<&Member> = status.members.iter().collect();
    members.sort_by_key(|member| rank(member));
    let columns = Columns::new(status.members.iter().map(|member| &member.route));
    let mut table = Table::new(&columns.titles(&["name", "state", "zone"], &[">heard", "address"]));
    for member in members {
        let state = member_state::shown(&member.state, member.leaving);
        let by = if member.suspected_by.is_empty() { "" } else { " by " };
        let heard = member.last_heard_ms.map_or_else(|| "-".to_owned(), |ms| format!("{} s", ms / 1_000));
        let remarks = format!("{by}{}{}", member.suspected_by.join(", "), route::remark(&member.route));
        let before = [
            member.name.as_str().into(),
            member_state::cell(state, format!("{state}{remarks}")),
            member.zone.as_str().into(),
        ];
        let after = [heard.into(), member.addr.clone().into()];
        table.row(before.into_iter().chain(columns.cells(&member.route, member.rtt_us)).chain(after));
    }
    table.render(paint)
}
