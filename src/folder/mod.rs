//! Keeps the snapshots of a node in two files that are replaced in turn. `docs/spec/data-folder.md` specifies them.
//!
//! This module chooses, checks and writes the files. The I/O is behind the trait [`Disk`], so the simulator runs the
//! same code as a real node. With the feature `net`, `Builder::data_dir` does all of this on a thread of its own.
//!
//! A file is renamed into place only when its snapshot is complete and synced. Changes are then appended to it, with one
//! sync each. So a crash can tear only the last addition, which nobody has been told is stored.

mod file;

#[cfg(feature = "net")]
pub(crate) use file::first_checksum_at;

use core::fmt;
use std::io;

use self::file::{Appender, Content, VERSION};
use crate::node::{Node, SnapshotPart};
use crate::snapshot::{self, RestoreError};
use crate::types::Instant;

/// The names of the two files with snapshots.
pub const FILES: [&str; 2] = ["state-a", "state-b"];
/// The names under which the two files are kept if they are damaged.
const DAMAGED: [&str; 2] = ["state-a.damaged", "state-b.damaged"];
/// The name of a file while it is being written.
const NEW: &str = "state.new";

/// The files of one folder.
///
/// Each method returns the error of the system, if there is one.
pub trait Disk {
    /// Returns the content of a file, or `None` if there is no such file.
    ///
    /// An error of the kind [`InvalidData`](io::ErrorKind::InvalidData) says that the file is damaged. With any other
    /// error, the folder is refused.
    fn read(&mut self, name: &'static str) -> io::Result<Option<Vec<u8>>>;
    /// Creates or truncates a file, and makes it the open file.
    fn create(&mut self, name: &'static str) -> io::Result<()>;
    /// Returns a number that a file keeps through renames and restarts, and that a copy of it does not have, such as a hash
    /// of the time of its creation. A node that starts from a copy is [a new voter](Node::note_restored_copy).
    ///
    /// By default, no copy is recognized. Then never start a voter from a copy of its folder.
    fn birth(&mut self, _name: &'static str) -> io::Result<u32> {
        Ok(0)
    }
    /// Whether a file is the one for which [`Disk::birth`] has returned this number, and no copy of it.
    fn has_birth(&mut self, name: &'static str, birth: u32) -> io::Result<bool> {
        Ok(self.birth(name)? == birth)
    }
    /// Whether this disk has [`Disk::reopen`]. If not, each change writes a whole snapshot.
    fn can_reopen(&self) -> bool {
        false
    }
    /// Makes an existing file the open file, so that [`Disk::append`] adds to its end.
    fn reopen(&mut self, _name: &'static str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Appends to the open file.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Flushes the open file to stable storage (`fsync`), and closes it.
    fn sync(&mut self) -> io::Result<()>;
    /// Renames a file atomically, replacing any file with the new name.
    fn rename(&mut self, from: &'static str, to: &'static str) -> io::Result<()>;
    /// Removes a file.
    fn remove(&mut self, name: &'static str) -> io::Result<()>;
    /// Flushes the directory to stable storage, so that renames survive a power cut.
    fn sync_folder(&mut self) -> io::Result<()>;
}

/// The reason why a data folder was refused. Its files are unchanged then.
#[derive(Debug)]
#[non_exhaustive]
pub enum FolderError {
    /// The folder has a damaged file, and no intact one.
    Damaged,
    /// A later version has written a file in a format that this version cannot read.
    NewerFormat {
        /// The version of the format.
        version: u32,
    },
    /// Another node uses the folder.
    InUse,
    /// The folder or its files cannot be read.
    Io(io::Error),
    /// The node has refused the snapshot.
    Restore(RestoreError),
}

impl fmt::Display for FolderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged => write!(
                f,
                "the stored state is damaged: neither {} nor {} is intact; restore a backup, or move these files away \
                 to start without keys and get them from the other members",
                FILES[0], FILES[1]
            ),
            Self::NewerFormat { version } => write!(
                f,
                "the stored state has a newer format, {version}, and this version of bruit reads up to {VERSION}; run the \
                 version that wrote it, or use an empty folder"
            ),
            Self::InUse => f.write_str("it is in use by another node; stop that one, or give each node its own folder"),
            Self::Io(error) => write!(
                f,
                "{error}; check that it is a folder, and that this user may read its files; start again when the cause \
                 is gone, or move away a file that stays unreadable"
            ),
            Self::Restore(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for FolderError {}

/// Whether a file with this beginning and length can be an intact one of a known format.
#[cfg(feature = "net")]
pub(crate) fn is_worth_reading(beginning: &[u8], len: u64) -> bool {
    file::beginning_of_snapshot(beginning).and_then(snapshot::len_max).is_some_and(|max| len <= max)
}

/// Whether a file has an intact snapshot, or a newer format.
#[cfg(feature = "net")]
pub(crate) fn has_state(file: Vec<u8>) -> bool {
    !matches!(file::read(file), Ok(None))
}

/// Whether the newest of the files of a folder has keys or changed tags, or one cannot be understood.
#[cfg(feature = "net")]
pub(crate) fn may_have_keys(files: Vec<Vec<u8>>) -> bool {
    let contents: Option<Vec<Content>> = files.into_iter().map(|file| file::read(file).ok().flatten()).collect();
    let Some(contents) = contents else { return true };
    let newest = contents.iter().max_by_key(|content| content.sequence);
    newest.is_some_and(|content| !snapshot::holds_nothing(&content.records))
}

/// Returns the content of a file if it has an intact snapshot, and whether the file is damaged.
fn check(disk: &mut impl Disk, name: &'static str) -> Result<(Option<Content>, bool), FolderError> {
    let content = match disk.read(name) {
        Ok(Some(file)) => file::read(file).map_err(|version| FolderError::NewerFormat { version })?,
        Ok(None) => return Ok((None, false)),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
        // This is no damage: the file may be intact, and newer than the other one.
        Err(error) => {
            return Err(FolderError::Io(io::Error::new(error.kind(), format!("cannot read {name}: {error}"))));
        }
    };
    let is_damaged = content.as_ref().is_none_or(|content| content.lacks_additions);
    Ok((content, is_damaged))
}

/// The state of the file that was written last.
enum Written {
    /// There is none, or writing has failed. Only a new snapshot can follow.
    Nothing,
    /// The file is open, and its snapshot or its last addition has not ended.
    Open(Appender),
    /// The file is in place and synced, and can take an addition.
    Stored(Appender),
}

/// The data folder of a node.
pub struct Folder<D> {
    disk: D,
    /// The sequence number of the newest file.
    sequence: u64,
    /// The index of the file that is replaced next.
    older: usize,
    /// For each file, whether it is damaged, and still has to be renamed.
    damaged: [bool; 2],
    written: Written,
}

impl<D: fmt::Debug> fmt::Debug for Folder<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Folder").field("disk", &self.disk).field("sequence", &self.sequence).finish_non_exhaustive()
    }
}

impl<D: Disk> Folder<D> {
    /// [Restores](Node::restore) a node from the newest file with an intact snapshot, if there is one, and makes it keep
    /// snapshots. A damaged file gets another name, and the node reports [`Notice::FileDamaged`]. A folder of another
    /// name is taken over if it has no keys and no changed tags: the node starts as with an empty one.
    ///
    /// # Errors
    /// [`FolderError`] says what to do. Drop the node then.
    ///
    /// [`Notice::FileDamaged`]: crate::Notice::FileDamaged
    pub fn open(mut disk: D, node: &mut Node, now: Instant, wall_ms: u64) -> Result<Self, FolderError> {
        let [first, second] = [check(&mut disk, FILES[0])?, check(&mut disk, FILES[1])?];
        let (files, damaged) = ([first.0, second.0], [first.1, second.1]);
        let sequence_of = |index: usize| files[index].as_ref().map(|content| content.sequence);
        let newer = usize::from(sequence_of(1) >= sequence_of(0));
        let has_damage = damaged.contains(&true);
        match &files[newer] {
            Some(Content { records, .. }) => match node.restore(now, wall_ms, records) {
                // The damaged part may have had keys.
                Err(RestoreError::OtherName { .. }) if !has_damage && snapshot::holds_nothing(records) => {}
                restored => restored.map_err(FolderError::Restore)?,
            },
            None if has_damage => return Err(FolderError::Damaged),
            None => {}
        }
        let is_copy = match files[newer].as_ref().and_then(|content| content.birth) {
            Some(birth) => !disk.has_birth(FILES[newer], birth).map_err(FolderError::Io)?,
            None => false,
        };
        // A damaged file may have had the last changes.
        if is_copy || has_damage {
            node.note_restored_copy();
        }
        node.keep_snapshots();
        if disk.can_reopen() {
            node.append_changes();
        }
        for (name, _) in FILES.into_iter().zip(damaged).filter(|(_, is_damaged)| *is_damaged) {
            node.report_damaged_file(name);
        }
        let sequence = sequence_of(newer).unwrap_or(0);
        let mut folder = Self { disk, sequence, older: 1 - newer, damaged, written: Written::Nothing };
        // If the disk refuses this, the next snapshot tries again. The newer file is needed until then.
        let _is_kept = folder.keep_damaged();
        Ok(folder)
    }

    /// Writes a part of a snapshot or an addition, whose bytes are the first `part.len` of `bytes`. If this succeeds for
    /// the last part, all parts survive a power cut: call [`Node::snapshot_stored`].
    ///
    /// # Errors
    /// The error of the disk: call [`Node::snapshot_failed`]. Further parts fail too, until a new snapshot begins. All
    /// that was stored before is still intact.
    pub fn write(&mut self, part: SnapshotPart, bytes: &[u8]) -> io::Result<()> {
        let written = self.try_write(part, &bytes[..part.len]);
        if written.is_err() && !part.is_addition {
            // Free the space, in case the disk is full. If that fails, the next snapshot overwrites the file.
            let _is_removed = self.disk.remove(NEW);
        }
        written
    }

    fn try_write(&mut self, part: SnapshotPart, bytes: &[u8]) -> io::Result<()> {
        let mut file = match core::mem::replace(&mut self.written, Written::Nothing) {
            _ if part.is_first => {
                self.disk.create(NEW)?;
                let sequence = file::sequence_after(self.sequence, self.disk.birth(NEW)?);
                Appender::begin(sequence, |bytes| self.disk.append(bytes))?
            }
            Written::Open(file) => file,
            Written::Stored(file) if part.is_addition => {
                self.disk.reopen(FILES[1 - self.older])?;
                file
            }
            Written::Stored(_) | Written::Nothing => return Err(io::ErrorKind::InvalidInput.into()),
        };
        file.append(bytes, part.is_last, |bytes| self.disk.append(bytes))?;
        if !part.is_last {
            self.written = Written::Open(file);
            return Ok(());
        }
        self.disk.sync()?;
        if !part.is_addition {
            self.keep_damaged()?;
            self.disk.rename(NEW, FILES[self.older])?;
            // If this fails, the other file is still the only one that is known to be on the disk, and must stay.
            self.disk.sync_folder()?;
            (self.sequence, self.older) = (file.sequence(), 1 - self.older);
            // If the disk refuses this, the next snapshot tries again.
            let _is_kept = self.keep_damaged();
        }
        self.written = Written::Stored(file);
        Ok(())
    }

    /// If the older file is damaged, renames it to its name in [`DAMAGED`].
    fn keep_damaged(&mut self) -> io::Result<()> {
        if self.damaged[self.older] {
            match self.disk.rename(FILES[self.older], DAMAGED[self.older]) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => self.damaged[self.older] = false,
            }
        }
        Ok(())
    }

    /// Returns the disk.
    pub const fn disk(&self) -> &D {
        &self.disk
    }

    /// Returns a mutable reference to the disk.
    pub const fn disk_mut(&mut self) -> &mut D {
        &mut self.disk
    }

    /// Closes the folder, and returns its disk.
    pub fn into_disk(self) -> D {
        self.disk
    }
}
