//! Uses the agents as programs do: publishes rumors and writes keys, at random agents.

use std::time::Duration;

use bruit::internals::Rng;
use bruit_agent::terminal::failure::Failure;
use serde_json::{Value, json};

use super::Plan;
use super::features::Feature;
use super::fleet::Fleet;
use super::ledger::Ledger;
use super::record::Record;

/// The key of the shared counter to which all agents add.
pub const COUNTER: &str = "soak/counter";
/// The prefix of the shared keys that are written once, and must be there at the end.
pub const KEPT: &str = "soak/kept-";
/// The most keys with the prefix [`KEPT`].
const KEPT_MAX: u32 = 400;
/// The number of different shared keys that the agents write again and again, besides the counter. Each agent also
/// writes as many attributes, which are keys that only this agent can write.
const KEYS: u32 = 40;
const WRITE_EVERY: Duration = Duration::from_millis(250);
/// With [`Feature::Traffic`], the rate of rumors is the planned one times one of these factors.
const FACTORS: [f64; 6] = [0.0, 0.02, 0.1, 1.0, 1.0, FACTOR_MAX];
pub const FACTOR_MAX: f64 = 10.0;
/// With [`Feature::Traffic`], the rate of rumors changes after this time.
const RATE_LASTS: Duration = Duration::from_secs(15);
/// The most rumors that are published before other things get their turn.
const RUMORS_AT_ONCE: usize = 32;
/// One publication in this many is a burst of as many rumors, which travel in batches.
const BURST: usize = 40;

/// The instance that has accepted a write, and the time of the request.
type Written = (usize, Duration);

/// The source of all requests.
#[derive(Debug)]
pub struct Requests {
    rng: Rng,
    rates: Rng,
    /// The present rate of rumors, per second, and the time at which it changes.
    rate: (f64, Duration),
    rumor_at: Duration,
    write_at: Duration,
    keep_at: Duration,
    additions: Vec<Written>,
    kept: Vec<(String, Written)>,
}

impl Requests {
    pub fn new(plan: &Plan, now: Duration) -> Self {
        let changes_at = if plan.features.has(Feature::Traffic) { now + RATE_LASTS } else { Duration::MAX };
        Self {
            rng: plan.rng("requests"),
            rates: plan.rng("rates"),
            rate: (f64::from(plan.rumors), changes_at),
            rumor_at: now,
            write_at: now,
            keep_at: now,
            additions: Vec::new(),
            kept: Vec::new(),
        }
    }

    /// Makes the requests that are due.
    pub fn step(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let now = record.now();
        if now >= self.rate.1 {
            let factor = FACTORS[self.rates.below(FACTORS.len() as u32) as usize];
            (self.rate, self.rumor_at) = ((f64::from(fleet.plan.rumors) * factor, now + RATE_LASTS), now);
            record.note(format_args!("{} rumors a second", self.rate.0));
        }
        for _ in 0..RUMORS_AT_ONCE {
            if self.rate.0 == 0.0 || now < self.rumor_at {
                break;
            }
            self.rumor_at += Duration::from_secs_f64(1.0 / self.rate.0);
            self.publish(fleet, record)?;
        }
        if now >= self.write_at && !fleet.plan.has_churn {
            self.write_at += WRITE_EVERY;
            self.write(fleet, record)?;
        }
        if now >= self.keep_at {
            self.keep_at = now + (fleet.plan.time / KEPT_MAX).max(WRITE_EVERY);
            let key = format!("{KEPT}{}", self.kept.len());
            let request = json!({ "cmd": "set", "key": key, "value": key });
            if let Some((written, _)) = self.ask("set a lasting key", &request, fleet, record)? {
                record.note(format_args!("instance {} writes {key}", written.0));
                self.kept.push((key, written));
            }
        }
        Ok(())
    }

    /// Returns the lowest and the highest value that the counter may have.
    pub fn counter(&self, ledger: &Ledger) -> (i64, i64) {
        let sent = self.additions.iter().filter(|(instance, at)| ledger.was_sent(*instance, *at)).count();
        (sent as i64, self.additions.len() as i64)
    }

    /// Returns the keys with the prefix [`KEPT`] that have reached other members.
    pub fn kept(&self, ledger: &Ledger) -> Vec<String> {
        let sent = self.kept.iter().filter(|(_, (instance, at))| ledger.was_sent(*instance, *at));
        sent.map(|(key, _)| key.clone()).collect()
    }

    /// Sends a request to a random running agent. If the agent refuses, counts the refusal and returns `None`.
    fn ask(
        &mut self,
        act: &'static str,
        request: &Value,
        fleet: &mut Fleet<'_>,
        record: &mut Record,
    ) -> Result<Option<(Written, Value)>, Failure> {
        let (running, at) = (fleet.running(), record.now());
        let Some(&seat) = running.get(self.rng.next_u32() as usize % running.len().max(1)) else { return Ok(None) };
        let Some(answer) = fleet.ask(seat, request)? else { return Ok(None) };
        record.count(act);
        Ok((!record.is_refused(act, &answer)).then(|| ((fleet.agents[&seat].instance, at), answer)))
    }

    fn publish(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let class = ["urgent", "normal", "bulk"][self.rng.below(3) as usize];
        let payload = "x".repeat(self.rng.below(200) as usize);
        let request = json!({ "cmd": "publish", "topic": "soak", "class": class, "payload": payload });
        let times = if self.rng.below(BURST as u32) == 0 { BURST } else { 1 };
        let (running, at) = (fleet.running(), record.now());
        let Some(&seat) = running.get(self.rng.next_u32() as usize % running.len().max(1)) else { return Ok(()) };
        let answers = fleet.process(seat).map(|process| process.ask_at_once(&request, times)).transpose()?;
        for answer in answers.into_iter().flatten() {
            record.count("publish");
            if !record.is_refused("publish", &answer) {
                let rumor = (boot(&answer), answer["sequence"].as_u64().unwrap_or_default());
                record.ledger.published(fleet.agents[&seat].instance, rumor, at);
            }
        }
        Ok(())
    }

    fn write(&mut self, fleet: &mut Fleet<'_>, record: &mut Record) -> Result<(), Failure> {
        let key = self.rng.below(KEYS);
        let (own, all, value) = (format!("soak/own-{key}"), format!("soak/all-{key}"), self.rng.next_u32().to_string());
        let (act, request) = match self.rng.below(10) {
            0..=2 => ("add to a counter", json!({ "cmd": "set", "key": COUNTER, "add": 1 })),
            3..=5 => ("set an own key", json!({ "cmd": "set", "key": own, "value": value, "mine": true })),
            6 | 7 => ("set a shared key", json!({ "cmd": "set", "key": all, "value": value })),
            8 => ("unset", json!({ "cmd": "unset", "key": all })),
            _ => ("unset", json!({ "cmd": "unset", "key": own, "mine": true })),
        };
        let written = self.ask(act, &request, fleet, record)?.map(|(written, _)| written);
        self.additions.extend(written.filter(|_| request["key"] == COUNTER));
        Ok(())
    }
}

/// Returns the low half of the publisher's boot id from an agent's line or answer about a rumor. The boot id is a
/// random number that changes at each start.
pub fn boot(line: &Value) -> u32 {
    line["boot"].as_str().and_then(|boot| u32::from_str_radix(boot, 16).ok()).unwrap_or_default()
}
