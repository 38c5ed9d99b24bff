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

/// Values, by a description of each.
type Values = BTreeMap<String, String>;

/// All that a node holds, or that a view shows.
#[derive(Default)]
struct Facts {
    attributes: Values,
    others: Values,
}

/// Returns a violation of [`Check::Replicas`] for each member whose view differs from its tables.
pub(crate) fn outdated<O: Observer>(world: &World<O>, judgements: &mut Judgements) -> Vec<Violation> {
    let mut found = Vec::new();
    let census = Census::take(world);
    for process in census.members() {
        let host = process.host;
        let Some((node, view)) = world.node(host).zip(world.view(host)) else { continue };
        let (shown, held) = (shown(view), held(node));
        let wrong_readiness = (view.is_ready() != node.is_ready()).then(|| "its view errs about its readiness".into());
        let wrong = judgements.judge("view", wrong_readiness.or(difference(&shown.others, &held.others)), None);
        // A view shows attributes in their order, so it lacks those that follow one which the node lacks.
        let excuse = process.state_full.then_some(Excuse::ATTRIBUTE_IN_FULL_STORE);
        let wrong_attribute = judgements.judge("attribute", difference(&shown.attributes, &held.attributes), excuse);
        found.extend(wrong.or(wrong_attribute).map(|what| (host, what)));
    }
    violations([(Check::Replicas, found)], world.now())
}

fn difference(shown: &Values, held: &Values) -> Option<String> {
    let what = shown.keys().chain(held.keys()).find(|what| shown.get(*what) != held.get(*what))?;
    Some(format!("its view has {:?} as {what}, not {:?}", shown.get(what), held.get(what)))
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
    let others = view.keys("").map(|(key, value)| (format!("the key {}", text(key)), merged(value))).collect();
    let mut facts = Facts { others, ..Facts::default() };
    for member in view.members() {
        let tags: Vec<_> = member.tags().collect();
        facts
            .others
            .insert(format!("the member {}", member.name()), format!("{:?}", (member.boot(), member.addr(), tags)));
        for (key, value) in member.attributes() {
            facts.attributes.insert(format!("{} of {}", text(key), member.name()), text(value.as_bytes()));
        }
    }
    facts
}

fn held(node: &Node) -> Facts {
    let (mut facts, mut names, mut next_slot) = (Facts::default(), BTreeMap::new(), 0);
    for member in node.member_slots().filter_map(|slot| node.member_at(slot)).filter(|member| member.state.is_up()) {
        let tags: Vec<_> = member.tags().collect();
        facts.others.insert(format!("the member {}", member.name), format!("{:?}", (member.boot, member.addr, tags)));
        names.insert(member.id, member.name);
    }
    while let Some((slot, entry)) = node.next_state_from(Instant::ZERO, next_slot) {
        next_slot = slot + 1;
        if is_reserved(entry.key) {
            continue;
        }
        if entry.shared {
            facts.others.extend(shared(node, entry.key).map(|value| (format!("the key {}", text(entry.key)), value)));
        } else if let Some(name) = names.get(&entry.owner) {
            facts.attributes.insert(format!("{} of {name}", text(entry.key)), text(entry.value));
        }
    }
    facts
}

fn shared(node: &Node, key: &[u8]) -> Option<String> {
    match node.merged(key)?.1 {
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
