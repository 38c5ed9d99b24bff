//! Writes and removes keys. This module checks a request only for mistakes that a person can make. The node checks the
//! rest.

use std::time::{SystemTime, UNIX_EPOCH};

use bruit::net::{CommandError, Merged};
use bruit::{Class, Refusal, SharedOp, SharedWrite, Span, Write};
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};

use super::holding::Waiting;
use super::replica::Replica;
use super::roster::Roster;
use super::{folds, reading};
use crate::protocol::hex;
use crate::protocol::state::documents::{AttributesSet, Unset, Written};
use crate::protocol::state::{asked, spelling};
use crate::running::clients::asker::Asker;
use crate::running::convert;
use crate::running::threads::locked;

const TTL_ADVICE: &str =
    "only keys with the merge rule conflict or latest expire; unset this key when its time is over";
/// The longest time to live of a shared key, in milliseconds: 49 days.
const TTL_MAX_MS: u64 = u32::MAX as u64;

/// Writes a key. If the request asks for it, waits until enough members hold the write.
pub fn set(replica: &Replica, asker: Asker<'_>, asked: &asked::Set) -> Result<Written, Failure> {
    let value = from_hex("value_hex", asked.value_hex.as_deref())?;
    let insert = from_hex("insert_hex", asked.insert_hex.as_deref())?;
    let remove = from_hex("remove_hex", asked.remove_hex.as_deref())?;
    let mut ops = [
        asked.value.as_deref().map(|text| SharedOp::Set(text.as_bytes())),
        value.as_deref().map(SharedOp::Set),
        asked.add.map(SharedOp::Add),
        asked.total.map(SharedOp::Add),
        asked.insert.as_deref().map(|text| SharedOp::Insert(text.as_bytes())),
        insert.as_deref().map(SharedOp::Insert),
        asked.remove.as_deref().map(|text| SharedOp::Remove(text.as_bytes())),
        remove.as_deref().map(SharedOp::Remove),
    ]
    .into_iter()
    .flatten();
    let (Some(op), None) = (ops.next(), ops.next()) else {
        return Err(Failure::new(Code::Usage, "one of value, value_hex, add, insert and remove is expected"));
    };
    if asked.ttl_ms == Some(0) {
        return Err(Failure::new(Code::Usage, "the time to live must be at least 1 ms"));
    }
    if asked.bound && (!asked.mine || asked.durable) {
        return Err(Failure::new(Code::Usage, "only an attribute that is not durable can be bound to a connection")
            .advise("give mine, and leave out durable"));
    }
    let waiting = asked.waits()?.map(|waits| Waiting::begin(replica, asker, waits)).transpose()?;
    let written = if asked.mine { set_own(replica, asker, asked, op) } else { set_shared(replica, asked, op) }?;
    Ok(Written { held: waiting.map(|waiting| waiting.finish(replica)).transpose()?, ..written })
}

fn from_hex(field: &str, hex: Option<&str>) -> Result<Option<Vec<u8>>, Failure> {
    let no_pairs = || Failure::new(Code::Usage, format!("{field} must consist of pairs of hexadecimal digits"));
    hex.map(|hex| hex::from_hex(hex).ok_or_else(no_pairs)).transpose()
}

fn set_own(replica: &Replica, asker: Asker<'_>, asked: &asked::Set, op: SharedOp<'_>) -> Result<Written, Failure> {
    let (SharedOp::Set(value), None) = (op, asked.rule) else {
        return Err(Failure::new(
            Code::Usage,
            "an attribute takes a value and no merge rule, because only its owner writes it",
        ));
    };
    let (key, class) = (&asked.key()?[..], Class::from(asked.class));
    let ttl = asked.ttl_ms.map(Span::millis);
    let write = || replica.handle.write(&Write { key, value: Some(value), class, durable: asked.durable, ttl });
    let client = asked.bound.then(|| asker.id());
    let stored = replica.bindings.write(&replica.handle, client, &[(key, Some(value))], write);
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
    let values = set.iter().map(|(key, value)| (key.as_bytes(), Some(value.as_bytes())));
    let changes: Vec<_> = values.chain(unset.iter().map(|key| (key.as_bytes(), None))).collect();
    let write = || replica.handle.set_attributes(changes.iter().copied());
    let stored = replica.bindings.write(&replica.handle, bound.then(|| asker.id()), &changes, write);
    stored.map_err(|error| refused(replica, error, false))?;
    Ok(AttributesSet { schema: 1, set: set.keys().cloned().collect(), unset: unset.clone(), bound: *bound })
}

fn set_shared(replica: &Replica, asked: &asked::Set, op: SharedOp<'_>) -> Result<Written, Failure> {
    if asked.durable {
        return Err(Failure::new(
            Code::Usage,
            "only attributes can be durable: a shared key always outlives its writers",
        )
        .advise("use --mine for an attribute of this agent"));
    }
    if let Some(ms) = asked.ttl_ms.filter(|ms| *ms > TTL_MAX_MS) {
        let days = ms / 86_400_000;
        return Err(Failure::new(Code::Usage, format!("a shared key cannot have a time to live of {days} days"))
            .advise("give at most 49 days, or none, and the key stays until it is unset"));
    }
    let ttl = asked.ttl_ms.map(Span::millis);
    if ttl.is_some() && !matches!(op, SharedOp::Set(_)) {
        let kind = if matches!(op, SharedOp::Add(_)) { "a counter" } else { "a set" };
        return Err(Failure::new(Code::Usage, format!("{kind} cannot have a time to live")).advise(TTL_ADVICE));
    }
    let key = asked.key()?;
    match asked.total {
        Some(total) => bring_to(replica, &key, total, asked)?,
        None => {
            let write = permitted(replica, &key, op, (asked.class, asked.rule))?;
            carry_out(replica, &write, ttl, asked.beside).map_err(|error| refused(replica, error, ttl.is_some()))?;
        }
    }
    // An error must not hide that the write counts.
    let found = if asked.brief { None } else { replica.handle.shared(&key).ok().flatten() };
    let own = |found: &bruit::net::SharedKey| {
        let own = found.contributions.iter().filter(|held| held.stamp.owner == replica.handle.id());
        own.map(|held| (held.stamp.life, held.stamp.version)).max()
    };
    let (generation, version) = found.as_ref().and_then(own).unwrap_or_default();
    let rule = found.map(|found| found.rule.name().to_owned());
    Ok(Written { shared: true, rule, ..written(replica, &key, generation, version) })
}

/// Sets a counter to `total`, by adding the difference.
fn bring_to(replica: &Replica, key: &[u8], total: i64, asked: &asked::Set) -> Result<(), Failure> {
    // The mutex protects no data, so a panic cannot have left it inconsistent.
    let _alone = locked(&replica.totaling);
    let write = permitted(replica, key, SharedOp::Unset, (asked.class, asked.rule))?;
    let write = |op| replica.handle.write_shared(&SharedWrite { op, ..write });
    let anew = || write(SharedOp::Unset).and_then(|()| write(SharedOp::Add(total)));
    let done = match replica.handle.shared(key).map_err(convert::refused)?.map(|found| found.value) {
        Some(Merged::Number(present)) if present == total => Ok(()),
        // A saturated counter does not show its true sum, so the difference is unknown.
        Some(Merged::Number(i64::MIN | i64::MAX)) => anew(),
        Some(Merged::Number(present)) => match total.checked_sub(present).map(|rest| write(SharedOp::Add(rest))) {
            None | Some(Err(CommandError::Refused(Refusal::CounterOverflow))) => anew(),
            Some(done) => done,
        },
        _ => write(SharedOp::Add(total)),
    };
    done.map_err(|error| refused(replica, error, false))
}

/// Writes a shared key, unless the agent refuses such writes in a minority.
fn write_shared(
    replica: &Replica,
    key: &[u8],
    op: SharedOp<'_>,
    how: (RumorClass, Option<asked::Rule>),
    ttl: Option<Span>,
) -> Result<(), Failure> {
    let write = permitted(replica, key, op, how)?;
    carry_out(replica, &write, ttl, false).map_err(|error| refused(replica, error, ttl.is_some()))
}

/// Prepares a write with the current wall-clock time, unless the agent refuses such writes in a minority.
fn permitted<'a>(
    replica: &Replica,
    key: &'a [u8],
    op: SharedOp<'a>,
    (class, rule): (RumorClass, Option<asked::Rule>),
) -> Result<SharedWrite<'a>, Failure> {
    replica.standings.permit_write(&replica.handle)?;
    let wall_ms = convert::millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
    Ok(SharedWrite { key, op, rule: rule.map(Into::into), class: class.into(), wall_ms })
}

fn carry_out(replica: &Replica, write: &SharedWrite<'_>, ttl: Option<Span>, beside: bool) -> Result<(), CommandError> {
    match ttl {
        _ if beside => replica.handle.write_shared_beside(write, ttl),
        Some(ttl) => replica.handle.write_shared_with_ttl(write, ttl),
        None => replica.handle.write_shared(write),
    }
}

/// Explains why the node has refused a write. If it lacks room, says why no fold makes any.
fn refused(replica: &Replica, error: CommandError, has_ttl: bool) -> Failure {
    match error {
        CommandError::Refused(Refusal::OtherRule { rule }) if has_ttl && !rule.replaces() => {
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
    }
}

/// Removes the value of a key. If the request asks for it, waits until enough members hold the removal.
pub fn unset(replica: &Replica, asker: Asker<'_>, asked: &asked::Unset) -> Result<Unset, Failure> {
    let (waits, asked) = (asked.waits()?, &asked.named());
    if asked.of.is_some() {
        return Err(Failure::new(Code::Usage, "only its owner can remove an attribute")
            .advise("send the request to the agent that owns it"));
    }
    let waiting = waits.map(|waits| Waiting::begin(replica, asker, waits)).transpose()?;
    let (roster, key) = (Roster::now(&replica.handle), asked.key()?);
    // If the key does not exist, this returns an error that names it.
    reading::get(replica, asked)?;
    if asked.mine {
        let write = Write { key: &key, value: None, class: Class::Normal, durable: false, ttl: None };
        let removed = replica.bindings.write(&replica.handle, None, &[(&key, None)], || replica.handle.write(&write));
        removed.map_err(|error| match error {
            CommandError::Refused(Refusal::NoSuchKey) => reading::missing(&roster, asked, &key),
            other => convert::refused(other),
        })?;
    } else {
        write_shared(replica, &key, SharedOp::Unset, (RumorClass::Normal, None), None)?;
    }
    let (unset, unset_hex) = spelling::said(&key);
    let held = waiting.map(|waiting| waiting.finish(replica)).transpose()?;
    Ok(Unset { schema: 1, unset, unset_hex, shared: !asked.mine, held })
}
