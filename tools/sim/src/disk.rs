//! A simulated disk with one data folder. Until they are synced, the content of a file and the changes of the folder are
//! only in a cache. A power cut keeps a random part of them.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bruit::folder::Disk;
use bruit::internals::Rng;

/// The unit in which a disk writes a file.
const SECTOR: usize = 512;
/// The error numbers of Linux for a disk that fails, and one that is full.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;
/// The files that hold snapshots.
const SNAPSHOTS: [&str; 2] = ["state-a", "state-b"];

/// The file that each name stands for, as an index into [`SimDisk::files`].
type Names = BTreeMap<&'static str, usize>;

#[derive(Clone, Debug, Default)]
struct File {
    bytes: Arc<Vec<u8>>,
    /// This many bytes are on the disk, and the others only in the cache.
    synced_len: usize,
    /// Whether the file was made by copying another one.
    is_copy: bool,
}

/// A change of the folder, which happens whole or not at all: a name may go, and a name may get a file.
#[derive(Clone, Copy, Debug)]
struct Change {
    removed: Option<&'static str>,
    linked: Option<(&'static str, usize)>,
}

impl Change {
    fn apply(self, names: &mut Names) {
        if let Some(name) = self.removed {
            names.remove(name);
        }
        names.extend(self.linked);
    }
}

/// The effects of a power cut on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Losses {
    pub has_torn_file: bool,
    /// Whether a file that had been synced has lost something that was appended since.
    pub has_torn_addition: bool,
    pub has_dropped_change: bool,
}

/// A disk with one data folder.
#[derive(Clone, Debug, Default)]
pub(super) struct SimDisk {
    files: BTreeMap<usize, File>,
    /// The folder as programs see it.
    names: Names,
    /// The folder as it was last synced.
    synced_names: Names,
    /// The changes of the folder since then.
    changes: Vec<Change>,
    open: Option<usize>,
    pub is_full: bool,
    /// The index of a file with snapshots that cannot be read.
    pub unreadable: Option<usize>,
    /// The number of calls that the process can still make before it dies. `None` if it does not die.
    pub calls_left: Option<u32>,
}

impl SimDisk {
    /// Returns a disk with a copy of all files, which is synced.
    pub fn copy(&self) -> Self {
        let files = self
            .files
            .iter()
            .map(|(id, file)| (*id, File { synced_len: file.bytes.len(), is_copy: true, ..file.clone() }));
        let mut copy = Self { names: self.names.clone(), synced_names: self.names.clone(), ..Self::default() };
        copy.files.extend(files);
        copy
    }

    /// Keeps any subset of the changes of the folder. The end of a file that was not synced is cut off at any byte,
    /// and lacks some sectors.
    pub fn cut_power(&mut self, rng: &mut Rng) -> Losses {
        let mut losses = Losses::default();
        for change in self.changes.drain(..) {
            if rng.below(2) == 0 {
                change.apply(&mut self.synced_names);
            } else {
                losses.has_dropped_change = true;
            }
        }
        self.names.clone_from(&self.synced_names);
        self.forget_unnamed_files();
        for file in self.files.values_mut().filter(|file| file.synced_len < file.bytes.len()) {
            let (whole, synced) = (Arc::clone(&file.bytes), file.synced_len);
            let bytes = Arc::make_mut(&mut file.bytes);
            bytes.truncate(synced + rng.below(2 * (bytes.len() - synced) as u32 + 1) as usize);
            for sector in (synced / SECTOR * SECTOR..bytes.len()).step_by(SECTOR).filter(|_| rng.below(2) == 0) {
                let end = bytes.len().min(sector + SECTOR);
                bytes[sector.max(synced)..end].fill(0);
            }
            losses.has_torn_file |= synced == 0;
            losses.has_torn_addition |= synced > 0 && *bytes != *whole;
            file.synced_len = bytes.len();
        }
        losses
    }

    /// Flips a bit in a snapshot, or cuts it off. Does so only if a second snapshot remains, and returns whether it has.
    pub fn damage(&mut self, rng: &mut Rng) -> bool {
        if !self.changes.is_empty() || !SNAPSHOTS.iter().all(|name| self.names.contains_key(name)) {
            return false;
        }
        let id = self.names[SNAPSHOTS[rng.below(2) as usize]];
        let file = self.files.entry(id).or_default();
        let bytes = Arc::make_mut(&mut file.bytes);
        let at = rng.below(bytes.len() as u32) as usize;
        match bytes.get_mut(at).filter(|_| rng.below(2) == 0) {
            Some(byte) => *byte ^= 1 << rng.below(8),
            None => bytes.truncate(at),
        }
        file.synced_len = file.synced_len.min(bytes.len());
        true
    }

    fn forget_unnamed_files(&mut self) {
        self.files.retain(|id, _| self.names.values().any(|named| named == id));
    }

    /// Fails if the process has died before this call.
    fn call(&mut self) -> io::Result<()> {
        if let Some(left) = &mut self.calls_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::from_raw_os_error(EIO))?;
        }
        Ok(())
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.names);
        self.changes.push(change);
    }

    fn open_file(&mut self) -> io::Result<&mut File> {
        self.open.and_then(|id| self.files.get_mut(&id)).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Disk for SimDisk {
    fn read(&mut self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        if self.unreadable.is_some_and(|index| SNAPSHOTS[index] == name) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        Ok(self.names.get(name).and_then(|id| self.files.get(id)).map(|file| file.bytes.to_vec()))
    }

    fn create(&mut self, name: &'static str) -> io::Result<()> {
        self.call()?;
        let id = self.files.last_key_value().map_or(0, |(last, _)| last + 1);
        self.files.insert(id, File::default());
        self.change(Change { removed: None, linked: Some((name, id)) });
        self.open = Some(id);
        Ok(())
    }

    fn birth(&mut self, name: &'static str) -> io::Result<u32> {
        Ok(self.files[self.names.get(name).ok_or(io::ErrorKind::NotFound)?].is_copy.into())
    }

    fn can_reopen(&self) -> bool {
        true
    }

    fn reopen(&mut self, name: &'static str) -> io::Result<()> {
        self.call()?;
        self.open = Some(*self.names.get(name).ok_or(io::ErrorKind::NotFound)?);
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.call()?;
        let fits = if self.is_full { bytes.len() / 2 } else { bytes.len() };
        Arc::make_mut(&mut self.open_file()?.bytes).extend(&bytes[..fits]);
        if self.is_full { Err(io::Error::from_raw_os_error(ENOSPC)) } else { Ok(()) }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.call()?;
        let file = self.open_file()?;
        file.synced_len = file.bytes.len();
        self.open = None;
        Ok(())
    }

    fn rename(&mut self, from: &'static str, to: &'static str) -> io::Result<()> {
        self.call()?;
        let id = *self.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        self.change(Change { removed: Some(from), linked: Some((to, id)) });
        Ok(())
    }

    fn remove(&mut self, name: &'static str) -> io::Result<()> {
        self.call()?;
        self.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        self.change(Change { removed: Some(name), linked: None });
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.call()?;
        self.changes.clear();
        self.synced_names.clone_from(&self.names);
        self.forget_unnamed_files();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns all contents that a file can have after a power cut, if the process makes only its first `calls` calls.
    fn outcomes(calls: u32, syncs: bool) -> BTreeSet<Option<Vec<u8>>> {
        let outcome = |seed| {
            let mut disk = SimDisk { calls_left: Some(calls), ..SimDisk::default() };
            let _failures = [
                disk.create("new"),
                disk.append(&[1, 2]),
                if syncs { disk.sync() } else { Ok(()) },
                disk.rename("new", "a"),
                disk.sync_folder(),
            ];
            disk.cut_power(&mut Rng::from_seed(seed));
            disk.read("a").expect("reading never fails")
        };
        (0..100).map(outcome).collect()
    }

    #[test]
    fn only_what_is_synced_is_safe() {
        let whole = Some(vec![1, 2]);
        assert_eq!(outcomes(5, true), [whole.clone()].into());
        assert_eq!(outcomes(4, true), [None, whole.clone()].into(), "the folder is not synced");
        assert_eq!(outcomes(3, true), [None].into(), "the file is not renamed");
        let torn = [vec![], vec![0], vec![1], vec![0, 0], vec![1, 2]].map(Some);
        assert_eq!(outcomes(5, false), torn.into(), "the file is not synced");
    }

    #[test]
    fn an_append_is_torn_at_any_byte_and_harms_no_earlier_one() {
        let outcome = |seed| {
            let mut disk = SimDisk::default();
            let calls = [
                disk.create("a"),
                disk.append(&[1]),
                disk.sync(),
                disk.sync_folder(),
                disk.reopen("a"),
                disk.append(&[2, 3]),
            ];
            assert!(calls.iter().all(Result::is_ok));
            disk.cut_power(&mut Rng::from_seed(seed));
            disk.read("a").expect("reading never fails")
        };
        let torn = [vec![1], vec![1, 0], vec![1, 2], vec![1, 0, 0], vec![1, 2, 3]].map(Some);
        assert_eq!((0..100).map(outcome).collect::<BTreeSet<_>>(), torn.into());
    }
}
