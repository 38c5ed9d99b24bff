//! Locks and syncs folders, and creates files that only their owner can read.
#![cfg_attr(unix, allow(unsafe_code))] // for the mask of signals, the groups of the process, and the flags of mounts

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::path::Path;

/// The name of the file in a folder that is locked.
const LOCK_FILE: &str = "lock";

/// The exclusive lock of a folder. The system releases it when the process ends.
///
/// It has two parts. The lock of the folder itself also works on a read-only disk.
/// NFS does not show it to other hosts, but it does show the lock of a file.
#[derive(Debug, Default)]
pub(crate) struct FolderLock {
    #[cfg(unix)]
    folder: Option<File>,
    file: Option<File>,
}

#[cfg(unix)]
impl FolderLock {
    /// Takes the parts of the lock that are not held, or no longer have their path. Returns `false` if another process
    /// has one. Unless `for_writing` is set, the folder stays unchanged, and a lock file that cannot be used is skipped.
    pub(crate) fn take(&mut self, dir: &Path, for_writing: bool) -> io::Result<bool> {
        if !hold(&mut self.folder, dir, false)? {
            return Ok(false);
        }
        let path = dir.join(LOCK_FILE);
        if for_writing && !path.try_exists()? {
            match create_private_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        // A file that is open for writing keeps its disk from being mounted read-only. But NFS locks no other.
        match hold(&mut self.file, &path, false).or_else(|_| hold(&mut self.file, &path, true)) {
            Err(_) if !for_writing => Ok(true),
            held => held,
        }
    }

    /// Whether the path of the folder leads to another file system or mount than the one that was locked. If the folder
    /// is missing, its nearest parent counts.
    pub(crate) fn has_moved(&self, dir: &Path) -> io::Result<bool> {
        let Some(locked) = &self.folder else { return Ok(false) };
        if is_at(locked, dir) {
            return Ok(false);
        }
        let nearest = dir.ancestors().find(|folder| folder.exists()).unwrap_or(dir);
        // NFS has no metadata for a folder that another host has deleted, so prefer the id of the mount.
        let found = File::open(nearest)?;
        match mount_id(locked).zip(mount_id(&found)) {
            Some((locked, found)) => Ok(locked != found),
            None => Ok(identity(&locked.metadata()?).0 != identity(&found.metadata()?).0),
        }
    }
}

/// Locks the file or folder at `path`, unless `held` is that one. Returns `false` if it is locked already.
#[cfg(unix)]
fn hold(held: &mut Option<File>, path: &Path, is_writable: bool) -> io::Result<bool> {
    use std::fs::TryLockError;
    use std::os::unix::fs::OpenOptionsExt;

    if held.as_ref().is_some_and(|file| is_at(file, path)) {
        return Ok(true);
    }
    // Without the flag, a pipe with this name would block.
    let file = OpenOptions::new().read(true).write(is_writable).custom_flags(libc::O_NONBLOCK).open(path)?;
    match file.try_lock() {
        Ok(()) => *held = Some(file),
        Err(TryLockError::WouldBlock) => return Ok(false),
        Err(TryLockError::Error(error)) => return Err(error),
    }
    Ok(true)
}

/// Returns the device and the inode of a file.
#[cfg(unix)]
fn identity(file: &std::fs::Metadata) -> (u64, u64) {
    use std::os::unix::fs::MetadataExt;

    (file.dev(), file.ino())
}

/// Whether an open file still has this path.
#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> bool {
    let both = file.metadata().ok().zip(path.metadata().ok());
    both.is_some_and(|(open, named)| identity(&open) == identity(&named))
}

/// Returns the id of the mount through which a file was opened, if the system is Linux. Unlike the device, it tells a
/// bind mount from the folder below it.
#[cfg(unix)]
fn mount_id(file: &File) -> Option<u64> {
    use std::os::fd::AsRawFd;

    let info = std::fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())).ok()?;
    info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim().parse().ok()
}

#[cfg(windows)]
impl FolderLock {
    /// Opens the lock file without sharing it. Returns `false` if another process has it open. Unless `for_writing` is
    /// set, the folder stays unchanged, and a lock file that cannot be used is skipped.
    pub(crate) fn take(&mut self, dir: &Path, for_writing: bool) -> io::Result<bool> {
        use std::os::windows::fs::OpenOptionsExt;
        const ERROR_SHARING_VIOLATION: i32 = 32;

        // Windows does not rename or remove an open file, or its folder.
        if self.file.is_some() {
            return Ok(true);
        }
        match OpenOptions::new().write(true).create(for_writing).share_mode(0).open(dir.join(LOCK_FILE)) {
            Ok(file) => self.file = Some(file),
            Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => return Ok(false),
            Err(error) if for_writing => return Err(error),
            Err(_) => {}
        }
        Ok(true)
    }

    /// Whether the path of the folder leads to another file system. On Windows, a volume that is gone has no path.
    pub(crate) const fn has_moved(&self, _dir: &Path) -> io::Result<bool> {
        Ok(false)
    }
}

/// Makes the names of the files in a folder survive a power cut, if its file system has a call for that.
pub(crate) fn sync_folder(dir: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.read(true);
    #[cfg(windows)]
    {
        const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
        std::os::windows::fs::OpenOptionsExt::custom_flags(options.write(true), FILE_FLAG_BACKUP_SEMANTICS);
    }
    match options.open(dir)?.sync_all() {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

/// Creates a folder and its missing parents.
pub(crate) fn create_private_folder(dir: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(dir)
}

/// Creates a file that does not exist yet.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

/// Whether this process is a member of a group.
#[cfg(all(unix, feature = "seal"))]
pub(crate) fn is_in_group(group: u32) -> bool {
    // SAFETY: with the length 0, the call writes nothing, and returns the number of groups.
    let len = unsafe { libc::getgroups(0, core::ptr::null_mut()) };
    let mut groups = vec![0; usize::try_from(len).unwrap_or(0)];
    // SAFETY: the list has room for `len` groups, and a negative length is refused. `getegid` takes no argument.
    let (filled, effective) = unsafe { (libc::getgroups(len, groups.as_mut_ptr()), libc::getegid()) };
    groups.truncate(usize::try_from(filled).unwrap_or(0));
    group == effective || groups.contains(&group)
}

/// Whether a file was opened through a read-only mount.
#[cfg(all(unix, feature = "seal"))]
pub(crate) fn is_read_only(file: &File) -> bool {
    use std::os::fd::AsRawFd;

    // SAFETY: a plain C struct of integers, for which all zero bytes are a valid value.
    let mut found: libc::statvfs = unsafe { core::mem::zeroed() };
    // SAFETY: the file is open, and the pointer is to `found`, which lives until the call returns.
    let done = unsafe { libc::fstatvfs(file.as_raw_fd(), &raw mut found) };
    done == 0 && found.f_flag & libc::ST_RDONLY != 0
}

/// Makes writes of this thread beyond the process's limit on file sizes fail. Otherwise a signal ends the process.
pub(crate) fn survive_file_size_limit() {
    #[cfg(unix)]
    {
        let mut signals = core::mem::MaybeUninit::<libc::sigset_t>::zeroed();
        // SAFETY: the first call initializes the set, the others use it while it lives, and the old mask may be null.
        unsafe {
            libc::sigemptyset(signals.as_mut_ptr());
            libc::sigaddset(signals.as_mut_ptr(), libc::SIGXFSZ);
            libc::pthread_sigmask(libc::SIG_BLOCK, signals.as_ptr(), core::ptr::null_mut());
        }
    }
}
