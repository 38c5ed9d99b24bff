//! Writes and removes keys. This module checks a request only for mistakes that a person can make. The node checks the
//! rest.

use std::sync::PoisonError;
use std::time::{SystemTime, UNIX_EPOCH};

use bruit::net::{CommandError, Merged};
use bruit::{Class, Refusal, SharedOp, SharedWrite, Span, Write};
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};

use super::super::asker::Asker;
use super::super::{Shared, answers, folds};
use super::holding::Waiting;
use super::reading;
use super::who::Who;
use crate::rumor;
use crate::state::asked;
use crate::state::documents::{Unset, Written};
use crate::state::spelling;

const TTL_ADVICE: &str =
    "only keys with the merge rule conflict or latest expire; unset this key when its time is over";
/// The longest time to live of a shared key, in milliseconds: 49 days.
const TTL_MAX_MS: u64 = u32::MAX as u64;

/// Writes a key. If the request asks for it, waits until enough members hold the write.
pub fn set(shared: &Shared, asker: Asker<'_>, asked: &asked::Set) -> Result<Written, Failure> {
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
    let waiting = asked.waits()?.map(|waits| Waiting::begin(shared, asker, waits)).transpose()?;
    let written = if asked.mine { set_own(shared, asked, op) } else { set_shared(shared, asked, op) }?;
    Ok(Written { held: waiting.map(|waiting| waiting.finish(shared)).transpose()?, ..written })
}

fn from_hex(field: &str, hex: Option<&str>) -> Result<Option<Vec<u8>>, Failure> {
    let no_pairs = || Failure::new(Code::Usage, format!("{field} must consist of pairs of hexadecimal digits"));
    hex.map(|hex| rumor::from_hex(hex).ok_or_else(no_pairs)).transpose()
}

fn set_own(shared: &Shared, asked: &asked::Set, op: SharedOp<'_>) -> Result<Written, Failure> {
    let (SharedOp::Set(value), None) = (op, asked.rule) else {
        return Err(Failure::new(
            Code::Usage,
            "an attribute takes a value and no merge rule, because only its owner writes it",
        ));
    };
    let (key, class) = (&asked.key()?[..], Class::from(asked.class));
    let ttl = asked.ttl_ms.map(Span::millis);
    shared
        .handle
        .write(&Write { key, value: Some(value), class, durable: asked.durable, ttl })
        .map_err(|error| refused(shared, error, false))?;
    let value = shared.handle.value(shared.handle.id(), key).map_err(answers::refused)?;
    let (life, version) = value.map_or((0, 0), |value| (value.life, value.version));
    Ok(Written { shared: false, rule: None, ..written(shared, key, life, version) })
}

fn set_shared(shared: &Shared, asked: &asked::Set, op: SharedOp<'_>) -> Result<Written, Failure> {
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
        Some(total) => bring_to(shared, &key, total, asked)?,
        None => {
            let write = permitted(shared, &key, op, (asked.class, asked.rule))?;
            carry_out(shared, &write, ttl, asked.beside).map_err(|error| refused(shared, error, ttl.is_some()))?;
        }
    }
    let found = if asked.brief { None } else { shared.handle.shared(&key).map_err(answers::refused)? };
    let own = |found: &bruit::net::SharedKey| {
        let own = found.contributions.iter().filter(|held| held.stamp.owner == shared.handle.id());
        own.map(|held| (held.stamp.life, held.stamp.version)).max()
    };
    let (life, version) = found.as_ref().and_then(own).unwrap_or_default();
    let rule = found.map(|found| found.rule.name().to_owned());
    Ok(Written { shared: true, rule, ..written(shared, &key, life, version) })
}

/// Adds to a counter what it lacks to be `total`.
fn bring_to(shared: &Shared, key: &[u8], total: i64, asked: &asked::Set) -> Result<(), Failure> {
    // The mutex protects no data, so a panic cannot have left it inconsistent.
    let _alone = shared.totaling.lock().unwrap_or_else(PoisonError::into_inner);
    let write = permitted(shared, key, SharedOp::Unset, (asked.class, asked.rule))?;
    let write = |op| shared.handle.write_shared(&SharedWrite { op, ..write });
    let anew = || write(SharedOp::Unset).and_then(|()| write(SharedOp::Add(total)));
    let done = match shared.handle.shared(key).map_err(answers::refused)?.map(|found| found.value) {
        Some(Merged::Number(present)) if present == total => Ok(()),
        // A counter at an end of its range may hide a sum beyond it.
        Some(Merged::Number(i64::MIN | i64::MAX)) => anew(),
        Some(Merged::Number(present)) => match total.checked_sub(present).map(|rest| write(SharedOp::Add(rest))) {
            None | Some(Err(CommandError::Refused(Refusal::CounterOverflow))) => anew(),
            Some(done) => done,
        },
        _ => write(SharedOp::Add(total)),
    };
    done.map_err(|error| refused(shared, error, false))
}

/// Writes a shared key, unless the agent refuses such writes in a minority.
pub fn write_shared(
    shared: &Shared,
    key: &[u8],
    op: SharedOp<'_>,
    how: (RumorClass, Option<asked::Rule>),
    ttl: Option<Span>,
) -> Result<(), Failure> {
    let write = permitted(shared, key, op, how)?;
    carry_out(shared, &write, ttl, false).map_err(|error| refused(shared, error, ttl.is_some()))
}

/// Returns a write at the present time, unless the agent refuses such writes in a minority.
fn permitted<'a>(
    shared: &Shared,
    key: &'a [u8],
    op: SharedOp<'a>,
    (class, rule): (RumorClass, Option<asked::Rule>),
) -> Result<SharedWrite<'a>, Failure> {
    shared.standings.permit_write(&shared.handle)?;
    let wall_ms = answers::millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
    Ok(SharedWrite { key, op, rule: rule.map(Into::into), class: class.into(), wall_ms })
}

fn carry_out(shared: &Shared, write: &SharedWrite<'_>, ttl: Option<Span>, beside: bool) -> Result<(), CommandError> {
    match ttl {
        _ if beside => shared.handle.write_shared_beside(write, ttl),
        Some(ttl) => shared.handle.write_shared_with_ttl(write, ttl),
        None => shared.handle.write_shared(write),
    }
}

/// Explains why the node has refused a write. If it lacks room, names the member for which a fold waits.
fn refused(shared: &Shared, error: CommandError, has_ttl: bool) -> Failure {
    match error {
        CommandError::Refused(Refusal::OtherRule { rule }) if has_ttl && !rule.replaces() => {
            let cause = format!("a key with the merge rule {} cannot have a time to live", rule.name());
            Failure::new(Code::Failed, cause).advise(TTL_ADVICE)
        }
        CommandError::Refused(Refusal::StateFull { .. }) => {
            let no = answers::refused(error);
            let Some(member) = folds::described(&shared.handle).and_then(|folding| folding.waits_for) else {
                return no;
            };
            Failure::new(no.code, format_args!("{no}; the fold that would make room waits for {member}"))
                .advise(folds::REMEDY)
        }
        other => answers::refused(other),
    }
}

fn written(shared: &Shared, key: &[u8], life: u32, version: u64) -> Written {
    let (key, key_hex) = spelling::said(key);
    Written {
        schema: 1,
        key,
        key_hex,
        shared: false,
        owner: shared.handle.name().to_string(),
        owner_id: shared.handle.id().to_string(),
        life,
        version,
        rule: None,
        held: None,
    }
}

/// Removes the value of a key. If the request asks for it, waits until enough members hold the removal.
pub fn unset(shared: &Shared, asker: Asker<'_>, asked: &asked::Unset) -> Result<Unset, Failure> {
    let (waits, asked) = (asked.waits()?, &asked.named());
    if asked.of.is_some() {
        return Err(Failure::new(Code::Usage, "only its owner can remove an attribute")
            .advise("send the request to the agent that owns it"));
    }
    let waiting = waits.map(|waits| Waiting::begin(shared, asker, waits)).transpose()?;
    let (who, key) = (Who::now(&shared.handle), asked.key()?);
    // If the key does not exist, this returns an error that names it.
    reading::get(shared, asked)?;
    if asked.mine {
        let write = Write { key: &key, value: None, class: Class::Normal, durable: false, ttl: None };
        shared.handle.write(&write).map_err(|error| match error {
            CommandError::Refused(Refusal::NoSuchKey) => reading::missing(&who, asked, &key),
            other => answers::refused(other),
        })?;
    } else {
        write_shared(shared, &key, SharedOp::Unset, (RumorClass::Normal, None), None)?;
    }
    let (unset, unset_hex) = spelling::said(&key);
    let held = waiting.map(|waiting| waiting.finish(shared)).transpose()?;
    Ok(Unset { schema: 1, unset, unset_hex, shared: !asked.mine, held })
}
