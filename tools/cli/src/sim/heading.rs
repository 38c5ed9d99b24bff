//! Builds the line above each table. It describes the setup of an experiment.

use bruit_sim::experiment::{Base, Runs};

/// Returns the heading: the name of the experiment, and the parts of its setup.
pub fn heading<const N: usize>(experiment: &str, parts: [String; N]) -> String {
    format!("{experiment}: {}\n", parts.join(", "))
}

/// Returns the number of nodes.
pub fn nodes(base: &Base) -> String {
    format!("{} nodes", base.nodes)
}

/// Describes the share of datagrams that are lost.
pub fn loss(base: &Base) -> String {
    format!("loss {}", percent(base.link.loss_permille))
}

/// Formats thousandths as a percentage.
pub fn percent(permille: u32) -> String {
    format!("{} %", f64::from(permille) / 10.0)
}

/// Describes the number of runs and the seed of the first one.
pub fn runs(runs: Runs) -> String {
    match runs.count.max(1) {
        1 => format!("1 run from seed {}", runs.seed),
        count => format!("{count} runs from seed {}", runs.seed),
    }
}

#[cfg(test)]
mod tests {
    use bruit::Profile;

    use super::*;

    #[test]
    fn headings_describe_the_run() {
        let base = Base::new(100, Profile::Lan);
        let of = |count| heading("detect", [nodes(&base), loss(&base), runs(Runs { count, seed: 3 })]);
        assert_eq!(of(1), "detect: 100 nodes, loss 0 %, 1 run from seed 3\n");
        assert_eq!(of(20), "detect: 100 nodes, loss 0 %, 20 runs from seed 3\n");
    }
}
