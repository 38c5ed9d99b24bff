//! Tests that updates spread as the theory of gossip predicts.

use bruit::{Profile, Span};
use bruit_sim::Latency;
use bruit_sim::experiment::spread::{Report, Setup, run};
use bruit_sim::experiment::{SetupError, Timing};
use bruit_sim::plan::Mode;

fn quick(nodes: u32, fanout: u32) -> Setup {
    let mut setup = Setup::new(Profile::Lan);
    (setup.base.nodes, setup.base.config.fanout, setup.runs.count) = (nodes, fanout, 25);
    setup
}

fn play(setup: &Setup) -> Report {
    run(setup, &|_, _| ()).expect("a good setup")
}

#[test]
fn push_rounds_match_the_recurrence() {
    let report = play(&quick(100, 3));
    let theory = report.theory.expect("in rounds there is one");
    for (ours, (mean, _)) in report.rounds_to.iter().zip(theory.rounds_to) {
        assert!((ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error, "seed 1: {ours:?} for {mean}");
    }
    // At the beginning only the source is informed, and after the first round three other nodes too. No datagram is
    // lost.
    let certain = report.coverage.iter().map(|c| (c.round, c.p5, c.p95)).take(2).collect::<Vec<_>>();
    assert_eq!(certain, [(0.0, 0.01, 0.01), (1.0, 0.04, 0.04)]);
    assert!(report.coverage.windows(2).all(|w| w[0].mean <= w[1].mean), "{:?}", report.coverage);
}

#[test]
fn each_datagram_is_counted_once() {
    // Fanout 2 in a cluster of three: the source informs both others in the first round, with two datagrams.
    let mut setup = quick(3, 2);
    setup.runs.count = 5;
    let report = play(&setup);
    let (datagrams, bytes) = report.sent_per_node;
    assert_eq!((report.rounds_to[2].mean, datagrams.min, datagrams.max), (1.0, 2.0 / 3.0, 2.0 / 3.0));
    // A datagram with one claim has 72 bytes: a header, one section and a checksum.
    assert_eq!(bytes.max, 72.0 * 2.0 / 3.0);
}

#[test]
fn dead_nodes_count_only_as_targets() {
    let mut setup = quick(100, 3);
    (setup.dead_permille, setup.base.link.loss_permille, setup.runs.count) = (300, 100, 20);
    let report = play(&setup);
    assert_eq!(report.living, 70);
    assert_eq!(report.coverage.last().map(|c| c.p5), Some(1.0));
    let (mean, _) = report.theory.expect("in rounds there is one").rounds_to[2];
    let ours = report.rounds_to[2];
    assert!((ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error, "seed 1: {ours:?} for {mean}");
}

#[test]
fn event_timing_matches_its_theory() {
    let mut setup = quick(100, 3);
    setup.timing = Timing::Event;
    let report = play(&setup);
    let (mean, _) = report.theory.expect("without forwarding there is one").rounds_to[2];
    let ours = report.rounds_to[2];
    assert!((ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error, "seed 1: {ours:?} for {mean}");
    setup.eager = true;
    let eager = play(&setup);
    assert!(eager.rounds_to[2].mean < 0.5 * ours.mean, "seed 1: {:?} for {ours:?}", eager.rounds_to[2]);
}

#[test]
fn same_seed_gives_the_same_run() {
    let setup = quick(20, 2);
    let one = play(&setup);
    assert_eq!(one, play(&setup));
    let mut later = setup.clone();
    later.runs.seed += 1;
    assert_ne!(one.trace_hash, play(&later).trace_hash);
}

#[test]
fn pull_rounds_match_the_recurrence() {
    for (mode, fanout) in [(Mode::Pull, 1), (Mode::Pull, 3), (Mode::PushPull, 1), (Mode::PushPull, 3)] {
        let setup = Setup { mode, ..quick(100, fanout) };
        let report = play(&setup);
        let theory = report.theory.expect("in rounds there is one");
        for (ours, (mean, p99)) in report.rounds_to.iter().zip(theory.rounds_to) {
            let near = (ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error && ours.p99 <= p99 + 1.0;
            assert!(near, "{mode:?} {fanout}, seed 1: {ours:?} for {mean}, {p99}");
        }
    }
}

#[test]
fn pulls_need_request_and_response() {
    for mode in [Mode::Pull, Mode::PushPull] {
        let mut setup = Setup { mode, dead_permille: 300, ..quick(100, 2) };
        setup.base.link.loss_permille = 300;
        let report = play(&setup);
        let (mean, _) = report.theory.expect("in rounds there is one").rounds_to[2];
        let ours = report.rounds_to[2];
        assert!((ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error, "{mode:?}, seed 1: {ours:?} for {mean}");
        // All living nodes send requests in each round except the last.
        let (asked, rounds) = (report.asked_per_node.mean, ours.mean);
        assert!((asked - 2.0 * rounds).abs() <= 2.0, "{mode:?}, seed 1: {asked} asked in {rounds} rounds");
    }
}

#[test]
fn pulls_return_knowledge_from_round_start() {
    // One of three nodes is informed at the beginning. If it pushes the update to the second node, the third node
    // must not pull the update from the second in the same round. Otherwise all nodes would be informed too early.
    for mode in [Mode::Pull, Mode::PushPull] {
        let mut setup = Setup { mode, ..quick(3, 1) };
        setup.runs.count = 400;
        let report = play(&setup);
        let (ours, (mean, _)) = (report.rounds_to[2], report.theory.expect("in rounds there is one").rounds_to[2]);
        assert!((ours.mean - mean).abs() < 4.0 * ours.standard_error, "{mode:?}, seed 1: {ours:?} for {mean}");
    }
}

#[test]
fn pulls_match_theory_in_event_time() {
    for (mode, latency) in [(Mode::Pull, 0.0), (Mode::PushPull, 0.25)] {
        let mut setup = Setup { mode, timing: Timing::Event, ..quick(100, 1) };
        setup.base.link.latency = Latency::Constant(Span::nanos((latency * 1e8) as u64));
        setup.runs.count = 100;
        let report = play(&setup);
        let (ours, theory) = (report.rounds_to[2], report.theory.expect("of one latency for all there is one"));
        let (mean, _) = theory.rounds_to[2];
        assert!((ours.mean - mean).abs() < 0.1 + 4.0 * ours.standard_error, "{mode:?}, seed 1: {ours:?} for {mean}");
    }
}

#[test]
fn incompatible_settings_are_refused() {
    let eager = Setup { eager: true, ..quick(10, 1) };
    let pulling = Setup { timing: Timing::Event, mode: Mode::Pull, eager: true, ..quick(10, 1) };
    let alone = Setup { dead_permille: 900, ..quick(10, 1) };
    for setup in [eager, pulling] {
        assert!(matches!(run(&setup, &|_, _| ()), Err(SetupError::Together(_))), "{setup:?}");
    }
    assert!(matches!(run(&alone, &|_, _| ()), Err(SetupError::Plan(_))));
    assert!(matches!(run(&quick(3, 3), &|_, _| ()), Err(SetupError::Plan(_))));
    assert!(matches!(run(&quick(100, 17), &|_, _| ()), Err(SetupError::Config(_))));
}
