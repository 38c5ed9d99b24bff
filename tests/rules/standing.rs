//! Tests how soon the nodes on the smaller side of a partition know that they are in the minority.

use bruit::{Profile, Span, Standing, Voters};
use bruit_sim::{Death, HostId, World};

use crate::common::clusters::settled;
use crate::common::params::params;

fn standing(world: &World, host: HostId, voters: &Voters) -> Standing {
    let members = world.node(host).expect("it runs").members();
    voters.seen(members.map(|member| (member.state, []))).standing()
}

/// Separates the first `few` of `all` nodes from the others, or crashes the others. Returns the time until the first ones
/// know that they are in the minority.
fn time_to_know(seed: u64, (few, all): (usize, usize), crash: bool) -> Span {
    let (mut world, hosts) = settled(seed, all, &params(Profile::Lan, all as u32 + 8), Span::secs(20));
    let (minority, majority) = hosts.split_at(few);
    if crash {
        majority.iter().for_each(|host| world.crash(*host, Death::Silent));
    } else {
        world.network.partition(&[minority, majority]);
    }
    let voters = Voters::new(all as u32).expect("not 0");
    let know = |world: &World| minority.iter().all(|host| standing(world, *host, &voters) == Standing::Minority);
    world.run_until(Span::secs(60), know).expect("they notice")
}

#[test]
fn minorities_know_it_as_soon_as_deaths() {
    for sizes in [(1, 3), (2, 5), (3, 7), (15, 32)] {
        for seed in 0..5 {
            let [cut, crash] = [false, true].map(|crash| time_to_know(seed, sizes, crash));
            assert_eq!(cut, crash, "{sizes:?}, seed {seed}");
            assert!(cut < Span::secs(10), "{sizes:?}, seed {seed}: {cut:?}");
        }
    }
}
