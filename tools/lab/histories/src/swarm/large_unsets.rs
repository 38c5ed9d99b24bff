//! Gives some histories values so short that an unset, or a write over concurrent values, needs several entries, and lets other writes meet its steps.

use bruit::internals::Rng;
use bruit::{Class, MergeRule, Span};

use super::history::History;
use super::one_of;
use super::{Share, SharedDeed, Step};

/// One in this many histories about shared keys has short values.
const ONE_IN: u32 = 3;
/// The value of `limits.state_value`. An entry can then list five writes, or two additions to a counter and a proposal.
const SHORT_VALUES: u32 = 104;

impl History {
    /// Sometimes shortens the values. All nodes then write to a key, one unsets it, and some write again at that moment.
    /// If values replace each other, all nodes may write twice, and the one may set the key instead.
    pub(super) fn draw_large_unsets(&mut self, rng: &mut Rng) {
        if rng.below(ONE_IN) > 0 {
            return;
        }
        self.plan.limits.state_value = SHORT_VALUES;
        let of_parts = [MergeRule::Counter, MergeRule::Set, MergeRule::Set, MergeRule::Max];
        let mut rules: Vec<_> = (0..=rng.below(3)).map(|_| one_of(rng, &of_parts)).collect();
        rules.push(one_of(rng, &[MergeRule::Conflict, MergeRule::Conflict, MergeRule::Latest]));
        for rule in rules {
            let (key, nodes, began) = (rng.below(2) as u8, self.plan.nodes, self.random_time(rng));
            let mut write = |rng: &mut Rng, at: Span, host: u32, is_unset: bool| {
                let deed = match rule {
                    _ if is_unset => SharedDeed::Unset,
                    MergeRule::Counter => SharedDeed::Add(1),
                    MergeRule::Set => SharedDeed::Insert(rng.below(3) as u8),
                    _ => SharedDeed::Set(rng.below(4) as u16),
                };
                self.plan.steps.push((at, Step::Share(host, Share::draw(rng, Class::Urgent, (rule, key), deed))));
            };
            (0..nodes).for_each(|host| write(rng, began, host, false));
            let mut at = began + Span::millis(one_of(rng, &[5, 50, 2_000]));
            if rule.replaces() && rng.below(2) == 0 {
                (0..nodes).for_each(|host| write(rng, at, host, false));
                at = at + Span::millis(one_of(rng, &[5, 50, 2_000]));
            }
            let (unsetter, is_unset) = (rng.below(nodes), !rule.replaces() || rng.below(2) == 0);
            write(rng, at, unsetter, is_unset);
            for _ in 0..rng.below(4) {
                let (after, other) = (Span::millis(rng.below(3).into()), rng.below(nodes));
                let (host, is_unset) = (one_of(rng, &[unsetter, other, other]), rng.below(4) == 0);
                write(rng, at + after, host, is_unset);
            }
        }
    }
}
