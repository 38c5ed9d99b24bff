//! The sections of `docs/spec/experiments.md`. Each file here runs the experiments of one subject, fills their results into
//! the text, and checks the statements in the text.

mod aggregate;
mod failure;
mod lifeguard;
mod membership;
mod mongering;
mod rumors;
mod spread;
mod steady;
mod zones;

use bruit_agent::terminal::failure::Failure;
use bruit_sim::experiment::Distribution;

use super::section::Section;
use crate::sim::rows::{millis, size, time};

/// A function that runs the experiments of one section of `docs/spec/experiments.md`.
pub type FillSection = fn(&mut Section) -> Result<(), Failure>;

/// All sections of `docs/spec/experiments.md` in their order, each with its name and the function that runs its experiments.
pub const SECTIONS: [(&str, FillSection); 11] = [
    ("spread", spread::fill),
    ("mongering", mongering::fill),
    ("rumors", rumors::fill),
    ("aggregate", aggregate::fill),
    ("detect", failure::detect),
    ("loss", failure::loss),
    ("lifeguard", lifeguard::fill),
    ("join-storm", membership::join_storm),
    ("partition", membership::partition),
    ("zones", zones::fill),
    ("steady", steady::fill),
];

/// Formats a whole number with separated thousands.
fn grouped(n: u64) -> String {
    let digits = n.to_string();
    let first = digits.len() % 3;
    let apart = |(at, digit): (usize, char)| [(at > 0 && at % 3 == first).then_some(','), Some(digit)];
    digits.chars().enumerate().flat_map(apart).flatten().collect()
}

/// Formats the mean and the highest of several times. If there is only one time, formats only that one.
fn mean_and_most(d: Distribution) -> String {
    let mean = time(d, |d| d.mean);
    if d.count > 1 { format!("{mean}, {}", millis(d.max)) } else { mean }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        let cases = [(0, "0"), (999, "999"), (1_000, "1,000"), (12_345, "12,345"), (1_234_567, "1,234,567")];
        for (n, text) in cases {
            assert_eq!(grouped(n), text);
        }
    }
}
