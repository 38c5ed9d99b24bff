//! Passes the changes of keys to those who watch them: the program, which watches keys and prefixes, and a second reader
//! beside it. The changes for that reader do not pass through the queue of events, so they cannot displace an event of
//! the program.

use arrayvec::ArrayVec;

use crate::bounded::boxed_slice;
use crate::context::Context;
use crate::events::{Event, StateRef};
use crate::wire::KEY_MAX;

/// The most changes that one input can report. Further ones are counted as lost.
#[cfg(feature = "net")]
const CHANGES_MAX: usize = 256;

/// The program and a second reader, each with its watches.
#[derive(Debug)]
pub(crate) struct Listeners {
    pub watches: Watches,
    /// The watches of a second reader, once the driver has provided their memory.
    #[cfg(feature = "net")]
    pub tapped: Option<Box<TappedKeys>>,
}

impl Listeners {
    pub fn new(watches: usize) -> Self {
        Self {
            watches: Watches::new(watches),
            #[cfg(feature = "net")]
            tapped: None,
        }
    }

    /// Whether anybody has watches that `accepts` accepts.
    pub fn any(&self, accepts: impl Fn(&Watches) -> bool) -> bool {
        #[cfg(feature = "net")]
        if self.tapped.as_ref().is_some_and(|tapped| tapped.watches.len() > 0 && accepts(&tapped.watches)) {
            return true;
        }
        self.watches.len() > 0 && accepts(&self.watches)
    }

    /// Reports a change to those who watch its key, unless the key is reserved.
    pub fn report(&mut self, cx: &mut Context, changed: StateRef) {
        let key = changed.key.as_bytes();
        if key.starts_with(&[0]) {
            return;
        }
        if self.watches.matches(key) {
            cx.emit(Event::Changed(changed));
        }
        #[cfg(feature = "net")]
        if let Some(tapped) = self.tapped.as_mut().filter(|tapped| tapped.watches.matches(key)) {
            tapped.note(changed);
        }
    }
}

/// A watched key, or a prefix whose keys are all watched.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Watch {
    text: ArrayVec<u8, KEY_MAX>,
    /// Whether only the key `text` is watched, and not all keys that begin with it.
    is_key: bool,
}

impl Watch {
    /// Creates the record of a watched key or prefix. Returns `None` if the text is longer than a key may be.
    fn new(text: &[u8], is_key: bool) -> Option<Self> {
        Some(Self { text: ArrayVec::try_from(text).ok()?, is_key })
    }

    fn matches(&self, key: &[u8]) -> bool {
        if self.is_key { key == self.text.as_slice() } else { key.starts_with(&self.text) }
    }
}

/// The watched keys and prefixes.
#[derive(Debug)]
pub struct Watches {
    /// The first `len` are in use, in ascending order.
    list: Box<[Watch]>,
    len: usize,
}

impl Watches {
    /// Creates an empty list with room for `watches` keys and prefixes.
    #[must_use]
    pub fn new(watches: usize) -> Self {
        Self { list: boxed_slice(watches, Watch { text: ArrayVec::new(), is_key: false }), len: 0 }
    }

    /// Returns the number of bytes that [`Watches::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(watches: usize) -> usize {
        watches * size_of::<Watch>()
    }

    /// Returns the number of watched keys and prefixes.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len as u32
    }

    /// Adds a prefix. An empty prefix means all keys. Returns `false` if the list is full, or if the prefix is longer
    /// than a key may be.
    #[must_use]
    pub fn add(&mut self, prefix: &[u8]) -> bool {
        Watch::new(prefix, false).is_some_and(|watch| self.put(watch))
    }

    /// Watches one key. Returns `false` if the list is full, or if the key is too long.
    #[must_use]
    pub fn add_key(&mut self, key: &[u8]) -> bool {
        Watch::new(key, true).is_some_and(|watch| self.put(watch))
    }

    /// Removes a prefix. Keys that also begin with another watched prefix stay watched.
    pub fn remove(&mut self, prefix: &[u8]) {
        self.take_out(Watch::new(prefix, false));
    }

    /// Stops watching this key. If it has a watched prefix, its changes are still reported.
    pub fn remove_key(&mut self, key: &[u8]) {
        self.take_out(Watch::new(key, true));
    }

    /// Removes all keys and prefixes.
    #[cfg(feature = "net")]
    pub const fn clear(&mut self) {
        self.len = 0;
    }

    fn put(&mut self, watch: Watch) -> bool {
        let Err(at) = self.list[..self.len].binary_search(&watch) else { return true };
        let Some(free) = self.list.get_mut(self.len) else { return false };
        *free = watch;
        self.len += 1;
        self.list[at..self.len].rotate_right(1);
        true
    }

    fn take_out(&mut self, watch: Option<Watch>) {
        if let Some(Ok(at)) = watch.map(|watch| self.list[..self.len].binary_search(&watch)) {
            self.list[at..self.len].rotate_left(1);
            self.len -= 1;
        }
    }

    /// Whether a key is watched, by itself or by its prefix.
    #[must_use]
    pub fn matches(&self, key: &[u8]) -> bool {
        let (mut list, mut bound) = (&self.list[..self.len], (key, true));
        // A match sorts at or before the key. If the last such watch is none, an earlier match is a prefix of it too.
        while list.len() > 1 {
            let end = list.partition_point(|watch| (watch.text.as_slice(), watch.is_key) <= bound);
            let Some((last, earlier)) = list[..end].split_last() else { return false };
            if last.matches(key) {
                return true;
            }
            let common = last.text.iter().zip(key).take_while(|(a, b)| a == b).count();
            (list, bound) = (earlier, (&key[..common], false));
        }
        list.first().is_some_and(|watch| watch.matches(key))
    }
}

/// The prefixes that the second reader watches, and the changes that the driver has not taken yet.
#[derive(Debug)]
#[cfg(feature = "net")]
pub(crate) struct TappedKeys {
    pub watches: Watches,
    pub changes: ArrayVec<StateRef, CHANGES_MAX>,
    pub lost: u64,
}

#[cfg(feature = "net")]
impl TappedKeys {
    /// Creates an empty list with room for `watches` prefixes.
    pub(crate) fn new(watches: usize) -> Box<Self> {
        Box::new(Self { watches: Watches::new(watches), changes: ArrayVec::new(), lost: 0 })
    }

    pub(super) fn note(&mut self, changed: StateRef) {
        self.lost += u64::from(self.changes.try_push(changed).is_err());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_are_watched_until_removed() {
        let mut watches = Watches::new(2);
        assert!(!watches.matches(b"load"));
        assert!(watches.add(b"lo") && watches.add(b"load") && watches.add(b"lo"));
        assert!(!watches.add(b"x"), "two are all there is room for");
        assert!(watches.matches(b"load") && watches.matches(b"low") && !watches.matches(b"l"));
        watches.remove(b"lo");
        assert!(watches.matches(b"load") && !watches.matches(b"low"));
        watches.remove(b"load");
        watches.remove(b"load");
        assert!(!watches.matches(b"load") && watches.len() == 0);
        assert!(watches.add(b"") && watches.matches(b"anything"));
        assert!(!watches.add(&[0; KEY_MAX + 1]), "no key begins so");
    }

    #[test]
    fn a_watched_key_is_no_prefix() {
        let mut watches = Watches::new(2);
        assert!(watches.add_key(b"load") && watches.add_key(b"load") && watches.len() == 1);
        assert!(watches.matches(b"load") && !watches.matches(b"load/1"));
        assert!(watches.add(b"load") && watches.matches(b"load/1"), "both can be watched");
        watches.remove(b"load");
        assert!(watches.matches(b"load") && !watches.matches(b"load/1"));
        watches.remove_key(b"load");
        assert!(!watches.matches(b"load"));
        assert!(!watches.add_key(&[0; KEY_MAX + 1]), "no key is that long");
    }

    #[test]
    fn the_search_matches_a_scan() {
        let (mut rng, mut watches) = (crate::types::Rng::from_seed(1), Watches::new(6));
        let mut text = |len_min| (0..len_min + rng.below(4)).map(|_| rng.below(3) as u8).collect::<Vec<u8>>();
        for step in 0..20_000 {
            let (watched, key) = (text(u32::from(step % 500 > 0)), text(1));
            match step % 4 {
                0 => drop(watches.add(&watched)),
                1 => drop(watches.add_key(&watched)),
                _ => watches.take_out(watches.list[..watches.len].get(step % 7).cloned()),
            }
            assert_eq!(watches.matches(&key), watches.list[..watches.len].iter().any(|watch| watch.matches(&key)));
        }
    }
}
