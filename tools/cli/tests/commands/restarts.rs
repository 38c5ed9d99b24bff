//! Tests that agents keep their keys when they restart, and that they change their label and their seeds without a
//! restart.

use std::net::UdpSocket;

use crate::support::{Agent, TIMEOUT, command, file_in, scratch, until};

#[test]
fn a_stopping_agent_hands_its_keys_to_a_restarted_seed() {
    let dir = scratch("handover");
    let mut a = Agent::start(&dir, "a", &[]);
    let mut b = Agent::start_with(&dir, "b", &[&a.addr], &["--leave-on-term=false"]);
    b.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["set", "mode", "strict", "--wait", "100%"]).code, 0);
    a.signal("TERM");
    assert_eq!(a.end(), Some(0));
    let a = Agent::start_with(&dir, "a", &[], &["--bind", &a.addr]);
    b.signal("TERM");
    assert_eq!(b.end(), Some(0));
    assert_eq!(a.ask(&["get", "mode", "--json"]).json()["value"], "strict");
}

#[test]
fn reloads_change_the_label_in_steps() {
    let dir = scratch("labels");
    let file = dir.join("all.toml");
    let start = |name: &str, more: &[&str]| {
        let control = dir.join(format!("{name}.sock")).to_str().expect("a path").to_owned();
        let mut agent = command(&["agent", "--name", name, "--bind", "127.0.0.1:0", "--log-format", "json"]);
        agent.args(["--control", &control]).arg("--config").arg(&file).args(more);
        Agent::run(agent, control)
    };
    std::fs::write(&file, "").expect("a file");
    let a = start("a", &[]);
    let mut b = start("b", &["--join", &a.addr]);
    b.wait(&["--members", "2"]);

    std::fs::write(&file, "cluster = \"new\"").expect("a file");
    b.signal("HUP");
    while !b.log("message").to_string().contains("this would split the cluster") {}
    assert_eq!(b.ask(&["info", "--json"]).json()["cluster"], "default");

    for (label, second) in [("default", Some("new")), ("new", Some("default")), ("new", None)] {
        let line = second.map(|second| format!("accept_cluster = {second:?}")).unwrap_or_default();
        std::fs::write(&file, format!("cluster = {label:?}\n{line}")).expect("a file");
        for agent in [&a, &b] {
            agent.signal("HUP");
            until("the agent has taken the step", || {
                let info = agent.ask(&["info", "--json"]).json();
                info["cluster"] == label && info["accept_cluster"].as_str() == second
            });
            assert_eq!(agent.ask(&["set", "step", label, "--wait", "100%"]).code, 0, "both still answer");
        }
    }
}

#[test]
fn an_address_that_is_no_seed_any_more_gets_no_hellos() {
    let dir = scratch("stale-seeds");
    let (file, founder) = (dir.join("a.toml"), Agent::start(&dir, "founder", &[]));
    let [stale, kept] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a free port"));
    let addr = |socket: &UdpSocket| socket.local_addr().expect("it is bound").to_string();
    let configure = |seeds: [&str; 3]| std::fs::write(&file, format!("join = {seeds:?}")).expect("a file");
    let hellos = |socket: &UdpSocket| {
        socket.set_nonblocking(true).expect("a socket");
        std::iter::from_fn(|| socket.recv(&mut [0; 1_500]).ok()).count()
    };
    configure([&founder.addr, &addr(&kept), &addr(&stale)]);
    let a = Agent::start_with(&dir, "a", &[], &["--config", file.to_str().expect("a plain path")]);
    a.wait(&["--members", "2"]);
    hellos(&stale);
    until("a member greets its silent seeds", || hellos(&stale) > 0);

    // The new name has no address, and needs no name server to find that out.
    configure([&founder.addr, &addr(&kept), "no..name"]);
    a.signal("HUP");
    // After a reload, a seed gets ten hellos at once. Later, all seeds are greeted in turn.
    let mut in_succession = 0;
    until("only the remaining seed is greeted", || {
        in_succession = (in_succession + hellos(&kept)) * usize::from(hellos(&stale) == 0);
        in_succession >= 15
    });
}

#[test]
fn a_restarted_founder_counts_its_former_cluster() {
    let dir = scratch("founder-waits");
    let config = file_in(&dir, "slow.toml", "[protocol]\nrevive_interval = \"10m\"\n");
    let alone = Agent::start_with(&dir, "alone", &[], &["--config", &config]);
    for write in [&["set", "k", "v"][..], &["unset", "k"]] {
        let out = alone.ask(&[write, &["--wait", "100%", "--timeout", "200ms", "--json"]].concat());
        let held = &out.json()["held"];
        assert!(out.code == 4 && held["met"] == false && held["of"] == 1, "{out:?}");
        assert!(out.stderr.contains("the agent is not ready"), "{out:?}");
    }
    for command in [&["export"][..], &["reset-state", "--yes"]] {
        let out = alone.ask(&[command, &["--timeout", "200ms"]].concat());
        assert!(out.code == 4 && out.stdout.is_empty() && out.stderr.contains("not ready"), "{out:?}");
    }

    // The founder waits long enough for the other agent to find it, however busy the machine is.
    std::fs::write(&config, "[protocol]\nrevive_interval = \"4s\"\n").expect("a file");
    let a = Agent::start(&dir, "a", &[]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    b.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["set", "color", "old", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);
    let addr = a.addr.clone();
    drop(a);
    let a = Agent::start_with(&dir, "a", &[], &["--bind", &addr, "--config", &config]);
    let held = &a.ask(&["set", "color", "new", "--wait", "100%", "--timeout", TIMEOUT, "--json"]).json()["held"];
    assert!(held["met"] == true && held["held"] == 2, "{held}");
    assert_eq!(b.ask(&["get", "color"]).stdout, "new\n");
}
