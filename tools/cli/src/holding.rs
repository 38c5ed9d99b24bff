//! The options `--wait` and `--stored` of the commands that write, and the words for their result.

use std::time::Duration;

use bruit_agent::protocol::ANSWER_WITHIN;
use bruit_agent::protocol::state::asked::WaitHeld;
use bruit_agent::protocol::state::documents::Held;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{count, micros, named};

use crate::time::Time;
use crate::time::millis;
use crate::words::zone;

/// The advice if members are up, but do not answer.
pub const TESTS_LINKS: &str = "`bruit doctor` tests the links between the members";

/// The reasons why a member cannot store a write: as the agent names them, in words, and with the remedy.
const INABILITIES: [(&str, &str, &str); 2] = [
    ("no_folder", "no data folder", "start more agents with --data-dir, or wait for a lower share"),
    ("disk_fails", "a disk that fails", "`bruit doctor` at a member says why its disk fails"),
];

// No doc comment: clap would take it for the description of the command.
#[derive(Debug, clap::Args)]
pub struct Holding {
    /// Wait until this share of the members holds the write, as in 100%. A member with a data folder counts when it
    /// has stored it. The whole is the number of voters that the agent declares (see `bruit agent --voters`), or else
    /// the members that are up
    #[arg(long, value_name = "SHARE", value_parser = share)]
    wait: Option<f64>,
    /// With --wait, do not count members without a data folder
    #[arg(long, requires = "wait")]
    stored: bool,
    /// Return as soon as the agent holds the write, although a crash of the agent could still lose it
    #[arg(long, conflicts_with = "wait")]
    pub quick: bool,
    /// How long to wait until the write is kept, or with --wait until enough members hold it
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub timeout: Time,
}

fn share(text: &str) -> Result<f64, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok()).map(|n| n / 100.0);
    let share = percent.or_else(|| text.parse().ok());
    share.filter(|share| (0.0..=1.0).contains(share)).ok_or_else(|| "0% to 100%, or 0 to 1, is expected".to_owned())
}

impl Holding {
    /// Returns what the agent shall wait for, if anything.
    pub fn waits(&self) -> Option<WaitHeld> {
        self.wait.map(|wait| WaitHeld { wait, stored: self.stored, timeout_ms: Some(millis(*self.timeout)) })
    }

    /// Returns how long the agent shall wait, in milliseconds.
    pub fn timeout_ms(&self) -> u64 {
        millis(*self.timeout)
    }

    /// Returns how long the agent may take for its answer.
    pub fn patience(&self) -> Duration {
        ANSWER_WITHIN.saturating_add(*self.timeout)
    }

    /// Fails if too few members hold `what`, such as `the write`. `see` is a command that shows more.
    pub fn judge(&self, held: Option<&Held>, what: &str, see: &str) -> Result<(), Failure> {
        let (Some(held), Some(share)) = (held.filter(|held| !held.met), self.wait) else { return Ok(()) };
        let timeout = self.timeout;
        if !held.ready {
            let cause = format!("the agent is not ready after {timeout}, and may not know all members of its cluster");
            let advice = format!("{what} is made and will spread, so do not repeat it; see `bruit doctor` and `{see}`");
            return Err(Failure::new(Code::NotMet, cause).advise(advice));
        }
        let counted = if held.voters { "voters" } else { "members" };
        let (so_many, percent) = (format!("{} of {} {counted}", held.held, held.of), share * 100.0);
        if held.stranded {
            let cause = format!("the agent is stranded, and only {so_many} hold {what}");
            let advice = format!(
                "{what} is made, and spreads when the others are back; if they are gone for good, run `bruit remove --missing`; see `{see}`"
            );
            return Err(Failure::new(Code::NotMet, cause).advise(advice));
        }
        let have = if held.stored { format!("have {what} on disk") } else { format!("hold {what}") };
        if !held.unable.is_empty() {
            let mut cause = format!("{so_many} {have}, and not {percent} %");
            let mut advice = format!("{what} is made and continues to spread");
            for (why, words, remedy) in INABILITIES {
                let unable = held.unable.iter().filter(|unable| unable.why == why);
                let names: Vec<String> = unable.map(|unable| unable.name.clone()).collect();
                if !names.is_empty() {
                    cause += &format!("; {words}: {}", named(&names));
                    advice += &format!("; {remedy}");
                }
            }
            return Err(Failure::new(Code::NotMet, cause).advise(advice));
        }
        let cause = format!("{so_many} {have} after {timeout}, and not {percent} %");
        let missing = if held.missing.is_empty() {
            "the other voters, or the members that the agent remembers, are not up".to_owned()
        } else {
            format!("it is missing at {}", held.missing.join(", "))
        };
        Err(Failure::new(Code::NotMet, cause)
            .advise(format!("{what} continues to spread; {missing}; see `{see}`; {TESTS_LINKS}")))
    }
}

/// Says so if a confirmed write ends with its agent.
pub fn note_if_only_in_memory(is_only_in_memory: bool) {
    if is_only_in_memory {
        eprintln!("note: this is only in the memory of the agent, which has no data folder and no other member");
    }
}

/// Returns the line that says how many members hold a write, or nothing if the command has not waited.
pub fn text(held: Option<&Held>) -> String {
    let Some(held) = held else { return String::new() };
    let zones: Vec<String> = held.by_zone.iter().map(|z| format!("{} {} of {}", zone(&z.zone), z.held, z.of)).collect();
    let (counted, in_zones) = if held.voters { (" voters", "all members: ") } else { ("", "") };
    // Show zones only if there are several.
    let zones = if zones.len() > 1 { format!(" ({in_zones}{})", zones.join(", ")) } else { String::new() };
    let (took, asked) = (micros((held.took_ms * 1e3) as u64), count(held.datagrams, "datagram"));
    let verb = if held.stored { "stored" } else { "held" };
    format!("{verb} by {} of {}{counted}{zones} after {took}; asked with {asked}\n", held.held, held.of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_are_told_apart_from_the_members_of_zones() {
        let zones = [("eu", 3), ("us", 2)].map(|(zone, n)| serde_json::json!({"zone": zone, "held": n, "of": n}));
        let held = serde_json::json!({
            "met": true, "held": 3, "of": 3, "voters": true, "by_zone": zones, "missing": [], "took_ms": 1, "datagrams": 4,
            "ready": true, "stranded": false, "stored": false, "unable": []
        });
        let text = text(Some(&serde_json::from_value(held).expect("a document")));
        assert!(text.starts_with("held by 3 of 3 voters (all members: eu 3 of 3, us 2 of 2) after"), "{text}");
    }

    #[test]
    fn shares_are_percentages_or_fractions() {
        for (text, expected) in [("100%", 1.0), ("50 %", 0.5), ("0.25", 0.25), ("1", 1.0), ("0%", 0.0)] {
            assert_eq!(share(text), Ok(expected), "{text}");
        }
        for text in ["", "%", "101%", "-1%", "100", "all", "nan", "NaN%"] {
            assert!(share(text).is_err(), "{text}");
        }
    }
}
