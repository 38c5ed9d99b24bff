//! The classes of rumors, which set their priority, for the command line and the configuration.

use bruit::Class;
use serde::{Deserialize, Serialize};

/// The class of a rumor, which sets its priority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum RumorClass {
    /// Every member forwards it at first receipt
    #[default]
    Urgent,
    /// It is sent in gossip rounds
    Normal,
    /// It is sent in gossip rounds, after the rumors of all other classes
    Bulk,
}

impl From<RumorClass> for Class {
    fn from(class: RumorClass) -> Self {
        match class {
            RumorClass::Urgent => Self::Urgent,
            RumorClass::Normal => Self::Normal,
            RumorClass::Bulk => Self::Bulk,
        }
    }
}
