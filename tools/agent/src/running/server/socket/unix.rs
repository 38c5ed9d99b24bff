//! Creates a control socket on Unix.
//!
//! Each socket is bound at its final path and never renamed. Otherwise a program that cleans the temporary folder could
//! delete it, because such programs recognise a socket in use by the path at which it was bound.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{FlockOperation, Mode, OFlags, flock};
use rustix::net::SocketAddrUnix;
use rustix::process::geteuid;

use super::taken::{ALIVE_WITHIN, Taken};
use crate::protocol::sockets::{self, Listener};

/// The most connections that wait to be accepted.
const BACKLOG: i32 = 128;
/// How many times to try to lock a folder, and the pause between two tries.
const LOCK_TRIES: u32 = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// A socket that the agent listens on. Its file is removed when it is dropped.
#[derive(Debug)]
pub struct Bound {
    path: PathBuf,
    pub listener: Arc<Listener>,
    /// The device and inode number of the socket's file.
    file: (u64, u64),
}

impl From<rustix::io::Errno> for Taken {
    fn from(error: rustix::io::Errno) -> Self {
        io::Error::from(error).into()
    }
}

impl Bound {
    /// Listens at `path`.
    pub fn claim(path: &Path) -> Result<Self, Taken> {
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        if folder == sockets::unix::own_folder() {
            make_own(folder)?;
        }
        let address = SocketAddrUnix::new(path).map_err(|_| {
            let len = path.as_os_str().len();
            Taken::No(format!("the path of a socket can have at most 107 bytes, and this one has {len}"))
        })?;
        // Lock the folder, because a socket refuses connections between `bind` and `listen`. Without the lock, a second
        // agent that starts at this moment would take the socket for an abandoned one and remove it.
        let _lock = lock(folder);
        remove_the_dead(path)?;
        let socket = sockets::unix::create()?;
        rustix::net::bind(&socket, &address)?;
        let meta = fs::symlink_metadata(path)?;
        let listener = Arc::new(Listener::from(socket));
        let bound = Self { path: path.to_owned(), listener, file: (meta.dev(), meta.ino()) };
        // Restrict the permissions before `listen`, because no process can connect until then. So other users can never
        // connect.
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        rustix::net::listen(&bound.listener, BACKLOG)?;
        // A blocking `accept` would wait if the client has already disconnected, and all other clients would have to
        // wait too.
        bound.listener.set_nonblocking(true)?;
        Ok(bound)
    }

    /// Whether the path still leads to this socket.
    pub fn is_in_place(&self) -> bool {
        fs::symlink_metadata(&self.path).is_ok_and(|meta| (meta.dev(), meta.ino()) == self.file)
    }
}

impl Drop for Bound {
    fn drop(&mut self) {
        if self.is_in_place() {
            // If the folder has become read-only, the file stays. That does little harm, since no process listens on
            // it.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Creates a folder that only this user can access, and the folders above it.
///
/// # Errors
/// If the system refuses it.
pub fn make_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Creates a folder that only this user can access. If it exists, checks its owner and corrects its permissions.
fn make_own(folder: &Path) -> Result<(), Taken> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error.into()),
        Ok(()) | Err(_) => {}
    }
    let meta = fs::symlink_metadata(folder)?;
    if !meta.is_dir() || meta.uid() != geteuid().as_raw() {
        return Err(Taken::No("the folder belongs to another user".to_owned()));
    }
    if meta.mode() & 0o077 != 0 {
        fs::set_permissions(folder, Permissions::from_mode(0o700))?;
    }
    Ok(())
}

/// Locks a folder, so that no other agent creates its socket there until the returned descriptor is closed. Returns
/// `None` if the lock cannot be taken: other users can lock any folder that they may read, and some file systems have
/// no locks. The agent then starts without the lock.
fn lock(folder: &Path) -> Option<OwnedFd> {
    let fd = rustix::fs::open(folder, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()).ok()?;
    for _ in 0..LOCK_TRIES {
        match flock(&fd, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Some(fd),
            Err(rustix::io::Errno::WOULDBLOCK) => std::thread::sleep(LOCK_PAUSE),
            Err(_) => return None,
        }
    }
    None
}

/// Removes a socket file on which no process listens.
fn remove_the_dead(path: &Path) -> Result<(), Taken> {
    let meta = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        meta => meta?,
    };
    if !meta.file_type().is_socket() {
        return Err(Taken::No("the file exists and is not a socket".to_owned()));
    }
    match sockets::connect(path, ALIVE_WITHIN).map(|stream| sockets::stranger(&stream)) {
        Ok(Ok(Some(user))) => Err(Taken::No(format!("a process of user {user} listens there"))),
        Ok(_) => Err(Taken::ByAnAgent),
        // A process listens, but its queue of waiting clients is full.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(Taken::ByAnAgent),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(fs::remove_file(path)?),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{LogFormat, Origin};
    use crate::terminal::failure::{Code, Failure};

    use super::super::Sockets;
    use super::*;
    use crate::running::log::Log;

    /// A folder in the temporary folder, removed when dropped.
    struct Scratch(PathBuf);

    impl Scratch {
        fn new(name: &str) -> Self {
            let dir = std::env::temp_dir().join(format!("bruit-socket-{}-{name}", std::process::id()));
            fs::create_dir_all(&dir).expect("a folder in the temporary folder");
            Self(dir)
        }
    }

    impl Drop for Scratch {
        fn drop(&mut self) {
            fs::remove_dir_all(&self.0).expect("our own folder");
        }
    }

    fn claim(paths: &[&Path]) -> Result<Sockets, Failure> {
        let log = Log::start("test", LogFormat::Text).expect("a thread");
        Sockets::claim(paths.iter().map(|path| path.to_path_buf()).collect(), &Origin::Flag, &log)
    }

    #[test]
    fn only_stale_sockets_are_replaced() {
        let dir = Scratch::new("live");
        let path = dir.0.join("s");
        let first = claim(&[&path]).expect("a free path");
        assert_eq!(fs::metadata(&path).expect("the socket").mode() & 0o777, 0o600);
        assert_eq!(claim(&[&path]).expect_err("alive").code, Code::Failed);
        drop(first);
        assert!(!path.exists(), "it goes away with its agent");
        drop(Listener::bind(&path).expect("a socket that is left behind"));
        assert!(path.exists());
        claim(&[&path]).expect("nobody listens there any more");
    }

    #[test]
    fn files_and_long_paths_are_refused() {
        let dir = Scratch::new("file");
        let path = dir.0.join("f");
        fs::write(&path, "precious").expect("a file");
        assert!(claim(&[&path]).expect_err("a file").cause.contains("is not a socket"));
        assert_eq!(fs::read_to_string(&path).expect("the file"), "precious");
        let long = dir.0.join("x".repeat(120));
        assert!(claim(&[&long]).expect_err("too long").cause.contains("can have at most 107 bytes"));
        assert!(claim(&[&dir.0.join("no/such/folder")]).is_err());
        let sockets = claim(&[&path, &dir.0.join("s")]).expect("one of them");
        assert_eq!((sockets.listeners().len(), sockets.path()), (1, dir.0.join("s")));
    }

    #[test]
    fn starting_agents_keep_their_socket() {
        let dir = Scratch::new("race");
        let path = dir.0.join("s");
        // The first agent has bound its socket, but does not listen yet.
        let starting = lock(&dir.0).expect("nobody else is here");
        let socket = rustix::net::socket(rustix::net::AddressFamily::UNIX, rustix::net::SocketType::STREAM, None)
            .expect("a socket");
        rustix::net::bind(&socket, &SocketAddrUnix::new(&path).expect("a short path")).expect("a free path");
        std::thread::scope(|scope| {
            let second = scope.spawn(|| Bound::claim(&path));
            // Give the second agent time to look at the socket. Without the lock, it would remove the socket now.
            std::thread::sleep(Duration::from_millis(200));
            rustix::net::listen(&socket, 1).expect("it is bound");
            drop(starting);
            assert!(matches!(second.join().expect("no panic"), Err(Taken::ByAnAgent)));
        });
        assert!(path.exists());
    }

    #[test]
    fn deleted_sockets_are_restored() {
        let dir = Scratch::new("gone");
        let path = dir.0.join("run/s");
        fs::create_dir(dir.0.join("run")).expect("a folder in ours");
        let log = Log::start("test", LogFormat::Text).expect("a thread");
        let sockets = claim(&[&path]).expect("a free path");
        assert!(!sockets.restore(&log), "it is there");
        fs::remove_dir_all(dir.0.join("run")).expect("our own folder");
        assert!(sockets.restore(&log));
        assert!(sockets::connect(&path, ALIVE_WITHIN).is_ok());
        assert_eq!(fs::metadata(dir.0.join("run")).expect("a folder").mode() & 0o777, 0o700);
        // A socket that another agent has created there meanwhile is left alone.
        fs::remove_file(&path).expect("our own socket");
        let other = Listener::bind(&path).expect("a free path");
        assert!(!sockets.restore(&log));
        drop(sockets);
        assert!(path.exists());
        drop(other);
    }
}
