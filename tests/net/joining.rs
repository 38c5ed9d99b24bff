//! Tests seeds that are given by name, the rule that admits members, and long tags.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};

use bruit::net::{Builder, Handle, Incoming};
use bruit::{Config, Limits, Notice, Phase, Profile};

use crate::common::params::params_with;
use crate::common::real::{local_builder, up};
use crate::common::waiting::{PATIENCE, until};

fn builder(name: &str) -> Builder {
    local_builder(name, "joining")
}

fn joined(builder: Builder) -> Handle {
    let node = builder.start().expect("a free port");
    until("it joins", || node.phase() == Phase::Joined);
    node
}

fn notice(node: &Handle, is_wanted: impl Fn(&Notice) -> bool) -> Notice {
    let wanted =
        |incoming| if let Incoming::Notice(notice) = incoming { Some(notice).filter(&is_wanted) } else { None };
    node.incoming_within(PATIENCE).find_map(wanted).expect("the program is told")
}

/// The addresses of every name.
#[derive(Clone, Default)]
struct Registry(Arc<Mutex<Vec<SocketAddr>>>);

impl Registry {
    fn serve(&self, builder: Builder) -> Builder {
        let addrs = Arc::clone(&self.0);
        builder.seed_name("peers.test:7").resolver(move |_, _| {
            let addrs = addrs.lock().expect("no panic").clone();
            if addrs.is_empty() { Err(io::Error::other("no such name")) } else { Ok(addrs) }
        })
    }

    fn set(&self, node: &Handle) {
        *self.0.lock().expect("no panic") = vec![node.addr()];
    }
}

#[test]
fn a_node_joins_through_a_name() {
    let seed = joined(builder("a"));
    let node = joined(builder("b").seed_name(&format!("localhost:{}", seed.addr().port())));
    assert_eq!(node.members().len(), 2);
    let error = builder("c").seed_name("udp://a:1").start().expect_err("no host name").to_string();
    assert!(error.contains("`udp://a:1` is not an address"), "{error}");
}

#[test]
fn a_node_waits_for_its_name_and_founds_no_cluster() {
    let (registry, seed) = (Registry::default(), joined(builder("a")));
    // The second node also needs the seed to choose its address.
    let builders = [builder("b"), builder("c").bind(([0, 0, 0, 0], 0).into())];
    let nodes = builders.map(|builder| registry.serve(builder).start().expect("the name need not resolve"));
    for node in &nodes {
        let told = notice(node, |notice| matches!(notice, Notice::SeedUnresolved { .. })).to_string();
        assert!(told.starts_with("cannot resolve the seed peers.test:7: no such name"), "{told}");
        assert_eq!(node.phase(), Phase::Idle);
    }
    registry.set(&seed);
    until("all meet", || nodes.iter().all(|node| node.members().len() == 3));
    drop(nodes);
    until("both leave with their handles", || up(&seed) == 1);
    until("the lookups end", || Arc::strong_count(&registry.0) == 1);
}

#[test]
fn a_node_founds_if_the_name_is_its_own_and_follows_the_name() {
    let (registry, other) = (Registry::default(), joined(builder("other")));
    let node = registry.serve(builder("a")).start().expect("a free port");
    registry.set(&node);
    until("it founds a cluster", || node.phase() == Phase::Joined);
    registry.set(&other);
    until("the clusters merge", || node.members().len() == 2);
}

#[test]
fn a_resolver_that_hangs_delays_neither_start_nor_end() {
    let (release, held) = channel::<()>();
    let held = Mutex::new(held);
    let hangs = move |_: &str, _| Err(io::Error::other(held.lock().expect("no panic").recv().expect_err("no message")));
    let node = builder("a").seed_name("slow.test").resolver(hangs).start().expect("a free port");
    assert_eq!(node.phase(), Phase::Idle);
    assert_ne!(node.shutdown(PATIENCE), bruit::net::Shutdown::Hangs);
    drop(release);
}

#[test]
fn a_program_refuses_a_node() {
    // The rule outlasts a later choice of parameters.
    let seed = joined(builder("a").admit(|node| node.tag("env") == Some("prod")).profile(Profile::Local));
    let _admitted = joined(builder("b").tag("env", "prod").seed(seed.addr()).admit(|node| node.name != "c"));
    let refused = builder("c").tag("env", "test").seed(seed.addr()).start().expect("a free port");
    notice(&refused, |notice| matches!(notice, Notice::NotAdmitted { .. }));
    until("the other one is admitted", || seed.members().iter().any(|member| member.name.as_str() == "b"));
    assert_eq!(seed.members().len(), 2);
}

#[test]
fn tags_beyond_the_own_limit_stay_whole() {
    let small = joined(builder("small"));
    let limits = Limits { profile_bytes: 1_000, ..Limits::default() };
    let params = params_with(&Config::new(Profile::Local), &limits);
    let tags: Vec<_> = (10..40).map(|nth| (format!("key-{nth}"), "0123456789abcdef".to_owned())).collect();
    let (zone, big) = ("z".repeat(255), builder("big").params(params).seed(small.addr()));
    let big = joined(tags.iter().fold(big.zone(&zone), |builder, (key, value)| builder.tag(key, value)));
    until("it is known", || small.members().len() == 2);
    let seen = small.members().into_iter().find(|member| member.id == big.id()).expect("it is known");
    assert_eq!((seen.zone, seen.tags), (zone, tags));
}
