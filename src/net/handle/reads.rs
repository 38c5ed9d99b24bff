//! Copies keys, zones and suspicions out of the node. The event loop allocates nothing, so it builds each value with
//! empty strings and lists, and the caller fills them in.

use crate::net::channels::calls::{Caller, Turn};
use crate::net::channels::copies::{Copies, ROOM};
use crate::net::error::CommandError;
use crate::net::values::keys::{Contributed, Merged, SharedKey, Value};
use crate::net::values::stats::{Suspicion, Zone};
use crate::node::Node;
use crate::state::{SharedContribution, SharedValue, StateView};
use crate::types::{Instant, MergeRule, Name, NodeId};
use crate::wire::State;

/// The highest number of keys that one call scans. Without this limit, the search for a rare prefix would hold up the
/// event loop.
const SCANNED_PER_CALL: usize = 1_024;
/// The highest number of suspects that are listed.
const SUSPECTS_MAX: usize = 1_024;

/// Returns the value that `find` finds.
pub(super) fn value(
    caller: &Caller,
    find: impl Fn(&Node, Instant) -> Option<StateView<'_>> + Send + 'static,
) -> Result<Option<Value>, CommandError> {
    let mut room = Copies::new(1, ROOM);
    let copies = caller.call(move |turn| {
        let fits = find(turn.node, turn.now).is_none_or(|view| push_value(&mut room, &view));
        debug_assert!(fits, "there is room for any entry");
        room.take()
    })?;
    Ok(into_values(copies).next())
}

/// Returns the values whose keys begin with `prefix`, in no particular order. Takes as many calls as it needs.
pub(super) fn values(caller: &Caller, prefix: &[u8]) -> Result<Vec<Value>, CommandError> {
    let (mut values, mut next) = (Vec::new(), Some(0));
    while let Some(slot) = next {
        let (prefix, mut room) = (prefix.to_vec(), Copies::new(SCANNED_PER_CALL, ROOM));
        let (after, copies) = caller.call(move |turn| (scan(turn, slot, &prefix, &mut room), room.take()))?;
        values.extend(into_values(copies));
        next = after;
    }
    Ok(values)
}

/// Copies the values whose keys begin with `prefix`, from `slot` on. Returns the slot at which the next call has to
/// continue, or `None` when no values are left.
fn scan(turn: &Turn<'_>, mut slot: u32, prefix: &[u8], copies: &mut Copies<Value, 2>) -> Option<u32> {
    for _ in 0..SCANNED_PER_CALL {
        let (at, view) = turn.node.next_state_from(turn.now, slot)?;
        if view.key.starts_with(prefix) && !push_value(copies, &view) {
            return Some(at);
        }
        slot = at + 1;
    }
    Some(slot)
}

fn push_value(copies: &mut Copies<Value, 2>, view: &StateView<'_>) -> bool {
    let StateView { owner, life, version, key, value, class, durable, shared, age, ttl } = *view;
    let (age, ttl) = (age.into(), ttl.map(Into::into));
    let row = Value { owner, life, version, key: Vec::new(), value: Vec::new(), class, durable, shared, age, ttl };
    copies.push(row, [key, value])
}

fn into_values(copies: Copies<Value, 2>) -> impl Iterator<Item = Value> {
    copies.into_rows().map(|(row, [key, value])| Value { key, value, ..row })
}

/// The meaning of a byte string of a shared key.
enum Part {
    Value,
    Element,
    Contribution(Contributed),
}

/// Returns the merged value of a shared key, and its contributions.
pub(super) fn shared(caller: &Caller, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
    let key = key.to_vec();
    let (found, parts) = caller.copy(move |turn, parts| copy_shared(turn.node, &key, parts))?;
    let Some((rule, mut value)) = found else { return Ok(None) };
    let (mut elements, mut contributions) = (Vec::new(), Vec::new());
    for (part, [bytes]) in parts.into_rows() {
        match part {
            Part::Value => value = Merged::Bytes(bytes),
            Part::Element => elements.push(bytes),
            Part::Contribution(row) => contributions.push(Contributed { said: bytes, ..row }),
        }
    }
    if let Merged::Set(set) = &mut value {
        elements.sort_unstable();
        elements.dedup();
        *set = elements;
    }
    contributions.sort_unstable_by_key(|held| held.stamp);
    Ok(Some(SharedKey { rule, value, contributions }))
}

fn copy_shared(node: &Node, key: &[u8], parts: &mut Copies<Part, 1>) -> Option<(MergeRule, Merged)> {
    let (rule, value) = node.shared(key)?;
    for SharedContribution { stamp, absent, dominated, wall_ms, said, .. } in node.shared_contributions(key) {
        parts.push(Part::Contribution(Contributed { stamp, absent, dominated, wall_ms, said: Vec::new() }), [said]);
    }
    let merged = match value {
        SharedValue::Absent => Merged::Absent,
        SharedValue::Number(number) => Merged::Number(number),
        SharedValue::Conflict => Merged::Conflict,
        SharedValue::Bytes(bytes) => {
            parts.push(Part::Value, [bytes]);
            Merged::Bytes(Vec::new())
        }
        SharedValue::Set => {
            for element in node.shared_elements(key) {
                parts.push(Part::Element, [element]);
            }
            Merged::Set(Vec::new())
        }
    };
    Some((rule, merged))
}

/// Returns what the node knows about each zone.
pub(super) fn zones(caller: &Caller) -> Result<Vec<Zone>, CommandError> {
    let ((), zones) = caller.copy(|turn, zones| {
        let name_of = |id: Option<NodeId>| Name::new(turn.node.member(id?)?.name);
        for zone in turn.node.zones() {
            let row = Zone {
                name: String::new(),
                alive: zone.alive,
                suspect: zone.suspect,
                dead: zone.dead,
                unreachable: zone.unreachable,
                unreachable_for: zone.unreachable_since.map(|since| turn.now.since(since).into()),
                through: name_of(zone.through),
                bridges: Vec::new(),
                traffic: zone.traffic,
            };
            zones.push((row, zone.bridges.map(name_of)), [zone.name.as_bytes()]);
        }
    })?;
    let zones = zones.into_rows().map(|((row, bridges), [name])| Zone {
        name: String::from_utf8_lossy(&name).into_owned(),
        bridges: bridges.into_iter().flatten().collect(),
        ..row
    });
    Ok(zones.collect())
}

/// A member in a list of suspicions. The accusers follow their suspect.
enum Party {
    Suspect(Name),
    Accuser(Name),
}

/// Returns the suspected members and their accusers.
pub(super) fn suspicions(caller: &Caller) -> Result<Vec<Suspicion>, CommandError> {
    let ((), parties) = caller.copy(|turn, parties| {
        for suspect in turn.node.members().filter(|member| member.state == State::Suspect).take(SUSPECTS_MAX) {
            let Some(name) = Name::new(suspect.name) else { continue };
            parties.push(Party::Suspect(name), []);
            parties.extend(turn.node.accusers(suspect.id).filter_map(|it| Name::new(it.name)).map(Party::Accuser));
        }
    })?;
    let mut suspicions = Vec::<Suspicion>::new();
    for party in parties.into_vec() {
        match party {
            Party::Suspect(suspect) => suspicions.push(Suspicion { suspect, accusers: Vec::new() }),
            Party::Accuser(name) => suspicions.last_mut().expect("a suspect comes first").accusers.push(name),
        }
    }
    Ok(suspicions)
}
