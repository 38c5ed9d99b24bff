//! Decides which keys a node uses, and in which order. Both the stored keys and the orders of the cluster have a say.
//!
//! After a restart, the stored keys may begin with one that the other members have removed meanwhile. So a node that
//! cannot join encrypts with each of its keys in turn. A node that misses orders while it runs needs no help: it adopts
//! the key of the others, and the orders arrive then.

use super::held::MemberKeys;
use super::orders::Orders;
use crate::seal::{Key, KeyId, Keyring, Sealing};

/// How the keys that a node shall use differ from the stored ones.
#[derive(Debug, Default)]
pub(super) struct Arrangement {
    /// The keys with which the node would start again.
    pub stored: Vec<KeyId>,
    /// The key to encrypt with, if one was chosen since the first stored key changed last.
    first: Option<KeyId>,
    /// The value of the last order to use a key that was followed.
    followed: Vec<u8>,
    /// How many times the node has tried to join with another key.
    pub attempts: u32,
}

impl Arrangement {
    /// Notes the keys that the program has stored. If they begin with another key than before, the node uses that one.
    pub(super) fn on_stored(&mut self, stored: Vec<KeyId>) {
        if stored.first() != self.stored.first() {
            self.first = None;
        }
        self.stored = stored;
    }

    /// Notes a further key that the program has stored.
    pub(super) fn on_added(&mut self, id: KeyId) {
        if !self.stored.contains(&id) {
            self.stored.push(id);
        }
    }

    /// Keeps a key in use that the node has adopted. New keys would end the adoption.
    pub(super) fn keep_using(&mut self, adopted: Option<KeyId>) {
        self.first = adopted.or(self.first);
    }

    /// Returns the key that the orders say to use, unless that order was followed before.
    pub(super) fn newly_ordered(&self, orders: &Orders) -> Option<KeyId> {
        orders.first.as_ref().filter(|(value, _)| *value != self.followed).map(|(_, id)| *id)
    }

    /// Notes the present order to use a key.
    pub(super) fn heed(&mut self, orders: Orders) {
        if let Some((value, id)) = orders.first.filter(|(value, _)| *value != self.followed) {
            (self.followed, self.first) = (value, Some(id));
        }
    }

    /// Returns the keys in the order in which the node shall use them.
    pub(super) fn arranged(&self, sealing: &Sealing) -> Sealing {
        let mut keys: Vec<&Key> = sealing.keys().iter().collect();
        keys.sort_by_key(|key| (Some(key.id()) != self.first, self.stored.iter().position(|id| *id == key.id())));
        sealing.with_keys(Keyring::new(keys.into_iter().cloned()).expect("they are the keys of a keyring"))
    }

    /// Chooses the next key to encrypt with, because the node could not join a cluster with the present one.
    pub(super) fn try_next(&mut self, sealing: &Sealing) {
        let held: Vec<KeyId> = sealing.keys().ids().collect();
        let in_turn = self.stored.iter().filter(|id| held.contains(id)).copied().cycle();
        self.first = in_turn.take(2 * held.len()).skip_while(|id| *id != held[0]).nth(1);
        self.attempts += 1;
    }

    /// Chooses the key to encrypt with after the node has joined. `members` has the keys of the others, and `has_gaps`
    /// says whether some were silent. If one of them lacks the first stored key, takes the first that none of them lacks.
    pub(super) fn choose(&mut self, members: &[MemberKeys], has_gaps: bool) {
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
