//! Tests clusters in which some links work in one direction only, and some not at all. The test plays every connected
//! directed graph of five nodes. Of graphs that differ only in the numbering of the nodes, it plays one. These are
//! 9,364 graphs in a release build, and every 97th of them in a debug build.
//!
//! A node can probe a member over a link that works in both directions, or through a helper that has such links to both
//! of them. If all nodes can probe each other, no member may be declared dead. If some cannot, members may be suspected
//! and declared dead. The test then only demands that all nodes see each other once the links are restored.

use bruit::{Config, Event, Profile, Span};
use bruit_sim::{Build, HostId, World};

use crate::common::clusters::{in_zone, run_until_all_see, settled, start_all};
use crate::common::params::{params_with, small_limits};
use crate::rules::graphs::{Graph, NODES, pairs, shapes};
use crate::rules::support::events;

/// Returns whether every node can probe every other one, directly or through a third node.
fn can_probe(graph: Graph) -> bool {
    let both = |a, b| graph.has(a, b) && graph.has(b, a);
    let helped = |a, b| (0..NODES).any(|h| h != a && h != b && both(a, h) && both(h, b));
    pairs().all(|(a, b)| both(a, b) || helped(a, b))
}

#[test]
fn probeable_members_survive_one_way_links() {
    let step = if cfg!(debug_assertions) { 97 } else { 1 };
    let params = params_with(&Config::new(Profile::Local), &small_limits(8));
    let (mut safe, mut fell) = (0, 0);
    for (nth, graph) in shapes().into_iter().enumerate().step_by(step) {
        let (mut world, hosts) = settled(nth as u64, NODES, &params, Span::secs(2));
        graph.cut_others(&mut world.network, &hosts);
        world.run_for(Span::secs(20));
        let failed = events(&world, |e| matches!(e, Event::Failed(_)));
        if can_probe(graph) {
            assert_eq!(failed, 0, "graph {:#b}: a member that all can probe was declared dead", graph.0);
            safe += 1;
        }
        fell += usize::from(failed > 0);
        world.network.heal();
        run_until_all_see(&mut world, NODES, Span::secs(20));
    }
    assert!(safe > 0 && fell > 0, "{safe} graphs in which nobody may die, {fell} in which a member was declared dead");
}

/// The deaf members accuse the others, and declare them dead. They never hear the refutations. Gossip can miss a member
/// with each of them, so one cut in a hundred may harm a member.
#[test]
fn a_deaf_group_rarely_harms_another_member() {
    const DEAF: [usize; 4] = [1, 4, 7, 10];
    let layouts: [&[&str]; 4] = [&[""], &["a", "b"], &["a", "b", "c"], &["a", "b", "c", "a", "b", ""]];
    let seeds = if cfg!(debug_assertions) { 3 } else { 30 };
    let mut harmful = Vec::new();
    for (zones, seed) in layouts.into_iter().flat_map(|zones| (0..seeds).map(move |seed| (zones, seed))) {
        let mut world = World::new(seed);
        let params = params_with(&Config::new(Profile::Lan), &small_limits(16));
        let spec = |nth: usize| in_zone(&format!("n{nth}"), zones[nth % zones.len()], &params);
        let mut hosts = start_all(&mut world, Build::default(), (0..12).map(spec));
        world.run_for(Span::secs(20));
        let deaf = DEAF.map(|nth| hosts[nth]);
        hosts.retain(|host| !deaf.contains(host));
        for (from, to) in hosts.iter().flat_map(|from| deaf.map(|to| (*from, to))) {
            world.network.cut(from, to);
        }
        world.run_for(Span::secs(35));
        let healthy: Vec<_> = hosts.iter().map(|host| world.id(*host)).collect();
        let deaths_at = |host: &HostId| {
            let is_death = |event: &Event| matches!(event, Event::Failed(member) if healthy.contains(&member.id));
            world.events(*host).filter(|(_, event)| is_death(event)).count()
        };
        assert!(deaf.iter().map(deaths_at).sum::<usize>() > 0, "zones {zones:?}, seed {seed}: nobody was accused");
        if hosts.iter().any(|host| deaths_at(host) > 0) {
            harmful.push((zones, seed));
        }
    }
    assert!(harmful.len() * 100 <= layouts.len() * seeds as usize, "{harmful:?}");
}
