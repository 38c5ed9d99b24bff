//! Reads the files with snapshots, and recognizes those that this node has read or written.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;

use crate::folder::{self, FILES};

/// The length of the beginning of a file, which shows whether the rest is worth reading.
const BEGINNING_LEN: u64 = 4_096;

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

/// Returns the content of a file, or only its beginning if that shows that the file cannot be used.
pub(super) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some((file, len)) = open(path)? else { return Ok(None) };
    let mut bytes = Vec::new();
    (&file).take(BEGINNING_LEN).read_to_end(&mut bytes)?;
    if folder::is_worth_reading(&bytes, len) {
        let rest = len.saturating_sub(BEGINNING_LEN);
        bytes.try_reserve_exact(usize::try_from(rest).unwrap_or(usize::MAX))?;
        file.take(rest).read_to_end(&mut bytes)?;
    }
    Ok(Some(bytes))
}

/// The length of a file, and the checksum at its end. Unlike an inode, they survive a copy and a new mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp(u64, [u8; 8]);

impl Stamp {
    /// Returns the stamp of a file, or `None` if it is missing, too short or no plain file.
    pub(super) fn of(path: &Path) -> io::Result<Option<Self>> {
        let mut sum = [0; 8];
        match open(path) {
            Ok(Some((mut file, len))) if len >= 8 => {
                file.seek(SeekFrom::Start(len - 8))?;
                file.read_exact(&mut sum)?;
                Ok(Some(Self(len, sum)))
            }
            Err(error) if error.kind() != ErrorKind::InvalidData => Err(error),
            Ok(_) | Err(_) => Ok(None),
        }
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

/// The files that this node has read or written.
#[derive(Debug, Default)]
pub(super) struct OwnFiles {
    /// The stamps, in the order of [`FILES`].
    stamps: [Option<Stamp>; 2],
    /// The file that was written last. It may be in place although its renaming has returned an error, as on NFS.
    written: Option<Stamp>,
}

impl OwnFiles {
    /// Notes the stamp that the file with this name has from now on.
    pub(super) fn note(&mut self, name: &str, stamp: Option<Stamp>) {
        if let Some(index) = FILES.iter().position(|file| *file == name) {
            self.stamps[index] = stamp;
        }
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
        let is_there = |name, stamp| matches!(Stamp::of(&dir.join(name)), Ok(Some(found)) if stamp == Some(found));
        FILES.into_iter().zip(self.stamps).any(|(name, stamp)| is_there(name, stamp))
    }

    /// Compares the file with this index in [`FILES`]. A lost file is reported once.
    pub(super) fn compare(&mut self, dir: &Path, index: usize) -> io::Result<Difference> {
        let path = dir.join(FILES[index]);
        let found = Stamp::of(&path)?;
        if found == self.stamps[index] || found.is_some() && found == self.written {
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
