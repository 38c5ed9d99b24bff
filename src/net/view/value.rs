//! The value of an attribute or a shared key, as a view shows it.

use core::fmt;
use core::hash::{Hash, Hasher};
use core::str::FromStr;
use std::sync::Arc;

use super::map::{Key, Map};
use crate::types::Excerpt;

/// The value of an attribute or a shared key in a [`View`](crate::net::View). It is cheap to clone, and compares with
/// texts.
///
/// | key | [`as_bytes`](Self::as_bytes) returns | see also |
/// |---|---|---|
/// | an attribute, or a shared key that was set | its value | [`as_str`](Self::as_str), [`parse`](Self::parse) |
/// | a counter | its sum in decimal digits | [`parse`](Self::parse) |
/// | a set | nothing | [`elements`](Self::elements) |
/// | a shared key that members have set concurrently | the value that was written last, by the writers' clocks | [`conflict`](Self::conflict) |
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ViewValue {
    bytes: Arc<[u8]>,
    parts: Option<Arc<Parts>>,
}

/// The elements of a set or the values of a conflict.
#[derive(PartialEq)]
struct Parts {
    is_set: bool,
    all: Map<()>,
}

impl Parts {
    fn sorted(&self) -> impl Iterator<Item = &[u8]> {
        self.all.with_prefix(&[]).map(|(part, ())| part)
    }
}

impl Eq for Parts {}

impl Hash for Parts {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.is_set.hash(state);
        self.sorted().for_each(|part| part.hash(state));
    }
}

impl ViewValue {
    pub(super) fn new(bytes: &[u8]) -> Self {
        Self::of_bytes(bytes.into())
    }

    pub(super) const fn of_bytes(bytes: Key) -> Self {
        Self { bytes, parts: None }
    }

    pub(super) fn of_set(elements: Map<()>) -> Self {
        Self { bytes: Arc::default(), parts: Some(Arc::new(Parts { is_set: true, all: elements })) }
    }

    pub(super) fn of_conflict(bytes: Key, values: Map<()>) -> Self {
        Self { bytes, parts: Some(Arc::new(Parts { is_set: false, all: values })) }
    }

    fn is_set(&self) -> bool {
        self.parts.as_deref().is_some_and(|parts| parts.is_set)
    }

    /// Returns the value as bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the value as text, or `None` if it is not UTF-8.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        core::str::from_utf8(&self.bytes).ok()
    }

    /// Parses the text of the value, for example as a number or an address. Returns `None` if that fails.
    #[must_use]
    pub fn parse<T: FromStr>(&self) -> Option<T> {
        self.as_str()?.parse().ok()
    }

    /// Returns the elements of a set, sorted. Other values have none.
    pub fn elements(&self) -> impl Iterator<Item = &[u8]> {
        self.parts(true)
    }

    /// Whether this is a set with this element.
    #[must_use]
    pub fn contains(&self, element: impl AsRef<[u8]>) -> bool {
        let set = self.parts.as_deref().filter(|parts| parts.is_set);
        set.is_some_and(|set| set.all.get(element.as_ref()).is_some())
    }

    /// Returns the values that members have set concurrently, sorted, or `None` if there is no conflict. There is only
    /// one if the other write was an unset. A counter among them is its sum, and a set has an element in each line. The next write of a member that has received them all ends the conflict.
    #[must_use]
    pub fn conflict(&self) -> Option<impl Iterator<Item = &[u8]>> {
        self.parts.as_deref().is_some_and(|parts| !parts.is_set).then(|| self.parts(false))
    }

    fn parts(&self, of_set: bool) -> impl Iterator<Item = &[u8]> {
        let parts = self.parts.as_deref().filter(|parts| parts.is_set == of_set);
        parts.into_iter().flat_map(Parts::sorted)
    }
}

impl AsRef<[u8]> for ViewValue {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl PartialEq<str> for ViewValue {
    fn eq(&self, text: &str) -> bool {
        *self.bytes == *text.as_bytes()
    }
}

impl PartialEq<&str> for ViewValue {
    fn eq(&self, text: &&str) -> bool {
        *self == **text
    }
}

/// Prints the value as text, or the elements of a set.
impl fmt::Display for ViewValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_set() {
            f.debug_set().entries(self.elements().map(String::from_utf8_lossy)).finish()
        } else {
            fmt::Display::fmt(&String::from_utf8_lossy(&self.bytes), f)
        }
    }
}

impl fmt::Debug for ViewValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(parts) = &self.parts else { return fmt::Debug::fmt(&Excerpt(&self.bytes), f) };
        f.write_str(if parts.is_set { "Set" } else { "Conflict" })?;
        f.debug_set().entries(parts.sorted().map(Excerpt)).finish()
    }
}
