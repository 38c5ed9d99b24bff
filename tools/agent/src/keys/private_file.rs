//! Creates files that only their owner may read, and checks that nobody else could read them.
//!
//! On Windows, a new file has the permissions of its folder, and nothing is checked. So keys belong into a folder that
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

/// Returns the mode of a file if other users than its owner may read or change it.
#[cfg(unix)]
pub(crate) fn exposing_mode(file: &Metadata) -> Option<u32> {
    is_exposed(file.mode(), file.uid()).then_some(file.mode() & 0o777)
}

#[cfg(windows)]
pub(crate) const fn exposing_mode(_file: &Metadata) -> Option<u32> {
    None
}

/// Whether other users than the owner may read or change a file. If the file belongs to root, the group may read it:
/// this is how Kubernetes and systemd hand out secrets.
#[cfg(unix)]
const fn is_exposed(mode: u32, owner: u32) -> bool {
    let permitted = if owner == 0 { 0o740 } else { 0o700 };
    mode & 0o777 & !permitted != 0
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_may_read_a_key_file() {
        let cases = [
            (0o100_600, 7, false, "the usual case"),
            (0o100_400, 0, false, "read-only"),
            (0o100_640, 7, true, "the group may read"),
            (0o100_604, 7, true, "all may read"),
            (0o100_620, 0, true, "the group may write"),
            (0o100_440, 0, false, "a secret of Kubernetes"),
        ];
        for (mode, owner, exposed, why) in cases {
            assert_eq!(is_exposed(mode, owner), exposed, "{why}");
        }
    }
}
