//! Reads requests from the socket of a client, and writes answers and refusals.
//!
//! Neither has a time limit: a client may be busy for hours. The slots limit the number of clients, and each kind of
//! answer limits its memory.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde::Serialize;

use crate::protocol::Refused;
use crate::protocol::framing::{self, Line};
use crate::protocol::sockets::Stream;
use crate::terminal::failure::Failure;
use crate::terminal::output;

/// How long a refused client may take to send its request. Without this wait, the client would write to a closed
/// connection and never read the reason.
pub const ASKS_WITHIN: Duration = Duration::from_millis(50);
/// How often a thread that waits for its client looks for another reason to end.
pub const LOOK_FOR_END: Duration = Duration::from_secs(1);

/// Waits until a client has sent something or has gone, but not longer than `patience`. Returns whether it has.
pub fn is_readable(stream: &Stream, patience: Duration) -> bool {
    let ready = poll(&mut [PollFd::new(stream, PollFlags::IN)], Timespec::try_from(patience).ok().as_ref());
    // After another error, the attempt to read will tell.
    !matches!(ready, Ok(0) | Err(Errno::INTR))
}

/// Whether a client has closed both directions of its connection. Any thread can call this.
pub fn has_hung_up(stream: &Stream) -> bool {
    let mut polled = [PollFd::new(stream, PollFlags::IN)];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && polled[0].revents().contains(PollFlags::HUP)
}

/// Returns the next line from the client. Returns `None` at the end of the stream, after an error, or if `gives_up`
/// says so while the client is silent.
pub fn next_line(reader: &mut BufReader<&Stream>, gives_up: impl Fn() -> bool) -> Option<Line> {
    framing::next_line(reader, |stream| {
        // Windows does not wake a thread when its socket is shut down, so the thread looks from time to time.
        while !is_readable(stream, LOOK_FOR_END) {
            if gives_up() {
                return None;
            }
        }
        Some(())
    })
}

/// Writes bytes of an answer whose memory other clients may need. Each time the client has read nothing for
/// [`LOOK_FOR_END`], it calls `on_stall`, which can free that memory or fail the write.
pub fn write_yielding(
    mut stream: &Stream,
    mut bytes: &[u8],
    mut on_stall: impl FnMut() -> io::Result<()>,
) -> io::Result<()> {
    stream.set_write_timeout(Some(LOOK_FOR_END))?;
    while !bytes.is_empty() {
        match stream.write(bytes) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => bytes = &bytes[written..],
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => on_stall()?,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    stream.set_write_timeout(None)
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
