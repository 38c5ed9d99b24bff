//! Streams between programs that embed a library, bruit or Zenoh. Both encrypt, or neither does.

use bruit_agent::terminal::failure::Failure;

use super::Race;
use super::streams::{Condition, Course, Results};
use super::systems::System;

pub(crate) const BLOCK: &str = "embedded";
pub(crate) const SYSTEMS: &[System] = &[System::Embedded, System::Zenoh];
pub(super) const ENCRYPTED: Condition = Condition { name: "encrypted", is_encrypted: true, ..Condition::PLAIN };
const UNENCRYPTED: Condition = Condition { name: "not encrypted", ..Condition::PLAIN };

/// Measures both libraries with each of these numbers of receivers.
pub(crate) fn run(race: &mut Race, receivers: &[usize]) -> Result<Results, Failure> {
    Course { block: BLOCK, systems: SYSTEMS, conditions: &[ENCRYPTED, UNENCRYPTED] }.run(race, receivers)
}
