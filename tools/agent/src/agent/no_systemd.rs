//! Takes the place of the reports to systemd, which only Linux has.

use std::io;
use std::sync::Arc;

use super::gate::Gate;

pub const fn joined() {}

pub const fn leaving() {}

/// Starts no thread.
///
/// # Errors
/// Never.
pub const fn start(_gate: &Arc<Gate>) -> io::Result<()> {
    Ok(())
}
