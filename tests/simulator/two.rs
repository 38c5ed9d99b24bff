//! A cluster of two members, to which the tests of the checks add an error.

use bruit::{Config, Node, Params, Profile, Span};
use bruit_histories::check::Checks;
use bruit_sim::{Bounds, HostId, Spec, World};

use crate::common::clusters::form;

/// Two correct members, and the checks that observe them.
pub struct Two {
    pub world: World<Checks>,
    pub a: HostId,
    pub b: HostId,
}

pub fn params() -> Params {
    Params::try_from(Config::new(Profile::Local)).expect("the profile agrees with itself")
}

impl Two {
    pub fn new(checks: Checks) -> Self {
        let mut world = World::watched(1, Bounds::default(), checks);
        let hosts = form(&mut world, [Spec::new("a", params()), Spec::new("b", params())], Span::secs(5));
        assert_eq!(world.observer.found(), []);
        Self { world, a: hosts[0], b: hosts[1] }
    }

    pub fn node(&self, host: HostId) -> &Node {
        self.world.node(host).expect("it runs")
    }
}
