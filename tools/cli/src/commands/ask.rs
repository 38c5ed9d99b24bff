//! `bruit ask`: asks members, and prints their answers.

use std::time::Duration;

use bruit::Unanswered;
use bruit_agent::protocol::questions::{Answered, Answers, Ask, Missing, Outcome, check_length};
use bruit_agent::protocol::rumor::printable;
use bruit_agent::protocol::{Client, Control, Next, Request, hex, parse};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, DOUBTFUL, Paint};

use crate::holding::TESTS_LINKS;
use crate::input;
use crate::pairs::by_key;
use crate::time::Time;
use crate::time::millis;

/// The time that the agent gets beyond the timeout of the question.
const MARGIN: Duration = Duration::from_secs(15);

/// Ask members a question, and print their answers as they arrive
///
/// Asks all members, this agent included, or those that match all of --to, --tag and --zone. A member answers if
/// `bruit answer` or a program handles the topic there. The command ends with the last answer. Exit code 4 if a member
/// has not answered, and 1 if no member matches.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: String,
    /// The payload, at most 64 KiB; `-` reads standard input unchanged [default: empty]
    #[arg(default_value = "", hide_default_value = true)]
    payload: String,
    /// Ask only this member
    #[arg(long, value_name = "NAME")]
    to: Option<String>,
    /// Ask only members with this tag; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = super::tags::tag)]
    tag: Vec<(String, String)>,
    /// Ask only members of this zone
    #[arg(long)]
    zone: Option<String>,
    /// How long to wait for the answers, at most a day
    #[arg(long, value_name = "TIME", default_value = "5s")]
    timeout: Time,
    /// Print one JSON document at the end
    #[arg(long)]
    json: bool,
}

/// Sends the question, and prints the answers.
pub fn run(args: Args) -> Result<(), Failure> {
    let payload = input::given(args.payload, "question")?;
    check_length(&payload)?;
    let (payload, payload_hex) = hex::payload_fields(payload);
    let (tags, timeout_ms) = (by_key("--tag", args.tag)?, Some(millis(*args.timeout)));
    let asked =
        Ask { topic: args.topic, payload, payload_hex, to: args.to, tags, zone: args.zone, timeout_ms, message: false };
    let mut client = Client::connect(&args.control)?;
    let patience = Some(args.timeout.saturating_add(MARGIN));
    client.patience(patience)?;
    let mut line = client.ask_raw(&Request::Ask(asked))?;
    let mut all = Answers { schema: 1, answers: Vec::new(), missing: Vec::new(), took_ms: 0 };
    all.took_ms = loop {
        let outcome = parse(&line)?;
        if !args.json {
            unless_closed(output::print(&text(&outcome, Paint::stdout())))?;
        }
        match outcome {
            Outcome::Answer(answer) => all.answers.push(answer),
            Outcome::Missing(missing) => all.missing.push(missing),
            Outcome::Done { took_ms } => break took_ms,
        }
        line = match client.next_within(patience)? {
            Next::Line(line) => line,
            Next::Closed => return Err(client.closed()),
            Next::Nothing => return Err(client.silent()),
        };
    };
    all.answers.sort_by(|a, b| a.name.cmp(&b.name));
    all.missing.sort_by(|a, b| a.name.cmp(&b.name));
    if args.json {
        unless_closed(output::print_json(&all))?;
    }
    judge(&all)
}

/// Ignores that the reader has gone. Ending now would cancel the question for the members that have not got it yet.
fn unless_closed(printed: Result<(), Failure>) -> Result<(), Failure> {
    printed.or_else(|failure| if failure.code == Code::PipeClosed { Ok(()) } else { Err(failure) })
}

/// Returns the lines for people. Each begins with the name of the member, so that no answer can pass for another one.
fn text(outcome: &Outcome, paint: Paint) -> String {
    match outcome {
        Outcome::Answer(Answered { name, payload }) => {
            let name = printable(name);
            match (&payload.payload, &payload.payload_hex) {
                (_, Some(hex)) => format!("{name}  0x{hex}\n"),
                (Some(text), None) if !text.is_empty() => {
                    text.lines().map(|line| format!("{name}  {}\n", printable(line))).collect()
                }
                (_, None) => format!("{name}\n"),
            }
        }
        Outcome::Missing(Missing { name, reason }) => {
            let known = [Unanswered::Dead, Unanswered::NoHandler, Unanswered::Busy, Unanswered::Silent];
            let why = known.iter().find(|known| known.name() == reason).map_or(printable(reason), ToString::to_string);
            format!("{}\n", paint.paint(DOUBTFUL, &format!("{} is missing: {why}", printable(name))))
        }
        Outcome::Done { .. } => String::new(),
    }
}

fn judge(all: &Answers) -> Result<(), Failure> {
    if all.missing.is_empty() {
        return Ok(());
    }
    let names: Vec<String> =
        all.missing.iter().map(|one| printable(&format!("{} ({})", one.name, one.reason))).collect();
    let asked = output::count(names.len() + all.answers.len(), "member");
    let has = |reason: Unanswered| all.missing.iter().any(|one| one.reason == reason.name());
    let advice = if has(Unanswered::NoHandler) {
        "run `bruit answer` there, or ask fewer members with --to, --tag or --zone"
    } else if has(Unanswered::Silent) || has(Unanswered::Busy) {
        "give a longer --timeout, or read the errors of `bruit answer` there"
    } else {
        "`bruit members` shows their state"
    };
    let advice = if has(Unanswered::Silent) { format!("{advice}; {TESTS_LINKS}") } else { advice.to_owned() };
    let cause = format!("no answer from {} of {asked}: {}", names.len(), output::named(&names));
    Err(Failure::new(Code::NotMet, cause).advise(advice))
}
