//! The settings of an agent, combined from several layers. Flags take precedence over `BRUIT_*` variables, these over
//! the configuration file, and the file over the profile.
//!
//! Every key has one entry in [`keys::KEYS`]: its path in the file, how it is read and how it is shown. The name of the
//! environment variable follows from the path: `BRUIT_PROTOCOL_HELPERS` sets `protocol.helpers`. An unknown key in a
//! file is an error, reported with its line and the nearest known name. An unknown variable only causes a warning,
//! since other programs may use the prefix `BRUIT_` too.

mod address;
mod check;
mod class;
mod compared;
mod file;
mod keys;
mod layers;
mod named;
mod of_node;
mod parameter;
mod params;
mod profile;
mod resolved;
mod settings;
mod slips;
mod values;
mod zones;

pub use address::{DEFAULT_PORT, HttpAddr, Seed, socket_addr};
pub use check::wrong_seed;
pub use class::RumorClass;
pub use compared::{Compared, are_both_defaults, compared, compared_defaults};
pub use keys::{KEYS, Key};
pub use layers::{Environment, Flags, environment, joined_tags, resolve, resolve_with};
pub use named::named;
pub use parameter::Parameter;
pub use params::invalid;
pub use profile::AgentProfile;
pub use resolved::{Origin, Resolved};
pub use settings::{DEFAULT_CLUSTER, Settings};
pub use values::{LogFormat, MinorityWrites, Setting, key_value};
pub use zones::ZoneSettings;

/// Returns the known name that was most likely meant by a misspelled one, or `None` if no name is similar.
pub fn nearest<'a>(got: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let distance = |name: &str| {
        let leaf = |s: &'_ str| s.rsplit('.').next().unwrap_or_default().to_owned();
        // Compare the parts after the last dot as well, so that a correct name in the wrong table is nearer than any
        // other name.
        strsim::damerau_levenshtein(got, name).min(strsim::damerau_levenshtein(&leaf(got), &leaf(name)))
    };
    known.map(|name| (distance(name), name)).min().filter(|(d, name)| *d <= (name.len() / 3).max(2)).map(|(_, n)| n)
}
