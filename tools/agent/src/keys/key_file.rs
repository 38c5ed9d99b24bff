//! Reads the file with the keys that all agents of a cluster share. `src/seal/key_text.rs` has the format of its text.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::config::Settings;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::input::{Input, is_pipe};
use crate::terminal::text;
pub use bruit::internals::key_text::{parse, write};
use bruit::internals::net::key_file::exposure;
use bruit::seal::{Keyring, Sealing};
use zeroize::Zeroizing;

/// A key file. One with four keys has 400 bytes.
const KEY_FILE: Input<'_> =
    Input { what: "key file", max: 64 << 10, advice: "`bruit keygen FILE` makes a key file", code: Code::Invalid };

/// Returns the keys with which the agent encrypts its datagrams, and how it uses them. Returns `None` if it has no key
/// file.
///
/// # Errors
/// [`Code::Invalid`] if others could have read the file, or if it has no valid keys.
pub fn sealing(settings: &Settings) -> Result<Option<Sealing>, Failure> {
    let Some(path) = &settings.key_file else { return Ok(None) };
    let sealing = Sealing::new(if is_pipe(path) { read_once(path) } else { read(path) }?);
    Ok(Some(sealing.accept_unsealed(settings.accept_unsealed).send_unsealed(settings.send_unsealed)))
}

/// Reads the keys from a pipe, and returns the same ones from then on. A second reading would wait for a writer.
fn read_once(path: &Path) -> Result<Keyring, Failure> {
    static LAST: Mutex<Option<(PathBuf, Keyring)>> = Mutex::new(None);
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    match &*last {
        Some((of, keys)) if of == path => Ok(keys.clone()),
        Some(_) | None => Ok(last.insert((path.to_owned(), read(path)?)).1.clone()),
    }
}

/// Reads the keys from a file.
///
/// # Errors
/// [`Code::Invalid`] if others could have read the file, or if it has no valid keys.
pub fn read(path: &Path) -> Result<Keyring, Failure> {
    let text = read_text(path)?;
    let invalid = |wrong| Failure::new(Code::Invalid, format_args!("{}: {wrong}", path.display()));
    parse(&text).map_err(|wrong| invalid(wrong).advise("`bruit keygen` makes keys"))
}

/// Reads the text of a key file.
///
/// # Errors
/// [`Code::Invalid`] if others could have read the file, or if it is no text.
pub fn read_text(path: &Path) -> Result<Zeroizing<String>, Failure> {
    let name = path.display();
    let file = KEY_FILE.open(path)?;
    // Read first: a device or a file of another kind must not get the advice to change its mode.
    let text = text_of(&file, &name.to_string())?;
    let invalid = |what: String| Failure::new(Code::Invalid, what);
    let unreadable = |error| invalid(format!("cannot read the key file {name}: {error}"));
    let is_file = file.metadata().map_err(unreadable)?.is_file();
    if let Some(found) = exposure(path, &file).map_err(unreadable)?.filter(|_| is_file || !text.is_empty()) {
        let cause = format!("others may read the key file {name}, which has the mode {:04o}", found.mode);
        return Err(invalid(cause).advise(found.remedy));
    }
    Ok(text)
}

/// Reads the text of a key file from a stream, which is called `name` in error messages.
///
/// # Errors
/// [`Code::Invalid`] if the stream cannot be read, or if it is no text.
pub fn text_of(stream: impl Read, name: &str) -> Result<Zeroizing<String>, Failure> {
    let invalid = |what: String| Failure::new(Code::Invalid, what);
    // Allocate for the longest file at once. A vector that grows would leave copies of the keys in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(KEY_FILE.max + 1));
    KEY_FILE.read_into(stream, name, &mut bytes)?;
    Ok(Zeroizing::new(text::decode(&bytes).map_err(|wrong| invalid(format!("{name}: {wrong}")))?))
}

/// Whether a path leads to the default key of this user, which the user's other clusters have too.
#[must_use]
pub fn is_default(path: &Path) -> bool {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    bruit::internals::default_key_path().is_some_and(|default| real(&default) == real(path))
}

/// Returns the refusal to change the default key file at `path`.
#[must_use]
pub fn shared_by_clusters(path: &Path) -> Failure {
    Failure::because(format_args!("{} is the default key, which the user's other clusters have too", path.display()))
        .advise(format_args!("{OWN_FILE}; then run the command again"))
}

/// The remedy for a cluster that is to replace the default key.
pub const OWN_FILE: &str = "give this cluster a file of its own: on each host, copy the default key with `cp -p`, set \
                            key_file to the copy, and reload or restart the agent";

/// Whether a key file is in a Secret of Kubernetes, which nobody in the pod can change. The folder of such a volume has
/// a link `..data` to its present contents.
pub fn is_in_secret(path: &Path) -> bool {
    path.with_file_name("..data").is_symlink()
}

#[cfg(test)]
#[path = "../../../../fuzz/src/key_file.rs"]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::fuzz;

    #[test]
    fn fuzz_corpus_passes() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/corpus/key_file");
        let files = std::fs::read_dir(folder).expect("a corpus").map(|file| file.expect("a file").path());
        let valid: Vec<bool> = files.map(|file| fuzz::run(&std::fs::read(file).expect("a readable file"))).collect();
        assert!(valid.contains(&true) && valid.contains(&false), "{valid:?}");
    }
}
