//! Tests of the experiments in `tools/sim/src/experiment`: small ones, from fixed seeds.

mod aggregate;
mod detect;
mod fast_suspicion;
mod join_storm;
mod lifeguard;
mod loss;
mod mongering;
mod partition;
mod refusals;
mod rumors;
mod spread;
mod steady;
