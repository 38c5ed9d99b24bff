//! Checks that the view of each member shows the members and keys that the member holds, once all faults are repaired
//! and all updates have spread.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::{NodeHooks, is_reserved};
use bruit::net::{View, ViewValue};
use bruit::{Instant, MergeRule, Node, SharedValue};
use bruit_sim::{Observer, World};

use super::census::Census;
use super::excuses::{Excuse, Judgements};
use super::{Check, Violation, violations};

/// The values of a node or a view, by a description of each.
type Facts = BTreeMap<String, String>;

/// Returns a violation of [`Check::Replicas`] for each member whose view differs from its tables.
pub(crate) fn outdated<O: Observer>(world: &World<O>, judgements: &mut Judgements) -> Vec<Violation> {
    let mut found = Vec::new();
    let census = Census::take(world);
    for process in census.members() {
        let host = process.host;
        let Some((node, view)) = world.node(host).zip(world.view(host)) else { continue };
        let (shown, held) = (shown(view), held(node));
        let differs = shown.keys().chain(held.keys()).find(|what| shown.get(*what) != held.get(*what));
        let wrong =
            differs.map(|what| format!("its view has {:?} as {what}, not {:?}", shown.get(what), held.get(what)));
        let is_any_full = census.members().any(|other| other.side == process.side && other.state_full);
        let excuse = is_any_full.then_some(Excuse::VIEW_OF_FULL_STORE);
        found.extend(judgements.judge("view", wrong, excuse).map(|what| (host, what)));
    }
    violations([(Check::Replicas, found)], world.now())
}

fn text(bytes: &[u8]) -> String {
    bytes.escape_ascii().to_string()
}

fn set_text<'a>(elements: impl Iterator<Item = &'a [u8]>) -> String {
    let mut elements: Vec<String> = elements.map(text).collect();
    elements.sort_unstable();
    elements.join(",")
}

fn shown(view: &View) -> Facts {
    let merged = |value: &ViewValue| match value.conflict() {
        Some(values) => format!("a conflict of {}", set_text(values)),
        None => text(value.as_bytes()) + &set_text(value.elements()),
    };
    let mut facts: Facts =
        view.keys("").map(|(key, value)| (format!("the key {}", text(key)), merged(value))).collect();
    for member in view.members() {
        let tags: Vec<_> = member.tags().collect();
        facts.insert(format!("the member {}", member.name()), format!("{:?}", (member.boot(), member.addr(), tags)));
        for (key, value) in member.attributes() {
            facts.insert(format!("{} of {}", text(key), member.name()), text(value.as_bytes()));
        }
    }
    facts
}

fn held(node: &Node) -> Facts {
    let (mut facts, mut names, mut next_slot) = (Facts::new(), BTreeMap::new(), 0);
    for member in node.member_slots().filter_map(|slot| node.member_at(slot)).filter(|member| member.state.is_up()) {
        let tags: Vec<_> = member.tags().collect();
        facts.insert(format!("the member {}", member.name), format!("{:?}", (member.boot, member.addr, tags)));
        names.insert(member.id, member.name);
    }
    while let Some((slot, entry)) = node.next_state_from(Instant::ZERO, next_slot) {
        next_slot = slot + 1;
        if is_reserved(entry.key) {
            continue;
        }
        if entry.shared {
            facts.extend(shared(node, entry.key).map(|value| (format!("the key {}", text(entry.key)), value)));
        } else if let Some(name) = names.get(&entry.owner) {
            facts.insert(format!("{} of {name}", text(entry.key)), text(entry.value));
        }
    }
    facts
}

fn shared(node: &Node, key: &[u8]) -> Option<String> {
    match node.shared(key)?.1 {
        SharedValue::Absent => None,
        SharedValue::Bytes(bytes) => Some(text(bytes)),
        SharedValue::Number(number) => Some(number.to_string()),
        // A node repeats an element that several members have added. A view must not.
        SharedValue::Set => Some(set_text(node.shared_elements(key).collect::<BTreeSet<_>>().into_iter())),
        SharedValue::Conflict => {
            let all = node.shared_contributions(key).filter(|held| !held.dominated && !held.absent);
            let values = all.filter(|held| !matches!(held.rule, MergeRule::Counter | MergeRule::Set));
            Some(format!(
                "a conflict of {}",
                set_text(values.map(|held| held.said).collect::<BTreeSet<_>>().into_iter())
            ))
        }
    }
}
