//! Follows what a checker knows of a process into the snapshots of its data folder, and from there into backups, clones
//! and later processes.

use std::collections::BTreeMap;

use bruit_sim::{FolderEvent, HostId};

/// The known content of all data folders. `T` is what a checker knows of a process; its default is nothing.
#[derive(Debug, Default)]
pub(super) struct Folders<T>(BTreeMap<HostId, Folder<T>>);

#[derive(Clone, Debug, Default)]
struct Folder<T> {
    /// The snapshot or addition that is being written.
    begun: T,
    /// The last snapshot that was confirmed, and the one before it, each with its confirmed additions.
    stored: [T; 2],
    backup: [T; 2],
}

impl<T: Clone + Default> Folders<T> {
    /// Notes an event. `process` returns what is known of the present process of the host. Returns what a new process
    /// must have read from its folder.
    pub fn note(&mut self, host: HostId, event: FolderEvent, process: impl FnOnce() -> T) -> Option<T> {
        let folder = self.0.entry(host).or_default();
        match event {
            FolderEvent::Opened => return Some(folder.stored[0].clone()),
            FolderEvent::SnapshotBegun => folder.begun = process(),
            FolderEvent::SnapshotStored => {
                folder.stored.swap(0, 1);
                folder.stored[0] = core::mem::take(&mut folder.begun);
            }
            FolderEvent::AdditionStored => folder.stored[0] = core::mem::take(&mut folder.begun),
            FolderEvent::Damaged => folder.stored[0] = folder.stored[1].clone(),
            FolderEvent::BackedUp => folder.backup = folder.stored.clone(),
            FolderEvent::Restored => folder.stored = folder.backup.clone(),
            FolderEvent::Cloned(of) => {
                let stored = self.0.get(&of).map(|original| original.stored.clone()).unwrap_or_default();
                self.0.insert(host, Folder { stored, ..Folder::default() });
            }
            FolderEvent::OpenedLate
            | FolderEvent::SnapshotFailed
            | FolderEvent::FileTorn
            | FolderEvent::AdditionTorn
            | FolderEvent::ChangeDropped => {}
        }
        None
    }

    /// Returns what is known of the last confirmed snapshot of a host, and of the one that is being written.
    pub fn newest_mut(&mut self, host: HostId) -> [&mut T; 2] {
        let folder = self.0.entry(host).or_default();
        [&mut folder.stored[0], &mut folder.begun]
    }
}
