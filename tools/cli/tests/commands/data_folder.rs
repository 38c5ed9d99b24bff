//! Tests real agents with data folders: what survives a restart, which folders are refused, and disks that fail.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::doctor::said;
use crate::http;
use crate::keyring::{NEW, OLD, key_file, other_key, present_key};
use crate::support::{Agent, Outcome, TIMEOUT, bruit, scratch, until};

fn folder(dir: &Path, name: &str) -> String {
    dir.join(name).to_str().expect("a plain path").to_owned()
}

/// Starts an agent whose data folder has its name.
pub fn start(dir: &Path, name: &str, join: &[&str], more: &[&str]) -> Agent {
    Agent::start_with(dir, name, join, &[&["--data-dir", &folder(dir, name)], more].concat())
}

/// Runs a command that writes, and waits until all members have stored the write.
fn store(agent: &Agent, args: &[&str]) -> Outcome {
    agent.ask(&[args, &["--wait", "100%", "--stored", "--timeout", TIMEOUT]].concat())
}

fn info(agent: &Agent) -> Value {
    agent.ask(&["info", "--json"]).json()
}

fn stop(mut agent: Agent) {
    agent.signal("TERM");
    assert_eq!(agent.end(), Some(0));
}

#[test]
fn keys_survive_a_restart_without_any_seed() {
    let dir = scratch("folder-seeds");
    let seed = start(&dir, "seed", &[], &[]);
    let [a, b] = ["a", "b"].map(|name| start(&dir, name, &[&seed.addr], &[]));
    a.wait(&["--members", "3"]);
    let writes: [&[&str]; 4] = [
        &["set", "hits", "--add", "5"],
        &["set", "x", "y"],
        &["set", "rack", "7", "--mine", "--durable"],
        &["unset", "x"],
    ];
    for write in writes {
        let out = store(&a, write);
        assert!(out.code == 0 && out.stdout.contains("stored by 3 of 3"), "{out:?}");
    }
    let (addrs, gone) = ([a.addr.clone(), b.addr.clone()], seed.addr.clone());
    drop((seed, a, b));
    // No agent of another test may get the address of the seed.
    let _silent = std::net::UdpSocket::bind(&gone);

    // The second seed has no address, and needs no name server to find that out.
    let a = start(&dir, "a", &[&gone], &["--bind", &addrs[0]]);
    let b = start(&dir, "b", &["no..name"], &["--bind", &addrs[1]]);
    for agent in [&a, &b] {
        agent.wait(&["--members", "2"]);
        assert_eq!(agent.ask(&["get", "hits"]).stdout, "5\n");
        assert_eq!(agent.ask(&["get", "rack", "--of", "a"]).stdout, "7\n");
        assert_eq!(agent.ask(&["get", "x"]).code, 1);
        assert!(agent.ask(&["info"]).stdout.contains("), stored "));
    }
}

#[test]
fn members_without_a_folder_are_named() {
    let dir = scratch("folder-none");
    let a = start(&dir, "a", &[], &[]);
    let b = Agent::start(&dir, "b", &[&a.addr]);
    a.wait(&["--members", "2"]);
    let out = store(&a, &["set", "k", "v", "--json"]);
    assert!(
        out.code == 4 && out.stderr.contains("1 of 2 members have the write on disk, and not 100 %; no data folder: b"),
        "{out:?}"
    );
    assert_eq!(out.json()["held"]["unable"], json!([{"name": "b", "why": "no_folder"}]));
    let args = ["import", "--wait", "50%", "--stored", "--timeout", TIMEOUT, "--control", &b.control];
    let out = bruit(&args, r#"{"key":"l","value":"w"}"#);
    assert!(out.code == 0 && out.stdout.contains("stored by 1 of 2"), "{out:?}");
    assert_eq!(a.ask(&["set", "k", "v", "--stored"]).code, 2);
    assert!(store(&a, &["set", "k", "v", "--mine"]).stderr.contains("add --durable"));
    assert_eq!(info(&b)["storage"], Value::Null);
    assert!(said(&b.ask(&["doctor", "--local", "--json"]), "storage").contains("loses every key"));
}

#[test]
fn a_changed_configuration_overrules_stored_tags() {
    let dir = scratch("folder-tags");
    let file = dir.join("a.toml");
    let configure = |tags: &str| fs::write(&file, format!("tags = {{ {tags} }}")).expect("a file");
    let restart = || start(&dir, "a", &[], &["--config", file.to_str().expect("a plain path")]);
    configure(r#"kept = "file", changed = "file", unset = "file", reloaded = "old""#);
    let a = restart();
    configure(r#"kept = "file", changed = "file", unset = "file", reloaded = "new""#);
    a.signal("HUP");
    until("the file is reloaded", || a.ask(&["tags"]).stdout.contains("reloaded=new"));
    let set = ["--set", "kept=run", "--set", "changed=run", "--set", "reloaded=run", "--unset", "unset"];
    assert_eq!(a.ask(&[&["tags"], &set[..]].concat()).code, 0);
    stop(a);
    configure(r#"kept = "file", changed = "later", unset = "file", reloaded = "new""#);
    assert_eq!(restart().ask(&["tags"]).stdout, "changed=later\nkept=run\nreloaded=run\n");
}

#[test]
fn the_key_that_seals_survives_a_restart() {
    let dir = scratch("folder-key");
    let file = key_file(&dir, "a.key", &format!("{OLD}{NEW}"));
    let restart = || {
        let agent = start(&dir, "a", &[], &["--key-file", &file]);
        // The agent writes a new key file with this name first. A folder there prevents that, even for root.
        fs::create_dir(dir.join(format!(".a.key.{}", agent.pid()))).expect("our own folder");
        agent
    };
    let a = restart();
    let new = other_key(&a, &present_key(&a));
    assert_eq!(a.ask(&["keyring", "use", &new, "--timeout", TIMEOUT]).code, 0);
    // Without the command, only the data folder knows the key.
    assert_eq!(a.ask(&["unset", "bruit.keyring.use"]).code, 0);
    stop(a);
    assert_eq!(fs::read_to_string(&file).expect("our own file"), format!("{OLD}{NEW}"));
    let a = restart();
    a.wait(&["--members", "1"]);
    assert_eq!(present_key(&a), new);
}

/// Returns the names and contents of the files in a folder.
fn files(folder: &str) -> Vec<(std::path::PathBuf, Vec<u8>)> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> = paths.map(|path| (path.clone(), fs::read(path).expect("a file"))).collect();
    files.sort();
    files
}

#[test]
fn folders_of_others_are_refused_and_unchanged() {
    let dir = scratch("folder-refused");
    let (data, control) = (folder(&dir, "a"), folder(&dir, "second.sock"));
    let refuse = |data: &str, name: &str, cluster: &str, cause: &str| {
        let args = ["--name", name, "--cluster", cluster, "--data-dir", data, "--control", &control];
        let out = bruit(&[&["agent", "--bind", "127.0.0.1:0"], &args[..]].concat(), "");
        assert!(out.code == 1 && out.stderr.contains(data) && out.stderr.contains(cause), "{cause}: {out:?}");
    };
    let a = start(&dir, "a", &[], &[]);
    assert_eq!(store(&a, &["set", "k", "v"]).code, 0);
    refuse(&data, "a", "test", "in use");
    stop(a);
    let before = files(&data);
    refuse(&data, "b", "test", "name");
    refuse(&data, "a", "other", "cluster");
    refuse(&format!("{data}/state-a"), "a", "test", "folder");
    assert!(files(&data) == before);
    // The beginning of a file in version 99 of the format, with its checksum.
    fs::write(dir.join("a/state-b"), b"bruitdat\x63\x00\x00\x00\x5e\xaa\x60\xeb").expect("our own file");
    refuse(&data, "a", "test", "newer format, 99");
}

#[test]
fn a_damaged_file_is_kept_and_the_other_one_used() {
    for damaged in ["state-a", "state-b"] {
        let dir = scratch(&format!("folder-{damaged}"));
        let a = start(&dir, "a", &[], &[]);
        for key in ["first", "second"] {
            assert_eq!(store(&a, &["set", key, "v"]).code, 0);
        }
        // Both files then end with a snapshot. A cut in an addition would be a torn end.
        stop(a);
        let path = dir.join("a").join(damaged);
        let bytes = fs::read(&path).expect("both files are written");
        fs::write(&path, &bytes[..bytes.len() - 1]).expect("our own file");
        let mut a = start(&dir, "a", &[], &[]);
        assert_eq!(a.log("file_damaged")["file"], damaged);
        assert_eq!(a.ask(&["get", "first"]).stdout, "v\n");
        assert!(fs::read(path.with_extension("damaged")).is_ok_and(|kept| kept == bytes[..bytes.len() - 1]));
        until("the doctor says so", || {
            said(&a.ask(&["doctor", "--local", "--json"]), "storage").starts_with("warning")
        });
    }
}

#[test]
fn a_full_or_read_only_disk_stops_no_gossip() {
    let dir = scratch("folder-full");
    let (disk, control) = (folder(&dir, "disk"), folder(&dir, "a.sock"));
    fs::create_dir(&disk).expect("our own folder");
    let b = start(&dir, "b", &[], &[]);
    // The agent has a small disk in a namespace of its own.
    let mut own = crate::support::command_of("unshare".as_ref(), &[]);
    own.args([
        "--user",
        "--map-root-user",
        "--mount",
        "sh",
        "-c",
        r#"mount -t tmpfs -o size=256k none "$0" && exec "$@""#,
    ]);
    own.args([&disk, env!("CARGO_BIN_EXE_bruit"), "agent", "--name", "a", "--cluster", "test", "--profile", "local"]);
    own.args(["--bind", "127.0.0.1:0", "--http", "127.0.0.1:0", "--log-format", "json", "--join", &b.addr]);
    own.args(["--control", &control, "--data-dir", &disk]).stdin(Stdio::null());
    let mut a = Agent::run(own, control);
    a.wait(&["--members", "2"]);
    assert_eq!(store(&a, &["set", "k", "v"]).code, 0);
    let pid = a.pid().to_string();
    let beside = |script: &str| {
        let args = ["--target", &pid, "--user", "--mount", "--preserve-credentials", "sh", "-c", script, &disk];
        Command::new("nsenter").args(args).stderr(Stdio::null()).status().expect("nsenter(1)").success()
    };
    let metric = |agent: &Agent, line: &str| http::get(&http::address(agent), "/metrics").body.contains(line);
    let faults = [
        (r#"! cat /dev/zero >"$0/filler""#, r#"rm "$0/filler""#, "No space left"),
        (r#"mount -o remount,bind,ro "$0""#, r#"mount -o remount,bind,rw "$0""#, "Read-only"),
    ];
    for (fault, repair, cause) in faults {
        until("all is stored", || info(&a)["storage"]["current"] == true);
        until("the disk fails", || beside(fault));
        // A snapshot that had begun may still succeed.
        until("a write is not stored", || {
            store(&b, &["set", "k", cause, "--json"]).json()["held"]["unable"]
                == json!([{"name": "a", "why": "disk_fails"}])
        });
        assert!(a.log("store_failed")["os_error"].is_number());
        let unstored = b.ask(&["set", "k", "spreads", "--wait", "100%", "--timeout", "300ms"]);
        assert_eq!(unstored.code, 4, "a member with a folder counts only when it has stored the write");
        until("the write spreads", || a.ask(&["get", "k"]).stdout == "spreads\n");
        assert_eq!(a.ask(&["set", "own", "v", "--timeout", TIMEOUT]).code, 0, "the other member keeps it");
        assert!(metric(&a, "bruit_storage_failing 1"));
        let doctor = a.ask(&["doctor", "--local", "--json"]);
        assert!(doctor.code == 4 && said(&doctor, "storage").contains(cause), "{doctor:?}");
        assert!(beside(repair));
        a.log("store_recovered");
        until("writes are stored again", || store(&b, &["set", "k", "stored"]).code == 0);
        assert!(metric(&a, "bruit_storage_failing 0"));
    }
    assert_eq!(info(&a)["allocations_after_start"], 0);
}

#[test]
fn a_deleted_folder_is_written_again_and_stays_a_warning() {
    let dir = scratch("folder-deleted");
    let mut a = start(&dir, "a", &[], &[]);
    assert_eq!(store(&a, &["set", "k", "v"]).code, 0);
    until("all is stored", || info(&a)["storage"]["current"] == true);
    until("the folder is deleted", || fs::remove_dir_all(dir.join("a")).is_ok());
    assert_eq!(a.log("store_failed")["os_error"], 2);
    a.log("store_recovered");
    let doctor = said(&a.ask(&["doctor", "--local", "--json"]), "storage");
    assert!(doctor.starts_with("warning") && doctor.contains("deleted"), "{doctor}");
    assert_eq!(info(&a)["allocations_after_start"], 0);
    drop(a);
    assert_eq!(start(&dir, "a", &[], &[]).ask(&["get", "k"]).stdout, "v\n");
}

/// Starts the agent `a` in namespaces of its own, after a script that gets the path of its data folder as `$0`.
fn start_in_namespace(dir: &Path, script: &str) -> Agent {
    let (data, control) = (folder(dir, "a"), folder(dir, "a.sock"));
    fs::create_dir(&data).expect("our own folder");
    let mut own = crate::support::command_of("unshare".as_ref(), &[]);
    own.args(["--user", "--map-root-user", "--mount", "sh", "-c", &format!(r#"{script} && exec "$@""#), &data]);
    own.args([env!("CARGO_BIN_EXE_bruit"), "agent", "--name", "a", "--cluster", "test", "--profile", "local"]);
    own.args(["--bind", "127.0.0.1:0", "--log-format", "json", "--control", &control, "--data-dir", &data]);
    own.stdin(Stdio::null());
    Agent::run(own, control)
}

#[test]
fn nothing_is_stored_below_a_volume_that_is_gone() {
    let dir = scratch("folder-unmounted");
    let mount = r#"mkdir -p "$0.volume" && mount --bind "$0.volume" "$0""#;
    let mut a = start_in_namespace(&dir, mount);
    let (pid, data) = (a.pid().to_string(), folder(&dir, "a"));
    let beside = |script: &str| {
        let args = ["--target", &pid, "--user", "--mount", "--preserve-credentials", "sh", "-c", script, &data];
        assert!(Command::new("nsenter").args(args).status().expect("nsenter(1)").success(), "{script}");
    };
    assert_eq!(store(&a, &["set", "k", "v"]).code, 0);
    until("all is stored", || info(&a)["storage"]["current"] == true);
    beside(r#"umount --lazy "$0""#);
    a.log("store_failed");
    until("the cause is named", || said(&a.ask(&["doctor", "--local", "--json"]), "storage").contains("volume"));
    assert!(files(&data).is_empty());
    beside(mount);
    a.log("store_recovered");
}

#[test]
fn a_disk_that_hangs_is_a_finding() {
    use std::io::{BufRead, BufReader};

    // A lease makes each `open` of a file wait, until its holder ends with its input.
    const LEASE: &str = "import fcntl, os, signal, sys, time
signal.signal(signal.SIGIO, signal.SIG_IGN)
file = os.open(sys.argv[1], os.O_RDONLY)
for _ in range(100):
    try: fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK); break
    except BlockingIOError: time.sleep(0.01)
print(flush=True)
sys.stdin.read()";
    let dir = scratch("folder-hangs");
    let mut a = start(&dir, "a", &[], &["--http", "127.0.0.1:0"]);
    assert_eq!(store(&a, &["set", "k", "v"]).code, 0);
    until("all is stored", || info(&a)["storage"]["current"] == true);
    let mut holder = Command::new("python3");
    holder.args(["-c", LEASE, &folder(&dir, "a/state-a")]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut holder = holder.spawn().expect("python3");
    BufReader::new(holder.stdout.take().expect("a pipe")).read_line(&mut String::new()).expect("it has the lease");
    a.log("store_failed");
    let doctor = a.ask(&["doctor", "--local", "--json"]);
    assert!(doctor.code == 4 && said(&doctor, "storage").contains("hangs"), "{doctor:?}");
    assert!(http::get(&http::address(&a), "/metrics").body.contains("bruit_storage_failing 1"));
    let unable = store(&a, &["set", "k", "w", "--json"]).json()["held"]["unable"].take();
    assert_eq!(unable, json!([{"name": "a", "why": "disk_fails"}]));
    holder.wait().expect("it ends");
    a.log("store_recovered");
    assert_eq!(info(&a)["storage"]["failing"], false);
}
