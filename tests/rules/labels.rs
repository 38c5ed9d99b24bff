//! Tests that a running cluster can change its label.

use bruit::{ClusterKey, DropReason, Event, Node, Phase, Profile, Span};

use super::support::{events, sum};
use crate::common::clusters::{join_one, joined, run_until_all_see};
use crate::common::params::{params, sealed_if};

#[test]
fn a_cluster_changes_its_label_without_a_suspicion() {
    for is_sealed in [false, true] {
        let params = sealed_if(is_sealed, params(Profile::Lan, 16));
        let (mut world, mut hosts) = joined(1, 5, &params);
        for (label, also_accepted) in [("sim", Some("new")), ("new", Some("sim")), ("new", None)] {
            for host in &hosts {
                world.set_cluster(*host, label, also_accepted);
                world.run_for(Span::secs(4));
            }
            if also_accepted == Some("sim") {
                // This node still has the settings of the first step.
                hosts.push(join_one(&mut world, "late", &params.clone().with_accepted_cluster("new")));
                run_until_all_see(&mut world, 6, Span::secs(5));
                world.set_cluster(hosts[5], label, also_accepted);
                world.run_for(Span::secs(1));
            }
        }
        assert!(world.all_see(6) && world.running().all(|(_, node)| node.cluster() == ClusterKey::from_label("new")));
        assert_eq!(events(&world, |event| matches!(event, Event::Suspected(_))), 0);
        assert_eq!(sum(&world, |counters| counters.dropped(DropReason::WrongCluster)), 0);

        let outsider = join_one(&mut world, "outsider", &params);
        world.run_for(Span::secs(5));
        assert_eq!(world.node(outsider).map(Node::phase), Some(Phase::Joining), "the old label is refused");
    }
}
