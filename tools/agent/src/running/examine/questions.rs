//! Examines the members by questions, and answers those of others.
//!
//! A question begins with the fingerprint of the asker's settings, as 8 bytes in little endian. The answer begins with the
//! wall clock, in milliseconds since 1970 and in the same form. An agent with other settings adds its [`Reply`] as JSON.
//! A question of another length tests the network, and gets only the clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bruit::net::{Answers, Asked};
use bruit::{Name, Question, Unanswered};

use super::clocks;
use super::examiner::Examiner;
use super::settings::Reply;
use crate::protocol::examination::{Clock, Comparison, LongValue};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// The topic of the questions.
pub const TOPIC: &str = "bruit.doctor";
/// The most members that get the long question a second time. A node has room for 16 questions of its tools.
const REPEATED_MAX: usize = 8;

/// Answers a question.
pub fn on_question(examiner: &Examiner, asked: Asked) {
    let own = examiner.own();
    let differs = asked.payload().try_into().is_ok_and(|bytes| u64::from_le_bytes(bytes) != own.reply.settings);
    let settings = if differs { output::json(&own.reply) } else { String::new() };
    // This fails only if the node has ended.
    let _ = asked.reply([&clocks::now_ms().to_le_bytes(), settings.as_bytes()].concat());
}

/// Compares the settings and the clocks of `members`, and tests whether a long payload reaches those that answer.
pub fn examine(
    examiner: &Examiner,
    members: &BTreeSet<Name>,
    patience: Duration,
) -> Result<(Comparison, Vec<Clock>, LongValue), Failure> {
    let own = examiner.own();
    let asked_at = clocks::now_ms();
    let answers = collect(ask(examiner, Question::new(TOPIC, &own.reply.settings.to_le_bytes()), patience)?, members);
    let mut comparison = Comparison { asked: members.len() as u32, ..Comparison::default() };
    let (mut alike, mut answered) = (BTreeMap::<u64, (Reply, Vec<String>)>::new(), BTreeSet::new());
    let mut wrong_clocks = Vec::new();
    for name in members {
        let (answer, arrived_at) = answers.get(name).unwrap_or(&(Err(Unanswered::Dead), 0));
        let Some((clock, settings)) = answer.as_ref().ok().and_then(|answer| answer.split_first_chunk()) else {
            comparison.silent.push(name.to_string());
            if answer.as_ref().is_err_and(|why| *why != Unanswered::NoHandler) {
                comparison.unreached.push(name.to_string());
            }
            continue;
        };
        answered.insert(*name);
        match serde_json::from_slice::<Reply>(settings) {
            Ok(reply) => alike.entry(reply.settings).or_insert((reply, Vec::new())).1.push(name.to_string()),
            Err(_) if settings.is_empty() => comparison.same += 1,
            Err(_) => {
                comparison.silent.push(name.to_string());
                continue;
            }
        }
        let ahead_ms = clocks::ahead_ms(i64::from_le_bytes(*clock), asked_at, *arrived_at);
        wrong_clocks.extend(ahead_ms.map(|ahead_ms| Clock { member: name.to_string(), ahead_ms }));
    }
    let compare = |(reply, members): (Reply, _)| reply.compare(members, &own.compared, examiner.profile);
    comparison.groups = alike.into_values().map(compare).collect();
    Ok((comparison, wrong_clocks, send_long(examiner, &answered, patience)?))
}

/// Sends a long question. It is lost for a member that does not answer it, but answers short ones before and after.
fn send_long(examiner: &Examiner, members: &BTreeSet<Name>, patience: Duration) -> Result<LongValue, Failure> {
    let long = vec![b'.'; examiner.long_bytes];
    let answering = |question: Question<'_>, awaited: &BTreeSet<Name>, patience| {
        let answers =
            if awaited.is_empty() { BTreeMap::new() } else { collect(ask(examiner, question, patience)?, awaited) };
        Ok::<BTreeSet<Name>, Failure>(
            answers.into_iter().filter_map(|(name, (answer, _))| answer.ok().map(|_| name)).collect(),
        )
    };
    let mut arrived = answering(Question::new(TOPIC, &long), members, patience)?;
    let mut missing: BTreeSet<Name> = members - &arrived;
    // In a large cluster, the time may not have sufficed for all. So a few get the question again, with nothing beside.
    let repeated: BTreeSet<Name> = missing.iter().take(REPEATED_MAX).copied().collect();
    let again = repeated.iter().map(|name| ask(examiner, Question::new(TOPIC, &long).to(name.as_str()), patience));
    let again: Vec<Answers> = again.flatten().collect();
    arrived.extend(again.into_iter().flatten().filter(|answer| answer.result.is_ok()).map(|answer| answer.from));
    if !repeated.is_disjoint(&arrived) {
        missing = &repeated - &arrived;
    }
    let lost = answering(Question::new(TOPIC, ""), &missing, patience / 2)?;
    let lost = lost.iter().map(ToString::to_string).collect();
    Ok(LongValue { bytes: long.len() as u32, arrived: arrived.len() as u32, lost, behind: Vec::new() })
}

fn ask(examiner: &Examiner, question: Question<'_>, patience: Duration) -> Result<Answers, Failure> {
    examiner.handle.ask(question.timeout(patience)).map_err(|error| Failure::new(Code::Failed, error))
}

/// Returns the outcomes at the members `awaited`, each with the wall clock at its arrival. Does not wait for others.
fn collect(answers: Answers, awaited: &BTreeSet<Name>) -> BTreeMap<Name, (Result<Vec<u8>, Unanswered>, i64)> {
    let theirs = answers.filter(|answer| awaited.contains(&answer.from)).take(awaited.len());
    theirs.map(|answer| (answer.from, (answer.result, clocks::now_ms()))).collect()
}
