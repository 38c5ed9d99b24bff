//! Tests that a joining node receives the replicated state before other members see the node.

use bruit::{Config, Profile, Span};
use bruit_sim::Spec;

use super::support::{converged, own, replicas, write};
use crate::common::params::params;

fn joins(loss_permille: u32) {
    let nodes = 30;
    let (mut world, hosts) = replicas(1, nodes, &Config::default(), loss_permille);
    for host in &hosts {
        for key in 0..10 {
            write(&mut world, *host, own(&format!("key{key}"), &"v".repeat(64))).expect("taken");
        }
    }
    let settled = world.run_until(Span::secs(30), |w| converged(w, &hosts));
    assert!(settled.is_some());
    let spec = Spec::new("newcomer", params(Profile::Lan, nodes + 8));
    let newcomer = world.start(&spec, &[world.addr(hosts[0])]).expect("a good spec");
    let member =
        world.run_until(Span::secs(20), |w| w.node(newcomer).is_some_and(|node| node.phase() == bruit::Phase::Joined));
    assert!(member.is_some());
    let held = world.node(newcomer).expect("it runs").state_used().0;
    if loss_permille == 0 {
        assert_eq!(held, 10 * nodes, "it holds everything once it has joined");
    }
    let all: Vec<_> = hosts.iter().copied().chain([newcomer]).collect();
    let took = world.run_until(Span::secs(30), |w| converged(w, &all));
    assert!(took.is_some(), "{held} when it joined");
    assert_eq!(world.observer.deaths, 0);
    let arrived = world.node(newcomer).expect("it runs").change_age().summary().count;
    assert_eq!(arrived, 0, "the first transfer brings no changes");
}

#[test]
fn joiners_are_complete_before_being_seen() {
    joins(0);
}

#[test]
fn joiners_converge_despite_loss() {
    joins(300);
}
