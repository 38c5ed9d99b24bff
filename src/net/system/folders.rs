//! Locks and syncs folders, and creates files that only their owner can read.
#![cfg_attr(unix, allow(unsafe_code))] // for two calls: the lock, and the mask of signals

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::path::Path;

/// The exclusive lock of a folder. The system releases it when the process ends.
#[derive(Debug)]
pub(crate) struct FolderLock(Option<File>);

#[cfg(unix)]
impl FolderLock {
    /// Locks the folder itself, which also works on a read-only disk. Returns `None` if it is locked already.
    pub(crate) fn take(dir: &Path) -> io::Result<Option<Self>> {
        use std::os::fd::AsRawFd;

        let folder = File::open(dir)?;
        // SAFETY: the call takes no pointer, and the descriptor is open as long as `folder` lives.
        if unsafe { libc::flock(folder.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) } == 0 {
            return Ok(Some(Self(Some(folder))));
        }
        let error = io::Error::last_os_error();
        if error.kind() == io::ErrorKind::WouldBlock { Ok(None) } else { Err(error) }
    }

    /// Whether the locked folder still has this path.
    pub(crate) fn is_at(&self, dir: &Path) -> bool {
        use std::os::unix::fs::MetadataExt;

        let both = self.0.as_ref().and_then(|folder| folder.metadata().ok()).zip(dir.metadata().ok());
        both.is_some_and(|(locked, named)| (locked.dev(), locked.ino()) == (named.dev(), named.ino()))
    }
}

#[cfg(windows)]
impl FolderLock {
    /// Opens a file in the folder without sharing it. Returns `None` if it is open already. A folder in which the file
    /// cannot be created is not locked: no node can write there.
    pub(crate) fn take(dir: &Path) -> io::Result<Option<Self>> {
        use std::os::windows::fs::OpenOptionsExt;
        const ERROR_SHARING_VIOLATION: i32 = 32;

        match OpenOptions::new().write(true).create(true).truncate(false).share_mode(0).open(dir.join("lock")) {
            Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(error),
            opened => Ok(Some(Self(opened.ok()))),
        }
    }

    /// Whether the locked folder still has this path. Windows does not rename or remove a folder with an open file.
    pub(crate) fn is_at(&self, dir: &Path) -> bool {
        self.0.is_some() || dir.is_dir()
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
