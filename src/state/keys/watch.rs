//! Reports the changes of watched keys as events, for the program and for a second reader beside it.

use arrayvec::ArrayVec;

use crate::bounded::boxed_slice;
use crate::context::Context;
use crate::events::{Event, StateRef};
use crate::wire::KEY_MAX;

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
        let is_reported = self.watches.matches(key);
        if is_reported {
            cx.emit(Event::Changed(changed));
        }
        #[cfg(feature = "net")]
        if let Some(tapped) = self.tapped.as_mut().filter(|tapped| !is_reported && tapped.watches.matches(key)) {
            // The second reader must not displace the events of the program.
            if cx.events.len() < cx.params.limits.events as usize / 2 {
                cx.emit(Event::Changed(changed));
            } else {
                tapped.lost += 1;
            }
        }
    }
}

type Prefix = ArrayVec<u8, KEY_MAX>;

/// The watched prefixes.
#[derive(Debug)]
pub struct Watches {
    /// The first `len` are in use, in ascending order.
    list: Box<[Prefix]>,
    len: usize,
}

impl Watches {
    /// Creates an empty list with room for `watches` prefixes.
    #[must_use]
    pub fn new(watches: usize) -> Self {
        Self { list: boxed_slice(watches, Prefix::new()), len: 0 }
    }

    /// Returns the number of bytes that [`Watches::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(watches: usize) -> usize {
        watches * size_of::<Prefix>()
    }

    /// Returns the number of watched prefixes.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len as u32
    }

    /// Adds a prefix. An empty prefix means all keys. Returns `false` if the list is full, or if the prefix is longer
    /// than a key may be.
    #[must_use]
    pub fn add(&mut self, prefix: &[u8]) -> bool {
        let Ok(prefix) = Prefix::try_from(prefix) else { return false };
        let Err(at) = self.list[..self.len].binary_search(&prefix) else { return true };
        let Some(free) = self.list.get_mut(self.len) else { return false };
        *free = prefix;
        self.len += 1;
        self.list[at..self.len].rotate_right(1);
        true
    }

    /// Removes a prefix. Keys that also begin with another watched prefix stay watched.
    pub fn remove(&mut self, prefix: &[u8]) {
        if let Ok(at) = self.list[..self.len].binary_search_by(|other| other[..].cmp(prefix)) {
            self.list[at..self.len].rotate_left(1);
            self.len -= 1;
        }
    }

    /// Removes all prefixes.
    #[cfg(feature = "net")]
    pub const fn clear(&mut self) {
        self.len = 0;
    }

    /// Whether a key begins with a watched prefix.
    #[must_use]
    pub fn matches(&self, key: &[u8]) -> bool {
        let (mut list, mut bound) = (&self.list[..self.len], key);
        // A match sorts at or before the key. If the last such watch is none, an earlier match is a prefix of it too.
        while list.len() > 1 {
            let end = list.partition_point(|watch| watch[..] <= *bound);
            let Some((last, earlier)) = list[..end].split_last() else { return false };
            if key.starts_with(last) {
                return true;
            }
            let common = last.iter().zip(key).take_while(|(a, b)| a == b).count();
            list = earlier;
            bound = &key[..common];
        }
        list.first().is_some_and(|watch| key.starts_with(watch))
    }
}

/// The prefixes that the second reader watches, and the number of their changes that were not reported.
#[derive(Debug)]
#[cfg(feature = "net")]
pub(crate) struct TappedKeys {
    pub watches: Watches,
    pub lost: u64,
}

#[cfg(feature = "net")]
impl TappedKeys {
    /// Creates an empty list with room for `watches` prefixes.
    pub(crate) fn new(watches: usize) -> Box<Self> {
        Box::new(Self { watches: Watches::new(watches), lost: 0 })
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
    fn the_search_matches_a_scan() {
        let (mut rng, mut watches) = (crate::types::Rng::from_seed(1), Watches::new(6));
        let mut text = |len_min| (0..len_min + rng.below(4)).map(|_| rng.below(3) as u8).collect::<Vec<u8>>();
        for step in 0..20_000 {
            let (watched, key) = (text(u32::from(step % 500 > 0)), text(1));
            if step % 2 == 0 {
                _ = watches.add(&watched);
            } else if let Some(prefix) = watches.list[..watches.len].get(step % 7).cloned() {
                watches.remove(&prefix);
            }
            assert_eq!(watches.matches(&key), watches.list[..watches.len].iter().any(|watch| key.starts_with(watch)));
        }
    }
}
