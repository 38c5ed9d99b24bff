//! Takes the meaning of a key from the doc comment of its field.

use super::{KEYS, link, source, table_and_field};

/// For each table of the configuration: the struct that has its fields, and the file of that struct.
const STRUCTS: [(&str, &str, &str); 5] = [
    ("", "Settings", "tools/agent/src/config/settings.rs"),
    ("protocol", "Config", "src/config/mod.rs"),
    ("limits", "Limits", "src/config/limits.rs"),
    ("net", "Options", "src/net/options.rs"),
    ("zones", "ZoneSettings", "tools/agent/src/config/zones.rs"),
];

/// Returns the meaning of a key as Markdown. Panics if its field has no comment.
pub fn of(path: &str) -> String {
    let (table, field) = table_and_field(path);
    let (_, name, file) = STRUCTS.iter().find(|(of, ..)| *of == table).expect("a struct for each table");
    let meaning = without_values(&with_page_links(&comment(&source(file), name, field), table));
    assert!(!meaning.is_empty(), "{path} has no meaning; describe `{name}::{field}` in {file}");
    meaning
}

/// Returns the doc comment of a field, with each paragraph and each item of a list on one line.
fn comment(code: &str, name: &str, field: &str) -> String {
    let (_, fields) = code.split_once(&format!("pub struct {name} {{")).expect("the struct");
    let (before, _) = fields.split_once(&format!("    pub {field}:")).expect("the field");
    let lines = before.lines().rev().map(str::trim).filter(|line| !line.starts_with("#["));
    let lines: Vec<&str> = lines.map_while(|line| line.strip_prefix("///")).map(str::trim).collect();
    let mut text = String::new();
    for line in lines.into_iter().rev() {
        let begins_line = text.is_empty() || text.ends_with('\n');
        text += match line {
            "" => "\n\n",
            _ if begins_line => "",
            _ if line.starts_with("- ") => "\n",
            _ => " ",
        };
        text += line;
    }
    text
}

/// Turns the links of rustdoc into the names of settings, or else into plain text.
fn with_page_links(mut rest: &str, table: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('[') {
        text += before;
        rest = after;
        if text.matches('`').count() % 2 == 1 {
            text.push('[');
            continue;
        }
        let (label, after) = after.split_once(']').expect("the end of a link");
        let target;
        (target, rest) =
            after.strip_prefix('(').and_then(|after| after.split_once(')')).unwrap_or((label.trim_matches('`'), after));
        text += &setting_at(target, table).map_or(label.to_owned(), link);
    }
    text + rest
}

/// Returns the key that a path of Rust, such as `crate::Limits::book`, stands for in the comments of this table.
fn setting_at(target: &str, table: &str) -> Option<&'static str> {
    let mut parts = target.rsplit("::");
    let (field, owner) = (parts.next()?, parts.next()?);
    let table = if owner == "Self" { table } else { STRUCTS.iter().find(|(_, name, _)| *name == owner)?.0 };
    KEYS.iter().map(|key| key.path).find(|path| table_and_field(path) == (table, field))
}

/// Removes the sentence "Default: ..." and a range such as ": 1 to 16". The page has those of the agent, which may differ.
fn without_values(text: &str) -> String {
    let is_range = |tail: &str| {
        tail.split(' ').all(|word| {
            ["to", "or", "at", "least"].contains(&word) || word.chars().all(|c| c.is_ascii_digit() || c == ',')
        })
    };
    let shortened = |line: &str| {
        let sentences = line.split_inclusive(". ").map(str::trim_end).filter(|text| !text.starts_with("Default: "));
        let sentences = sentences.map(|sentence| match sentence.rsplit_once(": ") {
            Some((head, tail)) if tail.strip_suffix('.').is_some_and(is_range) => format!("{head}."),
            Some(_) | None => sentence.to_owned(),
        });
        sentences.collect::<Vec<_>>().join(" ")
    };
    text.lines().map(shortened).collect::<Vec<_>>().join("\n")
}

#[test]
fn comments_become_markdown() {
    let code = "pub struct A {
    /// The wait for `[::]`: 1 to 1,000. Default: 3 (§4.1). See
    /// [`Limits::book`], [`fanout`](Self::fanout) and [fences](Params::with_fence).
    ///
    /// - One
    ///   item.
    /// - Another.
    #[cfg_attr(x)]
    pub a: u32,
    pub b: u32,";
    let meaning = |field| without_values(&with_page_links(&comment(code, "A", field), "protocol"));
    assert_eq!(
        meaning("a"),
        "The wait for `[::]`. See `limits.book`, `protocol.fanout` and fences.\n\n\
         - One item.\n- Another."
    );
    assert_eq!(meaning("b"), "", "a field does not get the comment of the one before");
}
