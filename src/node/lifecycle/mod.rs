//! Carries out the steps of [a node's life](crate::life), which change several components.

mod copies;
mod join;
mod leave;
mod readiness;
mod rejoin;
mod stranding;
