//! Follows the commands `bruit keyring use` and `bruit keyring remove`, which an operator gives to any agent of the
//! cluster, and tells the other agents which keys this one has. [`crate::protocol::keyring`] describes the exchange.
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
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use bruit::net::{CommandError, Handle, Merged, SetSealingError};
use bruit::seal::{Key, KeyId, Keyring, Sealing};
use bruit::{Class, NodeId, Phase, Refusal, Write};
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

use crate::keys::key_edit;
use crate::protocol::event::Level;
use crate::protocol::keyring::{self, HELD, Held, REMOVE, USE};
use crate::running::context::Context;
use crate::running::convert;
use crate::running::log::Log;
use crate::running::threads::{locked, thread};

/// How often to look for commands that the agent was not told of, for example because the node watches too many keys.
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// When to try again if the event loop was too busy to answer.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The keys that the node uses, and how they differ from those in the key file.
#[derive(Debug)]
pub struct Following {
    pub cx: Context,
    /// The keys with which the node encrypts its datagrams, and how it uses them. `None` if it was started without any.
    sealing: Mutex<Option<Sealing>>,
    state: Mutex<State>,
    reasons: Mutex<WakeReasons>,
    changed: Condvar,
}

/// The reasons why the thread that follows the commands has woken up.
#[derive(Clone, Copy, Debug, Default)]
struct WakeReasons {
    /// Whether a command or the file may have changed.
    changed: bool,
    /// Whether the node has joined a cluster, whose members may know nothing of its keys.
    joined: bool,
    /// Whether the wait has timed out.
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
    /// The last applied value of the shared key [`USE`].
    followed: Vec<u8>,
    /// The last value of the attribute [`HELD`].
    told: Vec<u8>,
    /// The keys that the agent could not write to its file.
    unwritten: Vec<KeyId>,
    /// How many times the agent has tried to join with another key.
    attempts: u32,
}

/// The present commands of operators.
pub struct Commands {
    /// The value of the shared key [`USE`], and the encryption key that it names.
    pub first: Option<(Vec<u8>, KeyId)>,
    removed: BTreeSet<KeyId>,
}

impl Commands {
    pub fn read(handle: &Handle) -> Result<Self, CommandError> {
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

    /// Returns the description of the agent's keys for the other agents. `adopted` is the key that the node has adopted
    /// from other members. It takes precedence over the first key of `sealing`.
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

impl Following {
    /// Returns the state of an agent that has just read these keys from its file.
    pub fn new(cx: &Context, path: Option<&Path>, sealing: Option<Sealing>) -> Self {
        let mut state = State::default();
        if let (Some(path), Some(sealing)) = (path, &sealing) {
            state.on_read(path, sealing);
        }
        let (sealing, state) = (Mutex::new(sealing), Mutex::new(state));
        Self { cx: cx.clone(), sealing, state, reasons: Mutex::default(), changed: Condvar::new() }
    }

    /// Returns the keys with which the node encrypts its datagrams, and how it uses them.
    pub fn sealing(&self) -> Option<Sealing> {
        locked(&self.sealing).clone()
    }

    /// Makes the agent look at the commands of operators, and tell the others if its keys have changed. `joined` says
    /// whether the node has just joined a cluster.
    pub fn wake(&self, joined: bool) {
        let mut reasons = locked(&self.reasons);
        *reasons = WakeReasons { changed: true, joined: reasons.joined || joined, waited: false };
        drop(reasons);
        self.changed.notify_one();
    }

    /// Waits for a call of `wake`, but not longer than `patience`.
    fn wait(&self, patience: Duration) -> WakeReasons {
        let waited = self.changed.wait_timeout_while(locked(&self.reasons), patience, |reasons| !reasons.changed);
        let (mut reasons, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        WakeReasons { waited: timeout.timed_out(), ..std::mem::take(&mut *reasons) }
    }
}

/// Starts to follow the commands, if the agent has a key file. `join_patience` says for how long to try to join with one
/// key.
pub fn start(following: &Arc<Following>, join_patience: Duration) -> io::Result<()> {
    if following.sealing().is_none() {
        return Ok(());
    }
    let following = Arc::clone(following);
    let work = move || {
        let (mut reasons, mut joined) = (WakeReasons::default(), false);
        while !following.cx.has_ended() {
            joined |= reasons.joined;
            let patience = match following.cx.handle.info().phase {
                Phase::Joined if follow(&following, joined) => {
                    joined = false;
                    LOOK_EVERY
                }
                Phase::Joined => RETRY_AFTER,
                Phase::Joining => keep_joining(&following, reasons, join_patience),
                Phase::Idle | Phase::Leaving | Phase::Left => LOOK_EVERY,
            };
            reasons = following.wait(patience);
        }
    };
    thread("keys", work).map(drop)
}

/// Encrypts with the next key if the present one has not let the agent join a cluster for a while. Returns how long to
/// wait before the next attempt.
fn keep_joining(following: &Following, reasons: WakeReasons, patience: Duration) -> Duration {
    let mut state = locked(&following.state);
    let Some(sealing) = following.sealing().filter(|sealing| sealing.keys().ids().count() > 1) else {
        return LOOK_EVERY;
    };
    if reasons.waited {
        state.try_next(&sealing);
        // If the event loop is too busy, the next attempt uses the same key.
        let _ = apply(following, &state.arranged(&sealing));
    }
    (patience * (1 << state.attempts.min(4))).min(LOOK_EVERY)
}

/// Applies the commands of operators to the keys of the node and to the key file. `joined` says whether the node has
/// joined a cluster since the last call. Returns
/// `false` if the event loop is too busy.
fn follow(following: &Following, joined: bool) -> bool {
    let handle = &following.cx.handle;
    let others = if joined { held(handle) } else { Ok(BTreeMap::new()) };
    let (Ok(commands), Ok(mut others)) = (Commands::read(handle), others) else { return false };
    let mut state = locked(&following.state);
    if joined {
        let members = handle.members().into_iter().filter(|member| member.state.is_up() && !member.is_self);
        state.choose(&members.filter_map(|member| others.remove(&member.id)).collect::<Vec<_>>());
        state.told.clear();
    }
    let Some(before) = following.sealing() else { return true };
    // A new command overrules the key that the node has adopted, even if the order of the keys stays the same.
    let is_new = |(value, id): &(Vec<u8>, KeyId)| *value != state.followed && *id == before.keys().first().id();
    let overrules = handle.adopted_key().is_some() && commands.first.as_ref().is_some_and(is_new);
    if overrules && handle.set_sealing(before.clone()).is_err() {
        return false;
    }
    state.heed(commands);
    let sealing = state.arranged(&before);
    if apply(following, &sealing).is_err() {
        return false;
    }
    state.write_file(&sealing.keys().ids().collect::<Vec<_>>(), &following.cx.log);
    state.tell(handle, &sealing, &following.cx.log)
}

/// Returns the key ids that each member has published.
fn held(handle: &Handle) -> Result<BTreeMap<NodeId, Held>, CommandError> {
    let values = handle.values(HELD.as_bytes())?;
    let said = values.iter().filter(|value| value.key == HELD.as_bytes() && !value.shared);
    Ok(said.filter_map(|value| Some((value.owner, Held::parse(&value.value)?))).collect())
}

/// Uses the keys that were read from the file, as far as commands do not say otherwise. Returns whether the agent has
/// other keys now, or another order of them.
pub fn on_file_read(following: &Following, path: &Path, sealing: &Sealing) -> Result<bool, SetSealingError> {
    let mut state = locked(&following.state);
    let is_other = state.on_read(path, sealing);
    let changed = apply(following, &state.arranged(sealing))?;
    if is_other || changed {
        following.wake(false);
    }
    Ok(changed)
}

/// Passes the keys to the node, if they differ from those that it has. Returns whether they do, and logs the ids of the
/// new ones. The caller must hold the lock of the state, so that no other thread does the same.
fn apply(following: &Following, sealing: &Sealing) -> Result<bool, SetSealingError> {
    let before = following.sealing();
    if before.as_ref() == Some(sealing) {
        return Ok(false);
    }
    following.cx.handle.set_sealing(sealing.clone())?;
    let changed = before.is_none_or(|before| before.keys() != sealing.keys());
    if changed {
        let ids: Vec<KeyId> = sealing.keys().ids().collect();
        following.cx.log.say(Level::Info, &format!("the keys are now {}; the first one encrypts", listed(&ids)));
    }
    *locked(&following.sealing) = Some(sealing.clone());
    Ok(changed)
}

fn listed(ids: &[KeyId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Answers `bruit keyring list`.
pub fn list(following: &Following) -> Result<keyring::Keyring, Failure> {
    let handle = &following.cx.handle;
    let Some(sealing) = following.sealing() else {
        let cause = format!("{} has no key file, so it does not encrypt", handle.name());
        return Err(Failure::new(Code::Failed, cause)
            .advise("make a key with `bruit keygen FILE`, and start the agents with --key-file FILE"));
    };
    let mut held = held(handle).map_err(convert::refused)?;
    let removed = Commands::read(handle).map_err(convert::refused)?.removed;
    let state = locked(&following.state);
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
