//! Reads a file with keys, unless other users could have read it. The agent and the C library use this too.

use std::fs::{File, Metadata};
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
/// If the file cannot be read, is too long, or is [exposed](exposing_mode).
pub fn read(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path)?;
    let about = file.metadata()?;
    // There is room for the longest file. A vector that grows would leave copies of the keys in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(LEN_MAX as usize + 1));
    // Read first: a device or a folder must not get the advice to change its mode.
    let read = file.take(LEN_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| io::Error::other(format!("{error}; {ADVICE}")))? as u64 > LEN_MAX {
        return Err(io::Error::other(format!("it has more than {LEN_MAX} bytes; {ADVICE}")));
    }
    if exposing_mode(&about).is_some() && (about.is_file() || !bytes.is_empty()) {
        return Err(io::Error::other(
            "others may read it; run `chmod 600`, and replace the key if they may have done so",
        ));
    }
    Ok(bytes)
}

/// Returns the mode of a file if other users than its owner may read or change it.
#[cfg(unix)]
#[must_use]
pub fn exposing_mode(file: &Metadata) -> Option<u32> {
    use std::os::unix::fs::MetadataExt;

    is_exposed(file.mode(), file.uid()).then_some(file.mode() & 0o777)
}

/// Returns `None`: on Windows, a file has the permissions of its folder, and nothing is checked.
#[cfg(windows)]
#[must_use]
pub const fn exposing_mode(_file: &Metadata) -> Option<u32> {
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
