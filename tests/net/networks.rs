//! Tests of nodes on imperfect networks: slow links, firewalls, outages, and a path that drops long datagrams.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{self, Delivery, Handle, Options};
use bruit::wire::State;
use bruit::{Class, Config, Event, Limits, Notice, Order, Profile, Topic, Write};

use super::hosts::Host;
use crate::common::params::params_with;
use crate::common::real::{alive, defaults, fresh_identity, io, keyed_builder};
use crate::common::waiting::until;

/// Starts a node on a host.
fn start(host: &Host, name: &'static str, at: &str, seeds: &[&str], options: &Options) -> Handle {
    start_with(host, (name, Config::new(Profile::Lan)), at, seeds, options)
}

fn start_with(
    host: &Host,
    (name, config): (&'static str, Config),
    at: &str,
    seeds: &[&str],
    options: &Options,
) -> Handle {
    let addr = |text: &str| -> SocketAddr { text.parse().expect("an address") };
    let (at, seeds, options) = (addr(at), seeds.iter().copied().map(addr).collect::<Vec<_>>(), options.clone());
    host.run(move || {
        let identity = fresh_identity(name, "networks", at);
        let longest = if config.max_datagram > 4_200 { 4_000 } else { 1_024 };
        let limits = Limits { rumors: 4_096, state_value: longest, rumor_payload: longest, ..Limits::for_members(8) };
        let params = params_with(&config, &limits);
        net::start(params, &identity, &seeds, &Options { bind: at, ..options }).expect("a free port")
    })
}

/// Publishes far more at once than a link carries in a second. Datagrams for which the kernel has no room must wait,
/// and none may be lost. No member may be declared dead because probes wait behind other datagrams.
fn flood(shaper: &str, options: &Options) {
    const RUMORS: usize = 600;
    let Some([a, b]) = Host::several(&["ip", "tc"]) else { return };
    a.join(&b, "eth0", 1_500, [&["10.0.0.1/24"], &["10.0.0.2/24"]]);
    if !a.can(&format!("tc qdisc add dev eth0 root {shaper}")) {
        crate::common::not_run::not_run("this kernel does not slow links down");
        return;
    }
    let fast = start(&b, "b", "10.0.0.2:4100", &[], &defaults());
    let slow = start(&a, "a", "10.0.0.1:4100", &["10.0.0.2:4100"], options);
    until("both see both", || alive(&slow) == 2 && alive(&fast) == 2);
    fast.subscribe(None, Order::Arrival).expect("room");
    let payload = [7; 900];
    let mut published = 0;
    let mut heard = 0;
    until("all arrive", || {
        while published < RUMORS && slow.try_publish(Topic::from_u64(1), Class::Urgent, &payload).is_ok() {
            published += 1;
        }
        heard += core::iter::from_fn(|| fast.next_rumor(Duration::ZERO))
            .filter(|got| matches!(got, Delivery::Rumor(_)))
            .count();
        heard == RUMORS
    });
    until(&format!("{shaper}: the link is too slow"), || io(&slow.stats(), "send_waits") > 0);
    let stats = slow.stats();
    let lost = ["lost_full", "lost_no_buffers", "lost_other"].map(|name| io(&stats, name));
    assert_eq!(lost, [0; 3], "{shaper}");
    for node in [&slow, &fast] {
        let dead =
            std::iter::from_fn(|| node.next_event(Duration::ZERO)).find(|event| matches!(event, Event::Failed(_)));
        assert_eq!(dead, None, "{shaper}");
    }
}

#[test]
fn a_full_socket_buffer_loses_nothing() {
    // The queue of the device holds more than the socket's buffer, so the buffer is full first.
    flood("tbf rate 8mbit burst 20k limit 10m", &Options { send_buffer: 32 << 10, ..defaults() });
}

#[test]
fn a_full_device_queue_loses_nothing() {
    flood("tbf rate 8mbit burst 20k limit 30k", &defaults());
}

#[test]
fn members_reunite_after_an_outage() {
    let Some([a, b]) = Host::several(&["ip"]) else { return };
    let addresses: [&[&str]; 2] = [&["10.0.0.1/24", "fd00::1/64"], &["10.0.0.2/24", "fd00::2/64"]];
    a.join(&b, "eth0", 1_500, addresses);
    let first = start(&a, "a", "10.0.0.1:4100", &[], &defaults());
    let second = start(&b, "b", "10.0.0.2:4100", &["10.0.0.1:4100"], &defaults());
    until("both see both", || alive(&first) == 2 && alive(&second) == 2);
    a.call("ip link set eth0 down");
    until("sending fails", || io(&first.stats(), "lost_no_route") > 0);
    until("the other one is missed", || alive(&first) == 1 && alive(&second) == 1);
    a.call("ip link set eth0 up");
    until("they find each other again", || alive(&first) == 2 && alive(&second) == 2);
}

#[test]
fn builders_need_no_address_on_hosts_with_only_ipv6() {
    let Some([a, b]) = Host::several(&["ip"]) else { return };
    a.join(&b, "eth0", 1_500, [&["fd00::1/64"], &["fd00::2/64"]]);
    let at: SocketAddr = "[fd00::1]:4100".parse().expect("an address");
    let first = a.run(move || keyed_builder("a").advertise(at).start().expect("a free port"));
    let second = b.run(move || keyed_builder("b").seed(at).start().expect("a route to the seed"));
    until("both see both", || alive(&first) == 2 && alive(&second) == 2);
}

#[test]
fn blocking_one_destination_affects_no_other() {
    let Some([a, b]) = Host::several(&["ip", "nft"]) else { return };
    a.join(&b, "eth0", 1_500, [&["10.0.0.1/24"], &["10.0.0.2/24", "10.0.0.3/24"]]);
    let first = start(&a, "a", "10.0.0.1:4100", &[], &defaults());
    let others = [("b", "10.0.0.2:4100"), ("c", "10.0.0.3:4100")]
        .map(|(name, at)| start(&b, name, at, &["10.0.0.1:4100"], &defaults()));
    until("all see all", || alive(&first) == 3 && others.iter().all(|other| alive(other) == 3));
    a.call("nft add table inet t");
    a.call("nft add chain inet t out { type filter hook output priority 0 ; }");
    a.call("nft add rule inet t out ip daddr 10.0.0.3 drop");
    until("the kernel refuses", || io(&first.stats(), "lost_forbidden") > 3);
    assert_eq!(io(&first.stats(), "batches_refused"), 0, "a destination is forbidden, not the system call");
    assert!(first.members().iter().any(|member| member.name == others[0].name() && member.state == State::Alive));
}

/// Two nodes that are configured for long datagrams, and a router between them. The link from the router to the far
/// node takes only packets of up to 1,500 bytes.
struct Narrow {
    near: Handle,
    far: Handle,
    /// The network of a host ends when its `Host` is dropped, so the hosts are kept here.
    _hosts: [Host; 3],
}

const LONG: usize = 3_000;

impl Narrow {
    /// Builds the network. With `v6`, the nodes use IPv6. With `fragments`, fragments reach the far node. With `icmp`,
    /// the router reports datagrams that are too long for it.
    fn new(v6: bool, fragments: bool, icmp: bool) -> Option<Self> {
        let [a, router, b] = Host::several(&["ip", "nft"])?;
        a.join(&router, "eth0", 9_000, [&["10.1.0.1/24", "fd00:1::1/64"], &["10.1.0.9/24", "fd00:1::9/64"]]);
        b.join(&router, "eth1", 1_500, [&["10.2.0.1/24", "fd00:2::1/64"], &["10.2.0.9/24", "fd00:2::9/64"]]);
        for (host, net) in [(&a, 1), (&b, 2)] {
            host.call(&format!("ip route add default via 10.{net}.0.9"));
            host.call(&format!("ip -6 route add default via fd00:{net}::9"));
        }
        router.run(|| {
            for forwards in ["ipv4/ip_forward", "ipv6/conf/all/forwarding"] {
                std::fs::write(format!("/proc/sys/net/{forwards}"), "1").expect("this network is the test's own");
            }
        });
        for host in [&router, &b] {
            host.call("nft add table inet t");
            host.call("nft add chain inet t in { type filter hook prerouting priority -450 ; }");
            host.call("nft add chain inet t out { type filter hook output priority 0 ; }");
        }
        if !fragments {
            b.call("nft add rule inet t in ip frag-off & 0x3fff != 0 drop");
            b.call("nft add rule inet t in exthdr frag exists drop");
        }
        if !icmp {
            router.call("nft add rule inet t out icmp type destination-unreachable drop");
            router.call("nft add rule inet t out icmpv6 type packet-too-big drop");
        }
        let at = if v6 { ["[fd00:1::1]:4100", "[fd00:2::1]:4100"] } else { ["10.1.0.1:4100", "10.2.0.1:4100"] };
        let config = Config { max_datagram: 8_900, ..Config::new(Profile::Lan) };
        let near = start_with(&a, ("near", config.clone()), at[0], &[], &defaults());
        let far = start_with(&b, ("far", config), at[1], &at[..1], &defaults());
        until("both see both", || alive(&near) == 2 && alive(&far) == 2);
        Some(Self { near, far, _hosts: [a, router, b] })
    }

    fn write(&self, key: &[u8], len: usize) {
        let value = vec![7; len];
        let write = Write { key, value: Some(&value), class: Class::Normal, durable: false, ttl: None };
        self.near.write(&write).expect("room for it");
    }

    fn arrives(&self, key: &[u8]) -> bool {
        self.far.value(self.near.id(), key).is_ok_and(|value| value.is_some())
    }
}

#[test]
fn long_values_arrive_in_fragments() {
    for v6 in [false, true] {
        let Some(nodes) = Narrow::new(v6, true, true) else { return };
        nodes.write(b"long", LONG);
        until(&format!("the value is there, IPv6: {v6}"), || nodes.arrives(b"long"));
    }
}

#[test]
fn dropped_fragments_are_reported() {
    std::thread::scope(|scope| {
        for (v6, icmp) in [(false, true), (true, true), (false, false), (true, false)] {
            scope.spawn(move || long_rumors_are_reported(v6, icmp));
        }
    });
}

/// Lets two nodes exchange data over a path that drops fragments.
fn long_rumors_are_reported(v6: bool, icmp: bool) {
    let Some(nodes) = Narrow::new(v6, false, icmp) else { return };
    let case = format!("IPv6: {v6}, ICMP: {icmp}");
    let keys: Vec<String> = (0..60).map(|n| format!("key-{n}")).collect();
    keys.iter().for_each(|key| nodes.write(key.as_bytes(), 200));
    until(&format!("what fits arrives, {case}"), || keys.iter().all(|key| nodes.arrives(key.as_bytes())));
    nodes.write(b"long", LONG);
    until(&format!("a long value arrives in pieces, {case}"), || nodes.arrives(b"long"));
    nodes.near.publish(Topic::from_u64(1), Class::Normal, &[7; LONG]).expect("room");
    until(&format!("the operator is told of a long rumor, {case}"), || {
        nodes.near.next_notice(Duration::from_millis(100)).is_some_and(|notice| {
            let Notice::NarrowPath { arrives, needed, .. } = notice else { return false };
            assert!((1_200..=1_472).contains(&arrives), "{notice:?}, {case}");
            needed.is_some_and(|needed| needed as usize > LONG)
        })
    });
    nodes.write(b"short", 200);
    until(&format!("what is written after it arrives, {case}"), || nodes.arrives(b"short"));
}
