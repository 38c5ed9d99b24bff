//! A program `bruit` of any version, and the configuration keys that it knows.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bruit_terminal::failure::Failure;
use serde_json::Value;

use super::process::{command, output};

/// A program that runs agents.
#[derive(Debug)]
pub struct Program {
    pub path: PathBuf,
    keys: BTreeSet<String>,
}

impl Program {
    /// Asks a program for its configuration keys.
    ///
    /// # Errors
    /// If it does not list them.
    pub fn ask(path: &Path) -> Result<Self, Failure> {
        let doing = || format!("`{} config check --json`", path.display());
        let listed = output(command(path).args(["config", "check", "--json"])).map_err(Failure::doing(doing()))?;
        let listed: Value = serde_json::from_str(&listed).map_err(Failure::doing(doing()))?;
        let keys = listed["keys"].as_array().into_iter().flatten().filter_map(|key| key["key"].as_str());
        Ok(Self { path: path.to_owned(), keys: keys.map(str::to_owned).collect() })
    }

    /// Whether the program knows a configuration key.
    pub fn knows(&self, key: &str) -> bool {
        self.keys.contains(key)
    }

    /// Returns a configuration file with those of the settings that the program knows. JSON's strings, numbers and
    /// lists are TOML too.
    pub fn config(&self, settings: &[(&str, Value)]) -> String {
        let known = settings.iter().filter(|(key, _)| self.knows(key) || key.starts_with("tags."));
        known.map(|(key, value)| format!("{key} = {value}\n")).collect()
    }
}
