//! The child processes of the agent on Unix.
//!
//! Each program has a process group of its own, which also contains the processes that it starts. An agent that is
//! killed cannot end these groups. So a small shell, the guard, reads their ids from a pipe, and kills them when the
//! pipe is closed. The parent-death signal cannot replace it: that exists only on Linux, and does not reach
//! grandchildren.

use std::io::{self, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process_group, test_kill_process_group, wait};
use signal_hook::consts::SIGCHLD;
use signal_hook::iterator::Signals;

use crate::running::threads::{locked, thread};

/// The most process groups at the same time. A further program is not started.
const GROUPS_MAX: usize = 1_024;
/// The script of the guard. Each line of its input lists all groups.
const GUARD: &str = r#"trap '' HUP INT TERM; groups=
while read -r line; do groups=$line; done; for group in $groups; do kill -s KILL -- "-$group"; done"#;
/// The script that runs a program. It first waits for an empty line, which says that the guard knows the group.
const WHEN_GUARDED: &str = r#"read -r _ && exec /bin/sh -c "$1" on_event "$2""#;

/// The programs of the agent, and the processes that they have left running.
#[derive(Debug, Default)]
pub struct Children {
    /// The program that runs now.
    program: Option<Child>,
    /// The exit status of that program, if [`reap_orphans`] has collected it.
    reaped: Option<ExitStatus>,
    /// The process groups that were not empty at the last check.
    groups: Vec<Pid>,
    guard: Option<Child>,
}

/// Returns the shell that runs the command line `command` with the name of an event as its argument.
pub fn shell(command: &str, event: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", WHEN_GUARDED, "on_event", command, event]).process_group(0);
    shell
}

/// Starts a thread that collects the exit status of every child, if the agent is process 1. Such a process inherits all
/// orphans of its container, and they would remain as zombies.
///
/// # Errors
/// If the system cannot start the thread.
pub fn reap_orphans(children: &Arc<Mutex<Children>>) -> io::Result<()> {
    if !getpid().is_init() {
        return Ok(());
    }
    let (mut signals, children) = (Signals::new([SIGCHLD])?, Arc::clone(children));
    let reap = move || locked(&children).reap();
    reap();
    thread("orphans", move || signals.forever().for_each(|_| reap())).map(drop)
}

impl Children {
    /// Starts a program that [`shell`] has prepared. Returns its standard input.
    ///
    /// # Errors
    /// If the program or the guard cannot be started.
    pub fn start(&mut self, shell: &mut Command) -> io::Result<Option<ChildStdin>> {
        if self.groups.len() >= GROUPS_MAX {
            return Err(io::Error::other(format!("{GROUPS_MAX} earlier ones have left processes running")));
        }
        let mut program = shell.stdin(Stdio::piped()).spawn()?;
        self.groups.push(Pid::from_child(&program));
        let mut input = program.stdin.take();
        let guarded = self.tell_guard().and_then(|()| input.as_mut().map_or(Ok(()), |input| input.write_all(b"\n")));
        (self.program, self.reaped) = (Some(program), None);
        guarded.inspect_err(|_| self.kill_program()).map(|()| input)
    }

    /// Returns the exit status of the program, or `None` while it runs.
    ///
    /// # Errors
    /// If the system does not know the program.
    pub fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        let Some(program) = &mut self.program else { return Err(io::ErrorKind::NotFound.into()) };
        let status = if self.reaped.is_some() { self.reaped } else { program.try_wait()? };
        if status.is_some() {
            self.program = None;
        }
        Ok(status)
    }

    /// Kills the program, and the processes that it has started.
    pub fn kill_program(&mut self) {
        let Some(mut program) = self.program.take() else { return };
        // Ignore errors: the program may have ended by itself meanwhile.
        let _ = kill_process_group(Pid::from_child(&program), Signal::KILL);
        let _ = (program.kill(), program.wait());
    }

    /// Forgets the groups that have no process, before the system uses their ids again. Returns whether any is left.
    pub fn look(&mut self) -> bool {
        let before = self.groups.len();
        self.groups.retain(|group| test_kill_process_group(*group).is_ok());
        if self.groups.len() < before {
            // Ignore an error: then there is no guard, and the next program starts one.
            let _ = self.tell_guard();
        }
        !self.groups.is_empty()
    }

    /// Asks all processes to end.
    pub fn terminate(&mut self) {
        self.signal(Signal::TERM);
    }

    /// Kills all processes, and ends the guard.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.groups.clear();
        self.end_guard();
    }

    fn signal(&self, signal: Signal) {
        for group in &self.groups {
            // Ignore an error: the processes may have ended by themselves meanwhile.
            let _ = kill_process_group(*group, signal);
        }
    }

    /// Sends the list of groups to the guard. Starts a guard if there is none, or if it has been killed.
    fn tell_guard(&mut self) -> io::Result<()> {
        let ids: Vec<String> = self.groups.iter().map(|group| group.as_raw_nonzero().to_string()).collect();
        let line = ids.join(" ") + "\n";
        let tell = |guard: &mut Child| guard.stdin.as_mut().map_or(Ok(()), |pipe| pipe.write_all(line.as_bytes()));
        if self.guard.as_mut().is_some_and(|guard| tell(guard).is_ok()) {
            return Ok(());
        }
        self.end_guard();
        let mut guard = Command::new("/bin/sh");
        // In a group of its own, the guard survives a signal to the agent's group.
        guard.args(["-c", GUARD, "on_event_guard"]).process_group(0);
        tell(self.guard.insert(guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?))
    }

    fn end_guard(&mut self) {
        if let Some(mut guard) = self.guard.take() {
            // Ignore errors: the guard may have ended already.
            let _ = (guard.kill(), guard.wait());
        }
    }

    /// Collects the exit status of all children that have ended.
    fn reap(&mut self) {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if self.program.as_ref().is_some_and(|program| Pid::from_child(program) == pid) {
                self.reaped = Some(ExitStatus::from_raw(status.as_raw()));
            }
            self.guard.take_if(|guard| Pid::from_child(guard) == pid);
        }
    }
}
