//! Compiles C programs with the header and the static library, and runs them.

#![allow(non_camel_case_types, reason = "these are the names in C")]
#![allow(dead_code, reason = "one test needs a part of two modules")]

#[path = "../src/arguments.rs"]
mod arguments;
#[path = "../src/failure.rs"]
mod failure;
#[path = "../src/room.rs"]
mod room;

use std::ffi::CStr;
use std::fs;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use engine::net::{Builder, Delivery, Incoming};
use engine::{Order, Profile, Topic};

/// The time limit for each step. Nothing comes close to it.
const PATIENCE: Duration = Duration::from_secs(120);

/// The folder that has the static and the shared library.
///
/// Cargo tells no test where the library of its package is, so this asks cargo. After `cargo test --workspace`, the same
/// packages have the same features here, and nothing is built again.
static LIBRARY_FOLDER: LazyLock<PathBuf> = LazyLock::new(|| {
    let profile = if cfg!(debug_assertions) { "test" } else { "release" };
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--no-run", "--workspace", "--test", env!("CARGO_CRATE_NAME"), "--profile", profile]);
    let output = cargo.args(["--locked", "--message-format", "json-render-diagnostics"]).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<serde_json::Value>();
    let library = messages
        .map(|message| message.expect("cargo writes JSON"))
        .find(|message| message["manifest_path"] == env!("CARGO_MANIFEST_PATH") && message["target"]["name"] == "bruit")
        .expect("cargo names the library");
    Path::new(library["filenames"][0].as_str().expect("a path")).parent().expect("a folder").to_owned()
});

/// Compiles a program from files of this package, with all warnings.
fn compile(name: &str, sources: &[&str], libraries: &[&str]) -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let compiler = std::env::var("CC").unwrap_or_else(|_| "cc".to_owned());
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let built = LIBRARY_FOLDER.display();
    let mut command = Command::new(&compiler);
    command.args(["-std=gnu11", "-Wall", "-Wextra", "-Werror", "-pedantic", "-g", "-I"]).arg(package.join("include"));
    command.args(sources.iter().map(|source| package.join(source))).arg("-o").arg(&program);
    command.args([format!("-L{built}"), format!("-Wl,-rpath,{built}")]).args(libraries);
    let compiled = command.output().unwrap_or_else(|error| panic!("the C compiler {compiler} does not run: {error}"));
    assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));
    program
}

/// Returns the folder that a program has in place of the user's `~/.config`.
fn config_folder(program: &Path) -> PathBuf {
    program.with_extension(format!("config-{}", std::process::id()))
}

/// Runs a program, which must succeed. Returns the text that it has printed.
fn run(program: &Path, args: &[&str]) -> String {
    // Cargo sets this variable, and it would lead to an older library that `cargo build` has left.
    let mut command = Command::new(program);
    command.env_remove("LD_LIBRARY_PATH").env("XDG_CONFIG_HOME", config_folder(program));
    let output = command.args(args).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn two_nodes_exchange_messages_and_keys() {
    let program = compile("node", &["tests/node.c"], &["-lbruit"]);
    run(&program, &[]);
}

#[test]
fn each_subscriber_has_its_own_messages() {
    let program = compile("subscribers", &["tests/subscribers.c"], &["-lbruit"]);
    run(&program, &[]);
}

#[test]
fn cores_without_sockets_form_a_cluster() {
    let program = compile("core", &["tests/core.c"], &["-lbruit"]);
    run(&program, &[]);
}

#[test]
fn nodes_and_cores_ask_and_answer() {
    let program = compile("questions", &["tests/questions.c"], &["-lbruit"]);
    run(&program, &[]);
}

#[test]
fn nodes_and_cores_keep_their_state() {
    let program = compile("storage", &["tests/storage.c"], &["-lbruit"]);
    let dir = program.with_extension("data");
    // An earlier run has left its folder.
    let _ = fs::remove_dir_all(&dir);
    run(&program, &[dir.to_str().expect("a plain path")]);
}

#[test]
fn key_files_have_a_limit_and_can_be_pipes() {
    const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    let program = compile("key_file", &["tests/key_file.c"], &["-lbruit"]);
    let path = program.with_extension("key");
    let check = |path: &Path, said: &str| {
        let printed = run(&program, &[path.to_str().expect("a plain path")]);
        assert!(printed.contains(said), "{said}: {printed}");
    };
    // An earlier run has left a pipe there.
    let _ = fs::remove_file(&path);
    let of_len = |len: usize| KEY.to_owned() + &"\n".repeat(len - KEY.len());
    let cases = [
        (of_len(65_536), "started"),
        (of_len(65_537), "more than 65536 bytes"),
        (format!("# old line ends\r{KEY}\r"), "a carriage return alone"),
        (format!("\u{feff}# from Windows\r\n{KEY}\r\n"), "started"),
    ];
    for (text, said) in cases {
        fs::write(&path, text).expect("our own file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("our own file");
        check(&path, said);
    }
    fs::remove_file(&path).expect("our own file");
    assert!(Command::new("mkfifo").args(["-m", "600"]).arg(&path).status().expect("mkfifo(1)").success());
    let pipe = path.clone();
    std::thread::spawn(move || fs::write(pipe, KEY));
    check(&path, "started");
    check(Path::new("/dev/zero"), "more than 65536 bytes");
    check(Path::new("/dev/null"), "there is no key");
    check(program.parent().expect("a folder"), "Is a directory");
}

#[test]
fn the_loop_of_a_program_can_be_compiled() {
    compile("own_loop", &["examples/own_loop.c"], &["-lbruit"]);
}

/// The example joins this node, publishes, and hears that it dies. Neither the program nor its node allocates meanwhile.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "other linkers have no option to count allocations")]
fn a_program_joins_publishes_and_hears_a_death() {
    let counted = "-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=posix_memalign";
    let libraries = [counted, "-Wl,--wrap=bruit_start,--wrap=bruit_free", "-l:libbruit.a", "-lm", "-pthread", "-ldl"];
    let program = compile("join", &["examples/join.c", "tests/allocations.c"], &libraries);
    let bind = "127.0.0.1:0".parse().expect("an address");
    let (key, folder) = ("c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d", config_folder(&program));
    fs::create_dir_all(folder.join("bruit")).expect("a folder of our own");
    let mut options = fs::File::options();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(folder.join("bruit/cluster.key"));
    file.and_then(|mut file| file.write_all(key.as_bytes())).expect("our own file");
    let builder = Builder::new("seed").expect("a name").key(key.parse().expect("a key"));
    let seed = builder.profile(Profile::Local).bind(bind).start().expect("a free port");
    assert!(seed.wait_joined(PATIENCE));
    seed.subscribe(Some(Topic::new("greetings")), Order::Arrival).expect("room");
    let running = std::thread::spawn({
        let addr = seed.local_addr().to_string();
        move || run(&program, &["guest", "127.0.0.1:0", &addr])
    });
    let greeting = seed.incoming_within(PATIENCE).find_map(|incoming| match incoming {
        Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor.payload),
        _ => None,
    });
    assert_eq!(greeting.as_deref(), Some(&b"hello from C"[..]));
    seed.stop();
    let printed = running.join().expect("the program succeeds");
    for line in ["seed is dead, so this program ends", "allocations: 0"] {
        assert!(printed.lines().any(|printed| printed == line), "{line}: {printed}");
    }
}

#[test]
fn no_panic_reaches_the_caller() {
    let status = failure::status(|| panic!("this panic is part of a test"));
    assert_eq!(status, failure::bruit_status::BRUIT_BUG);
    // SAFETY: the message is a string, and no call fails before it is read.
    let message = unsafe { CStr::from_ptr(failure::bruit_error()) };
    assert!(message.to_string_lossy().starts_with("a bug in bruit"), "{message:?}");
}
