//! The tests in virtual time: of single datagrams, of nodes, and of clusters on a simulated network. They are in one
//! program, because the compiler then builds the code that they share only once, and because long tests run beside
//! short ones until the end.

mod aggregate;
mod common;
mod datagrams;
mod fences;
mod proposals;
mod rules;
mod rumors;
mod scripts;
mod seal;
mod settings;
mod simulator;
mod snapshots;
mod state;

// The checks in `fuzz/src` expect these modules at the root of their crate.
use common::{cast, envelope, generate, open, record, reseal, seal_bytes};

/// A test of `proposals` counts its allocations.
#[global_allocator]
static COUNTING: common::allocations::Counting = common::allocations::Counting;
