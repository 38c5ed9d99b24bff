//! Plays random sequences of faults and commands (histories) from fixed seeds, and checks the rules that must always
//! hold. CI plays hundreds more with the command `bruit`. A second test checks that a printed history can be played
//! again exactly.

use bruit::DropReason;
use bruit::wire::Kind;
use bruit_histories::check::Promise;
use bruit_histories::swarm::{History, Interpreter, Report, Setup, Size, Step, run};

/// The counters and events that must occur at least once, so that the histories cover them. Commands and drop reasons
/// are checked too, but are not listed here. Two counters of rumors are missing, because no node sends implausible
/// sequence numbers here, and the tables have room for all publishers.
const EXERCISED: [(&str, &str); 64] = [
    ("network", "lost"),
    ("network", "cut"),
    ("network", "duplicated"),
    ("network", "refused"),
    ("network", "nowhere"),
    ("network", "too_long"),
    ("network", "queue_lost"),
    ("network", "inbox_lost"),
    ("counter", "second_pings"),
    ("counter", "ping_requests"),
    ("counter", "probes_failed"),
    ("counter", "probes_repeated"),
    ("counter", "probes_skipped"),
    ("counter", "relays"),
    ("counter", "relays_refused"),
    ("counter", "kernel_evidence"),
    ("counter", "suspicions"),
    ("counter", "confirmations"),
    ("counter", "verdicts_put_off_by_life"),
    ("counter", "verdicts_put_off_by_doubt"),
    ("counter", "lag_extensions"),
    ("counter", "deaths_declared"),
    ("counter", "deaths_heard"),
    ("counter", "refutations"),
    ("counter", "claims_need_profile"),
    ("counter", "eager_held"),
    ("counter", "budget_held"),
    ("counter", "pages_received"),
    ("counter", "late_answers"),
    ("counter", "repairs_begun"),
    ("counter", "repaired"),
    ("counter", "revivals_tried"),
    ("counter", "rumors_published"),
    ("counter", "rumors_new"),
    ("counter", "rumors_known"),
    ("counter", "rumors_delivered"),
    ("counter", "rumors_lost"),
    ("counter", "rumors_pushed"),
    ("counter", "rumors_told"),
    ("counter", "rumors_held_back"),
    ("counter", "rumors_supplied"),
    ("counter", "rumors_asked"),
    ("counter", "rumors_evicted_early"),
    ("counter", "rumors_too_old"),
    ("counter", "origins_forgotten"),
    ("counter", "rumor_walks"),
    ("counter", "state_written"),
    ("counter", "state_new"),
    ("counter", "state_known"),
    ("counter", "state_gaps"),
    ("counter", "state_told"),
    ("counter", "state_pushed"),
    ("counter", "state_repairs"),
    ("counter", "state_diverged"),
    ("counter", "state_conflicts"),
    ("event", "rumor"),
    ("event", "rumors_lost"),
    ("event", "forgotten"),
    ("event", "join_refused"),
    ("event", "left"),
    ("event", "name_conflict"),
    ("event", "refuted"),
    ("event", "self_refuted"),
    ("event", "self_removed"),
];

/// The features that some histories must have.
const FEATURES: &[&str] = &[
    "all_fast",
    "some_fast",
    "slow_steps",
    "old_nodes",
    "many_writes",
    "no_zones",
    "one_zone",
    "small_zones",
    "large_zones",
    "mixed_zones",
    "short_down_after",
    "short_down_retention",
    "short_rumor_retention",
    "short_tombstone_retention",
    "encryption",
    "fences",
    "several_loops",
    "tiny_limits",
    "one_seed",
    "crowded_stores",
    "all_folders",
    "some_folders",
    "dense_traffic",
    "steady_traffic",
    "sparse_traffic",
];

/// The events of shared keys and data folders that some histories must have.
const SHARED: &str = "conflict latest max min counter set unset add insert remove ttl long confirmed_by_disk \
                      checkpoints_installed rival_checkpoint store_full";
const FOLDERS: &str = "opened snapshot_stored addition_stored snapshot_failed file_torn addition_torn change_dropped \
                       damaged restored cloned";
const QUESTIONS: &str = "answered dead no_handler silent calm disturbed";
const NOTICES: &str = "write_dropped fold_waits store_failed store_recovered file_damaged";

fn explained(report: &Report) -> String {
    let script = |failure: &bruit_histories::swarm::Failure| failure.shorter.as_ref().map(|s| s.script.clone());
    let of = |failure: &bruit_histories::swarm::Failure| {
        format!("seed {}: {}\n{}", failure.seed, failure.violation, script(failure).unwrap_or_default())
    };
    report.failures.iter().map(of).collect()
}

#[test]
fn random_histories_break_no_rule() {
    // Only seeds above 1,000 have long values, and replacements of all processes.
    let [mut report, later] =
        [1..538, 1_001..1_201].map(|seeds| run(&Setup { seeds, size: Size { nodes: 8, acts: 20 } }, &|_, _| ()));
    assert!(report.failures.is_empty() && later.failures.is_empty(), "{}{}", explained(&report), explained(&later));
    report.coverage.add(&later.coverage);
    let acts = Step::NAMES.iter().map(|name| ("act", *name));
    let acts = acts.chain(FEATURES.iter().map(|name| ("feature", *name)));
    let acts = acts.chain(Promise::ALL.iter().map(|promise| ("promise", promise.name())));
    let lists = [("shared", SHARED), ("folder", FOLDERS), ("notice", NOTICES), ("question", QUESTIONS)];
    let acts = acts.chain(lists.into_iter().flat_map(|(group, names)| names.split(' ').map(move |name| (group, name))));
    let drops = DropReason::ALL.iter().map(|reason| ("drop", reason.name()));
    // Random histories contain no averages, and only surveys of disks.
    let drawn = |kind: &&Kind| !matches!(kind, Kind::Survey | Kind::Surveyed | Kind::Averages);
    let sent = Kind::ALL.iter().filter(drawn).map(|kind| ("sent", kind.name()));
    let never: Vec<_> = EXERCISED
        .into_iter()
        .chain(acts)
        .chain(drops)
        .chain(sent)
        .filter(|(group, name)| report.coverage.of(group, name) == 0)
        .collect();
    assert!(never.is_empty(), "never exercised: {never:?}");
    // A correct member never sends what others take for impossible, whatever happens to it.
    let blamed = ["claims_implausible", "rumors_implausible"].map(|name| report.coverage.of("counter", name));
    assert_eq!(blamed, [0; 2]);
}

#[test]
fn printed_histories_replay_exactly() {
    for seed in 0..60 {
        let played = History::draw(seed, Size { nodes: 7, acts: 20 }).play(None);
        let mut interpreter = Interpreter::default();
        let mut lines = played.script.lines().skip(1);
        while let Some(line) = lines.next() {
            let command = line.strip_prefix("> ").unwrap_or_else(|| panic!("seed {seed}: nothing prints {line:?}"));
            for printed in interpreter.run(command) {
                assert_eq!(Some(&printed[..]), lines.next(), "seed {seed}: {command}");
            }
        }
        assert_eq!(interpreter.run("trace"), [format!("{:016x}", played.trace)], "seed {seed}\n{}", played.script);
    }
}
