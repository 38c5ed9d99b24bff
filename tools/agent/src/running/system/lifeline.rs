//! Ties a private agent to the program that has started it.
//!
//! The program makes a folder for the agent, and holds a record lock on the file `lifeline` in it. The kernel ends that
//! lock when the program exits, is killed or executes another one, and gives it to no forked child.
//!
//! The agent leaves only after that, so the next start of the program may still meet it. Each private agent therefore
//! locks its folder, and lists there what it occupies. A new one looks at the folders beside its own, and waits for the
//! agents that are in its way and whose programs have ended.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Sender, sync_channel};
use std::time::Duration;

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::retry_on_intr;
use rustix::process::geteuid;

use crate::config::Settings;
use crate::protocol::event::Level;
use crate::running::inbox::Message;
use crate::running::log::Log;
use crate::running::threads::{no_thread, thread};
use crate::terminal::failure::Failure;

const LIFELINE: &str = "lifeline";
/// The file that lists what the agent occupies.
const CLAIMS: &str = "claims";
/// The beginning of the names of the folders.
const PREFIX: &str = "bruit-";
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The folder of this agent. Dropping it removes the folder, and lets a successor start.
pub struct Lifeline {
    folder: PathBuf,
    claims: Vec<String>,
    lifeline: Arc<File>,
    /// This lock also keeps systemd from cleaning the folder away.
    _lock: File,
}

impl Lifeline {
    /// Locks the folder, and has the agent leave when its program ends.
    ///
    /// # Errors
    /// If the folder cannot be used, or the system cannot start a thread.
    pub fn hold(folder: &Path, settings: &Settings, main: Sender<Message>) -> Result<Self, Failure> {
        let this = Self::open(folder, claims(settings)).map_err(|error| {
            Failure::because(format_args!("cannot use the private folder {}: {error}", folder.display()))
        })?;
        let lifeline = Arc::clone(&this.lifeline);
        let wait = move || {
            // Leave after an error too, since nothing else would end the agent.
            let _ = retry_on_intr(|| fcntl_lock(&lifeline, FlockOperation::LockShared));
            // Ignore an error: the agent is ending already.
            let _ = main.send(Message::Leave { timeout: None, delay: None, reply: sync_channel(1).0 });
        };
        thread("lifeline", wait).map_err(no_thread)?;
        Ok(this)
    }

    fn open(folder: &Path, claims: Vec<String>) -> io::Result<Self> {
        let (lifeline, lock) = (File::open(folder.join(LIFELINE))?, File::open(folder)?);
        fs::write(folder.join(CLAIMS), claims.join("\n"))?;
        lock.lock()?;
        Ok(Self { folder: folder.to_owned(), claims, lifeline: Arc::new(lifeline), _lock: lock })
    }

    /// Waits until no predecessor is in the way. Returns `false` if the own program has ended. A successor may have
    /// missed this agent then, so it must not start its node.
    pub fn wait_for_predecessors(&self, log: &Log) -> bool {
        let mut predecessors = predecessors(&self.folder, &self.claims);
        if !predecessors.is_empty() {
            log.say(Level::Info, "waiting for the agent of an ended program, which is still leaving");
        }
        while !has_ended(&self.lifeline) {
            predecessors.retain(is_locked);
            if predecessors.is_empty() {
                return true;
            }
            std::thread::sleep(LOOK_EVERY);
        }
        false
    }
}

impl Drop for Lifeline {
    fn drop(&mut self) {
        // Ignore errors: the program may have removed the folder.
        let _ = [LIFELINE, CLAIMS].map(|name| fs::remove_file(self.folder.join(name)));
        let _ = fs::remove_dir(&self.folder);
    }
}

/// Returns a line for each thing that two agents cannot have at the same time.
fn claims(settings: &Settings) -> Vec<String> {
    let port = |kind, port| (port != 0).then(|| format!("{kind} {port}"));
    let data_dir = settings.data_dir().and_then(|dir| std::path::absolute(dir).ok());
    let all = [
        Some(format!("name {:?} in {:?}", settings.name, settings.cluster)),
        port("udp", settings.bind.port()),
        settings.http.and_then(|addr| port("tcp", addr.0.port())),
        data_dir.map(|dir| format!("folder {dir:?}")),
    ];
    all.into_iter().flatten().collect()
}

/// Returns the folders of this user's agents that have one of the claims, and still run although their programs have ended.
fn predecessors(own: &Path, claims: &[String]) -> Vec<File> {
    let is_in_the_way = |folder: &Path| {
        fs::read_to_string(folder.join(CLAIMS))
            .is_ok_and(|theirs| claims.iter().any(|own| theirs.lines().any(|line| line == own)))
            && File::open(folder.join(LIFELINE)).is_ok_and(|lifeline| has_ended(&lifeline))
    };
    let beside = own.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
    beside
        .filter(|entry| entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes()))
        .filter(|entry| entry.metadata().is_ok_and(|meta| meta.is_dir() && meta.uid() == geteuid().as_raw()))
        .map(|entry| entry.path())
        .filter(|folder| folder != own && is_in_the_way(folder))
        .filter_map(|folder| File::open(folder).ok())
        .filter(is_locked)
        .collect()
}

fn has_ended(lifeline: &File) -> bool {
    fcntl_lock(lifeline, FlockOperation::NonBlockingLockShared).is_ok()
}

fn is_locked(folder: &File) -> bool {
    matches!(folder.try_lock_shared(), Err(fs::TryLockError::WouldBlock))
}
