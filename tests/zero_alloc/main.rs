//! Tests that nodes allocate exactly the memory that they declare, and none after their start.
//!
//! These tests share one allocator. Each counts only the allocations of its own threads, so they can run at the same time.

mod aggregate;
mod callers;
#[path = "../common/mod.rs"]
mod common;
mod forge;
mod hosts;
#[cfg(target_os = "linux")]
mod in_memory;
mod memory;
mod net;
mod node;
#[cfg(target_os = "linux")]
mod request_path;
mod seal;
mod sim;

use std::alloc::{GlobalAlloc, Layout};
use std::sync::RwLock;

use common::allocations::Counting;

/// The long tests in virtual time hold this lock for reading, and the test of 32 real nodes for writing. Its event loops
/// must answer their handles within 100 ms, so it needs the cores for itself. A poisoned lock is held all the same.
static CORES: RwLock<()> = RwLock::new(());

/// [`Counting`], which also tells the tests of event loops about each allocation. They cannot read the count of a thread
/// while it runs a loop.
struct Reporting;

#[global_allocator]
static ALLOCATOR: Reporting = Reporting;

fn report() {
    #[cfg(target_os = "linux")]
    in_memory::count();
    net::count();
}

// SAFETY: every call goes to `Counting` with unchanged arguments, and its conditions are those that the caller upholds.
// `report` neither allocates nor unwinds.
unsafe impl GlobalAlloc for Reporting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        report();
        // SAFETY: see above.
        unsafe { Counting.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        report();
        // SAFETY: see above.
        unsafe { Counting.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: see above.
        unsafe { Counting.dealloc(at, layout) }
    }

    unsafe fn realloc(&self, at: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        report();
        // SAFETY: see above.
        unsafe { Counting.realloc(at, layout, size) }
    }
}
