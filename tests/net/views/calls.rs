//! Tests the short calls, and the readers of views.

use std::time::Duration;

use bruit::internals::net::{KeyOp, KeyWrite};
use bruit::net::{CommandError, Handle, Loop, Merged, Options, View, ViewValue};
use bruit::testing::{self, Network};
use bruit::{Class, Identity, Limits, MergeRule, Order, Phase, Refusal, SharedOp, SharedWrite, Topic, Write};

use super::{attribute, ready, wait, with_keys, with_views};
use crate::common::params::params_with;
use crate::common::real::defaults;
use crate::common::waiting::{PATIENCE, until};

#[test]
fn a_node_reads_its_own_writes() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    for n in 1..=100 {
        a.set("color", n.to_string()).expect("room");
        assert_eq!(a.get("color").and_then(|value| value.parse()), Some(n));
        a.add("hits", 2).expect("room");
        assert_eq!(a.get("hits").and_then(|value| value.parse()), Some(2 * n));
        a.set_attribute("load", n.to_string()).expect("room");
        assert_eq!(a.attribute("a", "load").and_then(|value| value.parse()), Some(n));
        a.write(&Write { key: b"long", value: Some(&[n]), class: Class::Bulk, durable: true, ttl: None })
            .expect("room");
        assert_eq!(a.attribute("a", "long").expect("written").as_bytes(), [n]);
    }
    ["y", "x", "z"].iter().for_each(|element| a.insert("who", element).expect("room"));
    for _ in 0..2 {
        assert_eq!([a.discard("who", "y"), a.unset("color"), a.remove_attribute("load")], [Ok(()); 3]);
    }
    let view = a.view();
    assert_eq!(view.keys("").map(|(_, value)| value.to_string()).collect::<Vec<_>>(), ["200", r#"{"x", "z"}"#]);
    assert!(view.get("who").is_some_and(|who| who.contains("x") && !who.contains("y")));
    assert_eq!(view.me().attributes().map(|(key, _)| key).collect::<Vec<_>>(), [b"long"]);
    let reserved = Err(CommandError::Refused(Refusal::ReservedKey));
    assert_eq!([a.set("bruit.x", ""), a.set_attribute("bruit.leaving", "")], [reserved; 2]);
    assert_eq!(a.add("who", 1), Err(CommandError::Refused(Refusal::OtherRule { rule: MergeRule::Set })));
}

/// The set is always a run of consecutive numbers. A read takes many calls, between which the run moves on.
#[test]
fn a_large_set_is_read_as_of_one_moment() {
    const LEN: usize = 2_000;
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(4_096)));
    let element = |nth: usize| format!("{nth:08}");
    let check = |elements: Vec<&[u8]>| {
        let first: usize = String::from_utf8_lossy(elements[0]).parse().expect("a number");
        assert!(matches!(elements.len() - LEN, 0 | 1), "{} elements from {first} on", elements.len());
        assert!((first..).zip(elements).all(|(nth, found)| element(nth).as_bytes() == found), "from {first} on");
    };
    (0..LEN).for_each(|nth| a.insert("run", element(nth)).expect("room"));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for nth in 0..LEN / 4 {
                assert_eq!([a.insert("run", element(LEN + nth)), a.discard("run", element(nth))], [Ok(()); 2]);
            }
        });
        let mut goes_on = true;
        while core::mem::replace(&mut goes_on, !writer.is_finished()) {
            let read = a.shared(b"run").expect("it runs").expect("it is written");
            assert!(read.contributions.len() > 16, "the read takes several calls");
            let Merged::Set(elements) = read.value else { panic!("no set") };
            check(elements.iter().map(Vec::as_slice).collect());
            check(a.get("run").expect("it is written").elements().collect());
        }
    });
    a.unset("run").expect("room");
    assert_eq!(a.get("run"), None);
}

/// Each process leaves an entry for each key, and they are more than one step copies.
#[test]
fn keys_of_many_writers_are_merged_from_their_parts() {
    const WRITERS: i64 = 70;
    let network = Network::new();
    let params = || params_with(&testing::config(), &Limits { state_owners: 512, ..Limits::for_members(128) });
    let a = ready(network.builder("a").params(params()));
    let extremes = [("max", MergeRule::Max), ("min", MergeRule::Min)];
    for nth in 1..=WRITERS {
        let writer = ready(network.builder(&format!("w{nth}")).params(params()));
        extremes.iter().for_each(|(key, rule)| writer.set_with(key, nth.to_string(), *rule, None).expect("room"));
        writer.add("sum", nth).expect("room");
        writer.shutdown(PATIENCE);
    }
    let sum = WRITERS * (WRITERS + 1) / 2;
    wait(&a, "all have arrived", |view| view.get("sum").and_then(ViewValue::parse) == Some(sum));
    let bring_to = |total| {
        let write = |op| KeyWrite { key: "sum".into(), op, rule: None, class: Class::Normal, ttl: None };
        let writes = [write(KeyOp::BringTo(-1)), write(KeyOp::Add(3)), write(KeyOp::BringTo(total))];
        assert!(a.write_all_shared(&writes.into()).iter().all(|outcome| matches!(outcome, Ok((Some(_), _)))));
    };
    std::thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(|| bring_to(sum))));
    let bytes = |number: i64| Merged::Bytes(number.to_string().into());
    for (key, value, text) in
        [("max", bytes(WRITERS), WRITERS), ("min", bytes(1), 1), ("sum", Merged::Number(sum), sum)]
    {
        let read = a.shared(key.as_bytes()).expect("it runs").expect("it is written");
        assert_eq!((read.value, read.contributions.len() as i64), (value, WRITERS + i64::from(key == "sum")));
        assert_eq!(a.get(key).and_then(|value| value.parse()), Some(text));
        a.unset(key).expect("room");
        assert_eq!(
            (a.get(key), a.shared(key.as_bytes()).expect("it runs").map(|key| key.value)),
            (None, Some(Merged::Absent))
        );
    }
    a.add("sum", 5).expect("room");
    assert_eq!(a.shared(b"sum").expect("it runs").map(|key| key.value), Some(Merged::Number(5)));
}

/// The additions of each element are more than one step removes.
#[test]
fn an_element_of_many_members_is_removed_in_steps() {
    const MEMBERS: usize = 70;
    let network = Network::new();
    let params = || params_with(&testing::config(), &Limits::for_members(128));
    let all: Vec<_> = (0..MEMBERS).map(|nth| ready(network.builder(&format!("m{nth}")).params(params()))).collect();
    for element in ["one", "two", "three"] {
        all.iter().for_each(|node| node.insert("set", element).expect("room"));
    }
    all.iter().enumerate().for_each(|(nth, node)| node.insert("done", nth.to_string()).expect("room"));
    wait(&all[0], "all have arrived", |view| view.get("done").is_some_and(|it| it.elements().count() == MEMBERS));
    all[0].discard("set", "one").expect("room");
    let write = |op| KeyWrite { key: "set".into(), op, rule: None, class: Class::Normal, ttl: None };
    let writes = [KeyOp::Insert("four".into()), KeyOp::Remove("two".into()), KeyOp::Insert("five".into())].map(write);
    let outcomes = all[0].write_all_shared(&writes.into());
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok((Some(MergeRule::Set), _)))), "{outcomes:?}");
    let is_right = |view: &View| view.get("set").is_some_and(|it| it.elements().eq([&b"five"[..], b"four", b"three"]));
    assert!(is_right(&all[0].view()));
    wait(&all[MEMBERS - 1], "the removals have arrived", is_right);
}

/// The values are more than one step copies, and than one step overwrites.
#[test]
fn many_concurrent_values_are_read_and_overwritten() {
    const VALUES: usize = 300;
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    for nth in 0..VALUES {
        let (value, class) = (nth.to_string(), Class::Normal);
        let write = SharedWrite { key: b"k", op: SharedOp::Set(value.as_bytes()), rule: None, class, wall_ms: 0 };
        a.write_shared_with(&write, None, true).expect("room");
    }
    let read = |node: &Handle| {
        let read = node.shared(b"k").expect("it runs")?;
        Some((read.value, read.contributions.iter().filter(|held| !held.dominated).count()))
    };
    until("all have arrived", || read(&b) == Some((Merged::Conflict, VALUES)));
    wait(&b, "its view has all", |view| {
        view.get("k").and_then(ViewValue::conflict).map(Iterator::count) == Some(VALUES)
    });
    b.set("k", "1000").expect("room");
    let settled = Some((Merged::Bytes("1000".into()), 1));
    assert_eq!((read(&b), b.get("k").and_then(|value| value.parse())), (settled.clone(), Some(1_000)));
    until("the other member has it", || read(&a) == settled);
    wait(&a, "its view has it", |view| view.get("k").and_then(ViewValue::parse) == Some(1_000));
}

#[test]
fn a_conflict_of_rules_is_readable() {
    let network = Network::new();
    let [a, b, c] = with_views(&network, ["a", "b", "c"]);
    ["a", "b"].into_iter().for_each(|name| network.isolate(name));
    assert_eq!([a.add("k", 1_000), b.insert("k", "x"), b.insert("k", "y"), c.set("k", "plain")], [Ok(()); 4]);
    network.heal();
    until("all have arrived", || {
        let read = a.shared(b"k").expect("it runs").expect("it is written");
        let mut said: Vec<_> = read.contributions.into_iter().map(|held| held.said).collect();
        said.sort_unstable();
        read.value == Merged::Conflict && said == [&b"1000"[..], b"plain", b"x\ny"]
    });
}

#[test]
fn shared_keys_are_copied_only_for_a_program_that_reads_views() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(2_048)).views_from_start(false));
    let mut orders = a.follow("bruit.keyring.order");
    let set = |key: &str, op| {
        let write = SharedWrite { key: key.as_bytes(), op, rule: None, class: Class::Normal, wall_ms: 0 };
        a.write_shared(&write).expect("room");
    };
    for n in 0..600 {
        // Slots of the store change hands between attributes and shared keys.
        a.set_attribute("load", n.to_string()).expect("room");
        set(&format!("k{n}"), SharedOp::Set(b"v"));
    }
    set("bruit.keyring.order", SharedOp::Set(b"go"));
    assert_eq!(orders.next_within(Duration::ZERO).and_then(|change| change.value).expect("written"), "go");
    let own = a.own_view();
    assert_eq!((own.keys("").count(), attribute(&own, "a", "load")), (0, Some("599")));

    wait(&a, "all keys are copied", |view| view.keys("k").count() == 600);
    set("k0", SharedOp::Unset);
    assert_eq!((a.view().keys("").count(), orders.next_within(Duration::ZERO)), (599, None));
}

#[test]
fn writes_get_the_wall_clock() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let began = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as u64;
    let (op, rule) = (SharedOp::Set(b"red"), Some(MergeRule::Latest));
    a.write_shared(&SharedWrite { key: b"color", op, rule, class: Class::Urgent, wall_ms: 0 }).expect("room");
    a.set("color", "blue").expect("any rule for values");
    assert_eq!(a.get("color").expect("set"), "blue");
    let color = a.shared(b"color").expect("it runs").expect("set");
    assert!(color.rule == MergeRule::Latest && color.contributions[0].wall_ms >= began, "{color:?}");
}

#[test]
fn all_members_read_the_same_value_of_a_conflict() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    network.cut("a", "b");
    assert_eq!(a.set("color", "red"), Ok(()));
    std::thread::sleep(Duration::from_millis(2));
    assert_eq!(b.set("color", "blue"), Ok(()));
    network.heal();
    for node in [&a, &b] {
        let view = wait(node, "a conflict", |view| view.get("color").is_some_and(|it| it.conflict().is_some()));
        let color = view.get("color").expect("set");
        assert!(color == "blue" && color.conflict().expect("both").eq([&b"blue"[..], b"red"]), "{color:?}");
    }
}

#[test]
fn attributes_wait_for_the_join() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let builder = network.builder("b").attribute("http", "here").attribute("gone", "soon");
    network.cut("a", "b");
    let b = builder.start().expect("it starts");
    assert_eq!(attribute(&b.view(), "b", "http"), Some("here"));
    b.set_attributes([("ready", Some("true")), ("gone", None)]).expect("it is kept");
    let too_long = b.set_attribute("long", [0; 2_000]);
    assert!(matches!(too_long, Err(CommandError::Refused(Refusal::ValueTooLong { got: 2_000, .. }))));
    assert_eq!(b.phase(), Phase::Joining);
    let mut own = b.follow("");
    network.heal();
    let view = wait(&a, "b is ready", |view| attribute(view, "b", "ready").is_some());
    assert_eq!([attribute(&view, "b", "http"), attribute(&view, "b", "gone")], [Some("here"), None]);
    b.stop();
    let seen: Vec<_> = own.by_ref().map(|change| change.to_string()).collect();
    assert_eq!(seen, [r#"http of b is "here""#, r#"ready of b is "true""#], "the join changes nothing here");
    assert!(own.has_ended());
    let refused = network.builder("c").attribute("", "").start().expect_err("no key").to_string();
    assert!(refused.starts_with("setting the attributes: "), "{refused}");
}

#[test]
fn a_removal_waits_for_the_join_too() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    b.write(&Write { key: b"draining", value: Some(b"yes"), class: Class::Urgent, durable: true, ttl: None })
        .expect("room");
    wait(&a, "it arrives", |view| attribute(view, "b", "draining").is_some());
    network.crash("b");
    let builder = network.builder("b");
    network.cut("a", "b");
    let b = builder.start().expect("it starts");
    b.set_attributes([("draining", None), ("ready", Some("yes"))]).expect("it is kept");
    assert_eq!(b.phase(), Phase::Joining);
    network.heal();
    let view = wait(&a, "b is ready", |view| attribute(view, "b", "ready").is_some());
    assert_eq!(attribute(&view, "b", "draining"), None);
}

#[test]
fn many_early_attributes_are_written_in_several_calls() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let b = ready((0..600).fold(network.builder("b"), |builder, n| builder.attribute(n.to_string(), "here")));
    wait(&a, "all have arrived", |view| (0..600).all(|n| attribute(view, "b", &n.to_string()).is_some()));
    let stats = b.stats();
    assert_eq!(crate::common::real::counter(&stats, "state_written"), 600);
    assert!(crate::common::real::io(&stats, "commands") >= 3);
}

#[test]
fn early_attributes_wait_for_room() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(16)));
    (0..16).for_each(|n| a.set_attribute(n.to_string(), "").expect("room"));
    let b = ready(network.builder("b").params(with_keys(16)).attribute("http", "here"));
    assert_eq!(b.value(b.id(), b"http"), Ok(None));
    a.remove_attribute("0").expect("it is there");
    wait(&a, "b has found room", |view| attribute(view, "b", "http").is_some());
}

#[test]
fn an_early_attribute_does_not_undo_a_later_write() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(16)));
    (0..15).for_each(|n| a.set_attribute(n.to_string(), "").expect("room"));
    let b = ready(network.builder("b").params(with_keys(16)).attribute("k", "old").attribute("other", ""));
    let write = bruit::Write { key: b"k", value: Some(b"new"), class: bruit::Class::Normal, durable: true, ttl: None };
    b.write(&write).expect("there is room for one");
    a.remove_attribute("0").expect("it is there");
    wait(&a, "b has found room", |view| attribute(view, "b", "other").is_some());
    assert_eq!(b.value(b.id(), b"k").ok().flatten().map(|held| held.value), Some(b"new".to_vec()));
}

#[test]
fn a_ready_node_shows_the_keys_of_its_cluster() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    a.set_attributes((0..1_000).map(|n| (format!("shard/{n}"), Some([7; 32])))).expect("room");
    a.set("color", "red").expect("room");
    // The set is larger than the first buffer of the thread that builds views.
    (0..300).for_each(|n| a.insert("who", n.to_string()).expect("room"));
    let view = ready(network.builder("b")).view();
    assert_eq!(view.member("a").map(|a| a.attributes().count()), Some(1_000));
    assert_eq!(view.get("color").and_then(ViewValue::as_str), Some("red"));
    assert_eq!(view.get("who").map(|who| who.elements().count()), Some(300));
}

#[test]
fn simultaneous_calls_wait_for_room() {
    let network = Network::new();
    let a = ready(network.builder("a").options(Options { commands: 1, publications: 1, ..Options::default() }));
    let calls = |node: &Handle| {
        node.subscribe(None, Order::Arrival)?;
        node.publish(Topic::new("t"), Class::Bulk, b"x")?;
        node.shared(b"hits")?;
        node.add("hits", 1)
    };
    std::thread::scope(|scope| {
        for _ in 0..128 {
            scope.spawn(|| (0..3).for_each(|_| assert_eq!(calls(&a), Ok(()))));
        }
    });
    assert_eq!(a.get("hits").expect("added"), "384");
}

#[test]
fn each_reader_follows_for_itself() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    assert_eq!([a.set("db/host", "x"), a.set_attribute("db/lag", "1"), a.set("other", "")], [Ok(()); 3]);
    let mut readers: Vec<_> = (0..100).map(|_| a.follow("db/")).collect();
    assert_eq!([a.set("db/host", "y"), a.set("db/host", "z"), a.remove_attribute("db/lag")], [Ok(()); 3]);
    let mut views = a.views();
    drop(a);
    for reader in &mut readers {
        assert!(!reader.is_at_view());
        let seen: Vec<_> = reader.map(|change| change.to_string()).collect();
        assert_eq!(
            seen,
            [r#"db/host is "x""#, r#"db/lag of a is "1""#, r#"db/host is "z""#, "db/lag of a has no value"]
        );
    }
    assert!(views.by_ref().last().is_some_and(|view| view.get("other").is_some()) && views.has_ended());
}

#[test]
fn views_do_not_need_the_event_loop() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    a.set("color", "red").expect("room");
    network.pause("a");
    assert_eq!(a.get("color").expect("the last view"), "red");
    network.crash("a");
    assert_eq!(a.get("color").expect("the last view"), "red");

    let (name, addr, boot) = ("b".parse().expect("a name"), crate::address_of(47), bruit::BootId::random());
    let identity = Identity { name, cluster: "views", addr, boot, zone: "", tags: &[("role", "db")] };
    let (looped, b) = Loop::new(testing::params().unsealed(), &identity, &[], &Options { bind: addr, ..defaults() })
        .expect("a free port");
    let mut views = b.views();
    let first = views.next_within(Duration::ZERO).expect("the loop has never run");
    assert_eq!((first.members().len(), first.me().tag("role")), (1, Some("db")));
    b.set_attribute("load", "1").expect_err("the loop does not answer");
    let running = std::thread::spawn(move || looped.run());
    until("the write is carried out", || b.attribute("b", "load").is_some());
    assert!(views.next_within(PATIENCE).is_some());
    b.stop();
    running.join().expect("no panic").expect("the selector works");
}

#[test]
fn a_fold_keeps_the_value() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(16)));
    let views = a.views();
    let sums = std::thread::spawn(|| views.map(|view| view.get("hits").and_then(ViewValue::parse::<u32>)).collect());
    let mut added = 0;
    while a.folding().expect("it runs").checkpoints == 0 {
        assert!(added < 200, "the store is never folded");
        let writer = ready(network.builder("b").params(with_keys(16)));
        until("there is room", || writer.add("hits", 1).is_ok());
        added += 1;
        wait(&a, "the addition arrives", |view| view.get("hits").and_then(ViewValue::parse) == Some(added));
        writer.shutdown(PATIENCE);
    }
    until("the fold has made room", || a.add("hits", 1).is_ok());
    a.stop();
    let sums: Vec<Option<u32>> = sums.join().expect("no panic");
    assert!(sums.is_sorted() && sums.last() == Some(&Some(added + 1)), "{sums:?}");
}

#[test]
fn discarding_from_an_absent_set_writes_nothing() {
    let network = bruit::testing::Network::new();
    let node = network.builder("a").start().expect("a new name");
    assert!(node.wait_ready(PATIENCE));
    assert_eq!((node.discard("blocked", "x"), node.get("blocked")), (Ok(()), None));
}

#[test]
fn many_keys_are_read_in_few_calls_as_they_are_one_by_one() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let keys: Vec<String> = (0..300).map(|nth| format!("key-{nth}")).collect();
    // Every tenth key is missing, but one of these is a set of many entries, which takes steps.
    (1..300).filter(|nth| nth % 10 > 0).for_each(|nth| a.set(&keys[nth], nth.to_string()).expect("room"));
    (0..100).for_each(|nth| a.insert(&keys[150], format!("{nth:0200}")).expect("room"));
    let (mut read, mut calls) = (Vec::new(), 0);
    while read.len() < keys.len() {
        let found = a.some_shared(keys[read.len()..].iter().map(String::as_bytes)).expect("it answers");
        read.extend(found.into_iter().map(|found| found.map(|(key, _)| key)));
        calls += 1;
    }
    assert_eq!(read, Vec::from_iter(keys.iter().map(|key| a.shared(key.as_bytes()).expect("it answers"))));
    assert_eq!(read.iter().flatten().count(), 271);
    assert!(calls <= 8, "{calls}");
}

#[test]
fn a_view_shows_the_keys_that_came_before_an_item() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    b.watch_prefix(b"config").expect("room");
    for version in 0..100 {
        a.set("config", version.to_string()).expect("room");
        assert!(b.next_change(PATIENCE).is_some());
        assert_eq!(b.get("config").and_then(|value| value.parse()), Some(version));
    }
}

#[test]
fn a_write_right_after_the_start_waits_for_the_join() {
    let network = Network::new();
    let _founder = ready(network.builder("a"));
    for nth in 0..8 {
        let node = network.builder(&format!("n{nth}")).views_from_start(false).start().expect("it starts");
        assert_eq!(node.add("starts", 1), Ok(()));
    }
}
