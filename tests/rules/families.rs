//! Tests a member with only IPv4 among members that advertise IPv6 addresses, and have IPv4 too.

use core::net::{Ipv6Addr, SocketAddr};

use bruit::internals::wire::Section;
use bruit::{Event, Profile, Span};
use bruit_sim::{Death, Fate, HostId, Spec, World};

use super::support::events;
use crate::common::clusters::{join_one, name, run_until_all_see};
use crate::common::params::params;

#[test]
fn a_member_with_only_ipv4_accuses_the_others_only_when_all_are_silent() {
    let (mut world, params) = (World::new(1), params(Profile::Lan, 16));
    let addr = |nth: u16| SocketAddr::from((Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, nth + 1), 4_100));
    let start = |nth: u16| {
        let spec = Spec { addr: Some(addr(nth)), ..Spec::new(&name(nth.into()), params.clone()) };
        world.start(&spec, &[addr(0)]).expect("a good spec")
    };
    let others: Vec<HostId> = (0..8).map(start).collect();
    run_until_all_see(&mut world, 8, Span::secs(10));
    let four = join_one(&mut world, "four", &params);
    // Its answers go to the IPv4 addresses from which the questions came. Its own questions cannot be sent.
    world.meddle(Some(Box::new(move |passing| {
        let asks = |section| matches!(section, Section::Ping(_) | Section::PingRequest(_));
        if passing.from == four && passing.sections().into_iter().flatten().any(asks) { Fate::Drop } else { Fate::Pass }
    })));
    run_until_all_see(&mut world, 9, Span::secs(10));
    world.run_for(Span::secs(120));
    assert!(world.node(four).expect("it runs").counters().probes > 20);
    assert_eq!(events(&world, |event| matches!(event, Event::Suspected(_))), 0);
    others.iter().for_each(|host| world.crash(*host, Death::Silent));
    run_until_all_see(&mut world, 1, Span::secs(300));
}
