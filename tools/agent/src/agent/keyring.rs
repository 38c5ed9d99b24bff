//! Follows the commands `bruit keyring use` and `bruit keyring remove`, which an operator gives to any agent of the
//! cluster, and tells the other agents which keys this one has. [`crate::keyring`] describes the exchange.
//!
//! The key file and the commands both say which keys to use. The agent changes its file as the commands say. If it may
//! not write the file, it remembers the difference until the file is changed or the agent ends.
//!
//! After a restart, such a file may begin with a key that the other members have removed meanwhile. So an agent that
//! cannot join encrypts with each of its keys in turn. An agent that misses the commands while it runs needs no help: its
//! node adopts the key of the others, and the commands arrive then.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bruit::net::{CommandError, Handle, Merged, SetSealingError};
use bruit::seal::{Key, KeyId, Keyring, Sealing};
use bruit::{Class, NodeId, Phase, Refusal, SharedOp, Write};
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

use super::asker::Asker;
use super::log::Log;
use super::{Message, Shared, answers, state, thread};
use crate::event::Level;
use crate::key_edit;
use crate::keyring::{self, HELD, Held, REMOVE, TTL, USE};
use crate::state::asked::Rule;

/// How long a command to all members waits until the agent is ready. The client waits longer for the answer.
const READY_WITHIN: Duration = Duration::from_secs(4);
/// How often to look for commands that the agent was not told of, for example because the node watches too many keys.
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// When to try again if the event loop was too busy to answer.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The difference between the key file and the keys that the agent uses.
#[derive(Debug, Default)]
pub struct Following {
    state: Mutex<State>,
    news: Mutex<News>,
    changed: Condvar,
}

/// Reasons for the thread that follows the commands to do something.
#[derive(Clone, Copy, Debug, Default)]
struct News {
    /// Whether a command or the file may have changed.
    changed: bool,
    /// Whether the node has joined a cluster, whose members may know nothing of its keys.
    joined: bool,
    /// Whether there was no news for as long as the thread wanted to wait.
    waited: bool,
}

#[derive(Debug, Default)]
struct State {
    path: PathBuf,
    /// The ids of the keys in the file.
    file: Vec<KeyId>,
    /// The key to encrypt with, if an operator has chosen one since the beginning of the file changed last.
    first: Option<KeyId>,
    /// The keys to forget, although the file has them.
    removed: BTreeSet<KeyId>,
    /// The last followed value of the shared key [`USE`].
    followed: Vec<u8>,
    /// The last value of the attribute [`HELD`].
    told: Vec<u8>,
    /// The keys that the agent could not write to its file.
    unwritten: Vec<KeyId>,
    /// How many times the agent has tried to join with another key.
    attempts: u32,
}

/// The present commands of operators.
struct Commands {
    /// The value of the shared key [`USE`], and the encryption key that it names.
    first: Option<(Vec<u8>, KeyId)>,
    removed: BTreeSet<KeyId>,
}

impl Commands {
    fn read(handle: &Handle) -> Result<Self, CommandError> {
        let value = |key: &[u8]| {
            let found = handle.shared(key)?;
            Ok(found.and_then(|found| if let Merged::Bytes(value) = found.value { Some(value) } else { None }))
        };
        let first = value(USE.as_bytes())?.and_then(|value| {
            let id = keyring::id(std::str::from_utf8(&value).ok()?.split(' ').next()?)?;
            Some((value, id))
        });
        let mut removed = BTreeSet::new();
        for written in handle.values(REMOVE.as_bytes())? {
            let id = written.key.get(REMOVE.len()..).and_then(|id| keyring::id(std::str::from_utf8(id).ok()?));
            if let Some(id) = id {
                // The key that all agents shall use cannot be removed. So if two operators give these commands at the
                // same time, all agents follow the same one.
                if first.as_ref().is_none_or(|(_, first)| *first != id) && value(&written.key)?.is_some() {
                    removed.insert(id);
                }
            }
        }
        Ok(Self { first, removed })
    }
}

impl State {
    /// Notes the keys in the file after it was read. If the file begins with another key than before, the agent encrypts
    /// with that one. Returns whether the file has other keys, or another order of them.
    fn on_read(&mut self, path: &Path, sealing: &Sealing) -> bool {
        // The path may be relative to the folder in which the agent runs.
        self.path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let file: Vec<KeyId> = sealing.keys().ids().collect();
        if file == self.file {
            return false;
        }
        if file.first() != self.file.first() {
            self.first = None;
        }
        self.removed.retain(|id| file.contains(id));
        self.file = file;
        self.unwritten.clear();
        true
    }

    /// Notes the present commands.
    fn heed(&mut self, commands: Commands) {
        if let Some((value, id)) = commands.first {
            self.removed.remove(&id);
            if value != self.followed {
                (self.followed, self.first) = (value, Some(id));
            }
        }
        // Commands expire. Go on without the removed keys for as long as the file has them.
        self.removed.retain(|id| self.file.contains(id));
        self.removed.extend(commands.removed);
    }

    /// Returns the keys in the order in which the agent shall use them, and without the removed ones.
    fn arranged(&self, sealing: &Sealing) -> Sealing {
        let ring = sealing.keys();
        let mut keys: Vec<&Key> =
            ring.ids().filter(|id| !self.removed.contains(id)).filter_map(|id| ring.get(id)).collect();
        keys.sort_by_key(|key| (Some(key.id()) != self.first, self.file.iter().position(|id| *id == key.id())));
        // An agent that has only removed keys goes on with them, because it cannot work without any.
        let ring = Keyring::new(keys.into_iter().cloned()).unwrap_or_else(|_| ring.clone());
        Sealing::new(ring).accept_unsealed(sealing.accepts_unsealed()).send_unsealed(sealing.sends_unsealed())
    }

    /// Chooses the next key to encrypt with, because the agent could not join a cluster with the present one.
    fn try_next(&mut self, sealing: &Sealing) {
        let held: Vec<KeyId> = sealing.keys().ids().collect();
        let in_turn = self.file.iter().filter(|id| held.contains(id)).copied().cycle();
        self.first = in_turn.take(2 * held.len()).skip_while(|id| *id != held[0]).nth(1);
        self.attempts += 1;
    }

    /// Chooses the key to encrypt with after the agent has joined a cluster. `members` has the keys of the others. If
    /// one of them lacks the first key in the file, takes the first one that none of them lacks.
    fn choose(&mut self, members: &[Held]) {
        let is_known = |id: &KeyId| members.iter().all(|member| member.keys.contains(&id.to_string()));
        // After attempts with several keys, the present one is only the key that has let the agent join.
        let chosen = self.first.filter(|_| self.attempts == 0);
        self.first = chosen.into_iter().chain(self.file.iter().copied()).find(is_known).or(self.first);
        self.attempts = 0;
    }

    /// Writes the order of the keys to the file, if it has another one, and removes the keys that the agent does not use
    /// any more.
    fn write_file(&mut self, keys: &[KeyId], log: &Log) {
        if keys == self.file || keys == self.unwritten {
            return;
        }
        let removed = self.file.iter().filter(|id| !keys.contains(id)).copied().collect();
        match key_edit::edit(&self.path, "", keys.first().copied(), &removed) {
            // The file may have a new key that the agent has not read yet. Do not note it, because the next call would
            // remove it.
            Ok(()) => self.file = keys.to_vec(),
            Err(failure) => {
                self.unwritten = keys.to_vec();
                let file = listed(&self.file);
                log.say(
                    Level::Warn,
                    &format!(
                        "after a restart, this agent will use the keys {file} again, because it cannot change its key \
                         file: {}; to change the file, run `bruit keyring install` as root on this host",
                        failure.cause
                    ),
                );
            }
        }
    }

    /// Returns the description of the agent's keys for the other agents. `adopted` is the key with which the node
    /// encrypts in spite of `sealing`.
    fn held(&self, sealing: &Sealing, adopted: Option<KeyId>) -> Held {
        let ids = |ids: &mut dyn Iterator<Item = KeyId>| ids.map(|id| id.to_string()).collect::<Vec<_>>();
        let mut keys = ids(&mut sealing.keys().ids());
        if let Some(adopted) = adopted {
            keys.sort_by_key(|key| *key != adopted.to_string());
        }
        let mut file = ids(&mut self.file.iter().copied());
        if file == keys {
            file.clear();
        }
        Held { keys, unsealed: sealing.sends_unsealed() && adopted.is_none(), file }
    }

    /// Tells the other agents which keys this one has. Returns `false` if the event loop is too busy.
    fn tell(&mut self, handle: &Handle, sealing: &Sealing, log: &Log) -> bool {
        let text = output::json(&self.held(sealing, handle.adopted_key())).into_bytes();
        if text == self.told {
            return true;
        }
        let (key, value) = (HELD.as_bytes(), Some(&text[..]));
        // An operator waits for changes, but not for the description of an agent that has just joined.
        let class = if self.told.is_empty() { Class::Normal } else { Class::Urgent };
        match handle.write(&Write { key, value, class, durable: false, ttl: None }) {
            Ok(()) => {}
            Err(CommandError::Refused(Refusal::NotJoined | Refusal::NotRunning) | CommandError::Stopped) => {
                return true;
            }
            Err(CommandError::QueueFull | CommandError::NoAnswer) => return false,
            Err(error @ CommandError::Refused(_)) => {
                log.say(Level::Warn, &format!("cannot tell the other members which keys this agent has: {error}"));
            }
        }
        self.told = text;
        true
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Use the data even if a thread has panicked while it held the lock: the next change of the file corrects it.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Following {
    /// Returns the state of an agent that has just read these keys from its file.
    pub fn new(path: Option<&Path>, sealing: Option<&Sealing>) -> Self {
        let following = Self::default();
        if let (Some(path), Some(sealing)) = (path, sealing) {
            locked(&following.state).on_read(path, sealing);
        }
        following
    }

    /// Makes the agent look at the commands of operators, and tell the others if its keys have changed. `joined` says
    /// whether the node has just joined a cluster.
    pub fn wake(&self, joined: bool) {
        let mut news = locked(&self.news);
        *news = News { changed: true, joined: news.joined || joined, waited: false };
        drop(news);
        self.changed.notify_one();
    }

    /// Waits for news, but not longer than `patience`.
    fn wait(&self, patience: Duration) -> News {
        let waited = self.changed.wait_timeout_while(locked(&self.news), patience, |news| !news.changed);
        let (mut news, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        News { waited: timeout.timed_out(), ..std::mem::take(&mut *news) }
    }
}

/// Starts to follow the commands, if the agent has a key file. `join_patience` says for how long to try to join with one
/// key.
pub fn start(shared: &Arc<Shared>, join_patience: Duration, log: &Log) -> io::Result<()> {
    if shared.sealing().is_none() {
        return Ok(());
    }
    let (shared, log) = (Arc::clone(shared), log.clone());
    let work = move || {
        let (mut news, mut joined) = (News::default(), false);
        while !shared.ended.load(Ordering::Relaxed) {
            joined |= news.joined;
            let patience = match shared.handle.info().phase {
                Phase::Joined if follow(&shared, joined, &log) => {
                    joined = false;
                    LOOK_EVERY
                }
                Phase::Joined => RETRY_AFTER,
                Phase::Joining => keep_joining(&shared, news, join_patience, &log),
                Phase::Idle | Phase::Leaving | Phase::Left => LOOK_EVERY,
            };
            news = shared.following.wait(patience);
        }
    };
    thread("keys", work).map(drop)
}

/// Encrypts with the next key if the present one has not let the agent join a cluster for a while. Returns how long to
/// wait before the next attempt.
fn keep_joining(shared: &Shared, news: News, patience: Duration, log: &Log) -> Duration {
    let mut state = locked(&shared.following.state);
    let Some(sealing) = shared.sealing().filter(|sealing| sealing.keys().ids().count() > 1) else { return LOOK_EVERY };
    if news.waited {
        state.try_next(&sealing);
        // If the event loop is too busy, the next attempt uses the same key.
        let _ = apply(shared, &state.arranged(&sealing), log);
    }
    (patience * (1 << state.attempts.min(4))).min(LOOK_EVERY)
}

/// Uses the keys as the operators want. `joined` says whether the node has joined a cluster since the last call. Returns
/// `false` if the event loop is too busy.
fn follow(shared: &Shared, joined: bool, log: &Log) -> bool {
    let handle = &shared.handle;
    let others = if joined { held(handle) } else { Ok(BTreeMap::new()) };
    let (Ok(commands), Ok(mut others)) = (Commands::read(handle), others) else { return false };
    let mut state = locked(&shared.following.state);
    if joined {
        let members = handle.members().into_iter().filter(|member| member.state.is_up() && !member.is_self);
        state.choose(&members.filter_map(|member| others.remove(&member.id)).collect::<Vec<_>>());
        state.told.clear();
    }
    let Some(before) = shared.sealing() else { return true };
    // A new command overrules the key that the node has adopted, even if the order of the keys stays the same.
    let is_new = |(value, id): &(Vec<u8>, KeyId)| *value != state.followed && *id == before.keys().first().id();
    let overrules = handle.adopted_key().is_some() && commands.first.as_ref().is_some_and(is_new);
    if overrules && handle.set_sealing(before.clone()).is_err() {
        return false;
    }
    state.heed(commands);
    let sealing = state.arranged(&before);
    if apply(shared, &sealing, log).is_err() {
        return false;
    }
    state.write_file(&sealing.keys().ids().collect::<Vec<_>>(), log);
    state.tell(handle, &sealing, log)
}

/// Returns what the members say about their keys.
fn held(handle: &Handle) -> Result<BTreeMap<NodeId, Held>, CommandError> {
    let values = handle.values(HELD.as_bytes())?;
    let said = values.iter().filter(|value| value.key == HELD.as_bytes() && !value.shared);
    Ok(said.filter_map(|value| Some((value.owner, Held::parse(&value.value)?))).collect())
}

/// Uses the keys that were read from the file, as far as commands do not say otherwise. Returns whether the agent has
/// other keys now, or another order of them.
pub fn on_file_read(shared: &Shared, path: &Path, sealing: &Sealing, log: &Log) -> Result<bool, SetSealingError> {
    let mut state = locked(&shared.following.state);
    let is_other = state.on_read(path, sealing);
    let changed = apply(shared, &state.arranged(sealing), log)?;
    if is_other || changed {
        shared.following.wake(false);
    }
    Ok(changed)
}

/// Passes the keys to the node, if they differ from those that it has. Returns whether they do, and logs the ids of the
/// new ones. The caller must hold the lock of the state, so that no other thread does the same.
fn apply(shared: &Shared, sealing: &Sealing, log: &Log) -> Result<bool, SetSealingError> {
    let before = shared.sealing();
    if before.as_ref() == Some(sealing) {
        return Ok(false);
    }
    shared.handle.set_sealing(sealing.clone())?;
    let changed = before.is_none_or(|before| before.keys() != sealing.keys());
    if changed {
        let ids: Vec<KeyId> = sealing.keys().ids().collect();
        log.say(Level::Info, &format!("the keys are now {}; the first one encrypts", listed(&ids)));
    }
    shared.set_sealing(sealing.clone());
    Ok(changed)
}

fn listed(ids: &[KeyId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Answers `bruit keyring list`.
pub fn list(shared: &Shared) -> Result<keyring::Keyring, Failure> {
    let handle = &shared.handle;
    let Some(sealing) = shared.sealing() else {
        let cause = format!("{} has no key file, so it does not encrypt", handle.name());
        return Err(Failure::new(Code::Failed, cause)
            .advise("make a key with `bruit keygen FILE`, and start the agents with --key-file FILE"));
    };
    let mut held = held(handle).map_err(answers::refused)?;
    let removed = Commands::read(handle).map_err(answers::refused)?.removed;
    let state = locked(&shared.following.state);
    held.insert(handle.id(), state.held(&sealing, handle.adopted_key()));
    let mut members = handle.members();
    members.sort_by_key(|member| member.name);
    let absent = members.iter().filter(|member| !member.state.is_up() && member.state != bruit::wire::State::Left);
    let unreachable = absent.map(|member| member.name.to_string()).collect();
    members.retain(|member| member.state.is_up());
    let members: Vec<_> = members.iter().map(|member| (member.name.to_string(), held.remove(&member.id))).collect();
    let removed = removed.iter().map(ToString::to_string).collect();
    let path = state.path.display().to_string();
    let mut doc = keyring::Keyring::new(handle.name().to_string(), path, &members, removed);
    doc.unreachable = unreachable;
    for key in &mut doc.keys {
        let own = keyring::id(&key.key).and_then(|id| sealing.keys().get(id));
        key.cipher = own.map(|key| key.cipher().name().to_owned());
    }
    Ok(doc)
}

/// Makes all members encrypt with a key, if all have it.
pub fn use_key(shared: &Shared, asker: Asker<'_>, key: &str) -> Result<keyring::Keyring, Failure> {
    let doc = list_when_ready(shared, asker)?;
    let found = found(&doc, key)?;
    if let Some(lacking) = lacking(&doc, &found.missing) {
        let cause = format!("{} of {} members have the key {key}: {lacking}", found.held, doc.members);
        return Err(Failure::new(Code::NotMet, cause).advise("`bruit keyring install FILE` adds a key on their hosts"));
    }
    // The time makes each value different, so that agents follow the same command a second time.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    write(shared, USE, &format!("{key} {}", now.as_millis()))?;
    Ok(doc)
}

/// Makes all members forget a key, if none encrypts with it.
pub fn remove_key(shared: &Shared, asker: Asker<'_>, key: &str) -> Result<keyring::Keyring, Failure> {
    let doc = list_when_ready(shared, asker)?;
    let found = found(&doc, key)?;
    if found.encrypting > 0 {
        let cause = format!("the key {key} is in use: {} encrypt with it", output::count(found.encrypting, "member"));
        return Err(Failure::new(Code::Failed, cause)
            .advise("`bruit keyring use ID` makes all members encrypt with another key"));
    }
    let commands = Commands::read(&shared.handle).map_err(answers::refused)?;
    if commands.first.is_some_and(|(_, id)| id.to_string() == key) {
        let cause = format!("the key {key} is in use: `bruit keyring use` has chosen it for all members");
        return Err(Failure::new(Code::Failed, cause).advise("choose another key with `bruit keyring use ID` first"));
    }
    if let Some(lacking) = lacking(&doc, &[]) {
        return Err(Failure::new(Code::NotMet, format!("the key {key} may be in use: {lacking}"))
            .advise("upgrade these members, or start them with a key file"));
    }
    write(shared, &format!("{REMOVE}{key}"), "1")?;
    Ok(doc)
}

/// Lists the keys for a command to all members. An agent that has just started may not know all of them yet.
fn list_when_ready(shared: &Shared, asker: Asker<'_>) -> Result<keyring::Keyring, Failure> {
    // An agent without a key file says so at once.
    list(shared)?;
    state::require_ready(&shared.handle, asker, std::time::Instant::now() + READY_WITHIN)?;
    list(shared)
}

/// Returns what the document says about a key.
fn found<'a>(doc: &'a keyring::Keyring, key: &str) -> Result<&'a keyring::Use, Failure> {
    keyring::given_id(key)?;
    doc.key(key).ok_or_else(|| {
        let ids: Vec<&str> = doc.keys.iter().map(|key| key.key.as_str()).collect();
        Failure::new(Code::Failed, format!("no member has a key with the id `{key}`"))
            .advise(format!("these keys exist: {}", ids.join(", ")))
    })
}

/// Names the members that do not have a key, and those that do not say which keys they have. Returns `None` if there are
/// neither.
fn lacking(doc: &keyring::Keyring, missing: &[String]) -> Option<String> {
    let missing = (!missing.is_empty()).then(|| format!("it is missing at {}", missing.join(", ")));
    let unknown = (!doc.unknown.is_empty()).then(|| format!("no answer from {}", doc.unknown.join(", ")));
    let all: Vec<String> = missing.into_iter().chain(unknown).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

/// Writes a command for all agents.
fn write(shared: &Shared, key: &str, value: &str) -> Result<(), Failure> {
    let (op, rule) = (SharedOp::Set(value.as_bytes()), (RumorClass::Urgent, Some(Rule::Latest)));
    state::write_shared(shared, key.as_bytes(), op, rule, Some(TTL.into()))?;
    shared.following.wake(false);
    Ok(())
}

/// Makes the main thread read the key file again.
pub fn reload(shared: &Shared) -> Result<keyring::Keyring, Failure> {
    list(shared)?;
    let (reply, outcome) = sync_channel(1);
    let ending = || Failure::new(Code::Unreachable, "the agent is ending");
    shared.main.send(Message::ReloadKeys(reply)).map_err(|_| ending())?;
    outcome.recv().map_err(|_| ending())??;
    list(shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns keys with different ids, as an agent reads them from its file.
    fn sealing(numbers: &[u8]) -> Sealing {
        let key = |n: &u8| Key::from_bytes(&core::array::from_fn(|i| n.wrapping_mul(37) ^ i as u8));
        Sealing::new(Keyring::new(numbers.iter().map(key)).expect("keys with different ids"))
    }

    fn id(n: u8) -> KeyId {
        sealing(&[n]).keys().ids().next().expect("one")
    }

    fn state(numbers: &[u8]) -> State {
        let mut state = State::default();
        state.on_read(Path::new("/k"), &sealing(numbers));
        state
    }

    fn commands(value: &str, first: u8, removed: &[u8]) -> Commands {
        Commands {
            first: Some((value.as_bytes().to_vec(), id(first))),
            removed: removed.iter().copied().map(id).collect(),
        }
    }

    #[test]
    fn the_last_of_command_and_file_decides() {
        let (file, mut state) = (sealing(&[1, 2, 3]), state(&[1, 2, 3]));
        state.heed(commands("first", 2, &[]));
        assert_eq!(state.arranged(&file), sealing(&[2, 1, 3]));
        // The file gets another key at its end, and still begins with the same one.
        state.on_read(Path::new("/k"), &sealing(&[1, 2, 3, 4]));
        assert_eq!(state.arranged(&sealing(&[1, 2, 3, 4])), sealing(&[2, 1, 3, 4]));
        state.on_read(Path::new("/k"), &sealing(&[3, 1, 2]));
        state.heed(commands("first", 2, &[]));
        assert_eq!(state.arranged(&sealing(&[3, 1, 2])), sealing(&[3, 1, 2]), "this command was followed before");
        state.heed(commands("second", 2, &[3]));
        assert_eq!(state.arranged(&sealing(&[3, 1, 2])), sealing(&[2, 1]));
    }

    #[test]
    fn an_agent_never_removes_all_its_keys() {
        let mut state = state(&[1]);
        state.heed(commands("first", 2, &[1]));
        assert_eq!(state.arranged(&sealing(&[1])), sealing(&[1]));
    }

    #[test]
    fn all_keys_are_tried_in_turn() {
        let mut state = state(&[1, 2, 3]);
        let mut present = sealing(&[1, 2, 3]);
        let mut firsts = Vec::new();
        for _ in 0..4 {
            state.try_next(&present);
            present = state.arranged(&present);
            firsts.extend(present.keys().ids().next());
        }
        assert_eq!(firsts, [2, 3, 1, 2].map(id));
        let held =
            |numbers: &[u8]| Held { keys: numbers.iter().map(|n| id(*n).to_string()).collect(), ..Held::default() };
        state.choose(&[held(&[2, 3]), held(&[3])]);
        assert_eq!(state.first, Some(id(3)), "no other key is known to both members");
    }
}
