//! Keeps the snapshots of a node in two files that are replaced in turn. `docs/data-folder.md` specifies them.
//!
//! This module chooses, checks and writes the files. The I/O is behind the trait [`Disk`], so the simulator runs the
//! same code as a real node. With the feature `net`, `Builder::data_dir` does all of this on a thread of its own.
//!
//! ```text
//!  0  "bruitdat"      8  format version u32      12  low half of the XXH3-64 of bytes 0..12
//! 16  sequence u64   24  the snapshot            ..  XXH3-64 of everything before it
//! ```
//! A file is renamed into place only when it is complete and synced. So a crash never leaves a torn file under one of
//! the two names, and a wrong checksum always means damage.

use core::fmt;
use std::io;

use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use crate::node::{Node, SnapshotPart};
use crate::snapshot::{RestoreError, outline};
use crate::types::Instant;

/// The names of the two files with snapshots.
pub const FILES: [&str; 2] = ["state-a", "state-b"];
/// The names under which the two files are kept if they are damaged.
const DAMAGED: [&str; 2] = ["state-a.damaged", "state-b.damaged"];
/// The name of a file while it is being written.
const NEW: &str = "state.new";

const MAGIC: &[u8; 8] = b"bruitdat";
/// The version of the format that this build writes, and the highest one that it reads.
const VERSION: u32 = 1;
/// The length of the part of a file that is the same in all versions.
const PREAMBLE_LEN: usize = 16;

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

/// The result of checking one file.
enum Checked {
    Missing,
    Damaged,
    /// The sequence number, and the whole file.
    Intact(u64, Vec<u8>),
}

fn preamble(version: u32) -> [u8; PREAMBLE_LEN] {
    let mut bytes = [0; PREAMBLE_LEN];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&version.to_le_bytes());
    let check = xxh3_64(&bytes[..12]) as u32;
    bytes[12..].copy_from_slice(&check.to_le_bytes());
    bytes
}

/// Returns the sequence number and the snapshot of a file, without checking anything else.
fn content(file: &[u8]) -> Option<(u64, &[u8])> {
    let (sequence, rest) = file.get(PREAMBLE_LEN..)?.split_first_chunk()?;
    Some((u64::from_le_bytes(*sequence), rest.split_last_chunk::<8>()?.0))
}

/// Returns the version of a file's format, if its preamble is intact.
fn version_of(file: &[u8]) -> Option<u32> {
    let version = u32::from_le_bytes(*file.get(8..)?.first_chunk()?);
    file.starts_with(&preamble(version)).then_some(version)
}

/// Whether a file with this beginning and length can be an intact one of a known format. If not, its beginning is enough
/// to judge it.
#[cfg(feature = "net")]
pub(crate) fn is_worth_reading(beginning: &[u8], len: u64) -> bool {
    let len_max = content(beginning).and_then(|(_, snapshot)| outline::len_max(snapshot));
    version_of(beginning).is_some_and(|version| version <= VERSION) && len_max.is_some_and(|max| len <= max)
}

/// Whether a file is intact, or has a newer format.
#[cfg(feature = "net")]
pub(crate) fn has_state(file: Vec<u8>) -> bool {
    !matches!(check_content(file), Ok(Checked::Damaged))
}

fn check(disk: &mut impl Disk, name: &'static str) -> Result<Checked, FolderError> {
    match disk.read(name) {
        Ok(Some(file)) => check_content(file),
        Ok(None) => Ok(Checked::Missing),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(Checked::Damaged),
        // This is no damage: the file may be intact, and newer than the other one.
        Err(error) => Err(FolderError::Io(io::Error::new(error.kind(), format!("cannot read {name}: {error}")))),
    }
}

fn check_content(file: Vec<u8>) -> Result<Checked, FolderError> {
    let Some(version) = version_of(&file) else { return Ok(Checked::Damaged) };
    if version > VERSION {
        return Err(FolderError::NewerFormat { version });
    }
    let is_intact = file.split_last_chunk().is_some_and(|(rest, sum)| xxh3_64(rest) == u64::from_le_bytes(*sum));
    Ok(match content(&file) {
        Some((sequence, _)) if is_intact => Checked::Intact(sequence, file),
        Some(_) | None => Checked::Damaged,
    })
}

/// The data folder of a node.
pub struct Folder<D> {
    disk: D,
    /// The sequence number of the newest file.
    sequence: u64,
    /// The index of the file that is replaced next.
    older: usize,
    /// Whether that file is damaged, and still has to be renamed.
    is_older_damaged: bool,
    /// The checksum of the file that is being written. `None` if there is none, or if writing it has failed.
    sum: Option<Xxh3Default>,
}

impl<D: fmt::Debug> fmt::Debug for Folder<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Folder").field("disk", &self.disk).field("sequence", &self.sequence).finish_non_exhaustive()
    }
}

impl<D: Disk> Folder<D> {
    /// [Restores](Node::restore) a node from the newest intact file, if there is one, and makes it keep snapshots. If
    /// the other file is damaged, it gets another name, and the node reports [`Notice::FileDamaged`]. A folder of
    /// another name is taken over if it has no keys and no changed tags: the node starts as with an empty one.
    ///
    /// # Errors
    /// [`FolderError`] says what to do. Drop the node then.
    ///
    /// [`Notice::FileDamaged`]: crate::Notice::FileDamaged
    pub fn open(mut disk: D, node: &mut Node, now: Instant, wall_ms: u64) -> Result<Self, FolderError> {
        let files = [check(&mut disk, FILES[0])?, check(&mut disk, FILES[1])?];
        let sequence_of = |file: &Checked| if let Checked::Intact(sequence, _) = file { Some(*sequence) } else { None };
        let newer = usize::from(sequence_of(&files[1]) >= sequence_of(&files[0]));
        let older = 1 - newer;
        let is_older_damaged = matches!(files[older], Checked::Damaged);
        let sequence = match &files[newer] {
            Checked::Intact(sequence, file) => {
                let snapshot = content(file).map_or(&[][..], |(_, snapshot)| snapshot);
                match node.restore(now, wall_ms, snapshot) {
                    // A damaged file may have been the newer one, and may have had keys.
                    Err(RestoreError::OtherName { .. }) if !is_older_damaged && outline::holds_nothing(snapshot) => {}
                    restored => restored.map_err(FolderError::Restore)?,
                }
                *sequence
            }
            Checked::Missing if !is_older_damaged => 0,
            Checked::Missing | Checked::Damaged => return Err(FolderError::Damaged),
        };
        node.keep_snapshots();
        let mut folder = Self { disk, sequence, older, is_older_damaged, sum: None };
        if is_older_damaged {
            node.report_damaged_file(FILES[older]);
            // If the disk refuses this, the next snapshot tries again.
            let _is_kept = folder.keep_damaged();
        }
        Ok(folder)
    }

    /// Writes a part of a snapshot, whose bytes are the first `part.len` of `bytes`. If this succeeds for the last
    /// part, the snapshot survives a power cut: call [`Node::snapshot_stored`].
    ///
    /// # Errors
    /// The error of the disk: call [`Node::snapshot_failed`]. Further parts of this snapshot fail too. The newest file
    /// is still intact.
    pub fn write(&mut self, part: SnapshotPart, bytes: &[u8]) -> io::Result<()> {
        if !part.is_first && self.sum.is_none() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let written = self.try_write(part, &bytes[..part.len]);
        if written.is_err() {
            self.sum = None;
            // Free the space, in case the disk is full. If that fails, the next snapshot overwrites the file.
            let _is_removed = self.disk.remove(NEW);
        }
        written
    }

    fn try_write(&mut self, part: SnapshotPart, bytes: &[u8]) -> io::Result<()> {
        let sequence = self.sequence.saturating_add(1);
        if part.is_first {
            self.disk.create(NEW)?;
            self.sum = Some(Xxh3Default::new());
            let mut head = [0; PREAMBLE_LEN + 8];
            head[..PREAMBLE_LEN].copy_from_slice(&preamble(VERSION));
            head[PREAMBLE_LEN..].copy_from_slice(&sequence.to_le_bytes());
            self.append(&head)?;
        }
        self.append(bytes)?;
        let Some(sum) = self.sum.take_if(|_| part.is_last) else { return Ok(()) };
        self.disk.append(&sum.digest().to_le_bytes())?;
        self.disk.sync()?;
        self.keep_damaged()?;
        self.disk.rename(NEW, FILES[self.older])?;
        // If this fails, the other file is still the only one that is known to be on the disk, and must stay.
        self.disk.sync_folder()?;
        (self.sequence, self.older) = (sequence, 1 - self.older);
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(sum) = &mut self.sum {
            sum.update(bytes);
        }
        self.disk.append(bytes)
    }

    /// If the older file is damaged, renames it to its name in [`DAMAGED`].
    fn keep_damaged(&mut self) -> io::Result<()> {
        if self.is_older_damaged {
            match self.disk.rename(FILES[self.older], DAMAGED[self.older]) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => self.is_older_damaged = false,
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
