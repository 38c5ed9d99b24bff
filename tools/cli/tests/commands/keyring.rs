//! Tests `bruit keyring`: a running cluster replaces its key and its cipher, also if agents cannot change their key files.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use bruit::net::Builder;
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{Config, Params, Profile};
use serde_json::{Value, json};

use crate::http;
use crate::support::{Agent, Outcome, PATIENCE, TIMEOUT, bruit, file_in, join_all, scratch, until};

/// Two keys for different ciphers, as lines of a key file.
pub const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n";
pub const NEW: &str = "aes-256-gcm f00102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n";

/// Writes a file that only its owner may read, and returns its path.
pub fn key_file(dir: &Path, name: &str, text: &str) -> String {
    let file = file_in(dir, name, text);
    fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("our own file");
    file
}

/// Starts agents that have key files of their own with this text, and waits until they form a cluster.
fn with_key_files<const N: usize>(dir: &Path, text: &str) -> [Agent; N] {
    join_all(|name, seeds| {
        let file = key_file(dir, &format!("{name}.key"), text);
        Agent::start_with(dir, name, seeds, &["--key-file", &file, "--http", "127.0.0.1:0"])
    })
}

/// Returns the document about the keys, once all agents have described theirs.
fn listed(agent: &Agent) -> Value {
    let mut doc = Value::Null;
    until("all describe their keys", || {
        doc = agent.ask(&["keyring", "list", "--json"]).json();
        doc["unknown"] == json!([])
    });
    doc
}

/// Returns the id of the key with which all agents encrypt, once they do.
pub fn present_key(agent: &Agent) -> String {
    let mut found = None;
    until("all encrypt with one key", || {
        let doc = listed(agent);
        let key = doc["keys"].as_array().expect("keys").iter().find(|key| key["encrypting"] == doc["members"]);
        found = key.map(|key| key["key"].as_str().expect("an id").to_owned());
        found.is_some()
    });
    found.expect("it was found")
}

/// Returns the id of the key that is not `old`.
pub fn other_key(agent: &Agent, old: &str) -> String {
    let doc = listed(agent);
    let key = doc["keys"].as_array().expect("keys").iter().find(|key| key["key"] != old);
    key.expect("two keys")["key"].as_str().expect("an id").to_owned()
}

fn check(outcome: &Outcome, code: i32, text: &str) {
    let all = format!("{}{}", outcome.stdout, outcome.stderr);
    assert!(outcome.code == code && all.contains(text), "{outcome:?} has no `{text}`");
    assert!(!all.contains("0102030405"), "a key is in the output: {outcome:?}");
}

#[test]
fn a_full_store_is_no_obstacle() {
    let dir = scratch("keyring-full");
    let file = key_file(&dir, "a.key", &format!("{OLD}{NEW}"));
    let config = file_in(&dir, "a.toml", "[limits]\nstate_keys = 32\n");
    let a = Agent::start_with(&dir, "a", &[], &["--key-file", &file, "--config", &config]);
    let id = other_key(&a, &present_key(&a));
    (0..32).for_each(|n| check(&a.ask(&["set", &format!("k{n}"), "v"]), 0, ""));
    until("the doctor names the limit", || a.ask(&["doctor", "--local"]).stdout.contains("state_keys is reached"));
    check(&a.ask(&["keyring", "use", &id, "--timeout", TIMEOUT]), 0, "");
    assert_eq!(present_key(&a), id);
}

#[test]
fn a_running_cluster_replaces_its_key() {
    let dir = scratch("keyring");
    let agents: [Agent; 3] = with_key_files(&dir, OLD);
    let [a, b, c] = &agents;
    let (new, old) = (key_file(&dir, "new.key", NEW), present_key(a));
    std::thread::scope(|scope| {
        let heard = scope.spawn(|| c.ask(&["subscribe", "news", "--count", "20", "--timeout", TIMEOUT]));
        until("c subscribes", || c.ask(&["info", "--json"]).json()["limits"]["topics"]["used"] == 1);
        scope.spawn(|| (0..20).for_each(|_| assert_eq!(b.ask(&["publish", "news", "x"]).code, 0)));

        check(&a.ask(&["keyring", "install", &new]), 0, "1 of 3 members have the key");
        check(&b.ask(&["keyring", "install", &new]), 0, "has the keys");
        let id = other_key(a, &old);
        until("a knows the keys of b", || listed(a)["keys"].to_string().contains(r#""missing":["c"]"#));
        check(&a.ask(&["keyring", "use", &id, "--timeout", "1ms"]), 4, "it is missing at c after 1ms");
        let text = fs::read_to_string(&new).expect("our own file");
        check(&bruit(&["keyring", "install", "-", "--control", &c.control], &text), 0, "has the keys");
        check(
            &c.ask(&["keyring", "use", &id, "--timeout", TIMEOUT]),
            0,
            &format!("all 3 members encrypt with the key {id}"),
        );
        check(&b.ask(&["keyring", "remove", &id]), 1, "is in use");
        check(
            &c.ask(&["keyring", "remove", &old, "--timeout", TIMEOUT]),
            0,
            &format!("none of 3 members has the key {old} any more\n"),
        );
        assert_eq!(present_key(c), id);
        check(&heard.join().expect("no panic"), 0, "news");
    });
    for agent in &agents {
        let counters = &agent.ask(&["stat", "--json"]).json()["counters"];
        // `tests/seal/rollout.rs` also checks that nobody is suspected, in virtual time: real probes are late if other
        // tests keep this machine busy.
        for name in ["seal_unknown_key", "seal_forged", "seal_missing"] {
            assert_eq!(counters[name], 0, "{name}: {counters}");
        }
    }
    for name in ["a.key", "b.key", "c.key"] {
        until("only the new key", || fs::read_to_string(dir.join(name)).is_ok_and(|text| text == NEW));
    }
}

#[test]
fn agents_remember_the_key_if_they_cannot_write_it() {
    let dir = scratch("keyring-read-only");
    let [a, mut b]: [Agent; 2] = with_key_files(&dir, &format!("{OLD}{NEW}"));
    // The agent writes a new file with this name first. A folder there prevents that, even for root.
    let hinder = |agent: &Agent| fs::create_dir(dir.join(format!(".b.key.{}", agent.pid()))).expect("our own folder");
    hinder(&b);
    let old = present_key(&a);
    let id = other_key(&a, &old);
    check(&a.ask(&["keyring", "use", &id, "--timeout", TIMEOUT]), 0, "all 2 members");
    until("b says so", || listed(&a)["keys"].to_string().contains(r#""first_in_file":["b"]"#));
    check(&a.ask(&["keyring", "remove", &old, "--timeout", TIMEOUT]), 0, "is still in the key file of b");

    // The file still begins with the old key, which the other agent does not accept any more.
    b.signal("KILL");
    b.end();
    let file = dir.join("b.key");
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--key-file", file.to_str().expect("a plain path")]);
    b.wait(&["--members", "2"]);
    until("the old key is gone", || listed(&b)["keys"].as_array().is_some_and(|keys| keys.len() == 1));
    until("the file is changed", || fs::read_to_string(&file).is_ok_and(|text| text == NEW));
    assert_eq!(present_key(&a), id);
}

#[test]
fn advice_fits_a_secret() {
    let dir = scratch("keyring-secret");
    std::os::unix::fs::symlink(".", dir.join("..data")).expect("our own folder");
    let [a]: [Agent; 1] = with_key_files(&dir, &format!("{OLD}{NEW}"));
    fs::create_dir(dir.join(format!(".a.key.{}", a.pid()))).expect("our own folder");
    let old = present_key(&a);
    let id = other_key(&a, &old);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--key-file", &key_file(&dir, "b.key", OLD)]);
    until("a knows the keys of b", || listed(&a)["keys"].to_string().contains(r#""missing":["b"]"#));
    check(&a.ask(&["keyring", "use", &id, "--timeout", "1ms"]), 4, "add the key to the Secret");
    check(&b.ask(&["leave"]), 0, "");
    check(&a.ask(&["keyring", "use", &id, "--timeout", TIMEOUT]), 0, "encrypt with the key");
    until("a says so", || a.ask(&["keyring", "list"]).stdout.contains("; move it to the end of the Secret\n"));
    check(&a.ask(&["keyring", "remove", &old, "--timeout", TIMEOUT]), 0, "; remove it from the Secret\n");
}

#[test]
fn programs_and_agents_follow_each_other() {
    let dir = scratch("keyring-program");
    let [a]: [Agent; 1] = with_key_files(&dir, &format!("{OLD}{NEW}"));
    let [old, new] = [OLD, NEW].map(|line| line.trim().parse::<Key>().expect("a key"));
    let sealing = Sealing::new(Keyring::new([old.clone(), new.clone()]).expect("two keys"));
    let params = Params::try_from(Config::new(Profile::Local)).and_then(|params| params.with_sealing(sealing));
    let builder = Builder::new("program").expect("a name").cluster("test").params(params.expect("valid"));
    let builder = builder.bind(([127, 0, 0, 1], 0).into()).seed(a.addr.parse().expect("an address"));
    let keys = builder.start().expect("it starts").keyring().expect("it has keys");
    a.wait(&["--members", "2"]);
    check(&a.ask(&["keyring", "use", &new.id().to_string(), "--timeout", TIMEOUT]), 0, "all 2 members encrypt");
    let report = keys.rotate(old, PATIENCE).expect("both have the key");
    assert_eq!((report.members.len(), fs::read_to_string(dir.join("a.key")).ok().as_deref()), (2, Some(OLD)));

    let listed = |prefix| a.ask(&["keys", prefix, "--json"]).json()["keys"].as_array().expect("a list").clone();
    let orders: Vec<Value> = listed("bruit.").iter().map(|key| key["key"].clone()).collect();
    assert_eq!(orders, [format!("bruit.keyring.remove.{}", new.id()), "bruit.keyring.use".to_owned()]);
    assert!(listed("").is_empty(), "they are shown only on request");
}

#[test]
fn wrong_keys_are_explained() {
    let dir = scratch("keyring-wrong");
    let [a]: [Agent; 1] = with_key_files(&dir, OLD);
    let plain = Agent::start_with(&dir, "plain", &[], &["--unsealed"]);
    check(&plain.ask(&["keyring", "list"]), 1, "start the agents without --unsealed");
    check(&a.ask(&["keyring", "use", NEW.trim()]), 2, "two hexadecimal digits");
    check(&a.ask(&["keyring", "use", "00"]), 2, "from 01 to ff");
    let unknown = ["01", "02"].into_iter().find(|id| *id != present_key(&a)).expect("one of them");
    check(&a.ask(&["keyring", "use", unknown]), 1, "no member has a key with the id");
    check(&a.ask(&["keyring", "remove", unknown]), 1, "these keys exist");
    check(&a.ask(&["keyring", "install", &key_file(&dir, "bad", "x\n")]), 5, "line 1: a key has 64 hexadecimal digits");
    check(&a.ask(&["keyring", "install", "/nowhere"]), 5, "cannot read the key file /nowhere");
    let many: String = (1..5).map(|n| NEW.replace("f0", &format!("{n}1"))).collect();
    let many = a.ask(&["keyring", "install", &key_file(&dir, "many", &many)]);
    assert!(many.code == 5 && many.stderr.contains("more than 4 keys"), "{many:?}");
    assert_eq!(fs::read_to_string(dir.join("a.key")).ok().as_deref(), Some(OLD), "the file is unchanged");
}

#[test]
fn agents_that_were_away_follow_or_say_that_they_are_locked_out() {
    let dir = scratch("keyring-away");
    let agents: [Agent; 3] = with_key_files(&dir, OLD);
    let [a, b, c] = &agents;
    let (new, old) = (key_file(&dir, "new.key", NEW), present_key(a));
    [a, b].iter().for_each(|agent| check(&agent.ask(&["keyring", "install", &new]), 0, "has the keys"));
    let id = other_key(a, &old);
    Agent::signal_all(&agents[1..], "STOP");
    until("b and c are dead", || listed(a)["unreachable"] == json!(["b", "c"]));
    check(&a.ask(&["keyring", "use", &id, "--timeout", TIMEOUT]), 0, "not reached: b, c;");
    check(&a.ask(&["keyring", "remove", &old, "--timeout", TIMEOUT]), 0, "not reached: b, c;");
    Agent::signal_all(&agents[1..], "CONT");
    let info = |agent: &Agent| agent.ask(&["info", "--json"]).json();
    until("b follows the commands", || info(b)["seal"]["keys"] == json!([id]));
    until("c says which key it lacks", || info(c)["missing_key"] == json!(id));
    let ready = http::get(&http::address(c), "/readyz");
    assert!(ready.status == 503 && ready.body.contains("is locked out"), "{ready:?}");
    assert_eq!([a, b].map(|agent| info(agent)["missing_key"].clone()), [Value::Null, Value::Null]);
    check(&c.ask(&["keyring", "install", &new]), 0, "members have the key");
    until("c follows too", || info(c)["seal"]["keys"] == json!([id]) && info(c)["missing_key"].is_null());
    agents.iter().for_each(|agent| agent.wait(&["--members", "3"]));
}

/// Returns the heap of an agent.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn heap_of(agent: &Agent) -> Vec<u8> {
    use std::os::unix::fs::FileExt;

    let maps = fs::read_to_string(format!("/proc/{}/maps", agent.pid())).expect("it runs");
    let memory = fs::File::open(format!("/proc/{}/mem", agent.pid())).expect("a child of this process");
    let mut heap = Vec::new();
    for line in maps.lines().filter(|line| line.ends_with("[heap]")) {
        let mut bounds = line.split(['-', ' ']).map(|hex| u64::from_str_radix(hex, 16).expect("an address"));
        let (from, to, len) = (bounds.next().expect("a start"), bounds.next().expect("an end"), heap.len());
        heap.resize(len + (to - from) as usize, 0);
        memory.read_exact_at(&mut heap[len..], from).expect("the heap never shrinks");
    }
    heap
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn removed_keys_leave_the_heap() {
    // An agent keeps the bytes of keys for AES as they are, so they can be found.
    let digits = ["7be1c90a5d3f4862", "c4087f2e91b6d35a", "39d5a8f0176ce2b4"].map(|part| part.repeat(4));
    let lines = digits.each_ref().map(|digits| format!("aes-256-gcm {digits}\n"));
    let dir = scratch("keyring-heap");
    let (file, control) = (key_file(&dir, "a.key", &lines[0]), format!("{}/a.sock", dir.display()));
    let mut command = crate::support::command(&["agent", "--bind", "127.0.0.1:0", "--log-format", "json"]);
    command.args(["--profile", "local", "--loops", "2", "--key-file", &file, "--control", &control]);
    // With these settings, glibc puts all allocations of all threads into one mapping, and returns none of it.
    command.envs([("MALLOC_ARENA_MAX", "1"), ("MALLOC_MMAP_MAX_", "0"), ("MALLOC_TRIM_THRESHOLD_", "1000000000")]);
    let a = Agent::run(command, control);
    for line in &lines[1..] {
        let old = present_key(&a);
        check(&a.ask(&["keyring", "install", &key_file(&dir, "new.key", line)]), 0, "has the keys");
        check(&a.ask(&["keyring", "use", &other_key(&a, &old), "--timeout", TIMEOUT]), 0, "all 1 members");
        check(&a.ask(&["keyring", "remove", &old, "--timeout", TIMEOUT]), 0, "none of 1 members");
    }
    let is_in = |heap: &[u8], digits: &str| {
        let bytes = u128::from_str_radix(&digits[..32], 16).expect("digits").to_be_bytes();
        heap.windows(16).any(|found| found == bytes || found == &digits.as_bytes()[..16])
    };
    until("only the present key is in the heap", || {
        let heap = heap_of(&a);
        digits.each_ref().map(|digits| is_in(&heap, digits)) == [false, false, true]
    });
}
