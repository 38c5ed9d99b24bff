//! Sends the rumors of a subscription to its client.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use bruit::Event;
use bruit_terminal::output;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_send_buffer_size;

use super::answers;
use crate::protocol::encoder::write_document;
use crate::protocol::framing::refusal;
use crate::protocol::sockets::Stream;
use crate::protocol::{Framing, RumorOrder, event};
use crate::running::clients::backlog::Backlog;
use crate::running::clients::lines::Taken;
use crate::running::clients::stream::{IDLE_MAX, LOOK_FOR_END, send, send_document};
use crate::running::shared::Shared;

/// The size of the socket's send buffer. Linux doubles it.
const SEND_BUFFER: usize = 96 << 10;
/// Its size when the agent ends. The difference is room for the last lines to a client that does not read.
const LAST_SEND_BUFFER: usize = 256 << 10;
/// How often a thread whose client does not read checks whether the agent ends.
const LOOK_FOR_CUT: Duration = Duration::from_millis(100);
/// How often a thread that keeps writing reads from its client. A system call for each rumor would cost too much.
const LOOK_FOR_REQUEST: Duration = Duration::from_millis(10);
/// The text in the only request that may follow a subscription.
const UNSUBSCRIBE: &[u8] = b"\"unsubscribe\"";

/// Sends each rumor of the topic, until the client unsubscribes or closes the connection.
pub fn rumors(
    mut stream: &Stream,
    shared: &Shared,
    topic: Option<&str>,
    order: RumorOrder,
    framing: Framing,
) -> io::Result<()> {
    let subscription = match answers::subscribe(shared, topic, order, framing) {
        Ok(subscription) => subscription,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let order = output::json(&order).trim_matches('"').into();
    let what = vec![("topic", topic.into()), ("order", order), ("buffer", shared.subscriptions.bytes_max.into())];
    let farewell = shared.connections.farewells.owe(&shared.cx.handle);
    send_document(&mut stream, &answers::subscribed(shared, what))?;
    let mut client = Subscriber::new(stream, &subscription.backlog)?;
    let mut spare = Vec::new();
    loop {
        match client.backlog.take(std::mem::take(&mut spare), LOOK_FOR_END) {
            Ok(Taken::One(chunk)) => {
                client.write(&chunk)?;
                if client.read_at.elapsed() >= LOOK_FOR_REQUEST {
                    client.read()?;
                }
                spare = chunk;
            }
            Ok(Taken::Lost(lost)) => {
                let mut report = Vec::new();
                write_document(&output::json(&event::document(&Event::Resync { lost })), framing, &mut report);
                client.write(&report)?;
            }
            Err(RecvTimeoutError::Timeout) if client.read()? => {}
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                return client.write(&farewell.encoded(framing));
            }
        }
    }
}

/// The connection to a subscriber. It never blocks in the kernel, so that the end of the agent can reach it.
struct Subscriber<'a> {
    stream: &'a Stream,
    backlog: &'a Backlog,
    /// The last bytes from the client.
    received: Vec<u8>,
    read_at: Instant,
}

impl<'a> Subscriber<'a> {
    fn new(stream: &'a Stream, backlog: &'a Backlog) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        // If the system refuses, a client that does not read may miss its last lines.
        let _ = set_socket_send_buffer_size(stream, SEND_BUFFER);
        Ok(Self { stream, backlog, received: Vec::new(), read_at: Instant::now() })
    }

    /// Writes all bytes. Fails if the client reads nothing for [`IDLE_MAX`].
    fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let mut full_since = None;
        while !bytes.is_empty() {
            match self.stream.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => (bytes, full_since) = (&bytes[written..], None),
                Err(error)
                    if is_transient(&error) && full_since.get_or_insert_with(Instant::now).elapsed() < IDLE_MAX =>
                {
                    self.wait_for_room();
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn wait_for_room(&self) {
        // After an error of either call, the next write will tell.
        let _ = poll(&mut [PollFd::new(self.stream, PollFlags::OUT)], Timespec::try_from(LOOK_FOR_CUT).ok().as_ref());
        if self.backlog.is_cut() {
            let _ = set_socket_send_buffer_size(self.stream, LAST_SEND_BUFFER);
        }
    }

    /// Closes the backlog if the client has unsubscribed. Returns `false` if it has closed its half of the connection.
    fn read(&mut self) -> io::Result<bool> {
        let mut bytes = [0; 64];
        self.read_at = Instant::now();
        let read = match self.stream.read(&mut bytes) {
            Ok(read) => read,
            Err(error) => return if is_transient(&error) { Ok(true) } else { Err(error) },
        };
        self.received.drain(..self.received.len().saturating_sub(UNSUBSCRIBE.len()));
        self.received.extend_from_slice(&bytes[..read]);
        if self.received.windows(UNSUBSCRIBE.len()).any(|text| text == UNSUBSCRIBE) {
            self.backlog.close();
        }
        Ok(read > 0)
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
