//! Opens the sample folders in `tests/snapshots/folders`, which every later version must open whole.
//!
//! With `BRUIT_WRITE_SAMPLE=NAME` in the environment, the test first writes the folder of that name. Never replace the
//! folder of a released version: add one.

use std::fs;
use std::path::Path;

use bruit::folder::FILES;
use bruit::{MergeRule, NodeId, SharedOp, Span, Write};

use super::support::{Files, Net, START, Setup, attribute, durable, shared, snapshot, value};
use crate::common::bare::addr;

/// The time after the beginning of the test at which the folder is opened. It was written within the first minute.
const OPENED_AFTER: Span = Span::secs(120);

/// The number of counters whose sums are in a checkpoint.
const FOLDED: usize = 24;

fn long_value() -> String {
    (0..1_000).map(|nth| format!("line {nth}\n")).collect()
}

fn setup(host: usize) -> Setup {
    let limits = bruit::Limits { state_keys: 128, state_value: 16_000, ..bruit::Limits::for_members(8) };
    Setup { tags: vec![("role", "db")], ..Setup::of(host).with_limits(&limits) }
}

/// Writes keys of all kinds at the first two hosts.
fn write_keys(net: &mut Net) {
    use {MergeRule as Rule, SharedOp as Op};
    let rounds: [&[(usize, &str, Rule, Op<'_>)]; 2] = [
        &[
            (0, "conflict", Rule::Conflict, Op::Set(b"left")),
            (1, "conflict", Rule::Conflict, Op::Set(b"right")),
            (0, "latest", Rule::Latest, Op::Set(b"first")),
            (0, "max", Rule::Max, Op::Set(b"7")),
            (0, "min", Rule::Min, Op::Set(b"7")),
            (0, "counter", Rule::Counter, Op::Add(40)),
            (0, "set", Rule::Set, Op::Insert(b"a")),
            (0, "set", Rule::Set, Op::Insert(b"b")),
            (0, "unset", Rule::Counter, Op::Add(5)),
        ],
        &[
            (1, "latest", Rule::Latest, Op::Set(b"second")),
            (1, "max", Rule::Max, Op::Set(b"9")),
            (1, "min", Rule::Min, Op::Set(b"3")),
            (1, "counter", Rule::Counter, Op::Add(2)),
            (1, "set", Rule::Set, Op::Insert(b"c")),
            (1, "set", Rule::Set, Op::Remove(b"a")),
            (1, "unset", Rule::Counter, Op::Unset),
        ],
    ];
    net.write(1, durable("removed", "v"));
    for round in rounds {
        for (host, key, rule, op) in round {
            net.write_shared(*host, shared(key, *rule, *op));
        }
        net.run_for(Span::secs(2));
    }
    let now = net.now();
    for (key, ttl) in [("lease", 3_600), ("expired", 60)] {
        let write = shared(key, Rule::Latest, Op::Set(b"held"));
        net.node(1).write_shared_with_ttl(now, &write, Span::secs(ttl)).expect("room");
    }
    net.write(1, Write { durable: false, ..durable("load", "1") });
    net.write(1, Write { value: None, ..durable("removed", "") });
    net.write(1, durable("rack", "7"));
    net.node(0).set_tags(now, [("role", "db"), ("state", "draining")]).expect("room");
    net.run_for(Span::secs(2));
}

/// Returns a short snapshot of the node `first` with records of most kinds.
pub fn small_snapshot(first: &Setup) -> Vec<u8> {
    let mut net = Net::new([first.clone(), Setup::of(1)]).started();
    write_keys(&mut net);
    let now = net.now();
    snapshot(net.node(0), now)
}

/// Lets instances of the last host add to counters until these are folded. Then changes two of the sums.
fn write_checkpoint(net: &mut Net) {
    for _ in 0..4 {
        for nth in 0..FOLDED {
            net.write_shared(2, shared(&format!("f{nth}"), MergeRule::Counter, SharedOp::Add(1)));
        }
        net.run_for(Span::secs(2));
        let now = net.now();
        net.node(2).handle_input(now, bruit::Input::LeaveAtOnce).expect("it is a member");
        net.run_for(Span::secs(1));
        net.crash(2);
        net.start(2);
        net.run_for(Span::secs(2));
    }
    net.run_until("a checkpoint", Span::secs(10), |net| net.node(0).folding().checkpoints > 0);
    net.run_for(Span::secs(2));
    net.write_shared(1, shared("f0", MergeRule::Counter, SharedOp::Add(10)));
    net.write_shared(1, shared("f1", MergeRule::Counter, SharedOp::Unset));
}

fn write_folder(dir: &Path) {
    let mut net = Net::new((0..3).map(setup)).started();
    write_checkpoint(&mut net);
    write_keys(&mut net);
    net.write_shared(2, shared("long", MergeRule::Latest, SharedOp::Set(long_value().as_bytes())));
    net.run_for(Span::secs(3));
    net.node(0).request_snapshot();
    net.run_for(Span::secs(1));
    fs::create_dir_all(dir).expect("the sources are writable");
    net.disk(0).all.iter().for_each(|(name, file)| fs::write(dir.join(name), file).expect("there is room"));
}

/// Checks everything that a node has from some files of a sample.
fn check(dir: &Path, names: &[&'static str]) {
    let mut files = Files::default();
    files.all.extend(names.iter().map(|name| (*name, fs::read(dir.join(name)).expect("it is committed"))));
    let mut net = Net::new((0..3).map(|host| Setup { seeds: vec![], ..setup(host) }));
    (net.bare.now, net.hosts[0].files) = (START + OPENED_AFTER, Some(files));
    net.start(0);
    let (now, long, node) = (net.now(), long_value(), net.node(0));
    let expected = [
        ("conflict", MergeRule::Conflict, "conflict"),
        ("latest", MergeRule::Latest, "second"),
        ("max", MergeRule::Max, "9"),
        ("min", MergeRule::Min, "3"),
        ("counter", MergeRule::Counter, "42"),
        ("set", MergeRule::Set, "b,c"),
        ("lease", MergeRule::Latest, "held"),
        ("long", MergeRule::Latest, &long),
    ];
    for (key, rule, text) in expected {
        assert_eq!((node.shared(key.as_bytes()).map(|held| held.0), value(node, key)), (Some(rule), Some(text.into())));
    }
    let sums: Vec<_> = (0..FOLDED).map(|nth| value(node, &format!("f{nth}"))).collect();
    assert_eq!(sums[..2], [Some("14".into()), None]);
    assert!(sums[2..].iter().all(|sum| sum.as_deref() == Some("4")) && node.folding().checkpoints == 1, "{sums:?}");
    assert_eq!([value(node, "unset"), value(node, "expired")], [None, None]);
    assert_eq!(["rack", "load", "removed"].map(|key| attribute(node, now, "n1", key)), [Some("7".into()), None, None]);
    assert_eq!(node.me().tags().collect::<Vec<_>>(), [("role", "db"), ("state", "draining")]);

    net.run_for(Span::millis(500));
    assert_eq!(net.node(0).stranded().map(|stranded| (stranded.up, stranded.of)), Some((1, 3)));

    // The other hosts have neither seeds nor keys. Only the stored addresses lead to them.
    net.start(1);
    net.start(2);
    net.run_until("united", Span::secs(10), |net| net.are_united(&[0, 1, 2]));
    assert_eq!(net.node(0).member(NodeId::from_name("n2")).map(|member| member.addr), Some(addr(2)));
    assert_eq!((net.node(0).me().incarnation.generation(), &net.hosts[0].notices[..]), (3, &[][..]));
    net.write_shared(2, shared("counter", MergeRule::Counter, SharedOp::Add(1)));
    net.run_for(Span::secs(3));
    assert_eq!([0, 1].map(|host| value(net.node(host), "counter")), [Some("43".into()), Some("43".into())]);
    let later = now + Span::secs(3_600) - OPENED_AFTER + Span::secs(60);
    net.node(0).tick(later);
    assert_eq!(value(net.node(0), "lease"), None);
}

#[test]
fn every_sample_folder_opens_whole() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/snapshots/folders");
    if let Some(name) = std::env::var_os("BRUIT_WRITE_SAMPLE") {
        write_folder(&root.join(name));
    }
    assert!(root.join("1").join(FILES[0]).is_file());
    // The samples of agents have a folder for each, and their own tests.
    let dirs = fs::read_dir(root).expect("it is committed").map(|entry| entry.expect("it is readable").path());
    for dir in dirs.filter(|dir| dir.join(FILES[0]).is_file()) {
        for names in [&FILES[..], &FILES[..1], &FILES[1..]] {
            check(&dir, names);
        }
    }
}
