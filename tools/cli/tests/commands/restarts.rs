//! Tests that agents keep their keys when they restart, and that they change their label and their seeds without a
//! restart.

use std::net::UdpSocket;

use crate::support::{Agent, TIMEOUT, command, file_in, join_all, scratch, until};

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
    let config = file_in(&dir, "slow.toml", "[protocol]\nprobe_interval = \"1m\"\n");
    // A founder waits only at an address that it may have had before.
    let free = Agent::start(&dir, "alone", &[]).addr;
    let alone = Agent::start_with(&dir, "alone", &[], &["--bind", &free, "--config", &config]);
    for write in [&["set", "k", "v"][..], &["unset", "k"]] {
        let out = alone.ask(&[write, &["--wait", "100%", "--timeout", "200ms"]].concat());
        assert!(out.code == 4 && out.stderr.contains("not ready"), "{out:?}");
    }
    for command in [&["export"][..], &["reset-state", "--yes"]] {
        let out = alone.ask(&[command, &["--timeout", "200ms"]].concat());
        assert!(out.code == 4 && out.stdout.is_empty() && out.stderr.contains("not ready"), "{out:?}");
    }

    // The founder waits long enough for the other agent to find it, however busy the machine is.
    std::fs::write(&config, "[protocol]\nprobe_interval = \"5s\"\n").expect("a file");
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

/// Returns the problems that an agent shows, each as `severity: text`.
fn problems(agent: &Agent) -> Vec<String> {
    let status = agent.ask(&["top", "--json"]).json();
    let line = |problem: &serde_json::Value| format!("{}: {}", problem["severity"], problem["text"]).replace('"', "");
    status["problems"].as_array().expect("a list").iter().map(line).collect()
}

/// Starts the agents `a`, `b`, `c` and `lost` with this retention of dead members, and kills the last. When all others
/// show `problem`, restarts them one after the other, and waits until each shows it again. Returns them.
fn restart_all_after_a_failure(test: &str, retention: &str, problem: &str) -> Vec<Agent> {
    let dir = scratch(test);
    let config = file_in(&dir, "all.toml", &format!("[protocol]\ndown_retention = {retention:?}\n"));
    let start = |name: &str, seeds: &[&str]| Agent::start_with(&dir, name, seeds, &["--config", &config]);
    let shows = |agent: &Agent| until(problem, || problems(agent).iter().any(|shown| shown == problem));
    let mut agents = Vec::from(join_all::<3>(start));
    let lost = start("lost", &[&agents[0].addr]);
    agents.iter().for_each(|agent| agent.wait(&["--members", "4"]));
    drop(lost);
    agents.iter().for_each(shows);
    for name in ["a", "b", "c"] {
        let mut old = agents.remove(0);
        old.signal("TERM");
        old.end();
        agents.push(start(name, &[&agents[0].addr]));
        agents[2].wait(&["--members", "3"]);
        shows(&agents[2]);
    }
    agents
}

#[test]
fn a_forgotten_failure_is_reported_after_a_rolling_restart() {
    let problem = "warning: 1 member has failed within the last hour and not come back: lost";
    let agents = restart_all_after_a_failure("rolling-forgotten", "5s", problem);
    let _back = Agent::start(&scratch("rolling-back"), "lost", &[&agents[0].addr]);
    agents.iter().for_each(|agent| until("it is back", || !problems(agent).concat().contains("lost")));
}

#[test]
fn a_failure_is_reported_after_a_rolling_restart() {
    let agents = restart_all_after_a_failure("rolling-dead", "1h", "critical: 1 member has failed: lost");
    assert_eq!(agents[2].ask(&["doctor", "--local"]).code, 4);
    assert_eq!(agents[2].ask(&["remove", "lost"]).code, 0);
    agents.iter().for_each(|agent| until("it is removed", || !problems(agent).concat().contains("lost")));
}

#[test]
fn a_member_that_misses_the_restart_of_all_is_named() {
    let dir = scratch("unreturned");
    let start = |name: &str, join: &[&str], bind: &str| {
        let folder = dir.join(name);
        Agent::start_with(&dir, name, join, &["--data-dir", folder.to_str().expect("a path"), "--bind", bind])
    };
    let mut all: [Agent; 3] = join_all(|name, join| start(name, join, "127.0.0.1:0"));
    assert_eq!(all[0].ask(&["set", "stored", "everywhere", "--wait", "100%"]).code, 0);
    let name = |agent: &Agent| agent.ask(&["info", "--json"]).json()["name"].as_str().expect("a name").to_owned();
    let (names, addrs) = (all.each_ref().map(name), all.each_ref().map(|agent| agent.addr.clone()));
    Agent::signal_all(&all, "KILL");
    all.iter_mut().for_each(|agent| _ = agent.end());

    let line = format!("1 member has not come back since this agent's start: {}", names[2]);
    let is_named = |agent: &Agent| agent.ask(&["doctor", "--local"]).stdout.contains(&line);
    let restart = |nth: usize| start(&names[nth], &[], &addrs[nth]);
    // The second start reads the name from a snapshot of the first.
    for _ in 0..2 {
        let mut two = [0, 1].map(restart);
        two.iter().for_each(|agent| until("the member is named", || is_named(agent)));
        assert_eq!(two[0].ask(&["set", "stored", "again", "--wait", "100%"]).code, 0);
        Agent::signal_all(&two, "KILL");
        two.iter_mut().for_each(|agent| _ = agent.end());
    }
    let all = [0, 1, 2].map(restart);
    all[0].wait(&["--members", "3"]);
    until("the warning ends", || !is_named(&all[0]));
}
