//! The control sockets of Windows: a TCP port on loopback, and a file that says how to use it.
//!
//! Every user of the host can connect to the port. So the file has two random passwords beside the number of the port.
//! The client sends the first one, or the agent closes the connection. The agent answers with the second one, so that
//! the client notices if the port belongs to another program by now.
//!
//! Everybody who can read the file can control the agent. By default it is in the user's folder for local data, which other
//! users cannot read.

use std::env;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::windows::io::{AsSocket, BorrowedSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A connection between an agent and a client.
pub type Stream = TcpStream;

/// The length of a password in hexadecimal digits.
const PASSWORD: usize = 64;
/// The greatest length of the file in bytes. A longer file is something else.
const FILE_MAX: u64 = 256;

/// Accepts connections on a control socket.
#[derive(Debug)]
pub struct Listener {
    tcp: TcpListener,
    access: Access,
}

/// The content of the file at the path of a control socket.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Access {
    port: u16,
    /// The password that a client sends.
    client: String,
    /// The password with which the agent answers.
    agent: String,
}

impl Access {
    /// Reads the file at `path`.
    fn read(path: &Path) -> io::Result<Self> {
        let mut text = String::new();
        fs::File::open(path)?.take(FILE_MAX).read_to_string(&mut text)?;
        let is_password = |word: &&str| word.len() == PASSWORD && word.bytes().all(|digit| digit.is_ascii_hexdigit());
        let mut words = text.split_whitespace();
        let port = words.next().and_then(|port| port.parse().ok());
        let client = words.next().filter(is_password);
        let agent = words.next().filter(is_password);
        match (port, client, agent, words.next()) {
            (Some(port), Some(client), Some(agent), None) => {
                Ok(Self { port, client: client.to_owned(), agent: agent.to_owned() })
            }
            _ => Err(io::Error::new(ErrorKind::InvalidData, "the file is not a control socket")),
        }
    }
}

impl Listener {
    /// Listens on a free port, and writes a new file at `path` that says how to connect.
    ///
    /// # Errors
    /// If the file exists or cannot be written, or if the system has no port.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let tcp = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        // A blocking `accept` would wait if the client has already disconnected, and all other clients would have to
        // wait too.
        tcp.set_nonblocking(true)?;
        let access = Access { port: tcp.local_addr()?.port(), client: password()?, agent: password()? };
        let mut file = OpenOptions::new().write(true).create_new(true).open(path)?;
        writeln!(file, "{} {} {}", access.port, access.client, access.agent)?;
        Ok(Self { tcp, access })
    }

    /// Whether the file at `path` leads to this listener.
    pub(crate) fn is_at(&self, path: &Path) -> bool {
        Access::read(path).is_ok_and(|access| access == self.access)
    }

    /// Accepts a client. Use [`admit`] before you read its requests.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`] if no client waits.
    pub fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        let (stream, addr) = self.tcp.accept()?;
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        Ok((stream, addr))
    }
}

impl AsSocket for Listener {
    fn as_socket(&self) -> BorrowedSocket<'_> {
        self.tcp.as_socket()
    }
}

/// Lets a client in if it sends the right password within `patience`.
///
/// # Errors
/// If it does not.
pub(crate) fn admit(listener: &Listener, mut client: &Stream, patience: Duration) -> io::Result<()> {
    client.set_read_timeout(Some(patience))?;
    client.set_write_timeout(Some(patience))?;
    expect(client, &listener.access.client)?;
    writeln!(client, "{}", listener.access.agent)
}

/// Returns the folders in which agents have their sockets by default.
pub fn folders() -> Vec<PathBuf> {
    vec![env::var_os("LOCALAPPDATA").map_or_else(env::temp_dir, PathBuf::from).join("bruit")]
}

/// Connects to an agent within `patience`.
///
/// # Errors
/// [`ErrorKind::NotFound`] if there is no file at `path`, [`ErrorKind::InvalidData`] if it is something else,
/// [`ErrorKind::ConnectionRefused`] if the agent has ended, and [`ErrorKind::TimedOut`] if it does not answer.
pub fn connect(path: &Path, patience: Duration) -> io::Result<Stream> {
    let access = Access::read(path)?;
    let ended = |_| io::Error::from(ErrorKind::ConnectionRefused);
    // Windows tries again for two seconds if nobody listens on a port, so a timeout means that the agent has ended. A
    // running agent whose process is slow has its connections accepted by the system.
    let stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, access.port).into(), patience).map_err(ended)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    let asked = writeln!(&stream, "{}", access.client).and_then(|()| expect(&stream, &access.agent));
    match asked {
        Err(error) if error.kind() == ErrorKind::TimedOut => Err(error),
        // Another program uses the port.
        Err(error) => Err(ended(error)),
        Ok(()) => Ok(stream),
    }
}

/// Reads a line, and returns an error unless it is this password.
fn expect(mut stream: &Stream, password: &str) -> io::Result<()> {
    let mut line = [0; PASSWORD + 1];
    stream.read_exact(&mut line)?;
    // Compare all bytes, so that the time does not show how many of them are right.
    let wrong = line.iter().zip(password.bytes().chain([b'\n'])).fold(0, |wrong, (a, b)| wrong | (a ^ b));
    if wrong == 0 { Ok(()) } else { Err(ErrorKind::PermissionDenied.into()) }
}

fn password() -> io::Result<String> {
    let mut bytes = [0; PASSWORD / 2];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Returns `None`: whoever knows the password of the agent has read its file, and may be trusted as its user is.
///
/// # Errors
/// Never.
pub const fn stranger(_stream: &Stream) -> io::Result<Option<u32>> {
    Ok(None)
}

/// Returns `None`: the process at the other end of a connection is not known.
pub const fn process_behind(_stream: &Stream) -> Option<u32> {
    None
}

/// Returns `false`: a client trusts the file at the path that its user has chosen.
pub const fn anybody_could_make(_path: &Path) -> bool {
    false
}
