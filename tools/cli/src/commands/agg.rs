//! `bruit agg`: aggregates an attribute over all members that have it, or averages a number by gossip.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, Cell, DIM, Paint, Table};

use crate::keys::key;
use crate::words::zone;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Aggregate, Contributed, Estimate, Fold};
use bruit_agent::protocol::state::spelling::{Spelled, shown as spelled};
use bruit_agent::protocol::{Client, Control, Request, parse};

/// The number of gossip rounds after which an estimate is accurate to within 1 %.
const ROUNDS: u32 = 20;

/// Aggregate an attribute over all members that have it, or average a number by gossip
///
/// Prints count, sum, mean, extremes and quantiles. Values are decimal numbers, or sketches of many numbers. Other
/// values are counted separately. Members that are down do not count. The figures are computed from the agent's copies
/// of the values. If all copies are up to date, the figures are exact, except for quantiles, which are accurate to
/// within 1.6 % for magnitudes from 6e-8 to 1.1e12. Exit code 1 if no member has the attribute.
///
/// With --estimate, --contribute or --withdraw, the command uses a number that the members average by gossip instead.
/// No member then needs a copy of all values. The estimate is right to within 1 % some 20 gossip rounds after the last
/// change. Exit code 1 if no member is known to contribute.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The attribute, or the name of the averaged number. \xNN stands for a byte, in hexadecimal digits, and \\ for a
    /// backslash
    #[arg(value_parser = key)]
    key: Spelled,
    /// Print a row for each zone as well
    #[arg(long)]
    by_zone: bool,
    /// Print the agent's estimate of a number that is averaged by gossip
    #[arg(long, conflicts_with = "by_zone")]
    estimate: bool,
    /// Make the agent contribute this value to the average, until it ends or withdraws it
    #[arg(long, value_name = "VALUE", value_parser = finite, allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["by_zone", "estimate"])]
    contribute: Option<f64>,
    /// Withdraw the agent's contribution to the average
    #[arg(long, conflicts_with_all = ["by_zone", "estimate", "contribute"])]
    withdraw: bool,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let (key, key_hex) = args.key.fields();
    let request = if args.estimate {
        Request::Estimate(asked::Average { key, key_hex })
    } else if let Some(value) = args.contribute {
        Request::Contribute(asked::Contribution { key, key_hex, value })
    } else if args.withdraw {
        Request::Withdraw(asked::Average { key, key_hex })
    } else {
        Request::Agg(asked::Agg { key, key_hex, by_zone: args.by_zone })
    };
    let line = client.ask_raw(&request)?;
    if args.json {
        return output::print(&format!("{line}\n"));
    }
    let text = if args.estimate {
        estimate(&parse(&line)?, Paint::stdout())
    } else if args.contribute.is_some() || args.withdraw {
        contributed(&parse(&line)?)
    } else {
        text(&parse(&line)?, Paint::stdout())
    };
    output::print(&text)
}

/// Parses a value to contribute. JSON has no infinite numbers, so they cannot be sent.
fn finite(text: &str) -> Result<f64, String> {
    let value = text.parse().ok().filter(|value: &f64| value.is_finite());
    value.ok_or_else(|| "a decimal number is expected, such as 0.5".to_owned())
}

fn estimate(estimate: &Estimate, paint: Paint) -> String {
    let mut table = Table::new(&[">count", ">sum", ">mean", ">rounds"]);
    let figures = [estimate.count, estimate.sum, estimate.mean].map(shown);
    table.row(figures.into_iter().chain([estimate.rounds.to_string()]).map(Cell::from));
    let mut text = table.render(paint);
    if estimate.rounds < ROUNDS {
        let more = format!("not accurate yet: the estimate is right to within 1 % after some {ROUNDS} rounds");
        text += &format!("{}\n", paint.paint(DIM, &more));
    }
    text
}

fn contributed(answer: &Contributed) -> String {
    let name = spelled(&answer.key, answer.key_hex.as_deref());
    match answer.contributes {
        Some(value) => format!("the agent contributes {value} to the average `{name}`\n"),
        None => format!("the agent does not contribute to the average `{name}` any more\n"),
    }
}

fn text(aggregate: &Aggregate, paint: Paint) -> String {
    let titles = ["zone", ">count", ">sum", ">mean", ">min", ">p50", ">p90", ">p99", ">max"];
    let mut table = Table::new(if aggregate.by_zone.is_some() { &titles } else { &titles[1..] });
    let figures = |fold: &Fold| -> Vec<Cell> {
        let of = [fold.mean, fold.min, fold.p50, fold.p90, fold.p99, fold.max];
        let shown = |figure: Option<f64>| figure.map_or_else(|| "-".to_owned(), shown);
        let figures = of.into_iter().map(|figure| shown(figure).into());
        [fold.count.to_string().into(), shown(Some(fold.sum)).into()].into_iter().chain(figures).collect()
    };
    match &aggregate.by_zone {
        None => table.row(figures(&aggregate.all)),
        Some(zones) => {
            let zones = zones.iter().map(|one| (zone(&one.zone), &one.fold)).chain([("all", &aggregate.all)]);
            zones.for_each(|(zone, fold)| table.row([zone.to_owned().into()].into_iter().chain(figures(fold))));
        }
    }
    let mut text = table.render(paint);
    if aggregate.not_numbers > 0 {
        text += &format!("{}\n", paint.paint(DIM, &format!("values that are not numbers: {}", aggregate.not_numbers)));
    }
    text
}

/// Formats a number with as many digits as it needs, but at most six after the point. A tiny one gets an exponent.
fn shown(figure: f64) -> String {
    if figure != 0.0 && figure.abs() < 1e-4 {
        return format!("{figure:.2e}");
    }
    let text = format!("{figure:.6}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_zero_is_shown_as_zero() {
        assert_eq!([0.0, 10.0, 0.000_25, -1.5e-9].map(super::shown), ["0", "10", "0.00025", "-1.50e-9"]);
    }
}
