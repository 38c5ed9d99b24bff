//! Names the members and the links that have held a load test back.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit_agent::protocol::view::Route;
use bruit_agent::terminal::output::{BOLD, Paint, named, percent};
use serde::Serialize;

/// The text has at most this many links. The JSON document has all.
const LINKS_MAX: usize = 10;

/// The members and links that were too slow during a load test.
#[derive(Debug, Default, Serialize)]
pub struct Hindrances {
    /// The members for which the publishers have stopped waiting.
    pub left_behind: BTreeSet<String>,
    /// The links that were lossy or congested.
    pub links: Vec<SlowLink>,
}

/// A link that has held the rumors back.
#[derive(Debug, Serialize)]
pub struct SlowLink {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The share of lost packets, from 0 to 1, if the link is lossy.
    pub loss: Option<f64>,
    /// Whether the sender has slowed down, because the link or its receiver took no more.
    pub congested: bool,
}

impl Hindrances {
    /// Adds what the agent `from` has measured on the way to a member, in a run that began `running_for` ago.
    pub fn add(&mut self, from: &str, to: &str, route: &Route, running_for: Duration) {
        let is_of_run = |ago_ms: Option<u64>| ago_ms.is_some_and(|ms| Duration::from_millis(ms) < running_for);
        if is_of_run(route.left_behind_ms) {
            self.left_behind.insert(to.to_owned());
        }
        let (loss, congested) = (route.high_loss(), is_of_run(route.link.and_then(|link| link.congested_ms)));
        if loss.is_some() || congested {
            self.links.push(SlowLink { from: from.to_owned(), to: to.to_owned(), loss, congested });
        }
    }

    /// Returns a line for the members, and one for each link. Returns nothing if there are none.
    pub fn text(&self, paint: Paint) -> String {
        let slow: Vec<String> = self.left_behind.iter().cloned().collect();
        let members = (!slow.is_empty()).then(|| format!("too slow, and left behind: {}", named(&slow)));
        let links = self.links.iter().take(LINKS_MAX).map(|link| {
            let loss = link.loss.map(|loss| format!("lost {} of its packets", percent(loss)));
            let faults: Vec<String> =
                link.congested.then(|| "was congested".to_owned()).into_iter().chain(loss).collect();
            format!("the link from {} to {} {}", link.from, link.to, faults.join(", and "))
        });
        let rest = self
            .links
            .len()
            .checked_sub(LINKS_MAX + 1)
            .map(|rest| format!("and {} more, which --json lists", rest + 1));
        let lines: String = members.into_iter().chain(links).chain(rest).map(|line| format!("  {line}\n")).collect();
        if lines.is_empty() { lines } else { format!("\n{}\n{lines}", paint.paint(BOLD, "held back by:")) }
    }
}
