//! Runs the agent from its start to its end. The main thread waits for messages, and makes the decisions.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use bruit::internals::net::seeds::Resolver;
use bruit::{Event, JoinRefusal};

use super::agent::Agent;
use super::args::Args;
use super::default_folder::DefaultFolders;
use super::first_lookup::{self, join_patience};
use super::former_folder::{self, FormerFolder};
use super::key_watch::KeyWatch;
use super::listening::{Listening, control_paths};
use super::{reload, restored};
use crate::config::Settings;
use crate::protocol::event::{self, Level};
use crate::running::heap;
use crate::running::inbox::{Message, Signal};
use crate::running::log::Log;
use crate::running::server::gate::Gate;
use crate::running::server::socket::Sockets;
use crate::running::server::{self, http};
use crate::running::state::storage;
#[cfg(unix)]
use crate::running::system::lifeline::Lifeline;
use crate::running::system::{children, signals, systemd};
use crate::running::threads::no_thread;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// Runs the agent until it has left the cluster, is stopped, or cannot go on.
pub fn run(args: Args) -> Result<(), Failure> {
    heap::use_one_arena();
    // The agent of a program ends with its node, and the program decides.
    let may_restart = args.private.is_none();
    match run_with(args, |settings| Log::start(&settings.name, settings.log_format), |_, _| Ok(())) {
        Err(failure) if may_restart && restored::is_cause_of(&failure) => Err(restored::start_again(failure)),
        result => result,
    }
}

/// Runs the agent with another log. Calls `listens` with the log and the way to the main thread when clients can connect.
pub(super) fn run_with(
    args: Args,
    start_log: fn(&Settings) -> io::Result<Log>,
    listens: impl FnOnce(&Log, &Sender<Message>) -> io::Result<()>,
) -> Result<(), Failure> {
    let mut resolved = args.resolve()?;
    let settings = &resolved.settings;
    let made_key = super::default_key::prepare(&resolved)?;
    // Read the key file while a signal still ends the process: a pipe may have no writer.
    super::node_settings::params(settings)?;
    let log = start_log(settings).map_err(no_thread)?;
    let (main, inbox) = channel();
    signals::listen(main.clone(), args.private.is_some())?;
    let resolver = Resolver::of_system();
    // This is declared before the sockets, so that its folder is empty when it is dropped.
    #[cfg(unix)]
    let _lifeline;
    let sockets = Sockets::claim(control_paths(settings), resolved.origin("control"), &log)?;
    if let Some(path) = systemd::socket() {
        sockets.add(path);
    }
    #[cfg(unix)]
    if let Some(folder) = &args.private {
        _lifeline = Lifeline::hold(folder, settings, main.clone())?;
        if !_lifeline.wait_for_predecessors(&log) {
            return Ok(());
        }
    }
    let folders = DefaultFolders::prepare(&resolved)?;
    let former = if folders.is_some() { FormerFolder::find(&resolved)? } else { None };
    let http = settings.http.map(|addr| http::listen(addr.0)).transpose()?;
    let gate = Gate::new(settings, resolver.clone(), log.recent(), main.clone());
    let mut listening = Listening::new(sockets, http.as_ref(), gate);
    let children = Arc::default();
    children::reap_orphans(&children).map_err(no_thread)?;
    systemd::start(&listening.gate).map_err(no_thread)?;
    listening.begin(http, &log).map_err(no_thread)?;
    listens(&log, &main).map_err(no_thread)?;
    let waiting = (&*listening.gate, &resolver, &log);
    let Some(found) = first_lookup::until_resolved(&args, &mut resolved.settings, waiting, (&main, &inbox))? else {
        return Ok(());
    };
    let mut agent = Agent::start(args, &resolved, (&found, resolver), (listening, children), log, (main, inbox))?;
    if let (Some(_), Some(dir)) = (&folders, resolved.settings.data_dir()) {
        // Ignore an error: the node reports a disk that fails.
        let _ = former_folder::note_name(&resolved, dir);
    }
    agent.default_folders = folders;
    if let Some(line) = made_key {
        agent.log.event(Level::Warn, bruit::Notice::KeyMade.name(), vec![("message", line.as_str().into())], &line);
    }
    for warning in &resolved.warnings {
        agent.log.say(Level::Warn, warning);
    }
    let log = agent.log.clone();
    let result = agent.supervise(former);
    log.flush(Duration::from_millis(500));
    result
}

/// How long an agent that ends waits for its disk.
const STORED_WITHIN: Duration = Duration::from_secs(10);

impl Agent {
    /// Handles messages until the agent ends.
    fn supervise(mut self, mut former: Option<FormerFolder>) -> Result<(), Failure> {
        let mut give_up = self.settings.join_once.then(|| Instant::now() + join_patience(&self.settings));
        let mut keys = KeyWatch::new(&self);
        let result = loop {
            let handle = &self.shared.cx.handle;
            former = match former.map_or(Ok(None), |former| former.look(handle)) {
                Ok(former) => former,
                Err(no) => break Err(no),
            };
            let look = former.as_ref().and_then(|_| FormerFolder::due(handle));
            let message = match give_up.into_iter().chain(keys.due()).chain(look).min() {
                None => self.inbox.recv().map_err(|_| RecvTimeoutError::Disconnected),
                Some(at) => self.inbox.recv_timeout(at.saturating_duration_since(Instant::now())),
            };
            keys.look(&self);
            match message {
                Ok(Message::Signal(Signal::Reload)) => drop(reload::reload(&mut self)),
                // Ignore an error: the client has gone.
                Ok(Message::Reload(reply)) => drop(reply.try_send(reload::reload(&mut self))),
                Ok(Message::ReloadKeys(reply)) => {
                    // Ignore an error: the client has gone.
                    let _ = reply.try_send(reload::reload_key_file(&self));
                }
                Ok(Message::Signal(Signal::End)) => break self.terminate(),
                Ok(Message::Leave { timeout, delay, reply }) => break self.leave_asked(timeout, delay, &reply),
                Ok(Message::Event(Event::Joined { .. })) => {
                    give_up = None;
                    systemd::joined();
                }
                Ok(Message::Event(Event::JoinRefused { reason, by }))
                    if give_up.is_some() || reason == JoinRefusal::ForeignFolder =>
                {
                    break Err(refused(reason, by));
                }
                Ok(Message::Event(Event::NameConflict { kept: false, theirs, .. })) if give_up.is_some() => {
                    break Err(name_lost(theirs));
                }
                Ok(Message::Event(_) | Message::Resolved(_)) => {}
                Ok(Message::Ended(_)) if self.shared.cx.handle.is_restored_copy() => break Err(restored::end()),
                Ok(Message::Ended(result)) => break Err(loop_ended(&result)),
                Err(RecvTimeoutError::Timeout) if give_up.is_none_or(|at| Instant::now() < at) => {}
                Err(RecvTimeoutError::Timeout) => break Err(not_joined(&self.settings)),
                Err(RecvTimeoutError::Disconnected) => break Err(Failure::new(Code::Failed, "all threads have ended")),
            }
        };
        self.stop();
        result
    }

    fn stop(&self) {
        self.stop_node();
        let unsent = self.shared.cx.handle.unsent_rumors();
        if unsent > 0 {
            let text = format!("ending with up to {} not sent; raise leave_timeout", output::count(unsent, "rumor"));
            self.log.say(Level::Warn, &text);
        }
        self.wait_for_last_snapshot();
        server::end_subscriptions(&self.shared);
    }

    /// Waits until the stopped node has stored its last snapshot. A signal ends the wait.
    fn wait_for_last_snapshot(&self) {
        if self.settings.data_dir().is_none() {
            return;
        }
        let end = Instant::now() + STORED_WITHIN;
        while !self.shared.cx.has_ended() {
            let message = self.inbox.recv_timeout(end.saturating_duration_since(Instant::now()));
            if matches!(message, Ok(Message::Signal(Signal::End)) | Err(_)) {
                return self.log.say(Level::Warn, "ending before the disk has stored the last changes");
            }
        }
        if let Some(error) = storage::described(&self.shared.cx.handle).and_then(|storage| storage.error) {
            self.log.say(Level::Warn, &format!("the last changes are not in the data folder: {error}"));
        }
    }
}

fn not_joined(settings: &Settings) -> Failure {
    let patience = humantime::format_duration(join_patience(settings));
    Failure::new(Code::Unreachable, format_args!("not joined within {patience} through {}", settings.join.join(", ")))
        .advise(
            "check that a node with the same cluster label and keys runs there, and that UDP passes in both directions",
        )
}

fn refused(reason: JoinRefusal, by: SocketAddr) -> Failure {
    Failure::new(Code::Failed, event::sentence(&Event::JoinRefused { reason, by }).1)
}

fn name_lost(theirs: SocketAddr) -> Failure {
    Failure::new(Code::Failed, format_args!("an older node at {theirs} has this name"))
        .advise("give this one another --name")
}

fn loop_ended(result: &io::Result<()>) -> Failure {
    let why = result
        .as_ref()
        .err()
        .map_or_else(|| "the last notice in the log has the cause".to_owned(), ToString::to_string);
    Failure::new(Code::Failed, format_args!("the node's loop has ended: {why}"))
}
