//! The files of a data folder on a real disk.

use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use crate::folder::{Disk, FILES, FolderError};
use crate::net::channels::ending;
use crate::net::system::folders::{FolderLock, create_private_file, create_private_folder, sync_folder};
use crate::net::wakeups::reader_backoff::poll_until;

/// The time for which a start waits for a locked folder. A process that was just killed holds the lock for a moment, and
/// so does a child process that has not executed its program yet.
const LOCK_WITHIN: Duration = Duration::from_millis(500);

/// A folder, and the file in it that is being written.
#[derive(Debug)]
pub(super) struct RealDisk {
    dir: PathBuf,
    /// `None` while the folder cannot be created.
    lock: Option<FolderLock>,
    file: Option<File>,
}

/// Creates a folder if it is missing, so that it survives a power cut.
fn create(dir: &Path) -> io::Result<()> {
    let missing = dir.ancestors().take_while(|folder| !folder.exists()).count();
    create_private_folder(dir)?;
    for parent in dir.ancestors().skip(1).take(missing) {
        // A process may be permitted to create a folder in a parent that it cannot open.
        let _is_synced = sync_folder(parent);
    }
    Ok(())
}

impl RealDisk {
    /// Creates and locks a folder. If the disk has no room for it or is read-only, each snapshot tries that again.
    pub(super) fn open(dir: &Path) -> Result<Self, FolderError> {
        let _is_checked_below = create(dir);
        let lock = match dir.metadata() {
            Ok(found) if found.is_dir() => {
                let take = || FolderLock::take(dir).transpose();
                let taken = take().or_else(|| {
                    ending::wait_for_last_snapshots();
                    poll_until(LOCK_WITHIN, take)
                });
                Some(taken.ok_or(FolderError::InUse)?.map_err(FolderError::Io)?)
            }
            Ok(_) => return Err(FolderError::Io(ErrorKind::NotADirectory.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(FolderError::Io(error)),
        };
        Ok(Self { dir: dir.to_owned(), lock, file: None })
    }

    /// Makes sure that the folder is the locked one. A folder that has appeared since the start must have no snapshots,
    /// because this node has not read them.
    fn check_lock(&mut self) -> io::Result<()> {
        if self.lock.as_ref().is_some_and(|lock| lock.is_at(&self.dir)) {
            return Ok(());
        }
        create(&self.dir)?;
        let lock = FolderLock::take(&self.dir)?.ok_or_else(|| io::Error::other(FolderError::InUse))?;
        if FILES.iter().any(|name| self.dir.join(name).exists()) {
            let cause = "the folder was replaced by one with a stored state; restart the node to read it";
            return Err(io::Error::new(ErrorKind::AlreadyExists, cause));
        }
        self.lock = Some(lock);
        Ok(())
    }
}

impl Disk for RealDisk {
    fn read(&mut self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        let path = self.dir.join(name);
        match path.metadata() {
            Ok(found) if found.is_file() => fs::read(path).map(Some),
            // Reading a pipe or a device may never end.
            Ok(_) => Err(ErrorKind::InvalidData.into()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn create(&mut self, name: &'static str) -> io::Result<()> {
        self.check_lock()?;
        let _was_there = self.remove(name);
        self.file = Some(create_private_file(&self.dir.join(name))?);
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.as_mut().ok_or(ErrorKind::NotFound)?.write_all(bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.take().ok_or(ErrorKind::NotFound)?.sync_all()
    }

    fn rename(&mut self, from: &'static str, to: &'static str) -> io::Result<()> {
        self.check_lock()?;
        fs::rename(self.dir.join(from), self.dir.join(to))
    }

    fn remove(&mut self, name: &'static str) -> io::Result<()> {
        self.file = None;
        self.check_lock()?;
        fs::remove_file(self.dir.join(name))
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        sync_folder(&self.dir)
    }
}
