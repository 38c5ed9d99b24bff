//! Tests nodes that a builder starts, and how they end.

use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use bruit::net::{self, Builder, CommandError, Handle, Loop, Options, Shutdown};
use bruit::{Class, Config, Event, Identity, Params, Phase, Profile, Refusal, Topic, Write};

use crate::common::params::sealed_if;
use crate::common::real::{fresh_identity, joined, keyed_builder, local_builder, loopback};
use crate::common::waiting::{PATIENCE, until};

/// The environment variable that holds the seed for the process that a test starts.
const SEED: &str = "BRUIT_TEST_SEED";

fn builder(name: &str, seeds: &[SocketAddr]) -> Builder {
    local_builder(name, "builder").seeds(seeds.iter().copied())
}

/// Returns how the other member of a cluster of two has gone.
fn departure(node: &Handle) -> Event {
    let gone = |event: &Event| matches!(event, Event::Left(_) | Event::Failed(_));
    std::iter::from_fn(|| node.next_event(PATIENCE)).find(gone).expect("the node hears of it")
}

#[test]
fn fast_suspicion_and_the_priority_are_checked() {
    let mut hasty = bruit::FastSuspicion::default();
    hasty.silence = hasty.interval;
    let refusal = |builder: Builder| builder.start().expect_err("out of range").to_string();
    assert_eq!(
        refusal(builder("a", &[]).fast_suspicion(hasty)),
        "3 * fast_interval (30ms) is above fast_silence (10ms); lower the first or raise the second"
    );
    assert_eq!(refusal(builder("a", &[]).realtime_priority(100)), "realtime_priority is 100; it can be 0 to 99");
}

#[test]
fn labels_have_no_control_characters() {
    let refusal = builder("a", &[]).cluster("orders\r").start().expect_err("a carriage return").to_string();
    assert!(refusal.starts_with("the label of the cluster") && refusal.contains("control character"), "{refusal}");
    let node = joined(builder("a", &[]));
    assert_eq!(node.set_cluster("orders\u{1b}[31m", None), Err(CommandError::Refused(Refusal::BadLabel)));
    assert_eq!(node.info().cluster, "builder");
}

#[test]
fn a_builder_needs_only_a_name() {
    let seed = joined(builder("a", &[]));
    let few = keyed_builder("b").cluster("builder").bind(loopback()).seed(seed.addr());
    let node = few.zone("here").tag("role", "web").start().expect("a free port");
    assert!(node.wait_joined(PATIENCE));
    until("the seed knows it", || seed.members().len() == 2);
    let members = seed.members();
    let member = members.iter().find(|member| member.name == node.name()).expect("it has joined");
    assert_eq!((member.zone.as_str(), member.tags.as_slice()), ("here", &[("role".into(), "web".into())][..]));
    assert_eq!((member.addr, member.to_string()), (node.local_addr(), format!("b at {} is alive", node.addr())));
    let again = builder("b", &[]).cluster("another").start().expect("a free port");
    assert_ne!(again.boot(), node.boot(), "each start draws a boot id");
}

#[test]
fn dropping_the_last_handle_leaves_the_cluster() {
    let a = joined(builder("a", &[]));
    let b = builder("b", &[a.addr()]).bind(crate::address_of(6)).start().expect("a free port");
    assert!(b.wait_joined(PATIENCE));
    until("a knows b", || a.members().len() == 2);
    let clone = b.clone();
    drop(b);
    assert_eq!(clone.info().phase, Phase::Joined, "one handle is left");
    let at = clone.local_addr();
    drop(clone);
    assert!(matches!(departure(&a), Event::Left(member) if member.name.as_str() == "b"));
    let again = builder("b", &[a.addr()]).bind(at).start().expect("the port is free again");
    assert!(again.wait_joined(PATIENCE));
}

/// Returns all parts of a node, for those who start it without a builder.
fn parts(name: &str) -> (Params, Identity<'static>, Options) {
    let identity = fresh_identity(name, "builder", loopback());
    let params = sealed_if(true, Params::try_from(Config::new(Profile::Local)).expect("consistent"));
    (params, identity, Options { bind: loopback(), ..Options::default() })
}

#[test]
fn a_node_may_end_without_leaving() {
    let a = joined(builder("a", &[]));
    let b = builder("b", &[a.addr()]).leave_on_drop(false).start().expect("a free port");
    until("a knows b", || a.members().len() == 2);
    drop(b);
    assert!(matches!(departure(&a), Event::Failed(_)));
}

#[test]
fn without_a_builder_a_dropped_node_seems_to_crash() {
    let a = joined(builder("a", &[]));
    let (params, identity, options) = parts("b");
    let b = net::start(params, &identity, &[a.addr()], &options).expect("a free port");
    until("a knows b", || a.members().len() == 2);
    drop(b);
    assert!(matches!(departure(&a), Event::Failed(_)));
}

/// The drop of the last handle is often the last thing that a process does. So the farewell must be on its way by then.
#[test]
fn a_process_may_exit_right_after_the_drop() {
    if let Ok(seed) = std::env::var(SEED) {
        drop(joined(builder("b", &[seed.parse().expect("an address")])));
        std::process::exit(0);
    }
    let a = joined(builder("a", &[]));
    let this = std::env::current_exe().expect("the path of this program");
    let name = std::thread::current().name().expect("a test has a name").to_owned();
    let child = Command::new(this).args(["--exact", &name]).env(SEED, a.addr().to_string()).output();
    assert!(child.expect("it starts").status.success());
    assert!(matches!(departure(&a), Event::Left(_)));
}

#[test]
fn shutdown_says_how_it_ended() {
    let a = joined(builder("a", &[]));
    let b = joined(builder("b", &[a.addr()]));
    until("a knows b", || a.members().len() == 2);
    assert_eq!(b.shutdown(PATIENCE), Shutdown::Left { told: 1 });
    assert!(matches!(departure(&a), Event::Left(_)));
    assert_eq!(b.shutdown(PATIENCE), Shutdown::Left { told: 1 }, "the answer stays the same");
    assert_eq!(b.members().len(), 2, "and the handle stays readable");
    assert_eq!(a.shutdown(PATIENCE), Shutdown::Left { told: 0 }, "nobody is left to be told");
    let c = joined(builder("c", &[]));
    c.stop();
    assert!(c.wait_stopped(PATIENCE));
    assert_eq!(c.shutdown(PATIENCE), Shutdown::Stopped);
}

#[test]
fn shutdown_gives_up_on_a_loop_that_hangs() {
    let (params, identity, options) = parts("hangs");
    let (looped, node) = Loop::new(params, &identity, &[], &options).expect("a free port");
    assert_eq!(node.shutdown(Duration::from_millis(1)), Shutdown::Hangs);
    assert!(!node.wait_joined(Duration::from_millis(1)));
    drop(looped);
    assert_eq!(node.shutdown(PATIENCE), Shutdown::Stopped);
}

#[test]
fn a_node_that_joins_refuses_to_write() {
    // This seed never answers.
    let silent = UdpSocket::bind(loopback()).expect("a free port");
    let node = builder("a", &[silent.local_addr().expect("it is bound")]).start().expect("a free port");
    let write = Write { key: b"k", value: Some(b"v"), class: Class::Normal, durable: false, ttl: None };
    let refused = CommandError::Refused(Refusal::NotJoined);
    assert_eq!(node.write(&write), Err(refused));
    assert_eq!(node.publish(Topic::new("t"), Class::Normal, b"v"), Err(refused));
    assert!(!node.wait_joined(Duration::from_millis(20)));
    let seed = joined(builder("b", &[]));
    node.join(&[seed.addr()]).expect("room");
    assert!(node.wait_joined(PATIENCE));
    assert_eq!(node.write(&write), Ok(()));
}

#[test]
fn wrong_names_are_refused_at_once() {
    let error = Builder::new("").expect_err("no name");
    assert_eq!(error.to_string(), "a node needs a name of 1 to 64 bytes, and this one is empty");
    assert!(Builder::new(&"x".repeat(64)).is_ok() && Builder::new(&"x".repeat(65)).is_err());
}

#[test]
fn errors_name_the_missing_route() {
    let seed = "[::1]:9".parse().expect("an address");
    let builder = keyed_builder("a").bind(([0, 0, 0, 0], 0).into()).seed(seed);
    let error = builder.start().expect_err("an IPv4 socket cannot reach the seed").to_string();
    assert!(error.contains("no route leads from 0.0.0.0 to a seed"), "{error}");
}

#[test]
fn the_default_address_follows_the_family_of_the_seeds() {
    let at = |text: &str| text.parse::<std::net::SocketAddr>().expect("an address");
    let cases: [(Option<&str>, &[&str], &str); 6] = [
        (None, &[], "0.0.0.0:7"),
        (None, &["127.0.0.1:9"], "0.0.0.0:7"),
        (None, &["[::ffff:127.0.0.1]:9"], "0.0.0.0:7"),
        (None, &["[::1]:9", "127.0.0.1:9"], "0.0.0.0:7"),
        (None, &["[::1]:9"], "[::]:7"),
        (Some("[::1]:7"), &["127.0.0.1:9"], "[::]:7"),
    ];
    for (advertised, seeds, expected) in cases {
        let seeds: Vec<_> = seeds.iter().map(|seed| at(seed)).collect();
        assert_eq!(
            bruit::internals::net::default_bind(7, advertised.map(at), &seeds),
            at(expected),
            "{advertised:?} {seeds:?}"
        );
    }
}
