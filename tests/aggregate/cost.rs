//! Tests how much traffic averaging by gossip causes, and which contributions a node refuses.

use bruit::{Refusal, Span};

use super::support::{Cluster, NAME, contribute, rounds, set_loss, two_zones};

/// Runs `n` gossip rounds in which the nodes average their numbers. Returns how many datagrams for this purpose, and how
/// many bytes in all datagrams, a node sends per round.
fn cost(world: &mut Cluster, nodes: usize, n: u64) -> (f64, f64) {
    let before = (world.observer.averages, world.observer.bytes);
    rounds(world, n);
    let each = |now: u64, before: u64| (now - before) as f64 / nodes as f64 / n as f64;
    (each(world.observer.averages, before.0), each(world.observer.bytes, before.1))
}

#[test]
fn averaging_costs_two_datagrams_per_round() {
    let (mut world, hosts) = two_zones(1, 100);
    world.run_for(Span::secs(5));
    assert_eq!(cost(&mut world, 100, 50).0, 0.0, "off until somebody contributes");
    contribute(&mut world, &hosts);
    rounds(&mut world, 20);
    let (datagrams, bytes) = cost(&mut world, 100, 50);
    assert!((2.0..=2.15).contains(&datagrams), "{datagrams} a node and round");
    // In each round of 100 ms, a node sends about two datagrams with the averaged number, of at most 104 bytes each.
    // Failure detection adds up to 12 bytes a round.
    assert!(bytes <= 2.15 * 104.0 + 12.0, "{bytes} bytes a node and round");
    set_loss(&mut world, 300);
    let (datagrams, _) = cost(&mut world, 100, 50);
    assert!(datagrams <= 3.3, "{datagrams} a node and round at 30 % loss");
    set_loss(&mut world, 0);
    for host in &hosts {
        world.contribute(*host, NAME, None).expect("always");
    }
    rounds(&mut world, 120);
    assert_eq!(cost(&mut world, 100, 50).0, 0.0, "it rests when nobody contributes");
    assert!(hosts.iter().all(|host| world.node(*host).expect("it runs").estimate(NAME).is_none()));
}

#[test]
fn invalid_contributions_are_refused() {
    let (mut world, hosts) = two_zones(2, 3);
    let long = [b'n'; 65];
    let cases: [(&[u8], Option<f64>, Refusal); 4] = [
        (b"", Some(1.0), Refusal::KeyLength { got: 0, max: 64 }),
        (&long, Some(1.0), Refusal::KeyLength { got: 65, max: 64 }),
        (NAME, Some(f64::NAN), Refusal::NotANumber),
        (NAME, Some(-2e30), Refusal::NotANumber),
    ];
    for (name, value, refusal) in cases {
        assert_eq!(world.contribute(hosts[0], name, value), Err(refusal));
    }
    assert_eq!(world.contribute(hosts[0], NAME, None), Ok(()), "nothing to take back");
    for nth in 0..8_u8 {
        assert_eq!(world.contribute(hosts[0], &[nth], Some(f64::from(nth))), Ok(()));
    }
    assert_eq!(world.contribute(hosts[0], NAME, Some(1.0)), Err(Refusal::TooManyAverages { max: 8 }));
    // The other members receive all eight numbers, and estimate each of them.
    rounds(&mut world, 30);
    let of = |nth: u8| world.node(hosts[2]).expect("it runs").estimate(&[nth]).expect("it takes part").sum;
    assert!((0..8).all(|nth| (of(nth) - f64::from(nth)).abs() < 0.01));
}

#[test]
fn averages_of_others_use_slots() {
    let (mut world, hosts) = two_zones(3, 3);
    for nth in 0..8_u8 {
        world.contribute(hosts[usize::from(nth % 2)], &[nth], Some(1.0)).expect("room");
    }
    world.run_for(Span::secs(2));
    let full = world.contribute(hosts[2], NAME, Some(1.0));
    assert_eq!(full, Err(Refusal::TooManyAverages { max: 8 }), "averages of others use all slots");
    world.contribute(hosts[0], &[0], None).expect("always");
    world.run_for(Span::secs(30));
    assert_eq!(world.contribute(hosts[2], NAME, Some(1.0)), Ok(()), "a place is free once nobody contributes");
}
