//! Tests of the comparison of methods that average numbers by gossip.

use bruit::Profile;
use bruit_sim::experiment::aggregate::{Method, Report, Setup, run};
use bruit_sim::experiment::{Base, Runs};

fn played(method: Method, loss_permille: u32, crashed_permille: u32) -> Report {
    let mut setup = Setup { crashed_permille, runs: Runs { count: 2, seed: 1 }, ..Setup::new(method) };
    setup.base.nodes = 100;
    setup.base.link.loss_permille = loss_permille;
    run(&setup, &|_, _| ()).expect("a good setup")
}

#[test]
fn only_flows_survive_datagram_loss() {
    let calm = [Method::PushSum, Method::PushPull, Method::Node].map(|method| played(method, 0, 0));
    assert!(calm.iter().all(|report| report.never == 0), "seed 1: {calm:?}");
    assert!(calm[1].right_after.max <= calm[2].right_after.max + 1.0, "seed 1");
    let lossy = [Method::PushSum, Method::PushPull, Method::Node].map(|method| played(method, 300, 0));
    assert_eq!(lossy.each_ref().map(|report| report.never), [2, 2, 0], "seed 1: {lossy:?}");
}

#[test]
fn only_flows_recover_from_crashes() {
    assert_eq!(played(Method::PushPull, 0, 200).never, 2, "seed 1");
    let flows = Setup { crashed_permille: 200, rounds: 80, ..Setup::new(Method::FlowUpdating) };
    let flows = run(&Setup { base: Base::new(100, Profile::Lan), ..flows }, &|_, _| ()).expect("a good setup");
    assert!(flows.worst.last().is_some_and(|(mean, _)| *mean < 0.05), "seed 1: {flows:?}");
}
