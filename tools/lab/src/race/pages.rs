//! Reads and replaces the blocks of the documents that lie between `<!-- measured: NAME -->` and `<!-- end -->`.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::plot::Plot;

use super::headlines;
use super::table::Table;

const README: &str = "README.md";
const BENCHMARKS: &str = "docs/benchmarks.md";
const PLOT: &str = "docs/race.svg";
const HEADLINES: &str = "headlines";

/// The documents of a checkout.
pub(crate) struct Pages(PathBuf);

impl Pages {
    /// Checks that the documents below this folder have the blocks of these tables, and can be written.
    pub(crate) fn open(root: &Path, tables: &[&str]) -> Result<Self, Failure> {
        let pages = Self(root.to_owned());
        for (file, name) in tables.iter().map(|name| (BENCHMARKS, *name)).chain([(README, HEADLINES)]) {
            let checked = pages.find(file, name).and_then(|_| {
                let path = root.join(file);
                fs::OpenOptions::new().append(true).open(&path).map_err(Failure::doing(path.display()))
            });
            checked.map_err(|failure| failure.advise("give --write the folder of a checkout of bruit"))?;
        }
        Ok(pages)
    }

    /// Writes a table, and makes the one in the README again.
    pub(crate) fn write_table(&self, table: &Table, machine: &str) -> Result<(), Failure> {
        self.write(BENCHMARKS, table.name, &format!("{}\nMachine: {machine}.", table.markdown()))?;
        let block = |name: &str| self.find(BENCHMARKS, name).ok().map(|(text, block)| text[block].to_owned());
        self.write(README, HEADLINES, &headlines::table(block))
    }

    pub(crate) fn write_plot(&self, plot: &Plot) -> Result<(), Failure> {
        let path = self.0.join(PLOT);
        fs::write(&path, plot.svg()).map_err(Failure::doing(path.display()))
    }

    fn write(&self, file: &str, name: &str, inner: &str) -> Result<(), Failure> {
        let (path, (mut text, block)) = (self.0.join(file), self.find(file, name)?);
        text.replace_range(block, &format!("\n{inner}\n\n"));
        fs::write(&path, text).map_err(Failure::doing(path.display()))
    }

    /// Returns the text of a file, and the place of a block in it.
    fn find(&self, file: &str, name: &str) -> Result<(String, Range<usize>), Failure> {
        let (path, marker) = (self.0.join(file), format!("<!-- measured: {name} -->\n"));
        let text = fs::read_to_string(&path).map_err(Failure::doing(path.display()))?;
        let block = text.find(&marker).map(|at| at + marker.len()).and_then(|start| {
            let end = start + text[start..].find("<!--")?;
            text[end..].starts_with("<!-- end -->").then_some(start..end)
        });
        let missing = || format!("{} lacks the lines `{}` and `<!-- end -->`", path.display(), marker.trim());
        block.map(|block| (text, block)).ok_or_else(|| Failure::because(missing()))
    }
}
