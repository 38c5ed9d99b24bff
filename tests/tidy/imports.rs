//! Checks the imports: no circles at any level of any crate, and in the library only those between folders that the map permits.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::{comment, rust_files};

/// The path of a module or an item, without `crate`.
type ItemPath = Vec<String>;

/// The paths that the code of a module names.
#[derive(Default)]
struct Module {
    /// The paths in `use` declarations, by the name that they define.
    imports: BTreeMap<String, ItemPath>,
    /// These paths, and those that begin with `crate` or `super` elsewhere in the code.
    paths: Vec<ItemPath>,
}

type Library = BTreeMap<ItemPath, Module>;
/// For each module, its siblings that it uses. A module counts together with its descendants.
type Uses = BTreeMap<ItemPath, BTreeSet<ItemPath>>;

fn segments(path: &str) -> ItemPath {
    path.split("::").map(str::trim).filter(|segment| !segment.is_empty()).map(str::to_owned).collect()
}

impl Module {
    /// Reads the code of a file. Ignores its unit tests, which may use any module.
    fn read(text: &str) -> Self {
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        let mut module = Self::default();
        let mut lines = code.lines().filter(|line| comment(line).is_none());
        while let Some(line) = lines.next() {
            let is_nested = line.starts_with(' ');
            // `pub(in crate::a)` imports nothing.
            let line = if line.contains("pub(") { line.split_once(") ").map_or(line, |(_, rest)| rest) } else { line };
            if let Some(tree) = line.trim_start().trim_start_matches("pub ").strip_prefix("use ") {
                let mut tree = tree.to_owned();
                while !tree.contains(';') {
                    tree.push_str(lines.next().expect("a declaration ends"));
                }
                module.add_tree(&tree, is_nested);
            } else {
                let words = line.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
                let paths = words.filter(|word| word.starts_with("crate::") || word.starts_with("super::"));
                module.paths.extend(paths.map(segments));
            }
        }
        module
    }

    /// Adds the paths of a declaration such as `a::{b, c::{d as e}};`. A nested one defines no name of this module.
    fn add_tree(&mut self, tree: &str, is_nested: bool) {
        let mut prefixes = Vec::new();
        for piece in tree.split_inclusive(['{', '}', ',', ';']) {
            let (text, delimiter) = piece.split_at(piece.len() - 1);
            let (text, alias) = text.split_once(" as ").map_or((text, None), |(text, alias)| (text, Some(alias)));
            if delimiter == "{" {
                prefixes.push(text);
            } else if !text.trim().is_empty() {
                let mut path = segments(&(prefixes.concat() + text));
                path.retain(|segment| segment != "self");
                if !is_nested {
                    self.imports.insert(alias.unwrap_or(&path[path.len() - 1]).to_owned(), path.clone());
                }
                self.paths.push(path);
            }
            if delimiter == "}" {
                prefixes.pop();
            }
        }
    }
}

/// Reads the modules of the crate in a folder.
fn library(folder: &str) -> Library {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let modules =
        rust_files().into_iter().filter(|(path, _)| !path.ends_with("tests.rs")).filter_map(|(path, text)| {
            let path = path.strip_prefix(&root).ok()?.with_extension("");
            let names = path.iter().map(|name| name.to_string_lossy().into_owned());
            Some((names.filter(|name| name != "mod" && name != "lib").collect(), Module::read(&text)))
        });
    modules.collect()
}

/// Returns the module that defines the item at `path`, as seen from the module `from`. Follows re-exports.
fn home(library: &Library, from: &[String], path: &[String]) -> ItemPath {
    let Some((first, rest)) = path.split_first() else { return from.to_vec() };
    let child = [from, core::slice::from_ref(first)].concat();
    match (first.as_str(), library[from].imports.get(first)) {
        ("crate", _) => home(library, &[], rest),
        ("super", _) => home(library, &from[..from.len().saturating_sub(1)], rest),
        _ if library.contains_key(&child) => home(library, &child, rest),
        (_, Some(import)) if import[0] != *first => home(library, from, &[import, rest].concat()),
        _ => from.to_vec(),
    }
}

/// Finds out which modules use each other. Uses between a module and its descendants do not count: a parent holds the
/// data types of its children, and these add methods to its type.
fn uses(library: &Library) -> Uses {
    let mut all = Uses::new();
    for (from, module) in library {
        for to in module.paths.iter().map(|path| home(library, from, path)) {
            if let Some(level) = from.iter().zip(&to).position(|(a, b)| a != b) {
                all.entry(from[..=level].to_vec()).or_default().insert(to[..=level].to_vec());
            }
        }
    }
    all
}

/// Returns the modules that are in a circle, or between two circles.
fn circles(mut left: Uses) -> Uses {
    loop {
        let before = left.clone();
        left.retain(|module, used| {
            used.iter().any(|other| before.contains_key(other)) && before.values().any(|used| used.contains(module))
        });
        if left.len() == before.len() {
            return left;
        }
    }
}

#[test]
fn no_modules_use_each_other_in_a_circle() {
    let tools = ["agent", "cli", "sim", "lab", "lab/histories"].map(|tool| format!("tools/{tool}/src"));
    for folder in ["src", "c/src", "tokio/src"].into_iter().chain(tools.iter().map(String::as_str)) {
        let found = circles(uses(&library(folder)));
        assert!(found.is_empty(), "these modules of {folder} use each other in a circle: {found:?}");
    }
}

#[test]
fn a_circle_through_a_reexport_is_found() {
    let circles_with = |code_of_c: &str| {
        let files =
            [("", ""), ("a", "pub(crate) use c::{\n    C,\n};"), ("a::b", "use super::C;"), ("a::c", code_of_c)];
        let library = files.into_iter().map(|(path, code)| (segments(path), Module::read(code))).collect();
        circles(uses(&library)).into_keys().collect::<Vec<_>>()
    };
    assert_eq!(circles_with("pub(super) fn f(b: crate::a::b::B) {}"), [segments("a::b"), segments("a::c")]);
    assert!(circles_with("use super::A;").is_empty(), "a child may use its parent");
}

#[test]
fn folders_use_what_the_map_permits() {
    let map = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("ARCHITECTURE.md")).expect("UTF-8");
    let map = map.split("\n## ").find(|section| section.starts_with("Map")).expect("the section with the map");
    let library = library("src");
    let uses = uses(&library);
    let mut above = BTreeSet::new();
    for row in map.lines().filter_map(|line| line.strip_prefix("| `src/")) {
        let cells: Vec<&str> = row.split('|').collect();
        let [folder, _, must_not_use, ..] = cells[..] else { panic!("a row without three columns: {row}") };
        let folder = segments(folder.trim().trim_end_matches('`'));
        let forbidden: BTreeSet<ItemPath> = must_not_use.split('`').skip(1).step_by(2).map(segments).collect();
        for used in uses.get(&folder).into_iter().flatten() {
            assert!(above.contains(used) && !forbidden.contains(used), "the map forbids {folder:?} to use {used:?}");
        }
        above.insert(folder);
    }
    assert_eq!(above, library.into_keys().filter(|path| path.len() == 1).collect(), "the map lists all of src");
}

#[test]
fn the_library_has_no_loose_files() {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src")).expect("a folder").flatten();
    let files: Vec<_> = entries.filter(|entry| entry.path().is_file()).map(|entry| entry.file_name()).collect();
    assert_eq!(files, ["lib.rs"]);
}
