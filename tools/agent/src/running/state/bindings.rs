//! Binds attributes to the connections that have written them. An attribute stays while any of them is open, and has the
//! latest of their values.
//!
//! Clients write all attributes through this table, since a write that is not bound ends all bindings of its key.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Refusal, Write};

use crate::protocol::event::Level;
use crate::protocol::state::spelling::spelled;
use crate::running::clients::asker::ClientId;
use crate::running::log::Log;
use crate::running::threads::locked;

/// The pause before a removal is tried again, while the event loop does not answer.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// A key with its new value, or with `None` to remove it.
pub type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// The attributes that end with connections, by key. The lock is held while an attribute is written.
#[derive(Debug, Default)]
pub struct Bindings(Mutex<Table>);

type Table = BTreeMap<Vec<u8>, Binding>;

#[derive(Debug, Default)]
struct Binding {
    /// In the order of their writes. The attribute has the value of the last one.
    holds: Vec<Hold>,
    /// The generation and the version of the attribute, unless it waits for the join.
    stamp: Option<(u32, u64)>,
}

#[derive(Debug)]
struct Hold {
    client: ClientId,
    value: Vec<u8>,
    /// The end of its time to live.
    expires: Option<Instant>,
}

impl Hold {
    fn has_expired(&self) -> bool {
        self.expires.is_some_and(|at| at <= Instant::now())
    }
}

impl Binding {
    /// Whether the attribute has got another write since. A program that embeds the node writes past the table.
    fn is_overwritten(&self, handle: &Handle, key: &[u8]) -> Result<bool, CommandError> {
        let Some(last) = self.holds.last() else { return Ok(true) };
        Ok(match (self.stamp, handle.value(handle.id(), key)?) {
            (Some((generation, version)), Some(held)) if held.life == generation => held.version != version,
            // A new generation has copies with new versions.
            (_, Some(held)) => held.value != last.value,
            (_, None) if last.expires.is_some() => false,
            (_, None) => handle.own_view().me().attribute(key).is_none_or(|early| early.as_bytes() != last.value),
        })
    }

    /// Returns the hold whose value counts when `client` lets go.
    fn successor(&self, client: ClientId) -> Option<&Hold> {
        self.holds.iter().rfind(|hold| hold.client != client && !hold.has_expired())
    }

    /// Whether the attribute stays as it is when `client` lets go.
    fn outlasts(&self, client: ClientId) -> bool {
        let last_and_next = self.holds.last().zip(self.successor(client));
        last_and_next.is_some_and(|(last, next)| (&last.value, last.expires) == (&next.value, next.expires))
    }

    /// Ends the hold of `client`, after the attribute has got the value of the successor.
    fn let_go(&mut self, handle: &Handle, key: &[u8], client: ClientId) {
        let was_written = !self.outlasts(client);
        self.holds.retain(|hold| hold.client != client && !hold.has_expired());
        if was_written && let Some(Hold { value, expires, .. }) = self.holds.last() {
            if let Some(at) = expires {
                let ttl = at.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
                let write =
                    Write { key, value: Some(value), class: Class::Normal, durable: false, ttl: Some(ttl.into()) };
                // Ignore an error: the value then lasts as long as its connection.
                let _ = handle.write(&write);
            }
            self.stamp = stamp(handle, key);
        }
    }
}

fn stamp(handle: &Handle, key: &[u8]) -> Option<(u32, u64)> {
    handle.value(handle.id(), key).ok().flatten().map(|held| (held.life, held.version))
}

/// Whether a write counts. A late event loop still makes it.
const fn is_made(written: &Result<(), CommandError>) -> bool {
    matches!(written, Ok(()) | Err(CommandError::NoAnswer))
}

impl Bindings {
    /// Makes changes by calling `write`, and binds their values to `client`, or to no connection. A bound removal ends
    /// only the hold of that client. `ttl` is the time to live that `write` gives the values.
    ///
    /// # Errors
    /// The error of `write`, or that one of bruit's own keys shall be bound.
    pub fn write(
        &self,
        handle: &Handle,
        client: Option<ClientId>,
        changes: &[Change<'_>],
        ttl: Option<Duration>,
        write: impl FnOnce(&[Change<'_>]) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let mut table = locked(&self.0);
        match client {
            Some(_) if changes.iter().any(|(key, _)| key.starts_with(b"bruit.")) => {
                Err(CommandError::Refused(Refusal::ReservedKey))
            }
            Some(client) => write_bound(&mut table, handle, client, changes, ttl, write),
            None => {
                let written = write(changes);
                if is_made(&written) {
                    changes.iter().for_each(|(key, _)| drop(table.remove(*key)));
                }
                written
            }
        }
    }

    /// Ends the holds of a connection that has ended, all at once.
    pub fn release(&self, handle: &Handle, client: ClientId, log: &Log) {
        loop {
            let mut table = locked(&self.0);
            let own = table.iter().filter(|(_, binding)| binding.holds.iter().any(|hold| hold.client == client));
            let keys: Vec<Vec<u8>> = own.map(|(key, _)| key.clone()).collect();
            match let_go_of(&mut table, handle, client, &keys) {
                Err(CommandError::QueueFull | CommandError::NoAnswer) => {
                    drop(table);
                    std::thread::sleep(RETRY_AFTER);
                    continue;
                }
                Ok(()) | Err(CommandError::Stopped | CommandError::Refused(Refusal::NotRunning)) => {}
                Err(error) => {
                    let keys: Vec<String> = keys.iter().map(|key| spelled(key)).collect();
                    log.say(Level::Warn, &format!("cannot remove the bound attributes {}: {error}", keys.join(", ")));
                }
            }
            table.values_mut().for_each(|binding| binding.holds.retain(|hold| hold.client != client));
            return table.retain(|_, binding| !binding.holds.is_empty());
        }
    }
}

fn write_bound(
    table: &mut Table,
    handle: &Handle,
    client: ClientId,
    changes: &[Change<'_>],
    ttl: Option<Duration>,
    write: impl FnOnce(&[Change<'_>]) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let effects = changes.iter().filter_map(|&(key, value)| match (value, table.get(key)) {
        (None, Some(binding)) if binding.outlasts(client) => None,
        (None, Some(binding)) => Some((key, binding.successor(client).map(|hold| &hold.value[..]))),
        (Some(_), _) | (None, None) => Some((key, value)),
    });
    let (expires, written) = (ttl.map(|ttl| Instant::now() + ttl), write(&effects.collect::<Vec<_>>()));
    if is_made(&written) {
        for &(key, value) in changes {
            let binding = table.entry(key.to_vec()).or_default();
            let Some(value) = value else {
                binding.let_go(handle, key, client);
                continue;
            };
            binding.holds.retain(|hold| hold.client != client);
            binding.holds.push(Hold { client, value: value.to_vec(), expires });
            binding.stamp = written.is_ok().then(|| stamp(handle, key)).flatten();
        }
        table.retain(|_, binding| !binding.holds.is_empty());
    }
    written
}

fn let_go_of(table: &mut Table, handle: &Handle, client: ClientId, keys: &[Vec<u8>]) -> Result<(), CommandError> {
    let mut removals = Vec::new();
    for key in keys {
        if table[key].is_overwritten(handle, key)? {
            table.remove(key);
        } else {
            removals.push((&key[..], None));
        }
    }
    write_bound(table, handle, client, &removals, None, |changes| {
        if changes.is_empty() {
            return Ok(());
        }
        match handle.set_attributes(changes.iter().copied()) {
            // A change of several attributes needs room in the store, and a single removal does not.
            Err(CommandError::Refused(_)) => changes.iter().try_for_each(|&(key, value)| match value {
                Some(value) => handle.set_attribute(key, value).or_else(|_| handle.remove_attribute(key)),
                None => handle.remove_attribute(key),
            }),
            written => written,
        }
    })
}
