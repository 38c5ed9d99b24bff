//! Runs the commands of the README in one shell, in their order, and compares their output with what it shows. Also
//! checks that its Rust program is the example that it runs. The tests of the Python package run its Python program.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::manual::assert_console_blocks;
use crate::support;

/// Returns a shell script that takes the place of cargo. It builds nothing, since the binary and the examples were built
/// together with this test. `.ci/slow packages` tries the installation.
fn cargo(root: &Path, examples: &Path) -> String {
    let (root, examples, real) = (root.display(), examples.display(), env!("CARGO"));
    format!(
        r#"#!/bin/sh
case "$*" in
"test --workspace"|"install --locked --path tools/cli") exit ;;
run\ --release\ --example\ *)
    name=$4; shift 5
    [ -x "{examples}/$name" ] || "{real}" build --quiet --manifest-path "{root}/Cargo.toml" --example "$name" || exit
    exec "{examples}/$name" "$@" ;;
run\ --release\ --\ *) shift 3; exec bruit "$@" >/dev/null ;;
*) echo "the README calls cargo in a way that this test does not know: $*" >&2; exit 1 ;;
esac
"#
    )
}

/// Returns the language and the text of each code block in a page.
fn blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("\n```").skip(1).step_by(2).filter_map(|part| part.split_once('\n'))
}

#[test]
fn readme_commands_work_as_typed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the repository");
    let read = |name: &str| fs::read_to_string(root.join(name)).expect("a file of the repository");
    let (readme, mut typed) = (read("README.md"), String::new());
    for (language, text) in blocks(&readme) {
        match language {
            "sh" => typed.extend(text.lines().map(|line| format!("$ {line}\n"))),
            "console" => typed += &format!("{text}\n"),
            "rust" => assert!(read("examples/visit.rs").trim_end().ends_with(text), "the example differs:\n{text}"),
            "python" => {}
            other => panic!("nothing here runs a block of `{other}`: {text}"),
        }
    }
    assert!(typed.contains("-- demo") && typed.contains("--example visit "), "{typed}");
    let dir = support::scratch("readme");
    let examples = Path::new(env!("CARGO_BIN_EXE_bruit")).with_file_name("examples");
    let cargo = support::file_in(&dir, "cargo", &cargo(&root, &examples));
    fs::set_permissions(cargo, fs::Permissions::from_mode(0o755)).expect("our own file");
    assert_console_blocks(&dir, &format!("```console\n{typed}```"));
}

/// The script above takes the place of `cargo run`, which fails if it has several programs to choose from.
#[test]
fn cargo_run_chooses_the_command() {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.toml");
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version", "1", "--manifest-path", manifest];
    let output = std::process::Command::new(env!("CARGO")).args(arguments).output().expect("cargo runs");
    let workspace: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let [packages, defaults] =
        ["packages", "workspace_default_members"].map(|key| workspace[key].as_array().expect(key));
    let default_packages = packages.iter().filter(|package| defaults.contains(&package["id"]));
    assert_eq!(default_packages.filter_map(|package| package["default_run"].as_str()).collect::<Vec<_>>(), ["bruit"]);
}
