//! The handles' copy of a node's keys. Each change passes through it, and the program is told of it here.

use core::fmt;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::SeqCst;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Wake;

use crossbeam_utils::sync::{Parker, Unparker};

use super::ClusterKeysError;
use super::exchange::{MemberKeys, Orders};
use crate::net::error::{CommandError, SetSealingError};
use crate::net::handle::Handle;
use crate::net::lock::Lock;
use crate::seal::{Key, KeyFingerprint, KeyId, Keyring, Sealing};

/// The keys of a node after a change. [`ClusterKeys::on_change`](crate::net::ClusterKeys::on_change) passes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyringChange {
    /// The keys that the node has now, the one in use first. It should start with these next time.
    pub keys: Vec<KeyId>,
    /// The keys that the program has stored so far. Those that `keys` lacks have been removed.
    pub stored: Vec<KeyId>,
}

/// The function that stores keys, and returns whether it has.
pub(super) type Store = Box<dyn FnMut(&KeyringChange) -> bool + Send>;

struct State {
    /// `None` for an event loop that handles only rumors.
    sealing: Option<Sealing>,
    arrangement: Arrangement,
    /// The fingerprint of the last key that the program has given with each id.
    fingerprints: BTreeMap<KeyId, KeyFingerprint>,
}

/// The program's side of changes.
struct Listener {
    store: Option<Store>,
    /// The last change that the program knows of.
    told: KeyringChange,
}

/// The keys of one node. Its locks are taken in the order of the fields.
pub(crate) struct OwnKeys {
    /// Held while the threads are started.
    pub(super) starting: Mutex<()>,
    /// Held from a change until it is stored, so that no answer shows the state between the two.
    listener: Mutex<Listener>,
    /// Held while keys are passed to the event loops, so that all get them in the same order.
    state: Mutex<State>,
    /// The thread that follows orders sleeps here.
    parker: Mutex<Parker>,
    unparker: Unparker,
    is_following: AtomicBool,
    /// How long to try to join with one key.
    pub(super) join_patience: Duration,
}

impl fmt::Debug for OwnKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnKeys").finish_non_exhaustive()
    }
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.locked()
}

fn ids(sealing: &Sealing) -> Vec<KeyId> {
    sealing.keys().ids().collect()
}

/// Returns these settings without the keys that the node knows as removed, or `None` if that leaves no key.
fn without_removed(handle: &Handle, sealing: Sealing) -> Result<Option<Sealing>, CommandError> {
    handle.0.commands.call(move |turn| turn.node.without_removed_keys(&sealing))
}

impl State {
    /// Notes the keys that the program has stored.
    fn on_stored(&mut self, sealing: &Sealing) {
        self.arrangement.on_stored(ids(sealing));
        self.fingerprints.extend(sealing.keys().iter().map(|key| (key.id(), key.fingerprint())));
    }

    fn ids(&self) -> Vec<KeyId> {
        self.sealing.as_ref().map(ids).unwrap_or_default()
    }

    fn pass(&mut self, handle: &Handle, sealing: Sealing) -> Result<(), CommandError> {
        let new = sealing.clone();
        handle.command_all(move |turn| {
            let is_set = turn.node.set_sealing(turn.now, new.clone());
            debug_assert!(is_set, "a node that was started with keys has memory for others");
            turn.shared.vitals.store_keys(turn.node);
            Ok(())
        })?;
        self.sealing = Some(sealing);
        Ok(())
    }

    /// Gives the node these keys, or else its present ones, as they are arranged. Does nothing if it has them that way.
    fn apply(&mut self, handle: &Handle, keys: Option<&Sealing>) -> Result<(), CommandError> {
        let arranged = keys.or(self.sealing.as_ref()).map(|keys| self.arrangement.arranged(keys));
        arranged.filter(|new| self.sealing.as_ref() != Some(new)).map_or(Ok(()), |new| self.pass(handle, new))
    }

    /// Drops the keys that were removed. A node that has no others goes on with them, since it cannot work without any.
    fn forget_removed(&mut self, handle: &Handle) -> Result<(), CommandError> {
        let Some(present) = self.sealing.clone() else { return Ok(()) };
        let kept = without_removed(handle, present)?;
        let Some(kept) = kept.filter(|kept| self.sealing.as_ref() != Some(kept)) else { return Ok(()) };
        self.arrangement.keep_using(handle.adopted_key());
        self.apply(handle, Some(&kept))
    }
}

impl Wake for OwnKeys {
    fn wake(self: Arc<Self>) {
        self.unparker.unpark();
    }
}

impl OwnKeys {
    pub(super) fn new(sealing: &Sealing, join_patience: Duration) -> Self {
        let mut state = State {
            sealing: Some(sealing.clone()),
            arrangement: Arrangement::default(),
            fingerprints: BTreeMap::new(),
        };
        state.on_stored(sealing);
        let told = KeyringChange { keys: ids(sealing), stored: ids(sealing) };
        let parker = Parker::new();
        Self {
            starting: Mutex::default(),
            listener: Mutex::new(Listener { store: None, told }),
            state: Mutex::new(state),
            unparker: parker.unparker().clone(),
            parker: Mutex::new(parker),
            is_following: AtomicBool::new(false),
            join_patience,
        }
    }

    /// Drops the copy of the keys.
    pub(crate) fn release(&self) {
        locked(&self.state).sealing = None;
    }

    pub(super) fn sealing(&self) -> Option<Sealing> {
        locked(&self.state).sealing.clone()
    }

    pub(super) fn is_following(&self) -> bool {
        self.is_following.load(SeqCst)
    }

    pub(super) fn begin_following(&self) {
        self.is_following.store(true, SeqCst);
    }

    /// Waits until keys or orders may have changed, but not longer than `timeout`.
    pub(super) fn wait(&self, timeout: Duration) {
        locked(&self.parker).park_timeout(timeout);
    }

    /// Sets the function that is told of changes; `None` drops it.
    pub(super) fn set_store(&self, store: Option<Store>) {
        let mut listener = locked(&self.listener);
        let former = core::mem::replace(&mut listener.store, store);
        // The new function gets a change that the former one has failed to store.
        listener.told.keys = listener.told.stored.clone();
        drop(listener);
        drop(former);
        self.unparker.unpark();
    }

    /// Takes the keys that the program has stored, except removed ones. If the node follows orders, they apply too.
    pub(crate) fn replace(&self, handle: &Handle, sealing: &Sealing) -> Result<(), SetSealingError> {
        let mut state = locked(&self.state);
        let kept = without_removed(handle, sealing.clone()).map_err(SetSealingError::Command)?;
        let kept = kept.ok_or(SetSealingError::Removed)?;
        state.on_stored(sealing);
        self.unparker.unpark();
        let passed = if self.is_following() { state.apply(handle, Some(&kept)) } else { state.pass(handle, kept) };
        passed.map_err(SetSealingError::Command)
    }

    /// Adds a key that the program has stored.
    pub(super) fn add(&self, handle: &Handle, key: Key) -> Result<(), ClusterKeysError> {
        let (mut state, id, fingerprint, new) = (locked(&self.state), key.id(), key.fingerprint(), key.clone());
        if handle.0.commands.call(move |turn| turn.node.is_removed(&new)).map_err(ClusterKeysError::Command)? {
            return Err(ClusterKeysError::Removed(id));
        }
        let sealing = state.sealing.as_ref().ok_or(ClusterKeysError::NoKeys)?;
        let keys = Keyring::new(sealing.keys().iter().cloned().chain([key])).map_err(ClusterKeysError::Keyring)?;
        let sealing = sealing.with_keys(keys);
        state.fingerprints.insert(id, fingerprint);
        state.arrangement.on_added(id);
        state.arrangement.keep_using(handle.adopted_key());
        self.unparker.unpark();
        state.apply(handle, Some(&sealing)).map_err(ClusterKeysError::Command)
    }

    /// Drops the keys that the node has forgotten when it was restored, here and in its other event loops.
    pub(super) fn forget_removed(&self, handle: &Handle) -> Result<(), CommandError> {
        locked(&self.state).forget_removed(handle)
    }

    /// Describes the keys for other members.
    pub(super) fn describe(&self, handle: &Handle) -> MemberKeys {
        let _stored = locked(&self.listener);
        let (state, adopted) = (locked(&self.state), handle.adopted_key());
        let mut keys = state.ids();
        // A key that the node has adopted from other members takes precedence.
        keys.sort_by_key(|id| Some(*id) != adopted);
        let sends_unsealed = adopted.is_none() && state.sealing.as_ref().is_some_and(Sealing::sends_unsealed);
        let (stored, mut fingerprints) = (state.arrangement.stored.clone(), state.fingerprints.clone());
        fingerprints.retain(|id, _| keys.contains(id) || stored.contains(id));
        MemberKeys { name: handle.name(), keys, stored, sends_unsealed, fingerprints }
    }

    /// Encrypts with the next key, because the present one has not let the node join. Returns the number of attempts.
    pub(super) fn try_next(&self, handle: &Handle) -> u32 {
        let state = &mut *locked(&self.state);
        let Some(sealing) = state.sealing.as_ref().filter(|sealing| sealing.keys().ids().count() > 1) else { return 0 };
        state.arrangement.try_next(sealing);
        // If the event loop is too busy, the next attempt uses the same key.
        let _ = state.apply(handle, None);
        state.arrangement.attempts
    }

    /// Whether a node that has just joined must ask the others which key to use.
    pub(super) fn has_choice(&self, orders: &Orders) -> bool {
        let state = locked(&self.state);
        state.ids().len() > 1 && state.arrangement.newly_ordered(orders).is_none()
    }

    /// Chooses the key to use after a join. [`OwnKeys::follow`] applies it.
    pub(super) fn choose(&self, members: &[MemberKeys], has_gaps: bool) {
        locked(&self.state).arrangement.choose(members, has_gaps);
    }

    /// Applies the orders to the keys of a member, and tells the program of any change.
    pub(super) fn follow(&self, handle: &Handle, orders: Orders) -> Result<(), CommandError> {
        let (listener, mut state) = (&mut *locked(&self.listener), locked(&self.state));
        // A new order overrules a key that the node has adopted, even if the order of the keys stays the same.
        let ordered = state.arrangement.newly_ordered(&orders).filter(|_| handle.adopted_key().is_some());
        if let Some(same) = state.sealing.clone().filter(|present| Some(present.keys().first().id()) == ordered) {
            state.pass(handle, same)?;
        }
        let has_removal = state.ids().iter().any(|id| orders.removed.contains_key(id));
        state.arrangement.attempts = 0;
        state.arrangement.heed(orders);
        state.apply(handle, None)?;
        if has_removal {
            state.forget_removed(handle)?;
        }
        let change = KeyringChange { keys: state.ids(), stored: state.arrangement.stored.clone() };
        drop(state);
        let Some(store) = listener.store.as_mut().filter(|_| listener.told != change) else { return Ok(()) };
        let is_stored = store(&change);
        listener.told = change;
        // The program may have given the node other keys meanwhile. Then it is told again.
        let stored = &mut locked(&self.state).arrangement.stored;
        if is_stored && *stored == listener.told.stored {
            stored.clone_from(&listener.told.keys);
            listener.told.stored.clone_from(stored);
        }
        Ok(())
    }
}

/// How the keys that a node shall use differ from the stored ones.
///
/// After a restart, the stored keys may begin with one that the other members have removed meanwhile. So a node that
/// cannot join encrypts with each of its keys in turn. A node that misses orders while it runs needs no help: it adopts
/// the key of the others, and the orders arrive then.
#[derive(Debug, Default)]
struct Arrangement {
    /// The keys with which the node would start again.
    stored: Vec<KeyId>,
    /// The key to encrypt with, if one was chosen since the first stored key changed last.
    first: Option<KeyId>,
    /// The value of the last order to use a key that was followed.
    followed: Vec<u8>,
    /// How many times the node has tried to join with another key.
    attempts: u32,
}

impl Arrangement {
    /// Notes the keys that the program has stored. If they begin with another key than before, the node uses that one.
    fn on_stored(&mut self, stored: Vec<KeyId>) {
        if stored.first() != self.stored.first() {
            self.first = None;
        }
        self.stored = stored;
    }

    /// Notes a further key that the program has stored.
    fn on_added(&mut self, id: KeyId) {
        if !self.stored.contains(&id) {
            self.stored.push(id);
        }
    }

    /// Keeps a key in use that the node has adopted. New keys would end the adoption.
    fn keep_using(&mut self, adopted: Option<KeyId>) {
        self.first = adopted.or(self.first);
    }

    /// Returns the key that the orders say to use, unless that order was followed before.
    fn newly_ordered(&self, orders: &Orders) -> Option<KeyId> {
        orders.first.as_ref().filter(|(value, _)| *value != self.followed).map(|(_, id)| *id)
    }

    /// Notes the present order to use a key.
    fn heed(&mut self, orders: Orders) {
        if let Some((value, id)) = orders.first.filter(|(value, _)| *value != self.followed) {
            (self.followed, self.first) = (value, Some(id));
        }
    }

    /// Returns the keys in the order in which the node shall use them.
    fn arranged(&self, sealing: &Sealing) -> Sealing {
        let mut keys: Vec<&Key> = sealing.keys().iter().collect();
        keys.sort_by_key(|key| (Some(key.id()) != self.first, self.stored.iter().position(|id| *id == key.id())));
        sealing.with_keys(Keyring::new(keys.into_iter().cloned()).expect("they are the keys of a keyring"))
    }

    /// Chooses the next key to encrypt with, because the node could not join a cluster with the present one.
    fn try_next(&mut self, sealing: &Sealing) {
        let held: Vec<KeyId> = sealing.keys().ids().collect();
        let in_turn = self.stored.iter().filter(|id| held.contains(id)).copied().cycle();
        self.first = in_turn.take(2 * held.len()).skip_while(|id| *id != held[0]).nth(1);
        self.attempts += 1;
    }

    /// Chooses the key to encrypt with after the node has joined. `members` has the keys of the others, and `has_gaps`
    /// says whether some were silent. If one of them lacks the first stored key, takes the first that none of them lacks.
    fn choose(&mut self, members: &[MemberKeys], has_gaps: bool) {
        let is_known = |id: &KeyId| members.iter().all(|member| member.keys.contains(id));
        // After attempts with several keys, the present one is only the key that has let the node join. That is reason
        // enough to keep it if the silent members may lack all others.
        let chosen = if self.attempts == 0 || has_gaps { self.first } else { None };
        self.first = chosen.into_iter().chain(self.stored.iter().copied()).find(is_known).or(self.first);
    }
}

#[cfg(all(test, feature = "seal"))]
mod tests {
    use super::*;
    use crate::types::Name;

    /// Returns keys with different ids.
    fn sealing(numbers: &[u8]) -> Sealing {
        let key = |n: &u8| Key::from_bytes(&core::array::from_fn(|i| n.wrapping_mul(37) ^ i as u8));
        Sealing::new(Keyring::new(numbers.iter().map(key)).expect("keys with different ids"))
    }

    fn ids(numbers: &[u8]) -> Vec<KeyId> {
        numbers.iter().map(|n| sealing(&[*n]).keys().first().id()).collect()
    }

    fn storing(numbers: &[u8]) -> Arrangement {
        Arrangement { stored: ids(numbers), ..Arrangement::default() }
    }

    fn orders(value: &str, first: u8) -> Orders {
        Orders { first: Some((value.into(), ids(&[first])[0])), ..Orders::default() }
    }

    #[test]
    fn the_last_of_order_and_stored_keys_decides() {
        let mut state = storing(&[1, 2, 3]);
        state.heed(orders("first", 2));
        assert_eq!(state.arranged(&sealing(&[1, 2, 3])), sealing(&[2, 1, 3]));
        // The stored keys get another one at their end, and still begin with the same.
        state.on_stored(ids(&[1, 2, 3, 4]));
        assert_eq!(state.arranged(&sealing(&[1, 2, 3, 4])), sealing(&[2, 1, 3, 4]));
        state.on_stored(ids(&[3, 1, 2]));
        state.heed(orders("first", 2));
        assert_eq!(state.arranged(&sealing(&[3, 1, 2])), sealing(&[3, 1, 2]), "this order was followed before");
        state.heed(orders("second", 2));
        assert_eq!(state.arranged(&sealing(&[3, 1, 2])), sealing(&[2, 3, 1]));
    }

    #[test]
    fn all_keys_are_tried_in_turn() {
        let (mut state, mut present, mut firsts) = (storing(&[1, 2, 3]), sealing(&[1, 2, 3]), Vec::new());
        for _ in 0..4 {
            state.try_next(&present);
            present = state.arranged(&present);
            firsts.push(present.keys().first().id());
        }
        assert_eq!(firsts, ids(&[2, 3, 1, 2]));
        state.choose(&[], true);
        assert_eq!(state.first, Some(ids(&[2])[0]), "nothing is known but that this key has worked");
        let name = Name::new("a").expect("a name");
        let held = |numbers: &[u8]| MemberKeys {
            name,
            keys: ids(numbers),
            stored: Vec::new(),
            sends_unsealed: false,
            fingerprints: [].into(),
        };
        state.choose(&[held(&[2, 3]), held(&[3])], false);
        assert_eq!(state.first, Some(ids(&[3])[0]), "no other key is known to both members");
    }
}
