//! Suspects a member whose probe has failed, and declares it dead unless it refutes in time (Lifeguard).

mod families;
pub(crate) mod health;
pub(crate) mod pauses;
pub(crate) mod records;
mod silent_zones;
pub(crate) mod verdicts;
