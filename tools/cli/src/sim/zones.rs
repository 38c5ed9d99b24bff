//! `bruit sim zones`: a cluster in several zones, with slower links between them.

use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Paint;
use bruit_sim::experiment::zones::{self, Report, Setup};
use bruit_sim::{Latency, Link};

use super::common::{Common, Time, permille};
use super::document::{Object, share};
use super::heading::{heading, nodes, percent, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::Rows;
use super::runner;

/// A cluster in several zones: how fast rumors spread inside a zone and to other zones, and what crosses
#[derive(Debug, clap::Args)]
#[command(common_defaults(&defaults().base, defaults().runs))]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// The number of zones: 2 to 50, with at least three nodes each
    #[arg(long, default_value_t = defaults().zones)]
    zones: u32,
    /// The latency of a datagram between two zones; --latency is the one within a zone
    #[arg(long, value_name = "TIME", default_value_t = Time(zone_latency(&defaults())))]
    zone_latency: Time,
    /// The share of datagrams that are lost between two zones; --loss is the one within a zone
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = permille)]
    zone_loss: u32,
    /// The number of rumors to publish
    #[arg(long, default_value_t = defaults().rumors)]
    rumors: u32,
}

fn defaults() -> Setup {
    Setup::new(Profile::Lan)
}

/// Returns the latency between two zones.
fn zone_latency(setup: &Setup) -> Duration {
    let (Latency::Constant(span) | Latency::Uniform(span, _) | Latency::LogNormal { median: span, .. }) =
        setup.between.latency;
    span.into()
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    runner::show(&args.common, &simulate(args)?, document, text)
}

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup { zones: args.zones, rumors: args.rumors, ..Setup::new(args.common.profile) };
    args.common.apply(&mut setup.base, &mut setup.runs);
    let latency = Latency::Constant(Span::from(args.zone_latency.0));
    setup.between = Link { latency, loss_permille: args.zone_loss, ..Link::default() };
    runner::simulate_timed("zones", &args.common, setup, zones::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    Object::on_nodes("zones", &setup.base, setup.runs)
        .with("zones", setup.zones)
        .with("zone_latency_ms", zone_latency(setup).as_secs_f64() * 1e3)
        .with("zone_loss", share(setup.between.loss_permille))
        .with("rumors", setup.rumors)
        .with("inside_ms", report.inside_ms)
        .with("across_ms", report.across_ms)
        .with("copies_into_a_zone", report.copies)
        .with("late", report.late)
        .with("quiet_bytes_between_s", report.quiet_bytes_between_s)
        .with("quiet_bytes_inside_per_node_s", report.quiet_bytes_inside_per_node_s)
        .trace_hash(report.trace_hash)
}

fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let latency = as_typed(zone_latency(setup).into());
    let loss = percent(setup.between.loss_permille);
    let between = format!("{} zones, {latency} and {loss} loss between them", setup.zones);
    let title = heading("zones", [nodes(&setup.base), between, runs(setup.runs)]);
    let mut rows = Rows::new("an urgent rumor");
    rows.millis("reaches a member of the same zone after", report.inside_ms);
    rows.millis("reaches a member of another zone after", report.across_ms);
    rows.number("copies that enter another zone", report.copies);
    rows.count("members that did not get a rumor within 3 s", report.late);
    rows.count("bytes a second from zone to zone, in quiet", report.quiet_bytes_between_s.round() as u64);
    rows.count("bytes a second inside, by a node, in quiet", report.quiet_bytes_inside_per_node_s.round() as u64);
    rows.hash(report.trace_hash);
    title + &rows.render(paint)
}
