//! Draws the results of the experiments. Measured values are dots, or a line with a band. Theoretical values are dashed
//! lines.

mod aggregate;
mod failure;
mod membership;
mod mongering;
mod rumors;

use bruit_agent::terminal::plot::{Series, Style, series};
use bruit_sim::experiment::Moment;

pub use aggregate::averaging;
pub use failure::{detection, group};
pub use membership::{join_storm, partition};
pub use mongering::residue;
pub use rumors::left_to_repair;

pub use super::lifeguard::picture::{false_positives, latency};
pub use super::spread::picture::{by_size, coverage};
pub use super::steady::picture::idle_bytes;

/// Returns the curve of a figure over time, in seconds. Its band shows the lowest and the highest value of all runs.
fn over_time(name: &str, moments: &[Moment], scale: f64) -> Series {
    let points = moments.iter().map(|m| (m.ms / 1e3, m.mean * scale)).collect();
    let band = moments.iter().map(|m| (m.ms / 1e3, m.min * scale, m.max * scale)).collect();
    Series { band: Some(band), ..series(name, points, Style::Line) }
}
