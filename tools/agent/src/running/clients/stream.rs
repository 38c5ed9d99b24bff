//! Writes answers and refusals to the socket of a client.

use std::io::{ErrorKind, Read, Write};
use std::net::Shutdown;
use std::time::{Duration, Instant};

use bruit_terminal::failure::Failure;
use bruit_terminal::output;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use crate::protocol::Refused;
use crate::protocol::sockets::Stream;

/// How long a refused client may take to send its request. Without this wait, the client would write to a closed
/// connection and never read the reason.
pub const ASKS_WITHIN: Duration = Duration::from_millis(50);
/// The agent closes a connection if the client sends no request for this long, or does not read the lines of its
/// subscription for this long.
pub const IDLE_MAX: Duration = Duration::from_secs(300);
/// How often the agent checks whether a client has gone while there is nothing to send to it.
pub const LOOK_FOR_END: Duration = Duration::from_secs(1);

/// Waits until a client has sent something or has gone, but not longer than `patience`. Returns whether it has.
pub fn is_readable(stream: &Stream, patience: Duration) -> bool {
    let ready = poll(&mut [PollFd::new(stream, PollFlags::IN)], Timespec::try_from(patience).ok().as_ref());
    // After an error, the attempt to read will tell.
    ready != Ok(0)
}

/// Whether the client of a subscription has closed the connection. Discards anything that it sends.
pub fn has_gone(mut stream: &Stream) -> std::io::Result<bool> {
    stream.set_read_timeout(Some(Duration::from_millis(1)))?;
    match stream.read(&mut [0; 64]) {
        Ok(read) => Ok(read == 0),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Ok(false),
        // A signal or a pause of the process interrupts a read with a timeout, and the kernel never repeats it.
        Err(error) if error.kind() == ErrorKind::Interrupted => Ok(false),
        Err(error) => Err(error),
    }
}

/// Tells a client why it is refused, and closes the writing half of the connection. Then reads what the client is still
/// sending, for at most `patience`.
pub fn refuse(stream: &Stream, why: &Failure, patience: Duration) {
    let end = Instant::now() + patience;
    let mut stream = stream;
    let line = format!("{}\n", output::json(&Refused::from(why)));
    // Ignore errors: the client may be gone.
    let _ = stream.set_write_timeout(Some(patience)).and_then(|()| stream.write_all(line.as_bytes()));
    let _ = stream.shutdown(Shutdown::Write);
    let mut unread = [0; 4 << 10];
    loop {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() || stream.set_read_timeout(Some(left)).is_err() {
            return;
        }
        match stream.read(&mut unread) {
            // The request is complete, so the client reads the answer now.
            Ok(read) if unread[..read].ends_with(b"\n") => return,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    }
}

/// Sends a document as one line.
pub fn send_document(out: &mut &Stream, document: &impl Serialize) -> std::io::Result<()> {
    send(out, &output::json(document))
}

/// Sends one line.
pub fn send(out: &mut &Stream, line: &str) -> std::io::Result<()> {
    out.write_all(format!("{line}\n").as_bytes())
}
