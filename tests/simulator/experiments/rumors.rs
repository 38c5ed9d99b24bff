//! Tests of the experiment on the spread of rumors.

use bruit::{Class, Profile, Rule, Span};
use bruit_sim::Latency;
use bruit_sim::experiment::rumors::{Report, Setup, run};

fn play(class: Class, rules: &[Rule]) -> Report {
    let mut setup = Setup { rules: rules.to_vec(), ..Setup::new(class, Profile::Lan) };
    (setup.base.nodes, setup.runs.count) = (64, 10);
    (setup.base.link.latency, setup.base.link.loss_permille) = (Latency::Constant(Span::micros(100)), 100);
    run(&setup, &|_, _| ()).expect("a good setup")
}

#[test]
fn urgent_rumors_arrive_within_a_millisecond() {
    let report = play(Class::Urgent, &[Rule { feedback: false, coin: false, k: 1 }]);
    let [row] = &report.rows[..] else { panic!("one rule") };
    assert_eq!((row.missed, row.all_ms.count), (0, 10));
    assert!(row.all_ms.p50 < 1.0 && row.residue.mean < 0.01, "seed 1: {row:?}");
    assert!(row.told.mean > 3.5 && row.told.mean <= 4.0, "four targets, without the source: {row:?}");
}

#[test]
fn longer_rules_leave_less_to_repair() {
    let rule = |k| Rule { feedback: false, coin: false, k };
    let report = play(Class::Normal, &[rule(1), rule(8)]);
    let [short, long] = &report.rows[..] else { panic!("two rules") };
    assert!(short.residue.mean > long.residue.mean && short.told.mean < long.told.mean, "seed 1: {report:?}");
    assert_eq!((short.missed, long.missed), (0, 0), "missed nodes are repaired");
    let planned = report.planned.expect("one latency");
    assert!(long.all_ms.p50 < 2.0 * planned.all_ms[0], "seed 1: {long:?} for {planned:?}");
}
