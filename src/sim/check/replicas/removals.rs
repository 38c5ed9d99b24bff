//! Finds the durable keys of earlier generations that may come back after their owner has removed them.
//!
//! Nodes forget a removal after `tombstone_retention`, or sooner in a full store. From then on only the log of the
//! earlier generation shows that the key is gone. The value can come back if one node still holds it, and another
//! one has forgotten this log too.
//!
//! If no other node has received the removal by then, only the owner can show it. So the value stays if the owner goes
//! before a comparison has ended.
//!
//! An owner with a full store forgets a removal early, even at once. When the owner is gone, a node that has missed the
//! removal can then bring the value back in the same way.

use std::collections::BTreeSet;

use super::{LogId, present_log};
use crate::config::Limits;
use crate::node::Node;
use crate::sim::check::census::has_small_store;
use crate::sim::check::disturbance::Disturbance;
use crate::types::{Instant, NodeId};

/// The removals of durable keys.
#[derive(Debug, Default)]
pub(super) struct Removals {
    across_generations: Vec<Removal>,
    /// The removals in the log of the value. Nodes forget such a log only if they have too many.
    within_generations: Vec<Removal>,
    /// The logs whose owners have forgotten removals early.
    of_full_owners: BTreeSet<LogId>,
    /// Whether `limits.state_owners` is set below its default, and a node has as many logs. It then forgets empty logs early.
    pub has_few_logs: bool,
}

#[derive(Debug)]
pub(super) struct Removal {
    key: Vec<u8>,
    /// The log that has the removed value.
    earlier: LogId,
    /// The log that has the removal, and its version there.
    write: (LogId, u64),
    /// The time from which on nodes may have forgotten the removal.
    forgotten_at: Instant,
    /// Whether a node that a played fault has kept from the removal has held the value since then.
    is_outlived: bool,
    /// Whether a node has lacked the earlier log since then.
    is_traceless: bool,
    /// Whether a node of another name has received the removal before then.
    is_witnessed: bool,
}

impl Removals {
    pub fn add(&mut self, key: &[u8], earlier: LogId, write: (LogId, u64), forgotten_at: Instant) {
        let key = key.to_vec();
        let all = if earlier == write.0 { &mut self.within_generations } else { &mut self.across_generations };
        let (is_outlived, is_traceless, is_witnessed) = (false, false, false);
        all.push(Removal { key, earlier, write, forgotten_at, is_outlived, is_traceless, is_witnessed });
    }

    /// Notes what a member holds of the removals that may be forgotten. This is called after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        let has_received = |(log, version): (LogId, u64)| node.watermark(log.owner, log.generation) >= version;
        if node.counters().state_removals_forgotten > 0 && has_small_store(node.params()) {
            self.of_full_owners.insert(present_log(node));
            for removal in self.across_generations.iter_mut().filter(|removal| has_received(removal.write)) {
                removal.forgotten_at = removal.forgotten_at.min(at);
            }
        }
        let logs_max = node.params().limits().state_owners;
        if logs_max < Limits::default().state_owners && node.state_used().1 >= logs_max {
            self.has_few_logs = true;
            // Such a node has forgotten a removal once it has released the emptied log of the value.
            let lacks = |log: LogId| node.watermark(log.owner, log.generation) == 0;
            for removal in self.within_generations.iter_mut().filter(|removal| at >= removal.forgotten_at) {
                removal.is_traceless |= lacks(removal.earlier);
            }
            for removal in self.across_generations.iter_mut().filter(|it| has_received(it.write) && lacks(it.earlier)) {
                removal.forgotten_at = removal.forgotten_at.min(at);
            }
        }
        for removal in self.across_generations.iter_mut().filter(|removal| at >= removal.forgotten_at) {
            removal.is_traceless |= node.watermark(removal.earlier.owner, removal.earlier.generation) == 0;
        }
    }

    /// Notes the values that a node holds after their removal may be forgotten. It need not be a member: one that a full
    /// cluster keeps out brings its values along later.
    pub fn note_stale_values(&mut self, at: Instant, node: &Node, faults: Disturbance) {
        let within = self.within_generations.iter_mut().filter(|removal| self.has_few_logs || !removal.is_witnessed);
        for removal in self.across_generations.iter_mut().chain(within) {
            let (LogId { owner, generation }, (log, version)) = (removal.earlier, removal.write);
            let has_received = || node.watermark(log.owner, log.generation) >= version;
            if at < removal.forgotten_at {
                removal.is_witnessed = removal.is_witnessed || node.me().id != owner && has_received();
            } else if !has_received() && faults.lasts_at(removal.forgotten_at) {
                let held = node.state(Instant::ZERO, owner, &removal.key);
                removal.is_outlived |= held.is_some_and(|view| view.life == generation);
            }
        }
    }

    /// Returns whether a removed value of this key may have come back. `is_gone` says that the generation of the
    /// removal has ended.
    pub fn may_be_undone(&self, owner: NodeId, key: &[u8], is_gone: bool) -> bool {
        let all = self.across_generations.iter().chain(self.within_generations.iter().filter(|_| is_gone));
        let mut of_key = all.filter(|removal| removal.earlier.owner == owner && removal.key == key);
        of_key.any(|removal| removal.is_outlived && (removal.is_traceless || is_gone && !removal.is_witnessed))
    }

    /// Returns whether the owner of a log has forgotten removals early.
    pub fn were_cut_short(&self, log: LogId) -> bool {
        self.of_full_owners.contains(&log)
    }
}
