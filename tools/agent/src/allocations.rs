//! Counts the allocations that the node's event loop makes while it runs. The feature `count-alloc` installs the
//! allocator that counts them.

#[cfg(feature = "count-alloc")]
pub use bruit_allocations::count;

/// Returns how many allocations the event loops of nodes have made in this process, or `None` without the feature
/// `count-alloc`.
#[cfg(feature = "count-alloc")]
pub fn counted() -> Option<u64> {
    Some(bruit_allocations::counted())
}

/// Runs `work` without counting its allocations, since the feature `count-alloc` is off.
#[cfg(not(feature = "count-alloc"))]
pub fn count<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// Returns `None`, since the feature `count-alloc` is off.
#[cfg(not(feature = "count-alloc"))]
pub const fn counted() -> Option<u64> {
    None
}
