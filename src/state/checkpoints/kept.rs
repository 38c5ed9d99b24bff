//! Selects the logs of totals that stay beside a new [checkpoint](super).

use super::digests::is_covered;
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::LogKind;

/// Marks the logs whose [totals](crate::state::shared) a checkpoint of this era cannot replace:
///
/// - A checkpoint has one entry for each key. If concurrent writes have different merge rules, it merges only those
///   of one rule.
/// - An unset must stay as long as one of its targets can still be live.
pub(super) fn totals_to_keep(keys: Reader<'_>, era: u32, kept: &mut Marks<LogSlot>) {
    kept.clear();
    let store = keys.store;
    let is_candidate = |held: &Held<'_>| is_total(held) && is_covered(&held.stamp, era);
    let mut from = EntrySlot::FIRST;
    while let Some(first) = keys.next_key_with(from, is_candidate) {
        from = first.slot.next();
        if keys.contributions_to(first.key).filter(is_candidate).all(|held| held.head.rule == first.head.rule) {
            continue;
        }
        let all = || keys.counting(first.key).filter(is_candidate);
        let rank = |held: &Held<'_>| (held.stamp.log().kind() != LogKind::Checkpoint, held.head.rule as u8);
        let rule = all().min_by_key(rank).map(|held| held.head.rule);
        all().filter(|held| Some(held.head.rule) != rule).for_each(|held| kept.insert(store.get(held.slot).log()));
    }
    // Iterate to a fixed point: keeping one log may require keeping the logs that unset its totals.
    loop {
        let has_target = |held: Held<'_>, kept: &Marks<LogSlot>| {
            held.named_stamps().any(|target| match target.log().kind() {
                LogKind::Checkpoint => false,
                LogKind::Totals => {
                    target.log().era() > era
                        || store.find_log(target.owner, target.life).is_some_and(|log| kept.contains(log))
                }
                LogKind::Named | LogKind::Values => target.log().era() > era || keys.may_count(held.key, &target),
            })
        };
        let mut is_last = true;
        for log in store.logs() {
            let id = store.log(log).id();
            let may_go = id.kind() == LogKind::Totals && id.era() <= era && !kept.contains(log);
            if may_go && keys.held_in(log).any(|held| has_target(held, kept)) {
                kept.insert(log);
                is_last = false;
            }
        }
        if is_last {
            return;
        }
    }
}
