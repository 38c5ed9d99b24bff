//! The control sockets of Unix, and who listens on them.
//!
//! By default, an agent has its socket in `$XDG_RUNTIME_DIR`, which belongs to its user alone. If that variable is not
//! set, the agent has two sockets: one in this user's own folder inside the temporary folder, and one directly in the
//! temporary folder. The second one has a path that scripts can write without knowing
//! the user. Every user can create files in the temporary folder, so a client checks who listens before it
//! sends anything.

use std::env;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(target_os = "linux")]
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use rustix::net::SocketAddrUnix;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::process::geteuid;
use socket2::{Domain, Socket, Type};

/// A connection between an agent and a client.
pub type Stream = std::os::unix::net::UnixStream;
/// Accepts connections on a control socket.
pub type Listener = std::os::unix::net::UnixListener;

/// Returns the folders in which agents have their sockets by default, the preferred one first.
pub fn folders() -> Vec<PathBuf> {
    match env::var_os("XDG_RUNTIME_DIR").filter(|folder| !folder.is_empty()) {
        Some(folder) => vec![folder.into()],
        None => vec![own_folder(), env::temp_dir()],
    }
}

/// Returns this user's own folder inside the temporary folder.
pub fn own_folder() -> PathBuf {
    env::temp_dir().join(format!("bruit-{}", geteuid().as_raw()))
}

/// Creates a socket for local connections. Programs that this process starts do not inherit it.
///
/// # Errors
/// The error of the system call that failed.
pub fn create() -> io::Result<OwnedFd> {
    Ok(Socket::new(Domain::UNIX, Type::STREAM, None)?.into())
}

/// Connects to a socket within `patience`. Without a time limit, this would wait for ever if the agent's process is
/// stopped.
///
/// # Errors
/// The error of the system call that failed: [`io::ErrorKind::WouldBlock`] if the connection is not accepted in time.
pub fn connect(path: &Path, patience: Duration) -> io::Result<Stream> {
    let socket = create()?;
    set_socket_timeout(&socket, Timeout::Send, Some(patience))?;
    rustix::net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    Ok(socket.into())
}

/// Returns the user whose process is at the other end of a connection. Returns `None` if that is root or the user of
/// this process.
pub fn stranger(stream: &Stream) -> io::Result<Option<u32>> {
    let listener = user_behind(stream)?;
    Ok((listener != geteuid().as_raw() && listener != 0).then_some(listener))
}

/// Returns the user whose process is at the other end of a connection.
#[cfg(target_os = "linux")]
fn user_behind(stream: &Stream) -> io::Result<u32> {
    // rustix refuses the process id 0, which the kernel gives for a process in another container.
    Ok(getsockopt(stream, PeerCredentials)?.uid())
}

#[cfg(not(target_os = "linux"))]
fn user_behind(stream: &Stream) -> io::Result<u32> {
    Ok(nix::unistd::getpeereid(stream)?.0.as_raw())
}

/// Returns the process at the other end of a connection, by the id that it has in this container, if it has one here.
#[cfg(target_os = "linux")]
pub fn process_behind(stream: &Stream) -> Option<u32> {
    getsockopt(stream, PeerCredentials).ok()?.pid().try_into().ok().filter(|pid| *pid != 0)
}

/// Returns `None`: only Linux is asked for the process at the other end of a connection.
#[cfg(not(target_os = "linux"))]
pub const fn process_behind(_stream: &Stream) -> Option<u32> {
    None
}

/// Whether any user may have created this socket. This is so if every user may write to its folder, or to one above it.
pub fn anybody_could_make(path: &Path) -> bool {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folder = fs::canonicalize(folder).unwrap_or_else(|_| folder.to_owned());
    folder.ancestors().any(|folder| fs::metadata(folder).is_ok_and(|meta| meta.mode() & 0o002 != 0))
}

/// Lets a client in. The permissions of the socket's file have kept other users out already.
///
/// # Errors
/// Never.
pub(crate) const fn admit(_listener: &Listener, _client: &Stream, _patience: Duration) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::super::{Found, find};
    use super::*;

    #[test]
    fn world_writable_folders_are_detected() {
        let dir = env::temp_dir().join(format!("bruit-sockets-{}", std::process::id()));
        fs::create_dir_all(dir.join("inner")).expect("a folder in the temporary folder");
        fs::set_permissions(&dir, Permissions::from_mode(0o777)).expect("it is ours");
        assert!(anybody_could_make(&dir.join("s")) && anybody_could_make(&dir.join("inner/s")));
        fs::remove_dir_all(&dir).expect("our own folder");
        assert!(!anybody_could_make(Path::new("/s")));
    }

    #[test]
    fn agents_with_two_sockets_are_listed_once() {
        let dir = env::temp_dir().join(format!("bruit-both-{}", std::process::id()));
        let folders = [dir.join("own"), dir.join("shared")];
        let listeners = folders.each_ref().map(|folder| {
            fs::create_dir_all(folder).expect("a folder in the temporary folder");
            Listener::bind(folder.join("bruit-a.sock")).expect("a socket")
        });
        let found = || find(&folders, Duration::from_secs(5));
        assert_eq!(found(), [Found { path: folders[0].join("bruit-a.sock"), error: None }]);
        drop(listeners);
        assert!(found().iter().all(|found| found.error == Some(io::ErrorKind::ConnectionRefused)));
        fs::remove_dir_all(&dir).expect("our own folder");
    }
}
