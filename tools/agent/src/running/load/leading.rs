//! Leads a load test for a client: keeps other tests out, asks the agents, and passes on their replies.

use std::time::{Duration, Instant};

use bruit::Question;
use bruit::net::Answers;

use super::Loads;
use crate::protocol::Refused;
use crate::protocol::hex::to_hex;
use crate::protocol::load::{Heard, Phase, QUESTION_TOPIC, Step, TTL, other_run};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// How long an agent may take to answer, beyond its wait for the last rumors.
const REPLY_WITHIN: Duration = Duration::from_secs(5);
/// The further time for each member. The agents of a large cluster may share few processors.
const FOR_EACH_MEMBER: Duration = Duration::from_millis(50);
/// The longest time for which the agents may be told to wait for rumors.
const PATIENCE_MAX: Duration = Duration::from_secs(3_600);

/// Carries out one step of a run, and sends the client a line for each member that was asked.
///
/// # Errors
/// If the client has gone or does not read.
pub fn lead(stream: &Stream, loads: &Loads, step: &Step) -> std::io::Result<()> {
    let mut out = stream;
    let answers = match hold(loads, step).and_then(|()| ask(loads, step)) {
        Ok(answers) => answers,
        Err(no) => return send_document(&mut out, &Refused::from(&no)),
    };
    for answer in answers.into_iter().flatten() {
        let name = Some(answer.from.to_string());
        let reply_hex = answer.result.ok().map(|reply| to_hex(&reply));
        send_document(&mut out, &Heard { schema: 1, name, reply_hex })?;
    }
    send_document(&mut out, &Heard { schema: 1, ..Heard::default() })
}

/// Begins, renews or ends the run. Fails if this agent leads another one.
fn hold(loads: &Loads, step: &Step) -> Result<(), Failure> {
    let (mut led, now) = (locked(&loads.led), Instant::now());
    if let Some((_, ends)) = led.filter(|(run, ends)| *run != step.run.run && now < *ends) {
        return Err(other_run(loads.handle.name().as_str(), ends - now));
    }
    *led = (!step.end).then_some((step.run.run, now + TTL));
    Ok(())
}

/// Asks all members, if the step has a question.
fn ask(loads: &Loads, Step { run, end }: &Step) -> Result<Option<Answers>, Failure> {
    let settling = match run.phase {
        Phase::Prepare if !end => Duration::ZERO,
        Phase::Report if !end => Duration::from_millis(run.patience_ms).min(PATIENCE_MAX),
        Phase::Prepare | Phase::Count | Phase::Report => return Ok(None),
    };
    let (payload, members) = (output::json(run), loads.handle.own_view().members().len() as u32);
    let question = Question::new(QUESTION_TOPIC, &payload).timeout(settling + REPLY_WITHIN + FOR_EACH_MEMBER * members);
    loads.handle.ask(question).map(Some).map_err(|error| Failure::new(Code::Failed, error))
}
