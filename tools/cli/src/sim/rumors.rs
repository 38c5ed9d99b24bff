//! `bruit sim rumors`: measures how long it takes until all nodes have a published rumor, and how many copies are sent.

use std::path::PathBuf;

use bruit::{Class, Profile, Rule};
use bruit_agent::config::{RumorClass, Setting};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{Paint, Table, three_digits};
use bruit_agent::terminal::progress::Line;
use bruit_sim::experiment::rumors::{self, Report, Setup};
use bruit_sim::experiment::stream;

use super::common::{Common, setup_failure};
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;
use super::mongering::small;
use super::rows::{hash_line, millis, size, time};

/// Published rumors: the time until all nodes have one, and the number of copies, by stop rule
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&defaults().base, defaults().runs),
    after_help = "Each rumor is published in two runs: one with repair, and one without, which shows the nodes that \
                  forwarding alone has missed. Urgent rumors are not sent in gossip rounds and have no stop rule."
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The class of the rumors
    #[arg(long, value_enum, default_value_t = RumorClass::Normal)]
    class: RumorClass,
    /// The stop rules to compare, as in feedback-counter-2,blind-coin-4 [default: the rule of the profile]
    #[arg(long, value_name = "RULE,RULE..", value_delimiter = ',', value_parser = Rule::from_text)]
    rule: Vec<Rule>,
    /// The length of the payload in bytes, at most 1024
    #[arg(long, value_name = "N", default_value_t = defaults().payload, value_parser = clap::value_parser!(u32).range(..=1_024))]
    size: u32,
    /// Measure only a steady stream of urgent rumors, with this many in a second [default: single rumors, and a slow stream]
    #[arg(long, value_name = "N", conflicts_with_all = ["svg", "rule"], value_parser = clap::value_parser!(u32).range(1..=20_000))]
    rate: Option<u32>,
    /// Draw the share of nodes left to repair against the copies of each rule into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

fn defaults() -> Setup {
    Setup::new(Class::Normal, Profile::Lan)
}

/// The setup of the experiment and its results.
pub struct Results {
    pub setup: Setup,
    pub report: Report,
    /// The figures of an additional run, in which one node publishes a steady stream of urgent rumors. `None` if the
    /// experiment has another class of rumors.
    pub stream: Option<rumors::Row>,
    /// The rumors in a second of that stream, unless it has the default rate.
    pub rate: Option<u32>,
}

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.class.into(), args.common.profile);
    if args.rate.is_some() && setup.class != Class::Urgent {
        let failure = Failure::new(Code::Usage, "--rate is for the steady stream, which only urgent rumors have");
        return Err(failure.advise("add --class urgent"));
    }
    args.common.apply(&mut setup.base, &mut setup.runs);
    if !args.rule.is_empty() {
        setup.rules.clone_from(&args.rule);
    }
    setup.payload = args.size;
    let line = Line::new("rumors");
    let progress = &|done, of| line.runs(done, of);
    let (report, stream) = if let Some(rate) = args.rate {
        let (row, trace_hash) = stream::run_at(&setup, rate, progress).map_err(setup_failure)?;
        (Report { rows: Vec::new(), planned: None, trace_hash }, Some(row))
    } else {
        let report = rumors::run(&setup, progress).map_err(setup_failure)?;
        let stream = (setup.class == Class::Urgent).then(|| stream::run(&setup, progress));
        (report, stream.transpose().map_err(setup_failure)?)
    };
    line.end(args.common.json);
    Ok(Results { setup, report, stream, rate: args.rate })
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report, stream, rate }: &Results) -> Object {
    let row = |row: &rumors::Row| {
        let rule = (setup.class != Class::Urgent).then(|| row.rule.show());
        let forwarding = Object::new().with("rule", rule).with("residue", row.residue).with("told_per_node", row.told);
        with_delivery(forwarding, row)
    };
    let quantiles = |[p50, p99]: [f64; 2]| Object::new().with("p50", p50).with("p99", p99);
    let planned = |plan: rumors::Planned| {
        Object::new().with("nearly_all_ms", quantiles(plan.nearly_ms)).with("all_ms", quantiles(plan.all_ms))
    };
    Object::on_nodes("rumors", &setup.base, setup.runs)
        .with("class", setup.class.name())
        .with("bytes", setup.payload)
        .list("rows", report.rows.iter().map(row))
        .with("stream", stream.as_ref().map(|row| with_delivery(Object::new().with("rate", *rate), row)))
        .with("planned", report.planned.map(planned))
        .trace_hash(report.trace_hash)
}

/// Adds the figures that single rumors and a stream both have.
fn with_delivery(object: Object, row: &rumors::Row) -> Object {
    object
        .with("copies_per_node", row.copies)
        .with("bytes_per_node", row.bytes)
        .with("nearly_all_ms", row.nearly_ms)
        .with("all_ms", row.all_ms)
        .with("missed", row.missed)
}

/// Returns the stop rule of a row, or `at once` for urgent rumors, which have no stop rule.
pub fn rule_of(setup: &Setup, row: &rumors::Row) -> String {
    if setup.class == Class::Urgent { "at once".to_owned() } else { row.rule.show() }
}

/// Returns the results as text for people.
pub fn text(Results { setup, report, stream, rate }: &Results, paint: Paint) -> String {
    let what = format!("class {}, {} B of payload", setup.class.name(), setup.payload);
    let title = heading("rumors", [nodes(&setup.base), what, loss(&setup.base), runs(setup.runs)]);
    let titles =
        ["rule", ">left", ">sent", ">copies", ">bytes", ">99.9 % p50", ">p99", ">all p50", ">p99", ">most", ">missed"];
    let mut table = Table::new(&titles);
    let rows = report.rows.iter().map(|row| (rule_of(setup, row), row));
    let of_stream = rate.map_or("in a steady stream".to_owned(), |rate| format!("in a stream of {rate}/s"));
    for (rule, row) in rows.chain(stream.iter().map(|row| (of_stream.clone(), row))) {
        let is_known = row.told.count > 0;
        table.text_row([
            rule,
            if is_known { small(row.residue.mean) } else { "-".to_owned() },
            if is_known { three_digits(row.told.mean) } else { "-".to_owned() },
            three_digits(row.copies.mean),
            size(row.bytes.mean),
            time(row.nearly_ms, |d| d.p50),
            time(row.nearly_ms, |d| d.p99),
            time(row.all_ms, |d| d.p50),
            time(row.all_ms, |d| d.p99),
            time(row.all_ms, |d| d.max),
            row.missed.to_string(),
        ]);
    }
    if let Some(planned) = report.planned {
        let [nearly, all] = [planned.nearly_ms, planned.all_ms].map(|times| times.map(millis));
        let cells = ["planned, with endless rounds", "", "", "", ""].map(String::from);
        table.text_row(cells.into_iter().chain(nearly).chain(all));
    }
    let mut text = title + &table.render(paint);
    text += "left: share of nodes not reached without repair; sent: copies per node without repair; copies, bytes: with repair, per node\n";
    text + &hash_line(report.trace_hash)
}
