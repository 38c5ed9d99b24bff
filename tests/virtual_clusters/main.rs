//! Most tests with nodes on a simulated network. They are in one program, because the compiler then builds the code that
//! they share only once, and because long tests run beside short ones until the end.

#[path = "../aggregate/mod.rs"]
mod aggregate;
#[path = "../fences/mod.rs"]
mod fences;
mod large_cluster;
#[path = "../common/pair.rs"]
mod pair;
#[path = "../rules/mod.rs"]
mod rules;
#[path = "../rumors/mod.rs"]
mod rumors;
#[path = "../settings/mod.rs"]
mod settings;
#[path = "../simulator/mod.rs"]
mod simulator;
#[path = "../snapshots/mod.rs"]
mod snapshots;
#[path = "../state/mod.rs"]
mod state;
