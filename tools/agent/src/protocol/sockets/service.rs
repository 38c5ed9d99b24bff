//! Advice about the agent that `contrib/systemd/bruit.service` runs.
//!
//! Commands never choose that agent by themselves. A script that starts an agent of its own would otherwise write to
//! the cluster of the service, or make its agent leave, whenever its own agent is not there.

/// The control socket of the service.
pub const SOCKET: &str = "/run/bruit/bruit.sock";

/// The advice if no agent listens at [`SOCKET`].
pub const NOT_RUNNING: &str = "the service does not run; see `systemctl status bruit`";

/// The advice for a user who may not open [`SOCKET`].
pub const ONLY_ROOT: &str = "the service `bruit` has an agent, but only root may use it: run the command with `sudo`, \
                             and add `--control /run/bruit/bruit.sock`";

/// Says how this user reaches the agent of the service, if its socket exists. Does not connect to it.
#[cfg(unix)]
pub fn advice() -> Option<&'static str> {
    match rustix::fs::access(SOCKET, rustix::fs::Access::WRITE_OK) {
        Ok(()) => Some(
            "the service `bruit` has an agent: add `--control /run/bruit/bruit.sock`, or first run \
             `export BRUIT_CONTROL=/run/bruit/bruit.sock`",
        ),
        Err(rustix::io::Errno::ACCESS) => Some(ONLY_ROOT),
        Err(_) => None,
    }
}

/// Returns `None`, since this system has no systemd.
#[cfg(not(unix))]
pub const fn advice() -> Option<&'static str> {
    None
}
