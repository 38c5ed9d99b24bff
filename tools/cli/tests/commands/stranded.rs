//! Tests that an agent which sees half of its cluster or less says so, until the smaller cluster is accepted.

use crate::doctor::said;
use crate::http;
use crate::support::{Agent, TIMEOUT, bruit, cluster, file_in, scratch, until};

#[test]
fn an_agent_that_restarts_alone_says_so() {
    let dir = scratch("stranded");
    let (folder, backup) = (dir.join("data"), dir.join("backup"));
    let options = ["--data-dir", folder.to_str().expect("a plain path"), "--http", "127.0.0.1:0"];
    let a = Agent::start_with(&dir, "a", &[], &options);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &[]);
    a.wait(&["--members", "2"]);
    assert_eq!(a.ask(&["set", "mode", "old", "--wait", "50%", "--stored", "--timeout", TIMEOUT]).code, 0);
    drop((a, b));

    let mut a = Agent::start_with(&dir, "a", &[], &options);
    let has_metric = |agent: &Agent, line: &str| http::get(&http::address(agent), "/metrics").body.contains(line);
    assert_eq!(a.log("stranded")["of"], 2);
    assert!(a.ask(&["info"]).stdout.contains("stranded (1 of 2 members up") && has_metric(&a, "bruit_stranded 1"));
    assert!(said(&a.ask(&["doctor", "--local", "--json"]), "members").contains("stranded"));
    let export = a.ask(&["export", backup.to_str().expect("a plain path"), "--timeout", TIMEOUT]);
    assert!(export.code == 0 && export.stderr.contains("stranded"), "{export:?}");
    assert_eq!(a.ask(&["set", "mode", "new", "--wait", "100%", "--timeout", "300ms"]).code, 4);

    assert_eq!(a.ask(&["remove", "--missing"]).stdout, "removed all missing members; the cluster has 1 member\n");
    a.log("stranding_ended");
    until("nothing says so", || a.ask(&["info", "--json"]).json()["stranded"].is_null());
    assert!(has_metric(&a, "bruit_stranded 0"));
    assert_eq!(a.ask(&["set", "mode", "new", "--wait", "100%", "--timeout", TIMEOUT]).code, 0);
}

#[test]
fn no_wait_succeeds_at_a_stranded_agent() {
    let [mut a, b] = cluster(&scratch("stranded-wait"));
    let wait = ["--wait", "100%", "--timeout", TIMEOUT];
    let set = [&["set", "mode", "new"], &wait[..]].concat();
    assert_eq!(a.ask(&set).stderr, "");
    drop(b);
    a.log("stranded");
    for share in ["100%", "10%"] {
        for command in [&["set", "mode", "new"][..], &["unset", "mode"]] {
            let alone = a.ask(&[command, &["--wait", share, "--timeout", "300ms"]].concat());
            assert!(alone.code == 4 && alone.stderr.contains("only 1 of 2 members"), "{alone:?}");
            assert!(alone.stderr.contains("bruit remove --missing"), "{alone:?}");
        }
    }
}

#[test]
fn a_stranded_agent_replaces_no_backup() {
    let dir = scratch("stranded-backup");
    let [mut a, b] = cluster(&dir);
    assert_eq!(a.ask(&["set", "mode", "old"]).code, 0);
    drop(b);
    a.log("stranded");
    let newer = "{\"key\":\"mode\",\"value\":\"new\"}\n";
    let backup = file_in(&dir, "backup", newer);
    let refused = a.ask(&["export", &backup]);
    assert!(refused.code == 4 && refused.stderr.contains("stranded"), "{refused:?}");
    assert_eq!(std::fs::read_to_string(&backup).expect("it is kept"), newer);
    assert_eq!(a.ask(&["export", &backup, "--allow-unready"]).code, 0);
}

#[test]
fn an_export_with_its_warning_can_be_imported() {
    let [mut a, b] = cluster(&scratch("stranded-terminal"));
    assert_eq!(a.ask(&["set", "mode", "old"]).code, 0);
    drop(b);
    a.log("stranded");
    let out = a.ask(&["export"]);
    assert!(out.stderr.contains("stranded"), "{out:?}");
    let as_in_terminal = (out.stderr + &out.stdout).replace('\n', "\r\n");
    let imported = bruit(&["import", "--dry-run", "--json", "--control", &a.control], &as_in_terminal);
    assert_eq!(imported.json()["unchanged"], 1, "{imported:?}");
}
