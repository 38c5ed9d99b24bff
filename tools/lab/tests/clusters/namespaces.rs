//! Tests a cluster of three hosts under packet loss and a network partition. The hosts are network namespaces with real
//! sockets, which the test creates and removes. Where it cannot create them, it prints a notice and passes. It checks
//! counts, but no times.

use std::time::Duration;

use bruit::{Config, Profile};
use bruit_agent::terminal::progress::Line;
use bruit_lab::cluster::loops::{Location, Loops};
use bruit_lab::network::{Link, Network};
use bruit_lab::scenario::{Plan, lose_cut_and_heal};
use bruit_lab::watch::Watch;

const HOSTS: usize = 3;
const LOSS: f64 = 0.2;

#[test]
fn cluster_survives_loss_and_partition() {
    if let Some(why) = Network::unavailable_because() {
        crate::not_run::not_run(&why);
        return;
    }
    let network = Network::make(HOSTS, &Link { loss: LOSS, ..Link::default() }).expect("namespaces can be made here");
    let config = Config::new(Profile::Local);
    let location = |host| Location { bind: network.addr(host), namespace: Some(network.file(host)) };
    let loops = Loops::start(&config, (0..HOSTS).map(location).collect()).expect("addresses of our own");
    let plan = Plan { lossy: Duration::from_secs(2), cut: HOSTS - 1 };
    let outcome = lose_cut_and_heal(&mut Watch::new(loops), &network, &config, &plan, &Line::direct());
    let outcome = outcome.expect("the tools work");
    assert!(outcome.steps.iter().all(|step| step.took_ms.is_some()), "{outcome:?}");
    assert!(outcome.lost > 0, "no datagram was lost: {outcome:?}");
    assert_eq!((outcome.view_errors.deaths, outcome.carried_over.disagreements), (0, 0), "{outcome:?}");
}
