//! Tests that no message shows a key or a password that was given in the wrong place.

use crate::support::{Agent, command, run, scratch};

const KEY: &str = "5d1f0a9be3c47268b01d94fa7c3e5862d7a40b19ce6f3285a9170dbe4c62f831";

#[test]
fn messages_show_no_secret() {
    let dir = scratch("secrets");
    let agent = Agent::start(&dir, "a", &[]);
    let file = |name: &str, text: String| {
        std::fs::write(dir.join(name), text).expect("a file of our own");
        dir.join(name).to_str().expect("a plain path").to_owned()
    };
    let key_file = file("key", format!("# key 7a\n{KEY}\n"));
    let variables = file("env", "PASSWORD=hunter2\nexport TOKEN=hunter2\n".to_owned());
    let settings = file("agent.toml", format!("key_file = \"{KEY}\"\n"));
    let slips: [&[&str]; 12] = [
        &["config", "check", "--key-file", KEY],
        &["config", "check", "--json", "--config", &settings],
        &["config", "check", "--config", &key_file],
        &["config", "check", "--config", &variables],
        &["agent", "--bind", "127.0.0.1:0", "--key-file", KEY],
        &["agent", KEY],
        &["keygen", "--beside", KEY],
        &["keyring", "use", KEY, "--control", &agent.control],
        &["keyring", "install", KEY, "--control", &agent.control],
        &["import", KEY, "--control", &agent.control],
        &["import", &key_file, "--control", &agent.control],
        &["import", &variables, "--control", &agent.control],
    ];
    let mut by_variable = command(&["config", "check"]);
    by_variable.env("BRUIT_KEY_FILE", KEY);
    for slip in slips.map(command).into_iter().chain([by_variable]) {
        let (what, out) = (format!("{slip:?}"), run(slip, ""));
        let said = format!("{}{}", out.stdout, out.stderr);
        assert!(out.code != 0 && !said.contains(&KEY[..16]) && !said.contains("hunter2"), "{what}: {out:?}");
    }
}
