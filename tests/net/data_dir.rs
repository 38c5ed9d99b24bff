//! Tests nodes with data folders on a real disk.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bruit::folder::{FILES, FolderError};
use bruit::internals::Inability;
use bruit::net::{Builder, Handle, Loops, Shutdown, StartError};
use bruit::{Class, Config, Limits, Notice, RestoreError, Write};

use crate::common::params::params_with;
use crate::common::real::{local_builder, ready};
use crate::common::waiting::{PATIENCE, until};

/// A folder for one test, which is removed afterwards.
struct Scratch(PathBuf);

impl Scratch {
    fn new(test: &str) -> Self {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{test}-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("it is writable");
        Self(dir)
    }

    fn builder(&self, name: &str) -> Builder {
        plain(name).data_dir(self.0.join(name))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _is_removed = fs::remove_dir_all(&self.0);
    }
}

/// Restored nodes greet ports that other nodes have had, so these tests have an address of their own.
fn address() -> SocketAddr {
    super::address_of(70)
}

fn plain(name: &str) -> Builder {
    local_builder(name, "data").bind(address())
}

fn write(node: &Handle, key: &str, value: &str) {
    let write =
        Write { key: key.as_bytes(), value: Some(value.as_bytes()), class: Class::Normal, durable: true, ttl: None };
    node.write(&write).expect("there is room");
}

fn read(node: &Handle, owner: &str, key: &str) -> Option<Vec<u8>> {
    node.value(bruit::NodeId::from_name(owner), key.as_bytes()).expect("it runs").map(|held| held.value)
}

/// Whether a file has the first write of the attribute `k`. The head of a contribution lies between its key and its value.
fn has_attribute(file: &[u8], value: &str) -> bool {
    const HEAD: usize = 12;
    file.windows(1 + HEAD + value.len()).any(|bytes| bytes[0] == b'k' && bytes.ends_with(value.as_bytes()))
}

fn has_notice(node: &Handle, is_wanted: impl Fn(&Notice) -> bool) -> bool {
    std::iter::from_fn(|| node.next_notice(Duration::ZERO)).any(|notice| is_wanted(&notice))
}

#[test]
fn the_last_snapshot_is_written_however_a_node_is_ended() {
    let scratch = Scratch::new("ends");
    let loops = Loops::new(if cfg!(target_os = "linux") { 2 } else { 1 }).expect("few");
    let builder = scratch.builder("ends").loops(loops);
    let ends: [fn(Handle); 3] =
        [drop, |node| node.stop(), |node| assert_eq!(node.shutdown(PATIENCE), Shutdown::Left { told: 0 })];
    let mut node = ready(&builder);
    for (round, end) in ends.into_iter().enumerate() {
        write(&node, "k", &round.to_string());
        node.set_tags([("round", &*round.to_string())]).expect("it is short");
        end(node);
        node = ready(&builder);
        assert_eq!(read(&node, "ends", "k"), Some(round.to_string().into_bytes()));
        assert_eq!(node.members()[0].tags, [("round".to_owned(), round.to_string())]);
        assert!(node.storage().is_some_and(|storage| storage.restored_keys == 1 && storage.stored_at.is_some()));
    }
}

#[test]
fn a_confirmed_write_is_in_the_files() {
    let scratch = Scratch::new("confirmed");
    let a = ready(scratch.builder("first"));
    let (b, c) = (ready(scratch.builder("second").seed(a.addr())), ready(plain("third").seed(a.addr())));
    until("all are members", || a.members().len() == 3);
    write(&a, "k", "v");
    assert_eq!(a.wait_stored(0.6, PATIENCE).expect("it runs").coverage.held, 2);
    let has_write = |file: Vec<u8>| has_attribute(&file, "v");
    for name in ["first", "second"] {
        assert!(FILES.iter().any(|file| fs::read(scratch.0.join(name).join(file)).is_ok_and(has_write)));
    }
    a.survey_stored(None).expect("it runs");
    until("the third has answered", || a.unable_to_store() == Ok(vec![(c.id(), Inability::NoFolder)]));
    assert!(c.storage().is_none() && b.storage().is_some_and(|storage| storage.stored > 0 && storage.bytes > 0));
}

#[test]
fn a_kept_write_is_in_the_file_or_at_a_member() {
    let scratch = Scratch::new("kept");
    let stored = ready(scratch.builder("kept"));
    let files = || FILES.map(|file| fs::read(scratch.0.join("kept").join(file)).unwrap_or_default()).concat();
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let (stored, files) = (&stored, &files);
            scope.spawn(move || {
                for key in (0..10).map(|nth| format!("key-{thread}-{nth}")) {
                    write(stored, &key, "v");
                    assert_eq!(stored.wait_kept(PATIENCE), Ok(true));
                    assert!(files().windows(key.len()).any(|bytes| bytes == key.as_bytes()), "{key}");
                }
            });
        }
    });
    let writer = ready(plain("in-memory"));
    assert_eq!(writer.wait_kept(PATIENCE), Ok(false), "it is alone");
    let holder = ready(plain("holder").seed(writer.addr()));
    until("both are members", || writer.members().len() == 2);
    write(&writer, "k", "v");
    assert_eq!(writer.wait_kept(PATIENCE), Ok(true));
    assert_eq!(read(&holder, "in-memory", "k"), Some(b"v".into()));
}

#[cfg(unix)]
#[test]
fn a_file_that_has_lost_additions_is_written_again() {
    let scratch = Scratch::new("cut");
    let (node, path) = (quiet(&scratch.builder("cut"), "cut"), scratch.0.join("cut").join(FILES[0]));
    let before = fs::read(&path).expect("it was written");
    write(&node, "added", "later");
    assert_eq!(node.wait_kept(PATIENCE), Ok(true));
    assert!(fs::read(&path).is_ok_and(|file| file.len() > before.len() && file.starts_with(&before)), "it is appended");
    fs::write(&path, before).expect("it is writable");
    until("a finding", || has_notice(&node, |notice| matches!(notice, Notice::StoreFailed { os_error: Some(2), .. })));
    until("a new file", || has_notice(&node, |notice| matches!(notice, Notice::StoreRecovered { .. })));
}

#[test]
fn a_folder_is_refused_with_the_cause() {
    let scratch = Scratch::new("refused");
    let dir = scratch.0.join("owner");
    let refusal = |builder: Builder| -> StartError { builder.start().expect_err("the folder is refused") };
    let node = ready(scratch.builder("owner"));
    let error = refusal(scratch.builder("owner").loops(Loops::one_for_each_core()));
    assert!(matches!(error.folder_error(), Some(FolderError::InUse)));
    assert!(error.to_string().contains(&format!("{dir:?}: it is in use")), "{error}");
    write(&node, "k", "v");
    drop(node);
    let error = refusal(plain("other").data_dir(&dir));
    assert!(matches!(error.folder_error(), Some(FolderError::Restore(RestoreError::OtherName { .. }))));
    let error = refusal(scratch.builder("owner").cluster("other"));
    assert!(matches!(error.folder_error(), Some(FolderError::Restore(RestoreError::OtherCluster))));
    for no_folder in [dir.join(FILES[0]), PathBuf::new()] {
        assert!(matches!(refusal(plain("owner").data_dir(no_folder)).folder_error(), Some(FolderError::Io(_))));
    }
    FILES.iter().for_each(|file| fs::write(dir.join(file), "junk").expect("it is writable"));
    assert!(matches!(refusal(scratch.builder("owner")).folder_error(), Some(FolderError::Damaged)));
}

#[test]
fn either_file_has_the_state_of_an_orderly_stop() {
    let scratch = Scratch::new("damaged");
    for file in FILES {
        write(&ready(scratch.builder("damaged")), "k", file);
        fs::write(scratch.0.join("damaged").join(file), "junk").expect("it is writable");
        let node = ready(scratch.builder("damaged"));
        assert_eq!(read(&node, "damaged", "k"), Some(file.into()));
        assert!(has_notice(&node, |notice| *notice == Notice::FileDamaged { file }));
        assert_eq!(fs::read(scratch.0.join(format!("damaged/{file}.damaged"))).expect("it is kept"), b"junk");
    }
}

#[test]
fn a_disk_that_fails_from_the_start_stops_nothing() {
    let scratch = Scratch::new("failing");
    // Unlike missing permissions, a folder in place of the new file also stops the superuser.
    let obstacle = scratch.0.join("failing/state.new");
    fs::create_dir_all(&obstacle).expect("it is writable");
    let node = ready(scratch.builder("failing"));
    write(&node, "k", "v");
    assert_eq!(read(&ready(plain("peer").seed(node.addr())), "failing", "k"), Some(b"v".into()));
    until("a notice", || has_notice(&node, |notice| matches!(notice, Notice::StoreFailed { os_error: Some(_), .. })));
    let storage = node.storage().expect("it has a folder");
    assert!(storage.is_failing && storage.failures > 0 && storage.last_error.is_some() && storage.stored_at.is_none());
    assert_eq!(node.wait_stored(1.0, Duration::ZERO).expect("it runs").coverage.held, 0);
    fs::remove_dir(obstacle).expect("it is empty");
    until("a notice", || has_notice(&node, |notice| matches!(notice, Notice::StoreRecovered { .. })));
    assert!(node.storage().is_some_and(|storage| !storage.is_failing && storage.stored > 0));
}

#[cfg(unix)]
#[test]
fn a_folder_that_was_removed_is_made_again() {
    let scratch = Scratch::new("removed");
    let node = ready(scratch.builder("removed"));
    fs::rename(scratch.0.join("removed"), scratch.0.join("moved")).expect("it is writable");
    write(&node, "k", "v");
    assert_eq!(node.wait_stored(1.0, PATIENCE).expect("it runs").coverage.held, 1);
    assert!(FILES.iter().any(|file| scratch.0.join("removed").join(file).exists()));
    let second = scratch.builder("removed").start().expect_err("the new folder is locked too");
    assert!(matches!(second.folder_error(), Some(FolderError::InUse)));
}

/// Starts a node that has stored a key, and has nothing more to store.
fn quiet(builder: &Builder, name: &str) -> Handle {
    let node = ready(builder);
    write(&node, "k", name);
    until("the key is stored", || is_stored(&node) && node.storage().is_some_and(|storage| storage.is_current));
    node
}

fn is_stored(node: &Handle) -> bool {
    node.wait_stored(1.0, Duration::from_millis(200)).expect("it runs").coverage.held == 1
}

#[cfg(unix)]
#[test]
fn a_quiet_node_writes_lost_files_again() {
    let scratch = Scratch::new("lost");
    type Fault = fn(&Path);
    let faults: [(&str, Fault); 3] = [
        ("deleted", |dir| fs::remove_dir_all(dir).expect("it is writable")),
        ("emptied", |dir| FILES.iter().for_each(|file| _ = fs::remove_file(dir.join(file)))),
        ("truncated", |dir| FILES.iter().for_each(|file| fs::write(dir.join(file), "").expect("it is writable"))),
    ];
    let play = |name: &str, fault: fn(&Path)| {
        let (node, dir) = (quiet(&scratch.builder(name), name), scratch.0.join(name));
        fault(&dir);
        until(name, || has_notice(&node, |notice| matches!(notice, Notice::StoreFailed { os_error: Some(2), .. })));
        until(name, || has_notice(&node, |notice| matches!(notice, Notice::StoreRecovered { .. })));
        let has_key = |file: Vec<u8>| has_attribute(&file, name);
        assert!(FILES.iter().any(|file| fs::read(dir.join(file)).is_ok_and(has_key)), "{name}");
    };
    std::thread::scope(|scope| faults.into_iter().for_each(|(name, fault)| _ = scope.spawn(move || play(name, fault))));
}

#[cfg(unix)]
#[test]
fn a_replaced_folder_is_not_overwritten_and_does_not_count() {
    let scratch = Scratch::new("replaced");
    drop(quiet(&scratch.builder("foreign"), "foreign"));
    let node = quiet(&scratch.builder("replaced"), "replaced");
    let path = |name: &str, file: &str| scratch.0.join(name).join(file);
    let foreign = fs::read(path("foreign", FILES[0])).expect("it was written");
    fs::rename(path("foreign", FILES[0]), path("replaced", FILES[0])).expect("it is writable");
    until("a finding", || has_notice(&node, |notice| matches!(notice, Notice::StoreFailed { .. })));
    let storage = node.storage().expect("it has a folder");
    assert!(
        storage.is_failing && !storage.is_current && storage.last_error.is_some_and(|why| why.contains("replaced"))
    );
    assert!(!is_stored(&node));
    drop(node);
    assert_eq!(fs::read(path("replaced", FILES[0])).expect("it is there"), foreign);
}

#[test]
fn a_file_of_absurd_size_is_damaged() {
    let scratch = Scratch::new("absurd");
    drop(quiet(&scratch.builder("absurd"), "absurd"));
    let file = fs::File::options().write(true).open(scratch.0.join("absurd").join(FILES[0])).expect("it was written");
    // The file is sparse on Unix.
    file.set_len(if cfg!(unix) { 1 << 40 } else { 100 << 20 }).expect("it is writable");
    let node = ready(scratch.builder("absurd"));
    assert_eq!(read(&node, "absurd", "k"), Some(b"absurd".into()));
    assert!(has_notice(&node, |notice| *notice == Notice::FileDamaged { file: FILES[0] }));
}

/// A node with a read-only disk locks only the folder. One on another host of NFS shows only its lock of the file.
#[cfg(target_os = "linux")]
#[test]
fn either_lock_excludes_a_second_node() {
    use std::io::Read;
    use std::process::{Command, Stdio};

    let scratch = Scratch::new("locks");
    let dir = scratch.0.join("locks");
    for path in [dir.clone(), dir.join("lock")] {
        let node = ready(scratch.builder("locks"));
        let status = Command::new("flock").arg("--nonblock").arg(&path).arg("true").status().expect("flock(1)");
        assert_eq!(status.code(), Some(1), "{path:?}");
        drop(node);
        // It holds the lock until its input is closed.
        let mut holder = Command::new("flock");
        holder.args(["--timeout", "30"]).arg(&path).args(["sh", "-c", "echo; cat"]);
        let mut holder = holder.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("flock(1)");
        holder.stdout.take().expect("a pipe").read_exact(&mut [0]).expect("it has the lock");
        let started = scratch.builder("locks").start();
        holder.wait().expect("it ends");
        let error = started.expect_err("the folder is in use");
        assert!(matches!(error.folder_error(), Some(FolderError::InUse)), "{path:?}");
    }
}

#[test]
fn a_large_store_is_kept_while_it_changes() {
    const KEYS: u32 = 10_000;
    let scratch = Scratch::new("large");
    let limits = Limits { state_keys: KEYS, state_bytes: 8 << 20, ..Limits::for_members(8) };
    let builder = scratch.builder("large").params(params_with(&Config::default(), &limits));
    let node = ready(&builder);
    let value = "v".repeat(300);
    (0..KEYS).for_each(|nth| write(&node, &format!("k{nth}"), &value));
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| node.wait_stored(1.0, PATIENCE).expect("it runs").coverage.held);
        (0..KEYS)
            .cycle()
            .take_while(|_| !waiter.is_finished())
            .for_each(|nth| write(&node, &format!("k{nth}"), &value));
        assert_eq!(waiter.join().expect("no panic"), 1);
    });
    drop(node);
    let began = Instant::now();
    let node = ready(&builder);
    println!("ready after {:?}", began.elapsed());
    assert_eq!(node.storage().map(|storage| storage.restored_keys), Some(KEYS));
}
