//! Empty stand-ins for the reports to systemd, on systems other than Linux.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::running::server::gate::Gate;

pub const fn socket() -> Option<PathBuf> {
    None
}

pub const fn joined() {}

pub const fn leaving() {}

/// Starts no thread.
///
/// # Errors
/// Never.
pub const fn start(_gate: &Arc<Gate>) -> io::Result<()> {
    Ok(())
}
