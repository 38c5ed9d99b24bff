//! The default key of a user: reads its file, and makes it for a cluster that begins on this host.

use core::fmt;
use core::net::SocketAddr;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use crate::config::Params;
use crate::net::error::StartError;
use crate::net::key_file::{self, shell_word};
use crate::net::seeds::{ANSWER_WITHIN, Resolver, Seed};
use crate::net::system::folders::{create_private_file, create_private_folder, sync_folder};
use crate::seal::{Key, Keyring, Sealing, key_text};
use crate::text::key_path::default_key_path;
use crate::types::{BootId, ConfigError};

/// The key of all nodes of a user that are given no other. [`Params::with_default_key`] has the rules.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DefaultKey {
    /// The path of the file.
    pub path: PathBuf,
    /// The keys in the file.
    pub keys: Keyring,
    /// Whether this call has made the file.
    pub is_new: bool,
}

impl DefaultKey {
    /// Reads the default key for a node with these seeds, or makes it.
    ///
    /// # Errors
    /// If the user has no home folder, if the file is not usable, or if it is missing and must not or cannot be made.
    pub fn open(seeds: &[SocketAddr]) -> Result<Self, DefaultKeyError> {
        Self::open_unless(|| seeds.iter().find(|seed| !is_loopback(seed)).map(ToString::to_string))
    }

    /// Like [`DefaultKey::open`], for seeds that may be names. They are looked up only if the file is missing. A name
    /// without an address is not on loopback.
    ///
    /// # Errors
    /// As [`DefaultKey::open`].
    pub fn open_resolving(seeds: &[Seed], resolver: &Resolver) -> Result<Self, DefaultKeyError> {
        Self::open_unless(|| {
            let found = resolver.resolve(seeds, ANSWER_WITHIN);
            let elsewhere = found.addrs.iter().zip(&found.sources).filter(|(addr, _)| !is_loopback(addr));
            let unknown = found.failed.iter().map(|(seed, _)| seed).chain(&found.waiting);
            elsewhere.map(|(_, seed)| seed).chain(unknown).next().map(ToString::to_string)
        })
    }

    /// Reads the file. Makes a missing one, unless `seed_elsewhere` returns a seed that is not on loopback.
    fn open_unless(seed_elsewhere: impl FnOnce() -> Option<String>) -> Result<Self, DefaultKeyError> {
        let path = default_key_path().ok_or(DefaultKeyError::NoHome)?;
        let (mut read, mut is_new) = (key_file::read(&path), false);
        if read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            if let Some(seed) = seed_elsewhere() {
                return Err(DefaultKeyError::Missing { path, seed });
            }
            match make(&path) {
                Ok(is_made) => (read, is_new) = (key_file::read(&path), is_made),
                Err(error) => return Err(DefaultKeyError::NotMade { path, error }),
            }
        }
        match read.and_then(|bytes| parse(&bytes)) {
            Ok(keys) => Ok(Self { path, keys, is_new }),
            Err(error) => Err(DefaultKeyError::Unusable { path, error }),
        }
    }

    /// Returns the parameters with these keys.
    pub(super) fn add_to(self, params: Params) -> Result<Params, ConfigError> {
        Ok(Params { has_made_key: self.is_new, has_common_key: true, ..params.with_sealing(Sealing::new(self.keys))? })
    }
}

impl Params {
    /// Gives a node with these seeds the user's default key, unless it has keys or is [unsealed](Params::unsealed). A
    /// program with its own event loop calls this; a [`Builder`](super::Builder) does so itself.
    ///
    /// The default key is the file `bruit/cluster.key` in `$XDG_CONFIG_HOME`, or else in `~/.config`. Agents and
    /// programs in Rust, Python and C share it. Other hosts need a copy.
    ///
    /// A missing file is made only for a node whose seeds, if it has any, are all on loopback. A new key would lock any
    /// other node out of its cluster. The node then reports [`Notice::KeyMade`](crate::Notice::KeyMade). Only the user
    /// can read the file, and nodes that start together get the same key.
    ///
    /// # Errors
    /// A [`DefaultKeyError`], see [`StartError::key_error`], or as [`Params::with_sealing`].
    pub fn with_default_key(self, seeds: &[SocketAddr]) -> Result<Self, StartError> {
        if self.lacks_key() { Ok(DefaultKey::open(seeds)?.add_to(self)?) } else { Ok(self) }
    }
}

fn is_loopback(addr: &SocketAddr) -> bool {
    addr.ip().to_canonical().is_loopback()
}

fn parse(bytes: &[u8]) -> io::Result<Keyring> {
    let text = str::from_utf8(bytes).map_err(|_| io::Error::other("it is not text in UTF-8"))?;
    key_text::parse(text.trim_start_matches('\u{feff}')).map_err(io::Error::other)
}

/// Makes a key file. Returns `false` if another node was first.
///
/// The file is written under another name and then linked. So it is never seen incomplete, and never replaced.
fn make(path: &Path) -> io::Result<bool> {
    let mut bytes = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *bytes).map_err(|error| io::Error::other(error.to_string()))?;
    let text = key_text::write(&Key::from_bytes(&bytes), &bytes);
    let folder = path.parent().unwrap_or(path);
    create_private_folder(folder)?;
    let draft = folder.join(format!(".cluster.key.{}", BootId::random()));
    let mut file = create_private_file(&draft)?;
    let linked =
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).and_then(|()| fs::hard_link(&draft, path));
    drop(file);
    fs::remove_file(&draft)?;
    match linked {
        Ok(()) => sync_folder(folder).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error),
    }
}

/// The reason why a node cannot have the [default key](Params::with_default_key).
#[derive(Debug)]
#[non_exhaustive]
pub enum DefaultKeyError {
    /// The environment names no home folder.
    NoHome,
    /// The file is missing, and the cluster may be on another host.
    Missing {
        /// The path of the file.
        path: PathBuf,
        /// A seed that is not on loopback, as `HOST:PORT`.
        seed: String,
    },
    /// The file is missing, and cannot be written.
    NotMade {
        /// The path of the file.
        path: PathBuf,
        /// The error that the system returned.
        error: io::Error,
    },
    /// The file cannot be read, others may read it, or it has no valid keys.
    Unusable {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
}

impl DefaultKeyError {
    /// Returns the cause and the remedy. `option` is the name of the setting by which the user gives another key.
    #[must_use]
    pub fn explain(&self, option: &str) -> (String, String) {
        let other_key = format!("give a key with {option}; `bruit keygen FILE` makes one");
        match self {
            Self::NoHome => (
                "there is no default key, because neither HOME nor XDG_CONFIG_HOME names a folder".to_owned(),
                other_key,
            ),
            Self::Missing { path, seed } => {
                let host = seed.rsplit_once(':').map_or(seed.as_str(), |(host, _)| host);
                let (file, folder) = (shell_word(path), shell_word(path.parent().unwrap_or(path)));
                (
                    format!("{} is missing, and a new key would not open the cluster at {seed}", path.display()),
                    format!(
                        "copy that file from a member: `mkdir -p {folder} && scp {host}:.config/bruit/cluster.key {folder}`; \
                         on the first host of a new cluster, make it: `bruit keygen {file}`; or give a key with {option}"
                    ),
                )
            }
            Self::NotMade { path, error } => {
                (format!("cannot make the default key {}: {error}", path.display()), other_key)
            }
            Self::Unusable { path, error } => (
                format!("cannot use the default key {}: {error}", path.display()),
                format!("mend that file, or {other_key}"),
            ),
        }
    }
}

impl fmt::Display for DefaultKeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cause, remedy) = self.explain("`Builder::key` or `Params::with_sealing`");
        write!(f, "{cause}; {remedy}")
    }
}

impl core::error::Error for DefaultKeyError {}

impl From<DefaultKeyError> for StartError {
    fn from(error: DefaultKeyError) -> Self {
        Self::Os { doing: "finding a key", error: io::Error::other(error) }
    }
}

impl StartError {
    /// Returns the cause if the node did not start because it has no key.
    #[must_use]
    pub fn key_error(&self) -> Option<&DefaultKeyError> {
        let Self::Os { error, .. } = self else { return None };
        error.get_ref()?.downcast_ref()
    }
}
