//! No call grows with the store, and all calls together grow no faster than the job. Both are counted in the entries that
//! the calls touch.

use bruit::{Config, Limits, MergeRule, Node, SharedOp, SharedValue, SharedWrite, Span};

use crate::common::bare::Driver;
use crate::long_work::{self as histories, Entries, HISTORIES, Meter, Network};

const SMALL: u32 = 1_024;
/// The entries that one step of a job may touch.
const STEP: u64 = 512;

/// Returns each phase of a history with its longest call and the sum of all its calls.
fn phases(name: &str, keys: u32) -> Vec<(&'static str, u64, u64)> {
    let (_, history) = HISTORIES.into_iter().find(|(other, _)| *other == name).expect("there is such a history");
    let calls = history(&mut Entries, keys).calls;
    let costs = |phase: &[histories::Call]| phase.iter().map(|call| call.cost).collect::<Vec<_>>();
    let phases = calls.chunk_by(|a, b| a.phase == b.phase).map(|phase| (phase[0].phase, costs(phase)));
    phases.map(|(phase, costs)| (phase, costs.iter().copied().max().unwrap_or(0), costs.iter().sum())).collect()
}

fn is_bounded(name: &str, keys: u32) {
    let (small, large) = (phases(name, keys), phases(name, 10 * keys));
    let longest = small.iter().map(|(_, longest, _)| *longest).max().unwrap_or(0);
    assert!(longest > 100, "the calls are counted");
    // A small store may never fill a datagram, or a step of a job.
    let longest = longest.max(STEP);
    for ((phase, _, all), (_, large_longest, large_all)) in small.into_iter().zip(large) {
        assert!(
            large_longest <= 2 * longest,
            "{phase}: a call touches {large_longest} entries, and {longest} in a small store"
        );
        assert!(large_all <= 20 * all, "{phase}: the calls touch {large_all} entries, and {all} in a small store");
    }
}

#[test]
fn folds_take_steps() {
    is_bounded("folds", SMALL);
}

#[test]
fn the_attributes_of_an_owner_take_steps() {
    is_bounded("attributes", SMALL);
}

#[test]
fn former_generations_cost_nothing() {
    // They leave no logs, so no call needs as much as a step.
    for keys in [SMALL, 10 * SMALL] {
        let longest = phases("generations", keys).into_iter().map(|(_, longest, _)| longest).max().unwrap_or(0);
        assert!((1..STEP).contains(&longest), "a call touches {longest} entries");
    }
}

#[test]
fn removals_take_steps() {
    is_bounded("removals", SMALL);
}

#[test]
fn an_element_costs_the_same_in_a_large_set() {
    is_bounded("sets", SMALL);
}

#[test]
fn concurrent_values_take_steps() {
    // A smaller store has too few values to fill the datagrams of a gossip round.
    is_bounded("values", 10 * SMALL);
}

#[test]
fn a_crowd_of_writers_makes_no_long_call() {
    // From 55 members on, the stamps that a value lists fill its entry.
    let calls = histories::crowd(&mut Entries, 80).calls;
    let longest = calls.into_iter().max_by_key(|call| call.cost).expect("there are calls");
    assert!(longest.cost <= 4 * STEP, "{longest:?}");
}

#[test]
fn no_call_grows_with_the_writers_of_a_key() {
    let [few, many] = [100, 10_000].map(|count| histories::played_writers(&mut Entries, count).calls);
    let longest = |calls: &[histories::Call], method: &str| {
        calls.iter().filter(|call| call.method == method).map(|call| call.cost).max().expect("it is called")
    };
    // The worst datagram is full of tombstones, each of which replaces an entry that is full of stamps.
    assert!((2 * STEP..4 * STEP).contains(&longest(&few, "receive")), "{}", longest(&few, "receive"));
    // The same call may take a step of the jobs.
    assert!(longest(&many, "receive") <= longest(&few, "receive") + STEP);
    // A step of the fold searches a manifest with a line for each log.
    assert!(longest(&many, "tick") <= 3 * STEP / 2, "a tick touches {} entries", longest(&many, "tick"));
    assert!(longest(&many, "write_shared") <= STEP);
}

#[test]
fn no_call_drops_a_whole_chain() {
    let calls = histories::late_chain(&mut Entries, 1_000).calls;
    let longest = calls.into_iter().max_by_key(|call| call.cost).expect("there are calls");
    assert!(longest.cost <= 4 * STEP, "{longest:?}");
}

#[test]
fn the_longest_value_costs_the_same_above_a_long_chain() {
    // It drops the values that its predecessor lists. From 55 writers on, their stamps fill that entry.
    let [short, long] =
        [100, 1_000].map(|count| longest(&histories::longest_value(&mut Entries, count), "write_shared"));
    assert!(long <= short, "a write touches {long} entries, and {short} with a short chain");
}

#[test]
fn an_entry_does_not_read_all_generations_of_a_named_log() {
    let touched = longest(&histories::many_generations(&mut Entries, 1_000), "receive");
    assert!(touched < STEP, "a datagram touches {touched} entries");
}

#[test]
fn a_new_rule_does_not_read_the_former_values() {
    let calls = histories::changed_rule(&mut Entries, 1_000).calls;
    let received = calls.into_iter().rfind(|call| call.method == "receive").expect("there are calls");
    assert!(received.cost < STEP, "{received:?}");
}

#[test]
fn a_chain_of_overwritten_values_is_dropped_in_steps() {
    let [short, long] = [30, 300].map(|count| {
        let calls = histories::chain(&mut Entries, count).calls;
        calls.into_iter().max_by_key(|call| call.cost).expect("there are calls")
    });
    // A short chain needs no step. The long one needs ten, each of which touches its entries twice.
    assert!(short.cost <= STEP && long.cost <= 9 * STEP / 4, "{long:?}, and {short:?} with a short chain");
}

/// The value of the writers of [`with_latest_values`]. It leaves no room to name others, so only its time replaces them.
const LONG: SharedOp<'_> = SharedOp::Set(&[7; 52]);

/// Returns a cluster in which many former processes have each left a value of the key `seen`, with the rule `latest`.
fn with_latest_values(meter: &mut Entries, writers: usize) -> Network<'_> {
    let limits = Limits { state_value: 64, ..Limits::default() };
    let mut network = Network::new(meter, 2, &Config::default(), &limits);
    for _ in 0..writers {
        network.start(1);
        network.run(500);
        network.share_by(1, "seen", LONG, Some(MergeRule::Latest), Node::write_shared);
        network.run(500);
    }
    assert_eq!(counting(&network, 0, "seen"), writers);
    network.calls.clear();
    network
}

fn counting(network: &Network<'_>, number: usize, key: &str) -> usize {
    network.node(number).shared_contributions(key.as_bytes()).filter(|it| !it.dominated).count()
}

fn longest(network: &Network<'_>, method: &str) -> u64 {
    network.calls.iter().filter(|call| call.method == method).map(|call| call.cost).max().expect("it was called")
}

#[test]
fn an_expiry_removes_all_that_it_has_replaced() {
    let [small, large] = [30, 300].map(|writers| {
        let mut meter = Entries;
        let mut network = with_latest_values(&mut meter, writers);
        let write = |node: &mut Node, now, write| node.write_shared_with_ttl(now, &write, Span::secs(5));
        // It has room for one name, and retracts the other values in steps.
        network.share_by(0, "seen", SharedOp::Set(&[7; 34]), Some(MergeRule::Latest), write);
        network.run(6_000);
        assert!(network.refused == 0 && (0..2).all(|number| network.node(number).merged(b"seen").is_none()));
        assert!(network.calls.iter().all(|call| call.cost <= 4 * STEP));
        longest(&network, "write_shared")
    });
    assert!(large <= 2 * small, "a write touches {large} entries, and {small} among few values");
}

#[test]
fn a_slow_clock_overwrites_many_values_in_steps() {
    let [small, large] = [40, 400].map(|writers| {
        let mut meter = Entries;
        let mut network = with_latest_values(&mut meter, writers);
        network.share_by(0, "seen", SharedOp::Set(b"slow"), Some(MergeRule::Latest), |node, now, write| {
            node.write_shared(now, SharedWrite { wall_ms: write.wall_ms - 3_600_000, ..write })
        });
        assert_eq!((counting(&network, 0, "seen"), network.refused), (1, 0));
        network.agree();
        for number in 0..2 {
            assert!(matches!(network.node(number).merged(b"seen"), Some((_, SharedValue::Bytes(b"slow")))));
        }
        longest(&network, "write_shared")
    });
    assert!(large <= 2 * small, "a write touches {large} entries, and {small} among few values");
}

#[test]
fn an_element_of_many_members_is_inserted_and_removed() {
    let [small, large] = [70, 280].map(|count| {
        let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::for_members(300) };
        let mut meter = Entries;
        let mut network = Network::new(&mut meter, count, &Config::default(), &limits);
        (1..count).for_each(|number| network.share(number, "versions", SharedOp::Insert(b"1.0")));
        network.agree();
        let costs = [SharedOp::Insert(b"1.0"), SharedOp::Remove(b"1.0")].map(|op| {
            assert!(network.node(0).shared_elements(b"versions").count() >= count - 1);
            network.calls.clear();
            network.share(0, "versions", op);
            longest(&network, "write_shared")
        });
        network.agree();
        assert!((0..count).all(|number| network.node(number).shared_elements(b"versions").next().is_none()));
        costs
    });
    assert!(large[0] <= small[0] * 5 / 4, "an insertion looks at a sample: {small:?}, {large:?}");
    assert!(large[1] <= small[1] * 6, "a removal is in proportion to the additions: {small:?}, {large:?}");
}

#[test]
fn many_unsets_of_a_steady_counter_cost_as_much_as_few() {
    let [small, large] = [20, 200].map(|unsets| {
        let mut meter = Entries;
        let mut network = Network::new(&mut meter, 2, &Config::default(), &Limits::default());
        // Each unset stays until a fold, and names another write of the same log.
        for _ in 0..unsets {
            network.share(0, "hits", SharedOp::Add(1));
            network.start(1);
            network.run(500);
            network.share(1, "hits", SharedOp::Unset);
            network.run(300);
        }
        network.calls.clear();
        network.share(0, "hits", SharedOp::Add(1));
        network.run(3_000);
        assert!(matches!(network.node(1).merged(b"hits"), Some((_, SharedValue::Number(1)))) && network.refused == 0);
        network.calls.clear();
        network.share(0, "hits", SharedOp::Unset);
        longest(&network, "write_shared")
    });
    assert!(large <= 2 * small, "an unset touches {large} entries, and {small} after few others");
}

#[test]
fn many_removers_of_an_element_cost_as_much_as_few() {
    let [small, large] = [10, 100].map(|count| {
        let calls = histories::elements(&mut Entries, count).calls;
        let last = calls.iter().find(|call| call.phase == "one removes the last").expect("it is a phase");
        assert_eq!(last.method, "write_shared");
        last.cost
    });
    assert!(large <= 2 * small, "a removal touches {large} entries, and {small} after few removers");
}

#[test]
fn restarted_inserters_remove_the_additions_of_their_predecessors() {
    // More than an insertion looks at.
    const COUNT: usize = 100;
    let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::default() };
    let mut meter = Entries;
    let mut network = Network::new(&mut meter, COUNT, &Config::default(), &limits);
    (0..COUNT).for_each(|number| network.share(number, "versions", SharedOp::Insert(b"1.0")));
    network.agree();
    for number in 1..COUNT {
        network.start(number);
        network.run(400);
        network.share(number, "versions", SharedOp::Insert(b"1.0"));
    }
    network.agree();
    let additions = network.node(0).shared_elements(b"versions").count();
    assert!(network.refused == 0 && (COUNT..COUNT + 10).contains(&additions), "{additions} additions");
}

/// Returns the entries that a read of a shared key touches.
fn cost_of_read(node: &Node, key: &str) -> u64 {
    let before = node.entries_touched();
    let _value = node.merged(key.as_bytes());
    node.entries_touched() - before
}

#[test]
fn a_read_skips_the_writers_that_a_fold_has_replaced() {
    /// Reads after each call, from the moment at which the checkpoint counts.
    struct Reads;
    impl Meter for Reads {
        fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
            call(node);
            if node.folding().checkpoints > 0 { cost_of_read(node, "old") } else { 0 }
        }
    }
    let (mut meter, limits) = (Reads, Limits { state_owners: 240, ..Limits::default() });
    let mut network = Network::new(&mut meter, 2, &Config::default(), &limits);
    for nth in 0..250 {
        network.start(1);
        network.run(500);
        network.share(1, if nth < 100 { "old" } else { "new" }, SharedOp::Add(1));
        network.run(500);
    }
    network.run(30_000);
    assert!(matches!(network.node(0).merged(b"old"), Some((_, SharedValue::Number(100)))));
    let longest = longest(&network, "tick");
    assert!((1..16).contains(&longest), "a read touches {longest} entries");
}

#[test]
fn a_read_skips_the_values_that_seem_expired() {
    let mut meter = Entries;
    let mut network = Network::new(&mut meter, 2, &Config::default(), &Limits::default());
    for nth in 0..200 {
        let write = |node: &mut Node, now, write| node.write_shared_beside(now, &write, Some(Span::secs(600)));
        network.share_by(0, "seen", SharedOp::Set(&[nth]), None, write);
    }
    network.agree();
    network.run(30_000);
    network.restore(1, 3_600_000);
    assert_eq!(counting(&network, 1, "seen"), 0);
    let cost = cost_of_read(network.node(1), "seen");
    assert!(cost < 16, "a read touches {cost} entries");
    network.run(30_000);
    assert_eq!(counting(&network, 1, "seen"), 200, "they count again with their true ages");
    network.share(1, "seen", SharedOp::Set(b"settled"));
    assert_eq!(counting(&network, 1, "seen"), 1);
}

#[test]
fn the_index_has_room_for_an_overfull_store_of_short_elements() {
    let (mut meter, limits) = (Entries, Limits { state_bytes: 64 << 10, ..Limits::default() });
    let mut network = Network::new(&mut meter, 2, &Config::default(), &limits);
    let mut elements = (0..u16::MAX).map(u16::to_le_bytes);
    network.cut = 1;
    for number in 0..2 {
        let refused = network.refused;
        while network.refused == refused {
            network.share(number, "ports", SharedOp::Insert(&elements.next().expect("the store fills up")));
        }
    }
    let alone = longest(&network, "write_shared");
    network.cut = 0;
    network.agree();
    assert!(network.node(0).state_used().2 > 5 * limits.state_bytes as usize / 2);
    network.calls.clear();
    network.share(0, "ports", SharedOp::Remove(&[0, 0]));
    let overfull = longest(&network, "write_shared");
    assert!(overfull <= alone, "a removal touches {overfull} entries, and an insertion {alone} before the cut healed");
}

/// Returns a cluster in which each key has many concurrent values. Its entries are short, so that a retraction lists only
/// two, and it has room for `spare` more.
fn with_little_room<'a>(meter: &'a mut Entries, keys: &[&str], values: u32, spare: u32) -> Network<'a> {
    // The nth values of all keys share a log, which has a header.
    let held = (keys.len() as u32 + 1) * values + spare;
    // The store has three entries for each key, and a reserve of four and a thirty-second.
    let limits =
        Limits { state_keys: ((held - 4) * 32).div_ceil(99), state_value: 48, state_owners: held, ..Limits::default() };
    let mut network = Network::new(meter, 4, &Config::default(), &limits);
    for (nth, key) in (0..values).flat_map(|nth| keys.iter().map(move |key| (nth, key))) {
        let write = |node: &mut Node, now, write| node.write_shared_beside(now, &write, None);
        network.share_by(nth as usize % 4, key, SharedOp::Set(&nth.to_le_bytes()), None, write);
    }
    network.agree();
    assert_eq!((network.node(0).state_used().0, network.refused), (held - spare, 0));
    network.calls.clear();
    network
}

#[test]
fn an_overwrite_takes_steps_in_a_store_that_is_nearly_full() {
    for (has_room, reason) in [(true, "the retractions just fit"), (false, "they do not")] {
        let [small, large] = [60, 600].map(|values| {
            let (mut meter, spare) = (Entries, if has_room { values / 2 + 6 } else { values / 2 - 6 });
            let mut network = with_little_room(&mut meter, &["leader"], values, spare);
            network.share(0, "leader", SharedOp::Set(b"settled"));
            network.run(100);
            let expected = if has_room { (1, 0) } else { (values as usize, 1) };
            assert_eq!((counting(&network, 0, "leader"), network.refused), expected, "{reason}");
            longest(&network, "write_shared")
        });
        assert!(large <= 2 * small, "{reason}: a write touches {large} entries, and {small} among few values");
    }
}

#[test]
fn a_later_write_leaves_the_room_for_retractions() {
    let (mut meter, keys) = (Entries, ["leader", "deputy"]);
    let mut network = with_little_room(&mut meter, &keys, 300, 250);
    keys.into_iter().for_each(|key| network.share(0, key, SharedOp::Set(b"settled")));
    network.run(100);
    assert_eq!((keys.map(|key| counting(&network, 0, key)), network.refused), ([1, 300], 1));
}

#[test]
fn a_late_tick_forgets_few_members() {
    let mut meter = Entries;
    let mut network = Network::new(&mut meter, 60, &Config::default(), &Limits::for_members(64));
    network.cut = 20;
    network.run(60_000);
    assert_eq!(network.node(0).members_up(), 20);
    let left = [0, 1, 2].map(|millis| {
        network.command(0, "tick", |node, now| node.tick(now + Span::secs(3_600) + Span::millis(millis)));
        network.node(0).members().count()
    });
    assert_eq!(left, [44, 28, 20]);
}

#[test]
fn a_refused_element_costs_the_same_in_a_large_set() {
    let [small, large] = [SMALL, 10 * SMALL].map(|keys| {
        let (mut meter, limits) = (Entries, Limits { state_keys: keys, state_bytes: keys * 64, ..Limits::default() });
        let mut network = Network::new(&mut meter, 1, &Config::default(), &limits);
        for nth in 0..keys {
            network.share(0, "set", SharedOp::Insert(format!("{nth:0200}").as_bytes()));
        }
        assert!(network.refused > 0);
        network.calls.last().expect("there are calls").cost
    });
    assert!(large <= 2 * small, "{large} entries, and {small} in a small store");
}

#[cfg(debug_assertions)]
#[test]
fn few_calls_pass_over_the_members() {
    /// The most reads for a full datagram or a step, in a cluster of any size.
    const BOUND: u64 = 4_000;
    const MEMBERS: u64 = 10_000;
    for call in histories::zones(&mut histories::Reads, MEMBERS as u32).calls {
        // `docs/tuning.md` lists these.
        let passes = match (call.method, call.phase) {
            ("remove_zone" | "remove_missing", _) => 21 * MEMBERS,
            ("ask", _) => 3 * MEMBERS,
            _ => 0,
        };
        assert!(call.cost <= BOUND + passes, "{call:?}");
    }
}

#[test]
fn a_late_tick_handles_few_suspicions() {
    let mut meter = Entries;
    let mut network = Network::new(&mut meter, 1, &Config::default(), &Limits::default());
    network.add_puppets(1..52);
    for mut puppet in network.puppets.clone().into_iter().skip(1) {
        puppet.state = bruit::wire::State::Suspect;
        network.send_as_puppet(1, 0, |writer| assert!(puppet.write_profile(writer)));
    }
    network.run(1);
    network.command(0, "tick", |node, now| {
        let (late, lags) = (now + Span::secs(60), node.counters().lag_extensions);
        let ticks = (1..10).find(|_| {
            node.tick(late);
            node.poll_timeout() > Some(late)
        });
        assert!(matches!(ticks, Some(2..=4)), "{ticks:?}");
        assert_eq!(node.counters().lag_extensions, lags + 1, "the pause counts once");
    });
}
