//! The switch `--encrypt`: one key for all nodes and agents that this process starts.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use bruit::Params;
use bruit::seal::{Key, Keyring, Sealing};
use bruit_terminal::failure::Failure;

/// The key as hexadecimal digits, if encryption is on.
static KEY: OnceLock<String> = OnceLock::new();

/// Makes all clusters that are started afterwards encrypt their datagrams.
///
/// # Errors
/// If the system has no random numbers.
pub fn turn_on() -> Result<(), Failure> {
    let key = draw()?;
    KEY.get_or_init(|| key);
    Ok(())
}

/// Whether [`turn_on`] has been called.
#[must_use]
pub fn is_on() -> bool {
    KEY.get().is_some()
}

/// Returns a new key as hexadecimal digits.
pub(crate) fn draw() -> Result<String, Failure> {
    let part = |_| bruit::net::fresh_boot().map(|random| format!("{:016x}", random.as_u64()));
    (0..4).map(part).collect::<Result<_, _>>().map_err(Failure::doing("making a key"))
}

/// Adds the key to the parameters of a node, if encryption is on.
pub(crate) fn params(params: Params) -> Result<Params, Failure> {
    let Some(key) = KEY.get() else { return Ok(params) };
    let key: Key = key.parse().map_err(Failure::because)?;
    params.with_sealing(Sealing::new(Keyring::new([key]).map_err(Failure::because)?)).map_err(Failure::because)
}

/// Writes the key into a folder for agents, if encryption is on. Returns the path of the file.
pub(crate) fn key_file(folder: &Path) -> Result<Option<PathBuf>, Failure> {
    KEY.get().map(|key| write(key, folder)).transpose()
}

/// Writes a key into a folder, and returns the path of the file.
pub(crate) fn write(key: &str, folder: &Path) -> Result<PathBuf, Failure> {
    let path = folder.join("cluster.key");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| writeln!(file, "{key}")).map_err(Failure::doing(path.display()))?;
    Ok(path)
}
