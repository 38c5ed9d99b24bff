//! The files of a data folder on a real disk. The node recognizes those that it has read or written.

use core::time::Duration;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use crate::folder::{self, Disk, FILES, FolderError};
use crate::net::channels::ending;
use crate::net::system::created_at;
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
        read(&path)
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
        births(&self.dir.join(name)).map(|[best, _]| best)
    }

    fn has_birth(&mut self, name: &'static str, birth: u32) -> io::Result<bool> {
        Ok(births(&self.dir.join(name))?.contains(&birth))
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

/// The length of the beginning of a file, which shows whether the rest is worth reading.
const BEGINNING_LEN: u64 = 4_096;
/// This much of a file shows its format, and is too short for a snapshot.
const HEADER_LEN: usize = 24;

/// Opens a file, and returns it with its length. Returns `None` if there is none.
fn open(path: &Path) -> io::Result<Option<(File, u64)>> {
    match path.metadata() {
        Ok(found) if found.is_file() => {
            let file = File::open(path)?;
            // NFS renews the length when a file is opened.
            let len = file.metadata()?.len();
            Ok(Some((file, len)))
        }
        // Reading a pipe or a device may never end.
        Ok(_) => Err(ErrorKind::InvalidData.into()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the content of a file, or only its header if its beginning shows that the file cannot be used.
fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some((file, len)) = open(path)? else { return Ok(None) };
    let mut bytes = Vec::new();
    (&file).take(BEGINNING_LEN).read_to_end(&mut bytes)?;
    if folder::is_worth_reading(&bytes, len) {
        let rest = len.saturating_sub(BEGINNING_LEN);
        bytes.try_reserve_exact(usize::try_from(rest).unwrap_or(usize::MAX))?;
        file.take(rest).read_to_end(&mut bytes)?;
    } else {
        bytes.truncate(HEADER_LEN);
    }
    Ok(Some(bytes))
}

/// Returns the births that a file can have been written with: a hash of the time at which it was created, and one of its
/// inode. The second stands in for the first if the system does not tell that time.
///
/// A hash shows its own kind. So a file that was written with the time is never judged by its inode, which a restored
/// backup may get again.
fn births(path: &Path) -> io::Result<[u32; 2]> {
    #[cfg(unix)]
    let inode = std::os::unix::fs::MetadataExt::ino(&path.metadata()?).into();
    #[cfg(not(unix))]
    let inode = 0;
    let created = created_at(path)?.filter(|since| !since.is_zero()).map_or(inode, |since| since.as_nanos());
    Ok([created, inode].map(|number: u128| xxh3_64(&number.to_le_bytes()) as u32))
}

/// Whether no node uses a folder, and it has keys. A file that cannot be read may have some.
pub fn has_unused_keys(dir: &Path) -> bool {
    let is_free = FolderLock::default().take(dir, false).unwrap_or(false);
    let files = || FILES.iter().filter_map(|name| read(&dir.join(name)).transpose()).collect::<io::Result<Vec<_>>>();
    is_free && files().ok().is_none_or(folder::may_have_keys)
}

/// The length of a file, and its first checksum. Unlike an inode, they survive a copy and a new mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    len: u64,
    sum: [u8; 8],
}

impl Stamp {
    /// Returns the stamp of a file, or `None` if it is missing, too short or no plain file.
    fn of(path: &Path) -> io::Result<Option<Self>> {
        match open(path) {
            Ok(Some((file, _))) => Self::of_open(&file),
            Err(error) if error.kind() != ErrorKind::InvalidData => Err(error),
            Ok(None) | Err(_) => Ok(None),
        }
    }

    /// Returns the stamp of a file that is open for reading, or `None` if it is too short.
    fn of_open(mut file: &File) -> io::Result<Option<Self>> {
        let (len, mut beginning, mut sum) = (file.metadata()?.len(), [0; 32], [0; 8]);
        if len < beginning.len() as u64 {
            return Ok(None);
        }
        file.rewind()?;
        file.read_exact(&mut beginning)?;
        file.seek(SeekFrom::Start(folder::first_checksum_at(&beginning).unwrap_or(u64::MAX).min(len - 8)))?;
        file.read_exact(&mut sum)?;
        Ok(Some(Self { len, sum }))
    }
}

/// The difference between a folder and the files that this node has read or written there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Difference {
    None,
    /// A file is missing or damaged.
    Lost,
    /// A file has a state that this node has not read.
    Foreign,
}

fn index_of(name: &str) -> Option<usize> {
    FILES.iter().position(|file| *file == name)
}

/// The files that this node has read or written.
#[derive(Debug, Default)]
struct OwnFiles {
    /// The stamps, in the order of [`FILES`].
    stamps: [Option<Stamp>; 2],
    /// The file that was written last. It may be in place although its renaming has returned an error, as on NFS.
    written: Option<Stamp>,
    /// For each file, whether an addition has begun after its stamp. Its length is unknown if that has failed.
    has_open_end: [bool; 2],
}

impl OwnFiles {
    /// Notes the stamp that the file with this name has from now on.
    fn note(&mut self, name: &str, stamp: Option<Stamp>) {
        if let Some(index) = index_of(name) {
            (self.stamps[index], self.has_open_end[index]) = (stamp, false);
        }
    }

    /// Notes that an addition to a file begins. Returns `false` if that file is not as this node has left it.
    fn begin_addition(&mut self, name: &str, found: Option<Stamp>) -> bool {
        let index = index_of(name).filter(|index| found.is_some() && self.stamps[*index] == found);
        index.inspect(|index| self.has_open_end[*index] = true).is_some()
    }

    /// Notes a file that is about to be renamed.
    const fn note_written(&mut self, stamp: Option<Stamp>) {
        self.written = stamp;
    }

    /// Whether this node has read or written the file with this index in [`FILES`].
    const fn has(&self, index: usize) -> bool {
        self.stamps[index].is_some()
    }

    /// Whether the folder has one of the files.
    fn is_any_in(&self, dir: &Path) -> bool {
        let is_there = |name, stamp: Option<Stamp>| matches!(Stamp::of(&dir.join(name)), Ok(Some(found)) if stamp.is_some_and(|own| own.sum == found.sum));
        FILES.into_iter().zip(self.stamps).any(|(name, stamp)| is_there(name, stamp))
    }

    /// Compares the file with this index in [`FILES`]. A lost file is reported once.
    fn compare(&mut self, dir: &Path, index: usize) -> io::Result<Difference> {
        let path = dir.join(FILES[index]);
        let found = Stamp::of(&path)?;
        let same_snapshot = found.zip(self.stamps[index]).filter(|(found, own)| found.sum == own.sum);
        // A file that has lost some additions still has a state, but no new one.
        let is_cut = same_snapshot.is_some_and(|(found, own)| found.len < own.len);
        if is_cut {
            self.stamps[index] = found;
            Ok(Difference::Lost)
        } else if same_snapshot.is_some() && self.has_open_end[index] {
            Ok(Difference::None)
        } else if found == self.stamps[index] || found.is_some() && found == self.written {
            self.stamps[index] = found;
            Ok(Difference::None)
        } else if found.is_some() && read(&path)?.is_some_and(folder::has_state) {
            Ok(Difference::Foreign)
        } else if self.stamps[index].take().is_some() {
            Ok(Difference::Lost)
        } else {
            Ok(Difference::None)
        }
    }
}

#[cfg(all(test, unix, not(miri)))]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::time::UNIX_EPOCH;

    use super::*;

    /// Earlier builds have stored the time with glibc, and the inode with musl.
    #[test]
    fn a_file_has_the_birth_that_any_build_has_stored() {
        let path = std::env::current_exe().expect("the path of this program");
        let about = path.metadata().expect("it exists");
        let created = about.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).map(|it| it.as_nanos());
        let found = births(&path).expect("it exists");
        for stored in created.filter(|nanos| *nanos > 0).into_iter().chain([about.ino().into()]) {
            assert!(found.contains(&(xxh3_64(&stored.to_le_bytes()) as u32)), "{stored}");
        }
    }
}
