//! Fills the section of `docs/spec/experiments.md` about rumors.

use bruit::Class;
use bruit_agent::config::Setting;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;
use bruit_agent::terminal::plot;
use bruit_sim::experiment::rumors::Row;

use super::{grouped, millis, size};
use crate::sim::all::section::Section;
use crate::sim::mongering::small;
use crate::sim::picture;
use crate::sim::rumors::{Results, document, rule_of, simulate};

/// The stop rules to compare. A stop rule says when a node stops sending a rumor.
const RULES: &str = "feedback-counter-1,feedback-counter-2,feedback-counter-3,feedback-coin-2,blind-counter-4,blind-counter-6,\
                     blind-counter-8";
/// The clusters in which the stop rules are compared, as flags of the command.
const CLUSTERS: [&str; 4] = ["-n 100", "-n 100 --loss 0.1", "-n 1000", "-n 1000 --loss 0.1"];
/// How many rumors are published for each stop rule in each cluster.
const RUNS: u32 = 20;
/// The command for urgent rumors, which are forwarded at first receipt. In more than nine of ten cases, forwarding
/// alone reaches all nodes. This command has more runs than the others, so that forwarding misses a node in enough of
/// them.
const URGENT: &str = "rumors --class urgent --runs 200 --latency 100us";
/// The command for a network like that in which iroh-gossip was measured.
const BY_LINK: &str = "rumors --class urgent --latency 10ms..50ms";
/// The figures of iroh-gossip there: the time until all nodes have a rumor in milliseconds, and the copies per node.
const IROH: (f64, f64) = (629.0, 1.53);

/// The command for streams under loss.
const STREAM: &str = "rumors --class urgent -n 100 --latency 2ms";
/// The rates of those streams, each with the number of its rumors.
const RATES: [(u32, u32); 5] = [(1, 1_000), (10, 1_000), (100, 1_000), (1_000, 3_000), (10_000, 10_000)];

/// Runs the experiments with one rumor at a time.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let mut all = Vec::new();
    for cluster in CLUSTERS {
        let line = format!("rumors {cluster} --runs {RUNS} --latency 100us --rule {RULES}");
        all.push(one(section, &line)?);
    }
    let [calm, lossy] = ["", " --loss 0.1"].map(|loss| one(section, &format!("{URGENT}{loss}")));
    let urgent = [calm?, lossy?];
    section.rows("rows", all.iter().flat_map(|of| of.report.rows.iter().map(move |row| cells(of, row))));
    section.rows("urgent", urgent.iter().flat_map(|of| of.report.rows.iter().map(move |row| at_once(of, row))));
    section.picture("rumors.svg", plot::stacked(&all.iter().map(picture::left_to_repair).collect::<Vec<_>>()));
    let by_link = one(section, BY_LINK)?;
    let beside =
        || ["a rumor", "a rumor of a steady stream"].into_iter().zip(by_link.report.rows.iter().chain(&by_link.stream));
    let times_and_copies =
        |(what, row): (&str, &Row)| vec![what.to_owned(), millis(row.all_ms.p50), three_digits(row.copies.mean)];
    section.rows("beside", beside().map(times_and_copies));
    section.set("iroh", format!("{} | {}", millis(IROH.0), IROH.1));
    section.claim("sooner", beside().all(|(_, row)| row.all_ms.p50 < IROH.0));
    section.claim("fewer", by_link.stream.iter().all(|row| row.copies.mean < IROH.1));
    streams_under_loss(section)?;
    let rows = || all.iter().chain(&urgent).flat_map(|of| &of.report.rows);
    section.claim("nobody", rows().all(|row| row.missed == 0));
    let default = |of: &Results| of.report.rows.iter().find(|row| row.rule == of.setup.base.config.rumor_rule).cloned();
    let beats = |ours: &Row, row: &Row| {
        !row.rule.feedback || row.bytes.mean >= ours.bytes.mean || row.residue.mean > ours.residue.mean
    };
    let best = |of: &Results| default(of).is_some_and(|ours| of.report.rows.iter().all(|row| beats(&ours, row)));
    let [calm, lossy] = &urgent;
    let interval_ms = |of: &Results| of.setup.base.config.gossip_interval.as_secs_f64() * 1e3;
    section.claim("at once", calm.report.rows.iter().all(|row| row.all_ms.p99 <= 2.0 && row.copies.max <= 6.0));
    let promised =
        |row: &Row| row.nearly_ms.p99 <= 3.0 && row.all_ms.max <= 2.0 * interval_ms(lossy) && row.copies.max <= 6.0;
    section.claim("under loss", lossy.report.rows.iter().all(promised));
    section.claim("beats", all.iter().all(best));
    let soon = |of: &Results| {
        let soonest = of.report.rows.iter().map(|row| row.all_ms.p50).fold(f64::INFINITY, f64::min);
        default(of).is_some_and(|row| row.all_ms.p50 <= soonest + interval_ms(of))
    };
    section.claim("soon", all.iter().all(soon));
    section.set("default", all.first().map_or_else(String::new, |of| of.setup.base.config.rumor_rule.show()));
    section.set("commands", commands());
    Ok(())
}

fn streams_under_loss(section: &mut Section) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for (rate, runs) in RATES {
        // Without loss, the rumors hardly differ.
        let calm = one(section, &format!("{STREAM} --rate {rate} --runs {}", runs / 5))?;
        let lossy = one(section, &format!("{STREAM} --rate {rate} --runs {runs} --loss 0.01"))?;
        rows.extend(calm.stream.zip(lossy.stream).map(|(calm, lossy)| (rate, runs, calm, lossy)));
    }
    let cells = |(rate, runs, calm, lossy): &(u32, u32, Row, Row)| {
        let times = [calm.all_ms.p99, lossy.all_ms.p50, lossy.all_ms.p99, lossy.all_ms.max].map(millis);
        let counts = [rate, runs].map(|count| grouped((*count).into()));
        counts.into_iter().chain(times).chain([three_digits(lossy.copies.mean)]).collect()
    };
    section.rows("streams", rows.iter().map(cells));
    let is_short = |(.., calm, lossy): &(u32, u32, Row, Row)| {
        lossy.all_ms.p99 <= 3.0 * calm.all_ms.p99 && lossy.copies.mean <= 1.5 && lossy.missed == 0
    };
    section.claim("short tail", rows.iter().all(is_short));
    Ok(())
}

fn commands() -> String {
    let normal = CLUSTERS.map(|cluster| format!("`{cluster}`")).join(", ");
    let rounds = format!("`bruit sim rumors --runs {RUNS} --latency 100us --rule {RULES}` with {normal}");
    format!(
        "{rounds}; `bruit sim {URGENT}`, also with `--loss 0.1`; `bruit sim {BY_LINK}`; `bruit sim {STREAM} --rate RATE --runs RUMORS --loss 0.01`, also without loss for a fifth of the rumors"
    )
}

fn one(section: &mut Section, line: &str) -> Result<Results, Failure> {
    section.run(line, simulate, document)
}

fn cluster(Results { setup, .. }: &Results) -> [String; 2] {
    [grouped(setup.base.nodes.into()), format!("{} %", setup.base.link.loss_permille / 10)]
}

fn cells(of: &Results, row: &Row) -> Vec<String> {
    let figures = [
        rule_of(&of.setup, row),
        small(row.residue.mean),
        three_digits(row.copies.mean),
        size(row.bytes.mean),
        millis(row.all_ms.p50),
        millis(row.all_ms.p99),
    ];
    cluster(of).into_iter().chain(figures).collect()
}

fn at_once(of: &Results, row: &Row) -> Vec<String> {
    debug_assert_eq!(of.setup.class, Class::Urgent, "only urgent rumors are forwarded at once");
    let planned = of.report.planned.map_or([f64::NAN; 2], |planned| planned.all_ms);
    let times = [row.nearly_ms.p99, row.all_ms.p50, row.all_ms.p99, row.all_ms.max].map(millis);
    let figures = [small(row.residue.mean), three_digits(row.copies.mean)];
    cluster(of).into_iter().chain(figures).chain(times).chain(planned.map(millis)).collect()
}
