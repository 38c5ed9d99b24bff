//! Checks some rules for the text of this project. Every file must begin with a comment that says what it is for, and
//! sentences must begin with their subject.

mod calls;
mod excuses;
mod imports;
mod locks;
mod markdown;
#[path = "../common/not_run.rs"]
mod not_run;
mod plan_docs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folders that contain Rust files. The crate that is published has only some of them.
const FOLDERS: [&str; 8] = ["c", "src", "tests", "benches", "examples", "fuzz", "tokio", "tools"];
/// Sentences that begin with one of these words are hard to read, for example "What is retained has not been sent".
const CLAUSES: [&str; 9] =
    ["What ", "Who ", "Whoever ", "Whom ", "Whose ", "Whatever ", "Whichever ", "Of whom ", "To whom "];
/// At most one in this many sentences may begin with a word of [`CLAUSES`].
const ONE_IN: usize = 200;

/// Adds all files below `folder` whose names have this ending to `all`.
fn files(folder: &Path, ending: &str, all: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() {
            if path.file_name().is_some_and(|name| name != "target" && name != "corpus") {
                files(&path, ending, all);
            }
        } else if path.extension().is_some_and(|extension| extension == ending) {
            all.push(path);
        }
    }
}

fn rust_files() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut all = Vec::new();
    FOLDERS.iter().for_each(|folder| files(&root.join(folder), "rs", &mut all));
    all.into_iter().map(|path| (path.clone(), fs::read_to_string(path).expect("UTF-8"))).collect()
}

/// Returns the text of a line without its slashes, or `None` if the line is no comment.
fn comment(line: &str) -> Option<&str> {
    let rest = line.trim_start().strip_prefix("//")?;
    Some(rest.trim_start_matches(['/', '!']).trim())
}

/// Returns the comments of a file. Successive comment lines are one comment.
fn comments(text: &str) -> Vec<String> {
    let mut all = vec![String::new()];
    for line in text.lines() {
        match comment(line).filter(|words| !words.is_empty()) {
            Some(words) => {
                let last = all.last_mut().expect("there is one");
                last.push_str(words);
                last.push(' ');
            }
            None => all.push(String::new()),
        }
    }
    all
}

#[test]
fn every_file_has_a_module_comment() {
    let bare = rust_files().into_iter().filter(|(_, text)| !text.starts_with("//! ")).map(|(path, _)| path);
    let bare: Vec<PathBuf> = bare.collect();
    assert!(bare.is_empty(), "these files do not begin with a comment that says what they are for: {bare:#?}");
}

#[test]
fn sentences_begin_with_their_subject() {
    let (mut sentences, mut clauses) = (0, Vec::new());
    for (path, text) in rust_files() {
        for sentence in comments(&text).iter().flat_map(|comment| comment.split(". ")) {
            sentences += usize::from(!sentence.trim().is_empty());
            if CLAUSES.iter().any(|word| sentence.starts_with(word)) && !sentence.contains('?') {
                clauses.push(format!("{}: {sentence}", path.display()));
            }
        }
    }
    assert!(clauses.len() * ONE_IN < sentences, "{} of {sentences}: {clauses:#?}", clauses.len());
}

#[test]
fn public_documentation_names_no_rule_by_number() {
    let is_number = |word: &str| {
        let number = word.trim_matches(|c: char| !c.is_ascii_alphanumeric()).strip_prefix(['R', 'M']);
        number.is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
    };
    let mut found = Vec::new();
    for (path, text) in rust_files() {
        // Look only at the documentation of items that other crates can use.
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate().filter(|(_, line)| line.trim_start().starts_with("///")) {
            let item = lines[at..].iter().find(|line| !line.trim_start().starts_with(['/', '#']));
            let public = item.is_some_and(|item| item.trim_start().starts_with("pub ") || item.starts_with("        "));
            if public && path.components().any(|part| part.as_os_str() == "src") && line.split(' ').any(is_number) {
                found.push(format!("{}:{}: {}", path.display(), at + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "readers of the documentation do not have the list of rules: {found:#?}");
}

/// The files of a build must not be committed, and neither must captures or other large data.
#[test]
fn committed_files_are_small() {
    const BYTES_MAX: u64 = 200_000;
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let listed = Command::new("git").args(["ls-files", "-z"]).current_dir(root).output();
    let Some(listed) = listed.ok().filter(|listed| listed.status.success()) else {
        return not_run::not_run("there is no git here, or this is no checkout");
    };
    let names = String::from_utf8(listed.stdout).expect("file names of this project are text");
    for name in names.split_terminator('\0') {
        // A file may be deleted and not committed yet.
        let bytes = fs::metadata(root.join(name)).map_or(0, |file| file.len());
        assert!(bytes <= BYTES_MAX, "{name} has {bytes} bytes");
    }
}
