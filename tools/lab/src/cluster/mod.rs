//! The clusters that are measured. Their members are numbered, and report how they see
//! each other. Each member is either an event loop in this process or a separate agent process.

pub mod agents;
pub mod binary;
pub mod loops;

use bruit::wire::State;
use bruit_agent::terminal::failure::Failure;

use crate::views::ViewReport;

/// The prefix of the names of all nodes.
const PREFIX: &str = "lab-";
/// The label of the measured clusters, which keeps them apart from all other clusters.
pub const LABEL: &str = "bruit-lab";

pub(crate) fn name(member: usize) -> String {
    format!("{PREFIX}{member:03}")
}

/// Returns the number of the member with this name, or `None` if the name is not one that [`name`] returns.
pub(crate) fn member(name: &str) -> Option<usize> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

/// A cluster whose members are numbered from 0.
pub trait Cluster {
    /// Returns how many members there are, running or not.
    fn members(&self) -> usize;

    /// Appends to `reports` all reports of the members since the last call. Each says how a member now sees another
    /// one.
    fn take_reports(&mut self, reports: &mut Vec<ViewReport>);

    /// Returns the member table of a running member: the number and the state of each member in it.
    ///
    /// # Errors
    /// If the member does not answer.
    fn member_table(&mut self, member: usize) -> Result<Vec<(usize, State)>, Failure>;
}
