//! Sends a client the keys that it watches, and then their changes.
//!
//! The queue of a watcher holds references to changes, not finished lines. The watcher's own thread looks up the key
//! when the client reads the line. So a slow client gets the present value, not a past one. If a client is so slow that
//! changes are lost, it receives a line that says so, and then all watched keys again.
//!
//! The first listing waits until the agent is ready, since a client takes it for all keys.

use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use crate::terminal::failure::Failure;
use crate::terminal::output;
use bruit::{NodeId, StateRef, net};
use serde_json::Value;

use super::reading::{self, Listing};
use super::replica::Replica;
use super::roster::Roster;
use super::watchers::Update;
use crate::protocol::event::{self, timestamp};
use crate::protocol::state::documents::Key;
use crate::protocol::state::is_hidden;
use crate::running::clients::lines::{Reader, Taken, queue};
use crate::running::clients::quotas;
use crate::running::clients::unread::Reservation;
use crate::running::convert;

/// The most changes that wait for one watcher.
const WAITING_MAX: usize = 256;
/// The time between two looks at an agent that is not ready.
const READY_EVERY: Duration = Duration::from_millis(20);

/// One client that watches keys. Dropping this value ends the watch.
pub struct Watcher<'a> {
    replica: &'a Replica,
    number: u64,
    prefix: Vec<u8>,
    updates: Reader<Update>,
    /// Lines that are ready for the client. They are sent before any further change is looked at.
    lines: std::vec::IntoIter<String>,
    /// The listing of everything that is watched, while it is being sent.
    listing: Option<Listing<'a>>,
    /// How many keys of the listing have been sent.
    listed: usize,
    /// The number of lost changes, if changes were lost and the client therefore needs a new listing of all keys. This
    /// stays set until there is enough memory to begin the listing.
    behind: Option<u64>,
    /// Whether the first listing has not begun, because the agent was not ready.
    awaits_readiness: bool,
    attributes: Attributes,
    /// For each shared key, the hash of its name and the hash of the last value that was sent to the client.
    shared_keys: BTreeMap<u64, u64>,
    /// The memory reserved for `attributes` and `shared_keys`.
    reservation: Reservation<'a>,
    gone: Gone,
}

/// The attributes that one client holds, by their owners and the hashes of their names. Each has the generation of its write,
/// a hash of its version and its value, and whether it is durable.
#[derive(Debug, Default)]
struct Attributes(BTreeMap<(NodeId, u64), (u32, u64, bool)>);

impl Attributes {
    /// Notes the present value of an attribute. Returns whether the client lacks it.
    fn insert(&mut self, value: &net::Value) -> bool {
        // Durable values in two logs of one generation can have the same version.
        let write = (value.life, value.version ^ hash_of_name(&value.value), value.durable);
        self.0.insert((value.owner, hash_of_name(&value.key)), write) != Some(write)
    }

    /// Notes that an attribute has no value. Returns whether the client holds one.
    fn remove(&mut self, owner: NodeId, key: &[u8]) -> bool {
        self.0.remove(&(owner, hash_of_name(key))).is_some()
    }

    fn remove_ephemeral(&mut self, owner: NodeId) {
        let of_owner = self.0.range((owner, 0)..=(owner, u64::MAX));
        let names: Vec<_> = of_owner.filter(|(_, (.., durable))| !durable).map(|(name, _)| *name).collect();
        names.iter().for_each(|name| _ = self.0.remove(name));
    }
}

/// The members that one client knows to be down. When such a member is back, its ephemeral attributes are sent again.
/// The node reports them too, but that may overtake the report of the failure.
#[derive(Debug, Default)]
struct Gone(BTreeSet<NodeId>);

impl Gone {
    /// Adds a member, and removes the forgotten ones. Their attributes were dropped, and arrive as changes if they come
    /// back.
    fn add(&mut self, owner: NodeId, roster: &Roster) {
        self.0.retain(|gone| roster.member(*gone).is_some());
        self.0.insert(owner);
    }

    /// Removes the members that are up, and returns them.
    fn take_up(&mut self, roster: &Roster) -> BTreeSet<NodeId> {
        let (up, down) = self.0.iter().partition(|id| roster.member(**id).is_some_and(|member| member.state.is_up()));
        self.0 = down;
        up
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.replica.watchers.remove(self.number);
        // Ignore an error: the node then keeps reporting changes that no watcher wants, until the next watcher comes or
        // goes.
        let _ = self.replica.watchers.tell_node();
    }
}

impl<'a> Watcher<'a> {
    /// Adds a watcher. It first receives all keys with the prefix, and then every change.
    pub fn new(replica: &'a Replica, prefix: Vec<u8>) -> Result<Self, Failure> {
        let (updates, reader) = queue(WAITING_MAX);
        let reservation = replica.unread.reserve(0)?;
        let number = replica.watchers.add(&prefix, updates).map_err(|error| quotas::over_limit(&replica.log, error))?;
        let mut watcher = Self {
            replica,
            number,
            prefix,
            updates: reader,
            lines: Vec::new().into_iter(),
            listing: None,
            listed: 0,
            behind: None,
            awaits_readiness: replica.handle.check_ready_now().is_err(),
            attributes: Attributes::default(),
            shared_keys: BTreeMap::new(),
            reservation,
            gone: Gone::default(),
        };
        replica.watchers.tell_node().map_err(convert::refused)?;
        if !watcher.awaits_readiness {
            watcher.begin(None)?;
        }
        Ok(watcher)
    }

    /// Whether the client gets no keys until the agent is ready.
    pub const fn awaits_readiness(&self) -> bool {
        self.awaits_readiness
    }

    /// Waits until the agent is ready, and begins the first listing. That has all changes until then, so they are dropped.
    fn begin_when_ready(&mut self, end: Instant) -> Result<(), RecvTimeoutError> {
        while Instant::now() < end {
            match self.updates.take(READY_EVERY) {
                Ok(_) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(RecvTimeoutError::Disconnected),
            }
            if self.replica.handle.is_ready() {
                while self.updates.take(Duration::ZERO).is_ok() && Instant::now() < end {}
                if self.begin(None).is_ok() {
                    self.awaits_readiness = false;
                    return Ok(());
                }
            }
        }
        Err(RecvTimeoutError::Timeout)
    }

    /// Returns a function with which another thread ends the changes.
    pub fn closer(&self) -> impl FnOnce() + use<> {
        self.updates.closer()
    }

    /// Whether other clients may have to wait for memory until this client has read more.
    pub fn takes_shared_memory(&self) -> bool {
        self.listing.as_ref().is_some_and(Listing::takes_shared_memory)
    }

    /// Gives up a listing whose memory another client waits for. The listing then begins again.
    pub fn make_room(&mut self) {
        if self.takes_shared_memory() && self.replica.unread.is_needed() {
            (self.listing, self.behind) = (None, Some(1));
        }
    }

    /// Returns the next line.
    ///
    /// # Errors
    /// If no line comes within `patience`.
    pub fn next(&mut self, patience: Duration) -> Result<Arc<str>, RecvTimeoutError> {
        let end = Instant::now() + patience;
        if self.awaits_readiness {
            self.begin_when_ready(end)?;
        }
        loop {
            if let Some(line) = self.lines.next() {
                return Ok(line.into());
            }
            if let Some(lost) = self.behind {
                if self.begin(Some(lost)).is_err() {
                    // There is no memory for the listing yet. Pause, and return, so that the caller can check for a
                    // closed connection before the next try.
                    std::thread::sleep(patience);
                    return Err(RecvTimeoutError::Timeout);
                }
                continue;
            }
            if self.listing.is_some() {
                match self.next_listed() {
                    Some(line) => return Ok(line.into()),
                    None => continue,
                }
            }
            // Updates that yield no line must not keep the caller from noticing that the client has gone.
            let left = end.checked_duration_since(Instant::now()).ok_or(RecvTimeoutError::Timeout)?;
            let lines = match self.updates.take(left)? {
                Taken::One(Update::Changed(changed)) => self.changed(&changed).map(|line| line.into_iter().collect()),
                Taken::One(Update::Gone(owner)) => self.gone(owner),
                Taken::One(Update::Came(owner)) => self.came(owner),
                Taken::One(Update::Lost(lost)) | Taken::Lost(lost) => {
                    self.behind = Some(lost);
                    continue;
                }
            };
            match lines {
                Ok(lines) => self.lines = lines.into_iter(),
                // The node's loop did not answer, so this change counts as lost.
                Err(_) => self.behind = Some(1),
            }
        }
    }

    /// Starts to send all keys that the client watches. If changes were lost, the first line says how many.
    fn begin(&mut self, lost: Option<u64>) -> Result<(), Failure> {
        // Drop an unfinished listing first, to free its memory.
        self.listing = None;
        self.attributes.0.clear();
        self.shared_keys.clear();
        let attributes = &mut self.attributes;
        self.listing = Some(Listing::new(self.replica, &self.prefix, |value| {
            if !value.shared {
                attributes.insert(value);
            }
            true
        })?);
        self.listed = 0;
        self.behind = None;
        self.lines =
            lost.map(|lost| line("resync", [("lost", lost.into())])).into_iter().collect::<Vec<_>>().into_iter();
        Ok(())
    }

    /// Returns the next line of the listing. Returns `None` if the listing has to start again.
    fn next_listed(&mut self) -> Option<String> {
        match self.listing.as_mut()?.next() {
            Some(Ok(key)) => {
                self.listed += 1;
                if key.shared {
                    self.shared_keys.insert(hash_of_name(&bytes(&key)), hash(&key));
                }
                Some(key_line("state", &key))
            }
            Some(Err(_)) => {
                // The node's loop did not answer. Send the whole listing again.
                self.behind = Some(1);
                self.listing = None;
                None
            }
            None => {
                self.listing = None;
                // Each entry takes about 8 more bytes for the structure of its tree.
                self.reservation.resize(self.shared_keys.len() * 24 + self.attributes.0.len() * 40);
                Some(line("current", [("keys", self.listed.into())]))
            }
        }
    }

    fn changed(&mut self, changed: &StateRef) -> Result<Option<String>, Failure> {
        let (handle, key) = (&self.replica.handle, changed.key.as_bytes());
        let roster = Roster::now(handle);
        if changed.shared {
            let now = reading::shared_key(handle, &roster, key)?;
            return Ok(match now {
                Some(now) => {
                    let value = hash(&now);
                    let before = self.shared_keys.insert(hash_of_name(key), value);
                    (before != Some(value)).then(|| key_line("changed", &now))
                }
                None => {
                    let before = self.shared_keys.remove(&hash_of_name(key));
                    before.map(|_| key_line("removed", &Key { shared: true, ..reading::named(&roster, key, None) }))
                }
            });
        }
        let now = handle.value(changed.owner, key).map_err(convert::refused)?;
        Ok(match now {
            Some(now) if (now.life, now.version) == (changed.life, changed.version) => {
                self.attributes.insert(&now).then(|| key_line("changed", &reading::attribute(&roster, now)))
            }
            // The key has been written again after this change. The new write has its own change, which will report the
            // present value.
            Some(_) => None,
            None if self.attributes.remove(changed.owner, key) => {
                let named = reading::named(&roster, key, Some(changed.owner));
                let (generation, version) = (Some(changed.life), Some(changed.version));
                Some(key_line("removed", &Key { life: generation, version, ..named }))
            }
            None => None,
        })
    }

    /// Reports that an owner is no longer up, and with it the loss of its ephemeral attributes, which do not outlive
    /// it.
    fn gone(&mut self, owner: NodeId) -> Result<Vec<String>, Failure> {
        let roster = Roster::now(&self.replica.handle);
        self.gone.add(owner, &roster);
        self.attributes.remove_ephemeral(owner);
        let fields = [("owner", roster.name(owner).into()), ("owner_id", owner.to_string().into())];
        let mut lines = vec![line("owner_gone", fields)];
        if roster.member(owner).is_some_and(|member| member.state.is_up()) {
            lines.extend(self.came(owner)?);
        }
        Ok(lines)
    }

    /// Reports the ephemeral attributes of an owner that is up again. Such attributes do not outlive their owner, but
    /// they still exist if it had only been declared dead by mistake.
    ///
    /// This takes a pass over the store, so it includes all other owners that are back, as after a partition.
    fn came(&mut self, owner: NodeId) -> Result<Vec<String>, Failure> {
        if !self.gone.0.remove(&owner) {
            return Ok(Vec::new());
        }
        let handle = &self.replica.handle;
        let roster = Roster::now(handle);
        let mut back = self.gone.take_up(&roster);
        back.insert(owner);
        let mut values = handle.values(&self.prefix).map_err(convert::refused)?;
        values.retain(|value| back.contains(&value.owner) && !value.durable && !value.shared);
        values.retain(|value| !is_hidden(&self.prefix, &value.key));
        values.retain(|value| self.attributes.insert(value));
        Ok(values.into_iter().map(|value| key_line("changed", &reading::attribute(&roster, value))).collect())
    }
}

fn line<const N: usize>(event: &str, fields: [(&str, Value); N]) -> String {
    output::json(&event::headed(event, fields))
}

fn key_line(event: &str, key: &Key) -> String {
    /// One line of output: the name of the event, and then the fields of the key.
    #[derive(serde::Serialize)]
    struct Line<'a> {
        schema: u32,
        time: String,
        event: &'a str,
        #[serde(flatten)]
        key: &'a Key,
    }
    output::json(&Line { schema: 1, time: timestamp(), event, key })
}

fn bytes(key: &Key) -> Vec<u8> {
    key.key_hex.as_deref().and_then(crate::protocol::hex::from_hex).unwrap_or_else(|| key.key.clone().into_bytes())
}

fn hash_of_name(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

/// Returns a hash of a shared key's value. The hash does not depend on the writers or on the age of the value.
fn hash(key: &Key) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&key.said.value, &key.said.value_hex, key.conflict, &key.rule).hash(&mut hasher);
    let said = |said: &crate::protocol::state::documents::Said| (said.value.clone(), said.value_hex.clone());
    key.elements.iter().flatten().map(said).collect::<Vec<_>>().hash(&mut hasher);
    if key.conflict {
        key.writers.iter().map(|writer| said(&writer.said)).collect::<Vec<_>>().hash(&mut hasher);
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use bruit::net::Builder;

    use super::*;

    #[test]
    fn a_watcher_keeps_no_forgotten_owners() {
        let handle = Builder::new("a")
            .expect("a name")
            .unsealed()
            .bind(([127, 0, 0, 1], 0).into())
            .start()
            .expect("a free port");
        assert!(handle.wait_joined(Duration::from_secs(120)));
        let (roster, mut gone) = (Roster::now(&handle), Gone::default());
        let owners = [handle.id(), NodeId::from_name("forgotten"), NodeId::from_name("last")];
        owners.iter().for_each(|owner| gone.add(*owner, &roster));
        assert_eq!(gone.0, BTreeSet::from([owners[0], owners[2]]));
        assert_eq!(gone.take_up(&roster), BTreeSet::from([owners[0]]));
        assert_eq!(gone.0, BTreeSet::from([owners[2]]));
    }
}
