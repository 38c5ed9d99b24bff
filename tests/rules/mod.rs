//! Tests of the rules in `CONTRIBUTING.md`, with real nodes on a simulated network. Comments refer to the rules and
//! faults by their numbers in this document, such as R3 or M8.
//!
//! All randomness comes from a seed, which each panic prints. A test first asserts that the situation occurred at all
//! (datagrams lost, suspicions raised, refutations made), and then checks its consequences.

mod admit;
mod capacity;
mod cut_off;
mod detection;
mod families;
mod fast_suspicion;
mod full_size;
pub mod graphs;
mod health;
mod identity;
mod join;
mod labels;
mod late_seeds;
mod lies;
mod links;
mod long_work;
mod moved_hosts;
mod one_way;
mod overload;
mod owners;
mod probe_rounds;
mod recovery;
mod replaced_hosts;
mod restarts;
mod reused_addresses;
mod standing;
mod storms;
mod support;
mod suspension;
mod tags;
mod throttling;
mod world;
