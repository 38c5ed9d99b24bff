//! A temporary folder for sockets and logs, removed at the end.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use bruit_agent::terminal::failure::Failure;

/// How many folders this process has made so far, so that each gets its own name.
static MADE: AtomicUsize = AtomicUsize::new(0);

/// A temporary folder of this process. It is removed when this value is dropped.
#[derive(Debug)]
pub struct Folder(PathBuf);

impl Folder {
    /// Creates the folder `bruit-PURPOSE-PID-NUMBER` in the system's temporary folder.
    ///
    /// # Errors
    /// If the folder exists already or cannot be created.
    pub fn make(purpose: &str) -> Result<Self, Failure> {
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("bruit-{purpose}-{}-{number}", std::process::id()));
        fs::create_dir(&path).map_err(Failure::doing(path.display()))?;
        Ok(Self(path))
    }

    /// Returns the path of the folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Files that cannot be removed remain in the system's temporary folder.
        let _ = fs::remove_dir_all(&self.0);
    }
}
