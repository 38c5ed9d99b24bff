//! Runs an agent in the process of another command, for as long as a task of that command takes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel, sync_channel};
use std::thread::Builder;
use std::time::Duration;

use clap::{Args as _, Command, FromArgMatches};

use super::args::Args;
use super::supervise::run_with;
use crate::protocol::event::Level;
use crate::running::inbox::{Message, Signal};
use crate::running::log::Log;
use crate::terminal::failure::{Code, Failure};

/// The agent that runs for a task.
#[derive(Debug)]
pub struct OwnAgent {
    /// The path of the control socket.
    pub control: PathBuf,
    log: Log,
}

impl OwnAgent {
    /// Returns the last warnings of the agent, the newest first.
    pub fn warnings(&self) -> Vec<String> {
        let lines = self.log.recent().lines().into_iter();
        lines.filter(|line| line.level != Level::Info.name()).map(|line| line.text).collect()
    }
}

/// Runs an agent with the settings of the environment and without a log, and `task` on another thread. If the task
/// succeeds, the agent leaves the cluster. Otherwise it just stops, and the other members find it dead.
///
/// The process must end after this call, since the task may still run.
///
/// # Errors
/// If the agent or the task fails, or if the agent is ended before the task.
pub fn run_for(task: impl FnOnce(&OwnAgent) -> Result<(), Failure> + Send + 'static) -> Result<(), Failure> {
    // Another agent on this host may have the same name, and so the same default path.
    let own = || std::env::temp_dir().join(format!("bruit-{}.sock", std::process::id()));
    let control = args(None)?.resolve()?.settings.control.unwrap_or_else(own);
    let (args, (report, outcome)) = (args(Some(&control))?, channel());
    let start_task = |log: &Log, main: &Sender<Message>| {
        let (agent, main) = (OwnAgent { control, log: log.clone() }, main.clone());
        let work = move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| task(&agent)))
                .unwrap_or_else(|_| Err(Failure::because("the command has panicked; the message is above")));
            let leave = Message::Leave { timeout: None, delay: Some(Duration::ZERO), reply: sync_channel(1).0 };
            let end = if outcome.is_ok() { leave } else { Message::Signal(Signal::End) };
            // Ignore errors: the agent has ended already.
            let _ = (report.send(outcome), main.send(end));
        };
        Builder::new().name("task".to_owned()).spawn(work).map(drop)
    };
    run_with(args, |settings| Ok(Log::silent(&settings.name)), start_task)?;
    let interrupted = |_| Err(Failure::new(Code::Unreachable, "the agent was ended by a signal or by `bruit leave`"));
    outcome.try_recv().unwrap_or_else(interrupted)
}

fn args(control: Option<&Path>) -> Result<Args, Failure> {
    let mut words = vec!["agent".as_ref(), "--leave-on-term=false".as_ref()];
    if let Some(path) = control {
        words.extend(["--control".as_ref(), path.as_os_str()]);
    }
    let matches = Args::augment_args(Command::new("agent")).try_get_matches_from(words);
    let mut args = matches.and_then(|matches| Args::from_arg_matches(&matches)).map_err(Failure::because)?;
    args.is_task = true;
    Ok(args)
}
