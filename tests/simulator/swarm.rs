//! Tests of the forged datagrams in random histories.

use bruit::{Config, DropReason, Params, Profile, Span};
use bruit_histories::swarm::{JUNK_FROM, junk};
use bruit_sim::{Spec, World};

#[test]
fn junk_is_dropped_for_its_reason() {
    for reason in DropReason::ALL {
        let params = Params::try_from(Config::new(Profile::Local)).expect("the profile agrees with itself");
        let mut world = World::new(1);
        let to = world.form(&["a", "b"].map(|name| Spec::new(name, params.clone()))).expect("good specs")[0];
        world.run_for(Span::secs(3));
        let node = world.node(to).expect("it runs");
        let (before, all) = (node.counters().dropped(*reason), junk(node, *reason));
        if matches!(reason, DropReason::NotRunning | DropReason::NoRoom) {
            assert_eq!(all.len(), 0);
            continue;
        }
        all.iter().for_each(|bytes| world.inject(JUNK_FROM, to, bytes));
        world.run_for(Span::ZERO);
        let after = world.node(to).expect("it runs").counters().dropped(*reason);
        assert!(after > before, "{}", reason.name());
    }
}
