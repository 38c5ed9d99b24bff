//! Tests surveys that count only the members that have a write on disk.

use bruit::internals::Inability;
use bruit::{Class, MergeRule, Node, NodeId, SharedOp, Span, Write};

use super::support::{Net, Setup, attribute, durable, shared, value};

fn survey(net: &mut Net, value: &str) {
    let (write, now) = (net.write(0, durable("k", value)), net.now());
    net.node(0).survey_stored(now, write).expect("it is a member");
}

fn held_of(net: &mut Net) -> (u32, u32) {
    let node = net.node(0);
    let coverage = node.coverage().expect("there is a survey");
    let listed = node.surveyed().filter(|(_, answer)| answer.is_some_and(|answer| answer.complete >= coverage.version));
    assert_eq!(listed.count(), coverage.held as usize);
    (coverage.held, coverage.of)
}

#[test]
fn a_confirmed_write_survives_a_power_cut() {
    let mut net = Net::all_ready(3);
    for round in 0..10 {
        let value = round.to_string();
        survey(&mut net, &value);
        assert_eq!(held_of(&mut net), (0, 3), "nothing is stored yet");
        net.run_until("stored", Span::millis(250), |net| held_of(net) == (3, 3));
        for host in 0..3 {
            net.crash(host);
            net.start(host);
            let now = net.now();
            assert_eq!(attribute(net.node(host), now, "n0", "k"), Some(value.clone()));
        }
        net.run_until("united", Span::secs(8), |net| net.are_united(&[0, 1, 2]));
    }
}

#[test]
fn a_survey_covers_the_earlier_writes_in_other_logs() {
    for asks_for_disk in [false, true] {
        let mut net = Net::all_ready(2);
        for nth in 0..2_000 {
            net.write_shared(0, shared(&format!("c{nth}"), MergeRule::Counter, SharedOp::Add(1)));
        }
        let (last, now) = (net.write(0, Write { class: Class::Urgent, ..durable("k", "v") }), net.now());
        let survey = if asks_for_disk { Node::survey_stored } else { Node::survey };
        survey(net.node(0), now, last).expect("it is a member");
        net.run_until("the last write", Span::millis(5), |net| attribute(net.node(1), now, "n0", "k").is_some());
        let counters = |net: &mut Net| (0..2_000).filter_map(|nth| value(net.node(1), &format!("c{nth}"))).count();
        assert!(counters(&mut net) < 2_000);
        net.run_until("confirmed", Span::secs(10), |net| held_of(net) == (2, 2));
        if asks_for_disk {
            net.crash(1);
            net.start(1);
        }
        assert_eq!(counters(&mut net), 2_000);
    }
}

#[test]
fn a_busy_member_confirms() {
    let mut net = Net::all_ready(2);
    survey(&mut net, "v");
    net.run_until("stored", Span::millis(250), |net| {
        net.write(1, durable("busy", "v"));
        held_of(net) == (2, 2)
    });
}

#[test]
fn members_that_cannot_store_never_count() {
    let mut net = Net::new((0..4).map(Setup::of));
    net.hosts[1].files = None;
    net.hosts[2].files = None;
    let mut net = net.started();
    net.disk(3).calls_left = Some(0);
    survey(&mut net, "v");
    net.run_for(Span::secs(2));
    let mut unable: Vec<_> = net.node(0).unable_to_store().collect();
    unable.sort_by_key(|(id, _)| ["n1", "n2", "n3"].map(NodeId::from_name).iter().position(|other| other == id));
    let expected = [("n1", Inability::NoFolder), ("n2", Inability::NoFolder), ("n3", Inability::DiskFails)];
    assert_eq!(unable, expected.map(|(name, inability)| (NodeId::from_name(name), inability)));
    assert_eq!(held_of(&mut net), (1, 4));
    net.disk(3).calls_left = None;
    net.run_until("the disk works again", Span::secs(2), |net| held_of(net) == (2, 4));
    assert_eq!(net.node(0).unable_to_store().count(), 2);
}

#[test]
fn a_member_with_a_folder_keeps_a_write_only_on_its_disk() {
    for writer_has_folder in [false, true] {
        let mut net = Net::new((0..4).map(Setup::of));
        net.hosts[0].files.take_if(|_| !writer_has_folder);
        net.hosts[1].files = None;
        let mut net = net.started();
        net.disk(3).calls_left = Some(0);
        let (write, now) = (net.write(0, durable("k", "v")), net.now());
        net.node(0).survey_kept(now, write).expect("it is a member");
        assert_eq!(held_of(&mut net), (u32::from(!writer_has_folder), 4));
        net.run_for(Span::secs(2));
        assert_eq!(held_of(&mut net), (3, 4), "the member with the full disk holds it only in memory");
        assert_eq!(
            net.node(0).unable_to_store().collect::<Vec<_>>(),
            [(NodeId::from_name("n3"), Inability::DiskFails)]
        );
        net.disk(3).calls_left = None;
        net.run_until("the disk works again", Span::secs(2), |net| held_of(net) == (4, 4));
        net.crash(3);
        net.start(3);
        assert!(attribute(net.node(3), now, "n0", "k").is_some());
    }
}

#[test]
fn a_restored_node_that_is_alone_misses_its_members_until_they_are_removed() {
    let mut net = Net::all_ready(3);
    (0..3).for_each(|host| net.crash(host));
    net.start(0);
    net.run_until("ready", Span::secs(5), |net| net.node(0).is_ready());
    survey(&mut net, "v");
    net.run_for(Span::secs(1_000));
    assert_eq!(held_of(&mut net), (1, 3));
    let now = net.now();
    net.node(0).remove_missing(now).expect("it is a member");
    assert_eq!(held_of(&mut net), (1, 1));
}
