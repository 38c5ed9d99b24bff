//! Asks members for a client, and sends it their answers as they arrive.

use std::io;
use std::time::{Duration, Instant};

use bruit::net::{Answer, Answers, Handle};
use bruit::{Question, QuestionError};
use serde::Serialize;

use crate::protocol::Refused;
use crate::protocol::questions::{Answered, Ask, Missing, Outcome, Payload, check_topic};
use crate::protocol::sockets::Stream;
use crate::running::clients::asker::Asker;
use crate::running::clients::stream::send_document;
use crate::running::convert::millis;
use crate::terminal::failure::{Code, Failure};

/// How often the agent checks whether the client has gone, which cancels its question.
const LOOK_FOR_END: Duration = Duration::from_millis(50);
/// The longest timeout of a [`Question`].
const TIMEOUT_MAX_MS: u64 = 86_400_000;

/// A line with the version of its schema.
#[derive(Serialize)]
pub struct Versioned<T> {
    schema: u32,
    #[serde(flatten)]
    line: T,
}

impl<T> Versioned<T> {
    pub const fn new(line: T) -> Self {
        Self { schema: 1, line }
    }
}

/// Sends one line for each member that is asked, and then a last one.
pub fn ask(mut out: &Stream, handle: &Handle, asked: &Ask) -> io::Result<()> {
    let began = Instant::now();
    let mut answers = match begin(handle, asked) {
        Ok(answers) => answers,
        Err(no) => return send_document(&mut out, &Refused::from(&no)),
    };
    while !answers.has_ended() {
        match answers.next_within(LOOK_FOR_END) {
            Some(answer) => send_document(&mut out, &Versioned::new(outcome(answer)))?,
            None if Asker::new(out).has_gone() => return Err(io::ErrorKind::BrokenPipe.into()),
            None => {}
        }
    }
    if answers.remaining() > 0 {
        return send_document(&mut out, &Refused::from(&refused(QuestionError::Stopped)));
    }
    send_document(&mut out, &Versioned::new(Outcome::Done { took_ms: millis(began.elapsed()) }))
}

fn begin(handle: &Handle, asked: &Ask) -> Result<Answers, Failure> {
    check_topic(&asked.topic)?;
    if asked.timeout_ms.is_some_and(|ms| !(1..=TIMEOUT_MAX_MS).contains(&ms)) {
        return Err(Failure::new(Code::Usage, "the timeout must be at least 1 ms, and at most a day"));
    }
    let (topic, payload) = (&asked.topic, asked.payload()?);
    let mut question = if asked.message { Question::message(topic, &payload) } else { Question::new(topic, &payload) };
    for (key, value) in &asked.tags {
        question = question.with_tag(key, value);
    }
    if let Some(name) = &asked.to {
        question = question.to(name);
    }
    if let Some(zone) = &asked.zone {
        question = question.in_zone(zone);
    }
    if let Some(ms) = asked.timeout_ms {
        question = question.timeout(Duration::from_millis(ms));
    }
    handle.ask(question).map_err(|error| match (error, &asked.to) {
        (QuestionError::UnknownMember, Some(name)) => {
            Failure::because(format_args!("no member has the name {name:?}")).advise("`bruit members` lists them")
        }
        _ => refused(error),
    })
}

fn outcome(Answer { from, result, .. }: Answer) -> Outcome {
    let name = from.to_string();
    match result {
        Ok(bytes) => Outcome::Answer(Answered { name, payload: Payload::of(bytes) }),
        Err(reason) => Outcome::Missing(Missing { name, reason: reason.name().to_owned() }),
    }
}

/// Turns the error of a call about questions into an error message. The library's advice is for programs.
pub fn refused(error: QuestionError) -> Failure {
    match error {
        QuestionError::Stopped => Failure::new(Code::Unreachable, "the agent's node has ended"),
        QuestionError::Stalled => Failure::new(Code::Unreachable, error),
        QuestionError::TooManyTags => Failure::new(Code::Usage, error),
        QuestionError::NoRoom => Failure::because("other questions have taken all room of the agent until the timeout")
            .advise("try again later, or with a longer timeout"),
        QuestionError::TooManyTopics => Failure::because("the agent answers as many topics as it can")
            .advise("end one of the clients that answer, or let one topic serve several purposes"),
        _ => Failure::because(error),
    }
}
