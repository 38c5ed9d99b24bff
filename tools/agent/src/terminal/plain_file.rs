//! Standard streams as plain files. The handles of the standard library keep text in a buffer, also if it cannot be
//! written.

use std::fs::File;
use std::io;

/// Returns a file that leads to the same place as a standard stream.
///
/// # Errors
/// If the stream is closed, or the system can open no further file.
#[cfg(unix)]
pub fn of(stream: &impl std::os::fd::AsFd) -> io::Result<File> {
    Ok(File::from(stream.as_fd().try_clone_to_owned()?))
}

/// Returns a file that leads to the same place as a standard stream.
///
/// # Errors
/// If the stream is closed, or the system can open no further file.
#[cfg(windows)]
pub fn of(stream: &impl std::os::windows::io::AsHandle) -> io::Result<File> {
    Ok(File::from(stream.as_handle().try_clone_to_owned()?))
}
