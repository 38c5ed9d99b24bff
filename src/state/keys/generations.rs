//! Remembers the generations of this node's name that contributions have mentioned. A new process must take a higher
//! one, even if no member and no log has them any more: an old unset would otherwise remove its new writes, and an
//! old durable attribute would seem later than they are.

use crate::state::encoding::{Contribution, Dot, DurableKey, Removals, elements_of, generation_in};
use crate::state::reader::Reader;
use crate::state::store::{LogId, LogKind};
use crate::types::{Incarnation, MergeRule, NodeId};

/// The highest generation of each bit length. So an implausibly high one does not hide the others.
#[derive(Debug, Default)]
pub(crate) struct Generations([u32; u32::BITS as usize]);

impl Generations {
    /// Notes the mentions of `me` in a contribution to `log` that has been stored.
    pub(in crate::state) fn note(&mut self, me: NodeId, (log, key): (LogId, &[u8]), contribution: &Contribution<'_>) {
        let mut note = |log: LogId| {
            if let (true, Some(bits)) = (log.owner == me, log.generation.checked_ilog2()) {
                self.0[bits as usize] = self.0[bits as usize].max(log.generation);
            }
        };
        if let Some(DurableKey { owner, .. }) = DurableKey::read(key) {
            note(LogId { owner, generation: generation_in(contribution.head.clock) });
        }
        contribution.named_stamps().for_each(|stamp| note(stamp.log()));
        if contribution.head.rule == MergeRule::Set {
            Removals::of(contribution.content).map(Dot::log).for_each(&mut note);
            if log.kind() == LogKind::Named {
                elements_of(log.owner, contribution.content).for_each(|(dot, _)| note(dot.log()));
            }
        }
    }

    /// Returns the highest generation of the name `me` that occurs in the stored logs, contributions or checkpoint, as
    /// an incarnation without refutations.
    ///
    /// `known` is the highest incarnation of the name in the member tables. A generation in a contribution or a
    /// checkpoint is ignored if it is implausibly far above it.
    pub fn highest(&self, keys: Reader<'_>, me: NodeId, known: Incarnation) -> Incarnation {
        let in_logs = Incarnation::new(keys.store.last_generation_of(me).unwrap_or(0), 0);
        let mentioned = self.0.into_iter().chain([keys.installed.last_generation(keys.store, me)]);
        let mentioned = mentioned.map(|generation| Incarnation::new(generation, 0));
        mentioned.filter(|generation| generation.plausible_after(known.max(in_logs))).fold(in_logs, Incarnation::max)
    }
}
