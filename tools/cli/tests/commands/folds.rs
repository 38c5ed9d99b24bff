//! Tests what agents say about folds of shared keys: for whom one waits, and which writes it has dropped.

use crate::doctor::said;
use crate::http;
use crate::support::{Agent, TIMEOUT, file_in, scratch, until};

#[test]
fn a_fold_names_the_absent_member_and_a_dropped_write() {
    let dir = scratch("folds");
    let config = file_in(&dir, "small.toml", "[limits]\nstate_keys = 16\n[protocol]\ndown_retention = \"1h\"\n");
    let small = ["--config", &config, "--http", "127.0.0.1:0"];
    let add_to_all = |agent: &Agent, wait| {
        for key in 0..7 {
            let out = agent.ask(&["set", &format!("hits-{key}"), "--add", "1", wait, "--timeout", TIMEOUT]);
            assert_eq!(out.code, 0, "{out:?}");
        }
    };
    let has_metric = |agent: &Agent, line: &str| http::get(&http::address(agent), "/metrics").body.contains(line);
    // This agent writes before it has ever met the others, so no fold can wait for it.
    let mut apart = Agent::start_with(&dir, "apart", &[], &small);
    assert_eq!(apart.ask(&["set", "early", "--add", "1", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);

    let mut a = Agent::start_with(&dir, "a", &[], &small);
    let gone = Agent::start_with(&dir, "gone", &[&a.addr], &small);
    a.wait(&["--members", "2"]);
    add_to_all(&gone, "--wait=100%");
    drop(gone);
    a.wait(&["--members", "1", "--state", "dead"]);
    add_to_all(&a, "--quick");
    assert_eq!(a.log("fold_waits")["member"], "gone");
    assert!(a.ask(&["info"]).stdout.contains("a fold waits for gone") && has_metric(&a, "bruit_fold_waits 1"));
    assert!(said(&a.ask(&["doctor", "--local", "--json"]), "state").contains("it waits for gone"));
    let mut writes = (0..16).map(|key| a.ask(&["set", &format!("more-{key}"), "x", "--mine"]));
    let refused = writes.find(|out| out.code != 0).expect("the store is full");
    assert!(refused.stderr.contains("the fold that would make room waits for gone"), "{refused:?}");
    assert!(
        refused.stderr.contains("stranded with 1 of 2") && refused.stderr.contains("remove --missing"),
        "{refused:?}"
    );
    for key in 0..16 {
        a.ask(&["unset", &format!("more-{key}"), "--mine"]);
    }

    assert_eq!(a.ask(&["remove", "gone"]).code, 0);
    until("the fold is made", || a.ask(&["info", "--json"]).json()["folding"]["checkpoints"].as_u64() > Some(0));
    assert_eq!(a.ask(&["get", "hits-0"]).stdout, "2\n");
    assert!(a.ask(&["trace", "hits-0"]).stdout.contains("held by 1 of 1"));
    assert_eq!(apart.ask(&["join", &a.addr]).code, 0);
    assert_eq!(apart.log("write_dropped")["key"], "early");
    assert!(has_metric(&apart, "bruit_state_writes_dropped_total 1"));
    assert!(said(&apart.ask(&["doctor", "--local", "--json"]), "state").contains("early"));
    assert!(apart.ask(&["doctor", "--local"]).stdout.contains("log has all"));
}
