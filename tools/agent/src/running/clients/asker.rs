//! Tells whether the client that sent a request is still connected. If not, the agent can stop working on a long
//! answer.

#[cfg(unix)]
use std::io::Write;

use crate::protocol::sockets::Stream;

/// The client that sent a request and waits for the answer.
#[derive(Clone, Copy, Debug)]
pub struct Asker<'a>(&'a Stream);

/// Tells a connection from all others that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientId(usize);

impl<'a> Asker<'a> {
    /// Returns the client at the other end of `stream`.
    pub const fn new(stream: &'a Stream) -> Self {
        Self(stream)
    }

    /// Returns the id of the connection: the address of its stream, which stays in place while it is served.
    pub fn id(&self) -> ClientId {
        ClientId(std::ptr::from_ref(self.0).addr())
    }

    /// Whether the client has closed the connection. A client that has shut down only its sending side still reads its
    /// answer, and counts as connected.
    #[cfg(unix)]
    pub fn has_gone(&self) -> bool {
        // An empty write sends nothing, but fails if the other end is closed.
        let mut stream = self.0;
        stream.write(&[]).is_err()
    }

    /// Whether the client has closed the connection, or its sending side: TCP does not tell the two apart.
    #[cfg(windows)]
    pub fn has_gone(&self) -> bool {
        // Without this, `peek` would wait for the next request.
        let waits = self.0.set_nonblocking(true).and_then(|()| self.0.peek(&mut [0]));
        let restored = self.0.set_nonblocking(false);
        let is_open = match waits {
            Ok(read) => read > 0,
            Err(error) => error.kind() == std::io::ErrorKind::WouldBlock,
        };
        !is_open || restored.is_err()
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::net::Shutdown;
    use std::time::Duration;

    #[test]
    fn only_fully_closed_clients_have_gone() {
        let (agent, client) = Stream::pair().expect("sockets");
        let asker = Asker::new(&agent);
        assert!(!asker.has_gone());
        client.shutdown(Shutdown::Write).expect("it is open");
        assert!(!asker.has_gone());
        drop(client);
        // Try again for a while: another test may be starting a process, which holds a copy of every socket for a
        // moment.
        for _ in 0..1_000 {
            if asker.has_gone() {
                return;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("the client is closed, and seems to be connected");
    }
}
