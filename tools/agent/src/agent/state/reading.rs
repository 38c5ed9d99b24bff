//! Looks up keys: attributes, which only their owner writes, and the merged values of shared keys, which all members
//! may write.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::time::Duration;

use bruit::net::{Contributed, Handle, Merged, SharedKey, Value};
use bruit::{MergeRule, NodeId};
use bruit_terminal::failure::{Code, Failure};

use super::super::unread::Room;
use super::super::{Shared, answers};
use super::who::Who;
use crate::state::asked;
use crate::state::documents::{Got, Key, Said, Writer};
use crate::state::spelling::{self, spelled};

/// The age of a write, its class (which sets its priority), and its time to live.
type Written = (Duration, bruit::Class, Option<Duration>);

/// Returns the key that the request names, with its value.
pub fn get(shared: &Shared, asked: &asked::Named) -> Result<Got, Failure> {
    let (who, name) = (Who::now(&shared.handle), asked.key()?);
    let found = match owner(shared, &who, asked)? {
        Some(owner) => {
            let value = shared.handle.value(owner, &name).map_err(answers::refused)?;
            value.filter(|value| !value.shared).map(|value| attribute(&who, value))
        }
        None => {
            let mut writes = shared.handle.values(&name).map_err(answers::refused)?;
            writes.retain(|value| value.shared && value.key == name);
            of_next_name(&shared.handle, &who, &mut writes.into_iter().peekable())?.pop()
        }
    };
    found.map(|key| Got { schema: 1, key }).ok_or_else(|| missing(&who, asked, &name))
}

/// Returns the owner of the attribute that the request names, or `None` if it names a shared key.
pub fn owner(shared: &Shared, who: &Who, asked: &asked::Named) -> Result<Option<NodeId>, Failure> {
    match (&asked.of, asked.mine) {
        (Some(_), true) => Err(Failure::new(Code::Usage, "mine or of is expected, not both")),
        (Some(node), false) => who.called(node).map(Some),
        (None, true) => Ok(Some(shared.handle.id())),
        (None, false) => Ok(None),
    }
}

/// Returns the failure for a key that does not exist.
pub fn missing(who: &Who, asked: &asked::Named, key: &[u8]) -> Failure {
    let key = spelled(key);
    let (cause, advice) = match (&asked.of, asked.mine) {
        (Some(node), _) => {
            let down = who.called(node).ok().and_then(|id| who.member(id)).is_some_and(|member| !member.state.is_up());
            let why = if down { ", which is down: ephemeral attributes disappear with their owner" } else { "" };
            (format!("there is no attribute `{key}` of {node}{why}"), format!("`bruit keys --of {node}` lists them"))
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

/// Iterates over keys in sorted order, and looks each one up when it is needed. If a shared key and attributes (keys
/// that belong to one member each) have the same name, the shared key comes first.
pub struct Listing<'a> {
    handle: &'a Handle,
    who: Who,
    rest: Values,
    /// The JSON documents for the key name that was looked up last, without those that the iterator has already
    /// returned.
    ready: std::vec::IntoIter<Key>,
    /// The memory that is reserved for the whole listing until the client has read it.
    room: Room<'a>,
}

type Values = Peekable<std::vec::IntoIter<Value>>;

impl<'a> Listing<'a> {
    /// Starts a listing of the keys that exist now, have this prefix, and are accepted by `wanted`.
    pub fn new(shared: &'a Shared, prefix: &[u8], wanted: impl FnMut(&Value) -> bool) -> Result<Self, Failure> {
        let mut room = shared.unread.room(size_at_most(&shared.handle))?;
        let mut values = shared.handle.values(prefix).map_err(answers::refused)?;
        values.retain(wanted);
        room.resize(values.iter().map(size).sum());
        let (handle, who) = (&shared.handle, Who::now(&shared.handle));
        Ok(Self { handle, who, rest: values.into_iter().peekable(), ready: Vec::new().into_iter(), room })
    }

    /// Whether this listing takes so much memory that other clients may have to wait for memory until it has been read.
    pub const fn takes_shared_room(&self) -> bool {
        self.room.is_shared()
    }
}

impl Iterator for Listing<'_> {
    type Item = Result<Key, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(key) = self.ready.next() {
                return Some(Ok(key));
            }
            self.rest.peek()?;
            match of_next_name(self.handle, &self.who, &mut self.rest) {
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
pub fn keys<'a>(shared: &'a Shared, asked: &asked::Keys) -> Result<Listing<'a>, Failure> {
    let of = asked.of.as_ref().map(|node| Who::now(&shared.handle).called(node)).transpose()?;
    if of.is_some() && asked.shared {
        return Err(Failure::new(Code::Usage, "of or shared is expected, not both: a shared key has no owner"));
    }
    let is_wanted =
        |value: &Value| of.is_none_or(|of| value.owner == of && !value.shared) && (!asked.shared || value.shared);
    Listing::new(shared, &asked.prefix()?, is_wanted)
}

/// Returns the shared keys that are in conflict.
pub fn conflicts(shared: &Shared) -> Result<impl Iterator<Item = Result<Key, Failure>> + use<'_>, Failure> {
    let shared_keys = Listing::new(shared, &[], |value| value.shared)?;
    Ok(shared_keys.filter(|key| key.as_ref().map_or(true, |key| key.conflict)))
}

/// Takes all values of the next key name from `rest`. Returns one document for the shared key of this name, if it has a
/// value, and then one for each member that has an attribute of this name.
fn of_next_name(handle: &Handle, who: &Who, rest: &mut Values) -> Result<Vec<Key>, Failure> {
    let Some(name) = rest.peek().map(|value| value.key.clone()) else { return Ok(Vec::new()) };
    let (mut writes, mut keys) = (BTreeMap::new(), Vec::new());
    while let Some(value) = rest.next_if(|value| value.key == name) {
        if value.shared {
            writes.insert((value.owner, value.life, value.version), (value.age, value.class, value.ttl));
        } else {
            keys.push(attribute(who, value));
        }
    }
    if !writes.is_empty() {
        let found = handle.shared(&name).map_err(answers::refused)?;
        let written =
            |held: &Contributed| writes.get(&(held.stamp.owner, held.stamp.life, held.stamp.version)).copied();
        if let Some(key) = found.and_then(|found| merged(who, &name, found, written)) {
            keys.insert(0, key);
        }
    }
    Ok(keys)
}

/// Returns the merged value of a shared key, without its age. Returns `None` if the key has no value.
pub fn shared_key(handle: &Handle, who: &Who, key: &[u8]) -> Result<Option<Key>, Failure> {
    let found = handle.shared(key).map_err(answers::refused)?;
    Ok(found.and_then(|found| merged(who, key, found, |_| None)))
}

fn merged(who: &Who, key: &[u8], found: SharedKey, written: impl Fn(&Contributed) -> Option<Written>) -> Option<Key> {
    let standing: Vec<&Contributed> = found.contributions.iter().filter(|held| !held.dominated).collect();
    let last = standing.iter().filter_map(|held| written(held)).min_by_key(|(age, ..)| *age);
    let one = if let [one] = standing[..] { Some(one.stamp) } else { None };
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
        age_ms: last.map(|(age, ..)| answers::millis(age)),
        ttl_ms: last.and_then(|(.., ttl)| ttl).map(answers::millis),
        writers: standing.iter().map(|held| writer(who, rule, held, written(held))).collect(),
        ..named(who, key, one.map(|stamp| stamp.owner))
    })
}

fn writer(who: &Who, rule: MergeRule, held: &Contributed, written: Option<Written>) -> Writer {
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
        writer: who.name(held.stamp.owner),
        writer_id: held.stamp.owner.to_string(),
        life: held.stamp.life,
        version: held.stamp.version,
        absent: held.absent,
        said,
        written_at_ms: (held.wall_ms > 0).then_some(held.wall_ms),
        left_ms: written.and_then(|(age, _, ttl)| Some(answers::millis(ttl?.saturating_sub(age)))),
    }
}

/// Returns the JSON document that describes an attribute.
pub fn attribute(who: &Who, value: Value) -> Key {
    let named = named(who, &value.key, Some(value.owner));
    Key {
        shared: false,
        life: Some(value.life),
        version: Some(value.version),
        said: Said::of(value.value),
        class: Some(value.class.name().to_owned()),
        durable: value.durable,
        ttl_ms: value.ttl.map(answers::millis),
        age_ms: Some(answers::millis(value.age)),
        ..named
    }
}

/// Returns a JSON document that contains only the key's name and its owner.
pub fn named(who: &Who, key: &[u8], owner: Option<NodeId>) -> Key {
    let (key, key_hex) = spelling::said(key);
    let member = owner.and_then(|id| who.member(id));
    Key {
        key,
        key_hex,
        shared: false,
        owner: owner.map(|id| who.name(id)),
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
