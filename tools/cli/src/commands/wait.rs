//! `bruit wait`: waits until the agent sees a given number of members or a majority of the voters, or has a valid
//! fence. Scripts can use it instead of a polling loop, since it has a time limit and an exit code.

use std::time::{Duration, Instant};

use bruit::wire::State;
use bruit::{Phase, Standing};
use bruit_agent::config::named;
use bruit_agent::protocol::rumor::printable;
use bruit_agent::protocol::view::{FenceOfMember, Info, Members};
use bruit_agent::protocol::{Client, Control, NOT_STARTED, Next, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;

use crate::time::Time;

/// Wait until an agent sees a number of members or a majority of the voters, or has a valid fence
///
/// The agent does not have to run yet. Exit code 4 if the condition is not met in time, 3 if there is no agent or if it
/// ends.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The number of members, including the agent itself
    #[arg(long, value_name = "N", required_unless_present_any = ["standing", "fence", "released"])]
    members: Option<usize>,
    /// Wait until the agent has this standing: majority, minority or undeclared. See `bruit agent --voters`
    #[arg(long, value_parser = named(&Standing::ALL, Standing::name), hide_possible_values = true)]
    standing: Option<Standing>,
    /// Wait until the agent's fence is valid. See `bruit agent --fence-ttl`
    #[arg(long)]
    fence: bool,
    /// Wait until the voters confirm that the member with this name holds no fence, so that its work can be taken over
    #[arg(long, value_name = "NAME")]
    released: Option<String>,
    /// The state of the members to count: alive, suspect, dead or left. Those of an unreachable zone count as dead
    #[arg(long, default_value = "alive", value_parser = named(&State::ALL, State::name), hide_possible_values = true)]
    state: State,
    /// Wait for exactly this number, and not for at least this number
    #[arg(long, requires = "members")]
    exactly: bool,
    /// How long to wait
    #[arg(long, default_value = "30s")]
    timeout: Time,
    /// Print the members document when the condition is met
    #[arg(long)]
    json: bool,
}

/// How often to count the members again if no event arrives. Some changes of the member table cause no event.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// The part of a condition that is not met yet, and what to do about it.
struct Missing {
    what: String,
    advice: &'static str,
}

impl Missing {
    const fn new(what: String) -> Self {
        Self { what, advice: "`bruit members` shows the members that it sees" }
    }
}

/// The advice for an agent that gets no majority of the voters.
const LOST_VOTERS: &str =
    "`bruit doctor` says why; if most voters are gone for good, see `bruit force-voters-gone --help`";

/// Checks the condition that the arguments describe, such as a number of members. Returns what is still missing, or
/// `None` if the condition is met.
fn missing(args: &Args, doc: &Members, client: &mut Client) -> Result<Option<Missing>, Failure> {
    if let Some(wanted) = args.members {
        let seen = doc
            .members
            .iter()
            .filter(|m| args.state.name() == if m.unreachable { State::Dead.name() } else { &m.state })
            .count();
        if if args.exactly { seen != wanted } else { seen < wanted } {
            let (seen, state) = (output::count(seen, "member"), args.state.name());
            return Ok(Some(Missing {
                what: format!("{} sees {seen} {state} and not {wanted}", doc.own),
                advice: "`bruit members` shows the members that it sees, and `bruit doctor` what is wrong",
            }));
        }
        // An agent that is refused has still copied the list of members.
        if wanted > 1 && client.ask::<Info>(&Request::Info {})?.phase != Phase::Joined.name() {
            let what = format!("{} is no member of the cluster", doc.own);
            return Ok(Some(Missing { what, advice: "`bruit doctor` says why" }));
        }
    }
    if let Some(name) = &args.released {
        let answer: FenceOfMember = client.ask(&Request::MayHoldFence { node: name.clone() })?;
        if answer.may_hold_fence {
            return Ok(Some(Missing::new(format!("{} may still hold a fence", printable(name)))));
        }
    }
    if args.standing.is_none() && !args.fence {
        return Ok(None);
    }
    let info: Info = client.ask(&Request::Info {})?;
    if args.fence && !info.fence.is_some_and(|fence| fence.valid) {
        return Ok(Some(match info.fence {
            Some(_) => Missing { what: format!("the fence of {} is not valid", doc.own), advice: LOST_VOTERS },
            None => Missing::new(format!("{} has no fence (see --fence-ttl of `bruit agent`)", doc.own)),
        }));
    }
    let Some(wanted) = args.standing else { return Ok(None) };
    let standing = info.standing;
    if standing == wanted.name() {
        return Ok(None);
    }
    if standing == Standing::Undeclared.name() {
        return Ok(Some(Missing {
            what: format!("{} declares no voters, so its standing is {standing} and not {}", doc.own, wanted.name()),
            advice: "start the agents with `--voters N`, or wait for a number of members with `bruit wait --members N`",
        }));
    }
    let voters = info.voters.map(|seen| format!(" ({})", seen.seen())).unwrap_or_default();
    let what = format!("the standing of {} is {standing}{voters} and not {}", doc.own, wanted.name());
    Ok(Some(if wanted == Standing::Majority { Missing { what, advice: LOST_VOTERS } } else { Missing::new(what) }))
}

/// Waits until the condition is met, such as a number of members. Checks it at once, and again after every event.
pub fn run(args: &Args) -> Result<(), Failure> {
    let end = Instant::now() + *args.timeout;
    // Subscribe to the events before the condition is checked for the first time, so that no change is missed in
    // between.
    let mut events = Client::connect_until(&args.control, end)?;
    let mut has_events = true;
    while let Err(no) = events.ask_raw(&Request::Events {}) {
        if no.code == Code::Failed {
            // The agent has no room for another reader, so this command only looks from time to time.
            has_events = false;
            break;
        }
        if !no.cause.starts_with(NOT_STARTED) || Instant::now() >= end {
            return Err(no);
        }
        std::thread::sleep(LOOK_AGAIN);
    }
    let mut client = Client::connect(&args.control)?;
    loop {
        let line = client.ask_raw(&Request::Members {})?;
        let doc: Members = bruit_agent::protocol::parse(&line)?;
        let Some(Missing { what, advice }) = missing(args, &doc, &mut client)? else {
            return if args.json { output::print(&format!("{line}\n")) } else { Ok(()) };
        };
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(Failure::new(Code::NotMet, format_args!("{what} after {}", args.timeout)).advise(advice));
        }
        if !has_events {
            std::thread::sleep(left.min(LOOK_AGAIN));
        } else if let Next::Closed = events.next_within(Some(left.min(LOOK_AGAIN)))? {
            return Err(events.closed());
        }
    }
}
