//! The value of an attribute or a shared key, as a view shows it.

use core::fmt;
use core::str::FromStr;
use std::sync::Arc;

use crate::types::Excerpt;

/// The value of an attribute or a shared key in a [`View`](crate::net::View). It is cheap to clone, and compares with
/// texts.
///
/// | key | [`as_bytes`](Self::as_bytes) returns | see also |
/// |---|---|---|
/// | an attribute, or a shared key that was set | its value | [`as_str`](Self::as_str), [`parse`](Self::parse) |
/// | a counter | its sum in decimal digits | [`parse`](Self::parse) |
/// | a set | nothing | [`elements`](Self::elements) |
/// | a shared key that members have set concurrently | the last of the values in the order of bytes, so all members agree | [`conflict`](Self::conflict) |
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ViewValue {
    bytes: Arc<[u8]>,
    parts: Option<Arc<Parts>>,
}

/// The elements of a set or the values of a conflict: sorted, without duplicates.
#[derive(PartialEq, Eq, Hash)]
struct Parts {
    is_set: bool,
    list: Vec<Box<[u8]>>,
}

impl ViewValue {
    pub(super) fn new(bytes: &[u8]) -> Self {
        Self { bytes: bytes.into(), parts: None }
    }

    /// Makes a set, or else a conflict.
    pub(super) fn of_parts(is_set: bool, mut list: Vec<Box<[u8]>>) -> Self {
        list.sort_unstable();
        list.dedup();
        let bytes = if is_set { &[][..] } else { list.last().map_or(&[][..], |last| last) }.into();
        Self { bytes, parts: Some(Arc::new(Parts { is_set, list })) }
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
        set.is_some_and(|set| set.list.binary_search_by(|other| (**other).cmp(element.as_ref())).is_ok())
    }

    /// Returns the values that members have set concurrently, sorted, or `None` if there is no conflict. There is only
    /// one if the other write was an unset. The next write of a member that has received them all ends the conflict.
    #[must_use]
    pub fn conflict(&self) -> Option<impl Iterator<Item = &[u8]>> {
        self.parts.as_deref().is_some_and(|parts| !parts.is_set).then(|| self.parts(false))
    }

    fn parts(&self, of_set: bool) -> impl Iterator<Item = &[u8]> {
        let parts = self.parts.as_deref().filter(|parts| parts.is_set == of_set);
        parts.into_iter().flat_map(|parts| &parts.list).map(|part| &**part)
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
        if self.parts.as_deref().is_some_and(|parts| parts.is_set) {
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
        f.debug_set().entries(parts.list.iter().map(|part| Excerpt(part))).finish()
    }
}
