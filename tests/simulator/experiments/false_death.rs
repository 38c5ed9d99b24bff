//! Tests of the experiment on false deaths under datagram loss.

use bruit::Profile;
use bruit_sim::experiment::false_death::{Setup, run};

#[test]
fn twenty_percent_loss_kills_nobody() {
    let mut setup = Setup::new(Profile::Lan);
    (setup.base.nodes, setup.losses_permille) = (32, vec![0, 200]);
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    let [quiet, lossy] = &report.rows[..] else { panic!("two losses, seed 1: {report:?}") };
    assert_eq!((quiet.suspicions.mean, quiet.verdicts.mean, lossy.verdicts.mean), (0.0, 0.0, 0.0), "seed 1");
    assert!(lossy.datagrams_per_node_s.mean > 3.0, "seed 1: nothing was lost: {lossy:?}");
    assert!(lossy.bytes_per_node_s.mean <= 1_200.0, "seed 1: {lossy:?}");
}
