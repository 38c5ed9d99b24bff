//! Checks that a store recovers its room: once all faults are repaired and absent members are forgotten, a fold that is
//! needed succeeds.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::{NodeHooks, ParamsFields, ParamsHooks};
use bruit::{Instant, MergeRule, Node, Phase, Span};
use bruit_sim::{HostId, Observer, World};

use super::census::lacks_room_for;
use super::excuses::{Excuse, Judgements, first_of};
use super::{Check, Violation, violations};

/// The longest `down_retention` that is over before a random history gives up waiting.
const RETENTION_MAX: Span = Span::secs(60);

/// Returns a violation of [`Check::Capacity`] for each member at which a fold still waits, or whose store is full of totals
/// that a fold would free. The result is valid once [`disquiet`](super::disquiet) finds nothing. `lacks_seats` says that the
/// running voters hold no majority of the seats.
pub(crate) fn unfolded<O: Observer>(
    world: &World<O>,
    lacks_seats: bool,
    judgements: &mut Judgements,
) -> Vec<Violation> {
    if world.network.is_cut() {
        return Vec::new();
    }
    let members: Vec<(HostId, &Node)> = world.running().filter(|(_, node)| node.phase() == Phase::Joined).collect();
    let lacks_majority =
        lacks_seats || may_be_stranded(world) || members.iter().any(|(_, node)| lacks_voters(node, &members));
    let excuse = members.iter().find_map(|(_, node)| {
        first_of([
            (Excuse::FOLD_WHILE_STRANDED, lacks_majority && node.stranded().is_some()),
            (Excuse::FOLD_IN_FULL_STORE, lacks_room_for(node, checkpoint_len(node))),
            (
                Excuse::FOLD_AWAITS_ABSENT,
                node.params().down_retention() > RETENTION_MAX && node.folding().waits_for.is_some(),
            ),
        ])
    });
    let judge = |(host, node): &(HostId, &Node)| Some((*host, judgements.judge("room", wrong(node), excuse)?));
    violations([(Check::Capacity, members.iter().filter_map(judge).collect())], world.now())
}

/// Returns whether half of all names that have ever voted are no members now. Without declared voters, all names count.
fn may_be_stranded<O: Observer>(world: &World<O>) -> bool {
    let votes = |host: &HostId| {
        let spec = world.spec(*host);
        let tags = spec.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        spec.params.voters().is_none_or(|voters| voters.include(tags))
    };
    let is_member = |host: &HostId| world.node(*host).is_some_and(|node| node.phase() == Phase::Joined);
    let names: BTreeSet<_> = world.hosts().filter(votes).map(|host| world.id(host)).collect();
    world.hosts().filter(votes).filter(is_member).count() * 2 <= names.len()
}

/// Returns whether no more than half of the voters that a node declares are members.
fn lacks_voters(node: &Node, members: &[(HostId, &Node)]) -> bool {
    node.params().voters().is_some_and(|voters| {
        let running = members.iter().filter(|(_, member)| voters.include(member.me().tags()));
        running.count() as u32 * 2 <= voters.count()
    })
}

fn wrong(node: &Node) -> Option<String> {
    if let Some(stranded) = node.stranded() {
        return Some(format!("is still stranded with {stranded}"));
    }
    if let Some(member) = node.folding().waits_for {
        return Some(format!("still waits for {member:?} to fold"));
    }
    let (used, limit) = (node.state_used().0, node.params().limits().state_keys);
    let foldable = if used >= limit { foldable_totals(node) } else { 0 };
    (foldable >= limit / 4).then(|| format!("holds {used} entries, of which a fold would free {foldable}"))
}

/// Returns the entries of a checkpoint of all logs: one for each counter, maximum and minimum, a manifest and a seal.
fn checkpoint_len(node: &Node) -> u32 {
    let views = core::iter::successors(node.next_state_from(Instant::ZERO, 0), |(slot, _)| {
        node.next_state_from(Instant::ZERO, slot + 1)
    });
    let is_total = |rule| matches!(rule, MergeRule::Counter | MergeRule::Max | MergeRule::Min);
    let keys = views.map(|(_, view)| view.key).filter(|key| node.shared_contributions(key).any(|it| is_total(it.rule)));
    keys.collect::<BTreeSet<_>>().len() as u32 + 2
}

/// Returns the number of contributions of departed writers to counters, maximums and minimums, except one for each key.
fn foldable_totals(node: &Node) -> u32 {
    let (mut counts, mut from) = (BTreeMap::<&[u8], u32>::new(), 0);
    while let Some((slot, view)) = node.next_state_from(Instant::ZERO, from) {
        from = slot + 1;
        let rule = node.shared(view.key).filter(|_| view.shared).map(|(rule, _)| rule);
        // A process keeps its logs when it begins another generation.
        let is_up = node.member(view.owner).is_some_and(|it| it.state.is_up() && Some(it.boot) == node.writer_at(slot));
        if matches!(rule, Some(MergeRule::Counter | MergeRule::Max | MergeRule::Min)) && !is_up {
            *counts.entry(view.key).or_default() += 1;
        }
    }
    counts.values().map(|count| count - 1).sum()
}
