//! The default key of a user. Each test runs in a process of its own, whose home is a new folder.
#![cfg(unix)]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Barrier;

use bruit::internals::net::DefaultKey;
use bruit::net::{self, Builder, DefaultKeyError, Handle, StartError};
use bruit::testing::{self, Network};
use bruit::{Notice, Profile};

use crate::common::params::key;
use crate::common::real::{fresh_identity, joined, loopback, on_loopback};
use crate::common::waiting::PATIENCE;

/// The variable with the folder of a test's own process.
const FOLDER: &str = "TEST_FOLDER";

/// Runs the calling test again in a process in which only these variables name folders, below a new one. `test` gets that.
fn with_folders(variables: &[(&str, &str)], test: impl FnOnce(&Path)) {
    if let Some(folder) = std::env::var_os(FOLDER) {
        return test(Path::new(&folder));
    }
    let name = std::thread::current().name().expect("a test has a name").to_owned();
    let folder =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}-{}", name.replace(':', "-"), std::process::id()));
    fs::create_dir_all(&folder).expect("a folder of our own");
    let mut child = Command::new(std::env::current_exe().expect("the path of this program"));
    child.args(["--exact", &name]).current_dir(&folder).env(FOLDER, &folder);
    child.env_remove("HOME").env_remove("XDG_CONFIG_HOME");
    for (variable, path) in variables {
        child.env(variable, path.strip_prefix('/').map_or_else(|| path.into(), |below| folder.join(below)));
    }
    let output = child.output().expect("it starts");
    fs::remove_dir_all(&folder).expect("our own folder");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("1 passed"), "{printed}");
}

/// Runs `test` with a new home, and passes it the path of the default key.
fn with_home(test: impl FnOnce(PathBuf)) {
    with_folders(&[("HOME", "/home")], |folder| test(folder.join("home/.config/bruit/cluster.key")));
}

fn builder(name: &str) -> Builder {
    Builder::new(name).expect("a name").bind(loopback()).profile(Profile::Local)
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

fn wait_for(node: &Handle, is_it: impl Fn(&Notice) -> bool) -> String {
    std::iter::from_fn(|| node.next_notice(PATIENCE)).find(is_it).expect("the notice comes").to_string()
}

#[test]
fn the_nodes_of_a_user_share_a_key_that_strangers_lack() {
    with_home(|path| {
        let a = joined(builder("a"));
        let made = wait_for(&a, |notice| *notice == Notice::KeyMade);
        assert!(
            made.contains(path.to_str().expect("a plain path")) && made.contains("other hosts need a copy"),
            "{made}"
        );
        assert_eq!((mode(&path), mode(path.parent().expect("a folder"))), (0o600, 0o700));
        let b = joined(builder("b").seed_name(&format!("localhost:{}", a.addr().port())));
        let identity = fresh_identity("c", "default", loopback());
        let c = net::start(testing::params(), &identity, &[a.addr()], &on_loopback()).expect("a free port");
        assert!(c.wait_joined(PATIENCE) && a.sealing().is_some());
        assert_eq!((b.sealing(), c.sealing()), (a.sealing(), a.sealing()));

        let stranger = builder("stranger").unsealed().seed(a.addr()).start().expect("a free port");
        let at_member = wait_for(&a, |notice| matches!(notice, Notice::Unsealed { .. }));
        let at_stranger = wait_for(&stranger, |notice| matches!(notice, Notice::UnknownKey { .. }));
        assert!(at_member.contains("cluster.key") && at_stranger.contains("cluster.key"));
        assert!(stranger.members().len() == 1 && a.members().iter().all(|member| member.name != "stranger"));
    });
}

#[test]
fn nodes_that_start_together_get_one_key() {
    with_home(|path| {
        let folder = path.parent().expect("a folder");
        for _ in 0..10 {
            let barrier = Barrier::new(8);
            let open = || {
                barrier.wait();
                DefaultKey::open(&[]).expect("it is made or read")
            };
            let all =
                std::thread::scope(|scope| [(); 8].map(|()| scope.spawn(open)).map(|it| it.join().expect("no panic")));
            assert!(all.iter().all(|one| one.keys == all[0].keys));
            assert_eq!(all.iter().filter(|one| one.is_new).count(), 1);
            assert_eq!(fs::read_dir(folder).expect("a folder").count(), 1, "nothing is left behind");
            fs::remove_dir_all(folder).expect("our own folder");
        }
    });
}

#[test]
fn only_seeds_on_loopback_permit_a_new_key() {
    with_home(|path| {
        let resolver = |host: &str, port| match host {
            "here" => Ok(vec![([127, 0, 0, 1], port).into()]),
            "both" => Ok(vec![([127, 0, 0, 1], port).into(), ([192, 0, 2, 1], port).into()]),
            _ => Err(std::io::ErrorKind::NotFound.into()),
        };
        let start = |seeds: &[&str]| {
            seeds.iter().fold(builder("a").resolver(resolver), |builder, seed| builder.seed_name(seed)).start()
        };
        for seeds in [&["192.0.2.1"][..], &["127.0.0.1", "192.0.2.1"], &["both"], &["here", "unknown"]] {
            let error = start(seeds).expect_err("a seed is elsewhere").to_string();
            let host = seeds.last().expect("a seed");
            let commands =
                [format!("scp {host}:.config/bruit/cluster.key"), format!("bruit keygen {}", path.display())];
            assert!(commands.iter().all(|command| error.contains(command)), "{error}");
            assert!(!path.exists(), "{seeds:?}");
        }
        let elsewhere = ["192.0.2.1:4100".parse().expect("an address")];
        assert!(matches!(DefaultKey::open(&elsewhere), Err(DefaultKeyError::Missing { .. })));
        start(&["here:9", "127.0.0.2:9"]).expect("all are on loopback");
        assert!(DefaultKey::open(&elsewhere).is_ok_and(|key| !key.is_new));
    });
}

#[test]
fn a_faulty_file_is_refused_and_not_replaced() {
    with_home(|path| {
        DefaultKey::open(&[]).expect("it is made");
        let refusal = || builder("a").start().expect_err("the file is faulty").to_string();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("our own file");
        assert!(refusal().contains("others may read it"), "{}", refusal());
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("our own file");
        fs::write(&path, "").expect("our own file");
        assert!(refusal().contains("cluster.key: there is no key"), "{}", refusal());
    });
}

#[test]
fn the_configuration_folder_comes_before_the_home() {
    with_folders(&[("HOME", "/home"), ("XDG_CONFIG_HOME", "/config")], |folder| {
        assert_eq!(DefaultKey::open(&[]).expect("it is made").path, folder.join("config/bruit/cluster.key"));
    });
}

#[test]
fn without_a_home_a_node_needs_a_key_or_a_choice() {
    with_folders(&[("HOME", ""), ("XDG_CONFIG_HOME", "relative")], |folder| {
        let error: StartError = builder("a").start().expect_err("there is no home");
        assert!(
            matches!(error.key_error(), Some(DefaultKeyError::NoHome)) && error.to_string().contains("Builder::key")
        );
        assert!(joined(builder("a").key(key()).unsealed()).sealing().is_some());
        assert!(joined(builder("a").unsealed()).sealing().is_none());
        let network = Network::new();
        assert!(joined(network.builder("a")).sealing().is_some());
        assert_eq!(fs::read_dir(folder).expect("a folder").count(), 0);
    });
}
