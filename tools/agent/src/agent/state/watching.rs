//! Reports changes of keys to any number of watchers, which are clients of the same node. The node watches every prefix
//! that at least one watcher wants.
//!
//! The queue of a watcher holds references to changes, not finished lines. The watcher's own thread looks up the key
//! when the client reads the line. So a slow client gets the present value, not a past one. If a client is so slow that
//! changes are lost, it receives a line that says so, and then all watched keys again.

use std::collections::{BTreeMap, BTreeSet, hash_map::DefaultHasher};
use std::hash::{Hash, Hasher};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bruit::net::{Change, CommandError, Handle};
use bruit::{Event, NodeId, Refusal, StateRef};
use bruit_terminal::failure::Failure;
use bruit_terminal::output;
use serde_json::Value;

use super::super::lines::{Reader, Taken, Waiting, Writer, queue};
use super::super::unread::Room;
use super::super::{Shared, answers};
use super::control_keys;
use super::reading::{self, Listing};
use super::who::Who;
use crate::event::{self, timestamp};
use crate::state::documents::Key;

/// The most changes that wait for one watcher.
const WAITING_MAX: usize = 256;

/// An event or a change that may concern the watched keys.
#[derive(Clone, Copy, Debug)]
enum News {
    /// The value of a key has changed.
    Changed(StateRef),
    /// A member is no longer up.
    Gone(NodeId),
    /// A member is up.
    Came(NodeId),
    /// This many events or changes were lost before they reached the watchers.
    Lost(u64),
}

impl Waiting for News {
    fn bytes(&self) -> usize {
        // The item takes no memory besides its slot in the queue.
        0
    }
}

/// All clients that watch keys at this agent.
#[derive(Debug)]
pub struct Watchers {
    /// The most prefixes that clients may watch, besides the agent's own.
    prefixes_max: u32,
    all: Mutex<Watching>,
    /// The prefixes that the node watches now. The lock is held while they are being changed.
    watched: Mutex<BTreeSet<Vec<u8>>>,
}

#[derive(Debug, Default)]
struct Watching {
    list: Vec<Watched>,
    /// How many watchers have been added so far. This is also the number of the latest watcher.
    numbered: u64,
}

#[derive(Debug)]
struct Watched {
    number: u64,
    prefix: Vec<u8>,
    news: Writer<News>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Use the data even if a thread has panicked while it held the lock: at worst, one watcher is missing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes changes from the node as they come, and passes them to the watchers. The node reports conflicts of all shared
/// keys, watched or not. These conflicts are also sent to the subscribers of events, and logged.
pub fn tell_changes(shared: &Arc<Shared>) {
    // Make the node watch the control keys. On an overloaded host, its loop may not answer in time.
    while shared.watchers.tell_node(shared).is_err_and(|error| error != CommandError::Stopped) {
        std::thread::sleep(Duration::from_millis(100));
    }
    control_keys::catch_up(shared);
    loop {
        match shared.handle.next_change(Duration::from_secs(60)) {
            Some(Change::Changed(changed)) => {
                shared.watchers.tell(News::Changed(changed));
                control_keys::on_change(shared, &changed);
            }
            Some(Change::Conflict(changed)) => {
                shared.watchers.tell(News::Changed(changed));
                control_keys::on_change(shared, &changed);
                let conflict = Event::Conflict(changed);
                shared.subscribers.tell(1, || event::document(&conflict));
                let (level, sentence) = event::sentence(&conflict);
                shared.log.event(level, conflict.name(), event::fields(&conflict), &sentence);
            }
            Some(Change::Resync { lost }) => {
                shared.watchers.tell(News::Lost(lost));
                control_keys::catch_up(shared);
            }
            None if shared.ended.load(std::sync::atomic::Ordering::Relaxed) => return,
            None => {}
        }
    }
}

impl Watchers {
    /// Creates an empty list, for clients that may watch `prefixes_max` prefixes.
    pub fn new(prefixes_max: u32) -> Self {
        Self { prefixes_max, all: Mutex::default(), watched: Mutex::default() }
    }

    /// Adds a watcher, and returns its number.
    fn add(&self, prefix: &[u8], news: Writer<News>) -> Result<u64, CommandError> {
        let mut all = locked(&self.all);
        let prefixes = all.list.iter().map(|one| one.prefix.as_slice()).chain([prefix]);
        let counted: BTreeSet<&[u8]> = prefixes.filter(|prefix| !control_keys::is_own(prefix)).collect();
        if counted.len() > self.prefixes_max as usize {
            return Err(CommandError::Refused(Refusal::TooManyWatches { max: self.prefixes_max }));
        }
        all.numbered += 1;
        let number = all.numbered;
        all.list.push(Watched { number, prefix: prefix.to_vec(), news });
        Ok(number)
    }

    /// Passes an event to all watchers if it may concern watched keys, such as the failure of an owner.
    pub fn hear(&self, event: &Event) {
        match event {
            Event::Failed(member) | Event::Left(member) => self.tell(News::Gone(member.id)),
            Event::Up(member) | Event::Refuted(member) => self.tell(News::Came(member.id)),
            Event::Resync { lost } => self.tell(News::Lost(*lost)),
            Event::Joined { .. }
            | Event::JoinRefused { .. }
            | Event::Suspected(_)
            | Event::Forgotten(_)
            | Event::SelfRefuted { .. }
            | Event::SelfRemoved { .. }
            | Event::NameConflict { .. }
            | Event::TableFilling { .. }
            | Event::TableFull { .. }
            | Event::LeaveDone { .. }
            | Event::Rumor(_)
            | Event::RumorsLost { .. }
            | Event::Changed(_)
            | Event::Conflict(_)
            | Event::Diverged { .. } => {}
        }
    }

    fn tell(&self, news: News) {
        let concerns = |watched: &Watched| match news {
            News::Changed(changed) => changed.key.as_bytes().starts_with(&watched.prefix),
            News::Gone(_) | News::Came(_) | News::Lost(_) => true,
        };
        for watched in locked(&self.all).list.iter().filter(|watched| concerns(watched)) {
            // Ignore the result: a watcher whose client has gone removes itself from the list.
            let _ = watched.news.put(&news);
        }
    }

    /// Changes the prefixes that the node watches to the [control keys](control_keys) and those of all watchers.
    fn tell_node(&self, shared: &Arc<Shared>) -> Result<(), CommandError> {
        let mut watched = locked(&self.watched);
        let mut wanted: BTreeSet<Vec<u8>> = locked(&self.all).list.iter().map(|one| one.prefix.clone()).collect();
        wanted.extend(control_keys::prefixes(shared));
        for prefix in &*watched - &wanted {
            shared.handle.unwatch_prefix(&prefix)?;
            watched.remove(&prefix);
        }
        for prefix in &wanted - &*watched {
            shared.handle.watch_prefix(&prefix)?;
            watched.insert(prefix);
        }
        Ok(())
    }
}

/// One client that watches keys. Dropping this value ends the watch.
pub struct Watcher<'a> {
    shared: &'a Arc<Shared>,
    number: u64,
    prefix: Vec<u8>,
    news: Reader<News>,
    /// Lines that are ready for the client. They are sent before any further change is looked at.
    lines: std::vec::IntoIter<String>,
    /// The listing of everything that is watched, while it is being sent.
    listing: Option<Listing<'a>>,
    /// How many keys of the listing have been sent.
    listed: usize,
    /// The number of lost changes, if changes were lost and the client therefore needs a new listing of all keys. This
    /// stays set until there is enough memory to begin the listing.
    behind: Option<u64>,
    /// The writes that the client has already received. Each is named by its owner, the owner's generation (a restart
    /// begins a new one) and its version. They are kept until all changes that arrived during the listing have been
    /// compared with them, so that no write is sent twice.
    told: BTreeSet<(NodeId, u32, u64)>,
    /// For each shared key, the hash of its name and the hash of the last value that was sent to the client.
    shared_keys: BTreeMap<u64, u64>,
    /// The memory reserved for `shared_keys`.
    room: Room<'a>,
    gone: Gone,
}

/// The members that are not up, as far as one client knows. It needs their ephemeral attributes when they are back.
#[derive(Debug, Default)]
struct Gone(BTreeSet<NodeId>);

impl Gone {
    /// Returns the members whose ephemeral attributes a listing lacks.
    fn now(handle: &Handle) -> Self {
        Self(handle.members().iter().filter(|member| !member.state.is_up()).map(|member| member.id).collect())
    }

    /// Adds a member, and removes the forgotten ones. Their attributes were dropped, and arrive as changes if they come
    /// back.
    fn add(&mut self, owner: NodeId, who: &Who) {
        self.0.retain(|gone| who.member(*gone).is_some());
        self.0.insert(owner);
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        locked(&self.shared.watchers.all).list.retain(|watched| watched.number != self.number);
        // Ignore an error: the node then keeps reporting changes that no watcher wants, until the next watcher comes or
        // goes.
        let _ = self.shared.watchers.tell_node(self.shared);
    }
}

impl<'a> Watcher<'a> {
    /// Adds a watcher. It first receives all keys with the prefix, and then every change.
    pub fn new(shared: &'a Arc<Shared>, prefix: Vec<u8>) -> Result<Self, Failure> {
        let (news, reader) = queue(WAITING_MAX);
        let room = shared.unread.room(0)?;
        let number = shared.watchers.add(&prefix, news).map_err(|error| answers::over_limit(shared, error))?;
        let mut watcher = Self {
            shared,
            number,
            prefix,
            news: reader,
            lines: Vec::new().into_iter(),
            listing: None,
            listed: 0,
            behind: None,
            told: BTreeSet::new(),
            shared_keys: BTreeMap::new(),
            room,
            gone: Gone::default(),
        };
        shared.watchers.tell_node(shared).map_err(answers::refused)?;
        watcher.begin(None)?;
        Ok(watcher)
    }

    /// Whether other clients may have to wait for memory until this client has read more.
    pub fn is_in_the_way(&self) -> bool {
        self.listing.as_ref().is_some_and(Listing::takes_shared_room)
    }

    /// Returns the next line.
    ///
    /// # Errors
    /// If no line comes within `patience`.
    pub fn next(&mut self, patience: Duration) -> Result<Arc<str>, RecvTimeoutError> {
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
            let taken = match self.news.take(if self.told.is_empty() { patience } else { Duration::ZERO }) {
                // All changes that arrived during the listing have been compared with `told`. Later changes are about
                // new writes, so `told` is no longer needed.
                Err(RecvTimeoutError::Timeout) if !self.told.is_empty() => {
                    self.told.clear();
                    continue;
                }
                taken => taken?,
            };
            let lines = match taken {
                Taken::One(News::Changed(changed)) => self.changed(&changed).map(|line| line.into_iter().collect()),
                Taken::One(News::Gone(owner)) => self.gone(owner),
                Taken::One(News::Came(owner)) => self.came(owner),
                Taken::One(News::Lost(lost)) | Taken::Lost(lost) => {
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
        self.told.clear();
        self.shared_keys.clear();
        self.gone = Gone::now(&self.shared.handle);
        let told = &mut self.told;
        self.listing = Some(Listing::new(self.shared, &self.prefix, |value| {
            told.insert((value.owner, value.life, value.version));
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
                // Reserve 24 bytes per entry: 16 for the two hashes, and about 8 for the structure of the tree.
                self.room.resize(self.shared_keys.len() * 24);
                Some(line("current", [("keys", self.listed.into())]))
            }
        }
    }

    fn changed(&mut self, changed: &StateRef) -> Result<Option<String>, Failure> {
        let (handle, key) = (&self.shared.handle, changed.key.as_bytes());
        let who = Who::now(handle);
        if changed.shared {
            let now = reading::shared_key(handle, &who, key)?;
            let before = match &now {
                Some(now) => self.shared_keys.insert(hash_of_name(key), hash(now)),
                None => self.shared_keys.remove(&hash_of_name(key)),
            };
            return Ok(match now {
                Some(now) => (before != Some(hash(&now))).then(|| key_line("changed", &now)),
                None => before.map(|_| key_line("removed", &Key { shared: true, ..reading::named(&who, key, None) })),
            });
        }
        let write = (changed.owner, changed.life, changed.version);
        if self.told.contains(&write) {
            return Ok(None);
        }
        let now = handle.value(changed.owner, key).map_err(answers::refused)?;
        Ok(match now {
            Some(now) if (now.life, now.version) == (changed.life, changed.version) => {
                Some(key_line("changed", &reading::attribute(&who, now)))
            }
            // The key has been written again after this change. The new write has its own change, which will report the
            // present value.
            Some(_) => None,
            None if changed.removed => {
                let named = reading::named(&who, key, Some(changed.owner));
                let (life, version) = (Some(changed.life), Some(changed.version));
                Some(key_line("removed", &Key { life, version, ..named }))
            }
            None => None,
        })
    }

    /// Reports that an owner is no longer up, and with it the loss of its ephemeral attributes, which do not outlive
    /// it.
    fn gone(&mut self, owner: NodeId) -> Result<Vec<String>, Failure> {
        let who = Who::now(&self.shared.handle);
        self.gone.add(owner, &who);
        let fields = [("owner", who.name(owner).into()), ("owner_id", owner.to_string().into())];
        let mut lines = vec![line("owner_gone", fields)];
        if who.member(owner).is_some_and(|member| member.state.is_up()) {
            lines.extend(self.came(owner)?);
        }
        Ok(lines)
    }

    /// Reports the ephemeral attributes of an owner that is up again. Such attributes do not outlive their owner, but
    /// they still exist if it had only been declared dead by mistake.
    fn came(&mut self, owner: NodeId) -> Result<Vec<String>, Failure> {
        if !self.gone.0.remove(&owner) {
            return Ok(Vec::new());
        }
        let handle = &self.shared.handle;
        let who = Who::now(handle);
        let mut values = handle.values(&self.prefix).map_err(answers::refused)?;
        values.retain(|value| value.owner == owner && !value.durable && !value.shared);
        self.told.extend(values.iter().map(|value| (value.owner, value.life, value.version)));
        Ok(values.into_iter().map(|value| key_line("changed", &reading::attribute(&who, value))).collect())
    }
}

fn line<const N: usize>(event: &str, fields: [(&str, Value); N]) -> String {
    let head = [("schema", Value::from(1)), ("time", timestamp().into()), ("event", event.into())];
    output::json(&head.into_iter().chain(fields).collect::<crate::view::Pairs<Value>>())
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
    key.key_hex.as_deref().and_then(crate::rumor::from_hex).unwrap_or_else(|| key.key.clone().into_bytes())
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
    let said = |said: &crate::state::documents::Said| (said.value.clone(), said.value_hex.clone());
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
        let handle = Builder::new("a").expect("a name").bind(([127, 0, 0, 1], 0).into()).start().expect("a free port");
        assert!(handle.wait_joined(Duration::from_secs(120)));
        let (who, mut gone) = (Who::now(&handle), Gone::default());
        let owners = [handle.id(), NodeId::from_name("forgotten"), NodeId::from_name("last")];
        owners.iter().for_each(|owner| gone.add(*owner, &who));
        assert_eq!(gone.0, BTreeSet::from([owners[0], owners[2]]));
    }
}
