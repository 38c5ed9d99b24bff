//! Finds the control sockets of agents, and connects to them.

pub(crate) mod service;
#[cfg(unix)]
pub(crate) mod unix;
#[cfg(windows)]
mod windows;

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

pub(crate) use system::admit;
pub use system::{Listener, Stream, anybody_could_make, connect, folders, process_behind, stranger};

/// Returns the default socket paths for the agent called `name`, the preferred one first.
pub fn default_paths(name: &str) -> Vec<PathBuf> {
    // A node's name may contain characters that a file name cannot.
    let forbidden = if cfg!(windows) { r#"\/:*?"<>|"# } else { "/" };
    let safe = name.replace(|c| forbidden.contains(c), "_");
    folders().into_iter().map(|folder| folder.join(format!("bruit-{safe}.sock"))).collect()
}

/// A control socket in one of the default folders.
#[derive(Debug, PartialEq, Eq)]
pub struct Found {
    /// The path of the socket.
    pub path: PathBuf,
    /// Why no agent can be reached there, or `None` if an agent of this user listens.
    pub error: Option<ErrorKind>,
}

/// Finds the control sockets in these folders. An agent with several sockets is listed once.
pub fn find(folders: &[PathBuf], patience: Duration) -> Vec<Found> {
    let mut all: Vec<Found> = Vec::new();
    for path in folders.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path()) {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        // An agent with a socket in its user's own folder may have a second one directly in the temporary folder. List
        // only the first one.
        let is_known = || all.iter().any(|found| found.error.is_none() && found.path.file_name() == path.file_name());
        if name.starts_with("bruit-") && name.ends_with(".sock") && !is_known() {
            let error = match connect(&path, patience).and_then(|stream| stranger(&stream)) {
                Ok(None) => None,
                Ok(Some(_)) => Some(ErrorKind::PermissionDenied),
                Err(error) => Some(error.kind()),
            };
            all.push(Found { path, error });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slashes_cannot_leave_the_folder() {
        for (path, folder) in default_paths("a/../../b").iter().zip(folders()) {
            assert_eq!(path.parent(), Some(folder.as_path()));
        }
    }
}
