//! Reads the wall clock of the host, which dates lasting writes and snapshots.

/// Returns the time in milliseconds since 1970.
pub(super) fn wall_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |wall| wall.as_millis() as u64)
}
