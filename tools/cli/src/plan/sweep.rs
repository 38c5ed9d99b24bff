//! Compares plans: one input takes several values, and each value gives one row of figures.

use bruit_agent::terminal::output::{Paint, Table, three_digits};
use bruit_sim::plan::{Milestone, PlanError};
use libm::log10;
use serde::Serialize;

use super::document::{InputsDoc, PlanDoc};
use super::figures::Figures;
use super::inputs::{Demands, Inputs, Timing};
use super::text::seconds;
use super::text::{rounds, small, time};

/// The most values in one sweep.
const VALUES_MAX: usize = 64;
/// The number of equal steps into which a range of shares, such as `loss=0..0.3`, is divided.
const SHARE_STEPS: u32 = 6;

/// The inputs of `bruit plan` of which `--sweep` can compare several values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweptInput {
    Nodes,
    Fanout,
    Loss,
    Dead,
    Interval,
}

impl SweptInput {
    const ALL: [Self; 5] = [Self::Nodes, Self::Fanout, Self::Loss, Self::Dead, Self::Interval];

    /// Returns the name that this input has in `--sweep`, such as `fanout`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Fanout => "fanout",
            Self::Loss => "loss",
            Self::Dead => "dead",
            Self::Interval => "interval",
        }
    }

    /// Whether `--sweep` divides a range of this input by factors, as in 1, 2, 5, 10, and not into equal steps.
    pub const fn is_geometric(self) -> bool {
        match self {
            Self::Nodes | Self::Interval => true,
            Self::Fanout | Self::Loss | Self::Dead => false,
        }
    }

    fn value(self, text: &str) -> Result<f64, String> {
        match self {
            Self::Interval => {
                humantime::parse_duration(text).map(|d| d.as_secs_f64()).map_err(|e| format!("`{text}`: {e}"))
            }
            Self::Nodes | Self::Fanout => {
                text.parse::<u32>().map(f64::from).map_err(|_| format!("`{text}` is not a whole number"))
            }
            Self::Loss | Self::Dead => {
                text.parse::<f64>().ok().filter(|x| x.is_finite()).ok_or_else(|| format!("`{text}` is not a number"))
            }
        }
    }

    /// Formats a value for people.
    fn show(self, value: f64) -> String {
        match self {
            Self::Nodes | Self::Fanout => format!("{value:.0}"),
            Self::Loss | Self::Dead => three_digits(value),
            Self::Interval => seconds(value),
        }
    }

    /// Returns the values of a range: every whole number for the fanout, equal steps for shares, and the series 1, 2,
    /// 5, 10 and so on for the other inputs.
    fn between(self, low: f64, high: f64) -> Vec<f64> {
        match self {
            Self::Fanout => (low as u32..=high as u32).map(f64::from).collect(),
            Self::Loss | Self::Dead => {
                let step = (high - low) / f64::from(SHARE_STEPS);
                (0..=SHARE_STEPS).map(|i| ((low + f64::from(i) * step) * 1e9).round() / 1e9).collect()
            }
            Self::Nodes | Self::Interval => {
                let decades = log10(low).floor() as i32..=log10(high).ceil() as i32;
                let round_values = decades.flat_map(|d| [1.0, 2.0, 5.0].map(|x| x * 10_f64.powi(d)));
                let inside = round_values.filter(|x| *x > low * 1.000_001 && *x < high * 0.999_999);
                [low].into_iter().chain(inside).chain([high]).collect()
            }
        }
    }
}

/// The input of `bruit plan` that `--sweep` varies, and the values to compare.
#[derive(Clone, Debug)]
pub struct Sweep {
    pub input: SweptInput,
    pub values: Vec<f64>,
}

/// Parses a sweep such as `fanout=2..10` or `loss=0,0.1,0.3`.
pub fn sweep(text: &str) -> Result<Sweep, String> {
    let names = || SweptInput::ALL.map(SweptInput::name).join(", ");
    let (name, values) = text
        .split_once('=')
        .ok_or_else(|| format!("KEY=FROM..TO or KEY=A,B,C is expected; KEY is one of {}", names()))?;
    let input = SweptInput::ALL.into_iter().find(|k| k.name() == name);
    let input = input.ok_or_else(|| format!("`{name}` cannot be compared; use one of {}", names()))?;
    let values = match values.split_once("..") {
        Some((low, high)) => {
            let (low, high) = (input.value(low)?, input.value(high.trim_start_matches('='))?);
            if low >= high {
                return Err(format!("the range `{values}` is empty; give the lower value first"));
            }
            if input.is_geometric() && low <= 0.0 {
                return Err(format!("the range `{values}` begins at 0; give a first value above 0"));
            }
            if high - low > f64::from(u16::MAX) && !input.is_geometric() {
                return Err(format!(
                    "the range `{values}` has too many values; give up to {VALUES_MAX}, separated by commas"
                ));
            }
            input.between(low, high)
        }
        None => values.split(',').map(|v| input.value(v)).collect::<Result<_, _>>()?,
    };
    if values.len() > VALUES_MAX {
        return Err(format!("{} values are too many; give up to {VALUES_MAX}, separated by commas", values.len()));
    }
    Ok(Sweep { input, values })
}

/// One row of the comparison: a value of the compared input, such as the fanout, and the figures of the plan with it.
#[derive(Debug)]
pub struct Row {
    pub value: f64,
    pub figures: Figures,
}

impl Sweep {
    /// Calculates one plan for each value of the compared input. The other inputs stay the same.
    pub fn run(&self, inputs: &Inputs) -> Result<Vec<Row>, PlanError> {
        let row = |value: &f64| Ok(Row { value: *value, figures: Figures::of(&self.with_value(inputs, *value))? });
        self.values.iter().map(row).collect()
    }

    fn with_value(&self, inputs: &Inputs, value: f64) -> Inputs {
        let mut inputs = inputs.clone();
        match self.input {
            SweptInput::Nodes => inputs.nodes = value as u32,
            SweptInput::Fanout => inputs.fanout = Some(value as u32),
            SweptInput::Loss => inputs.loss = value,
            SweptInput::Dead => inputs.dead = value,
            SweptInput::Interval => inputs.interval = Some(std::time::Duration::from_secs_f64(value).into()),
        }
        inputs
    }

    /// Returns a table that compares the plans, with one row for each value of the compared input.
    pub fn table(&self, timing: Timing, rows: &[Row], paint: Paint) -> String {
        let titles = match timing {
            Timing::Rounds => [">rounds to 99 %, p50", ">p99", ">to all, p50", ">p99"],
            Timing::Event => [">intervals to 99 %, p50", ">p99", ">to all, p50", ">p99"],
        };
        let [most, most_late, all, all_late] = titles;
        let key = match self.input {
            SweptInput::Nodes => ">nodes",
            SweptInput::Fanout => ">fanout",
            SweptInput::Loss => ">loss",
            SweptInput::Dead => ">dead",
            SweptInput::Interval => ">interval",
        };
        let mut table = Table::new(&[
            key,
            most,
            most_late,
            all,
            all_late,
            ">time to all, p99",
            ">crash known to all, p99",
            ">false suspicions/h",
            ">B/s per node when quiet",
            ">with updates",
            ">B per update",
        ]);
        for Row { value, figures } in rows {
            let [most, _, all] = figures.spread.rounds;
            table.row([
                self.input.show(*value).into(),
                rounds(most.p50, timing).into(),
                rounds(most.p99, timing).into(),
                rounds(all.p50, timing).into(),
                rounds(all.p99, timing).into(),
                time(figures.spread.seconds[2].p99).into(),
                seconds(figures.detection.quantile(Milestone::Known, 0.99)).into(),
                small(figures.detection.false_suspicions_per_hour()).into(),
                three_digits(figures.rates.quiet.bytes).into(),
                three_digits(figures.busy().bytes).into(),
                three_digits(figures.rates.piece.bytes).into(),
            ]);
        }
        table.render(paint)
    }

    /// Returns the JSON document.
    pub fn document(&self, inputs: &Inputs, demands: &Demands, rows: &[Row]) -> impl Serialize {
        let row = |row: &Row| RowDoc {
            value: row.value,
            inputs: InputsDoc::new(&self.with_value(inputs, row.value), demands, &row.figures),
            plan: PlanDoc::new(inputs.timing, &row.figures),
        };
        SweepDoc { schema: 1, sweep: self.input.name(), rows: rows.iter().map(row).collect() }
    }
}

#[derive(Serialize)]
struct SweepDoc {
    schema: u32,
    sweep: &'static str,
    rows: Vec<RowDoc>,
}

#[derive(Serialize)]
struct RowDoc {
    /// The value of the input that the sweep varies. A time is in seconds.
    value: f64,
    inputs: InputsDoc,
    #[serde(flatten)]
    plan: PlanDoc,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_and_lists_are_read() {
        let values = |text: &str| sweep(text).map(|s| s.values);
        assert_eq!(values("fanout=2..5"), Ok(vec![2.0, 3.0, 4.0, 5.0]));
        assert_eq!(values("loss=0..0.3"), Ok(vec![0.0, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3]));
        assert_eq!(values("nodes=10..1000"), Ok(vec![10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1_000.0]));
        assert_eq!(values("interval=100ms,1s"), Ok(vec![0.1, 1.0]));
    }

    #[test]
    fn invalid_sweeps_are_explained() {
        let cases = [
            ("fanout", "KEY=FROM..TO or KEY=A,B,C is expected; KEY is one of nodes, fanout, loss, dead, interval"),
            ("colour=1..2", "`colour` cannot be compared; use one of nodes, fanout, loss, dead, interval"),
            ("fanout=5..2", "the range `5..2` is empty; give the lower value first"),
            ("nodes=0..100", "the range `0..100` begins at 0; give a first value above 0"),
            ("fanout=x", "`x` is not a whole number"),
            ("fanout=1..1000", "1000 values are too many; give up to 64, separated by commas"),
            (
                "fanout=1..4000000000",
                "the range `1..4000000000` has too many values; give up to 64, separated by commas",
            ),
        ];
        for (text, message) in cases {
            assert_eq!(sweep(text).expect_err(message), message);
        }
    }
}
