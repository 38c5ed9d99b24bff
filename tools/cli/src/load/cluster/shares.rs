//! Divides the rumors of a load test among its publishers, and follows those other than the leader.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit_agent::protocol::load::{Publishing, Reply};
use bruit_agent::protocol::measuring::Published;
use bruit_agent::terminal::failure::{Code, Failure};

use super::inquiry::Inquiry;
use super::member::Participant;
use crate::load::Load;
use crate::time::millis;

/// The pause between two questions whether the publishers have finished, and the time that they get for a reply.
const ASK_EVERY: Duration = Duration::from_millis(100);
const REPLY_WITHIN: Duration = Duration::from_secs(2);
/// The test fails if a publisher that has not finished is silent for this long after the leader has finished.
const SILENT_MAX: Duration = Duration::from_secs(20);

/// Returns the rumors of the leader, and those of each other publisher. The leader takes the remainder of the rate.
pub fn divided(load: &Load, run: u32) -> [Publishing; 2] {
    let others = load.publishers as u32 - 1;
    let each = load.rate / (others + 1);
    [load.rate - each * others, each].map(|rate| Publishing {
        run,
        rumors: Load { rate, ..*load }.schedule().rumors,
        rate: rate.max(1),
        size: load.size,
        class: load.class,
        flat_out_ms: load.flat_out.then(|| millis(load.duration)),
    })
}

/// The last known progress of the publishers other than the leader, by name.
#[derive(Debug, Default)]
pub struct Shares(BTreeMap<String, Published>);

impl Shares {
    /// Makes the first agents publish. `ready` begins with the leader if there are several publishers.
    ///
    /// # Errors
    /// If there are too few agents, or one does not begin.
    pub fn begin(
        inquiry: &mut Inquiry,
        ready: &[Participant],
        load: &Load,
        share: Publishing,
    ) -> Result<Self, Failure> {
        let others = ready.iter().map(|agent| agent.name.clone()).filter(|name| *name != inquiry.info.name);
        let names: Vec<String> = others.take(load.publishers - 1).collect();
        if names.len() + 1 < load.publishers {
            let cause = format!("there cannot be {} publishers among {} agents", load.publishers, names.len() + 1);
            return Err(Failure::new(Code::NotMet, cause).advise("lower --publishers, or start more agents"));
        }
        let mut shares = Self(names.iter().map(|name| (name.clone(), Published::default())).collect());
        if !names.is_empty() {
            let replies = inquiry.share(names.clone(), share)?;
            if let Some(name) = names.iter().find(|name| !replies.contains_key(*name)) {
                return Err(failed(name, "it does not answer"));
            }
            shares.note(&replies)?;
        }
        Ok(shares)
    }

    /// Notes the progress in some replies.
    ///
    /// # Errors
    /// If a publisher cannot go on.
    pub fn note(&mut self, replies: &BTreeMap<String, Reply>) -> Result<(), Failure> {
        for (name, known) in &mut self.0 {
            match replies.get(name) {
                Some(Reply { published: Some(published), .. }) => known.clone_from(published),
                Some(Reply { cannot: Some(why), .. }) if !known.over => return Err(failed(name, why)),
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    /// Waits until all have finished.
    ///
    /// # Errors
    /// If one is silent for long. The number of its rumors is unknown then, and with it every share of the report.
    pub fn finish(&mut self, inquiry: &mut Inquiry) -> Result<(), Failure> {
        let mut heard_at = Instant::now();
        while let Some(name) = self.0.iter().find(|(_, known)| !known.over).map(|(name, _)| name.clone()) {
            if heard_at.elapsed() > SILENT_MAX {
                return Err(failed(&name, "it does not answer"));
            }
            std::thread::sleep(ASK_EVERY);
            let replies = inquiry.progress(REPLY_WITHIN)?;
            if replies.contains_key(&name) {
                heard_at = Instant::now();
            }
            self.note(&replies)?;
        }
        Ok(())
    }

    /// Returns the sum of the leader's progress and that of the others.
    pub fn with(&self, leader: &Published) -> Published {
        self.0.values().cloned().fold(leader.clone(), Published::plus)
    }

    /// Returns how many rumors an agent has published, if it is one of these publishers.
    pub fn of(&self, name: &str) -> Option<u64> {
        self.0.get(name).map(|known| known.published)
    }
}

fn failed(name: &str, why: &str) -> Failure {
    Failure::new(Code::Unreachable, format_args!("the publisher `{name}` has dropped out: {why}"))
        .advise("see its log; the test needs all its publishers")
}
