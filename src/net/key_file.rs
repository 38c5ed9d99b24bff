//! Reads a file with keys, unless other users could have read it. The agent and the C library use this too.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

/// The greatest length of a key file in bytes. A longer file is no key file.
const LEN_MAX: u64 = 64 << 10;
/// The remedy for a file that is no key file.
const ADVICE: &str = "`bruit keygen FILE` makes a key file";

/// Returns the contents of a key file.
///
/// # Errors
/// If the file cannot be read, is too long, or is [exposed](exposure).
pub fn read(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path)?;
    let about = file.metadata()?;
    // There is room for the longest file. A vector that grows would leave copies of the keys in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(LEN_MAX as usize + 1));
    // Read first: a device or a folder must not get the advice to change its mode.
    let read = (&file).take(LEN_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| io::Error::other(format!("{error}; {ADVICE}")))? as u64 > LEN_MAX {
        return Err(io::Error::other(format!("it has more than {LEN_MAX} bytes; {ADVICE}")));
    }
    match exposure(path, &file)? {
        Some(Exposure { remedy, .. }) if about.is_file() || !bytes.is_empty() => {
            Err(io::Error::other(format!("others may read it; {remedy}")))
        }
        Some(_) | None => Ok(bytes),
    }
}

/// The finding that others may read or change a key file.
#[derive(Debug)]
pub struct Exposure {
    /// The permissions of the file.
    pub mode: u32,
    /// The remedy, for the user.
    pub remedy: String,
}

/// Checks that others cannot read or change the open file at `path`.
///
/// # Errors
/// If the system does not describe the file.
#[cfg(unix)]
pub fn exposure(path: &Path, file: &File) -> io::Result<Option<Exposure>> {
    use std::os::unix::fs::MetadataExt;

    use crate::net::system::folders::{is_in_group, is_read_only};

    const SET_GROUP_ID: u32 = 0o2000;
    let about = file.metadata()?;
    let (mode, owner, group) = (about.mode() & 0o777, about.uid(), about.gid());
    let folder = path.canonicalize().ok().and_then(|real| real.parent()?.metadata().ok());
    let has_volume = folder.is_some_and(|folder| folder.mode() & SET_GROUP_ID != 0 && folder.gid() == group);
    let is_private = owner == group && owner != 0;
    if !is_exposed(mode, owner, is_in_group(group) && (has_volume || is_private)) {
        return Ok(None);
    }
    let change = if is_read_only(file) {
        "it is on a read-only mount, so give it the mode 0400 where it comes from, as with `defaultMode: 0400` and an \
         `fsGroup` for a Secret of Kubernetes"
            .to_owned()
    } else {
        format!("run `chmod 600 {}`", shell_word(path))
    };
    Ok(Some(Exposure { mode, remedy: format!("{change}, and replace the key if others may have read it") }))
}

/// Returns `None`: on Windows, a file has the permissions of its folder, and nothing is checked.
///
/// # Errors
/// None.
#[cfg(windows)]
pub const fn exposure(_path: &Path, _file: &File) -> io::Result<Option<Exposure>> {
    Ok(None)
}

/// Whether others may read or change a file.
///
/// If the file belongs to root, its group may read it: this is how Kubernetes and systemd hand out secrets. The group may
/// also write if it is the process's own: the private group of its user, or one that was given the volume, as by
/// `fsGroup`. A group such as `users` or `staff` is neither.
#[cfg(unix)]
const fn is_exposed(mode: u32, owner: u32, is_own_group: bool) -> bool {
    let permitted = match (is_own_group, owner) {
        (true, _) => 0o770,
        (false, 0) => 0o740,
        (false, _) => 0o700,
    };
    mode & !permitted != 0
}

/// Returns a path as one word of a shell command.
pub(super) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = text.chars().all(|char| char.is_alphanumeric() || "/._-".contains(char));
    if is_plain { text.into_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_may_read_a_key_file() {
        let cases = [
            (0o600, 7, false, false, "the usual case"),
            (0o400, 0, false, false, "read-only"),
            (0o640, 7, false, true, "the group may read"),
            (0o604, 7, false, true, "all may read"),
            (0o620, 0, false, true, "the group may write"),
            (0o440, 0, false, false, "a secret of Kubernetes"),
            (0o660, 7, true, false, "a volume with an fsGroup"),
            (0o664, 7, true, true, "all may read that volume"),
        ];
        for (mode, owner, is_own_group, exposed, why) in cases {
            assert_eq!(is_exposed(mode, owner, is_own_group), exposed, "{why}");
        }
    }
}
