//! Gives the user's default key to an agent that has no other.

use bruit::internals::net::DefaultKey;
use bruit::internals::net::seeds::Resolver;
use bruit::net::DefaultKeyError;

use crate::config::{Origin, Resolved};
use crate::running::network::seeds;
use crate::terminal::failure::{Code, Failure};

/// Whether the agent takes the default key.
fn is_used(resolved: &Resolved) -> bool {
    !resolved.settings.unsealed && *resolved.origin("key_file") == Origin::Default
}

/// Checks or makes the default key, if the agent takes it. Returns a line for the log if the file is new.
///
/// # Errors
/// [`Code::Invalid`] if the agent cannot have that key.
pub fn prepare(resolved: &Resolved) -> Result<Option<String>, Failure> {
    if !is_used(resolved) {
        return Ok(None);
    }
    seeds::check(&resolved.settings)?;
    let key = DefaultKey::open_resolving(&seeds::of(&resolved.settings), &Resolver::of_system()).map_err(failure)?;
    Ok(key.is_new.then(|| bruit::Notice::KeyMade.to_string()))
}

/// Returns a warning if the agent takes the default key, and its file is missing. Makes no file.
#[must_use]
pub fn warning(resolved: &Resolved) -> Option<String> {
    match &resolved.settings.key_file {
        _ if !is_used(resolved) => None,
        None => Some(failure(DefaultKeyError::NoHome).to_string()),
        Some(path) if path.exists() || resolved.settings.join.is_empty() => None,
        Some(path) => Some(format!(
            "{} is missing; unless all seeds are on loopback, the agent needs a copy from a member, or a key_file",
            path.display()
        )),
    }
}

pub(super) fn failure(error: DefaultKeyError) -> Failure {
    let (cause, remedy) = error.explain("--key-file (in Python: key_file)");
    Failure::new(Code::Invalid, cause).advise(remedy)
}
