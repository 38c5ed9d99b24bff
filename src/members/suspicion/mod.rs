//! Suspects a member whose probe has failed, and declares it dead unless it refutes in time (Lifeguard).

pub(crate) mod cut_off;
mod families;
pub(crate) mod health;
pub(crate) mod pauses;
pub(crate) mod records;
mod silent_zones;
pub(crate) mod verdicts;
