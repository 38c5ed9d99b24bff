//! Finds the durable attributes that may stay although a write with a time to live has replaced them. A member that has
//! missed such a write until it expired needs a few seconds with a *witness*, which has held it.

use std::collections::BTreeSet;

use super::LogId;
use crate::node::Node;
use crate::sim::check::disturbance::Disturbance;
use crate::types::{BootId, Instant, Span};

/// The "few seconds" of the manual.
const WITNESS_NEEDED_FOR: Span = Span::secs(5);

/// The writes with a time to live that have replaced a durable value of the same log.
#[derive(Debug, Default)]
pub(super) struct Overwrites {
    all: Vec<Overwrite>,
    /// Whether a link loses most datagrams, so that a witness is of no use.
    pub has_heavy_loss: bool,
}

#[derive(Debug)]
struct Overwrite {
    at: Instant,
    log: LogId,
    version: u64,
    key: Vec<u8>,
    witnesses: BTreeSet<BootId>,
    /// The last step of a witness as a member, without heavy loss.
    witnessed_at: Instant,
    /// When the watermark of a member that holds the old value has first passed the write, after a played fault.
    missed_at: Option<Instant>,
}

impl Overwrites {
    pub fn add(&mut self, at: Instant, by: BootId, (log, version): (LogId, u64), key: &[u8]) {
        let (key, witnesses) = (key.to_vec(), BTreeSet::from([by]));
        self.all.push(Overwrite { at, log, version, key, witnesses, witnessed_at: at, missed_at: None });
    }

    /// Notes what a member holds after a step.
    pub fn stepped(&mut self, at: Instant, node: &Node, faults: Disturbance) {
        for write in &mut self.all {
            let (LogId { owner, generation }, boot) = (write.log, node.me().boot);
            if write.witnesses.contains(&boot) {
                if !self.has_heavy_loss {
                    write.witnessed_at = at;
                }
            } else if let Some(held) = node.state(Instant::ZERO, owner, &write.key) {
                if (held.life, held.version) >= (generation, write.version) {
                    write.witnesses.insert(boot);
                } else if node.watermark(owner, generation) >= write.version && faults.lasts_at(write.at) {
                    write.missed_at.get_or_insert(at);
                }
            }
        }
    }

    /// Whether all witnesses of a write have gone too soon after a member had missed it.
    pub fn has_lost_witnesses(&self, log: LogId, version: u64) -> bool {
        let mut writes = self.all.iter().filter(|write| (write.log, write.version) == (log, version));
        writes.any(|write| write.missed_at.is_some_and(|at| write.witnessed_at < at + WITNESS_NEEDED_FOR))
    }
}
