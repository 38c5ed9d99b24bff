//! Tests the owners of keys and the table of shards.

use bruit::internals::Rng;
use bruit::owners::{Among, Candidate, Owner, Shards, choose};
use bruit::wire::State;
use bruit::{Class, NodeId, Profile, Span, Write};
use bruit_sim::{Death, HostId, Spec, World};
use xxhash_rust::xxh3::xxh3_64;

use crate::common::clusters::run_until_all_see;
use crate::common::params::params;

/// The names of members, each with its zone.
type Members<'a> = [(&'a str, &'a str)];

fn owners<'a>(key: &str, members: &Members<'a>, n: usize) -> Vec<&'a str> {
    let candidates = members.iter().map(|(name, zone)| Candidate::new(NodeId::from_name(name), zone));
    choose(key, candidates, &mut vec![Owner::default(); n]).iter().map(|owner| members[owner.index()].0).collect()
}

/// The score, as `docs/spec/owners.md` specifies it.
fn score(key: &[u8], name: &str) -> u64 {
    let mut x = xxh3_64(key).wrapping_add(xxh3_64(name.as_bytes()));
    for (shift, factor) in [(30, 0xbf58476d1ce4e5b9), (27, 0x94d049bb133111eb), (31, 1)] {
        x = (x ^ x >> shift).wrapping_mul(factor);
    }
    x
}

fn owners_as_specified<'a>(key: &str, members: &Members<'a>, n: usize) -> Vec<&'a str> {
    let mut all = members.to_vec();
    all.sort_by_cached_key(|(name, zone)| {
        let own = score(key.as_bytes(), name);
        (members.iter().filter(|other| other.1 == *zone && score(key.as_bytes(), other.0) > own).count(), !own)
    });
    all.into_iter().take(n).map(|(name, _)| name).collect()
}

fn table(shards: &Shards) -> Vec<Option<NodeId>> {
    (0..shards.count()).map(|shard| shards.owner(shard)).collect()
}

fn ids(set: usize, members: usize) -> Vec<NodeId> {
    (0..members).map(|nth| NodeId::from_name(&format!("cache-{set}-{nth}"))).collect()
}

#[test]
fn owners_and_shards_are_as_documented() {
    let members = [("a", "eu"), ("b", "eu"), ("c", "eu"), ("d", "us"), ("e", "us")];
    let documented = |row: String| assert!(include_str!("../../docs/spec/owners.md").contains(&row), "{row}");
    let mut shards = Shards::new(12);
    for key in ["", "user:42", "a"] {
        documented(format!("| `\"{key}\"` | {} | {} |", owners(key, &members, 5).join(" "), shards.of(key)));
    }
    let id = |nth: usize| NodeId::from_name(members[nth].0);
    shards.assign(id(0), (0..5).map(id));
    let name = |owner| members[(0..5).position(|nth| Some(id(nth)) == owner).expect("a member")].0;
    documented(format!("`{}`", table(&shards).into_iter().map(name).collect::<Vec<_>>().join(" ")));
}

#[test]
fn owners_follow_the_specification_in_any_order() {
    let mut rng = Rng::from_seed(1);
    let names: Vec<String> = (0..24).map(|nth| format!("n{nth}")).collect();
    for round in 0..2_000 {
        let (count, zones, key) = (rng.below(25) as usize, 1 + rng.below(5), format!("key-{round}"));
        let zone = |rng: &mut Rng| ["", "eu", "us", "ap", "sa"][rng.below(zones) as usize];
        let mut members: Vec<_> = names[..count].iter().map(|name| (name.as_str(), zone(&mut rng))).collect();
        let n = rng.below(if round % 4 == 0 { 27 } else { 6 }) as usize;
        let expected = owners_as_specified(&key, &members, n);
        assert_eq!(owners(&key, &members, n), expected, "{key}: {members:?}");
        members.reverse();
        assert_eq!(owners(&key, &members, n), expected, "{key}: {members:?}");
    }
}

#[test]
fn keys_spread_evenly_and_move_only_with_their_owner() {
    let members = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| (name, ""));
    let mut loads = [0; 8];
    for key in (0..16_000).map(|nth| nth.to_string()) {
        let (before, after) = (owners(&key, &members, 2), owners(&key, &members[1..], 1));
        assert_eq!(after[0], before[usize::from(before[0] == "a")]);
        loads[usize::from(before[0].as_bytes()[0] - b'a')] += 1;
    }
    // The standard deviation is 42.
    assert!(loads.iter().all(|load| (1_850..2_150).contains(load)), "{loads:?}");
}

#[test]
fn loads_differ_by_at_most_one_shard() {
    for (count, members) in [(4_096, 9), (4_096, 8), (1, 1), (1, 3), (5, 9), (9, 9), (10, 9), (1_000, 333)] {
        let (ids, mut shards) = (ids(0, members), Shards::new(count));
        shards.assign(ids[0], ids.iter().copied());
        let table = table(&shards);
        let loads: Vec<usize> = ids.iter().map(|id| table.iter().filter(|it| **it == Some(*id)).count()).collect();
        let share = count as usize / members;
        assert!(loads.iter().all(|load| (share..=share + 1).contains(load)), "{count} shards: {loads:?}");
        assert_eq!((loads.iter().sum::<usize>(), shards.owner(count)), (count as usize, None));
    }
}

#[test]
fn a_table_has_no_history_and_tells_each_move() {
    let (mut rng, ids) = (Rng::from_seed(2), ids(0, 5));
    let (mut shards, mut held) = (Shards::new(100), std::collections::BTreeSet::new());
    for _ in 0..300 {
        let members: Vec<NodeId> = (0..rng.below(8)).map(|_| ids[rng.below(5) as usize]).collect();
        let moves = shards.assign(ids[0], members.iter().copied());
        assert!(moves.lost.iter().all(|shard| held.remove(shard)) && moves.gained.iter().all(|it| held.insert(*it)));
        let mut fresh = Shards::new(100);
        let all = fresh.assign(ids[0], members.iter().rev().copied()).gained;
        assert_eq!(table(&shards), table(&fresh));
        assert!(held.iter().eq(&all));
    }
}

/// `BRUIT_TEST_SETS` raises the number of sets of names.
#[test]
fn a_departure_moves_few_other_shards() {
    let sets = std::env::var("BRUIT_TEST_SETS").map_or(20, |sets| sets.parse().expect("a number"));
    let mut excess = Vec::new();
    for ids in (0..sets).map(|set| ids(set, 9)) {
        let mut shards = Shards::new(4_096);
        shards.assign(ids[0], ids.iter().copied());
        let before = table(&shards);
        for gone in &ids {
            shards.assign(ids[0], ids.iter().copied().filter(|id| id != gone));
            let moved = before.iter().zip(table(&shards)).filter(|(before, after)| *before != after).count();
            let must = before.iter().filter(|owner| **owner == Some(*gone)).count();
            excess.push(100.0 * (moved - must) as f64 / must as f64);
        }
    }
    let (mean, worst) = (excess.iter().sum::<f64>() / excess.len() as f64, excess.iter().copied().fold(0.0, f64::max));
    let above = excess.iter().filter(|excess| **excess > 10.0).count();
    println!("{} departures: {mean:.1} % more on average, {worst:.1} % at worst, {above} above 10 %", excess.len());
    assert!(mean < 8.0 && worst < 20.0, "{mean} %, {worst} %");
}

#[test]
fn nodes_agree_and_skip_members_that_cannot_serve() {
    let mut world = World::new(1);
    let names: Vec<String> = (0..9).map(|nth| format!("n{nth}")).collect();
    let members: Vec<_> = names.iter().enumerate().map(|(nth, name)| (&**name, ["eu", "us", "ap"][nth / 3])).collect();
    let mut hosts: Vec<HostId> = Vec::new();
    for (nth, (name, zone)) in members.iter().enumerate() {
        let tags = vec![("role".into(), ["db", "web"][nth % 2].into())];
        let spec = Spec { zone: (*zone).into(), tags, ..Spec::new(name, params(Profile::Lan, 16)) };
        let seeds: Vec<_> = hosts.first().map(|first| world.addr(*first)).into_iter().collect();
        hosts.push(world.start(&spec, &seeds).expect("a good spec"));
    }
    let check = |world: &World, at: &[HostId], among: Among<'_>, expected: &[usize]| {
        let expected: Vec<_> = expected.iter().map(|nth| members[*nth]).collect();
        for (host, key) in at.iter().flat_map(|host| ["x", "y", "z"].map(|key| (host, key))) {
            let mut room = [Owner::default(); 9];
            let found = world.node(*host).expect("it runs").owners(key, among, &mut room).iter().map(Owner::id);
            let expected = owners(key, &expected, 9);
            assert!(found.eq(expected.iter().map(|name| NodeId::from_name(name))), "{host:?}: {expected:?}");
        }
    };
    check(&world, &hosts[1..], Among::ALL, &[]);
    run_until_all_see(&mut world, 9, Span::secs(60));
    world.run_for(Span::secs(10));
    check(&world, &hosts, Among::ALL, &[0, 1, 2, 3, 4, 5, 6, 7, 8]);
    check(&world, &hosts, Among::ALL.with_tag("role", "web"), &[1, 3, 5, 7]);

    let leaving = Write { key: b"bruit.leaving", value: Some(b"1"), class: Class::Urgent, durable: false, ttl: None };
    world.write(hosts[4], leaving).expect("room");
    world.run_for(Span::secs(5));
    check(&world, &hosts, Among::ALL, &[0, 1, 2, 3, 5, 6, 7, 8]);

    world.network.partition(&[&hosts[..6], &hosts[6..]]);
    let is_cut_off = |world: &World| {
        (6..9).all(|nth| world.node(hosts[0]).is_some_and(|it| it.is_unreachable(world.id(hosts[nth]))))
    };
    world.run_until(Span::secs(60), is_cut_off).expect("the zone is unreachable");
    check(&world, &hosts[..1], Among::ALL, &[0, 1, 2, 3, 5]);

    let id = world.id(hosts[1]);
    world.crash(hosts[1], Death::Silent);
    world.run_until(Span::secs(30), |world| world.sees(hosts[0], id) == Some(State::Suspect)).expect("a suspicion");
    check(&world, &hosts[..1], Among::ALL, &[0, 1, 2, 3, 5]);
    check(&world, &hosts[..1], Among::ALL.without_suspects(), &[0, 2, 3, 5]);
}
