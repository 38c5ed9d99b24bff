//! Opens the folders that real agents of earlier commits have written, which every later version must open whole.
//!
//! The `README.md` of each format in `folders` lists the commands that were played. The expected values follow from these commands. Never
//! change one to make a test pass, and never replace a folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use bruit::folder::{FILES, Folder};
use bruit::seal::Key;
use bruit::{Config, Limits, MergeRule, NodeId, Notice, Profile, SharedOp, SharedWrite, Span, Voters};

use super::support::{Files, Net, START, Setup, attribute, shared, snapshot, value};
use crate::common::params::params_with;

const HOSTS: [usize; 3] = [0, 1, 2];
const HOUR: Span = Span::secs(3_600);
const MONTH: Span = Span::secs(30 * 24 * 3_600);

/// The times between the end of a recording and the start of the nodes. After the first, the folders still have their
/// tombstones and absent members. The second is beyond the times to live of an hour, and the third beyond all.
const DOWNTIMES: [Span; 3] = [Span::secs(10), Span::secs(2 * 3_600), Span::secs(400 * 24 * 3_600)];

/// The folders of the agents `n0`, `n1` and `n2` of one cluster.
struct Sample {
    dir: &'static str,
    /// The wall clock in the newest snapshot.
    ended_ms: u64,
    state_keys: u32,
    voters: Option<Voters>,
    /// Whether the agents had the encryption key of the bytes 0 to 31.
    is_sealed: bool,
    /// Returns the contents of the folders of some hosts together, after a downtime.
    contents: fn(&[usize], Span) -> Contents,
}

const FOLDS: Sample = Sample {
    dir: "1/folds",
    ended_ms: 1_799_403_383_956,
    state_keys: 128,
    voters: Voters::new(3),
    is_sealed: false,
    contents: folds,
};
const MIXED: Sample = Sample {
    dir: "1/mixed",
    ended_ms: 1_799_403_598_720,
    state_keys: 256,
    voters: None,
    is_sealed: false,
    contents: mixed,
};
const MIXED_FOLDED: Sample =
    Sample { dir: "1/mixed-folded", ended_ms: 1_799_403_732_241, contents: mixed_folded, ..MIXED };
const FORMAT_2: Sample = Sample {
    dir: "2",
    ended_ms: 1_799_550_709_497,
    is_sealed: true,
    state_keys: 128,
    voters: Voters::new(3),
    contents: format_2,
};

/// The expected values of all keys that were ever written.
#[derive(Default)]
struct Contents {
    counters: BTreeMap<String, i64>,
    sets: BTreeMap<String, BTreeSet<String>>,
    /// The shared keys with other rules. The values of a conflict are sorted, and joined by `|`.
    values: BTreeMap<&'static str, (MergeRule, &'static str)>,
    /// The shared keys that were unset or have expired.
    absent: BTreeSet<String>,
    /// The owner, key and value of each attribute.
    attributes: Vec<(&'static str, &'static str, Option<&'static str>)>,
}

impl Contents {
    fn add(&mut self, key: &str, amount: i64) {
        self.absent.remove(key);
        *self.counters.entry(key.into()).or_default() += amount;
    }

    fn insert(&mut self, key: &str, elements: &[&str]) {
        self.absent.remove(key);
        self.sets.entry(key.into()).or_default().extend(elements.iter().map(|element| element.to_string()));
    }

    fn remove(&mut self, key: &str, element: &str) {
        assert!(self.sets.get_mut(key).is_some_and(|set| set.remove(element)), "{key} has no {element}");
    }

    fn set(&mut self, key: &'static str, rule: MergeRule, value: &'static str) {
        self.absent.remove(key);
        self.values.insert(key, (rule, value));
    }

    fn unset(&mut self, keys: &[&str]) {
        for key in keys {
            self.counters.remove(*key);
            self.sets.remove(*key);
            self.values.remove(*key);
            self.absent.insert(key.to_string());
        }
    }

    fn set_unless_expired(&mut self, key: &'static str, ttl: Span, down: Span) {
        if down < ttl { self.set(key, MergeRule::Conflict, "held") } else { self.unset(&[key]) }
    }
}

fn large_element(nth: usize) -> String {
    format!("{nth:03}{}", "x".repeat(37))
}

fn folds(hosts: &[usize], down: Span) -> Contents {
    let (has_n0, has_n1) = (hosts.contains(&0), hosts.contains(&1));
    let mut all = Contents::default();
    all.set("conflict", MergeRule::Conflict, "left|right");
    all.set("plain", MergeRule::Conflict, "one");
    all.set("late-unset", MergeRule::Conflict, "x");
    all.set("latest", MergeRule::Latest, "second");
    all.set("max", MergeRule::Max, "9");
    all.set("min", MergeRule::Min, "3");
    all.add("counter", 40 + 2 - 12);
    all.add("again", 3);
    all.insert("set", &["b", "c", "d"]);
    for nth in (0..90).filter(|nth| nth % 10 != 0) {
        all.insert("large", &[&large_element(nth)]);
    }
    for nth in 0..16 {
        all.add(&format!("f{nth}"), 8 * (nth + 1));
    }
    all.add("f0", 100);
    all.unset(&["f1", "unset-value", "unset-counter", "unset-set", "unset-max", "expired"]);
    all.set_unless_expired("hour", HOUR, down);
    all.set_unless_expired("month", MONTH, down);
    all.attributes = vec![
        ("n0", "rack", Some(if has_n0 { "moved" } else { "r0" })),
        ("n1", "rack", Some("r1")),
        ("n2", "rack", Some("r2")),
        ("n0", "lease", (down < HOUR).then_some("held")),
        ("n0", "load", None),
        ("n1", "removed", None),
    ];

    // The writes after the end of n2.
    if has_n0 || has_n1 {
        all.add("counter", 100);
        all.remove("set", "b");
        all.remove("large", &large_element(61));
        all.set("plain", MergeRule::Conflict, "two");
        all.unset(&["late-unset", "f2"]);
        for nth in 3..16 {
            all.add(&format!("f{nth}"), 3 * (nth + 1));
        }
    }

    // The writes on the two sides of the last partition.
    if has_n0 {
        all.add("counter", 1_000);
        all.insert("set", &["e"]);
        all.set("max", MergeRule::Max, "11");
    }
    if has_n1 {
        all.add("counter", 10_000);
        all.remove("set", "c");
        all.set("min", MergeRule::Min, "1");
        all.set("latest", MergeRule::Latest, "third");
    }
    all
}

/// Each writer has its own digit in the counters, so a wrong sum shows whose amount is missing or counted twice.
fn mixed(hosts: &[usize], down: Span) -> Contents {
    // n1 ended during the partition.
    let has_healed = hosts != [1];
    let mut all = Contents::default();
    for nth in 0..6 {
        let (counter, set) = (format!("c{nth}"), format!("s{nth}"));
        all.add(&counter, 111_111);
        all.insert(&set, &["early", "w1", "inexact", "w2", "o18", "n1", "direct", "w3"]);
        if nth % 2 == 0 {
            all.add(&counter, 100_000);
            all.insert(&set, &["cut"]);
        }
        if has_healed {
            all.add(&counter, 11_000_000);
            all.insert(&set, &["n2", "late"]);
            all.remove(&set, "inexact");
            all.remove(&set, "direct");
        }
    }
    all.set("conflict", MergeRule::Conflict, if has_healed { "left|right" } else { "left" });
    all.set("old-value", MergeRule::Conflict, "old");
    all.set("new-value", MergeRule::Conflict, "new");
    all.set("overwritten", MergeRule::Conflict, "old");
    all.set("latest", MergeRule::Latest, "second");
    all.set("max", MergeRule::Max, "9");
    all.set("min", MergeRule::Min, "3");
    all.unset(&["unset-value", "unset-counter", "unset-set"]);
    all.set_unless_expired("hour", HOUR, down);
    all.attributes = vec![("o4", "rack", Some("old")), ("n1", "pad", None)];
    all
}

fn mixed_folded(_: &[usize], down: Span) -> Contents {
    let mut all = mixed(&HOSTS, down);
    for nth in 0..40 {
        all.add(&format!("f{nth}"), 6);
    }
    all
}

fn format_2(hosts: &[usize], down: Span) -> Contents {
    let mut all = Contents::default();
    for nth in 0..16 {
        all.add(&format!("f{nth}"), 6 * (nth + 1));
    }
    all.add("f0", 100);
    all.add("counter", 40 + 2 - 12);
    all.insert("set", &["b", "c", "d"]);
    all.set("conflict", MergeRule::Conflict, "left|right");
    all.set("plain", MergeRule::Conflict, "one");
    all.set("latest", MergeRule::Latest, "second");
    all.set("max", MergeRule::Max, "9");
    all.set("min", MergeRule::Min, "3");
    all.unset(&["f1", "unset-value", "unset-counter", "unset-set", "expired"]);
    all.set_unless_expired("covered", HOUR, down);
    all.set_unless_expired("hour", HOUR, down);
    all.set_unless_expired("month", MONTH, down);
    all.attributes =
        vec![("n0", "rack", Some("r0")), ("n1", "rack", Some("r1")), ("n2", "rack", Some("r2")), ("n1", "load", None)];

    // The writes after n2 had left.
    if hosts != [2] {
        all.add("counter", 100);
        all.remove("set", "b");
        all.set("plain", MergeRule::Conflict, "two");
        all.set("max", MergeRule::Max, "11");
        all.unset(&["f2"]);
    }
    all
}

/// Nodes that were started from the folders of a sample, and the values that they must show.
struct Opened {
    net: Net,
    hosts: Vec<usize>,
    expected: Contents,
    /// The wall clock at the start of the nodes.
    started_ms: u64,
    /// Describes the case in the message of a failure.
    case: String,
}

impl Sample {
    /// Returns the settings of the agent, without its seed. So only the stored addresses lead to the other hosts.
    fn setup(&self, host: usize) -> Setup {
        let limits = Limits { members: 16, state_keys: self.state_keys, ..Limits::default() };
        let mut params = params_with(&Config::new(Profile::Local), &limits);
        if let Some(voters) = self.voters.clone() {
            params = params.with_voters(voters);
        }
        if self.is_sealed {
            let key = Key::from_bytes(&core::array::from_fn(|at| at as u8));
            params = params.with_sealing(key.into()).expect("rumors are short enough");
        }
        Setup { seeds: Vec::new(), params, ..Setup::of(host) }
    }

    fn files(&self, host: usize) -> Files {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/snapshots/folders/{}/n{host}", self.dir));
        let all = FILES.iter().map(|name| (*name, fs::read(dir.join(name)).expect("it is committed"))).collect();
        Files { all, ..Files::default() }
    }

    /// Starts some hosts. Their wall clock follows from the sample, and not from today's date.
    fn open(&self, hosts: &[usize], down: Span, seed: u64) -> Opened {
        let case = format!("{}, hosts {hosts:?}, down for {down:?}, seed {seed}", self.dir);
        let (mut net, started_ms) = (Net::new(HOSTS.map(|host| self.setup(host))), self.ended_ms + down.as_millis());
        for &host in hosts {
            let mut node = net.hosts[host].setup.node(1_000 * (seed + 1) + host as u64, START);
            let folder = Folder::open(self.files(host), &mut node, START, started_ms);
            let folder = folder.unwrap_or_else(|error| panic!("{case}: {error}"));
            node.join(START, &[]).expect("it is new");
            net.launch(host, node, Some(folder));
        }
        Opened { net, hosts: hosts.to_vec(), expected: (self.contents)(hosts, down), started_ms, case }
    }

    fn check_each_alone(&self) {
        for down in DOWNTIMES {
            for host in HOSTS {
                let mut opened = self.open(&[host], down, 0);
                opened.check("at the start");
                opened.settle_and_check("after the node has founded a cluster");
            }
        }
    }

    fn check_together(&self) {
        for (seed, down) in (0..).zip(DOWNTIMES) {
            let mut opened = self.open(&HOSTS, down, seed);
            opened.unite_and_check("united");
            opened.write_further();
            for host in HOSTS {
                opened.net.crash(host);
                opened.net.start(host);
            }
            opened.check("restarted from the new snapshots");
            opened.unite_and_check("united again");
        }
    }
}

impl Opened {
    #[track_caller]
    fn check(&mut self, when: &str) {
        for &host in &self.hosts {
            let at = format!("at n{host}, {when} ({})", self.case);
            let is_loss = |notice: &&Notice| {
                matches!(notice, Notice::WriteDropped { .. } | Notice::FileDamaged { .. } | Notice::StoreFailed { .. })
            };
            assert_eq!(self.net.hosts[host].notices.iter().find(is_loss), None, "{at}");

            let (now, node) = (self.net.now(), &*self.net.node(host));
            let held = |key: &str| {
                let mut text = value(node, key)?;
                if text == "conflict" {
                    let counting = node.shared_contributions(key.as_bytes()).filter(|it| !it.dominated);
                    let mut values: Vec<_> = counting.map(|it| String::from_utf8_lossy(it.said)).collect();
                    values.sort();
                    text = values.join("|");
                }
                Some((node.shared(key.as_bytes())?.0, text))
            };
            for (key, sum) in &self.expected.counters {
                assert_eq!(held(key), Some((MergeRule::Counter, sum.to_string())), "{key} {at}");
            }
            for (key, set) in &self.expected.sets {
                // An element is listed once for each contribution that has it.
                let elements = node.shared_elements(key.as_bytes()).map(|it| String::from_utf8_lossy(it).into_owned());
                assert_eq!(&elements.collect::<BTreeSet<_>>(), set, "{key} {at}");
                assert_eq!(held(key).map(|(rule, _)| rule), Some(MergeRule::Set), "{key} {at}");
            }
            for (key, (rule, text)) in &self.expected.values {
                assert_eq!(held(key), Some((*rule, text.to_string())), "{key} {at}");
            }
            for key in &self.expected.absent {
                assert_eq!(held(key), None, "{key} {at}");
            }
            for (owner, key, text) in &self.expected.attributes {
                assert_eq!(attribute(node, now, owner, key).as_deref(), *text, "{key} of {owner} {at}");
            }
        }
    }

    /// Leaves the nodes time to spread their writes, drop overwritten entries and store a snapshot. Then checks them.
    #[track_caller]
    fn settle_and_check(&mut self, when: &str) {
        self.net.run_for(Span::secs(8));
        self.check(when);
    }

    #[track_caller]
    fn unite_and_check(&mut self, when: &str) {
        self.net.run_until(&self.case, Span::secs(60), |net| net.are_united(&HOSTS));
        self.settle_and_check(when);
    }

    fn write(&mut self, host: usize, key: &str, rule: MergeRule, op: SharedOp<'_>) {
        let now = self.net.now();
        let write = SharedWrite { wall_ms: self.started_ms + now.since(START).as_millis(), ..shared(key, rule, op) };
        if let Err(refusal) = self.net.node(host).write_shared(now, write) {
            panic!("n{host} refuses {op:?} for {key}: {refusal} ({})", self.case);
        }
    }

    /// Changes, unsets and writes again the stored keys. Each step is made by another host than the one before.
    fn write_further(&mut self) {
        // All counters together would not fit into the small stores without a fold.
        let counters: Vec<_> = self.expected.counters.keys().take(8).cloned().collect();
        let sets = self.expected.sets.clone();

        for key in &counters {
            self.write(1, key, MergeRule::Counter, SharedOp::Add(7));
            self.expected.add(key, 7);
        }
        for (key, set) in &sets {
            self.write(1, key, MergeRule::Set, SharedOp::Insert(b"further"));
            self.expected.insert(key, &["further"]);
            for element in set.iter().step_by(2) {
                self.write(2, key, MergeRule::Set, SharedOp::Remove(element.as_bytes()));
                self.expected.remove(key, element);
            }
        }
        for (key, rule, text) in [
            ("conflict", MergeRule::Conflict, "settled"),
            ("latest", MergeRule::Latest, "further"),
            ("max", MergeRule::Max, "12"),
        ] {
            self.write(0, key, rule, SharedOp::Set(text.as_bytes()));
            self.expected.set(key, rule, text);
        }
        // The stored minimum is lower, and stays.
        self.write(0, "min", MergeRule::Min, SharedOp::Set(b"4"));
        self.settle_and_check("after further writes");

        // Every other key keeps its stored entries, so that the next snapshots have them too.
        let counters: Vec<_> = counters.iter().step_by(2).map(|key| (key, MergeRule::Counter)).collect();
        let sets: Vec<_> = sets.keys().step_by(2).map(|key| (key, MergeRule::Set)).collect();
        for (key, rule) in counters.iter().chain(&sets) {
            self.write(2, key, *rule, SharedOp::Unset);
            self.expected.unset(&[key]);
        }
        self.settle_and_check("after unsets");

        for (key, rule) in counters {
            self.write(0, key, rule, SharedOp::Add(5));
            self.expected.add(key, 5);
        }
        for (key, rule) in sets {
            self.write(0, key, rule, SharedOp::Insert(b"w1"));
            self.expected.insert(key, &["w1"]);
        }
        self.settle_and_check("after writes to unset keys");
    }
}

#[test]
fn each_folder_with_folds_opens_alone() {
    FOLDS.check_each_alone();
}

#[test]
fn the_folders_with_folds_agree_and_take_writes() {
    FOLDS.check_together();
}

#[test]
fn each_folder_of_a_voter_has_the_seats() {
    let voters = BTreeSet::from(["n0", "n1", "n2"].map(NodeId::from_name));
    for sample in [FOLDS, FORMAT_2] {
        for host in HOSTS {
            let mut opened = sample.open(&[host], DOWNTIMES[0], 0);
            assert_eq!(BTreeSet::from_iter(opened.net.node(host).seated_voters().iter().copied()), voters);
        }
    }
}

#[test]
fn each_folder_of_format_2_opens_alone() {
    FORMAT_2.check_each_alone();
}

#[test]
fn the_folders_of_format_2_agree_and_take_writes() {
    FORMAT_2.check_together();
}

/// A node shows the ends of publishers only to members that have missed them, and in its next snapshot.
#[test]
fn each_folder_of_format_2_has_the_ends_of_publishers() {
    const LAST_RUMOR: u8 = 30;
    for host in HOSTS {
        let mut opened = FORMAT_2.open(&[host], DOWNTIMES[0], 0);
        opened.settle_and_check("after the node has founded a cluster");
        let now = opened.net.now();
        let (stored, mut ends) = (snapshot(opened.net.node(host), now), BTreeMap::new());
        let mut rest = &stored[..];
        while let Some((&[kind, len @ ..], after)) = rest.split_first_chunk::<5>() {
            let body;
            (body, rest) = after.split_at(u32::from_le_bytes(len) as usize);
            if kind == LAST_RUMOR && body[12] > 0 {
                ends.insert(u64::from_le_bytes(*body.first_chunk().expect("an origin")), body[12]);
            }
        }
        let expected = [("p", 3), ("n0", 2)].map(|(name, sequence)| (NodeId::from_name(name).as_u64(), sequence));
        assert_eq!(ends, expected.into(), "at n{host}");
    }
}

#[test]
fn each_mixed_folder_opens_alone() {
    MIXED.check_each_alone();
}

#[test]
fn the_mixed_folders_agree_and_take_writes() {
    MIXED.check_together();
}

#[test]
fn a_fold_counts_each_stored_copy_once() {
    let mut opened = MIXED.open(&HOSTS, DOWNTIMES[0], 0);
    opened.unite_and_check("united");
    let now = opened.net.now();
    opened.net.node(0).remove_missing(now).expect("it is a member");
    // Each start of n1 is a new writer, so the store fills up.
    for _ in 0..4 {
        for key in (0..40).map(|nth| format!("f{nth}")) {
            opened.write(1, &key, MergeRule::Counter, SharedOp::Add(1));
            opened.expected.add(&key, 1);
        }
        opened.settle_and_check("while the store fills up");
        opened.net.crash(1);
        opened.net.start(1);
        opened.unite_and_check("after a restart of n1");
    }
    // The fold may wait `down_retention` for the agents that were killed.
    opened.net.run_until("a fold", Span::secs(180), |net| net.node(0).folding().checkpoints > 0);
    opened.settle_and_check("after the fold");
    opened.write_further();
}

#[test]
fn each_folded_mixed_folder_opens_alone() {
    MIXED_FOLDED.check_each_alone();
}

#[test]
fn the_folded_mixed_folders_agree_and_take_writes() {
    MIXED_FOLDED.check_together();
}
