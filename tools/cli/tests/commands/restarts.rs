//! Tests that agents keep their keys when they restart, and that they change their label without a restart.

use crate::support::{Agent, command, scratch, until};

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
