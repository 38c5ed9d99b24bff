//! Writes and removes keys. This module checks a request only for mistakes that a person can make. The node checks the
//! rest.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::terminal::failure::{Code, Failure};
use bruit::internals::net::{KeyOp, KeyWrite};
use bruit::net::CommandError;
use bruit::{Class, Refusal, SharedOp, SharedWrite, Span, Write};

use super::bindings::Change;
use super::holding::Waiting;
use super::replica::Replica;
use super::roster::Roster;
use super::{folds, reading};
use crate::protocol::hex;
use crate::protocol::state::documents::{AttributesSet, Unset, Written};
use crate::protocol::state::{asked, spelling};
use crate::running::clients::asker::Asker;
use crate::running::convert;
use crate::running::keeping::{Kept, keep};

const TTL_ADVICE: &str =
    "only counters and keys with the merge rule conflict or latest expire; unset this key when its time is over";
/// The longest time to live of a shared key, in milliseconds: 49 days.
const TTL_MAX_MS: u64 = u32::MAX as u64;

/// A write that the node has made, and that may not be kept yet.
pub(super) struct Made<T> {
    pub answer: T,
    /// Whether the write is meant to survive this agent. Only such writes have to be kept.
    pub outlives_agent: bool,
}

impl<T> Made<T> {
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Made<U> {
        Made { answer: change(self.answer), outlives_agent: self.outlives_agent }
    }
}

/// Writes a key, without waiting.
pub(super) fn make_set(replica: &Replica, asker: Asker<'_>, asked: &asked::Set) -> Result<Made<Written>, Failure> {
    if !asked.mine {
        return Ok(Made { answer: write_all(replica, &[asked]).remove(0)?, outlives_agent: true });
    }
    let op = operation(asked)?;
    let outlives_agent = asked.durable || is_durable(replica, &asked.key()?);
    Ok(Made { answer: set_own(replica, asker, asked, &op)?, outlives_agent })
}

/// Writes a key, and waits until the write is kept or, if the request asks for it, until enough members hold it.
pub fn set(replica: &Replica, asker: Asker<'_>, asked: &asked::Set) -> Result<Written, Failure> {
    // A mistake is reported before any wait.
    operation(asked)?;
    let waits = asked.waits()?;
    let needs_others = waits.as_ref().is_some_and(|waits| waits.wait > 0.0);
    let waiting = waits.map(|waits| Waiting::begin(replica, asker, waits)).transpose()?;
    let ttl = if needs_others { ttl_of_overwrite(replica, asked)? } else { None };
    let began = Instant::now();
    let Made { answer: written, outlives_agent } = make_set(replica, asker, asked)?;
    let must_keep = outlives_agent && !asked.quick && waiting.is_none();
    let kept = must_keep.then(|| keep(&replica.handle, asked.timeout_ms)).transpose()?;
    let held = waiting.map(|waiting| waiting.finish(replica)).transpose()?;
    // A member can confirm an expired write a moment before it has the retraction of the former value.
    if held.as_ref().is_some_and(|held| held.met) && ttl.is_some_and(|ttl| began.elapsed() >= ttl) {
        let cause = "the write is made, but has expired before it was confirmed";
        return Err(Failure::new(Code::NotMet, cause).advise("give a longer time to live"));
    }
    Ok(Written { only_in_memory: is_only_in_memory(replica, kept, outlives_agent && held.is_some()), held, ..written })
}

/// Whether this agent has a durable attribute with this key. A crash could bring it back after it was replaced.
fn is_durable(replica: &Replica, key: &[u8]) -> bool {
    replica.handle.value(replica.handle.id(), key).is_ok_and(|value| value.is_some_and(|value| value.durable))
}

/// Whether a write that was kept, or for which members were awaited, ends with this agent all the same.
fn is_only_in_memory(replica: &Replica, kept: Option<Kept>, has_waited: bool) -> bool {
    kept == Some(Kept::OnlyInMemory)
        || has_waited && replica.handle.storage().is_none() && replica.handle.is_whole_cluster()
}

/// Returns the time to live of a write, if it replaces a value of a shared key.
fn ttl_of_overwrite(replica: &Replica, asked: &asked::Set) -> Result<Option<Duration>, Failure> {
    let replaces_nothing = asked.mine || asked.beside || asked.add.is_some() || asked.total.is_some();
    let (Some(ttl_ms), false) = (asked.ttl_ms, replaces_nothing) else { return Ok(None) };
    Ok(reading::holds_value(&replica.handle, &asked.key()?)?.then(|| Duration::from_millis(ttl_ms)))
}

/// Writes shared keys in their order, without waiting. Returns the answer to each request.
pub(super) fn write_all(replica: &Replica, requests: &[&asked::Set]) -> Vec<Result<Written, Failure>> {
    let mut writes = Vec::with_capacity(requests.len());
    let checks: Vec<_> = requests.iter().map(|asked| checked(replica, asked).map(|write| writes.push(write))).collect();
    let writes = Arc::from(writes);
    let mut outcomes = replica.handle.write_all_shared(&writes).into_iter().zip(writes.iter());
    let answer = |(asked, check): (&&asked::Set, Result<(), Failure>)| {
        check?;
        let (outcome, write) = outcomes.next().expect("each write has an outcome");
        let outcome = outcome.map_err(|error| match error {
            // The key may not exist: the request itself has named this rule.
            CommandError::Refused(Refusal::OtherRule { rule })
                if write.rule == Some(rule) && (write.ttl.is_none() || rule == bruit::MergeRule::Counter) =>
            {
                Failure::new(Code::Failed, format!("this write does not fit the merge rule {}", rule.name()))
                    .advise("a counter takes --add, a set takes --insert or --remove, and the other rules take a value")
            }
            other => refused(replica, other, write.ttl.is_some()),
        })?;
        let (rule, (generation, version)) = if asked.brief { (None, (0, 0)) } else { outcome };
        let rule = rule.map(|rule| rule.name().to_owned());
        Ok(Written { shared: true, rule, ..written(replica, &write.key, generation, version) })
    };
    requests.iter().zip(checks).map(answer).collect()
}

/// Returns the operation of a request, after the checks that concern attributes too.
fn operation(asked: &asked::Set) -> Result<KeyOp, Failure> {
    let value = from_hex("value_hex", asked.value_hex.as_deref())?;
    let insert = from_hex("insert_hex", asked.insert_hex.as_deref())?;
    let remove = from_hex("remove_hex", asked.remove_hex.as_deref())?;
    let bytes = |text: &Option<String>| text.clone().map(String::into_bytes);
    let set = if asked.beside { KeyOp::SetBeside } else { KeyOp::Set };
    let mut ops = [
        bytes(&asked.value).map(set),
        value.map(set),
        asked.add.map(KeyOp::Add),
        asked.total.map(KeyOp::BringTo),
        bytes(&asked.insert).map(KeyOp::Insert),
        insert.map(KeyOp::Insert),
        bytes(&asked.remove).map(KeyOp::Remove),
        remove.map(KeyOp::Remove),
    ]
    .into_iter()
    .flatten();
    let (Some(op), None) = (ops.next(), ops.next()) else {
        return Err(Failure::new(Code::Usage, "one of value, value_hex, add, total, insert and remove is expected"));
    };
    if asked.ttl_ms == Some(0) {
        return Err(Failure::new(Code::Usage, "the time to live must be at least 1 ms"));
    }
    if let Some(ms) = asked.ttl_ms.filter(|ms| *ms > TTL_MAX_MS) {
        let days = ms / 86_400_000;
        return Err(Failure::new(Code::Usage, format!("a key cannot have a time to live of {days} days"))
            .advise("give at most 49 days, or none, and the key stays until it is unset"));
    }
    if asked.bound && (!asked.mine || asked.durable) {
        return Err(Failure::new(Code::Usage, "only an attribute that is not durable can be bound to a connection")
            .advise("give mine, and leave out durable"));
    }
    Ok(op)
}

/// Returns the class of a write. Unless the request says otherwise, it leaves at once.
fn class_of(asked: &asked::Set) -> Class {
    asked.class.map_or(Class::Urgent, Class::from)
}

fn from_hex(field: &str, hex: Option<&str>) -> Result<Option<Vec<u8>>, Failure> {
    let no_pairs = || Failure::new(Code::Usage, format!("{field} must consist of pairs of hexadecimal digits"));
    hex.map(|hex| hex::from_hex(hex).ok_or_else(no_pairs)).transpose()
}

fn set_own(replica: &Replica, asker: Asker<'_>, asked: &asked::Set, op: &KeyOp) -> Result<Written, Failure> {
    let (KeyOp::Set(value) | KeyOp::SetBeside(value), None) = (op, asked.rule) else {
        return Err(Failure::new(
            Code::Usage,
            "an attribute takes a value and no merge rule, because only its owner writes it",
        ));
    };
    let (key, value, class) = (&asked.key()?[..], &value[..], class_of(asked));
    let ttl = asked.ttl_ms.map(Span::millis);
    let write =
        |_: &[Change<'_>]| replica.handle.write(&Write { key, value: Some(value), class, durable: asked.durable, ttl });
    refuse_if_ending(replica)?;
    let client = asked.bound.then(|| asker.id());
    let stored = replica.bindings.write(&replica.handle, client, &[(key, Some(value))], ttl.map(Into::into), write);
    stored.map_err(|error| refused(replica, error, false))?;
    // An error must not hide that the write counts.
    let value = replica.handle.value(replica.handle.id(), key).ok().flatten();
    let (generation, version) = value.map_or((0, 0), |value| (value.life, value.version));
    Ok(Written { shared: false, rule: None, ..written(replica, key, generation, version) })
}

/// Changes several attributes at once. This works before the node has joined.
pub fn set_attributes(
    replica: &Replica,
    asker: Asker<'_>,
    asked: &asked::SetAttributes,
) -> Result<AttributesSet, Failure> {
    let asked::SetAttributes { set, unset, bound } = asked;
    if let Some(key) = unset.iter().find(|key| set.contains_key(*key)) {
        return Err(Failure::new(Code::Usage, format_args!("{key:?} is in both set and unset; name it once")));
    }
    refuse_if_ending(replica)?;
    let values = set.iter().map(|(key, value)| (key.as_bytes(), Some(value.as_bytes())));
    let changes: Vec<_> = values.chain(unset.iter().map(|key| (key.as_bytes(), None))).collect();
    let write = |changes: &[Change<'_>]| replica.handle.set_attributes(changes.iter().copied());
    let stored = replica.bindings.write(&replica.handle, bound.then(|| asker.id()), &changes, None, write);
    stored.map_err(|error| refused(replica, error, false))?;
    Ok(AttributesSet { schema: 1, set: set.keys().cloned().collect(), unset: unset.clone(), bound: *bound })
}

/// Checks a request to write a shared key, and returns the write.
fn checked(replica: &Replica, asked: &asked::Set) -> Result<KeyWrite, Failure> {
    let op = operation(asked)?;
    if asked.durable {
        return Err(Failure::new(
            Code::Usage,
            "only attributes can be durable: a shared key always outlives its writers",
        )
        .advise("use --mine for an attribute of this agent"));
    }
    let ttl = asked.ttl_ms.map(Span::millis);
    if ttl.is_some() && matches!(op, KeyOp::Insert(_) | KeyOp::Remove(_)) {
        return Err(Failure::new(Code::Usage, "a set cannot have a time to live").advise(TTL_ADVICE));
    }
    let key = asked.key()?;
    if key.starts_with(b"bruit.") && !asked.imported {
        return Err(convert::refused(CommandError::Refused(Refusal::ReservedKey)));
    }
    refuse_if_ending(replica)?;
    replica.standings.permit_write(&replica.handle)?;
    Ok(KeyWrite { key, op, rule: asked.rule.map(Into::into), class: class_of(asked), ttl })
}

/// The handover does not cover the writes that follow its beginning.
fn refuse_if_ending(replica: &Replica) -> Result<(), Failure> {
    if replica.is_ending.load(std::sync::atomic::Ordering::SeqCst) {
        return Err(Failure::new(Code::Failed, "the agent is ending, so the write could be lost")
            .advise("write at another agent, or after the restart"));
    }
    Ok(())
}

/// Explains why the node has refused a write. If it lacks room, says why no fold makes any.
fn refused(replica: &Replica, error: CommandError, has_ttl: bool) -> Failure {
    match error {
        CommandError::Refused(Refusal::OtherRule { rule })
            if has_ttl && !rule.replaces() && rule != bruit::MergeRule::Counter =>
        {
            let cause = format!("a key with the merge rule {} cannot have a time to live", rule.name());
            Failure::new(Code::Failed, cause).advise(TTL_ADVICE)
        }
        CommandError::Refused(Refusal::StateFull { .. }) => {
            folds::explain_full(&replica.handle, convert::refused(error))
        }
        other => convert::refused(other),
    }
}

fn written(replica: &Replica, key: &[u8], generation: u32, version: u64) -> Written {
    let (key, key_hex) = spelling::said(key);
    Written {
        schema: 1,
        key,
        key_hex,
        shared: false,
        owner: replica.handle.name().to_string(),
        owner_id: replica.handle.id().to_string(),
        life: generation,
        version,
        rule: None,
        held: None,
        only_in_memory: false,
    }
}

/// Removes the value of a key, and waits as [`set`] does.
pub fn unset(replica: &Replica, asker: Asker<'_>, asked: &asked::Unset) -> Result<Unset, Failure> {
    let (waits, is_quick, asked) = (asked.waits()?, asked.quick, &asked.named());
    refuse_foreign(asked)?;
    let waiting = waits.map(|waits| Waiting::begin(replica, asker, waits)).transpose()?;
    let Made { answer, outlives_agent } = make_unset(replica, asked)?;
    let must_keep = outlives_agent && !is_quick && waiting.is_none();
    let kept = must_keep.then(|| keep(&replica.handle, asked.timeout_ms)).transpose()?;
    let held = waiting.map(|waiting| waiting.finish(replica)).transpose()?;
    let only_in_memory = is_only_in_memory(replica, kept, outlives_agent && held.is_some());
    Ok(Unset { held, only_in_memory, ..answer })
}

fn refuse_foreign(asked: &asked::Named) -> Result<(), Failure> {
    if asked.of.is_some() {
        return Err(Failure::new(Code::Usage, "only its owner can remove an attribute")
            .advise("send the request to the agent that owns it"));
    }
    Ok(())
}

/// Removes the value of a key, without waiting.
pub(super) fn make_unset(replica: &Replica, asked: &asked::Named) -> Result<Made<Unset>, Failure> {
    refuse_foreign(asked)?;
    let (roster, key) = (Roster::now(&replica.handle), asked.key()?);
    refuse_if_ending(replica)?;
    if asked.mine || !reading::holds_value(&replica.handle, &key)? {
        // If the key does not exist, this returns an error that names it.
        reading::get(replica, asked)?;
    }
    let outlives_agent = !asked.mine || is_durable(replica, &key);
    if asked.mine {
        let write = Write { key: &key, value: None, class: Class::Urgent, durable: false, ttl: None };
        let removed =
            replica.bindings.write(&replica.handle, None, &[(&key, None)], None, |_| replica.handle.write(&write));
        removed.map_err(|error| match error {
            CommandError::Refused(Refusal::NoSuchKey) => reading::missing(&roster, asked, &key),
            other => convert::refused(other),
        })?;
    } else {
        replica.standings.permit_write(&replica.handle)?;
        let write = SharedWrite { key: &key, op: SharedOp::Unset, rule: None, class: Class::Urgent, wall_ms: 0 };
        replica.handle.write_shared(&write).map_err(|error| refused(replica, error, false))?;
    }
    let (unset, unset_hex) = spelling::said(&key);
    let answer = Unset { schema: 1, unset, unset_hex, shared: !asked.mine, held: None, only_in_memory: false };
    Ok(Made { answer, outlives_agent })
}
