//! Tests of the simulator, which runs real nodes in virtual time: its checks, its random histories and its experiments.
//! All randomness comes from a seed.

mod checkers;
mod experiments;
mod flat;
mod late_mail;
mod mongering_against_paper;
mod plan_detection;
mod promises;
mod questions;
mod random_histories;
mod replicas;
mod ring_watch;
mod spread_against_plan;
mod swarm;
mod two;
mod world;
mod zones;
