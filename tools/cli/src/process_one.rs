//! Does the duties of process 1 of a container. The kernel ignores the signals for which that process has no handler,
//! and makes it the parent of all orphans.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bruit_agent::terminal::failure::Failure;
use rustix::io::Errno;
use rustix::process::{Pid, WaitOptions, getpid, wait};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGTERM};
use signal_hook::flag;

/// Makes process 1 end at the signals that end any other process.
pub fn end_at_signals() -> Result<(), Failure> {
    if getpid().is_init() {
        for signal in [SIGINT, SIGTERM] {
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::new(AtomicBool::new(true)))
                .map_err(Failure::doing("cannot handle signals"))?;
        }
    }
    Ok(())
}

/// Prepares a command that starts programs. Process 1 runs the command in a child, collects all orphans, and ends with
/// that child.
pub fn look_after_children() -> Result<(), Failure> {
    // If the parent has ignored this signal, the kernel discards the exit status of each child.
    flag::register(SIGCHLD, Arc::default()).map_err(Failure::doing("cannot handle signals"))?;
    if !getpid().is_init() {
        return Ok(());
    }
    let child = std::env::current_exe()
        .or_else(|error| std::env::args_os().next().map(Into::into).ok_or(error))
        .and_then(|program| Command::new(program).args(std::env::args_os().skip(1)).spawn())
        .map_err(Failure::doing("cannot start this command again, as a child of process 1"))?;
    loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid == Pid::from_child(&child) => {
                std::process::exit(status.exit_status().unwrap_or(128 + status.terminating_signal().unwrap_or(0)))
            }
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(Failure::because(format_args!("cannot wait for the command: {error}"))),
        }
    }
}
