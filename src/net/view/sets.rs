//! Keeps the union of the parts of each shared set, so that a change of one part costs no more than that part.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::map::{Key, Map};
use super::value::ViewValue;

/// One set that has at least one part.
#[derive(Default)]
struct Union {
    parts: u32,
    /// How often the parts have each element.
    counts: HashMap<Key, u32>,
    elements: Map<()>,
}

/// The sets by their keys.
#[derive(Default)]
pub(super) struct Sets(HashMap<Key, Union>);

impl Sets {
    /// Returns the value of a set, or `None` if it has no part.
    pub(super) fn value(&self, key: &[u8]) -> Option<ViewValue> {
        self.0.get(key).map(|union| ViewValue::of_set(union.elements.clone()))
    }

    pub(super) fn add_part(&mut self, key: &Key, elements: &[Key]) {
        let union = self.0.entry(Key::clone(key)).or_default();
        union.parts += 1;
        for element in elements {
            let count = union.counts.entry(Key::clone(element)).or_default();
            *count += 1;
            if *count == 1 {
                union.elements.put(element, Some(()));
            }
        }
    }

    /// Removes a part that was added before.
    pub(super) fn remove_part(&mut self, key: &[u8], elements: Vec<Key>) {
        let Some(union) = self.0.get_mut(key).filter(|union| union.parts > 1) else {
            self.0.remove(key);
            return;
        };
        union.parts -= 1;
        for element in elements {
            let Entry::Occupied(mut count) = union.counts.entry(element) else { continue };
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                union.elements.put(&count.remove_entry().0, None);
            }
        }
    }
}
