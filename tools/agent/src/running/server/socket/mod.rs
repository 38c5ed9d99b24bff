//! The control sockets that an agent listens on. If another agent listens at the path, this agent refuses to start. A
//! socket file that an ended agent has left behind is replaced. Only the agent's own user may connect.

mod taken;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::config::Origin;
use crate::protocol::event::Level;
use crate::protocol::sockets::{self, Listener};
use crate::running::log::Log;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};
use taken::{ALIVE_WITHIN, Taken};
#[cfg(unix)]
use unix::{Bound, make_folder};
#[cfg(windows)]
use windows::{Bound, make_folder};

/// The control sockets of an agent. Usually there is one. There can be a second one, directly in the
/// temporary folder, and one for a service of systemd. The files of the sockets are removed when the agent ends.
#[derive(Debug, Default)]
pub struct Sockets(Mutex<Vec<Endpoint>>);

/// A path at which the agent listens.
#[derive(Debug)]
struct Endpoint {
    path: PathBuf,
    /// The socket, or `None` if it could not be created or restored.
    bound: Option<Bound>,
    /// The reason that was last logged for a missing socket. The same reason is not logged again.
    said: String,
}

impl Sockets {
    /// Listens at all `paths` that can be used. `origin` says where the paths were configured. An error uses it to give
    /// the right advice.
    ///
    /// # Errors
    /// [`Code::Failed`] if a live agent listens at one of the paths, or if none can be used.
    pub fn claim(paths: Vec<PathBuf>, origin: &Origin, log: &Log) -> Result<Self, Failure> {
        let mut endpoints = Vec::with_capacity(paths.len());
        for path in paths {
            let (bound, said) = match Bound::claim(&path) {
                Ok(bound) => (Some(bound), String::new()),
                Err(Taken::ByAnAgent) => {
                    let cause = format!("an agent is running with the control socket {}", path.display());
                    return Err(Failure::new(Code::Failed, cause).advise(another_path(origin)));
                }
                Err(Taken::No(why)) => (None, why),
            };
            endpoints.push(Endpoint { path, bound, said });
        }
        if endpoints.iter().all(|endpoint| endpoint.bound.is_none()) {
            let lines: Vec<String> = endpoints.iter().map(Endpoint::why_not).collect();
            return Err(Failure::new(Code::Failed, lines.join("\n")).advise("give another path with --control"));
        }
        endpoints
            .iter()
            .filter(|endpoint| endpoint.bound.is_none())
            .for_each(|endpoint| log.say(Level::Warn, &endpoint.why_not()));
        Ok(Self(Mutex::new(endpoints)))
    }

    /// Also listens at `path`, unless that is not possible, or this agent or another one listens there already.
    pub fn add(&self, path: PathBuf) {
        if let Ok(bound) = Bound::claim(&path) {
            self.endpoints().push(Endpoint { path, bound: Some(bound), said: String::new() });
        }
    }

    /// Returns the path of the control socket that clients should use.
    pub fn path(&self) -> PathBuf {
        let endpoints = self.endpoints();
        let bound = endpoints.iter().find(|endpoint| endpoint.bound.is_some());
        bound.or(endpoints.first()).map_or_else(PathBuf::new, |endpoint| endpoint.path.clone())
    }

    /// Returns all sockets that the agent listens on.
    pub fn listeners(&self) -> Vec<Arc<Listener>> {
        self.endpoints()
            .iter()
            .filter_map(|endpoint| endpoint.bound.as_ref())
            .map(|bound| Arc::clone(&bound.listener))
            .collect()
    }

    /// Recreates sockets whose files have been deleted, and their folders. Returns whether it recreated any.
    pub fn restore(&self, log: &Log) -> bool {
        self.endpoints().iter_mut().filter_map(|endpoint| endpoint.restore(log).then_some(())).count() > 0
    }

    /// Wakes the thread that waits for clients, by connecting to a socket. Without one, its wait times out.
    pub fn wake(&self) {
        let is_in_place = |endpoint: &&Endpoint| endpoint.bound.as_ref().is_some_and(Bound::is_in_place);
        let path = self.endpoints().iter().find(is_in_place).map(|endpoint| endpoint.path.clone());
        drop(path.map(|path| sockets::connect(&path, ALIVE_WITHIN)));
    }

    /// Removes the files of all sockets.
    pub fn close(&self) {
        self.endpoints().clear();
    }

    fn endpoints(&self) -> MutexGuard<'_, Vec<Endpoint>> {
        locked(&self.0)
    }
}

impl Endpoint {
    fn why_not(&self) -> String {
        format!("cannot create the control socket {}: {}", self.path.display(), self.said)
    }

    fn restore(&mut self, log: &Log) -> bool {
        if self.bound.as_ref().is_some_and(Bound::is_in_place) {
            return false;
        }
        if let Some(folder) = self.path.parent() {
            // Ignore an error here: `claim` will fail too and give the reason.
            let _ = make_folder(folder);
        }
        let why = match Bound::claim(&self.path) {
            Ok(bound) => {
                self.bound = Some(bound);
                self.said.clear();
                log.say(
                    Level::Warn,
                    &format!("the control socket {} was deleted; created it again", self.path.display()),
                );
                return true;
            }
            Err(Taken::ByAnAgent) => "another agent listens there".to_owned(),
            Err(Taken::No(why)) => why,
        };
        if self.said != why {
            self.said = why;
            log.say(Level::Warn, &self.why_not());
        }
        false
    }
}

/// Returns advice for the case that another agent already uses the path of this agent's socket. `origin` says where the
/// path was configured.
fn another_path(origin: &Origin) -> String {
    match origin {
        Origin::Flag => "stop that agent with `bruit leave`, or give this one another --control".to_owned(),
        // The variable was set for client commands that talk to the first agent, and now affects this agent as well.
        Origin::Env(name) => format!(
            "{name} is set in the environment and gives this agent the same socket;\n  give this one its own \
             --control, or start it with `env -u {name} bruit agent ...`"
        ),
        Origin::File(_) => {
            "the configuration file sets this path; stop that agent with `bruit leave`, or give this one another \
             --control"
                .to_owned()
        }
        Origin::Profile | Origin::Default => {
            "stop that agent with `bruit leave`, or give this one another --name or --control".to_owned()
        }
    }
}
