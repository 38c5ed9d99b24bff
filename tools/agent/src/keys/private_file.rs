//! Creates files that only their owner may read.
//!
//! On Windows, a new file has the permissions of its folder. So keys belong into a folder that
//! other users cannot read, such as one in the user's own folder.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

/// Creates a file that only its owner may read.
///
/// # Errors
/// [`io::ErrorKind::AlreadyExists`] if there is a file at `path`, or another error of the system.
pub fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    options.mode(0o600);
    options.open(path)
}

/// Creates a folder and its missing parents, which only their owner may enter.
pub fn create_folder(path: &Path) -> io::Result<()> {
    let mut builder = std::fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Gives a file the owner and the permissions of another one.
#[cfg(unix)]
pub fn copy_access(file: &File, like: &Metadata) -> io::Result<()> {
    let made = file.metadata()?;
    if (made.uid(), made.gid()) != (like.uid(), like.gid()) {
        fchown(file, Some(like.uid()), Some(like.gid()))?;
    }
    file.set_permissions(std::fs::Permissions::from_mode(like.mode() & 0o7777))
}

/// Does nothing: the new file is in the folder of the other one, and has the permissions of the folder.
#[cfg(windows)]
pub const fn copy_access(_file: &File, _like: &Metadata) -> io::Result<()> {
    Ok(())
}

/// Syncs the directory entries of a folder to the disk. Windows needs no such call.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
}
