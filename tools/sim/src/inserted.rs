//! Collects items into an ordered map or set with little code.

/// An alternative to [`Iterator::collect`] for `BTreeMap` and `BTreeSet`.
///
/// Their `collect` sorts the items first, and the compiler generates the whole sort again for each call. In the
/// simulator, these copies took a tenth of the library's code, and of the time to build it.
pub trait Inserted: Iterator + Sized {
    /// Returns a new collection, into which the items were inserted one by one.
    fn inserted<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> Inserted for I {}
