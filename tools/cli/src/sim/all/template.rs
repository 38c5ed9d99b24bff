//! Fills the results of the experiments into the text of `docs/spec/experiments.md`.
//!
//! In the template, `{{name}}` is replaced by a result. `{{holds name}}` follows a statement that must be checked, and
//! is removed if the statement is true. If a statement is false or has not been checked, its section is not written.
//! Each section begins with `## `, and has its name in backquotes on that line.

use bruit_agent::terminal::failure::{Code, Failure};

use super::section::Section;

/// A list of mismatches between the text of one section and the results of its experiments, such as a statement that is
/// not true any more.
#[derive(Debug)]
pub struct Mismatches(String);

/// Returns an error if the text of any section does not match the results of its experiments. The error lists all
/// mismatches.
pub fn check_all(sections: &[Mismatches]) -> Result<(), Failure> {
    if sections.is_empty() {
        return Ok(());
    }
    let all: Vec<_> = sections.iter().map(|mismatches| mismatches.0.as_str()).collect();
    Err(Failure::new(Code::Failed, format_args!("these sections are not written:\n{}", all.join("\n")))
        .advise("correct the text, tools/cli/src/sim/all/experiments.md; --json shows the figures"))
}

/// The text of the document, with placeholders for the results.
const TEMPLATE: &str = include_str!("experiments.md");

/// A document that is split into its sections.
#[derive(Debug)]
pub struct Parts<'a> {
    /// The text before the first section.
    pub head: &'a str,
    /// The name of each section and its text, including the heading.
    pub sections: Vec<(&'a str, &'a str)>,
}

/// Returns the template of `docs/spec/experiments.md`, split into its sections.
pub fn template() -> Parts<'static> {
    parts(TEMPLATE)
}

/// Splits a document into its sections. A heading without a name in backquotes does not begin a new section.
pub fn parts(document: &str) -> Parts<'_> {
    let starts = document.match_indices("\n## ").map(|(at, _)| at + 1);
    let named = starts.filter_map(|at| Some((at, name(document[at..].lines().next()?)?)));
    let named: Vec<_> = named.collect();
    let ends = named.iter().skip(1).map(|(at, _)| *at).chain([document.len()]);
    let sections = named.iter().zip(ends).map(|((at, name), end)| (*name, &document[*at..end])).collect();
    Parts { head: &document[..named.first().map_or(document.len(), |(at, _)| *at)], sections }
}

fn name(heading: &str) -> Option<&str> {
    heading.split('`').nth(1)
}

/// Fills the results into the text of a section.
pub fn fill(text: &str, section: &Section) -> Result<String, Mismatches> {
    let mut out = String::with_capacity(2 * text.len());
    let mut wrong = Vec::new();
    let mut used = Vec::new();
    let mut pieces = text.split("{{");
    out.push_str(pieces.next().unwrap_or_default());
    for piece in pieces {
        let (name, rest) = piece.split_once("}}").unwrap_or((piece, ""));
        used.push(name);
        match name.strip_prefix("holds ").map(|claim| section.claims.get(claim)) {
            Some(Some(true)) => {}
            Some(Some(false)) => {
                wrong.push(format!("the statement is not true any more: {name}, after `{}`", last_words(&out)))
            }
            Some(None) => wrong.push(format!("the statement is not checked: {name}")),
            None => match section.values.get(name) {
                Some(value) => out.push_str(value),
                None => wrong.push(format!("there is no value: {name}")),
            },
        }
        out.push_str(rest);
    }
    let values = section.values.keys().filter(|name| !used.contains(&name.as_str()));
    wrong.extend(values.map(|name| format!("the text does not use {name}")));
    let claims = section.claims.keys().filter(|name| !used.contains(&format!("holds {name}").as_str()));
    wrong.extend(claims.map(|name| format!("the text does not have the statement {name}")));
    let pictures = section.pictures.keys().filter(|file| !text.contains(&format!("(experiments/{file})")));
    wrong.extend(pictures.map(|file| format!("the text does not show {file}")));
    let heading = text.lines().next().unwrap_or_default();
    if wrong.is_empty() { Ok(out) } else { Err(Mismatches(format!("{heading:?}:\n  {}", wrong.join("\n  ")))) }
}

fn last_words(text: &str) -> &str {
    let line = text.lines().last().unwrap_or_default();
    line.char_indices().rev().nth(79).map_or(line, |(at, _)| &line[at..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section() -> Section {
        let mut section = Section::new(1);
        section.set("n", "17");
        section.claim("few", true);
        section
    }

    #[test]
    fn values_are_inserted_and_claims_removed() {
        let text = fill("## `x`\nThere were {{n}}, few.{{holds few}}\n", &section()).expect("all there");
        assert_eq!(text, "## `x`\nThere were 17, few.\n");
    }

    #[test]
    fn template_errors_are_named() {
        let mut section = section();
        section.claim("few", false);
        section.picture("x.svg", String::new());
        section.set("spare", "");
        let error =
            fill("There were {{m}}, few.{{holds few}} And old.{{holds old}} {{n}}", &section).expect_err("wrong");
        let said = check_all(&[error]).expect_err("one does not").to_string();
        for part in ["no value: m", "`There were , few.`", "not checked: holds old", "use spare", "show x.svg"] {
            assert!(said.contains(part), "{part}: {said}");
        }
    }

    #[test]
    fn committed_document_matches_the_template() {
        let mut rest = include_str!("../../../../../docs/spec/experiments.md");
        for piece in TEMPLATE.split("{{") {
            let words = piece.split_once("}}").map_or(piece, |(_, words)| words);
            let at = rest.find(words);
            let at = at.unwrap_or_else(|| {
                panic!("write docs/spec/experiments.md again with `bruit sim all --out docs/spec`: it lacks {words:?}")
            });
            rest = &rest[at + words.len()..];
        }
    }

    #[test]
    fn parts_preserve_the_whole_text() {
        let text = "# T\nhead\n\n## A: `a`\none\n\n## No name\n\n## B: `b`\ntwo\n";
        let Parts { head, sections } = parts(text);
        assert_eq!(sections.iter().map(|(name, _)| *name).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!([head, sections[0].1, sections[1].1].concat(), text);
    }
}
