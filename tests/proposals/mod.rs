//! Tests of [`bruit::Proposals`], which suggests changes to the members of a consensus group: with random views of the
//! members, and with real nodes on a simulated network.

mod decisions;
mod group;
mod histories;
mod views;
