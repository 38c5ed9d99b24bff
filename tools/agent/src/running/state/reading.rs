//! Looks up keys: attributes, which only their owner writes, and the merged values of shared keys, which all members
//! may write.

use std::collections::VecDeque;
use std::time::Duration;

use crate::terminal::failure::{Code, Failure};
use crate::terminal::shell;
use bruit::net::{CommandError, Contributed, Handle, Merged, SharedKey, Value};
use bruit::{MergeRule, NodeId};

use super::replica::Replica;
use super::roster::Roster;
use crate::protocol::state::documents::{Contained, Got, Key, Said, Writer};
use crate::protocol::state::spelling::{self, spelled};
use crate::protocol::state::{asked, is_hidden};
use crate::running::clients::unread::Reservation;
use crate::running::convert;

/// The age of a write, its class (which sets its priority), and its time to live.
type Written = (Duration, bruit::Class, Option<Duration>);

/// The number of names among which a listing looks for the shared keys of one lookup.
const LOOK_AHEAD: usize = 64;

/// Returns the key that the request names, with its value.
pub fn get(replica: &Replica, asked: &asked::Named) -> Result<Got, Failure> {
    let name = asked.key()?;
    if asked.mine || asked.of.is_some() {
        replica.handle.let_get_ready();
    } else {
        // A script must be able to tell this from a key that does not exist.
        replica.handle.check_ready().map_err(|error| match error {
            CommandError::Refused(_) => Failure::new(Code::NotMet, error),
            other => convert::refused(other),
        })?;
    }
    if !asked.mine && asked.of.is_none() {
        let key = shared_key_with_ages(&replica.handle, &name)?;
        return key.map(|key| Got { schema: 1, key }).ok_or_else(|| missing(&Roster::default(), asked, &name));
    }
    let roster = Roster::now(&replica.handle);
    let value = owner(replica, &roster, asked)?.map(|owner| replica.handle.value(owner, &name));
    let value = value.transpose().map_err(convert::refused)?.flatten();
    let found = value.filter(|value| !value.shared).map(|value| attribute(&roster, value));
    found.map(|key| Got { schema: 1, key }).ok_or_else(|| missing(&roster, asked, &name))
}

/// Returns whether a set has an element. A key that does not exist has none.
pub fn contains(replica: &Replica, asked: &asked::Contains) -> Result<Contained, Failure> {
    let (key, element) = (asked.key()?, asked.element()?);
    let contains = match replica.handle.shared(&key).map_err(convert::refused)?.map(|found| found.value) {
        Some(Merged::Set(elements)) => elements.contains(&element),
        None | Some(Merged::Absent) => false,
        Some(Merged::Bytes(_) | Merged::Number(_) | Merged::Conflict) => {
            let cause = format!("the shared key `{}` is not a set", spelled(&key));
            return Err(Failure::new(Code::Failed, cause).advise("read its value with get"));
        }
    };
    Ok(Contained { schema: 1, contains })
}

/// Returns the owner of the attribute that the request names, or `None` if it names a shared key.
pub fn owner(replica: &Replica, roster: &Roster, asked: &asked::Named) -> Result<Option<NodeId>, Failure> {
    match (&asked.of, asked.mine) {
        (Some(_), true) => Err(Failure::new(Code::Usage, "mine or of is expected, not both")),
        (Some(node), false) => roster.called(node).map(Some),
        (None, true) => Ok(Some(replica.handle.id())),
        (None, false) => Ok(None),
    }
}

/// Returns the failure for a key that does not exist.
pub fn missing(roster: &Roster, asked: &asked::Named, key: &[u8]) -> Failure {
    let key = spelled(key);
    let (cause, advice) = match (&asked.of, asked.mine) {
        (Some(node), _) => {
            let down =
                roster.called(node).ok().and_then(|id| roster.member(id)).is_some_and(|member| !member.state.is_up());
            let why = if down { ", which is down: ephemeral attributes disappear with their owner" } else { "" };
            (
                format!("there is no attribute `{key}` of {node}{why}"),
                format!("`bruit keys {}` lists them", shell::option("--of", node)),
            )
        }
        (None, true) => {
            (format!("this agent has no attribute `{key}`"), "`bruit keys` lists all, with their owners".to_owned())
        }
        (None, false) => (
            format!("there is no shared key `{key}`"),
            "`bruit keys --shared` lists them; --mine or --of NODE asks for an attribute".to_owned(),
        ),
    };
    Failure::new(Code::Failed, cause).advise(advice)
}

/// Iterates over keys in sorted order, and looks a few up at a time. If a shared key and attributes (keys
/// that belong to one member each) have the same name, the shared key comes first.
pub struct Listing<'a> {
    handle: &'a Handle,
    roster: Roster,
    rest: std::vec::IntoIter<Value>,
    /// The next shared keys of `rest`, as far as they are looked up.
    found: VecDeque<Option<(SharedKey, Vec<Written>)>>,
    /// Whether the node was ready when the listing began.
    pub is_ready: bool,
    /// Whether the listing leaves out the keys that are not in conflict.
    is_of_conflicts: bool,
    /// The JSON documents for the key name that was looked up last, without those that the iterator has already
    /// returned.
    ready: std::vec::IntoIter<Key>,
    /// The memory that is reserved for the whole listing until the client has read it.
    reservation: Reservation<'a>,
}

impl<'a> Listing<'a> {
    /// Starts a listing of the keys that exist now, have this prefix, and are accepted by `wanted`.
    pub fn new(replica: &'a Replica, prefix: &[u8], wanted: impl FnMut(&Value) -> bool) -> Result<Self, Failure> {
        let mut reservation = replica.unread.reserve(size_at_most(&replica.handle))?;
        let is_ready = replica.handle.check_ready_now().is_ok();
        let mut values = replica.handle.values(prefix).map_err(convert::refused)?;
        values.retain(|value| !is_hidden(prefix, &value.key));
        values.retain(wanted);
        reservation.resize(values.iter().map(size).sum());
        let (handle, roster) = (&replica.handle, Roster::now(&replica.handle));
        Ok(Self {
            handle,
            roster,
            rest: values.into_iter(),
            found: VecDeque::new(),
            is_ready,
            is_of_conflicts: false,
            ready: Vec::new().into_iter(),
            reservation,
        })
    }

    /// Whether this listing takes so much memory that other clients may have to wait for memory until it has been read.
    pub const fn takes_shared_memory(&self) -> bool {
        self.reservation.is_shared()
    }

    /// Takes all values of the next key name. Returns one document for the shared key of this name, if it has a value, and
    /// then one for each member that has an attribute of this name.
    fn of_next_name(&mut self) -> Result<Vec<Key>, Failure> {
        let is_shared = |values: &&[Value]| values.iter().any(|value| value.shared);
        let names = self.rest.as_slice().chunk_by(|one, next| one.key == next.key);
        let Some(first) = names.clone().next() else { return Ok(Vec::new()) };
        let mut keys = Vec::new();
        if is_shared(&first) {
            if self.found.is_empty() {
                let next = names.take(LOOK_AHEAD).filter(is_shared).map(|values| &values[0].key[..]);
                self.found = self.handle.some_shared(next).map_err(convert::refused)?.into();
            }
            let found = self.found.pop_front().flatten();
            keys.extend(found.and_then(|(found, writes)| merged(&self.roster, &first[0].key, found, &writes)));
        }
        let count = first.len();
        let attributes = self.rest.by_ref().take(count).filter(|value| !value.shared);
        keys.extend(attributes.map(|value| attribute(&self.roster, value)));
        Ok(keys)
    }
}

impl Iterator for Listing<'_> {
    type Item = Result<Key, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(key) = self.ready.find(|key| key.conflict || !self.is_of_conflicts) {
                return Some(Ok(key));
            }
            self.rest.as_slice().first()?;
            match self.of_next_name() {
                Ok(keys) => self.ready = keys.into_iter(),
                Err(no) => return Some(Err(no)),
            }
        }
    }
}

/// Returns the bytes that a value takes in memory, including the allocator's overhead.
fn size(value: &Value) -> usize {
    size_of::<Value>() + value.key.len() + value.value.len() + 32
}

/// Returns the bytes that a copy of all keys and values of this node would take.
fn size_at_most(handle: &Handle) -> usize {
    let limits = handle.info().limits;
    let used = |name| limits.iter().find(|limit| limit.name == name).map_or(0, |limit| limit.used as usize);
    used("state_keys") * (size_of::<Value>() + 32) + used("state_bytes")
}

/// Returns the keys that the request selects.
pub fn keys<'a>(replica: &'a Replica, asked: &asked::Keys) -> Result<Listing<'a>, Failure> {
    let of = asked.of.as_ref().map(|node| Roster::now(&replica.handle).called(node)).transpose()?;
    if of.is_some() && asked.shared {
        return Err(Failure::new(Code::Usage, "of or shared is expected, not both: a shared key has no owner"));
    }
    let is_wanted =
        |value: &Value| of.is_none_or(|of| value.owner == of && !value.shared) && (!asked.shared || value.shared);
    Listing::new(replica, &asked.prefix()?, is_wanted)
}

/// Returns the shared keys that are in conflict.
pub fn conflicts(replica: &Replica) -> Result<Listing<'_>, Failure> {
    let all = Listing::new(replica, &[], |value| value.shared)?;
    // Only keys with two writes can be in conflict, so the others need no lookup.
    let values: Vec<Value> = all.rest.collect();
    let rivals = values.chunk_by(|one, next| one.key == next.key).filter(|writes| writes.len() > 1);
    Ok(Listing { is_of_conflicts: true, rest: rivals.flatten().cloned().collect::<Vec<_>>().into_iter(), ..all })
}

fn shared_key_with_ages(handle: &Handle, key: &[u8]) -> Result<Option<Key>, Failure> {
    let found = handle.shared_with_writes(key).map_err(convert::refused)?;
    let Some((found, writes)) = found else { return Ok(None) };
    let writers = found.contributions.iter().map(|held| held.stamp.owner).collect();
    Ok(merged(&Roster::among(handle, &writers), key, found, &writes))
}

/// Whether a shared key has a value that no write has overwritten. A later unset with the rule `latest` may hide it.
pub fn holds_value(handle: &Handle, key: &[u8]) -> Result<bool, Failure> {
    let found = handle.shared_with_writes(key).map_err(convert::refused)?;
    Ok(found.is_some_and(|(found, _)| found.contributions.iter().any(|held| !held.dominated && !held.absent)))
}

/// Returns the merged value of a shared key, without its age. Returns `None` if the key has no value.
pub fn shared_key(handle: &Handle, roster: &Roster, key: &[u8]) -> Result<Option<Key>, Failure> {
    let found = handle.shared_with_writes(key).map_err(convert::refused)?;
    Ok(found.and_then(|(found, _)| merged(roster, key, found, &[])))
}

/// Describes a shared key. `writes` has an item for each contribution, or none.
fn merged(roster: &Roster, key: &[u8], found: SharedKey, writes: &[Written]) -> Option<Key> {
    let all = found.contributions.iter().enumerate().map(|(nth, held)| (held, writes.get(nth).copied()));
    let standing: Vec<_> = all.filter(|(held, _)| !held.dominated).collect();
    let last = standing.iter().filter_map(|(_, written)| *written).min_by_key(|(age, ..)| *age);
    let one = if let [(one, _)] = standing[..] { Some(one.stamp) } else { None };
    let rule = found.rule;
    let (said, elements) = match found.value {
        Merged::Absent => return None,
        Merged::Bytes(value) => (Said::of(value), None),
        Merged::Number(number) => (Said::of(number.to_string().into_bytes()), None),
        Merged::Set(elements) => (Said::default(), Some(elements.into_iter().map(Said::of).collect())),
        Merged::Conflict => (Said::default(), None),
    };
    let conflict = said == Said::default() && elements.is_none();
    Some(Key {
        shared: true,
        said,
        elements,
        rule: Some(rule.name().to_owned()),
        conflict,
        life: one.map(|stamp| stamp.life),
        version: one.map(|stamp| stamp.version),
        class: last.map(|(_, class, _)| class.name().to_owned()),
        durable: true,
        age_ms: last.map(|(age, ..)| convert::millis(age)),
        ttl_ms: last.and_then(|(.., ttl)| ttl).map(convert::millis),
        writers: standing.iter().map(|(held, written)| writer(roster, rule, held, *written)).collect(),
        ..named(roster, key, one.map(|stamp| stamp.owner))
    })
}

fn writer(roster: &Roster, rule: MergeRule, held: &Contributed, written: Option<Written>) -> Writer {
    let said = match rule {
        _ if held.absent => Said::default(),
        MergeRule::Set => Said::default(),
        MergeRule::Counter => held
            .said
            .first_chunk()
            .map_or_else(Said::default, |bytes| Said::of(i64::from_le_bytes(*bytes).to_string().into_bytes())),
        MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => Said::of(held.said.clone()),
    };
    Writer {
        writer: roster.name(held.stamp.owner),
        writer_id: held.stamp.owner.to_string(),
        life: held.stamp.life,
        version: held.stamp.version,
        absent: held.absent,
        said,
        written_at_ms: (held.wall_ms > 0).then_some(held.wall_ms),
        left_ms: written.and_then(|(age, _, ttl)| Some(convert::millis(ttl?.saturating_sub(age)))),
    }
}

/// Returns the JSON document that describes an attribute.
pub fn attribute(roster: &Roster, value: Value) -> Key {
    let named = named(roster, &value.key, Some(value.owner));
    Key {
        shared: false,
        life: Some(value.life),
        version: Some(value.version),
        said: Said::of(value.value),
        class: Some(value.class.name().to_owned()),
        durable: value.durable,
        ttl_ms: value.ttl.map(convert::millis),
        age_ms: Some(convert::millis(value.age)),
        ..named
    }
}

/// Returns a JSON document that contains only the key's name and its owner.
pub fn named(roster: &Roster, key: &[u8], owner: Option<NodeId>) -> Key {
    let (key, key_hex) = spelling::said(key);
    let member = owner.and_then(|id| roster.member(id));
    Key {
        key,
        key_hex,
        shared: false,
        owner: owner.map(|id| roster.name(id)),
        owner_id: owner.map(|id| id.to_string()),
        owner_state: member.map(|member| member.state.name().to_owned()),
        zone: member.map(|member| member.zone.clone()),
        life: None,
        version: None,
        said: Said::default(),
        elements: None,
        rule: None,
        conflict: false,
        class: None,
        durable: false,
        ttl_ms: None,
        age_ms: None,
        writers: Vec::new(),
    }
}
