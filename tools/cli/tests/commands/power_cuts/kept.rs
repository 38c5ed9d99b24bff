//! Tests that the success of a command means that its write survives, and that a folder stays out of other clusters.

use std::path::Path;

use crate::data_folder::start;
use crate::keyring::{NEW, OLD, key_file};
use crate::support::{Agent, Client, TIMEOUT, file_in, scratch, until};

fn in_memory(dir: &Path, name: &str, join: &[&str]) -> Agent {
    Agent::start(dir, name, join)
}

fn ready(agent: Agent) -> Agent {
    agent.wait(&["--members", "1"]);
    agent
}

fn write(agent: &Agent, args: &[&str]) {
    let out = agent.ask(&[args, &["--timeout", TIMEOUT]].concat());
    assert!(out.code == 0 && out.stderr.is_empty(), "{args:?}: {out:?}");
}

fn crash(mut agent: Agent) {
    agent.signal("KILL");
    agent.end();
}

#[test]
fn each_kind_of_write_survives_the_crash_of_a_lone_agent() {
    let dir = scratch("kept-disk");
    let backup = file_in(&dir, "backup.jsonl", "{\"key\":\"imported\",\"value\":\"yes\"}\n");
    let steps: [(&[&str], &[&str], &str); 6] = [
        (&["set", "k", "v"], &["get", "k"], "v\n"),
        (&["unset", "k"], &["get", "k"], ""),
        (&["set", "hits", "--add", "2"], &["get", "hits"], "2\n"),
        (&["set", "rack", "7", "--mine", "--durable"], &["get", "rack", "--mine"], "7\n"),
        (&["unset", "rack", "--mine"], &["get", "rack", "--mine"], ""),
        (&["import", &backup], &["get", "imported"], "yes\n"),
    ];
    let mut agent = ready(start(&dir, "a", &[], &[]));
    for (change, read, expected) in steps {
        write(&agent, change);
        crash(agent);
        agent = ready(start(&dir, "a", &[], &[]));
        assert_eq!(agent.ask(read).stdout, expected, "{change:?}");
    }
}

#[test]
fn pipelined_writes_survive_the_crash_of_an_agent_in_memory() {
    let dir = scratch("kept-member");
    let a = in_memory(&dir, "a", &[]);
    let b = in_memory(&dir, "b", &[&a.addr]);
    [&a, &b].iter().for_each(|agent| agent.wait(&["--members", "2"]));
    let mut client = Client::new(&a);
    let request = |nth| format!(r#"{{"cmd":"set","key":"k{nth}","value":"v","class":"bulk","timeout_ms":60000}}"#);
    client.send(&(0..200).map(request).collect::<Vec<_>>().join("\n"));
    assert!((0..200).all(|_| client.line()["shared"] == true));
    crash(a);
    assert_eq!(b.ask(&["keys", "--json"]).json()["keys"].as_array().map(Vec::len), Some(200));
}

#[test]
fn an_agent_in_memory_says_when_nobody_else_has_a_write() {
    let dir = scratch("kept-nowhere");
    let a = ready(in_memory(&dir, "a", &[]));
    let alone = a.ask(&["set", "k", "v"]);
    assert!(alone.code == 0 && alone.stderr.contains("only in the memory"), "{alone:?}");
    let b = in_memory(&dir, "b", &[&a.addr]);
    a.wait(&["--members", "2"]);
    crash(b);
    let writes: [&[&str]; 3] = [&["set", "k", "w"], &["set", "k", "x", "--wait", "10%"], &["unset", "k"]];
    for args in writes {
        let out = a.ask(&[args, &["--timeout", "200ms"]].concat());
        assert!(out.code == 4 && out.stderr.contains("is made"), "{out:?}");
    }
    assert_eq!(a.ask(&["set", "k", "y", "--quick"]).code, 0);
    until("it is stranded", || a.ask(&["set", "k", "z", "--timeout", "1ms"]).stderr.contains("bruit remove --missing"));
    assert_eq!(a.ask(&["leave"]).code, 4, "its keys end with it");
}

#[test]
fn a_moved_folder_stops_its_agent_and_can_be_exported() {
    let dir = scratch("kept-moved");
    let [first, second] = [("first", OLD), ("second", NEW)].map(|(name, key)| key_file(&dir, name, key));
    let moved = ready(start(&dir, "moved", &[], &["--key-file", &first]));
    write(&moved, &["set", "password", "secret"]);
    crash(moved);
    let other = ready(start(&dir, "other", &[], &["--key-file", &second]));
    let mut moved = start(&dir, "moved", &[&other.addr], &["--key-file", &second]);
    assert_eq!(moved.log("join_refused")["reason"], "foreign_folder");
    assert_eq!((moved.end(), other.ask(&["get", "password"]).code), (Some(1), 1));
    assert!(start(&dir, "moved", &[], &["--key-file", &second]).ask(&["export"]).stdout.contains("secret"));
}

#[test]
fn a_founder_with_another_key_gives_its_keys_to_no_stranger() {
    let dir = scratch("kept-founder");
    let [first, second] = [("first", OLD), ("second", NEW)].map(|(name, key)| key_file(&dir, name, key));
    let moved = ready(start(&dir, "moved", &[], &["--key-file", &first]));
    write(&moved, &["set", "password", "secret"]);
    crash(moved);
    let mut moved = ready(start(&dir, "moved", &[], &["--key-file", &second]));
    let other = start(&dir, "other", &[&moved.addr], &["--key-file", &second]);
    until("the founder ends", || {
        assert_eq!(other.ask(&["get", "password"]).stdout, "");
        moved.ask(&["info"]).code != 0
    });
    assert_eq!(moved.log("join_refused")["reason"], "foreign_folder");
}

#[test]
fn members_that_restart_with_a_new_key_find_each_other() {
    let dir = scratch("kept-new-key");
    let [first, second] = [("first", OLD), ("second", NEW)].map(|(name, key)| key_file(&dir, name, key));
    let a = ready(start(&dir, "a", &[], &["--key-file", &first]));
    let b = ready(start(&dir, "b", &[&a.addr], &["--key-file", &first]));
    write(&a, &["set", "password", "secret", "--wait", "100%"]);
    [a, b].into_iter().for_each(crash);
    let a = ready(start(&dir, "a", &[], &["--key-file", &second]));
    let _b = start(&dir, "b", &[&a.addr], &["--key-file", &second]);
    a.wait(&["--members", "2"]);
    let c = ready(start(&dir, "c", &[&a.addr], &["--key-file", &second]));
    assert_eq!(c.ask(&["get", "password"]).stdout, "secret\n");
}

#[test]
fn a_lone_agent_that_has_replaced_its_key_takes_members() {
    let dir = scratch("kept-replaced");
    let file = key_file(&dir, "keys", OLD);
    let a = ready(start(&dir, "a", &[], &["--key-file", &file]));
    write(&a, &["set", "password", "secret"]);
    crash(a);
    let a = ready(start(&dir, "a", &[], &["--key-file", &file]));
    for keys in [format!("{NEW}\n{OLD}"), NEW.to_owned()] {
        key_file(&dir, "keys", &keys);
        assert_eq!(a.ask(&["reload"]).code, 0);
    }
    write(&a, &["set", "later", "v"]);
    crash(a);
    let a = ready(start(&dir, "a", &[], &["--key-file", &file]));
    let b = ready(start(&dir, "b", &[&a.addr], &["--key-file", &file]));
    assert_eq!(b.ask(&["get", "password"]).stdout, "secret\n");
}

#[test]
fn an_old_folder_does_not_double_imported_counters() {
    let (old_dir, dir) = (scratch("kept-old"), scratch("kept-recovered"));
    let a = start(&old_dir, "a", &[], &[]);
    let b = start(&old_dir, "b", &[&a.addr], &[]);
    a.wait(&["--members", "2"]);
    write(&a, &["set", "hits", "--add", "10", "--wait", "100%"]);
    let backup = file_in(&dir, "backup.jsonl", &a.ask(&["export"]).stdout);
    [a, b].into_iter().for_each(crash);
    let a = ready(start(&dir, "a", &[], &[]));
    write(&a, &["import", &backup]);
    let mut b = start(&old_dir, "b", &[&a.addr], &[]);
    assert_eq!((b.end(), &*a.ask(&["get", "hits"]).stdout), (Some(1), "10\n"));
    assert!(!a.ask(&["export"]).stdout.contains("bruit."));
}
