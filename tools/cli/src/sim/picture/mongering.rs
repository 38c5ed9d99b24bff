//! Plots about rumor mongering: how many nodes never receive a rumor, and how many copies are sent.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};
use libm::exp;

use crate::sim::mongering::{Results, RuleName};

/// Draws the residue (the share of nodes that never receive the rumor) against the traffic (the copies sent per node).
/// There is one curve for each stop rule, with one dot for each value of its parameter k. For comparison, a dashed line
/// shows the residue that theory predicts for push.
pub fn residue(Results { setup, rows }: &Results) -> Plot {
    let curve = |name: &RuleName| {
        let of_rule = rows.iter().filter(|row| row.name == *name);
        let points: Vec<_> = of_rule.map(|row| (row.report.traffic.mean, row.report.residue.mean)).collect();
        let style = match name {
            // The dots of this stop rule lie on those of other stop rules. Draw them as rings, so that the others stay
            // visible.
            RuleName::PushBlindCounter => Style::Ring,
            RuleName::PushFeedbackCounter | RuleName::PushBlindCoin | RuleName::PullFeedbackCounter => Style::Dots,
        };
        (!points.is_empty()).then(|| series(name.label(), points, style))
    };
    let most = rows.iter().map(|row| row.report.traffic.mean).fold(0.0, f64::max);
    let law = (0..=20_u32).map(|i| most * f64::from(i) / 20.0).map(|traffic| (traffic, exp(-traffic))).collect();
    let law = series("theory: e^-traffic", law, Style::Dashed);
    let all = [law].into_iter().chain(RuleName::ALL.iter().filter_map(curve)).collect();
    let title = format!("one rumor among {} nodes; k grows from left to right", setup.base.nodes);
    let x = "traffic: copies sent per node".to_owned();
    Plot { log_y: true, ..plot(title, x, "residue: share of nodes that miss the rumor", all) }
}
