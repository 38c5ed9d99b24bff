//! Counts the allocations that the event loops of nodes make while they run. There should be none.
//!
//! The feature `count-alloc` installs a global allocator that counts. It passes all calls on to the system's
//! allocator, and counts every allocation and reallocation of certain threads. These are the threads that run the event
//! loops of nodes, and they are counted only while the loop runs. Other allocations of the program, such as arguments,
//! tables and connections, do not belong to a node and are not counted.

use std::cell::Cell;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

static COUNT: AtomicU64 = AtomicU64::new(0);

thread_local! {
    // The initial value is constant and has no destructor, so that reading it never allocates.
    static COUNTED: Cell<bool> = const { Cell::new(false) };
}

/// Returns how many allocations and reallocations were made by work that [`count`] has run in this process, or
/// `None` without the feature `count-alloc`.
#[must_use]
pub fn counted() -> Option<u64> {
    cfg!(feature = "count-alloc").then(|| COUNT.load(Relaxed))
}

/// Runs `work` and counts the allocations that this thread makes meanwhile.
pub fn count<T>(work: impl FnOnce() -> T) -> T {
    COUNTED.set(true);
    let result = work();
    COUNTED.set(false);
    result
}

#[cfg(feature = "count-alloc")]
#[allow(unsafe_code)]
mod allocator {
    use std::alloc::{GlobalAlloc, Layout, System};
    use std::cell::Cell;
    use std::sync::atomic::Ordering::Relaxed;

    use super::{COUNT, COUNTED};

    fn note() {
        // A thread that is ending has no thread-locals any more. Its last allocations are not counted.
        if COUNTED.try_with(Cell::get) == Ok(true) {
            COUNT.fetch_add(1, Relaxed);
        }
    }

    struct Counting;

    #[global_allocator]
    static ALLOCATOR: Counting = Counting;

    // SAFETY: every call is passed on unchanged to the system's allocator, which keeps the contract. `note` neither
    // allocates nor unwinds.
    unsafe impl GlobalAlloc for Counting {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            note();
            // SAFETY: the caller keeps the contract of this method, and `System` demands the same.
            unsafe { System.alloc(layout) }
        }

        unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
            note();
            // SAFETY: the caller keeps the contract of this method, and `System` demands the same.
            unsafe { System.alloc_zeroed(layout) }
        }

        unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
            note();
            // SAFETY: the caller keeps the contract of this method, and `System` demands the same.
            unsafe { System.realloc(at, layout, size) }
        }

        unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
            // SAFETY: the caller keeps the contract of this method, and `System` demands the same.
            unsafe { System.dealloc(at, layout) }
        }
    }
}

#[cfg(all(test, feature = "count-alloc"))]
mod tests {
    use super::*;

    // There is only one test. The counter includes all threads, so tests that run at the same time would disturb each
    // other.
    #[test]
    fn only_counted_work_adds_allocations() {
        let before = counted().unwrap();
        drop(std::hint::black_box(vec![1_u8; 100]));
        assert_eq!(counted().unwrap(), before, "this thread is not counted");
        count(|| {
            let mut grown = std::hint::black_box(Vec::<u8>::with_capacity(1));
            grown.reserve_exact(1_000);
            drop(std::hint::black_box(grown));
        });
        assert_eq!(counted().unwrap(), before + 2, "one allocation and one reallocation");
    }
}
