//! Checks the tables in `tools/sim/GUIDE.md`: computes them again, and compares them with the text.

use bruit_sim::plan::{Mode, Model, Rounds, Scenario};

const PAGE: &str = include_str!("../../tools/sim/GUIDE.md");

fn push(nodes: u32, fanout: u32, loss: f64) -> Rounds {
    let scenario = Scenario { nodes, mode: Mode::Push, fanout, loss, dead: 0.0 };
    Rounds::of(&Model::try_from(scenario).expect("makes sense"))
}

fn assert_in_page(rows: &[String]) {
    assert!(
        rows.iter().all(|row| PAGE.contains(row)),
        "tools/sim/GUIDE.md shall have these rows:\n{}",
        rows.join("\n")
    );
}

#[test]
fn page_shows_errors_of_common_formulas() {
    let cells = [(100, 2), (100, 4), (1_000, 2), (1_000, 3), (1_000, 4), (1_000, 8), (100_000, 3), (1_000_000, 3)];
    let row = |(nodes, fanout): (u32, u32)| {
        let (n, f) = (f64::from(nodes), f64::from(fanout));
        let all = &push(nodes, fanout, 0.0).arrivals[2];
        // The page compares the planner with a common formula for the number of rounds k with the fanout f: after k
        // rounds, one of N nodes is still uninformed if (1 - f/N)^(fk) = 1/N.
        let of_one_caller = n.ln() / (-f * (1.0 - f / n).ln());
        let (mean, p99) = (all.mean().expect("ends"), all.quantile(0.99).expect("ends"));
        format!("| {nodes} | {fanout} | {mean:.1} | {p99} | {:.1} | {of_one_caller:.0} |", n.ln() / f.ln())
    };
    assert_in_page(&cells.map(row));
}

#[test]
fn page_shows_effects_of_loss() {
    let row = |loss: f64| {
        let all = |mode| {
            let scenario = Scenario { nodes: 1_000, mode, fanout: 3, loss, dead: 0.0 };
            let all = Rounds::of(&Model::try_from(scenario).expect("makes sense")).arrivals[2].clone();
            format!("{:.1} | {}", all.mean().expect("ends"), all.quantile(0.99).expect("ends"))
        };
        format!("| {:.0} % | {} | {} | {} |", loss * 100.0, all(Mode::Push), all(Mode::Pull), all(Mode::PushPull))
    };
    assert_in_page(&[0.0, 0.1, 0.3].map(row));
}
