//! Copies keys, zones and suspicions out of the node. The event loop allocates nothing, so it builds each value with
//! empty strings and lists, and the caller fills them in. A pass over a table takes several calls, each for a limited
//! number of slots, whatever they hold.

use core::ops::Range;

use crate::averaging::Aggregate;
use crate::bounded::{EntrySlot, MemberSlot};
use crate::members::MemberView;
use crate::net::channels::calls::{Caller, Copies, ROOM, Turn};
use crate::net::error::CommandError;
use crate::net::values::{Surveyed, Suspicion, Value, Zone};
use crate::node::Node;
use crate::state::{Coverage, Inability, StateView};
use crate::types::{Instant, Name, NodeId};
use crate::wire::State;

/// The highest number of slots of the store that one call visits.
const SCANNED_PER_CALL: u32 = 1_024;
/// The highest number of members that one call visits.
const MEMBERS_PER_CALL: u32 = 256;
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
        let (prefix, mut room) = (prefix.to_vec(), Copies::new(SCANNED_PER_CALL as usize, ROOM));
        let (after, copies) = caller.call(move |turn| (scan(turn, slot, &prefix, &mut room), room.take()))?;
        values.extend(into_values(copies));
        next = after;
    }
    Ok(values)
}

/// Copies the values whose keys begin with `prefix`, from `slot` on. Returns the slot at which the next call has to
/// continue, or `None` when no values are left.
fn scan(turn: &Turn<'_>, first: u32, prefix: &[u8], copies: &mut Copies<Value, 2>) -> Option<u32> {
    let (slots, next) = step(first, SCANNED_PER_CALL, turn.node.entry_slots_used());
    for slot in slots {
        let found = turn.node.state_in(turn.now, EntrySlot::new(slot));
        if found.is_some_and(|view| view.key.starts_with(prefix) && !push_value(copies, &view)) {
            return Some(slot);
        }
    }
    next
}

/// Returns up to `count` of the slots `first..end`, and the first one that is left, if any.
fn step(first: u32, count: u32, end: u32) -> (Range<u32>, Option<u32>) {
    let next = end.min(first.saturating_add(count));
    (first..next, (next < end).then_some(next))
}

/// Returns the members in the next slots from `first` on, and the slot at which the next call has to continue.
fn some_members(node: &Node, first: u32) -> (impl Iterator<Item = MemberView<'_>>, Option<u32>) {
    let (slots, next) = step(first, MEMBERS_PER_CALL, node.member_slots_used());
    (slots.filter_map(|slot| node.member_at(MemberSlot::new(slot))), next)
}

/// Returns the same as [`Node::aggregate`], in steps.
pub(super) fn aggregate(caller: &Caller, key: &[u8], zone: Option<&str>) -> Result<Aggregate, CommandError> {
    // It has 17 KiB, and a call moves its closure and its result several times on the caller's stack.
    let (mut aggregate, mut next) = (Box::<Aggregate>::default(), Some(0));
    while let Some(first) = next {
        let (key, zone) = (key.to_vec(), zone.map(str::to_owned));
        let mut lent = Some(aggregate);
        (aggregate, next) = caller.call(move |turn| {
            let mut aggregate = lent.take().expect("a call runs only once");
            let (members, next) = some_members(turn.node, first);
            for member in members.filter(|member| zone.as_ref().is_none_or(|zone| zone == member.zone)) {
                let counts = member.is_self || member.state.is_up() && !turn.node.is_unreachable(member.id);
                if counts && let Some(view) = turn.node.state(turn.now, member.id, &key) {
                    aggregate.add_value(view.value);
                }
            }
            (aggregate, next)
        })?;
    }
    Ok(*aggregate)
}

/// Returns the highest packet counter of each of these members.
pub(super) fn packet_counters(caller: &Caller, members: &[NodeId]) -> Result<Vec<u64>, CommandError> {
    let mut all = Vec::new();
    for some in members.chunks(MEMBERS_PER_CALL as usize) {
        let (some, mut counters) = (some.to_vec(), Vec::with_capacity(some.len()));
        all.extend(caller.call(move |turn| {
            counters.extend(some.iter().map(|id| turn.node.packet_counter_of(*id)));
            core::mem::take(&mut counters)
        })?);
    }
    Ok(all)
}

/// Returns a value without its key and its bytes.
fn row_of(view: &StateView<'_>) -> Value {
    let StateView { owner, life, version, class, durable, shared, age, ttl, .. } = *view;
    let (age, ttl) = (age.into(), ttl.map(Into::into));
    Value { owner, life, version, key: Vec::new(), value: Vec::new(), class, durable, shared, age, ttl }
}

fn push_value(copies: &mut Copies<Value, 2>, view: &StateView<'_>) -> bool {
    copies.push(row_of(view), [view.key, view.value])
}

fn into_values(copies: Copies<Value, 2>) -> impl Iterator<Item = Value> {
    copies.into_rows().map(|(row, [key, value])| Value { key, value, ..row })
}

/// Calls `read` with the slots of the member table, some at a time, and passes each result to `collect`.
fn by_members<R: Send + 'static, T: Send + 'static, const N: usize>(
    caller: &Caller,
    read: fn(&Turn<'_>, Range<u32>, &mut Copies<T, N>) -> R,
    mut collect: impl FnMut(R, Copies<T, N>),
) -> Result<(), CommandError> {
    let mut next = Some(0);
    while let Some(first) = next {
        let ((result, after), rows) = caller.copy(move |turn, rows| {
            let (slots, after) = step(first, MEMBERS_PER_CALL, turn.node.member_slots_used());
            (read(turn, slots, rows), after)
        })?;
        collect(result, rows);
        next = after;
    }
    Ok(())
}

/// Returns the answers to the last survey, or `None` if there was none.
pub(super) fn surveyed(caller: &Caller) -> Result<Option<Surveyed>, CommandError> {
    let (mut sum, mut members) = (None::<Coverage>, Vec::new());
    let read = |turn: &Turn<'_>, slots, rows: &mut Copies<_, 0>| {
        turn.node.surveyed_among(slots).map(|(coverage, answers)| (coverage, rows.extend(answers)).0)
    };
    by_members(caller, read, |some, rows| {
        members.extend(rows.into_vec());
        sum = some.map(|some| match sum {
            Some(sum) => Coverage { held: sum.held + some.held, of: sum.of.max(some.of), ..some },
            None => some,
        });
    })?;
    // Members may have come and gone meanwhile. One that has gone must not stand in for one that has not confirmed.
    let of = |sum: &Coverage| sum.of.max(members.len() as u32);
    let coverage = sum.map(|sum| Coverage { of: of(&sum), running: sum.running && sum.held < of(&sum), ..sum });
    Ok(coverage.map(|coverage| Surveyed { coverage, members }))
}

/// Returns the members that cannot confirm the last survey about their disks.
pub(super) fn unable_to_store(caller: &Caller) -> Result<Vec<(NodeId, Inability)>, CommandError> {
    let mut unable = Vec::new();
    let read = |turn: &Turn<'_>, slots, rows: &mut Copies<_, 0>| rows.extend(turn.node.unable_to_store_among(slots));
    by_members(caller, read, |(), rows| unable.extend(rows.into_vec()))?;
    Ok(unable)
}

/// Returns what the node knows about each zone.
pub(super) fn zones(caller: &Caller) -> Result<Vec<Zone>, CommandError> {
    let read = |turn: &Turn<'_>, slots, zones: &mut Copies<_, 1>| {
        let name_of = |id: Option<NodeId>| Name::new(turn.node.member(id?)?.name);
        for zone in turn.node.zones_among(slots) {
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
    };
    let mut all = Vec::<Zone>::new();
    by_members(caller, read, |(), rows| {
        for ((row, bridges), [name]) in rows.into_rows() {
            let name = String::from_utf8_lossy(&name).into_owned();
            match all.iter_mut().find(|zone| zone.name == name) {
                Some(zone) => {
                    (zone.alive, zone.suspect) = (zone.alive + row.alive, zone.suspect + row.suspect);
                    (zone.dead, zone.unreachable) = (zone.dead + row.dead, zone.unreachable + row.unreachable);
                }
                None => all.push(Zone { name, bridges: bridges.into_iter().flatten().collect(), ..row }),
            }
        }
    })?;
    all.sort_by_key(|zone| zone.name.is_empty());
    Ok(all)
}

/// A member in a list of suspicions. The accusers follow their suspect.
enum Party {
    Suspect(Name),
    Accuser(Name),
}

/// Returns the suspected members and their accusers.
pub(super) fn suspicions(caller: &Caller) -> Result<Vec<Suspicion>, CommandError> {
    let read = |turn: &Turn<'_>, slots: Range<u32>, parties: &mut Copies<_, 0>| {
        let members = slots.filter_map(|slot| turn.node.member_at(MemberSlot::new(slot)));
        for suspect in members.filter(|member| member.state == State::Suspect) {
            let Some(name) = Name::new(suspect.name) else { continue };
            parties.push(Party::Suspect(name), []);
            parties.extend(turn.node.accusers(suspect.id).filter_map(|it| Name::new(it.name)).map(Party::Accuser));
        }
    };
    let mut parties = Vec::new();
    by_members(caller, read, |(), some| parties.extend(some.into_vec()))?;
    let mut suspicions = Vec::<Suspicion>::new();
    for party in parties {
        match party {
            Party::Suspect(suspect) => suspicions.push(Suspicion { suspect, accusers: Vec::new() }),
            Party::Accuser(name) => suspicions.last_mut().expect("a suspect comes first").accusers.push(name),
        }
    }
    suspicions.truncate(SUSPECTS_MAX);
    Ok(suspicions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_cover_each_slot_once() {
        assert_eq!(
            [0, 256, 512].map(|first| step(first, 256, 513)),
            [(0..256, Some(256)), (256..512, Some(512)), (512..513, None)]
        );
        assert_eq!([step(0, 256, 256), step(0, 256, 0)], [(0..256, None), (0..0, None)]);
    }
}
