//! Tests writes to a store that already holds the maximum number of keys.

use std::time::Duration;

use bruit::{Class, Config, Limits, Refusal, SharedOp, SharedWrite, Span};
use bruit_sim::{Bounds, HostId, Link, Spec};

use super::support::{Cluster, converged, durable, held, own, removed, replicas, value_at, write};
use crate::common::clusters::{formed, numbered};
use crate::common::params::params_with;

/// The maximum number of keys in the store.
const KEYS: u32 = 32;

fn crowded(seed: u64, nodes: u32) -> (Cluster, Vec<HostId>) {
    let limits = Limits { state_keys: KEYS, ..Limits::for_members(nodes) };
    formed(seed, Bounds::default(), Link::default(), &numbered(nodes, params_with(&Config::default(), &limits)))
}

/// Writes the keys `k0`, `k1` and so on with these numbers through the node of a host.
fn fill(world: &mut Cluster, host: HostId, keys: core::ops::Range<u32>) -> Result<(), Refusal> {
    keys.map(|n| format!("k{n}")).try_for_each(|key| write(world, host, durable(&key, "v")))
}

const FULL: Refusal = Refusal::StateFull { what: "limits.state_keys", max: KEYS };

#[test]
fn removed_keys_make_room() {
    let (mut world, hosts) = crowded(1, 3);
    for n in 0..10 * KEYS {
        let key = format!("session-{n}");
        write(&mut world, hosts[0], durable(&key, "x")).unwrap_or_else(|refusal| panic!("{key}: {refusal}"));
        write(&mut world, hosts[0], removed(&key)).expect("it is there");
        if n % 100 == 0 {
            world.run_for(Span::secs(1));
        }
    }
    // Removed keys do not count towards the limit. So there is room for many shared keys that are removed at once, and
    // then for keys of another member.
    for n in 0..2 * KEYS {
        let key = format!("shared-{n}");
        for op in [SharedOp::Set(b"x"), SharedOp::Unset] {
            let write = SharedWrite { key: key.as_bytes(), op, rule: None, class: Class::Normal, wall_ms: 0 };
            world.write_shared(hosts[1], write).unwrap_or_else(|refusal| panic!("{key}: {refusal}"));
        }
    }
    fill(&mut world, hosts[2], 0..KEYS / 2).expect("nothing else is there");
    assert!(world.run_until(Span::secs(60), |world| converged(world, &hosts)).is_some());
    assert_eq!(held(&world, hosts[0]).keys().filter(|(_, key)| !key.starts_with("shared-")).count() as u32, KEYS / 2);
}

#[test]
fn concurrent_writes_may_exceed_the_limit() {
    let (mut world, hosts) = crowded(2, 3);
    fill(&mut world, hosts[0], 0..KEYS).expect("room");
    fill(&mut world, hosts[1], 0..KEYS).expect("it cannot know of the others yet");
    assert!(world.run_until(Span::secs(30), |world| converged(world, &hosts)).is_some());
    assert_eq!(held(&world, hosts[2]).len() as u32, 2 * KEYS);
    // The store is full, so no member may add a key. Existing keys can still be changed and removed.
    assert_eq!(write(&mut world, hosts[2], durable("one", "more")), Err(FULL));
    assert_eq!(write(&mut world, hosts[0], durable("one", "more")), Err(FULL));
    write(&mut world, hosts[0], durable("k1", "w")).expect("it takes no more room");
    for n in 0..=KEYS {
        let host = hosts[(n % 2) as usize];
        write(&mut world, host, removed(&format!("k{}", n / 2))).expect("it is there");
    }
    world.run_for(Span::secs(3));
    write(&mut world, hosts[2], durable("one", "more")).expect("there is room again");
    assert!(world.run_until(Span::secs(30), |world| converged(world, &hosts)).is_some());
}

#[test]
fn members_without_keys_make_room_for_other_owners() {
    let config = Config { tombstone_retention: Duration::from_millis(500), ..Config::default() };
    let (mut world, hosts) = replicas(9, 36, &config, 0);
    // This member has room for the entries of 34 owners. Its own key takes one of them.
    let few = Limits { state_owners: 2, state_keys: 16, ..Limits::for_members(44) };
    let small =
        world.start(&Spec::new("small", params_with(&config, &few)), &[world.addr(hosts[0])]).expect("a good spec");
    world.run_for(Span::secs(2));
    write(&mut world, small, own("k", "v")).expect("taken");
    for host in &hosts[..33] {
        write(&mut world, *host, own("k", "v")).expect("taken");
        write(&mut world, *host, removed("k")).expect("taken");
    }
    world.run_for(Span::secs(3));
    for host in &hosts[33..] {
        write(&mut world, *host, own("late", "v")).expect("taken");
    }
    world.run_for(Span::secs(1));
    assert!(hosts[33..].iter().all(|host| value_at(&world, small, *host, "late").is_some()));
    let node = world.node(small).expect("it runs");
    assert_eq!((node.state_used().1, node.counters().state_refused), (34, 0));
}
