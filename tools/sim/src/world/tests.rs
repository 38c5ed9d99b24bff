//! Tests the calls that only the event loop makes in steps, with a cluster that runs between the steps.

use bruit::internals::{NodeHooks, Removal};
use bruit::wire::State;
use bruit::{Config, Event, Input, Limits, Params, Span};

use super::World;
use crate::{Death, Spec};

#[test]
fn a_half_removed_zone_does_not_seem_to_return() {
    let params = Params::new(&Config::default(), &Limits::for_members(64)).expect("the defaults");
    // One member of the lost zone is left for the second step.
    let spec = |nth: usize| Spec {
        zone: if nth < 3 { "eu" } else { "ap" }.to_owned(),
        ..Spec::new(&format!("n{nth}"), params.clone())
    };
    let mut world = World::new(1);
    let hosts = world.form(&(0..33).map(spec).collect::<Vec<_>>()).expect("good specs");
    world.run_for(Span::secs(5));
    hosts[3..].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_for(Span::secs(20));

    let (operator, began, mut removal) = (hosts[0], world.now(), Removal::NEW);
    let mut step = || {
        let host = &mut world.hosts[operator.index()];
        let now = host.clock_time(world.now);
        let node = host.node.as_mut().expect("it runs");
        let result = node.continue_removal(now, Some("ap"), &mut removal).expect("the zone is lost");
        let left = node.members().filter(|member| member.state == State::Left).count();
        world.erased().command(operator, Input::Tick).expect("it runs");
        world.run_for(Span::secs(1));
        (left, result)
    };
    assert_eq!([step(), step(), step(), step()], [(0, None), (0, None), (29, None), (30, Some(30))]);
    assert!(!world.events(operator).any(|(at, event)| at >= began && matches!(event, Event::Refuted(_))));
}
