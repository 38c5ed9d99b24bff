//! Keeps the key file in step with the keys of the node. The library follows `bruit keyring use` and `remove`.
//!
//! If the agent may not write its file, the node remembers the difference until the file is changed or the agent ends.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bruit::QuestionError;
use bruit::net::{ClusterKeys, ClusterKeysError, CommandError, KeyringChange, SetSealingError};
use bruit::seal::{KeyId, Sealing};

use crate::keys::{key_edit, key_file};
use crate::protocol::event::Level;
use crate::running::context::Context;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};

/// The key file of the agent.
#[derive(Debug)]
pub struct Following {
    pub cx: Context,
    /// `None` if the node has no key file.
    path: Mutex<Option<PathBuf>>,
    /// The keys that the log has named last.
    logged: Mutex<Vec<KeyId>>,
    /// Why the agent has refused the present content of the file.
    pub refused: Mutex<Option<String>>,
}

impl Following {
    /// Returns the state of an agent whose node has just got its keys from the file at `path`.
    pub fn new(cx: &Context, path: Option<&Path>) -> Self {
        let (path, logged) = (Mutex::new(path.map(absolute)), Mutex::new(present(cx)));
        Self { cx: cx.clone(), path, logged, refused: Mutex::default() }
    }

    /// Returns the keys with which the node encrypts its datagrams, and how it uses them.
    pub fn sealing(&self) -> Option<Sealing> {
        self.cx.handle.sealing()
    }

    /// Returns the absolute path of the key file.
    pub fn path(&self) -> Option<PathBuf> {
        locked(&self.path).clone()
    }

    /// Returns the keys of the cluster, if the node takes part in their rotation.
    pub fn cluster_keys(&self) -> Result<ClusterKeys, Failure> {
        let (name, has_keys) = (self.cx.handle.name(), self.sealing().is_some());
        self.cx.handle.followed_keyring().ok_or_else(|| {
            if has_keys {
                Failure::new(Code::Failed, format!("the program {name} manages its keys itself"))
                    .advise("let it call `Handle::keyring`, or give the command to another member")
            } else {
                Failure::new(Code::Failed, format!("{name} has no key file, so it does not encrypt"))
                    .advise("start the agents without --unsealed, and with a --key-file from `bruit keygen FILE`")
            }
        })
    }

    /// Logs the keys of the node if they have changed.
    fn log_keys(&self) {
        let (mut logged, keys) = (locked(&self.logged), present(&self.cx));
        if *logged != keys {
            self.cx.log.say(Level::Info, &format!("the keys are now {}; the first one encrypts", listed(&keys)));
            *logged = keys;
        }
    }

    /// Writes the order of the keys to the file, and deletes the removed ones there. Returns whether that has worked.
    fn write_file(&self, change: &KeyringChange) -> bool {
        self.log_keys();
        let Some(path) = self.path().filter(|_| change.keys != change.stored) else { return true };
        // The file may have a new key that the agent has not read yet, which must stay.
        let removed = change.stored.iter().filter(|id| !change.keys.contains(id)).copied().collect();
        let Err(failure) = key_edit::edit(&path, "", change.keys.first().copied(), &removed) else { return true };
        let remedy = if key_file::is_in_secret(&path) {
            format!("give the Secret the keys {}, in this order", listed(&change.keys))
        } else if key_file::is_default(&path) {
            key_file::OWN_FILE.to_owned()
        } else {
            "run `bruit keyring install` as root on this host".to_owned()
        };
        let warning = format!(
            "the key file still has the keys {}, because this agent cannot change it: {}; without its data folder, the \
             agent would start with them; to change the file, {remedy}",
            listed(&change.stored),
            failure.cause
        );
        self.cx.log.say(Level::Warn, &warning);
        false
    }
}

/// Makes the node follow the commands of operators, if the agent has a key file.
pub fn start(following: &Arc<Following>) -> Result<(), Failure> {
    while following.path().is_some() {
        match following.cx.handle.keyring() {
            Ok(keys) => {
                let following = Arc::clone(following);
                keys.on_change(move |change| following.write_file(change));
                break;
            }
            // On an overloaded host, the event loop may not answer in time.
            Err(
                ClusterKeysError::Question(QuestionError::Stalled) | ClusterKeysError::Command(CommandError::NoAnswer),
            ) => {}
            Err(error) => return Err(Failure::new(Code::Failed, format_args!("cannot start: {error}"))),
        }
    }
    Ok(())
}

/// Uses the keys that were read from the file, as far as commands do not say otherwise. Returns whether the agent has
/// other keys now, or another order of them.
pub fn on_file_read(following: &Following, path: &Path, sealing: &Sealing) -> Result<bool, SetSealingError> {
    let before = following.sealing();
    following.cx.handle.set_sealing(sealing.clone())?;
    *locked(&following.path) = Some(absolute(path));
    *locked(&following.refused) = None;
    following.log_keys();
    Ok(before.as_ref().map(Sealing::keys) != following.sealing().as_ref().map(Sealing::keys))
}

/// The path may be relative to the folder in which the agent runs.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn present(cx: &Context) -> Vec<KeyId> {
    cx.handle.sealing().map(|sealing| sealing.keys().ids().collect()).unwrap_or_default()
}

fn listed(ids: &[KeyId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
