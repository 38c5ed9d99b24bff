//! The kit of all test programs. The fuzz targets compile the modules that write and read datagrams too.
#![allow(dead_code, reason = "each program uses another part of it")]

// Datagrams.
pub mod cast;
pub mod generate;
pub mod open;
pub mod record;
pub mod seal_bytes;

// Nodes and clusters.
pub mod bare;
pub mod clusters;
pub mod in_memory;
pub mod pair;
pub mod params;
pub mod real;

// The machine that runs the tests.
#[path = "../../benches/support/allocations.rs"]
pub mod allocations;
pub mod large_cluster;
pub mod not_run;
pub mod waiting;
