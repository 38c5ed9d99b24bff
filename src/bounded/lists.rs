//! Several queues over the same slots (indexes in a table of the caller): doubly linked lists that keep their links in
//! one array. Each slot is in at most one list.
//!
//! Each list is a ring with one additional link that belongs to the list itself and joins its two ends. So the ends are
//! no special case: appending a slot writes four links without a branch. The list of each slot is kept in a separate
//! array, one byte for each slot, because it is read far more often than the links.

use super::boxed_slice;

/// At most 255 queues that share the slots `0..slots`. Every operation is O(1).
#[derive(Debug)]
pub struct Lists {
    /// The links of the slots, followed by one link for each list.
    links: Box<[Link]>,
    /// The number of the list that each slot is in, plus one. 0 means that the slot is in no list, so no memory is
    /// touched for slots that were never in a list.
    list_of: Box<[u8]>,
}

/// The value for a slot that is in no list.
const UNLISTED: u8 = 0;

/// The previous and the next slot in the list.
type Link = [u32; 2];
const PREV: usize = 0;
const NEXT: usize = 1;

impl Lists {
    /// Creates `lists` empty queues for the slots `0..slots`.
    #[must_use]
    pub fn new(lists: u8, slots: usize) -> Self {
        assert!(u32::try_from(slots + usize::from(lists)).is_ok(), "a link has 32 bits");
        let mut links = boxed_slice(slots + usize::from(lists), [0; 2]);
        for (own, link) in links.iter_mut().enumerate().skip(slots) {
            *link = [own as u32; 2];
        }
        Self { links, list_of: boxed_slice(slots, UNLISTED) }
    }

    /// Returns the number of bytes that [`Lists::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(lists: u8, slots: usize) -> usize {
        (slots + lists as usize) * size_of::<Link>() + slots * size_of::<u8>()
    }

    /// Returns the number of the queue in which `slot` waits, or `None` if it is in none.
    #[must_use]
    pub fn list_of(&self, slot: u32) -> Option<u8> {
        self.list_of[slot as usize].checked_sub(1)
    }

    /// Returns the first slot of `list`, which has waited longest.
    #[must_use]
    pub fn front(&self, list: u8) -> Option<u32> {
        let own = self.own_link(list);
        Some(self.links[own][NEXT]).filter(|slot| *slot as usize != own)
    }

    /// Appends `slot` to `list`. Removes it from the list that it was in.
    pub fn push_back(&mut self, list: u8, slot: u32) {
        self.remove(slot);
        self.append(list, slot);
    }

    /// Appends `slot`, which must be in no list, to `list`.
    pub fn append(&mut self, list: u8, slot: u32) {
        debug_assert_eq!(self.list_of(slot), None);
        let own = self.own_link(list);
        let prev = self.links[own][PREV];
        self.links[own][PREV] = slot;
        self.links[prev as usize][NEXT] = slot;
        self.links[slot as usize] = [prev, own as u32];
        self.list_of[slot as usize] = list + 1;
    }

    /// Appends `slots` to `list`, except for those that are in it already. Stops at the first slot that is in another
    /// list. Returns the number of appended slots, and the slot at which it has stopped.
    pub fn append_unlisted(&mut self, list: u8, slots: &mut impl Iterator<Item = u32>) -> (u32, Option<u32>) {
        let own = self.own_link(list);
        let (links, list_of) = (&mut *self.links, &mut *self.list_of);
        let (mut last, mut added, mut other) = (links[own][PREV], 0, None);
        for slot in slots {
            let present = &mut list_of[slot as usize];
            if *present == UNLISTED {
                *present = list + 1;
                links[last as usize][NEXT] = slot;
                links[slot as usize][PREV] = last;
                (last, added) = (slot, added + 1);
            } else if *present != list + 1 {
                other = Some(slot);
                break;
            }
        }
        links[last as usize][NEXT] = own as u32;
        links[own][PREV] = last;
        (added, other)
    }

    /// Removes `slot` from its list, if it is in one.
    pub fn remove(&mut self, slot: u32) {
        if self.list_of[slot as usize] == UNLISTED {
            return;
        }
        self.list_of[slot as usize] = UNLISTED;
        let [prev, next] = self.links[slot as usize];
        debug_assert!(
            self.links[prev as usize][NEXT] == slot && self.links[next as usize][PREV] == slot,
            "both neighbours are linked to the slot"
        );
        self.links[prev as usize][NEXT] = next;
        self.links[next as usize][PREV] = prev;
    }

    /// Takes slots from the front of the list `from` for as long as `takes` returns `true`. Appends them to the list
    /// `to`, which may be the same list, or leaves them in no list. Returns their number.
    ///
    /// The slots stay linked with each other, so this is faster than moving them one by one.
    pub fn move_while(&mut self, from: u8, to: Option<u8>, mut takes: impl FnMut(u32) -> bool) -> u32 {
        let (own, new_list) = (self.own_link(from), to.map_or(UNLISTED, |to| to + 1));
        let (links, list_of) = (&mut *self.links, &mut *self.list_of);
        let first = links[own][NEXT];
        let (mut next, mut moved) = (first, 0);
        // The list's own link has an index above all slots, so `get_mut` returns `None` at the end of the list.
        while let Some(list) = list_of.get_mut(next as usize) {
            if !takes(next) {
                break;
            }
            *list = new_list;
            (next, moved) = (links[next as usize][NEXT], moved + 1);
        }
        if moved == 0 {
            return 0;
        }
        let last = links[next as usize][PREV];
        links[own][NEXT] = next;
        links[next as usize][PREV] = own as u32;
        if let Some(to) = to {
            let own = self.own_link(to);
            let prev = self.links[own][PREV];
            self.links[prev as usize][NEXT] = first;
            self.links[first as usize][PREV] = prev;
            self.links[last as usize][NEXT] = own as u32;
            self.links[own][PREV] = last;
        }
        moved
    }

    fn own_link(&self, list: u8) -> usize {
        self.list_of.len() + usize::from(list)
    }

    /// Checks that each list is a ring of exactly those slots that `list_of` assigns to the list.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        let mut listed = 0;
        for list in 0..(self.links.len() - self.list_of.len()) as u8 {
            let own = self.own_link(list);
            let mut at = self.links[own][NEXT] as usize;
            while at != own {
                assert_eq!(self.list_of(at as u32), Some(list));
                let next = self.links[at][NEXT] as usize;
                assert_eq!(self.links[next][PREV] as usize, at, "the links differ in the two directions");
                (at, listed) = (next, listed + 1);
            }
        }
        assert_eq!(self.listed().count(), listed);
    }

    /// Returns each slot that is in a list, with the number of its list.
    #[cfg(feature = "sim-hooks")]
    pub fn listed(&self) -> impl Iterator<Item = (u32, u8)> + '_ {
        (0..).zip(&self.list_of).filter_map(|(slot, list)| Some((slot, list.checked_sub(1)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;
    use std::collections::VecDeque;

    #[test]
    fn matches_plain_queues() {
        let mut rng = Rng::from_seed(3);
        let mut lists = Lists::new(3, 20);
        let mut model: [VecDeque<u32>; 3] = Default::default();
        for _ in 0..20_000 {
            let slot = rng.below(20);
            let list = rng.below(3) as u8;
            model.iter_mut().for_each(|q| q.retain(|s| *s != slot));
            if rng.below(3) == 0 {
                lists.remove(slot);
                assert_eq!(lists.list_of(slot), None);
            } else {
                lists.push_back(list, slot);
                model[usize::from(list)].push_back(slot);
                assert_eq!(lists.list_of(slot), Some(list));
            }
            lists.check_invariants();
            for (l, q) in model.iter().enumerate() {
                assert_eq!(lists.front(l as u8), q.front().copied());
            }
        }
    }
}
