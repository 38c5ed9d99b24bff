//! The steps of joining and stopping that change several components.

mod absences;
pub(crate) mod handover;
mod join;
pub(crate) mod readiness;
mod rejoin;
pub(crate) mod rumor_handover;
pub(super) mod stranding;
