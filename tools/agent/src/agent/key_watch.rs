//! Notices that the key file has changed, so that the agent takes the new keys without a signal.
//!
//! The main thread reads the file every two seconds. So it does not matter how the file is changed: in place, by a new
//! file with the same name, or by another target of a symbolic link, as Kubernetes changes a Secret. The agent takes a
//! change only when it finds the same keys twice in succession. Otherwise it could take a file that is half written.

use std::time::{Duration, Instant};

use bruit::seal::Sealing;
use bruit_terminal::input::is_pipe;

use super::{Agent, reload};
use crate::event::Level;
use crate::key_file;

/// The time between two looks at the key file.
const EVERY: Duration = Duration::from_secs(2);

/// The content of the key file: the keys, or the reason why they cannot be read.
type Found = Result<Option<Sealing>, String>;

/// The latest findings in the key file.
pub struct KeyWatch {
    /// When to look again. `None` if the agent has no key file, or has read its keys from a pipe.
    due: Option<Instant>,
    /// The last content that the agent has taken or refused.
    settled: Found,
    /// A change that was found at the last look.
    changed: Option<Found>,
}

impl KeyWatch {
    /// Begins to watch the key file from which the agent has taken its keys.
    pub fn new(agent: &Agent) -> Self {
        let taken = agent.shared.sealing();
        let is_file = taken.is_some() && !agent.settings.key_file.as_deref().is_some_and(is_pipe);
        Self { due: is_file.then(|| Instant::now() + EVERY), settled: Ok(taken), changed: None }
    }

    /// Returns the time of the next look.
    pub const fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Looks at the key file if it is time. If the file has new keys, gives them to the node. If it has none that are
    /// valid, the node keeps its keys, and the log says why.
    pub fn look(&mut self, agent: &Agent) {
        if self.due.is_none_or(|due| Instant::now() < due) {
            return;
        }
        self.due = Some(Instant::now() + EVERY);
        let found = key_file::sealing(&agent.settings).map_err(|failure| failure.to_string());
        if !self.is_new(&found) {
            return;
        }
        if let Err(why) = found.and_then(|_| reload::reload_keys(agent, &agent.settings)) {
            agent.log.say(Level::Error, &format!("the agent keeps its keys, because it cannot take new ones: {why}"));
        }
    }

    /// Notes what the file has. Returns whether this is a change that was there at the last look already.
    fn is_new(&mut self, found: &Found) -> bool {
        let before = self.changed.take();
        if *found == self.settled {
            return false;
        }
        if before.as_ref() == Some(found) {
            self.settled.clone_from(found);
            return true;
        }
        self.changed = Some(found.clone());
        false
    }
}

#[cfg(test)]
mod tests {
    use bruit::seal::{Key, Keyring};

    use super::*;

    #[test]
    fn a_change_is_taken_once_it_lasts() {
        let keys = |n: u8| {
            let ring = Keyring::new([Key::from_bytes(&core::array::from_fn(|at| n + at as u8))]).expect("one key");
            Ok(Some(Sealing::new(ring)))
        };
        let half = || Err("line 2: a key has 64 hexadecimal digits, not 9 characters".to_owned());
        let mut watch = KeyWatch { due: None, settled: keys(1), changed: None };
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
