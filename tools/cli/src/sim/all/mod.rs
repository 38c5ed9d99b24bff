//! `bruit sim all`: runs all experiments that docs/spec/experiments.md describes, and writes that document.
//!
//! The text comes from a template, and all of bruit's figures in it come from the experiments that this command runs.
//! The text also makes statements about these figures, which the command checks against the results. It writes nothing
//! that depends on the machine or on the clock, so the same seed gives exactly the same files.

mod section;
mod sections;
mod template;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::input::Input;
use bruit_agent::terminal::output;
use clap::builder::PossibleValuesParser;
use serde::Serialize;
use serde_json::Value;

use section::Section;
use sections::SECTIONS;
use template::Parts;

/// The file name of the document, and the folder for its plots.
const DOCUMENT: &str = "experiments.md";
const PICTURES: &str = "experiments";

/// Run all experiments of docs/spec/experiments.md, and write that document with its plots; takes some minutes
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Writes experiments.md and experiments/*.svg into the folder. With --only, the other sections are not \
                  changed."
)]
pub struct Args {
    /// The folder to write into
    #[arg(long, value_name = "DIR", required_unless_present = "json")]
    out: Option<PathBuf>,
    /// Run only this section; may be repeated
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(SECTIONS.map(|(name, _)| name)))]
    only: Vec<String>,
    /// The seed of the first run of each experiment
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print all figures as one JSON document
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Document {
    schema: u32,
    seed: u64,
    /// The JSON documents of each section, by its name. A section has one document for each of its experiments.
    sections: BTreeMap<&'static str, Value>,
}

/// Runs the experiments and writes the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let template = template::template();
    let earlier = match &args.out {
        // Create the folder before the experiments run. Otherwise the user would wait for minutes to learn that this is
        // not possible.
        Some(out) => std::fs::create_dir_all(out.join(PICTURES))
            .map_err(|error| unwritable(out, &error))
            .and_then(|()| earlier_document(out, args))?,
        None => String::new(),
    };
    let (mut texts, mut pictures) = (BTreeMap::new(), BTreeMap::new());
    let mut mismatches = Vec::new();
    let mut document = Document { schema: 1, seed: args.seed, sections: BTreeMap::new() };
    for (name, fill) in SECTIONS.iter().filter(|(name, _)| is_selected(args, name)) {
        let mut section = Section::new(args.seed);
        fill(&mut section)?;
        document.sections.insert(name, section.finish());
        if args.out.is_some() {
            let text = template.sections.iter().find(|(section, _)| section == name).map_or("", |(_, text)| text);
            match template::fill(text, &section) {
                Ok(text) => drop(texts.insert(*name, text)),
                Err(why) => mismatches.push(why),
            }
        }
        pictures.extend(section.pictures);
    }
    if let Some(out) = &args.out {
        write_pictures(&out.join(PICTURES), &pictures)?;
        write(&out.join(DOCUMENT), &document_text(args, &template, &template::parts(&earlier), &texts))?;
    }
    if args.json {
        output::print_json(&document)?;
    }
    template::check_all(&mismatches)
}

fn is_selected(args: &Args, name: &str) -> bool {
    args.only.is_empty() || args.only.iter().any(|only| only == name)
}

/// Reads the document from an earlier run, if there is one. Sections that are not run again are taken from it.
fn earlier_document(out: &Path, args: &Args) -> Result<String, Failure> {
    let path = out.join(DOCUMENT);
    if !path.exists() {
        return Ok(String::new());
    }
    let advice = "move it away, or give another folder with --out";
    let bytes = Input { what: "document of experiments", max: 4 << 20, advice, code: Code::Failed }.read(&path)?;
    let text = bruit_agent::terminal::text::decode(&bytes)
        .map_err(|wrong| Failure::new(Code::Failed, format_args!("{}: {wrong}", path.display())))?;
    if template::parts(&text).head == head(args.seed, &template::template()) {
        return Ok(text);
    }
    if args.only.is_empty() {
        return Ok(String::new());
    }
    Err(Failure::new(
        Code::Failed,
        format_args!("{} was written with another seed or by another version", path.display()),
    )
    .advise("run all sections, or choose another folder"))
}

fn head(seed: u64, template: &Parts<'_>) -> String {
    template.head.replace("{{seed}}", &seed.to_string())
}

/// Returns the whole text of `experiments.md`, with the sections in the order of the template. If the experiments of a
/// section were not run again, its text is taken from the earlier file.
fn document_text(args: &Args, template: &Parts<'_>, earlier: &Parts<'_>, texts: &BTreeMap<&str, String>) -> String {
    let section = |(name, _): &(&str, &str)| {
        let kept = || earlier.sections.iter().find(|(kept, _)| kept == name).map(|(_, text)| (*text).to_owned());
        texts.get(name).cloned().or_else(kept)
    };
    let sections = template.sections.iter().filter_map(section).map(|text| text.trim_end().to_owned());
    let text: Vec<_> = [head(args.seed, template).trim_end().to_owned()].into_iter().chain(sections).collect();
    text.join("\n\n") + "\n"
}

fn write_pictures(folder: &Path, pictures: &BTreeMap<&str, String>) -> Result<(), Failure> {
    pictures.iter().try_for_each(|(file, svg)| write(&folder.join(file), svg))
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot write {}: {error}", path.display()))
        .advise("name a folder that you may write to")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_matches_the_section_order() {
        let named: Vec<_> = template::template().sections.iter().map(|(name, _)| *name).collect();
        assert_eq!(named, SECTIONS.map(|(name, _)| name));
    }
}
