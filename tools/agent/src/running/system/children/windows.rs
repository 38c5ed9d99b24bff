//! The child processes of the agent on Windows. Only the program that runs can be ended, with its descendants.

use std::io;
use std::os::windows::process::CommandExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

/// The program of the agent that runs now.
#[derive(Debug, Default)]
pub struct Children(Option<Child>);

/// Returns the shell that runs the command line `command`, with the name of an event added as its last argument.
pub fn shell(command: &str, event: &str) -> Command {
    let mut shell = Command::new("cmd.exe");
    // The outer quotes keep those in the command line as they are.
    shell.raw_arg(format!("/D /S /C \"{command} {event}\""));
    shell
}

/// Does nothing, because Windows has no zombies.
///
/// # Errors
/// Never.
pub const fn reap_orphans(_children: &Arc<Mutex<Children>>) -> io::Result<()> {
    Ok(())
}

impl Children {
    /// Starts a program that [`shell`] has prepared. Returns its standard input.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn start(&mut self, shell: &mut Command) -> io::Result<Option<ChildStdin>> {
        Ok(self.0.insert(shell.stdin(Stdio::piped()).spawn()?).stdin.take())
    }

    /// Returns the exit status of the program, or `None` while it runs.
    ///
    /// # Errors
    /// If the system does not know the program.
    pub fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.0.as_mut().ok_or(io::ErrorKind::NotFound)?.try_wait()
    }

    /// Kills the program, and the processes that it has started.
    pub fn kill_program(&mut self) {
        let Some(mut program) = self.0.take() else { return };
        let id = program.id().to_string();
        // Ignore errors: the program may have ended by itself meanwhile.
        let _ = Command::new("taskkill").args(["/T", "/F", "/PID", &id]).stdout(io::stderr()).status();
        let _ = (program.kill(), program.wait());
    }

    /// Returns whether the program still runs.
    pub fn look(&mut self) -> bool {
        matches!(self.status(), Ok(None))
    }

    /// Ends the program. Windows has no way to ask it.
    pub fn terminate(&mut self) {
        self.kill();
    }

    /// Kills the program if it still runs.
    pub fn kill(&mut self) {
        if self.look() {
            self.kill_program();
        }
    }
}
