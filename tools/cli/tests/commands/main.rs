//! Tests of the command line with the real binary and real agents on loopback. All tests are in one program, so that
//! they run at the same time: most of them only wait for their agents.

mod agent;
mod attached;
mod bursts;
#[path = "../../../../tests/common/not_run.rs"]
mod not_run;
mod reference;
// These two take longest. By these names, they begin among the first.
mod cluster_load;
#[cfg(target_os = "linux")]
mod containers;
mod data_folder;
mod datagrams_of_strangers;
mod decode;
mod defaults;
mod demo;
mod doctor;
mod export;
mod fence;
mod folds;
mod fuzz_corpus;
mod hosts;
mod http;
mod inputs;
mod journal;
mod key_costs;
mod keyring;
mod load;
mod load_agents;
mod load_hosts;
mod load_scripts;
mod long_run;
mod losses;
mod manual;
mod page;
mod permission;
mod plan;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod platforms;
mod power_cuts;
mod programs;
mod questions;
mod readiness;
mod readme;
mod realtime;
mod recent;
mod reload;
mod restarts;
mod rumors;
mod scrape;
mod sealed;
mod secrets;
mod service;
mod sim;
mod soak;
mod standing;
mod state;
mod stranded;
mod support;
mod tags;
mod trace;
mod usage;
mod zones;
