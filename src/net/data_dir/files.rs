//! Reads the files with snapshots, and recognizes those that this node has read or written.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::UNIX_EPOCH;

use xxhash_rust::xxh3::xxh3_64;

use crate::folder::{self, FILES};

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
pub(super) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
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

/// Returns a hash of the time at which a file was created or, if the system does not tell that, of its inode.
pub(super) fn birth(path: &Path) -> io::Result<u32> {
    let found = path.metadata()?;
    let created = found.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).map(|since| since.as_nanos());
    #[cfg(unix)]
    let created = created.filter(|nanos| *nanos > 0).or(Some(std::os::unix::fs::MetadataExt::ino(&found).into()));
    Ok(xxh3_64(&created.unwrap_or(0).to_le_bytes()) as u32)
}

/// The length of a file, and its first checksum. Unlike an inode, they survive a copy and a new mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    len: u64,
    sum: [u8; 8],
}

impl Stamp {
    /// Returns the stamp of a file, or `None` if it is missing, too short or no plain file.
    pub(super) fn of(path: &Path) -> io::Result<Option<Self>> {
        match open(path) {
            Ok(Some((file, _))) => Self::of_open(&file),
            Err(error) if error.kind() != ErrorKind::InvalidData => Err(error),
            Ok(None) | Err(_) => Ok(None),
        }
    }

    /// Returns the stamp of a file that is open for reading, or `None` if it is too short.
    pub(super) fn of_open(mut file: &File) -> io::Result<Option<Self>> {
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
pub(super) enum Difference {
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
pub(super) struct OwnFiles {
    /// The stamps, in the order of [`FILES`].
    stamps: [Option<Stamp>; 2],
    /// The file that was written last. It may be in place although its renaming has returned an error, as on NFS.
    written: Option<Stamp>,
    /// For each file, whether an addition has begun after its stamp. Its length is unknown if that has failed.
    has_open_end: [bool; 2],
}

impl OwnFiles {
    /// Notes the stamp that the file with this name has from now on.
    pub(super) fn note(&mut self, name: &str, stamp: Option<Stamp>) {
        if let Some(index) = index_of(name) {
            (self.stamps[index], self.has_open_end[index]) = (stamp, false);
        }
    }

    /// Notes that an addition to a file begins. Returns `false` if that file is not as this node has left it.
    pub(super) fn begin_addition(&mut self, name: &str, found: Option<Stamp>) -> bool {
        let index = index_of(name).filter(|index| found.is_some() && self.stamps[*index] == found);
        index.inspect(|index| self.has_open_end[*index] = true).is_some()
    }

    /// Notes a file that is about to be renamed.
    pub(super) const fn note_written(&mut self, stamp: Option<Stamp>) {
        self.written = stamp;
    }

    /// Whether this node has read or written the file with this index in [`FILES`].
    pub(super) const fn has(&self, index: usize) -> bool {
        self.stamps[index].is_some()
    }

    /// Whether the folder has one of the files.
    pub(super) fn is_any_in(&self, dir: &Path) -> bool {
        let is_there = |name, stamp: Option<Stamp>| matches!(Stamp::of(&dir.join(name)), Ok(Some(found)) if stamp.is_some_and(|own| own.sum == found.sum));
        FILES.into_iter().zip(self.stamps).any(|(name, stamp)| is_there(name, stamp))
    }

    /// Compares the file with this index in [`FILES`]. A lost file is reported once.
    pub(super) fn compare(&mut self, dir: &Path, index: usize) -> io::Result<Difference> {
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
