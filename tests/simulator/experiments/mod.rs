//! Tests of the experiments in `tools/sim/src/experiment`: small ones, from fixed seeds.

mod aggregate;
mod churn;
mod detect;
mod false_death;
mod fast_suspicion;
mod join_storm;
mod lifeguard;
mod loss;
mod mass_restart;
mod mongering;
mod partition;
mod refusals;
mod rumors;
mod spread;
mod state;
mod steady;
mod storm;
