//! Keeps an agent whose host has got another name from going on without the keys in its former default folder.
//!
//! That folder looks like the one of a stopped host that shares the home. So the agent may try its seeds, and stops only
//! if it founds a cluster, or finds one without keys.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use bruit::Phase;
use bruit::internals::net::data_dir::has_unused_keys;
use bruit::net::Handle;

use crate::config::{Origin, Resolved};
use crate::terminal::failure::Failure;
use crate::terminal::shell;

/// An empty file in the default folder of an agent that was given its name. No renamed host has lost such a folder.
const NAMED: &str = "named";
/// The time between two looks at an agent that is a member, but not ready yet.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// A default folder with keys that may have been this agent's.
#[derive(Debug)]
pub struct FormerFolder(PathBuf);

impl FormerFolder {
    /// Looks beside the default folder of an agent that is named after its host, and has no keys.
    ///
    /// # Errors
    /// If there is such a folder, and the agent has no seeds.
    pub fn find(resolved: &Resolved) -> Result<Option<Self>, Failure> {
        let Some(own) = resolved.settings.data_dir().filter(|_| has_name_of_host(resolved)) else { return Ok(None) };
        // An error means that there are no folders yet, or shows when the agent opens its own.
        let all = own.parent().and_then(|label| fs::read_dir(label).ok()).into_iter().flatten().flatten();
        let mut others: Vec<PathBuf> = all
            .map(|entry| entry.path())
            .filter(|dir| dir != own && dir.is_dir() && !dir.join(NAMED).exists())
            .collect();
        if others.is_empty() || has_unused_keys(own) {
            return Ok(None);
        }
        others.sort_by_cached_key(|dir| dir.metadata().and_then(|about| about.modified()).ok());
        match others.into_iter().rfind(|dir| has_unused_keys(dir)).map(Self) {
            Some(former) if resolved.settings.join.is_empty() => Err(former.failure(&resolved.settings.name)),
            former => Ok(former),
        }
    }

    /// Returns when to [look](Self::look) again, unless an event comes first.
    pub fn due(handle: &Handle) -> Option<Instant> {
        (handle.phase() == Phase::Joined).then(|| Instant::now() + LOOK_EVERY)
    }

    /// Returns this folder again, until the agent has got keys from a cluster.
    ///
    /// # Errors
    /// If the agent would be ready without any.
    pub fn look(self, handle: &Handle) -> Result<Option<Self>, Failure> {
        let lacks_keys = || handle.values(b"").is_ok_and(|all| !all.iter().any(|value| value.shared || value.durable));
        let is_alone = || handle.phase() == Phase::Joined && handle.members().len() == 1;
        match handle.is_ready() {
            true if lacks_keys() => Err(self.failure(handle.name().as_str())),
            true => Ok(None),
            false if is_alone() => Err(self.failure(handle.name().as_str())),
            false => Ok(Some(self)),
        }
    }

    fn failure(&self, name: &str) -> Failure {
        let former = self.0.file_name().unwrap_or_default().to_string_lossy();
        Failure::because(format_args!(
            "this agent is named after its host, {name}, and has no keys, but the data folder {} has some; the host \
             may have got another name",
            self.0.display()
        ))
        .advise(format_args!(
            "to go on with that folder, always start with `{}`; if it belongs to another agent, start with `{}`",
            shell::option("--name", &former),
            shell::option("--name", name)
        ))
    }
}

fn has_name_of_host(resolved: &Resolved) -> bool {
    *resolved.origin("name") == Origin::Default
}

/// Notes in the default folder of a running agent whether it was given its name.
pub fn note_name(resolved: &Resolved, dir: &Path) -> io::Result<()> {
    let note = dir.join(NAMED);
    match (has_name_of_host(resolved), note.exists()) {
        (true, true) => fs::remove_file(note),
        (false, false) => crate::keys::private_file::create(&note).map(drop),
        (true, false) | (false, true) => Ok(()),
    }
}
