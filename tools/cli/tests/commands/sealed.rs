//! Tests agents with a key file: they encrypt, refuse strangers, and take new keys while they run.

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};

use crate::support::{Agent, Running, bruit, command, scratch, until};

/// Returns the ids of the keys that an agent has.
fn keys(agent: &Agent) -> Vec<String> {
    let info = agent.ask(&["info", "--json"]).json();
    let keys = info["seal"]["keys"].as_array().unwrap_or_else(|| panic!("{info}"));
    keys.iter().map(|id| id.as_str().expect("an id").to_owned()).collect()
}

#[test]
fn agents_with_a_key_refuse_strangers_and_take_new_keys() {
    let dir = scratch("sealed");
    let file = dir.join("bruit.key");
    let path = file.to_str().expect("a plain path");
    let made = bruit(&["keygen", path], "");
    let first = fs::read_to_string(&file).expect("the new file");
    assert_eq!((made.code, fs::metadata(&file).expect("a file").permissions().mode() & 0o777), (0, 0o600), "{made:?}");
    assert!(!made.stdout.contains(first.lines().last().expect("the key")), "{made:?}");
    let again = bruit(&["keygen", path], "");
    assert!(again.code == 1 && again.stderr.contains("exists already"), "{again:?}");

    let mut a = Agent::start_with(&dir, "a", &[], &["--key-file", path]);
    let b = Agent::start_with(&dir, "b", &[&a.addr], &["--key-file", path]);
    b.wait(&["--members", "2"]);
    let mut stranger = Agent::start_with(&dir, "c", &[&a.addr], &["--unsealed"]);
    let id = keys(&a).pop().expect("a key");
    assert_eq!(stranger.log("unknown_key")["key"], id.as_str());
    assert!(made.stdout.contains(&id), "{made:?}");
    until("a counts the stranger's datagrams", || {
        a.ask(&["stat", "--json"]).json()["counters"]["seal_missing"].as_u64().is_some_and(|n| n > 0)
    });

    // The new key comes first, so it encrypts.
    let second = bruit(&["keygen", "--beside", path], "").stdout;
    fs::write(&file, format!("{second}\n{first}")).expect("our own file");
    for agent in [&a, &b] {
        agent.signal("HUP");
        until("two keys", || keys(agent).len() == 2);
    }
    assert_eq!(keys(&a)[1], id);
    fs::write(&file, "nonsense").expect("our own file");
    a.signal("HUP");
    let refused = loop {
        let line = a.log("message")["message"].as_str().unwrap_or_default().to_owned();
        if line.contains("not reloaded") {
            break line;
        }
    };
    assert!(refused.contains("line 1: a key has 64") && !refused.contains("nonsense"), "{refused}");
    assert_eq!(keys(&a).len(), 2);
    b.wait(&["--members", "2"]);
}

#[test]
fn changed_key_files_are_noticed() {
    let dir = scratch("changed-keys");
    let (folder, link) = (dir.join("secret"), dir.join("bruit.key"));
    fs::create_dir(&folder).expect("a folder in ours");
    let [first, second] = ["first", "second"].map(|name| folder.join(name).to_str().expect("a plain path").to_owned());
    let too_early = bruit(&["keygen", &second, "--beside", &first], "");
    assert!(too_early.code == 5 && too_early.stderr.contains("cannot read the key file"), "{too_early:?}");
    assert_eq!(bruit(&["keygen", &first], "").code, 0);
    assert_eq!(bruit(&["keygen", &second, "--beside", &first], "").code, 0);
    symlink(&first, &link).expect("a new link");
    let mut agent = Agent::start_with(&dir, "a", &[], &["--key-file", link.to_str().expect("a plain path")]);
    let before = keys(&agent);

    // Kubernetes changes a Secret in this way.
    let next = dir.join("next");
    symlink(&second, &next).expect("a new link");
    fs::rename(&next, &link).expect("our own link");
    until("the other key", || keys(&agent) != before);

    let more = fs::read_to_string(&first).expect("our own file");
    OpenOptions::new().append(true).open(&second).and_then(|mut file| file.write_all(more.as_bytes())).expect("ours");
    until("two keys", || keys(&agent).len() == 2);
    assert_eq!(keys(&agent)[1], before[0], "the added key comes last");

    fs::write(&second, "nonsense").expect("our own file");
    while !agent.log("message")["message"].to_string().contains("keeps its keys") {}
    assert_eq!(keys(&agent).len(), 2);
    let is_reported = || agent.ask(&["doctor", "--local", "--json"]).stdout.contains("cannot use its key file");
    until("the doctor names the file", is_reported);
    let report = agent.ask(&["doctor", "--local"]).stdout;
    assert!(report.contains("characters; `bruit keygen` makes keys"), "{report}");
    fs::write(&second, more).expect("our own file");
    until("the corrected file is no problem", || !is_reported());
}

#[test]
fn keygen_adds_keys_until_the_file_is_full() {
    let file = scratch("full-keys").join("bruit.key");
    let path = file.to_str().expect("a plain path");
    assert_eq!(bruit(&["keygen", path], "").code, 0);
    for _ in 0..3 {
        let made = bruit(&["keygen", "--beside", path], "");
        assert_eq!(made.code, 0, "{made:?}");
        fs::write(&file, fs::read_to_string(&file).expect("our own file") + &made.stdout).expect("our own file");
    }
    let fifth = bruit(&["keygen", "--beside", path], "");
    assert!(fifth.code == 5 && fifth.stdout.is_empty() && fifth.stderr.contains("has 4 keys"), "{fifth:?}");
}

#[test]
fn agents_without_a_key_warn_on_a_network() {
    let dir = scratch("unsealed");
    let options = ["--unsealed", "--bind", "0.0.0.0:0", "--advertise", "127.0.0.1:0"];
    let mut open = Agent::start_with(&dir, "open", &[], &options);
    let warned = open.log("message");
    assert!(warned["level"] == "warn" && warned["message"].to_string().contains("not encrypted"), "{warned}");
}

#[test]
fn exposed_key_files_are_refused() {
    let dir = scratch("exposed-key");
    let file = dir.join("bruit.key");
    let path = file.to_str().expect("a plain path");
    assert_eq!(bruit(&["keygen", path], "").code, 0);
    let check = || bruit(&["config", "check", "--bind", "127.0.0.1:0", "--key-file", path], "");
    assert_eq!(check().code, 0);
    fs::set_permissions(&file, Permissions::from_mode(0o644)).expect("our own file");
    let refused = check();
    assert!(refused.code == 5 && refused.stderr.contains(&format!("chmod 600 {path}")), "{refused:?}");
    let without = bruit(&["config", "check", "--unsealed", "--accept-unsealed"], "");
    assert!(without.code == 5 && without.stderr.contains("needs a key"), "{without:?}");
}

#[test]
fn a_member_blames_the_key_of_a_newcomer() {
    let dir = scratch("sealed-newcomer");
    let [right, wrong] = ["right", "wrong"].map(|name| dir.join(name).to_str().expect("a plain path").to_owned());
    assert_eq!(bruit(&["keygen", &right], "").code, 0);
    fs::copy(&right, &wrong).expect("our own file");
    fs::write(&wrong, bruit(&["keygen", "--beside", &right], "").stdout).expect("our own file");
    // The JSON log has no sentences.
    let start = |name: &str, more: &[&str]| {
        let (control, log) = (dir.join(format!("{name}.sock")), dir.join(format!("{name}.log")));
        let mut agent = command(&["agent", "--name", name, "--bind", "127.0.0.1:0"]);
        agent.arg("--control").arg(control).args(more).stderr(fs::File::create(&log).expect("our own file"));
        (Running::start(&mut agent), move || fs::read_to_string(&log).expect("a log"))
    };
    let (_member, log) = start("a", &["--key-file", &right]);
    until("a has founded a cluster", || log().contains("founded"));
    let seed = log().split([' ', ',']).find(|word| word.starts_with("127.0.0.1:")).expect("an address").to_owned();
    let (_newcomer, its_log) = start("b", &["--key-file", &wrong, "--join", &seed]);
    until("both report it", || [log(), its_log()].iter().all(|log| log.contains("unknown_key") && log.ends_with('\n')));
    assert!(log().contains("has another key") && log().contains(&format!("needs a copy of {right}")), "{}", log());
    assert!(its_log().contains("copy the key file of that node to this host"), "{}", its_log());
}
