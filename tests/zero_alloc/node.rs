//! Tests that a node does not allocate memory after its start. Real nodes get up to a million inputs: mostly ordinary
//! datagrams and timers, but also forged or damaged datagrams and commands of an operator.
//!
//! All random choices follow from [`SEEDS`], so each run is the same. The test counts each kind of event, fault, command
//! and dropped datagram, and fails if one of them never occurred.

use std::collections::BTreeMap;

use bruit::{
    Class, DropReason, FastSuspicion, Input, Order, Phase, Publication, Question, QuestionEvent, SharedOp, SharedWrite,
    Span, Topic, Write,
};
use bruit_histories::swarm::junk;

use crate::forge::forge;
use crate::hosts::{HOSTS, Hosts, LONG_RUMOR, is_long};

/// The seeds of the random choices. Each gives one cluster, and all clusters run at the same time.
const SEEDS: [u64; 2] = [20_27, 20_28];
/// The number of inputs of all clusters together.
const INPUTS: u64 = if cfg!(debug_assertions) { 400_000 } else { 1_000_000 };

/// The names under which the test counts the events of nodes.
const EVENTS: [&str; 19] = [
    "joined",
    "join_refused",
    "up",
    "suspected",
    "refuted",
    "failed",
    "left",
    "forgotten",
    "self_refuted",
    "self_removed",
    "name_conflict",
    "table_filling",
    "table_full",
    "leave_done",
    "rumor",
    "rumors_lost",
    "changed",
    "conflict",
    "resync",
];

/// The required effects of folds and surveys of shared keys.
const FOLDS: [&str; 7] = [
    "sent fold_request",
    "sent fold_vote",
    "sent fold_notes",
    "sent survey_of_logs",
    "sent logs_surveyed",
    "notice fold_waits",
    "notice write_dropped",
];

#[test]
fn inputs_allocate_nothing() {
    let _cores = crate::CORES.read();
    let clusters = SEEDS.map(|seed| std::thread::spawn(move || play(Hosts::new(seed), INPUTS / SEEDS.len() as u64)));
    let fast = std::thread::spawn(|| play(Hosts::with(SEEDS[0], Some(FastSuspicion::default())), INPUTS / 4));
    let mut seen = play_folds(SEEDS[0]);
    for cluster in clusters.into_iter().chain([fast]) {
        for (what, times) in cluster.join().expect("no node allocates") {
            *seen.entry(what).or_default() += times;
        }
    }
    let mut report = String::new();
    let mut never = Vec::new();
    for (what, times) in &seen {
        report += &format!("{times:>10}  {what}\n");
        if *times == 0 {
            never.push(what.clone());
        }
    }
    println!("{report}");
    never.extend(EVENTS.map(|e| format!("event {e}")).into_iter().filter(|e| !seen.contains_key(e)));
    never.extend(FOLDS.map(String::from).into_iter().filter(|what| !seen.contains_key(what)));
    assert!(never.is_empty(), "the seeds {SEEDS:?} never exercised {never:?}\n{report}");
}

#[test]
fn questions_allocate_nothing() {
    let _cores = crate::CORES.read();
    let (mut all, payload) = (Hosts::new(SEEDS[0]), vec![7; bruit::QUESTION_PAYLOAD_MAX]);
    let (mut long_answers, mut missing) = (0, 0);
    all.run_for(Span::secs(5));
    for round in 0..2_000 {
        let (host, len) = (all.any_host(), [0, 10, 1_024, 3_000, payload.len()][all.dice.below(5) as usize]);
        let topic = ["a", "b", "bruit.c"][round % 3];
        if round % 20 < 3 {
            let asked = all.operate(host, |node, now| node.ask(now, &Question::new(topic, &payload[..len])));
            if let Some(Ok(id)) = asked.filter(|_| round % 7 == 0) {
                all.operate(host, |node, now| node.cancel_question(now, id));
            }
        } else if round % 500 == 499 {
            all.kill(host);
            all.restart(host);
        }
        for host in 0..HOSTS {
            all.operate(host, |node, now| {
                let _may_be_taken = node.answer(topic);
                while let Some(event) = node.poll_question(now) {
                    match event {
                        QuestionEvent::Asked { id, .. } => {
                            node.reply(now, id, &payload[..len]).unwrap_or_else(|_| node.decline(now, id));
                        }
                        QuestionEvent::Answered { answer: Ok(answer), .. } => {
                            long_answers += u32::from(answer == payload)
                        }
                        QuestionEvent::Answered { .. } => missing += 1,
                        _ => {}
                    }
                }
            });
        }
        all.run_for(Span::millis(10));
    }
    assert!(long_answers > 10 && missing > 10, "{long_answers} long answers, {missing} missing ones");
}

/// Gives the nodes of one cluster this many inputs. Returns how often each kind of event, fault, command and dropped
/// datagram has occurred.
fn play(mut all: Hosts, inputs: u64) -> BTreeMap<String, u64> {
    while all.inputs < inputs {
        match all.dice.below(1_000) {
            0..60 => inject(&mut all),
            60..66 => act(&mut all),
            66.. => all.advance(),
        }
    }
    (0..HOSTS).for_each(|host| all.kill(host));
    all.seen
}

/// Lets writers of shared keys restart until their logs are folded, while one of them is away for too long. There are no
/// forged datagrams, because a fold would wait for the members that they announce.
fn play_folds(seed: u64) -> BTreeMap<String, u64> {
    let (mut all, away) = (Hosts::new(seed), HOSTS - 2);
    for round in 0..8 {
        all.run_for(Span::secs(5));
        if round % 2 == 1 {
            all.idle(away, Span::secs(25));
            write_shared(&mut all, away);
            all.pause(away, Span::secs(25));
        }
        for _ in 0..4 {
            let host = all.dice.below(away as u32) as usize;
            write_shared(&mut all, host);
            all.survey_last_write(host);
            all.run_for(Span::secs(1));
            all.kill(host);
            all.start(host, &[all.parties[(host + 1) % away].actor.addr]);
            all.run_for(Span::secs(1));
        }
        all.run_for(Span::secs(20));
    }
    // Nodes forget a publisher that has gone only after a long time without a restart of their own.
    let publication = Publication { topic: Topic::new("last"), class: Class::Normal, payload: b"last words" };
    all.operate(0, |node, now| node.publish(now, publication).expect("there is room"));
    all.run_for(Span::secs(1));
    all.kill(0);
    all.run_for(Span::secs(100));
    (0..HOSTS).for_each(|host| all.kill(host));
    assert!(all.seen["checkpoints"] > 0, "{:#?}", all.seen);
    all.seen
}

/// Gives a random node a forged or damaged datagram.
fn inject(all: &mut Hosts) {
    let (from, to) = (all.any_host(), all.any_host());
    if from == to && all.dice.below(10) > 0 {
        return;
    }
    let Some(node) = all.net.nodes.get(to) else { return };
    let (what, datagrams) = if all.dice.below(5) == 0 {
        let reason = DropReason::ALL[all.dice.below(DropReason::ALL.len() as u32) as usize];
        (format!("junk {}", reason.name()), junk(node, reason))
    } else {
        ("forged".to_owned(), vec![forge(&mut all.dice, all.parties[from], node, &all.parties, all.net.now)])
    };
    all.saw(what);
    let source = all.parties[if all.dice.below(10) == 0 { HOSTS } else { from }].actor.addr;
    // Sometimes deliver so many copies of a datagram that the node has no room for all of its answers.
    let copies = if all.dice.below(200) == 0 { 100 } else { 1 };
    for bytes in datagrams.iter().flat_map(|bytes| core::iter::repeat_n(bytes, copies)) {
        all.give(to, Input::Datagram { from: source, bytes }).expect("a datagram is never an error");
    }
    all.attend(to);
}

/// Restarts a random host if it is down. Otherwise gives it a random command, or lets it fail.
fn act(all: &mut Hosts) {
    let host = all.any_host();
    if !all.is_up(host) {
        all.restart(host);
        return;
    }
    match all.dice.below(24) {
        0 => {
            all.kill(host);
            all.saw("crashes");
        }
        1 => {
            let told = all.give(host, Input::LeaveAtOnce);
            all.attend(host);
            all.saw(if told.is_ok() { "leaves" } else { "leaves refused" });
        }
        2..5 => {
            let span = Span::millis(u64::from(all.dice.below(4_000)));
            all.pause(host, span);
            all.saw("pauses");
        }
        5..8 => {
            let Some(dead) = all.dead_at(host) else { return };
            if all.give(host, Input::Remove(dead)).is_ok() {
                all.saw("removals");
            }
            all.attend(host);
        }
        8 => {
            let seeds = [all.any_host(), all.any_host(), all.any_host()].map(|h| all.parties[h].actor.addr);
            let told = all.give(host, Input::Join(&seeds));
            all.attend(host);
            all.saw(if told.is_ok() { "further seeds" } else { "further seeds refused" });
        }
        9 => {
            let span = Span::millis(u64::from(all.dice.below(2_000)));
            all.idle(host, span);
            all.saw("idle drivers");
        }
        10..12 => {
            if all.phase(host) == Some(Phase::Left) {
                all.kill(host);
            }
        }
        12 | 13 => publish(all, host),
        14 => {
            // Together, the publishers fill the store of a node faster than it can forward their rumors.
            for host in 0..HOSTS {
                if all.is_up(host) {
                    publish(all, host);
                }
            }
        }
        15..18 => subscribe(all, host),
        18 | 19 => write(all, host),
        20 | 21 => write_shared(all, host),
        _ => ask_or_average(all, host),
    }
}

/// Publishes 1, 10 or 100 rumors. A hundred rumors exceed the node's send rate, and the oldest ones are dropped.
fn publish(all: &mut Hosts, host: usize) {
    let often = [1, 10, 100][all.dice.below(3) as usize];
    let class = Class::ALL[all.dice.below(Class::ALL.len() as u32) as usize];
    let at_once = all.dice.below(2) == 0;
    for _ in 0..often {
        let topic = Topic::from_u64(u64::from(all.dice.below(4)));
        let is_long = is_long(host) && all.dice.below(10) == 0;
        let len = if is_long { LONG_RUMOR } else { all.dice.below(70) as usize };
        let payload = &[0xa5; LONG_RUMOR][..len];
        let told = all.give(host, Input::Publish(Publication { topic, class, payload }));
        all.saw(if told.is_ok() { "publications" } else { "publications refused" });
        if !at_once {
            all.attend(host);
        }
    }
    all.attend(host);
}

/// Adds, changes or removes a node's subscription to a topic.
fn subscribe(all: &mut Hosts, host: usize) {
    let topic = (all.dice.below(2) == 0).then(|| Topic::from_u64(u64::from(all.dice.below(4))));
    let order = if all.dice.below(2) == 0 { Order::Arrival } else { Order::Origin };
    let (input, what) = match (all.dice.below(5), order) {
        (0, _) => (Input::Unsubscribe { topic }, "unsubscriptions"),
        (_, Order::Arrival) => (Input::Subscribe { topic, order }, "subscriptions as they come"),
        (_, Order::Origin) => (Input::Subscribe { topic, order }, "subscriptions in the order of the origin"),
    };
    let told = all.give(host, input);
    all.saw(if told.is_ok() { what } else { "subscriptions refused" });
    all.attend(host);
}

/// Changes which keys a node watches. Then writes one key, or so many that the store is full.
fn write(all: &mut Hosts, host: usize) {
    const KEYS: [&[u8]; 6] = [b"load", b"zone", b"addr", b"role", b"long-lived", b"lease"];
    let prefix: &[u8] = [&b"lo"[..], b"", b"le", b"z"][all.dice.below(4) as usize];
    let watched = match all.dice.below(4) {
        0 => all.give(host, Input::Unwatch(prefix)),
        _ => all.give(host, Input::Watch(prefix)),
    };
    all.saw(if watched.is_ok() { "watches" } else { "watches refused" });
    for nth in 0..[1, 4, 80][all.dice.below(3) as usize] {
        let number = [b'k', nth];
        let key = if nth < 6 { KEYS[all.dice.below(6) as usize] } else { &number[..] };
        let value = &[0xa5; 70][..all.dice.below(70) as usize];
        let value = if all.dice.below(4) == 0 { None } else { Some(value) };
        let ttl = (all.dice.below(3) == 0).then(|| Span::millis(u64::from(all.dice.below(20_000))));
        let class = Class::ALL[all.dice.below(Class::ALL.len() as u32) as usize];
        let durable = all.dice.below(2) == 0;
        let told = all.give(host, Input::Write(Write { key, value, class, durable, ttl }));
        all.saw(match (told.is_ok(), value) {
            (true, Some(_)) => "writes",
            (true, None) => "removals of keys",
            (false, _) => "writes refused",
        });
    }
    all.attend(host);
}

/// Writes keys that all nodes may write.
fn write_shared(all: &mut Hosts, host: usize) {
    for _ in 0..1 + all.dice.below(4) {
        let (key, op): (&[u8], _) = match all.dice.below(6) {
            0 | 1 => (b"mode", SharedOp::Set(&[b"calm", b"busy"][all.dice.below(2) as usize][..])),
            2 => (b"mode", SharedOp::Unset),
            3 => (b"hits", SharedOp::Add(1)),
            4 => (b"tags", SharedOp::Insert(b"blue")),
            _ => (b"tags", SharedOp::Remove(b"blue")),
        };
        let write = SharedWrite { key, op, rule: None, class: Class::Normal, wall_ms: 1 };
        let told = all.give(host, Input::WriteShared(write));
        all.saw(if told.is_ok() { "shared writes" } else { "shared writes refused" });
    }
    all.attend(host);
}

/// Does one of three things: asks all members whether they hold a write, contributes a number to an average, or deletes
/// the replicated state.
fn ask_or_average(all: &mut Hosts, host: usize) {
    let about = all.any_host();
    let (owner, generation) = (all.parties[about].actor.id(), all.parties[about].incarnation.generation());
    let value = (all.dice.below(4) > 0).then(|| f64::from(all.dice.below(100)));
    let name = [&b"load"[..], b"users", b"free"][all.dice.below(3) as usize];
    let (input, what) = match all.dice.below(20) {
        0..3 => (Input::ResetState, "resets"),
        3..8 => (Input::Survey { owner, life: generation, version: 1 }, "surveys"),
        8 => (Input::EndSurvey, "surveys ended"),
        _ => (Input::Contribute { name, value }, "contributions"),
    };
    let told = all.give(host, input);
    all.saw(if told.is_ok() { what } else { "contributions or questions refused" });
    all.attend(host);
}
