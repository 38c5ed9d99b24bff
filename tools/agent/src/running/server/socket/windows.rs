//! Creates a control socket on Windows.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::taken::{ALIVE_WITHIN, Taken};
use crate::protocol::sockets::{self, Listener};

/// A socket that the agent listens on. Its file is removed when it is dropped.
#[derive(Debug)]
pub struct Bound {
    path: PathBuf,
    pub listener: Arc<Listener>,
}

impl Bound {
    /// Listens, and creates the file at `path` through which clients find the agent.
    pub fn claim(path: &Path) -> Result<Self, Taken> {
        if let Some(folder) = path.parent().filter(|folder| sockets::folders().iter().any(|own| own == folder)) {
            make_folder(folder)?;
        }
        match sockets::connect(path, ALIVE_WITHIN).map_err(|error| error.kind()) {
            Ok(_) | Err(ErrorKind::TimedOut) => return Err(Taken::ByAnAgent),
            Err(ErrorKind::NotFound) => {}
            Err(ErrorKind::ConnectionRefused) => fs::remove_file(path)?,
            Err(ErrorKind::InvalidData) => {
                return Err(Taken::No("the file exists and is not a control socket".to_owned()));
            }
            Err(error) => return Err(io::Error::from(error).into()),
        }
        Ok(Self { path: path.to_owned(), listener: Arc::new(Listener::create(path)?) })
    }

    /// Whether the path still leads to this socket.
    pub fn is_in_place(&self) -> bool {
        self.listener.is_at(&self.path)
    }
}

impl Drop for Bound {
    fn drop(&mut self) {
        if self.is_in_place() {
            // If the folder has become read-only, the file stays. That does little harm, since no process listens on
            // the port.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Creates a folder, and the folders above it.
///
/// # Errors
/// If the system refuses it.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)
}
