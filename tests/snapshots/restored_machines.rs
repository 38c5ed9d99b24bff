//! Sets a running node back to an earlier moment, as a hypervisor does. Nodes are deterministic, so a second network that
//! stops earlier holds the snapshot of the machine.

use bruit::seal::Key;
use bruit::{MergeRule, Notice, Phase, SharedOp, Span};

use super::support::{Net, Setup, shared, value};

fn set(net: &mut Net, host: usize, key: &str) {
    net.write_shared(host, shared(key, MergeRule::Latest, SharedOp::Set(b"1")));
}

fn cluster() -> Net {
    let key = Key::from_bytes(&core::array::from_fn(|at| at as u8));
    let setup = |host| {
        let setup = Setup::of(host);
        Setup { params: setup.params.with_sealing(key.clone().into()).expect("it fits"), ..setup }
    };
    let mut net = Net::new((0..3).map(setup)).started();
    set(&mut net, 1, "first");
    net.run_for(Span::secs(2));
    net
}

#[test]
fn a_restored_node_stops_and_its_successor_has_all_keys() {
    // Which of its counters the copy repeats to the same member depends on the number of datagrams before.
    for (writes_at_once, age_ms) in [(false, 3_000), (true, 300), (true, 3_000), (true, 7_500)] {
        let case = format!("writes at once {writes_at_once}, after {age_ms} ms");
        let (mut net, mut earlier) = (cluster(), cluster());
        net.run_for(Span::millis(age_ms));
        let before: Vec<_> = (0..10).map(|nth| format!("before/{nth}")).collect();
        before.iter().for_each(|key| set(&mut net, 1, key));
        net.run_for(Span::secs(1));

        // It takes a moment to restore a machine.
        net.crash(1);
        net.run_for(Span::millis(100));
        std::mem::swap(&mut net.hosts[1], &mut earlier.hosts[1]);
        net.bare.nodes.insert(1, earlier.bare.nodes.remove(1).expect("it runs"));
        if writes_at_once {
            set(&mut net, 1, "repeats-a-version");
        }
        net.run_until(&case, Span::millis(50), |net| net.node(1).phase() == Phase::Left);
        net.run_for(Span::secs(2));
        let reports = net.hosts[1].notices.iter().filter(|notice| matches!(notice, Notice::RestoredCopy { .. }));
        assert_eq!(reports.count(), 1, "{case}");

        net.crash(1);
        net.start(1);
        net.run_until(&case, Span::secs(20), |net| net.are_united(&[0, 1, 2]));
        set(&mut net, 1, "after");
        net.run_for(Span::secs(10));
        for host in 0..3 {
            for key in before.iter().map(String::as_str).chain(["first", "after"]) {
                assert_eq!(value(net.node(host), key).as_deref(), Some("1"), "{key} at n{host}, {case}");
            }
            assert_eq!(value(net.node(host), "repeats-a-version"), None, "at n{host}, {case}");
        }
    }
}
