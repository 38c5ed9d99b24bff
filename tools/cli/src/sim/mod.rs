//! `bruit sim`: runs experiments with thousands of real nodes in virtual time.
//!
//! Each experiment has one file, with its flags and with its report for people and as JSON. The defaults of the flags
//! come from the `Setup` in `bruit_sim`. `runner` has the steps that all share, and `picture` draws the plots.

mod aggregate;
mod all;
mod common;
mod detect;
mod document;
mod fast_suspicion;
mod heading;
mod help_defaults;
mod join_storm;
mod lifeguard;
mod loss;
mod machine;
mod mongering;
mod partition;
pub mod picture;
mod rows;
mod rumors;
mod runner;
mod spread;
mod steady;
mod zones;

use bruit_agent::terminal::failure::Failure;

/// Run an experiment with real nodes in virtual time, repeatable by its seed
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The same seed always gives exactly the same run, with the same trace hash. Loss applies to each \
                  datagram in each direction."
)]
pub struct Args {
    #[command(subcommand)]
    experiment: Experiment,
}

/// The experiment to run.
#[derive(Debug, clap::Subcommand)]
enum Experiment {
    All(all::Args),
    Steady(steady::Args),
    JoinStorm(join_storm::Args),
    Partition(partition::Args),
    Spread(spread::Args),
    Mongering(mongering::Args),
    Rumors(rumors::Args),
    Aggregate(aggregate::Args),
    Detect(detect::Args),
    Loss(loss::Args),
    Lifeguard(lifeguard::Args),
    FastSuspicion(fast_suspicion::Args),
    Zones(zones::Args),
}

/// Passes the functions of an experiment's module to [`runner::run`].
macro_rules! run {
    ($module:ident, $args:ident, $picture:expr) => {{
        let simulate = || $module::simulate($args);
        runner::run(&$args.common, $args.svg.as_deref(), simulate, $module::document, $module::text, $picture)
    }};
}

/// Runs the chosen experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    match &args.experiment {
        Experiment::All(args) => all::run(args),
        Experiment::Steady(args) => steady::run(args),
        Experiment::JoinStorm(args) => run!(join_storm, args, |all| picture::join_storm(all).svg()),
        Experiment::Partition(args) => run!(partition, args, |all| picture::partition(all).svg()),
        Experiment::Spread(args) => spread::run(args),
        Experiment::Mongering(args) => run!(mongering, args, |all| picture::residue(all).svg()),
        Experiment::Rumors(args) => run!(rumors, args, |all| picture::left_to_repair(all).svg()),
        Experiment::Aggregate(args) => run!(aggregate, args, |all| picture::averaging(all).svg()),
        Experiment::Detect(args) => run!(detect, args, |all| picture::detection(all).svg()),
        Experiment::Loss(args) => run!(loss, args, |all| picture::group(all).svg()),
        Experiment::Lifeguard(args) => lifeguard::run(args),
        Experiment::FastSuspicion(args) => fast_suspicion::run(args),
        Experiment::Zones(args) => zones::run(args),
    }
}
