//! Draws the plots of `bruit plan`: the share of informed nodes by round, or, if several values of one input are
//! compared, the time until all nodes know an update.

use bruit_agent::terminal::plot::{Plot, Series, Style};

use super::figures::Figures;
use super::inputs::{Inputs, Timing};
use super::sweep::{Row, Sweep, SweptInput};

/// Draws the share of informed nodes by round, with a band that contains the values of nine of ten runs.
pub fn coverage(inputs: &Inputs, figures: &Figures) -> Plot {
    let coverage = || figures.spread.coverage.iter().map(|(round, c)| (*round, c));
    let percent = |share: f64| share * 100.0;
    let informed = Series {
        name: "informed".to_owned(),
        points: coverage().map(|(round, c)| (round, percent(c.mean))).collect(),
        band: Some(coverage().map(|(round, c)| (round, percent(c.p5), percent(c.p95))).collect()),
        style: match inputs.timing {
            Timing::Rounds => Style::Dots,
            Timing::Event => Style::Line,
        },
    };
    Plot {
        title: format!(
            "{} nodes, {} to {}, loss {:.1} %, dead {:.1} %",
            inputs.nodes,
            inputs.mode.name(),
            inputs.fanout(),
            percent(inputs.loss),
            percent(inputs.dead)
        ),
        x_label: match inputs.timing {
            Timing::Rounds => format!("rounds of {}, all at once", inputs.interval()),
            Timing::Event => format!("intervals of {}, each node in its own phase", inputs.interval()),
        },
        y_label: "informed nodes (%), mean and p5 to p95".to_owned(),
        percentiles: false,
        log_x: false,
        log_y: false,
        series: vec![informed],
    }
}

/// Draws how long it takes until 99 % and until all of the nodes know an update, at p50 and p99, for each value of a
/// sweep. The times are in rounds, or in seconds if the sweep varies the interval.
pub fn sweep(inputs: &Inputs, sweep: &Sweep, rows: &[Row]) -> Plot {
    let (x_label, y_label) = match sweep.input {
        SweptInput::Interval => ("interval, s", "seconds"),
        SweptInput::Nodes | SweptInput::Fanout | SweptInput::Loss | SweptInput::Dead => {
            (sweep.input.name(), inputs.timing.unit())
        }
    };
    let series = |name: &str, goal: usize, is_p99: bool, style: Style| {
        let time = |row: &Row| {
            let spread = &row.figures.spread;
            let times = if sweep.input == SweptInput::Interval { spread.seconds[goal] } else { spread.rounds[goal] };
            Some((row.value, if is_p99 { times.p99? } else { times.p50? }))
        };
        Series { name: name.to_owned(), points: rows.iter().filter_map(time).collect(), band: None, style }
    };
    Plot {
        title: format!("{}: how soon they know, by {}", inputs.mode.name(), sweep.input.name()),
        x_label: x_label.to_owned(),
        y_label: y_label.to_owned(),
        percentiles: false,
        log_x: sweep.input.is_geometric(),
        log_y: sweep.input == SweptInput::Interval,
        series: vec![
            series("all, p99", 2, true, Style::Dots),
            series("all, p50", 2, false, Style::Dashed),
            series("99 %, p99", 0, true, Style::Dots),
            series("99 %, p50", 0, false, Style::Dashed),
        ],
    }
}
