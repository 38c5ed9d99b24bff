//! Examines the members by queries, and answers those of others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bruit::{Name, Unanswered};
use serde::{Deserialize, Serialize};

use super::clocks;
use super::examiner::Examiner;
use super::settings::Description;
use crate::protocol::examination::{Clock, Comparison, LongValue};
use crate::running::context::Context;
use crate::running::queries::{self, Outcome, Query, Received};
use crate::terminal::failure::Failure;
use crate::terminal::output;

/// The length of the query that tests the network, in bytes. Longer ones would be sent in pieces of this length.
const LONG_BYTES: usize = 1_024;

/// A query of `bruit doctor`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Asks for the settings of a member, unless they have this fingerprint.
    Settings(u64),
    /// Tests whether a datagram with this text arrives.
    Padding(String),
}

/// The reply to a [`Check`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The wall clock, in milliseconds since 1970.
    clock_ms: i64,
    /// The settings, if they differ from the asker's.
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<Description>,
}

impl Query for Check {
    const TOPIC: &str = "bruit.doctor";
    type Reply = Reply;
}

/// Answers a query.
pub fn on_query(examiner: &Examiner, received: Received<Check>) {
    let own = examiner.own();
    let differs = matches!(received.query, Check::Settings(theirs) if theirs != own.description.fingerprint);
    received.reply(&Reply { clock_ms: clocks::now_ms(), settings: differs.then(|| own.description.clone()) });
}

/// Compares the settings and the clocks of `members`, and tests whether a long payload reaches those that answer.
pub fn examine(
    examiner: &Examiner,
    members: &BTreeSet<Name>,
    patience: Duration,
) -> Result<(Comparison, Vec<Clock>, LongValue), Failure> {
    let (own, asked_at) = (examiner.own(), clocks::now_ms());
    let check = Check::Settings(own.description.fingerprint);
    let outcomes = ask(&examiner.cx, &check, members, patience)?;
    let mut outcomes: BTreeMap<_, _> = outcomes.map(|(name, outcome)| (name, (outcome, clocks::now_ms()))).collect();
    let mut comparison = Comparison { asked: members.len() as u32, ..Comparison::default() };
    let (mut alike, mut answered) = (BTreeMap::<u64, (Description, Vec<String>)>::new(), BTreeSet::new());
    let mut wrong_clocks = Vec::new();
    for name in members {
        let (outcome, arrived_at) = outcomes.remove(name).unwrap_or((Err(Unanswered::Dead), 0));
        let Ok(reply) = outcome else {
            comparison.silent.push(name.to_string());
            if !matches!(outcome, Err(Unanswered::NoHandler)) {
                comparison.unreached.push(name.to_string());
            }
            continue;
        };
        answered.insert(*name);
        match reply.settings {
            Some(theirs) => alike.entry(theirs.fingerprint).or_insert((theirs, Vec::new())).1.push(name.to_string()),
            None => comparison.same += 1,
        }
        let ahead_ms = clocks::ahead_ms(reply.clock_ms, asked_at, arrived_at);
        wrong_clocks.extend(ahead_ms.map(|ahead_ms| Clock { member: name.to_string(), ahead_ms }));
    }
    for (theirs, members) in alike.into_values() {
        comparison.groups.push(theirs.compare(members, &own.compared, examiner.profile));
    }
    Ok((comparison, wrong_clocks, send_long(&examiner.cx, &answered, patience)?))
}

/// Sends a long query. It is lost for a member that does not answer it, but answers short ones before and after.
fn send_long(cx: &Context, members: &BTreeSet<Name>, patience: Duration) -> Result<LongValue, Failure> {
    let short = Check::Padding(String::new());
    let long = Check::Padding(".".repeat(LONG_BYTES - output::json(&short).len()));
    let mut arrived = answering(cx, &long, members, patience)?;
    let mut missing = members - &arrived;
    // In a large cluster, the time may not have sufficed for all. So a few get the query again, with nothing beside.
    let repeated: BTreeSet<Name> = missing.iter().take(queries::WINDOW).copied().collect();
    let again: Vec<_> = repeated.iter().map(|name| (*name, long.clone())).collect();
    for (name, outcome) in repeated.iter().zip(queries::ask_each(cx, &again, patience)) {
        if let Some(Ok(_)) = outcome {
            arrived.insert(*name);
        }
    }
    if !repeated.is_disjoint(&arrived) {
        missing = &repeated - &arrived;
    }
    let lost = answering(cx, &short, &missing, patience / 2)?.iter().map(ToString::to_string).collect();
    Ok(LongValue { bytes: LONG_BYTES as u32, arrived: arrived.len() as u32, lost, behind: Vec::new() })
}

/// Returns those of the members `awaited` that answer a query.
fn answering(
    cx: &Context,
    check: &Check,
    awaited: &BTreeSet<Name>,
    patience: Duration,
) -> Result<BTreeSet<Name>, Failure> {
    if awaited.is_empty() {
        return Ok(BTreeSet::new());
    }
    Ok(ask(cx, check, awaited, patience)?.filter(|(_, outcome)| outcome.is_ok()).map(|(name, _)| name).collect())
}

/// Asks all members, and yields the outcomes at those `awaited`. Does not wait for others.
fn ask(
    cx: &Context,
    check: &Check,
    awaited: &BTreeSet<Name>,
    patience: Duration,
) -> Result<impl Iterator<Item = (Name, Outcome<Check>)>, Failure> {
    Ok(queries::ask_all(cx, check, patience)?.filter(|(name, _)| awaited.contains(name)).take(awaited.len()))
}
