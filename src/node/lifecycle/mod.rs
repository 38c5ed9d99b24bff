//! Carries out the steps of [a node's life](crate::life), which change several components.

mod absences;
mod handover;
mod join;
mod readiness;
mod rejoin;
mod stranding;
