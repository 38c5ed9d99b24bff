//! Remembers which shared keys are in conflict, which means that they have several concurrent values. It would take too
//! long to look through all keys whenever a client asks.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use bruit::Event;
use bruit::net::Merged;

use crate::protocol::state::spelling::{read, shown, spelled};
use crate::running::shared::Shared;
use crate::running::state;
use crate::running::threads::locked;

/// The most keys that are remembered.
const KEYS_MAX: usize = 32;

/// The shared keys that were in conflict when they were last read.
#[derive(Debug, Default)]
pub struct KeysInConflict {
    keys: Mutex<BTreeSet<Vec<u8>>>,
    /// Whether a key has found no room.
    has_left_out: AtomicBool,
    /// The number of all keys in conflict when they were last read, or 0 if none was left out.
    counted: AtomicUsize,
}

/// Some of the shared keys that are in conflict, and the number of all.
#[derive(Debug)]
pub struct Conflicts {
    pub keys: Vec<String>,
    pub count: usize,
}

impl KeysInConflict {
    /// Notes an event, which may be a new conflict.
    pub fn note(&self, event: &Event) {
        if let Event::Conflict(changed) = event {
            self.add(changed.key.as_bytes());
        }
    }

    fn add(&self, key: &[u8]) {
        let mut keys = locked(&self.keys);
        if keys.len() < KEYS_MAX {
            keys.insert(key.to_vec());
        } else if !keys.contains(key) {
            self.has_left_out.store(true, Relaxed);
        }
    }

    /// Returns the keys that are still in conflict. Asks the event loop once for each remembered key. Looks through
    /// all keys only if there is room again for one that was left out.
    pub fn still(&self, shared: &Shared) -> Conflicts {
        let handle = &shared.cx.handle;
        let keys: Vec<Vec<u8>> = locked(&self.keys).iter().cloned().collect();
        let is_settled = |key: &&Vec<u8>| {
            handle.shared_with_writes(key).is_ok_and(|key| key.is_none_or(|(key, _)| key.value != Merged::Conflict))
        };
        let settled: Vec<&Vec<u8>> = keys.iter().filter(is_settled).collect();
        if !settled.is_empty() {
            locked(&self.keys).retain(|key| !settled.contains(&key));
            if self.has_left_out.swap(false, Relaxed) {
                let found = state::conflicts(&shared.replica).into_iter().flatten().flatten().take(KEYS_MAX + 1);
                found.flat_map(|key| read(&shown(&key.key, key.key_hex.as_deref()))).for_each(|key| self.add(&key));
            }
        }
        // The first view makes the node keep a copy of the shared keys, so it is read only if the list is too short.
        let view = self.has_left_out.load(Relaxed).then(|| handle.view());
        let all = view.iter().flat_map(|view| view.keys("")).filter(|(_, value)| value.conflict().is_some());
        self.counted.store(all.count(), Relaxed);
        self.last()
    }

    /// Returns the keys that were in conflict when they were last read. Does not ask the event loop.
    pub fn last(&self) -> Conflicts {
        let keys: Vec<String> = locked(&self.keys).iter().map(|key| spelled(key)).collect();
        Conflicts { count: self.counted.load(Relaxed).max(keys.len()), keys }
    }
}
