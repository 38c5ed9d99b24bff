//! Keeps the memory that callers have lent an event loop, so that the loop never holds the last reference and frees it.

use std::sync::{Arc, Mutex, PoisonError};

/// The values that the event loop still had when their callers returned. Only callers take the lock. The loop has a
/// clone, which keeps the values alive after the last caller is gone.
#[derive(Debug)]
pub(crate) struct Lent<T: ?Sized>(Arc<Mutex<Vec<Arc<T>>>>);

impl<T: ?Sized> Default for Lent<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: ?Sized> Clone for Lent<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: ?Sized> Lent<T> {
    /// Frees this value and earlier ones, except those that the event loop still has.
    pub(crate) fn free_when_returned(&self, value: Arc<T>) {
        let mut lent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        lent.push(value);
        lent.retain(|value| Arc::strong_count(value) > 1);
    }
}
