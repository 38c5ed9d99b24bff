//! The path of the user's default key. It is here and not in `net`, because the text of a notice shows it.

use std::path::PathBuf;

/// Returns the path of the user's default key: `bruit/cluster.key` in `$XDG_CONFIG_HOME`, or else in `~/.config`.
/// Returns `None` if the environment names neither folder by an absolute path.
#[must_use]
pub fn default_key_path() -> Option<PathBuf> {
    // Not `std::env::home_dir`: it may load modules of the C library, which crashes a static program.
    let folder = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || folder(if cfg!(windows) { "USERPROFILE" } else { "HOME" });
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(home()?.join(".config")))?;
    Some(config.join("bruit").join("cluster.key"))
}
