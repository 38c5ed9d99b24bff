//! The settings of an agent, each with the layer that it comes from.

use std::collections::BTreeMap;
use std::fmt;

use super::{Key, Settings};

/// The place where the value of a configuration key was set, such as a flag or a line of the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A flag on the command line.
    Flag,
    /// The environment variable with this name.
    Env(String),
    /// This line of the configuration file.
    File(usize),
    /// The profile, since the key was not set.
    Profile,
    /// The built-in default, since the key was not set.
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag => f.write_str("flag"),
            Self::Env(name) => f.write_str(name),
            Self::File(line) => write!(f, "file, line {line}"),
            Self::Profile => f.write_str("profile"),
            Self::Default => f.write_str("default"),
        }
    }
}

/// The settings of an agent, the place where each was set (such as a flag or the configuration file), and warnings.
#[derive(Clone, Debug)]
pub struct Resolved {
    /// The settings.
    pub settings: Settings,
    pub(super) origins: BTreeMap<&'static str, Origin>,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
    /// Messages about seeds that cannot be parsed. A seed is the address of a node through which the agent joins. The
    /// agent starts without these seeds, and logs the messages.
    pub unusable_seeds: Vec<String>,
}

impl Resolved {
    /// Whether this key was set by a flag, an environment variable or the configuration file.
    pub fn is_set(&self, key: &Key) -> bool {
        self.origins.contains_key(key.path)
    }

    /// Returns the place where the configuration key with this path was set, such as a flag. If it was not set, returns
    /// whether its value comes from the profile or is the built-in default.
    pub fn origin(&self, path: &str) -> &Origin {
        let unset = if path.starts_with("protocol.") || path.starts_with("fast_") {
            &Origin::Profile
        } else {
            &Origin::Default
        };
        self.origins.get(path).unwrap_or(unset)
    }
}
