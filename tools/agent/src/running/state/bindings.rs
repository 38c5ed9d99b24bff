//! Binds attributes to the connection that has written them, so that they end with it.
//!
//! Clients write all attributes through this table. A write by one client ends the binding of another, even if the value
//! stays the same: a program that restarts may set `ready` before the agent has seen its former connection end.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bruit::Refusal;
use bruit::net::{CommandError, Handle};

use crate::protocol::event::Level;
use crate::protocol::state::spelling::spelled;
use crate::running::clients::asker::ClientId;
use crate::running::log::Log;
use crate::running::threads::locked;

/// The pause before a removal is tried again, while the event loop does not answer.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The attributes that end with a connection, by key. The lock is held while an attribute is written.
#[derive(Debug, Default)]
pub struct Bindings(Mutex<BTreeMap<Vec<u8>, Binding>>);

#[derive(Debug)]
struct Binding {
    client: ClientId,
    value: Vec<u8>,
    /// The generation and the version of the write, unless it waits for the join.
    stamp: Option<(u32, u64)>,
}

fn stamp(handle: &Handle, key: &[u8]) -> Result<Option<(u32, u64)>, CommandError> {
    Ok(handle.value(handle.id(), key)?.map(|held| (held.life, held.version)))
}

impl Binding {
    /// Whether the attribute still has the bound write. A program that embeds the node writes past the table.
    fn is_present(&self, handle: &Handle, key: &[u8]) -> Result<bool, CommandError> {
        Ok(match (self.stamp, handle.value(handle.id(), key)?) {
            (Some((generation, version)), Some(held)) if held.life == generation => held.version == version,
            // A new generation has copies with new versions.
            (_, Some(held)) => held.value == self.value,
            (_, None) => handle.own_view().me().attribute(key).is_some_and(|early| early.as_bytes() == self.value),
        })
    }
}

impl Bindings {
    /// Calls `write`, which makes these changes, and binds their values to `client`, or to no connection.
    ///
    /// # Errors
    /// The error of `write`, or that one of bruit's own keys shall be bound.
    pub fn write(
        &self,
        handle: &Handle,
        client: Option<ClientId>,
        changes: &[(&[u8], Option<&[u8]>)],
        write: impl FnOnce() -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        if client.is_some() && changes.iter().any(|(key, _)| key.starts_with(b"bruit.")) {
            return Err(CommandError::Refused(Refusal::ReservedKey));
        }
        let mut bound = locked(&self.0);
        let written = write();
        // A late event loop still makes the write.
        if matches!(written, Ok(()) | Err(CommandError::NoAnswer)) {
            for &(key, value) in changes {
                bound.remove(key);
                if let Some((client, value)) = client.zip(value) {
                    let stamp = written.is_ok().then(|| stamp(handle, key).ok().flatten()).flatten();
                    bound.insert(key.to_vec(), Binding { client, value: value.to_vec(), stamp });
                }
            }
        }
        written
    }

    /// Removes the attributes of a connection that has ended, all at once.
    pub fn release(&self, handle: &Handle, client: ClientId, log: &Log) {
        loop {
            let mut bound = locked(&self.0);
            let own = || bound.iter().filter(|(_, binding)| binding.client == client);
            match remove(handle, own()) {
                Err(CommandError::QueueFull | CommandError::NoAnswer) => {
                    drop(bound);
                    std::thread::sleep(RETRY_AFTER);
                    continue;
                }
                Ok(()) | Err(CommandError::Stopped | CommandError::Refused(Refusal::NotRunning)) => {}
                Err(error) => {
                    let keys: Vec<String> = own().map(|(key, _)| spelled(key)).collect();
                    log.say(Level::Warn, &format!("cannot remove the bound attributes {}: {error}", keys.join(", ")));
                }
            }
            return bound.retain(|_, binding| binding.client != client);
        }
    }
}

fn remove<'a>(handle: &Handle, bound: impl Iterator<Item = (&'a Vec<u8>, &'a Binding)>) -> Result<(), CommandError> {
    let mut keys = Vec::new();
    for (key, binding) in bound {
        if binding.is_present(handle, key)? {
            keys.push(key);
        }
    }
    if keys.is_empty() {
        return Ok(());
    }
    match handle.set_attributes(keys.iter().map(|key| (key, None::<&[u8]>))) {
        // A change of several attributes needs room in the store, and a single removal does not.
        Err(CommandError::Refused(_)) => keys.iter().try_for_each(|key| handle.remove_attribute(key)),
        removed => removed,
    }
}
