//! Remembers which shared keys are in conflict, which means that they have several concurrent values. It would take too
//! long to look through all keys whenever a client asks.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bruit::Event;
use bruit::net::{Handle, Merged};

use crate::protocol::state::spelling::spelled;
use crate::running::threads::locked;

/// The most keys that are remembered.
const KEYS_MAX: usize = 32;

/// The shared keys that were in conflict when they were last read.
#[derive(Debug, Default)]
pub struct KeysInConflict(Mutex<BTreeSet<Vec<u8>>>);

impl KeysInConflict {
    /// Notes an event, which may be a new conflict.
    pub fn note(&self, event: &Event) {
        if let Event::Conflict(changed) = event {
            let mut keys = locked(&self.0);
            if keys.len() < KEYS_MAX {
                keys.insert(changed.key.as_bytes().to_vec());
            }
        }
    }

    /// Returns the keys that are still in conflict. Asks the event loop once for each remembered key.
    pub fn still(&self, handle: &Handle) -> Vec<String> {
        let keys: Vec<Vec<u8>> = locked(&self.0).iter().cloned().collect();
        let is_settled =
            |key: &&Vec<u8>| handle.shared(key).is_ok_and(|key| key.is_none_or(|key| key.value != Merged::Conflict));
        let settled: Vec<&Vec<u8>> = keys.iter().filter(is_settled).collect();
        if !settled.is_empty() {
            locked(&self.0).retain(|key| !settled.contains(&key));
        }
        keys.iter().filter(|key| !settled.contains(key)).map(|key| spelled(key)).collect()
    }

    /// Returns the keys that were in conflict when they were last read. Does not ask the event loop.
    pub fn last(&self) -> Vec<String> {
        locked(&self.0).iter().map(|key| spelled(key)).collect()
    }
}
