//! The documents about replicated state on the control socket. `asked` holds the requests. `documents` holds the
//! answers, which are also what `--json` prints. `spelling` turns keys into text for people and back.

pub mod asked;
pub mod documents;
pub mod spelling;

/// Whether a listing or a watch of `prefix` leaves out a key. The keys of `bruit doctor`, `keyring` and `load` are shown
/// only for a prefix that begins with `bruit.`.
pub fn is_hidden(prefix: &[u8], key: &[u8]) -> bool {
    let is_of_tool =
        ["bruit.doctor.", "bruit.keyring", "bruit.load."].iter().any(|own| key.starts_with(own.as_bytes()));
    is_of_tool && !prefix.starts_with(b"bruit.")
}
