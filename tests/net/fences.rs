//! Tests the fences of nodes with real clocks.

use std::time::{Duration, Instant};

use bruit::internals::net::SetVotersError;
use bruit::internals::{SeenVoters, VotersError};
use bruit::net::{self, Handle};
#[cfg(feature = "testing")]
use bruit::testing::{self, Network};
use bruit::{Notice, Profile, Voters};

use crate::common::params::params;
use crate::common::real::{fresh_identity, loopback, on_loopback};
use crate::common::waiting::{PATIENCE, until};

const TTL: Duration = Duration::from_secs(1);

fn start(name: &str, seed: Option<&Handle>, fenced: bool) -> Handle {
    let identity = fresh_identity(name, "fences", loopback());
    let mut params = params(Profile::Local, 8);
    if fenced {
        params = params.with_fence(Voters::new(3).expect("not 0"), TTL).expect("longer than a probe interval");
    }
    let seeds: Vec<_> = seed.iter().map(|seed| seed.addr()).collect();
    net::start(params, &identity, &seeds, &on_loopback()).expect("a free port")
}

fn wait_notice(node: &Handle, what: &str, is: impl Fn(&Notice) -> bool) {
    let began = Instant::now();
    while !node.next_notice(Duration::from_millis(100)).is_some_and(|notice| is(&notice)) {
        assert!(began.elapsed() < PATIENCE, "{}: no notice that {what}", node.name());
    }
}

#[test]
fn survivors_take_over_after_the_release() {
    let a = start("a", None, true);
    let [b, c] = ["b", "c"].map(|name| start(name, Some(&a), true));
    for node in [&a, &b, &c] {
        wait_notice(node, "the fence is valid", |notice| matches!(notice, Notice::Fence { valid: true }));
        until("the fence is valid", || node.fence().is_valid());
        assert!(node.fence().remaining() <= TTL);
    }
    until("all have seats", || {
        a.set_voters(Voters::new(4).expect("not 0")).expect("there is room");
        a.seen_voters() == Some(SeenVoters { declared: 3, up: 3, known: 3 })
    });
    let last = c.fence();
    c.stop();
    for node in [&a, &b] {
        wait_notice(node, "c is released", |n| matches!(n, Notice::Released(member) if member.name == c.name()));
        assert!(!last.is_valid(), "{:?} are left", last.remaining());
    }
    b.stop();
    wait_notice(&a, "the fence is not valid", |notice| matches!(notice, Notice::Fence { valid: false }));
    assert!(!a.fence().is_valid());
}

#[test]
fn nodes_without_fence_settings_hold_none() {
    let a = start("a", None, false);
    until("it is a member", || a.info().phase == bruit::Phase::Joined);
    assert!(!a.fence().is_valid() && a.fence().remaining().is_zero());
    let refused = a.set_voters(Voters::new(3).expect("not 0"));
    assert_eq!((refused, a.seen_voters()), (Err(SetVotersError::Voters(VotersError::Undeclared)), None));
}

#[cfg(feature = "testing")]
#[test]
fn a_newcomer_knows_whether_a_dead_member_may_hold_a_fence() {
    let (network, ttl) = (Network::new(), Duration::from_secs(8));
    let voters = Voters::new(3).expect("not 0").with_tag("votes", "yes");
    let params = testing::params().with_fence(voters, ttl).expect("long enough");
    let builder = |name| network.builder(name).params(params.clone());
    let [a, b, c] = ["a", "b", "c"].map(|name| builder(name).tag("votes", "yes").start().expect("it starts"));
    until("all have fences", || [&a, &b, &c].iter().all(|node| node.fence().remaining() > ttl * 7 / 8));
    network.isolate("c");
    until("c is dead", || a.view().member("c").is_none() && b.view().member("c").is_none());

    let d = builder("d").seed(a.addr()).start().expect("it starts");
    until("d has a fence", || d.is_ready() && d.fence().is_valid());
    assert!(!c.fence().is_valid(), "the first fence of d waits for that of c");
    assert!(d.view().member("c").is_none(), "d has never seen c up");
    until("d finds that c holds no fence", || d.may_hold_fence("c") == Ok(false));
    assert_eq!([d.may_hold_fence("a"), c.may_hold_fence("a"), c.may_hold_fence("c")], [Ok(true); 3]);

    network.heal();
    until("c has a fence again", || c.fence().is_valid());
    assert_eq!(d.may_hold_fence("c"), Ok(true));
}
