//! `bruit answer`: answers the questions on a topic with the output of a command.

use std::ffi::OsString;
use std::io::Write;
use std::sync::{Mutex, PoisonError};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use bruit_agent::protocol::questions::{AT_ONCE, AT_ONCE_MAX, Answer, Question, Reply};
use bruit_agent::protocol::rumor::printable;
use bruit_agent::protocol::{self, Client, Control, Next, Request, Sender, hex, parse};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

use crate::follow::is_farewell;
use crate::program::Program;

/// Answer the questions on a topic with the output of a command
///
/// Runs the command once for each question, without a shell. It gets the payload on standard input, and the name of the
/// asker in BRUIT_ASKER. If it succeeds, its standard output is the answer. If it fails or prints more than 64 KiB, the
/// asker learns at once that this member is silent. The command and the processes that it starts are killed when the
/// timeout of the question is over, or when `bruit answer` ends. Exit code 0 if the agent leaves the cluster. If several
/// clients of one agent answer a topic, each question goes to one of them.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: String,
    /// The most commands that run at the same time; further questions wait
    #[arg(long, value_name = "N", default_value_t = AT_ONCE)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(AT_ONCE_MAX)))]
    at_once: u16,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

/// Answers questions until the agent ends.
pub fn run(args: Args) -> Result<(), Failure> {
    let program = Program::find(args.command)?;
    #[cfg(unix)]
    crate::process_one::look_after_children()?;
    let mut client = Client::connect(&args.control)?;
    let ready = format!("answering questions on `{}`\n", printable(&args.topic));
    client.ask_raw(&Request::Answer(Answer { topic: args.topic, at_once: Some(args.at_once) }))?;
    let answerer = Answerer { program, replies: Mutex::new(client.sender()?) };
    // Ignore an error: the questions matter more than this line.
    let _ = output::print(&ready);
    thread::scope(|scope| {
        let result = answerer.serve(&mut client, scope);
        answerer.program.cancel();
        result
    })
}

/// Returns how long a question has waited in the socket, for example while this process was stopped.
fn age(question: &Question) -> Duration {
    humantime::parse_rfc3339(&question.time).ok().and_then(|sent| sent.elapsed().ok()).unwrap_or_default()
}

struct Answerer {
    program: Program,
    replies: Mutex<Sender>,
}

impl Answerer {
    /// Starts a thread for each question. The agent limits their number.
    fn serve<'a>(&'a self, client: &mut Client, scope: &'a Scope<'a, '_>) -> Result<(), Failure> {
        loop {
            let question: Question = match client.next_within(None)? {
                Next::Line(line) if is_farewell(&line) => return Ok(()),
                Next::Line(line) => parse(&line)?,
                Next::Closed | Next::Nothing => return Err(client.closed()),
            };
            let deadline = Instant::now() + Duration::from_millis(question.left_ms).saturating_sub(age(&question));
            let (id, from, payload) = (question.id, question.from.clone(), question.payload.bytes()?);
            let work = move || self.reply(id, &question.from, self.program.run(payload, &question.from, deadline));
            if let Err(error) = thread::Builder::new().spawn_scoped(scope, work) {
                self.reply(id, &from, Err(format!("cannot be started: {error}")));
            }
        }
    }

    /// Sends the output of the command, or reports why there is none.
    fn reply(&self, id: u64, from: &str, output: Result<Vec<u8>, String>) {
        let request = match output {
            Ok(bytes) => {
                let (payload, payload_hex) = hex::payload_fields(bytes);
                Request::Reply(Reply { id, payload, payload_hex })
            }
            Err(why) => {
                let line = format!("no answer for {}: `{}` {why}\n", printable(from), self.program.name());
                // Ignore an error: a closed terminal must not end the answering.
                let _ = std::io::stderr().write_all(line.as_bytes());
                Request::Decline { id }
            }
        };
        let line = protocol::line(&request);
        // Ignore an error: the thread that reads the connection learns why.
        let _ = self.replies.lock().unwrap_or_else(PoisonError::into_inner).send(line.as_bytes());
    }
}
