//! Plots about crashes, and about living members that are declared dead.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};

use bruit_sim::experiment::loss::SAMPLE_EVERY;

use crate::sim::{detect, loss};

/// Draws the share of crashes that have been noticed, by the time since the crash. For comparison, also draws the
/// exponential distribution of the time until SWIM first pings a crashed member.
pub fn detection(detect::Results { setup, report }: &detect::Results) -> Plot {
    let crashes = f64::from(setup.runs.count);
    let share =
        |sample: &[f64]| (1_u32..).zip(sample).map(|(i, ms)| (ms / 1e3, 100.0 * f64::from(i) / crashes)).collect();
    let end = [&report.first_pinged, &report.all_detected].into_iter().filter_map(|times| times.last()).copied();
    let end = end.fold(0.0, f64::max);
    let law = (0..=100_u32).map(|i| end * f64::from(i) / 100.0);
    let law = law.map(|ms| (ms / 1e3, 100.0 * report.theory.first_pinged_within(ms))).collect();
    let all = vec![
        series("first ping, plain SWIM", law, Style::Dashed),
        series("first ping", share(&report.first_pinged), Style::Line),
        series("known to all", share(&report.all_detected), Style::Line),
    ];
    let title = format!("{} nodes, one crashes", setup.base.nodes);
    plot(title, "seconds after the crash".to_owned(), "share of the crashes (%)", all)
}

/// Draws how many members have not been declared failed, over time. There is one curve for each of the compared
/// protocols.
pub fn group(loss::Results { setup, report }: &loss::Results) -> Plot {
    let step = SAMPLE_EVERY.as_millis() as f64 / 1e3;
    let end = setup.watch.as_millis() as f64 / 1e3;
    let points = |course: &[f64]| {
        let times = (1_u32..).map(|i| (f64::from(i) * step).min(end));
        [(0.0, 0.0)].into_iter().chain(times.zip(course.iter().copied())).collect()
    };
    let all = report.rows.iter().map(|row| series(row.row.name(), points(&row.course), Style::Line)).collect();
    let loss = f64::from(setup.base.link.loss_permille) / 10.0;
    let title = format!("{} nodes join one after the other, loss {loss} %", setup.base.nodes);
    plot(title, "seconds since the first start".to_owned(), "members never declared failed", all)
}
