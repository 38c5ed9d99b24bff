//! The tests in virtual time: of single datagrams, of nodes, and of clusters on a simulated network. They are in one
//! program, because the compiler then builds the code that they share only once, and because long tests run beside
//! short ones until the end.

mod aggregate;
mod common;
mod datagrams;
mod fences;
#[path = "../benches/long_work/mod.rs"]
mod long_work;
mod proposals;
mod rules;
mod rumors;
mod scripts;
mod seal;
mod settings;
mod simulator;
mod snapshots;
mod state;

/// A test of `proposals` counts its allocations.
#[global_allocator]
static COUNTING: common::allocations::Counting = common::allocations::Counting;
