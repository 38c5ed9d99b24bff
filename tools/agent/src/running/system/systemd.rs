//! Tells systemd how the agent is doing, if systemd has started it as a service of the type `notify`. Otherwise,
//! nothing here has an effect.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use sd_notify::NotifyState;

use crate::running::monitor;
use crate::running::server::gate::Gate;
use crate::running::threads::{locked, thread};

/// An agent that has not joined counts as started after this time. systemd finishes neither the boot of the host nor a
/// reload while a service is starting, and the seeds may be down for hours.
const STARTED_AFTER: Duration = Duration::from_secs(3);

/// Whether systemd has been told that the start is over. The lock is held during a report, which keeps them in order.
static IS_STARTED: Mutex<bool> = Mutex::new(false);

/// Returns the path of a control socket in the `RuntimeDirectory` of the service. The unit reloads the agent through this
/// socket, so that it need not know the setting `control`.
pub fn socket() -> Option<PathBuf> {
    std::env::var_os("NOTIFY_SOCKET")?;
    let folder = std::env::split_paths(&std::env::var_os("RUNTIME_DIRECTORY")?).next()?;
    folder.is_absolute().then(|| folder.join("bruit.sock"))
}

/// Reports that the agent is a member of a cluster.
pub fn joined() {
    report(&[NotifyState::Ready, NotifyState::Status("member of a cluster")], true);
}

/// Reports that the agent is about to end.
pub fn leaving() {
    report(&[NotifyState::Stopping, NotifyState::Status("leaving the cluster")], true);
}

/// Starts a thread that reports the start-up as complete after [`STARTED_AFTER`]. If the service has `WatchdogSec`,
/// another thread reports again and again that the agent is healthy. Without these reports, systemd restarts the agent.
///
/// # Errors
/// If the system cannot start a thread.
pub fn start(gate: &Arc<Gate>) -> io::Result<()> {
    if std::env::var_os("NOTIFY_SOCKET").is_none() {
        return Ok(());
    }
    thread("started", || {
        std::thread::sleep(STARTED_AFTER);
        report(&[NotifyState::Ready, NotifyState::Status("still joining; `bruit doctor` says why")], false);
    })?;
    let Some(limit) = sd_notify::watchdog_enabled() else { return Ok(()) };
    let gate = Arc::clone(gate);
    let watch = move || {
        loop {
            // An agent that waits for the resolver is healthy, because a restart would not help it.
            if gate.pass().map_or(Ok(()), |shared| monitor::healthy(&shared)).is_ok() {
                tell(&[NotifyState::Watchdog]);
            }
            std::thread::sleep(limit / 3);
        }
    };
    thread("watchdog", watch).map(drop)
}

/// Reports a state that completes the start-up for systemd. After the first such report, only reports if `replaces` is
/// set.
fn report(state: &[NotifyState<'_>], replaces: bool) {
    let mut is_started = locked(&IS_STARTED);
    if replaces || !*is_started {
        tell(state);
    }
    *is_started = true;
}

fn tell(state: &[NotifyState<'_>]) {
    // Ignore an error: the agent does its work even if systemd cannot be told.
    let _ = match std::env::var("NOTIFY_SOCKET").unwrap_or_default().strip_prefix('@') {
        Some(name) => tell_abstract(name, state),
        None => sd_notify::notify(state),
    };
}

/// Reports to a socket with an abstract name, which `sd_notify` would take for a path.
fn tell_abstract(name: &str, state: &[NotifyState<'_>]) -> io::Result<()> {
    let message: String = state.iter().map(|state| format!("{state}\n")).collect();
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &SocketAddr::from_abstract_name(name)?).map(drop)
}
