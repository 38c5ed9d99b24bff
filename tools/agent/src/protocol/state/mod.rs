//! The documents about replicated state on the control socket. `asked` holds the requests. `documents` holds the
//! answers, which are also what `--json` prints. `spelling` turns keys into text for people and back.

pub mod asked;
pub mod documents;
pub mod spelling;

/// Whether a listing or a watch of `prefix` leaves out a key. The keys of `bruit keyring`, and the mark of an import, are
/// shown only for a prefix that begins with `bruit.`.
pub fn is_hidden(prefix: &[u8], key: &[u8]) -> bool {
    (key.starts_with(b"bruit.keyring") || key == b"bruit.imported") && !prefix.starts_with(b"bruit.")
}
