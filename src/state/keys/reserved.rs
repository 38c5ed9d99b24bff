//! The keys that begin with `bruit.`. Views hide them, so a program may write only those that bruit itself uses.

use crate::owners::LEAVING;
use crate::state::{IMPORT_KEY, Write};
use crate::types::Refusal;

/// Whether a key is one by which bruit's tools talk to each other. Views keep them apart, for watches that ask for them.
pub(crate) fn is_control(key: &[u8]) -> bool {
    key.starts_with(b"bruit.")
}

/// Whether a key announces a departure, or replaces an encryption key. The limits for writes do not apply to these few, since
/// a full store must not keep a cluster from being operated.
pub(crate) fn is_vital(key: &[u8]) -> bool {
    key == LEAVING.as_bytes() || key.starts_with(b"bruit.keyring.")
}

/// Refuses a key that views hide, unless bruit itself uses it.
pub(crate) fn check_visible_or_own(key: &[u8]) -> Result<(), Refusal> {
    if !is_control(key) || is_vital(key) || key == IMPORT_KEY { Ok(()) } else { Err(Refusal::ReservedKey) }
}

impl Write<'_> {
    /// Refuses a value that nobody would read. A data folder may have one, so it can be removed.
    pub(crate) fn check_not_reserved(&self) -> Result<(), Refusal> {
        if self.value.is_some() { check_visible_or_own(self.key) } else { Ok(()) }
    }
}
