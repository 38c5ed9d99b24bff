//! The data folders of hosts. The real [`Folder`] writes the snapshots of a node to a simulated disk, part by part and
//! with delays. Operators make backups, restore them and clone folders.

use core::net::SocketAddr;

use bruit::folder::{Folder, FolderError};
use bruit::{ConfigError, Instant, Node, Phase, SnapshotPart, Span};

use super::World;
use crate::disk::SimDisk;
use crate::observe::AnyObserver;
use crate::{Build, Death, FolderEvent, HostId, Observer, Spec};

/// The length of the parts of a snapshot. They are short, so that inputs come between them.
const PART_LEN: usize = 1_500;
/// The possible times that a disk takes for the last part of a snapshot, which it syncs, in milliseconds.
const SYNC_MS: [u64; 6] = [1, 5, 5, 20, 100, 700];
/// The time that a disk takes for any other part.
const APPEND: Span = Span::millis(1);
/// More calls of the disk than [`Folder::write`] makes for one part.
const CALLS_PER_PART: u32 = 9;

/// The disk of a host.
#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// The disk, while no process has opened its folder.
    idle: SimDisk,
    open: Option<OpenFolder>,
    backup: Option<SimDisk>,
    /// Whether a file has been damaged. This happens only once, so that the other one is always whole.
    was_damaged: bool,
    /// The lowest offset of the wall clock with which a snapshot was written, in seconds.
    least_offset_s: i64,
    /// Whether the folder has been read with a higher offset.
    pub was_opened_late: bool,
    /// The index of the file that the next start cannot read.
    read_error: Option<usize>,
}

/// The folder of a running process.
struct OpenFolder {
    folder: Folder<SimDisk>,
    /// The parts of a snapshot that the node has handed out, and that are not written yet.
    parts: Vec<(SnapshotPart, Vec<u8>)>,
    /// The virtual time at which they will be.
    written_at: Instant,
    /// Whether the node has handed out a part that was not the last one.
    has_begun: bool,
}

impl core::fmt::Debug for OpenFolder {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("OpenFolder").field("disk", self.folder.disk()).finish_non_exhaustive()
    }
}

impl Storage {
    fn disk(&mut self) -> &mut SimDisk {
        self.open.as_mut().map_or(&mut self.idle, |open| open.folder.disk_mut())
    }
}

impl<O: Observer> World<O> {
    /// Lets the disk of a host refuse all further data, or take data again.
    pub fn set_disk_full(&mut self, host: HostId, is_full: bool) {
        self.hosts[host.index()].storage.disk().is_full = is_full;
    }

    /// Lets the next start of a host fail to read the first or the second of its snapshots. If the process then refuses
    /// the folder, it is started again at once.
    pub fn fail_next_read(&mut self, host: HostId, is_second: bool) {
        self.hosts[host.index()].storage.read_error = Some(is_second.into());
    }

    /// Copies the data folder of a host, also while its process runs.
    pub fn back_up(&mut self, host: HostId) {
        let storage = &mut self.hosts[host.index()].storage;
        storage.backup = Some(storage.disk().copy());
        Observer::folder(&mut self.observer, self.now, host, FolderEvent::BackedUp);
    }

    /// Replaces the data folder of a host by its last backup. Returns false if there is none, or if a process uses the
    /// folder.
    pub fn restore_backup(&mut self, host: HostId) -> bool {
        let storage = &mut self.hosts[host.index()].storage;
        let Some(backup) = storage.backup.as_ref().filter(|_| storage.open.is_none()) else { return false };
        storage.idle = backup.clone();
        Observer::folder(&mut self.observer, self.now, host, FolderEvent::Restored);
        true
    }

    /// Damages one of the two snapshots in the data folder of a host. Returns false if it has no two whole ones, or if a
    /// process uses the folder.
    pub fn damage_folder(&mut self, host: HostId) -> bool {
        let storage = &mut self.hosts[host.index()].storage;
        if storage.was_damaged || storage.open.is_some() || !storage.idle.damage(&mut self.rng) {
            return false;
        }
        storage.was_damaged = true;
        Observer::folder(&mut self.observer, self.now, host, FolderEvent::Damaged);
        true
    }

    /// Does the same as [`World::start_build`], but the new host has a copy of the data folder of the host `of`.
    ///
    /// # Errors
    /// If the node cannot be created.
    ///
    /// # Panics
    /// In the same cases as [`World::start`], and if the node refuses the folder.
    pub fn start_clone(
        &mut self,
        spec: &Spec,
        build: Build,
        seeds: &[SocketAddr],
        of: HostId,
    ) -> Result<HostId, ConfigError> {
        let original = &mut self.hosts[of.index()].storage;
        let storage = Storage { idle: original.disk().copy(), was_damaged: original.was_damaged, ..Storage::default() };
        Observer::folder(&mut self.observer, self.now, HostId(self.hosts.len() as u32), FolderEvent::Cloned(of));
        let id = self.erased().add_host(spec, build, storage)?;
        self.join(id, seeds);
        Ok(id)
    }
}

impl World<dyn AnyObserver + '_> {
    /// Lets a new node read the data folder of its host. Panics if it refuses a folder that can be read.
    pub(crate) fn open_folder(&mut self, id: HostId, node: &mut Node, local: Instant) {
        let wall_ms = self.wall_clock_ms(id);
        let (offset_s, storage) = (self.hosts[id.index()].wall_offset_s, &mut self.hosts[id.index()].storage);
        storage.was_opened_late |= offset_s > storage.least_offset_s;
        let disk = core::mem::take(&mut storage.idle);
        let mut at_first = disk.clone();
        at_first.unreadable = storage.read_error.take();
        let opened = match Folder::open(at_first, node, local, wall_ms) {
            Err(FolderError::Io(_)) => Folder::open(disk, node, local, wall_ms),
            opened => opened,
        };
        let mut folder = opened.unwrap_or_else(|error| panic!("the data folder of host {} is refused: {error}", id.0));
        folder.disk_mut().unreadable = None;
        storage.open = Some(OpenFolder { folder, parts: Vec::new(), written_at: self.now, has_begun: false });
    }

    /// Ends the use of a folder, because its process dies, maybe in the middle of a write. If the whole host is gone,
    /// its disk loses power.
    pub(crate) fn close_folder(&mut self, id: HostId, death: Death) {
        let storage = &mut self.hosts[id.index()].storage;
        if let Some(OpenFolder { mut folder, parts, .. }) = storage.open.take() {
            // Half of the processes die early enough to leave an addition without its sync.
            let calls_max = if self.rng.below(2) == 0 { CALLS_PER_PART / 2 } else { CALLS_PER_PART };
            folder.disk_mut().calls_left = Some(self.rng.below(calls_max + 1));
            let _cut_short = parts.iter().try_for_each(|(part, bytes)| folder.write(*part, bytes));
            storage.idle = SimDisk::clone(folder.disk());
            storage.idle.calls_left = None;
        }
        if death == Death::Silent {
            let losses = storage.idle.cut_power(&mut self.rng);
            let events = [
                (losses.has_torn_file, FolderEvent::FileTorn),
                (losses.has_torn_addition, FolderEvent::AdditionTorn),
                (losses.has_dropped_change, FolderEvent::ChangeDropped),
            ];
            for (_, event) in events.into_iter().filter(|(has_happened, _)| *has_happened) {
                self.observer.folder(self.now, id, event);
            }
        }
    }

    /// Returns the virtual time at which the disk of a host has something to do.
    pub(crate) fn folder_due(&self, id: HostId) -> Option<Instant> {
        let host = &self.hosts[id.index()];
        let open = host.storage.open.as_ref()?;
        if !open.parts.is_empty() {
            return Some(open.written_at);
        }
        host.node.as_ref()?.snapshot_due().map(|local| host.virtual_time(local))
    }

    /// Writes the waiting parts of a snapshot if their time has come, and tells the node the result.
    pub(crate) fn write_parts(&mut self, id: HostId, node: &mut Node, local: Instant) {
        let Some(open) = self.hosts[id.index()].storage.open.as_mut().filter(|open| open.written_at <= self.now) else {
            return;
        };
        let parts = core::mem::take(&mut open.parts);
        match parts.iter().try_for_each(|(part, bytes)| open.folder.write(*part, bytes)) {
            Err(error) => {
                self.observe_call(id, || node.snapshot_failed(local, error.raw_os_error()));
                self.observer.folder(self.now, id, FolderEvent::SnapshotFailed);
            }
            Ok(()) if parts.last().is_some_and(|(part, _)| part.is_last) => {
                self.observe_call(id, || node.snapshot_stored(local));
                let is_addition = parts.last().is_some_and(|(part, _)| part.is_addition);
                let event = if is_addition { FolderEvent::AdditionStored } else { FolderEvent::SnapshotStored };
                self.observer.folder(self.now, id, event);
            }
            Ok(()) => {}
        }
    }

    /// Takes the next part of a snapshot from a node, if its disk is idle. A node that has left writes its last snapshot
    /// at once, and closes the folder.
    pub(crate) fn take_parts(&mut self, id: HostId, node: &mut Node, local: Instant) {
        let Some(open) = &mut self.hosts[id.index()].storage.open else { return };
        if node.phase() == Phase::Left {
            open.written_at = self.now;
            self.write_parts(id, node, local);
            self.observe_call(id, || node.request_last_snapshot());
            self.poll_parts(id, node, local, true);
            self.write_parts(id, node, local);
            self.close_folder(id, Death::Refusing);
        } else if open.parts.is_empty() && node.snapshot_due().is_some_and(|due| due <= local) {
            self.poll_parts(id, node, local, false);
        }
    }

    /// Takes one part of a snapshot, or all remaining ones if the node or the caller is in a hurry.
    fn poll_parts(&mut self, id: HostId, node: &mut Node, local: Instant, is_last_snapshot: bool) {
        let (wall_ms, mut buf, mut parts) = (self.wall_clock_ms(id), [0; PART_LEN], Vec::new());
        let host = &mut self.hosts[id.index()];
        host.storage.least_offset_s = host.storage.least_offset_s.min(host.wall_offset_s);
        let mut has_begun = host.storage.open.as_ref().is_some_and(|open| open.has_begun);
        let (mut takes_all, mut delay) = (is_last_snapshot, APPEND);
        while let Some(part) =
            self.observe_work(id, node, PART_LEN, |node| node.poll_snapshot(local, wall_ms, &mut buf))
        {
            if part.is_first || !has_begun {
                self.observer.folder(self.now, id, FolderEvent::SnapshotBegun);
            }
            has_begun = !part.is_last;
            parts.push((part, buf[..part.len].to_vec()));
            takes_all |= part.is_behind;
            if part.is_last {
                delay = Span::millis(SYNC_MS[self.rng.below(SYNC_MS.len() as u32) as usize]);
            }
            if part.is_last || !takes_all {
                break;
            }
        }
        if let Some(open) = &mut self.hosts[id.index()].storage.open {
            open.has_begun = has_begun;
            (open.parts, open.written_at) = (parts, if is_last_snapshot { self.now } else { self.now + delay });
        }
    }
}
