//! One key for all nodes and agents that this process starts, and the switch `--unsealed`.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bruit::Params;
use bruit::seal::Key;
use bruit_agent::terminal::failure::Failure;

static IS_OFF: AtomicBool = AtomicBool::new(false);

/// Makes all clusters that are started afterwards run without a key.
pub fn turn_off() {
    IS_OFF.store(true, Ordering::Relaxed);
}

/// Whether [`turn_off`] has not been called.
#[must_use]
pub fn is_on() -> bool {
    !IS_OFF.load(Ordering::Relaxed)
}

/// Returns the key as hexadecimal digits, if encryption is on.
fn key() -> Result<Option<&'static str>, Failure> {
    static KEY: OnceLock<String> = OnceLock::new();
    let drawn = draw()?;
    Ok(is_on().then(|| KEY.get_or_init(|| drawn).as_str()))
}

/// Returns a new key as hexadecimal digits.
pub(crate) fn draw() -> Result<String, Failure> {
    let part = |_| bruit::internals::net::fresh_boot().map(|random| format!("{:016x}", random.as_u64()));
    (0..4).map(part).collect::<Result<_, _>>().map_err(Failure::doing("making a key"))
}

/// Adds the key to the parameters of a node, if encryption is on.
pub(crate) fn params(params: Params) -> Result<Params, Failure> {
    let Some(key) = key()? else { return Ok(params.unsealed()) };
    let key: Key = key.parse().map_err(Failure::because)?;
    params.with_sealing(key.into()).map_err(Failure::because)
}

/// Returns the variable with which agents get the key, or run without one. The key is written into `folder`.
pub(crate) fn setting(folder: &Path) -> Result<(&'static str, String), Failure> {
    Ok(match key()? {
        Some(key) => ("BRUIT_KEY_FILE", write(key, folder)?.display().to_string()),
        None => ("BRUIT_UNSEALED", "true".to_owned()),
    })
}

/// Writes a key into a folder, and returns the path of the file.
pub(crate) fn write(key: &str, folder: &Path) -> Result<PathBuf, Failure> {
    let path = folder.join("cluster.key");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| writeln!(file, "{key}")).map_err(Failure::doing(path.display()))?;
    Ok(path)
}
