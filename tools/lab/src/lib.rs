//! Measures real clusters on this machine, on loopback or in separate network namespaces. `command/swarm` plays the random
//! histories of the crate `bruit-histories` on simulated clusters.
//!
//! ```text
//! command/   one file per measurement, with its arguments, its steps and its report
//! cluster/   clusters with numbered members: event loops in this process, or agent processes
//! agent      one process of `bruit agent`; all measurements start their agents through it
//! process    any child process, with the lines that it prints
//! views      the table of how each member sees the others, built from the members' reports
//! soak/      a long test with random requests and faults, which checks rumors, deaths and agreement
//! burst/     clients that send and count a burst of messages
//! race/      bruit beside other systems, and the tables of the documents that compare them
//! bin/       `bruit-client`, the program that embeds bruit in the race, and `floor`, the least that a stream can cost
//! guest      a member that records the datagrams that it sends
//! network    hosts in network namespaces that lose datagrams and can be cut off
//! delay      a switch that delays datagrams, for kernels without netem
//! ```
//! Whether a measurement has failed depends on counts, such as those of false deaths, of members that never join, and
//! of allocations. A long soak test also fails if the memory of an agent grows. Times are printed but never judged,
//! because other programs use the machine as well. Every measurement has a time limit. At its end, also after Ctrl-C,
//! it removes everything that it has created. It uses only loopback and its own network namespaces.
#![forbid(unsafe_code)]

mod agent;
pub mod burst;
pub mod cluster;
pub mod command;
mod cores;
pub mod delay;
pub mod encryption;
pub mod figures;
pub mod folder;
pub mod guest;
pub mod interrupt;
pub mod machine;
pub mod network;
mod process;
mod race;
pub mod report;
pub mod scenario;
pub mod soak;
mod tool;
pub mod usage;
pub mod views;
pub mod watch;
