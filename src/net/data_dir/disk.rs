//! The files of a data folder on a real disk.

use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::files::{self, Difference, OwnFiles, Stamp};
use crate::folder::{Disk, FILES, FolderError};
use crate::net::channels::ending;
use crate::net::system::folders::{FolderLock, create_private_file, create_private_folder, sync_folder};
use crate::net::wakeups::reader_backoff::poll_until;

/// The time for which a start waits for a locked folder. A process that was just killed holds the lock for a moment, and
/// so does a child process that has not executed its program yet.
const LOCK_WITHIN: Duration = Duration::from_millis(500);
/// The error code for a missing file, on Unix and on Windows.
const NO_SUCH_FILE: i32 = 2;

/// A folder, and the file in it that is being written.
#[derive(Debug)]
pub(super) struct RealDisk {
    dir: PathBuf,
    lock: FolderLock,
    own: OwnFiles,
    /// Whether a file was lost, and [`RealDisk::check`] has not reported that yet.
    has_lost_file: bool,
    file: Option<File>,
    /// The name of that file, if it gets an addition.
    reopened: Option<&'static str>,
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
    /// Creates a folder, and locks it for reading. If the disk has no room for it or is read-only, each snapshot tries
    /// that again.
    pub(super) fn open(dir: &Path) -> Result<Self, FolderError> {
        let _is_checked_below = create(dir);
        let mut lock = FolderLock::default();
        match dir.metadata() {
            Ok(found) if found.is_dir() => {
                let mut take = || lock.take(dir, false).map(|is_taken| is_taken.then_some(())).transpose();
                let taken = take().or_else(|| {
                    ending::wait_for_last_snapshots();
                    poll_until(LOCK_WITHIN, take)
                });
                taken.ok_or(FolderError::InUse)?.map_err(FolderError::Io)?;
            }
            Ok(_) => return Err(FolderError::Io(ErrorKind::NotADirectory.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(FolderError::Io(error)),
        }
        Ok(Self {
            dir: dir.to_owned(),
            lock,
            own: OwnFiles::default(),
            has_lost_file: false,
            file: None,
            reopened: None,
        })
    }

    /// Locks the folder for writing, once the node has accepted it. If the disk refuses that, each snapshot tries again.
    pub(super) fn accept(&mut self) -> Result<(), FolderError> {
        if matches!(self.lock.take(&self.dir, true), Ok(false)) { Err(FolderError::InUse) } else { Ok(()) }
    }

    /// Checks that the folder still has the files that this node has read or written.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.claim()?;
        if core::mem::take(&mut self.has_lost_file) {
            return Err(io::Error::from_raw_os_error(NO_SUCH_FILE));
        }
        FILES.iter().try_for_each(|name| Stamp::of(&self.dir.join(name)).map(drop))
    }

    /// Makes sure that this node may write to the folder. Creates and locks it again if it was deleted.
    fn claim(&mut self) -> io::Result<()> {
        // Files below a mount point would be hidden when the volume returns.
        if self.lock.has_moved(&self.dir)? && !self.own.is_any_in(&self.dir) {
            return Err(io::Error::other(
                "the folder is no longer on the same volume; mount that again, or restart the node to use this one",
            ));
        }
        if !self.dir.is_dir() {
            create(&self.dir)?;
        }
        if !self.lock.take(&self.dir, true)? {
            return Err(io::Error::other(FolderError::InUse));
        }
        for index in 0..FILES.len() {
            match self.own.compare(&self.dir, index) {
                Ok(Difference::None) => {}
                Ok(Difference::Lost) => self.has_lost_file = true,
                Ok(Difference::Foreign) => {
                    let cause = "the folder was replaced by one with a stored state; restart the node to read it";
                    return Err(io::Error::new(ErrorKind::AlreadyExists, cause));
                }
                // A bad sector in a file of this node must not keep a snapshot from replacing that file.
                Err(_) if self.own.has(index) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Disk for RealDisk {
    fn read(&mut self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        let path = self.dir.join(name);
        self.own.note(name, Stamp::of(&path)?);
        files::read(&path)
    }

    fn create(&mut self, name: &'static str) -> io::Result<()> {
        (self.file, self.reopened) = (None, None);
        self.claim()?;
        let path = self.dir.join(name);
        let _was_there = fs::remove_file(&path);
        self.file = Some(create_private_file(&path)?);
        Ok(())
    }

    fn birth(&mut self, name: &'static str) -> io::Result<u32> {
        files::birth(&self.dir.join(name))
    }

    fn can_reopen(&self) -> bool {
        true
    }

    fn reopen(&mut self, name: &'static str) -> io::Result<()> {
        self.file = None;
        self.claim()?;
        let file = File::options().read(true).append(true).open(self.dir.join(name));
        match file.and_then(|file| Ok((Stamp::of_open(&file)?, file))) {
            Ok((stamp, file)) if self.own.begin_addition(name, stamp) => {
                (self.file, self.reopened) = (Some(file), Some(name));
                Ok(())
            }
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(_) | Err(_) => {
                // This error reports the loss.
                self.has_lost_file = false;
                Err(io::Error::from_raw_os_error(NO_SUCH_FILE))
            }
        }
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let written = self.file.as_mut().ok_or(ErrorKind::NotFound)?.write_all(bytes);
        written.inspect_err(|_| self.file = None)
    }

    fn sync(&mut self) -> io::Result<()> {
        let file = self.file.take().ok_or(ErrorKind::NotFound)?;
        let Some(name) = self.reopened.take() else { return file.sync_all() };
        file.sync_data()?;
        self.own.note(name, Stamp::of_open(&file)?);
        Ok(())
    }

    fn rename(&mut self, from: &'static str, to: &'static str) -> io::Result<()> {
        self.claim()?;
        let stamp = Stamp::of(&self.dir.join(from))?;
        self.own.note_written(stamp);
        fs::rename(self.dir.join(from), self.dir.join(to))?;
        self.own.note(from, None);
        self.own.note(to, stamp);
        Ok(())
    }

    fn remove(&mut self, name: &'static str) -> io::Result<()> {
        self.file = None;
        self.claim()?;
        fs::remove_file(self.dir.join(name))
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        sync_folder(&self.dir)
    }
}
