//! Tests the rule by which a program refuses nodes.

use bruit::{Class, Event, Notice, Params, Phase, Profile, SharedOp, SharedWrite, Span};
use bruit_sim::{Death, HostId, Spec, World};

use super::support::{events, failures, sum};
use crate::common::clusters::{cluster, join_one, joined, run_until_all_see};
use crate::common::params::{params, sealed_if};

fn lenient() -> Params {
    params(Profile::Lan, 32)
}

fn strict() -> Params {
    lenient().with_admit(|node| node.tag("env") != Some("test") && !node.name.starts_with("bad"))
}

fn start_unwanted(world: &mut World, params: Params, seed: HostId) -> HostId {
    let spec = Spec { tags: vec![("env".into(), "test".into())], ..Spec::new("unwanted", params) };
    world.start(&spec, &[world.addr(seed)]).expect("a good spec")
}

fn knows_of_refusal(world: &World, host: HostId) -> bool {
    world.notices(host).any(|(_, notice)| matches!(notice, Notice::NotAdmitted { .. }))
        && world.events(host).any(|(_, event)| matches!(event, Event::JoinRefused { .. }))
}

fn phase(world: &World, host: HostId) -> Phase {
    world.node(host).expect("it runs").phase()
}

#[test]
fn a_refused_node_learns_it_and_stays_out() {
    for (seed, members) in [1, 2, 3, 5, 20].into_iter().cycle().take(10).enumerate() {
        let (mut world, is_sealed) = (World::new(seed as u64), seed >= 5);
        let hosts = cluster(&mut world, members, &sealed_if(is_sealed, strict()));
        crate::common::clusters::run_until_ready(&mut world);
        let unwanted = start_unwanted(&mut world, sealed_if(is_sealed, lenient()), hosts[0]);
        world
            .run_until(Span::secs(10), |world| phase(world, unwanted) == Phase::Joined)
            .expect("it copies the members");
        let write = SharedWrite { key: b"k", op: SharedOp::Set(b"v"), rule: None, class: Class::Urgent, wall_ms: 0 };
        world.write_shared(unwanted, write).expect("it takes itself for a member");
        let learned = world.run_until(Span::secs(20), |world| knows_of_refusal(world, unwanted));
        assert!(learned.is_some(), "seed {seed}");

        // The refusals expire after ten minutes, and the node applies again.
        world.run_for(Span::secs(15 * 60));
        let id = world.id(unwanted);
        assert_eq!(events(&world, |event| matches!(event, Event::Up(member) if member.id == id)), 0, "seed {seed}");
        assert!(hosts.iter().all(|host| world.node(*host).is_some_and(|node| node.shared(b"k").is_none())));
        assert_eq!((phase(&world, unwanted), failures(&world)), (Phase::Joining, 0), "seed {seed}");
        let joins = world.events(unwanted).filter(|(_, event)| matches!(event, Event::Joined { .. })).count();
        assert!((2..=3).contains(&joins), "seed {seed}: {joins}");
        let refusals = sum(&world, |counters| counters.members_refused);
        assert!((2..=2 * members as u64).contains(&refusals), "seed {seed}: {refusals}");
    }
}

#[test]
fn a_rule_of_only_some_members_does_no_harm() {
    for seed in 0..12 {
        let (mut world, hosts) = joined(seed, 1 + seed as usize % 6, &strict());
        let open = join_one(&mut world, "lenient", &lenient());
        run_until_all_see(&mut world, hosts.len() + 1, Span::secs(60));
        let unwanted = start_unwanted(&mut world, lenient(), if seed < 6 { open } else { hosts[0] });
        world.run_for(Span::secs(120));
        let id = world.id(unwanted);
        let is_member = phase(&world, unwanted) == Phase::Joined;
        assert!(is_member || seed >= 6, "seed {seed}: its seed admits it");
        for host in hosts.iter().chain([&open]) {
            assert_eq!(world.sees(*host, id).is_some_and(|state| state.is_up()), is_member, "seed {seed}");
        }
        let repairs = sum(&world, |counters| counters.repairs_begun);
        world.run_for(Span::secs(120));
        assert_eq!((sum(&world, |counters| counters.repairs_begun), failures(&world)), (repairs, 0), "seed {seed}");
    }
}

#[test]
fn the_rule_is_asked_about_restarts_but_not_about_new_tags() {
    let (mut world, hosts) = joined(1, 4, &strict());
    let id = world.id(hosts[3]);
    world.set_tags(hosts[3], &[("env", "test")]).expect("short");
    world.run_for(Span::secs(30));
    assert!(world.running().all(|(_, node)| node.member(id).is_some_and(|member| member.tags().count() == 1)));
    assert!(world.all_see(4) && failures(&world) == 0);

    let spec = Spec { tags: vec![("env".into(), "test".into())], ..Spec::new(world.name(hosts[2]), lenient()) };
    world.crash(hosts[2], Death::Silent);
    let again = world.start(&spec, &[world.addr(hosts[0])]).expect("a good spec");
    assert!(world.run_until(Span::secs(60), |world| knows_of_refusal(world, again)).is_some());
    world.run_for(Span::secs(60));
    assert_eq!([0, 1, 3].map(|nth| world.up_at(hosts[nth])), [3; 3]);
}

#[test]
fn a_refused_seed_gets_in_by_no_merge() {
    let (mut world, hosts) = joined(2, 3, &strict());
    let bad = world.start(&Spec::new("bad", lenient()), &[]).expect("a good spec");
    let joiner = world.start(&Spec::new("joiner", strict()), &[world.addr(bad)]).expect("a good spec");
    world.run_for(Span::secs(300));
    assert_eq!(phase(&world, joiner), Phase::Joining, "it refuses the only member");
    world.crash(joiner, Death::Silent);
    world.join(hosts[0], &[world.addr(bad)]);
    world.join(bad, &[world.addr(hosts[1])]);
    world.run_for(Span::secs(120));
    let id = world.id(bad);
    assert_eq!(events(&world, |event| matches!(event, Event::Up(member) if member.id == id)), 0);
    assert!(world.notices(bad).any(|(_, notice)| matches!(notice, Notice::NotAdmitted { .. })));
    assert!(hosts.iter().all(|host| world.up_at(*host) == 3) && failures(&world) == 0);
}
