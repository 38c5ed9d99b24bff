//! Carries out the steps of [a node's life](crate::life), which change several components.

mod absences;
mod closing;
mod handover;
mod join;
mod readiness;
mod rejoin;
mod stranding;
