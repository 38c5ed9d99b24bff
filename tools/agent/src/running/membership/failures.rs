//! Remembers the members that have failed and not come back. The node forgets dead members after a while, but a person
//! who looks later still wants to know of them.
//!
//! An agent that joins asks a few members for their lists, so that a rolling restart does not end the warning.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::wire::State;
use bruit::{Event, Name};
use serde::{Deserialize, Serialize};

use crate::running::context::Context;
use crate::running::convert::millis;
use crate::running::queries::{self, Query, Received};
use crate::running::threads::{locked, thread};

/// How long a failure is remembered.
const KEPT_FOR: Duration = Duration::from_secs(3_600);
/// The most failures that are remembered.
const FAILURES_MAX: usize = 64;
/// How many members a joining agent asks. Some may be programs, or have just joined themselves.
const ASKED_MAX: usize = 4;
/// How long they may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// The query of a joining agent.
#[derive(Debug, Serialize, Deserialize)]
pub struct List;

impl Query for List {
    const TOPIC: &str = "bruit.failures";
    /// The milliseconds since each failure, by name.
    type Reply = BTreeMap<String, u64>;
}

/// The failed members, each with the time at which it is forgotten.
#[derive(Debug, Default)]
pub struct Failures(Mutex<BTreeMap<String, Instant>>);

impl Failures {
    /// Notes an event of the membership.
    pub fn note(self: &Arc<Self>, event: &Event, cx: &Context) {
        match event {
            Event::Joined { .. } => self.inherit(cx),
            Event::Failed(member) => add(&mut locked(&self.0), member.name, Duration::ZERO),
            Event::Up(member) | Event::Refuted(member) | Event::Left(member) => {
                locked(&self.0).remove(member.name.as_str());
            }
            _ => {}
        }
    }

    /// Returns the names of the failed members, in alphabetical order.
    pub fn names(&self) -> Vec<String> {
        self.ages_ms().into_keys().collect()
    }

    /// Answers a joining agent.
    pub fn on_query(&self, received: Received<List>) {
        received.reply(&self.ages_ms());
    }

    /// Asks some random members for their lists, if this node is a member. Returns at once.
    pub fn inherit(self: &Arc<Self>, cx: &Context) {
        let (mut others, random) = (cx.handle.members(), RandomState::new());
        others.retain(|member| member.state == State::Alive && !member.is_self);
        others.sort_by_cached_key(|member| random.hash_one(member.id));
        others.truncate(ASKED_MAX);
        if others.is_empty() || cx.handle.phase() != bruit::Phase::Joined {
            return;
        }
        let (failures, cx) = (Arc::clone(self), cx.clone());
        // Without a thread, only the warning about forgotten members is missing.
        let _ = thread("failures", move || {
            let lists: Vec<_> = others.iter().map(|member| (member.name, List)).collect();
            for ages_ms in queries::ask_each(&cx, &lists, ANSWER_WITHIN).into_iter().flatten().flatten() {
                failures.take_over(ages_ms, &cx.handle);
            }
        });
    }

    fn take_over(&self, mut ages_ms: BTreeMap<String, u64>, handle: &Handle) {
        // Hold the lock while reading the members, so that the event of a later return finds the failure.
        let mut failures = locked(&self.0);
        handle.visit_members(|member| {
            if member.state != State::Dead {
                ages_ms.remove(member.name);
            }
        });
        for (name, age_ms) in ages_ms {
            if let Some(name) = Name::new(&name) {
                add(&mut failures, name, Duration::from_millis(age_ms));
            }
        }
    }

    fn ages_ms(&self) -> BTreeMap<String, u64> {
        let (failures, now) = (locked(&self.0), Instant::now());
        let kept = failures.iter().filter(|(_, until)| now < **until);
        kept.map(|(name, until)| (name.clone(), millis(KEPT_FOR.saturating_sub(*until - now)))).collect()
    }
}

/// Adds a failure of this age, if there is room. The highest age counts, so that no chain of restarts prolongs it.
fn add(failures: &mut BTreeMap<String, Instant>, name: Name, age: Duration) {
    let now = Instant::now();
    failures.retain(|_, until| now < *until);
    if failures.len() < FAILURES_MAX || failures.contains_key(name.as_str()) {
        let until = now + KEPT_FOR.saturating_sub(age);
        failures.entry(name.to_string()).and_modify(|known| *known = until.min(*known)).or_insert(until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_age_counts() {
        let (failures, minutes) = (Failures::default(), |n: u64| Duration::from_secs(60 * n));
        for (name, age) in [("a", 0), ("a", 30), ("a", 10), ("b", 60), ("c", 0), ("c", 99)] {
            add(&mut locked(&failures.0), Name::new(name).expect("a name"), minutes(age));
        }
        assert_eq!(failures.names(), ["a"]);
        assert!(failures.ages_ms()["a"] >= millis(minutes(30)));
    }
}
