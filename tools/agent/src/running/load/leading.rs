//! Leads a load test for a client: keeps other tests out, asks the agents, and passes on their replies.

use std::time::{Duration, Instant};

use bruit::Name;

use super::Loads;
use crate::protocol::Refused;
use crate::protocol::load::{Heard, Phase, Reply, Step, TTL, other_run};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::queries;
use crate::running::threads::locked;
use crate::terminal::failure::Failure;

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
    let ask = |timeout| ask(loads, step, timeout);
    let replies = match hold(loads, step).and_then(|()| timeout(loads, step).map(ask).transpose()) {
        Ok(replies) => replies,
        Err(no) => return send_document(&mut out, &Refused::from(&no)),
    };
    for (name, reply) in replies.into_iter().flatten() {
        send_document(&mut out, &Heard::new(name.as_str(), reply.as_ref()))?;
    }
    send_document(&mut out, &Heard { schema: 1, ..Heard::default() })
}

/// The name of each agent that was asked, with its reply if it has given one.
type Replies = Box<dyn Iterator<Item = (Name, Option<Reply>)>>;

/// Asks the agents that shall publish, or in any other phase all.
fn ask(loads: &Loads, Step { run, to, .. }: &Step, timeout: Duration) -> Result<Replies, Failure> {
    if run.phase != Phase::Publish {
        let outcomes = queries::ask_all(&loads.cx, run, timeout)?;
        return Ok(Box::new(outcomes.map(|(name, outcome)| (name, outcome.ok().flatten()))));
    }
    let asked: Vec<_> = to.iter().filter_map(|name| Some((Name::new(name)?, run.clone()))).collect();
    let replies = queries::ask_each(&loads.cx, &asked, timeout).into_iter().map(|outcome| outcome?.ok()?);
    Ok(Box::new(asked.into_iter().map(|(name, _)| name).zip(replies)))
}

/// Begins, renews or ends the run. Fails if this agent leads another one.
fn hold(loads: &Loads, step: &Step) -> Result<(), Failure> {
    let (mut led, now) = (locked(&loads.led), Instant::now());
    if let Some((_, ends)) = led.filter(|(run, ends)| *run != step.run.run && now < *ends) {
        return Err(other_run(loads.cx.handle.name().as_str(), ends - now));
    }
    *led = (!step.end).then_some((step.run.run, now + TTL));
    Ok(())
}

/// Returns how long the members may take to reply, or `None` if the step asks none.
fn timeout(loads: &Loads, Step { run, end, .. }: &Step) -> Option<Duration> {
    let patience = Duration::from_millis(run.patience_ms).min(PATIENCE_MAX);
    let settling = match run.phase {
        _ if *end => return None,
        Phase::Count => return None,
        Phase::Progress => return Some(patience),
        Phase::Prepare | Phase::Publish => Duration::ZERO,
        Phase::Report => patience,
    };
    let members = loads.cx.handle.own_view().members().len() as u32;
    Some(settling + REPLY_WITHIN + FOR_EACH_MEMBER * members)
}
