//! Counts how much the folders of a component call each other. A call on `self` needs no import, so `imports.rs` cannot
//! see it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::{comment, rust_files};

/// The size of a component.
#[derive(Debug, PartialEq, Eq)]
struct Counts {
    methods: usize,
    /// The calls on `self` of a method in another folder.
    calls_between_folders: usize,
    /// The most files that all reach each other by calls on `self`.
    files_in_circle: usize,
}

/// The upper bounds. If a count would exceed one, give the new code a struct of its own.
const COMPONENTS: [(&str, Counts); 3] = [
    ("Members", Counts { methods: 268, calls_between_folders: 193, files_in_circle: 14 }),
    ("States", Counts { methods: 196, calls_between_folders: 177, files_in_circle: 15 }),
    ("Rumors", Counts { methods: 155, calls_between_folders: 49, files_in_circle: 12 }),
];

/// Returns the code in the `impl` blocks of a type, without comments and unit tests.
fn implementation(text: &str, of: &str) -> String {
    let (head, mut is_inside, mut code) = (format!("impl {of} {{"), false, String::new());
    for line in text.lines().filter(|line| comment(line).is_none()) {
        is_inside = line == head || is_inside && line != "}";
        if is_inside {
            code.push_str(line.trim());
        }
    }
    code
}

/// Returns the names that follow `prefix` in the code, and are followed by arguments.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(prefix).skip(1).filter_map(|rest| {
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_')?;
        rest[end..].starts_with(['(', '<']).then_some(&rest[..end])
    })
}

fn count(files: &[(PathBuf, String)], component: &str) -> Counts {
    let code: Vec<(&Path, String)> =
        files.iter().map(|(path, text)| (&**path, implementation(text, component))).collect();
    let homes: BTreeMap<&str, &Path> =
        code.iter().flat_map(|(path, code)| names_after(code, "fn ").map(|name| (name, *path))).collect();
    let mut callees: BTreeMap<&Path, BTreeSet<&Path>> = BTreeMap::new();
    let mut calls_between_folders = 0;
    for (path, code) in &code {
        for home in names_after(code, "self.").filter_map(|name| homes.get(name)) {
            calls_between_folders += usize::from(home.parent() != path.parent());
            callees.entry(path).or_default().insert(home);
        }
    }
    let reached_from = |file| {
        let (mut reached, mut open) = (BTreeSet::new(), vec![file]);
        while let Some(file) = open.pop() {
            open.extend(callees.get(file).into_iter().flatten().copied().filter(|callee| reached.insert(*callee)));
        }
        reached
    };
    let reached: BTreeMap<&Path, _> = callees.keys().map(|file| (*file, reached_from(*file))).collect();
    let reaches = |from: &Path, to: &Path| reached.get(from).is_some_and(|all| all.contains(to));
    let circles = reached.iter().map(|(file, all)| all.iter().filter(|other| reaches(other, file)).count());
    Counts { methods: homes.len(), calls_between_folders, files_in_circle: circles.max().unwrap_or(0) }
}

#[test]
fn the_components_only_shrink() {
    let library = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files: Vec<_> = rust_files().into_iter().filter(|(path, _)| path.starts_with(&library)).collect();
    for (name, bound) in COMPONENTS {
        let counted = count(&files, name);
        assert!(counted.methods > 0, "there is no component {name}; take it out of COMPONENTS");
        let is_within = counted.methods <= bound.methods
            && counted.calls_between_folders <= bound.calls_between_folders
            && counted.files_in_circle <= bound.files_in_circle;
        assert!(is_within, "{name} has {counted:?}, and may have {bound:?}");
    }
}

#[test]
fn calls_and_circles_are_found() {
    let file =
        |path: &str, body: &str| (PathBuf::from(path), format!("impl A {{\n{body}\n}}\nfn free() {{ self.c() }}"));
    let files = [
        file("x/a.rs", "    fn a() {\n        self\n            .b();\n    }"),
        file("y/b.rs", "    fn b<T>() { self.a(); self.c(); self.field.a() }\n    // self.a()"),
        file("y/c.rs", "    fn c() {}"),
    ];
    assert_eq!(count(&files, "A"), Counts { methods: 3, calls_between_folders: 2, files_in_circle: 2 });
}
