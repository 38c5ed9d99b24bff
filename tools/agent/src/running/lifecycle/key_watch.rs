//! Notices that the key file has changed, so that the agent takes the new keys without a signal.
//!
//! The main thread reads the file every two seconds. So it does not matter how the file is changed: in place, by a new
//! file with the same name, or by another target of a symbolic link, as Kubernetes changes a Secret. The agent takes a
//! change only when it finds the same text twice in succession. Otherwise it could take a file that is half written.

use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use super::agent::Agent;
use super::reload;
use crate::keys::key_file;
use crate::protocol::event::Level;
use crate::running::threads::locked;
use crate::terminal::input::is_pipe;

/// The interval for polling the key file.
const EVERY: Duration = Duration::from_secs(2);

/// The content of the key file: a keyed hash of its text, or the reason why it cannot be read. The file may still have
/// keys that were removed, and those must not stay in memory.
type Found = Result<u64, String>;

/// Polls the key file, and remembers hashes of its content.
pub struct KeyWatch {
    /// When to poll next. `None` if the agent has no key file, or has read its keys from a pipe.
    due: Option<Instant>,
    hasher: RandomState,
    /// The last content that the agent has taken or refused. `None` at first: the file may have changed since the start.
    settled: Option<Found>,
    /// New content that the last poll has found, and that the next one must confirm.
    changed: Option<Found>,
}

impl KeyWatch {
    /// Begins to watch the key file from which the agent has taken its keys.
    pub fn new(agent: &Agent) -> Self {
        let is_file = agent.settings.key_file.as_deref().is_some_and(|path| !is_pipe(path));
        let due = is_file.then(|| Instant::now() + EVERY);
        let mut watch = Self { due, hasher: RandomState::new(), settled: None, changed: None };
        if is_file {
            watch.changed = watch.read(agent);
        }
        watch
    }

    /// Returns the hash of the key file, or `None` if the agent has none.
    fn read(&self, agent: &Agent) -> Option<Found> {
        let text = key_file::read_text(agent.settings.key_file.as_ref()?);
        Some(text.map(|text| self.hasher.hash_one(text.as_str())).map_err(|failure| failure.to_string()))
    }

    /// Returns the time of the next poll.
    pub const fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Polls the key file if that is due. If the file has new keys, gives them to the node. If it has none that are
    /// valid, the node keeps its keys, and the log and the status say why.
    pub fn look(&mut self, agent: &Agent) {
        if self.due.is_none_or(|due| Instant::now() < due) {
            return;
        }
        self.due = Some(Instant::now() + EVERY);
        let Some(found) = self.read(agent) else { return };
        if !self.is_new(&found) {
            return;
        }
        if let Err(why) = found.and_then(|_| reload::reload_keys(agent, &agent.settings)) {
            agent.log.say(Level::Error, &format!("the agent keeps its keys, because it cannot take new ones: {why}"));
            *locked(&agent.shared.following.refused) = Some(why);
        }
    }

    /// Records the content of the file. Returns whether it is new, and the last poll has found it too.
    fn is_new(&mut self, found: &Found) -> bool {
        let before = self.changed.take();
        if self.settled.as_ref() == Some(found) {
            return false;
        }
        if before.as_ref() == Some(found) {
            self.settled = before;
            return true;
        }
        self.changed = Some(found.clone());
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_taken_once_it_lasts() {
        let keys = |hash: u64| Ok(hash);
        let half = || Err("line 2: a key has 64 hexadecimal digits, not 9 characters".to_owned());
        let mut watch = KeyWatch { due: None, hasher: RandomState::new(), settled: Some(keys(1)), changed: None };
        let looks = [
            (keys(1), false, "as at the start"),
            (half(), false, "half written"),
            (keys(2), false, "complete"),
            (keys(2), true, "still the same"),
            (keys(2), false, "taken already"),
            (half(), false, "a mistake"),
            (half(), true, "which lasts"),
            (half(), false, "reported already"),
            (keys(2), false, "corrected"),
            (keys(3), false, "changed again"),
            (keys(3), true, "which lasts"),
        ];
        for (found, is_new, why) in looks {
            assert_eq!(watch.is_new(&found), is_new, "{why}");
        }
    }
}
