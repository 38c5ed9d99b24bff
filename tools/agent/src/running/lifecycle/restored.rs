//! Starts the agent again after its node has found that the machine was restored from a snapshot.
//!
//! The process is replaced, so the new node gets nothing of the restored memory. It keeps its process id, so a service
//! manager notices nothing.

use std::time::Duration;

use crate::terminal::failure::{Code, Failure};

const CAUSE: &str = "this process was restored from a snapshot, so its node has stopped";
/// The time for which the agent goes on without a node. The requests that were under way get an error, and not a closed
/// connection.
const PAUSE: Duration = Duration::from_secs(1);

/// Waits for the clients, and returns the failure with which the agent ends.
pub(super) fn end() -> Failure {
    std::thread::sleep(PAUSE);
    Failure::new(Code::Failed, CAUSE).advise("start it again; it then fetches the keys from the other members")
}

/// Whether a failure is that of [`end`].
pub(super) fn is_cause_of(failure: &Failure) -> bool {
    failure.cause == CAUSE
}

/// Replaces this process by the same command. Returns `failure` if that is not possible.
pub(super) fn start_again(failure: Failure) -> Failure {
    #[cfg(unix)]
    if let Ok(program) = std::env::current_exe() {
        use std::os::unix::process::CommandExt;
        // The operator needs to know why the agent has ended, and not why it could not help itself.
        let _error = std::process::Command::new(program).args(std::env::args_os().skip(1)).exec();
    }
    failure
}
