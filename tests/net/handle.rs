//! Tests the handle, through which a program controls a node that runs on a thread with a real socket. All nodes run on
//! loopback, and every wait has a time limit.

use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bruit::net::{self, CommandError, Handle, IoMode, Loop, Options, StartError, Stats};
use bruit::wire::{MAX_MAX_DATAGRAM, State};
use bruit::{Config, DropReason, Event, Identity, Limits, NodeId, Params, Phase, Profile, Refusal};

use crate::common::params::{params, params_with};
use crate::common::real::{alive, counter, fresh_identity, io, loopback, on_loopback, until_all_see};
use crate::common::waiting::{PATIENCE, until};

fn addr(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

fn local() -> Params {
    params(Profile::Local, 32)
}

fn identity(name: &str, addr: SocketAddr) -> Identity<'static> {
    Identity { zone: "z", tags: &[("k", "v")], ..fresh_identity(name, "net_loop", addr) }
}

fn try_start(name: &str, seeds: &[SocketAddr], options: &Options) -> Result<Handle, StartError> {
    net::start(local(), &identity(name, options.bind), seeds, options)
}

fn start(name: &str, seeds: &[SocketAddr], options: &Options) -> Handle {
    try_start(name, seeds, options).expect("a free port")
}

/// Starts the nodes `a` and `b`, and waits until they see each other alive.
fn two() -> [Handle; 2] {
    let a = start("a", &[], &on_loopback());
    let b = start("b", &[a.addr()], &on_loopback());
    until_all_see([&a, &b], alive);
    [a, b]
}

fn wait_event(node: &Handle, what: &str, is: impl Fn(&Event) -> bool) -> Event {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if let Some(event) = node.next_event(Duration::from_millis(100)).filter(&is) {
            return event;
        }
    }
    panic!("{what}: no such event within {PATIENCE:?}");
}

fn dropped(stats: &Stats, reason: DropReason) -> u64 {
    stats.drops.iter().find(|(r, _)| *r == reason).expect("every reason is listed").1
}

#[test]
fn nodes_join_in_every_io_mode() {
    let ways = [
        ("batches", Options { mmsg: true, ..on_loopback() }, IoMode::Mmsg),
        ("one by one", Options { mmsg: false, ..on_loopback() }, IoMode::Single),
        ("batches of one", Options { mmsg: true, batch: 1, ..on_loopback() }, IoMode::Mmsg),
        ("spinning", Options { mmsg: true, spin: Duration::from_millis(2), ..on_loopback() }, IoMode::Mmsg),
    ];
    for (way, options, mode) in ways {
        let options = Options { bind: loopback(), ..options };
        let a = start("a", &[], &options);
        assert_eq!(a.addr(), a.local_addr(), "the port that the kernel gave is advertised");
        let b = start("b", &[a.addr()], &options);
        until_all_see([&a, &b], alive);
        let members = a.members();
        let other = members.iter().find(|m| !m.is_self).expect("two members");
        assert_eq!((other.name, other.id, other.boot, other.addr), (b.name(), b.id(), b.boot(), b.addr()), "{way}");
        assert_eq!((other.zone.as_str(), other.tags.as_slice()), ("z", &[("k".into(), "v".into())][..]));
        until("a probe is answered", || counter(&a.stats(), "probes_answered") > 0);
        let (info, stats) = (a.info(), a.stats());
        assert_eq!((info.io, info.phase), (mode, Phase::Joined), "{way}");
        assert!(info.memory_bytes > 0 && info.recv_buffer > 0 && info.send_buffer > 0);
        assert_eq!(info.limits.iter().find(|l| l.name == "members").map(|l| (l.used, l.max)), Some((2, 32)));
        assert_eq!(io(&stats, "received"), counter(&stats, "datagrams_received"), "{way}");
        assert_eq!(io(&stats, "sent"), counter(&stats, "datagrams_sent"), "{way}");
        let rtt = stats.histograms.iter().find(|h| h.name == "probe_rtt").expect("the node measures it");
        assert!(rtt.unit == "us" && rtt.summary.count > 0, "{way}");
    }
}

#[test]
fn only_received_datagrams_count_as_heard() {
    let a = start("a", &[], &on_loopback());
    assert_eq!(a.last_heard(), [], "neither itself nor anybody else");
    let b = start("b", &[a.addr()], &on_loopback());
    until_all_see([&a, &b], alive);
    until("a has heard from b", || a.last_heard().iter().any(|(id, _)| *id == b.id()));
    b.stop();
    assert!(b.wait_stopped(PATIENCE));
    // The socket of a may still hold datagrams of b, so wait for the time without any.
    let silence = Duration::from_millis(300);
    until("b is silent", || matches!(a.last_heard()[..], [(id, since)] if id == b.id() && since >= silence));
    assert_eq!(b.last_heard().len(), 1, "a stopped node keeps its last times");
}

#[test]
fn stopped_nodes_free_their_port() {
    let a = start("a", &[], &Options { bind: crate::address_of(2), ..on_loopback() });
    wait_event(&a, "founded", |e| matches!(e, Event::Joined { .. }));
    // A node founds its cluster before its first round.
    until("the node has had a round", || io(&a.stats(), "rounds") > 0);
    a.stop();
    assert!(a.wait_stopped(PATIENCE));
    // Another test may just start a process, which has a copy of the socket for a moment.
    until("the port is free again", || UdpSocket::bind(a.local_addr()).is_ok());
    assert_eq!(a.leave(), Err(CommandError::Stopped));
    assert_eq!(a.next_event(PATIENCE), None, "at once: nobody sends any more");
    assert_eq!(a.members().len(), 1);
    assert!(counter(&a.stats(), "bytes_sent") == 0 && io(&a.stats(), "rounds") > 0);
}

#[test]
fn dropping_the_last_handle_ends_the_loop() {
    let a = start("a", &[], &Options { bind: crate::address_of(3), ..on_loopback() });
    let at = a.local_addr();
    let clone = a.clone();
    drop(a);
    assert!(UdpSocket::bind(at).is_err(), "one handle is left");
    drop(clone);
    until("the port is free", || UdpSocket::bind(at).is_ok());
}

#[test]
fn ports_are_reusable_immediately() {
    let alone = Options { bind: crate::address_of(1), ..on_loopback() };
    let first = start("a", &[], &alone);
    let again = Options { bind: first.local_addr(), ..on_loopback() };
    let mut node = Some(first);
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // Each new process has a copy of all sockets until it executes its program, and so keeps the port taken.
        scope.spawn(|| {
            for _ in (0..10_000).take_while(|_| !done.load(Relaxed)) {
                Command::new("true").status().expect("the program is on every host");
            }
        });
        let error = (0..200).find_map(|round| {
            if round % 2 == 0 {
                node.iter().for_each(Handle::stop);
            }
            // This drops the last handle of the former node before the start of the next one.
            node = None;
            match try_start("a", &[], &again) {
                Ok(started) => node = Some(started),
                Err(error) => return Some(format!("start {round}: {error}")),
            }
            None
        });
        done.store(true, Relaxed);
        assert_eq!(error, None);
    });
}

#[test]
fn a_handle_prints_one_line() {
    let [a, _b] = two();
    until("the phase is shown", || a.info().phase == Phase::Joined);
    let expected = format!("Handle {{ name: {:?}, addr: {:?}, phase: Joined, members: 2, .. }}", a.name(), a.addr());
    assert_eq!(format!("{a:?}"), expected);
}

#[test]
fn refusals_reach_the_caller() {
    let [a, b] = two();
    assert_eq!(a.remove(NodeId::from_name("nobody")), Err(CommandError::Refused(Refusal::UnknownMember)));
    assert_eq!(a.remove(b.id()), Err(CommandError::Refused(Refusal::StillAlive)));
    let many: Vec<_> = (1..=100).map(|i| SocketAddr::new([127, 0, 1, i].into(), 9)).collect();
    assert!(matches!(a.join(&many), Err(CommandError::Refused(Refusal::TooManySeeds { .. }))));
}

#[test]
fn a_departed_node_stays_readable() {
    let [a, b] = two();
    assert_eq!(b.leave(), Ok(()));
    wait_event(&b, "told", |e| matches!(e, Event::LeaveDone { .. }));
    wait_event(&a, "heard", |e| matches!(e, Event::Left(m) if m.id == b.id()));
    until("the phase is shown", || b.info().phase == Phase::Left);
    assert!(a.members().iter().any(|m| m.id == b.id() && m.state == State::Left), "the table is as new as the event");
    assert_eq!(b.leave(), Err(CommandError::Refused(Refusal::NotRunning)));
}

#[test]
fn closed_ports_reveal_dead_nodes() {
    let a = start("a", &[], &on_loopback());
    let b = start("b", &[a.addr()], &Options { bind: crate::address_of(7), ..on_loopback() });
    until_all_see([&a, &b], alive);
    b.stop();
    assert!(b.wait_stopped(PATIENCE));
    wait_event(&a, "failed", |e| matches!(e, Event::Failed(m) if m.id == b.id()));
    until("the reason is counted", || {
        let stats = a.stats();
        io(&stats, "port_unreachable") > 0 && counter(&stats, "kernel_evidence") > 0
    });
    assert_eq!(io(&a.stats(), "lost_refused"), 0, "the error of one datagram costs no other");
}

#[test]
fn lost_events_leave_one_marker() {
    let a = start("a", &[], &Options { events: 2, ..on_loopback() });
    let others: Vec<_> = (0..6).map(|i| start(&format!("n{i}"), &[a.addr()], &on_loopback())).collect();
    let mut all: Vec<_> = others.iter().collect();
    all.push(&a);
    until_all_see(all.iter().copied(), alive);
    until("one founding and six arrivals do not fit into two places", || io(&a.stats(), "events_lost") >= 5);
    let lost = io(&a.stats(), "events_lost");
    assert!(a.next_event(Duration::ZERO).is_some_and(|e| !matches!(e, Event::Resync { .. })), "the oldest stay");
    assert!(a.next_event(Duration::ZERO).is_some_and(|e| !matches!(e, Event::Resync { .. })));
    let marker = wait_event(&a, "the marker comes by itself", |_| true);
    assert!(matches!(marker, Event::Resync { lost: n } if n >= lost), "{marker:?} after {lost}");
    // A program that does not read its events must not harm the cluster: all nodes are still members (R25).
    until("all are still members", || alive(&a) == 7);
}

#[test]
fn a_stuck_loop_stays_readable() {
    let at = identity("wedged", loopback());
    let (looped, handle) =
        Loop::new(local(), &at, &[], &Options { commands: 1, ..on_loopback() }).expect("a free port");
    let members = handle.members();
    assert_eq!(members.iter().map(|m| (m.name, m.is_self)).collect::<Vec<_>>(), [(handle.name(), true)]);
    assert_eq!(members[0].addr, handle.local_addr());
    let (info, stats) = (handle.info(), handle.stats());
    assert_eq!(info.phase, Phase::Idle);
    assert!(info.since_last_round > Duration::ZERO && stats.age > Duration::ZERO);
    assert_eq!(handle.leave(), Err(CommandError::NoAnswer));
    assert_eq!(handle.leave(), Err(CommandError::QueueFull));
    drop(looped);
    assert!(handle.wait_stopped(PATIENCE), "a loop that never ran is over when it is dropped");
    assert_eq!(handle.leave(), Err(CommandError::Stopped));
}

#[test]
fn long_and_lost_datagrams_are_counted() {
    let small = Options { recv_buffer: 4_096, ..on_loopback() };
    let (looped, handle) = Loop::new(local(), &identity("a", loopback()), &[], &small).expect("a free port");
    let stranger = UdpSocket::bind(loopback()).expect("a free port");
    let max = MAX_MAX_DATAGRAM;
    // Nothing reads the socket yet, and its receive buffer is as small as possible. So the kernel drops all but the
    // first few datagrams.
    for len in [max, max + 1, 1, 20_000].into_iter().cycle().take(200) {
        stranger.send_to(&vec![0; len], handle.local_addr()).expect("loopback takes it");
    }
    let run = std::thread::spawn(move || looped.run());
    until("the kernel's count arrives with the next datagram", || {
        stranger.send_to(&vec![0; max + 1], handle.local_addr()).expect("loopback takes it");
        let stats = handle.stats();
        // The functions that every system has do not tell how many datagrams the kernel has dropped.
        let drops_are_known = io(&stats, "kernel_drops") > 0 || !on_loopback().mmsg;
        drops_are_known && dropped(&stats, DropReason::Long) > 0
    });
    let stats = handle.stats();
    assert_eq!(dropped(&stats, DropReason::Long), io(&stats, "received_too_long"));
    assert!(dropped(&stats, DropReason::NotBruit) > 0, "{max} bytes are not too long");
    handle.stop();
    assert!(run.join().expect("no panic").is_ok());
}

#[test]
fn one_socket_serves_ipv4_and_ipv6() {
    let both = Options { bind: addr("[::]:0"), ..on_loopback() };
    let a = match net::start(local(), &identity("a", loopback()), &[], &both) {
        Ok(a) => a,
        // The machine has no IPv6, so there is nothing to test.
        Err(StartError::Os { .. } | StartError::NotOurAddress(_)) => return,
        Err(error) => panic!("{error}"),
    };
    let b = start("b", &[a.addr()], &on_loopback());
    until_all_see([&a, &b], alive);
    assert!(a.members().iter().chain(&b.members()).all(|m| m.addr.is_ipv4()), "IPv4 has one form");
    let c = net::start(local(), &identity("c", addr("[::1]:0")), &[a.addr()], &both).expect("as a did");
    // Node `a` reaches node `c` over IPv6. Node `b` has only IPv4, so it cannot send to `c`, and counts these datagrams
    // as lost.
    until("a and c meet", || a.members().iter().any(|m| m.addr == c.addr() && m.verified));
    assert!(c.addr().is_ipv6() && io(&a.stats(), "lost_family") == 0);
    until("b counts what it cannot reach", || io(&b.stats(), "lost_family") > 0);
}

#[test]
fn members_of_another_family_are_accused_only_when_silent() {
    let both = Options { bind: addr("[::]:0"), ..on_loopback() };
    let a = net::start(local(), &identity("a", addr("[::1]:0")), &[], &both).expect("loopback has IPv6");
    let b = start("b", &[SocketAddr::from(([127, 0, 0, 1], a.addr().port()))], &on_loopback());
    until("b has probed a several times", || counter(&b.stats(), "probes") >= 4);
    assert!(io(&b.stats(), "lost_family") > 0);
    assert_eq!(counter(&b.stats(), "accusations"), 0);
    a.stop();
    until("b notices the crash", || b.members().iter().any(|member| member.state == State::Dead));
}

#[test]
fn start_errors_say_what_to_change() {
    let a = start("a", &[], &on_loopback());
    let taken = try_start("b", &[], &Options { bind: a.local_addr(), ..on_loopback() }).expect_err("taken");
    assert_eq!(
        taken.to_string(),
        format!("{} is already in use; stop the program that listens there, or bind another port", a.local_addr())
    );
    let error = try_start("b", &[], &Options { batch: 0, ..on_loopback() }).expect_err("no batch");
    assert_eq!(error.to_string(), "options.batch is 0; it can be 1 to 1024");
    let seeds = vec![a.addr(); 17];
    let error = try_start("b", &seeds, &on_loopback()).expect_err("17 seeds");
    assert_eq!(error.to_string(), "seeds is 17; it can be 0 to 16");
    let error = net::start(local(), &identity("b", addr("[::1]:0")), &[], &on_loopback()).expect_err("two kinds");
    assert!(matches!(error, StartError::FamiliesDiffer { .. }), "{error}");
    let error = net::start(local(), &identity("b", addr("0.0.0.0:0")), &[], &on_loopback()).expect_err("nobody's");
    assert!(matches!(error, StartError::Config(_)), "{error}");
}

#[test]
fn ranges_count_the_same_durations_as_summaries() {
    let a = start("a", &[], &on_loopback());
    let b = start("b", &[a.local_addr()], &on_loopback());
    until_all_see([&a, &b], alive);
    until("pings have been answered", || {
        let stats = a.stats();
        let summary =
            stats.histograms.iter().find(|figure| figure.name == "probe_rtt").expect("it is measured").summary;
        // More may have been measured between the two calls.
        let ranges = a.ranges().into_iter().find(|ranges| ranges.name == "probe_rtt").expect("it is measured");
        let count = ranges.counts.iter().map(|(_, count)| *count).sum::<u64>() + ranges.longer;
        assert!(count >= summary.count, "{ranges:?} {summary:?}");
        assert_eq!(ranges.sum.is_zero(), count == 0);
        summary.count > 0
    });
}

#[test]
fn suspicions_name_the_accusers() {
    // Without the kernel's evidence, and with a long timeout, the suspicion lasts long enough to be seen.
    let config = Config { kernel_evidence: false, suspicion_factor: 100, ..Config::new(Profile::Local) };
    let params = params_with(&config, &Limits::for_members(32));
    let start = |name, seeds: &[SocketAddr]| {
        net::start(params.clone(), &identity(name, loopback()), seeds, &on_loopback()).expect("a free port")
    };
    let a = start("a", &[]);
    let [b, c] = ["b", "c"].map(|name| start(name, &[a.local_addr()]));
    until_all_see([&a, &b, &c], alive);
    c.stop();
    until("c is accused", || {
        let all = a.suspicions().expect("the loop runs");
        all.iter().any(|suspicion| suspicion.suspect == c.name() && !suspicion.accusers.is_empty())
    });
}
