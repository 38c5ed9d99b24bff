//! Reads the member table, the roster and the zones together.

use super::table::Zones;
use crate::members::table::{Roster, Table};

/// A read-only view of the members: who they are, which of them are up, and in which zones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topology<'a> {
    pub table: &'a Table,
    pub roster: &'a Roster,
    pub zones: &'a Zones,
}
