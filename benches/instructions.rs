//! Counts the instructions of the hot paths of a node, and fails if a path takes more than its limit.
//!
//! Counts hardly depend on the machine and not on its load, so they find losses of a few percent that times cannot
//! show. `.ci/slow instructions` installs valgrind and `gungraun-runner`, and runs this.
//!
//! Measured: a node that knows 1,000 members, in all paths except `decode` and `longest_call`. The datagrams are written beforehand.

#![allow(missing_docs, reason = "the macros of gungraun write public items without a doc")]

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/common"]
mod common {
    pub mod bare;
}
mod long_work;
mod support;

use std::hint::black_box;

use bruit::internals::Rng;
use bruit::internals::wire::{Binding, Kind};
use bruit::{Class, Counters, Input, Node, Order, Publication, SharedValue, Span, Topic, Transmit};
use gungraun::{
    Callgrind, EntryPoint, EventKind, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main,
};

use long_work::{Call, Entries, HISTORIES, History, Meter};
use support::cluster::{Batch, CLAIMS_BESIDE_ACK, CLAIMS_IN_FULL, Cluster, DATAGRAM, RUMORS_IN_FULL};
use support::read::read;
use support::state::key_of;

/// The counts with Rust 1.100. To renew them, run the command above, and copy the first number after each `Instructions:`.
/// It prints all paths, also if some are above their limits.
mod counts {
    /// 100 pings in, and an ack out for each.
    pub const PING_AND_ACK: u64 = 203_235;
    /// 20 datagrams with 48 claims that the node knows.
    pub const KNOWN_CLAIMS: u64 = 109_818;
    /// 20 datagrams with 48 claims that raise the incarnations of their subjects.
    pub const NEW_CLAIMS: u64 = 734_379;
    /// 20 datagrams with 48 claims that accuse living members.
    pub const SUSPICIONS: u64 = 1_567_455;
    /// 10 acks out, which are filled with 47 claims each.
    pub const FULL_ACKS: u64 = 61_731;
    /// 60 seconds in a quiet cluster whose other members answer pings and send none, so both neighbours are pinged.
    pub const QUIET_MINUTE: u64 = 756_204;
    /// 10 datagrams with 11 rumors that the node has received before.
    pub const KNOWN_RUMORS: u64 = 29_515;
    /// 10 datagrams with 11 rumors that are new to the node.
    pub const NEW_RUMORS: u64 = 64_374;
    /// 4 copies of 110 new rumors out, with 11 rumors in a datagram.
    pub const COPIES: u64 = 160_462;
    /// 20 datagrams in with one new rumor each, and 4 copies of each out at once.
    pub const LONE_RUMORS: u64 = 192_272;
    /// 20 urgent rumors published, and 4 copies of each out at once.
    pub const PUBLICATIONS: u64 = 154_450;
    /// 2 seconds in which digests of 100 origins are gossiped, after the tail loss probes of their streams.
    pub const DIGESTS: u64 = 422_738;
    /// A read of a counter to which 500 members have added.
    pub const READ_COUNTER: u64 = 222_299;
    /// A read of a set to which 500 members have added one element each.
    pub const READ_SET: u64 = 340_877;
    /// The call that touches the most entries in each history of `long_work`, with the default limits.
    pub const LONGEST_IN_FOLDS: u64 = 244_281;
    pub const LONGEST_IN_ATTRIBUTES: u64 = 187_790;
    pub const LONGEST_IN_REMOVALS: u64 = 416_830;
    pub const LONGEST_IN_SETS: u64 = 49_700;
    pub const LONGEST_IN_VALUES: u64 = 853_780;
    /// The same if 30 processes set one key in turn.
    pub const LONGEST_IN_CHAIN: u64 = 749_946;
    /// The call that delivers the most rumors in the history `tables`.
    pub const LONGEST_IN_TABLES: u64 = 136_651;
    /// The datagram that touches the most entries in the history `attributes`.
    pub const LONGEST_PAGE: u64 = 187_790;
    /// A datagram with one ping, without a node.
    pub const DECODE_PING: u64 = 365;
    /// A datagram with 48 claims, without a node.
    pub const DECODE_CLAIMS: u64 = 2_729;
}

/// How far a count may lie above the measured one, in percent.
const TOLERANCE: u64 = 3;

/// Returns the configuration of a path that may take few more instructions than `measured`.
fn near(measured: u64) -> LibraryBenchmarkConfig {
    limited(measured, EntryPoint::Default)
}

fn limited(measured: u64, entry: EntryPoint) -> LibraryBenchmarkConfig {
    let mut callgrind = Callgrind::with_args(["--cache-sim=no"]);
    callgrind.entry_point(entry).format([EventKind::Ir]);
    callgrind.hard_limits([(EventKind::Ir, measured + measured * TOLERANCE / 100)]);
    let mut config = LibraryBenchmarkConfig::default();
    config.tool(callgrind);
    config
}

/// A node, the datagrams that it will receive, and what they must do. The benchmarks return it, so that its memory is
/// freed uncounted.
struct Work {
    cluster: Cluster,
    batch: Batch,
    counter: fn(&Counters) -> u64,
    /// The value that the counter must have at the end.
    goal: u64,
}

impl Work {
    /// Makes a work that must raise a counter by `rise`.
    fn new(cluster: Cluster, batch: Batch, counter: fn(&Counters) -> u64, rise: usize) -> Box<Self> {
        let goal = counter(cluster.node.counters()) + rise as u64;
        Box::new(Self { cluster, batch, counter, goal })
    }
}

/// Checks that the node has done what was to be measured.
fn check(work: Box<Work>) {
    assert_eq!((work.counter)(work.cluster.node.counters()), work.goal, "the datagrams did not do what they are for");
}

/// Makes a node that has nothing to send, and writes datagrams for it.
fn quiet(write: impl FnOnce(&mut Cluster, &mut Rng) -> Batch) -> (Cluster, Batch) {
    let mut cluster = Cluster::quiet(1_000);
    let batch = write(&mut cluster, &mut Rng::from_seed(1));
    (cluster, batch)
}

fn pings() -> Box<Work> {
    let (cluster, batch) = quiet(|cluster, dice| cluster.pings(100, dice));
    Work::new(cluster, batch, |counters| counters.sent(Kind::Ack), 100)
}

fn known_claims() -> Box<Work> {
    let (cluster, batch) = quiet(|cluster, dice| cluster.redundant_claims(20, dice));
    Work::new(cluster, batch, |counters| counters.claims_known, 20 * CLAIMS_IN_FULL)
}

fn new_claims() -> Box<Work> {
    let (cluster, batch) = quiet(|cluster, dice| cluster.news(20, dice));
    Work::new(cluster, batch, |counters| counters.claims_news, 20 * CLAIMS_IN_FULL)
}

fn suspicions() -> Box<Work> {
    let (cluster, batch) = quiet(|cluster, dice| cluster.suspicions(20, dice).0);
    Work::new(cluster, batch, |counters| counters.claims_news, 20 * CLAIMS_IN_FULL)
}

/// Makes a node with ten waiting acks and a claim about each other member.
fn waiting_acks() -> Box<Work> {
    let (mut cluster, news) = quiet(|cluster, dice| cluster.news_of_first(999, dice));
    news.inputs().for_each(|input| cluster.input(input));
    cluster.drain();
    cluster.pings(10, &mut Rng::from_seed(2)).inputs().for_each(|input| cluster.input(input));
    Work::new(cluster, Batch::default(), |counters| counters.sent(Kind::Claims), 10 * CLAIMS_BESIDE_ACK)
}

/// Makes a node that subscribes to all rumors and knows 100 origins, and writes new rumors of these.
fn subscriber() -> (Cluster, Batch) {
    subscriber_with(10, RUMORS_IN_FULL)
}

/// Does the same as [`subscriber`] with `count` datagrams of `together` new rumors.
fn subscriber_with(count: usize, together: usize) -> (Cluster, Batch) {
    let mut cluster = Cluster::quiet(1_000);
    cluster.input(Input::Subscribe { topic: None, order: Order::Arrival });
    let mut next = 0;
    for input in cluster.rumors(100, 100, 1, &mut next).inputs() {
        cluster.input(input);
        cluster.drain();
    }
    // Let time pass, so that the node's budgets for sending fill up again.
    cluster.step(Span::secs(1));
    let batch = cluster.rumors_in_groups(count, together, (100, 1), &mut next);
    (cluster, batch)
}

fn new_rumors() -> Box<Work> {
    let (cluster, batch) = subscriber();
    Work::new(cluster, batch, |counters| counters.rumors_new, 10 * RUMORS_IN_FULL)
}

fn lone_rumors() -> Box<Work> {
    let (cluster, batch) = subscriber_with(20, 1);
    Work::new(cluster, batch, |counters| counters.sent(Kind::Rumors), 4 * 20)
}

fn publisher() -> Box<Work> {
    let (cluster, _) = subscriber_with(0, 1);
    Work::new(cluster, Batch::default(), |counters| counters.sent(Kind::Rumors), 4 * 20)
}

fn known_rumors() -> Box<Work> {
    let (mut cluster, batch) = subscriber();
    batch.inputs().for_each(|input| cluster.input(input));
    cluster.drain();
    Work::new(cluster, batch, |counters| counters.rumors_known, 10 * RUMORS_IN_FULL)
}

/// Makes a node that has received new rumors, and has not sent them to others yet.
fn waiting_rumors() -> Box<Work> {
    let (mut cluster, batch) = subscriber();
    batch.inputs().for_each(|input| cluster.input(input));
    // Four members get a copy of each rumor. In one case, the member that sent the rumor is one of them, and gets none.
    Work::new(cluster, Batch::default(), |counters| counters.sent(Kind::Rumors), 4 * 10 * RUMORS_IN_FULL - 1)
}

#[library_benchmark]
#[bench::known_claims(setup = known_claims, config = near(counts::KNOWN_CLAIMS), teardown = check)]
#[bench::new_claims(setup = new_claims, config = near(counts::NEW_CLAIMS), teardown = check)]
#[bench::suspicions(setup = suspicions, config = near(counts::SUSPICIONS), teardown = check)]
#[bench::known_rumors(setup = known_rumors, config = near(counts::KNOWN_RUMORS), teardown = check)]
#[bench::new_rumors(setup = new_rumors, config = near(counts::NEW_RUMORS), teardown = check)]
fn receive(mut work: Box<Work>) -> Box<Work> {
    let Work { cluster, batch, .. } = &mut *work;
    for input in batch.inputs() {
        cluster.input(black_box(input));
    }
    work
}

#[library_benchmark]
#[bench::ping_and_ack(setup = pings, config = near(counts::PING_AND_ACK), teardown = check)]
#[bench::lone_rumors(setup = lone_rumors, config = near(counts::LONE_RUMORS), teardown = check)]
fn answer(mut work: Box<Work>) -> Box<Work> {
    let Work { cluster, batch, .. } = &mut *work;
    let mut buf = [0; DATAGRAM];
    for input in batch.inputs() {
        cluster.input(black_box(input));
        while black_box(cluster.node.poll_transmit(cluster.now, &mut buf)).is_some() {}
    }
    work
}

#[library_benchmark]
#[bench::publications(setup = publisher, config = near(counts::PUBLICATIONS), teardown = check)]
fn publish(mut work: Box<Work>) -> Box<Work> {
    let (cluster, mut buf) = (&mut work.cluster, [0; DATAGRAM]);
    let publication = Publication { topic: Topic::from_u64(1), class: Class::Urgent, payload: &[0x5a; 64] };
    for _ in 0..20 {
        cluster.input(black_box(Input::Publish(publication)));
        while black_box(cluster.node.poll_transmit(cluster.now, &mut buf)).is_some() {}
    }
    work
}

#[library_benchmark]
#[bench::full_acks(setup = waiting_acks, config = near(counts::FULL_ACKS), teardown = check)]
#[bench::copies(setup = waiting_rumors, config = near(counts::COPIES), teardown = check)]
fn send(mut work: Box<Work>) -> Box<Work> {
    let mut buf = [0; DATAGRAM];
    while black_box(work.cluster.node.poll_transmit(work.cluster.now, &mut buf)).is_some() {}
    work
}

/// The datagrams that a node sends in one turn.
type Sent = [(Option<Transmit>, [u8; DATAGRAM]); 16];

/// Hands an input to the node, and takes out what it sends. In [`live`] only the instructions of this function count.
#[inline(never)]
fn turn(cluster: &mut Cluster, input: Input<'_>, sent: &mut Sent) {
    cluster.input(input);
    for (transmit, buf) in sent {
        *transmit = cluster.node.poll_transmit(cluster.now, buf);
        if transmit.is_none() {
            black_box(cluster.node.poll_timeout());
            return;
        }
    }
    panic!("more datagrams than expected");
}

// Lets each datagram of the batch arrive in another second. The peers answer the node's own pings.
#[library_benchmark]
#[bench::quiet_minute(
    setup = minute,
    config = limited(counts::QUIET_MINUTE, EntryPoint::Custom("*::turn".to_owned())),
    teardown = check
)]
#[bench::digests(
    setup = fresh_origins,
    config = limited(counts::DIGESTS, EntryPoint::Custom("*::turn".to_owned())),
    teardown = check
)]
fn live(mut work: Box<Work>) -> Box<Work> {
    let Work { cluster, batch, .. } = &mut *work;
    let mut sent: Sent = [const { (None, [0; DATAGRAM]) }; 16];
    for ping in batch.inputs() {
        let until = cluster.now + Span::secs(1);
        turn(cluster, ping, &mut sent);
        while let Some(due) = cluster.node.poll_timeout().filter(|due| *due <= until) {
            cluster.now = cluster.now.max(due);
            turn(cluster, Input::Tick, &mut sent);
            let mut answers = Batch::default();
            for (transmit, bytes) in &sent {
                let Some(transmit) = transmit else { break };
                cluster.answer_later(transmit.to, &bytes[..transmit.len], &mut answers);
            }
            for answer in answers.inputs() {
                turn(cluster, answer, &mut sent);
            }
        }
        cluster.now = until;
    }
    work
}

/// Makes a node that has sent new rumors to others, and still has to gossip digests of them.
fn fresh_origins() -> Box<Work> {
    let (mut cluster, rumors) = subscriber();
    rumors.inputs().for_each(|input| cluster.input(input));
    cluster.drain();
    let batch = cluster.pings(2, &mut Rng::from_seed(2));
    Work::new(cluster, batch, |counters| counters.sent(Kind::Ack), 2)
}

fn minute() -> Box<Work> {
    let (cluster, batch) = quiet(|cluster, dice| cluster.pings(60, dice));
    Work::new(cluster, batch, |counters| counters.sent(Kind::Ack), 60)
}

/// The number of members that have written the shared key that is read.
const WRITERS: usize = 500;
/// The numbers of two merge rules in `docs/spec/wire.md`.
const RULE_COUNTER: u8 = 4;
const RULE_SET: u8 = 5;

/// Makes a node that holds a shared key of many writers. [`Cluster::contribute`] explains the arguments.
fn with_shared_key(rule: u8, content: &[u8]) -> Box<Cluster> {
    let mut cluster = Box::new(Cluster::quiet(1_000));
    cluster.contribute(WRITERS, rule, content);
    cluster
}

fn counter() -> Box<Cluster> {
    with_shared_key(RULE_COUNTER, &1_i64.to_le_bytes())
}

fn set() -> Box<Cluster> {
    let (elements, removals, generation, version) = (1, 0, 1_u32.to_le_bytes(), 1_u32.to_le_bytes());
    with_shared_key(RULE_SET, &[&[elements, removals][..], &generation, &version, b"\x01x"].concat())
}

#[library_benchmark]
#[bench::counter(setup = counter, config = near(counts::READ_COUNTER))]
#[bench::set(setup = set, config = near(counts::READ_SET))]
fn read_shared(cluster: Box<Cluster>) -> Box<Cluster> {
    let key = key_of(0);
    let count = match cluster.node.shared(key.as_bytes()) {
        Some((_, SharedValue::Number(sum))) => sum as usize,
        Some((_, SharedValue::Set)) => cluster.node.shared_elements(key.as_bytes()).count(),
        other => panic!("neither a counter nor a set: {other:?}"),
    };
    assert_eq!(count, WRITERS);
    cluster
}

/// The size of the histories of long work.
const KEYS: u32 = 4_096;

/// Passes one call of a history through [`counted`].
struct OneCall {
    calls_before: usize,
}

impl Meter for OneCall {
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
        let is_it = self.calls_before == 0;
        self.calls_before = self.calls_before.wrapping_sub(1);
        if is_it {
            counted(node, call)
        } else {
            call(node)
        }
        is_it.into()
    }
}

/// In [`longest_call`] only the instructions of this function count.
#[inline(never)]
fn counted(node: &mut Node, call: &mut dyn FnMut(&mut Node)) {
    call(node);
    black_box(node);
}

fn near_call(measured: u64) -> LibraryBenchmarkConfig {
    limited(measured, EntryPoint::Custom("instructions::counted".to_owned()))
}

/// A history, its size, and the call of it that is counted.
type Chosen = (History, u32, OneCall);

fn named(name: &str) -> History {
    HISTORIES.into_iter().find(|(other, _)| *other == name).expect("there is such a history").1
}

/// Plays a history about keys to find the call that touches the most entries.
fn busiest(name: &str) -> Chosen {
    busiest_of(named(name), KEYS, &mut Entries, |_| true)
}

/// Does the same among the calls that receive a datagram. They do more with each entry than a job.
fn busiest_datagram(name: &str) -> Chosen {
    busiest_of(named(name), KEYS, &mut Entries, |call| call.method == "receive")
}

fn busiest_in_chain() -> Chosen {
    busiest_of(long_work::chain, 30, &mut Entries, |_| true)
}

/// Finds the call that delivers the most rumors while the other tables are full.
fn busiest_delivery() -> Chosen {
    busiest_of(long_work::tables, KEYS, &mut long_work::Rumors, |_| true)
}

fn busiest_of(history: History, size: u32, meter: &mut dyn Meter, is_wanted: fn(&Call) -> bool) -> Chosen {
    let calls = history(meter, size).calls.into_iter().enumerate().filter(|(_, call)| is_wanted(call));
    let busiest = calls.max_by_key(|(_, call)| call.cost);
    (history, size, OneCall { calls_before: busiest.expect("there are calls").0 })
}

#[library_benchmark]
#[bench::folds(args = ("folds"), setup = busiest, config = near_call(counts::LONGEST_IN_FOLDS))]
#[bench::attributes(args = ("attributes"), setup = busiest, config = near_call(counts::LONGEST_IN_ATTRIBUTES))]
#[bench::removals(args = ("removals"), setup = busiest, config = near_call(counts::LONGEST_IN_REMOVALS))]
#[bench::sets(args = ("sets"), setup = busiest, config = near_call(counts::LONGEST_IN_SETS))]
#[bench::values(args = ("values"), setup = busiest, config = near_call(counts::LONGEST_IN_VALUES))]
#[bench::page(args = ("attributes"), setup = busiest_datagram, config = near_call(counts::LONGEST_PAGE))]
#[bench::chain(setup = busiest_in_chain, config = near_call(counts::LONGEST_IN_CHAIN))]
#[bench::tables(setup = busiest_delivery, config = near_call(counts::LONGEST_IN_TABLES))]
fn longest_call((history, size, mut meter): Chosen) {
    assert_eq!(history(&mut meter, size).calls.iter().map(|call| call.cost).sum::<u64>(), 1, "one call is counted");
}

/// Writes a datagram to decode, and returns it with the values that its checksum covers.
fn datagram(write: impl FnOnce(&mut Cluster, &mut Rng) -> Batch) -> (Vec<u8>, Binding) {
    let mut cluster = Cluster::quiet(100);
    let batch = write(&mut cluster, &mut Rng::from_seed(1));
    let Some(Input::Datagram { from, bytes }) = batch.inputs().next() else { panic!("a batch of one datagram") };
    (bytes.to_vec(), cluster.binding_from(from))
}

fn ping() -> (Vec<u8>, Binding) {
    datagram(|cluster, dice| cluster.pings(1, dice))
}

fn claims() -> (Vec<u8>, Binding) {
    datagram(|cluster, dice| cluster.redundant_claims(1, dice))
}

#[library_benchmark]
#[bench::ping(setup = ping, config = near(counts::DECODE_PING))]
#[bench::claims(setup = claims, config = near(counts::DECODE_CLAIMS))]
fn decode((bytes, binding): (Vec<u8>, Binding)) -> (Vec<u8>, usize) {
    let records = read(&bytes, &binding);
    (bytes, records)
}

library_benchmark_group!(
    name = paths,
    benchmarks = [answer, publish, receive, send, live, read_shared, longest_call, decode]
);
main!(library_benchmark_groups = paths);
