//! Tests two owners of keys that look the same when nodes compare their states. To save space, nodes then send only
//! some bits of each owner's id, and these bits are equal here.

use std::collections::HashMap;

use bruit::internals::wire::LogDigest;
use bruit::{Config, NodeId, Span};
use bruit_sim::HostId;

use super::support::{Cluster, converged, held, named_replicas, own, write};

/// Returns two names of the form `owner-N` whose node ids begin with the same bits. Nodes send only these bits of an
/// owner's id when they compare their states.
fn alike() -> [String; 2] {
    let mut seen = HashMap::new();
    for nth in 0_u32.. {
        let name = format!("owner-{nth}");
        let bits = LogDigest::alike(NodeId::from_name(&name)).0;
        if let Some(other) = seen.insert(bits, name.clone()) {
            return [other, name];
        }
    }
    unreachable!("there are no more than two million such bits");
}

/// Returns a cluster of four. The node ids of the first two members begin with the same bits, which are all that nodes
/// send of an owner's id when they compare their states.
fn four(seed: u64) -> (Cluster, [HostId; 4]) {
    let [one, other] = alike();
    let names = [one, other, "third".to_owned(), "fourth".to_owned()];
    let (world, hosts) = named_replicas(seed, &names, &Config::default(), 0);
    (world, hosts.try_into().expect("four"))
}

fn write_times(world: &mut Cluster, host: HostId, times: u32) {
    for nth in 0..times {
        write(world, host, own(&format!("key{nth}"), &format!("{nth} of {times}"))).expect("taken");
    }
}

fn agree(world: &mut Cluster, hosts: &[HostId], keys: usize) {
    let agreed = world.run_until(Span::secs(30), |w| converged(w, hosts) && held(w, hosts[0]).len() == keys);
    assert!(agreed.is_some_and(|took| took < Span::secs(10)), "{agreed:?}");
    for host in hosts {
        // An owner would start a new generation if it took the entries of the other for its own.
        assert_eq!(world.node(*host).expect("it runs").me().incarnation.generation(), 1);
    }
}

#[test]
fn similar_owners_exchange_missing_entries() {
    // The first owner writes fewer entries than the second, more, or the same number.
    // Which member compares its state with which one first depends on the seed.
    for (seed, writes) in (1..=60).zip([[1, 5], [5, 1], [3, 3]].into_iter().cycle()) {
        let (mut world, [one, other, third, fourth]) = four(seed);
        world.network.partition(&[&[one, third], &[other, fourth]]);
        write_times(&mut world, one, writes[0]);
        write_times(&mut world, other, writes[1]);
        world.run_for(Span::millis(1_500));
        world.network.heal();
        agree(&mut world, &[one, other, third, fourth], (writes[0] + writes[1]) as usize);
    }
}

#[test]
fn stale_members_catch_up_on_both() {
    for (seed, writes) in [(1, [1, 0]), (2, [0, 1]), (3, [1, 2]), (4, [2, 2])] {
        let (mut world, [one, other, third, fourth]) = four(seed);
        write_times(&mut world, one, 4);
        write_times(&mut world, other, 4);
        agree(&mut world, &[one, other, third, fourth], 8);
        world.network.partition(&[&[one, other, third], &[fourth]]);
        for (host, writes) in [(one, writes[0]), (other, writes[1])] {
            (0..writes).for_each(|nth| write(&mut world, host, own(&format!("new{nth}"), "news")).expect("taken"));
        }
        world.run_for(Span::millis(1_500));
        world.network.heal();
        agree(&mut world, &[one, other, third, fourth], 8 + writes[0] + writes[1]);
    }
}

#[test]
fn similar_owners_cause_no_extra_pages() {
    // A hash tells the two owners apart although their ids look the same. So if a member lacks an entry of one owner,
    // it receives only entries of this owner.
    let (mut world, [one, other, third, fourth]) = four(1);
    write_times(&mut world, one, 50);
    write_times(&mut world, other, 50);
    agree(&mut world, &[one, other, third, fourth], 100);
    world.network.partition(&[&[one, other, third], &[fourth]]);
    write_times(&mut world, one, 1);
    world.run_for(Span::millis(1_500));
    world.observer.paged.clear();
    world.network.heal();
    agree(&mut world, &[one, other, third, fourth], 100);
    let paged = &world.observer.paged;
    assert!((1..=3).contains(&paged.len()), "each of the three may send the write: {paged:?}");
    assert!(paged.iter().all(|owner| *owner == world.id(one)), "{paged:?}");
}
