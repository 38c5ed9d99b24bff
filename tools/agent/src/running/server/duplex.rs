//! Gives a stream a second thread, which reads from the client. So the agent notices at once that a client has gone,
//! and never has to conclude it from a client that does not read.

use std::io::{self, BufReader};
use std::net::Shutdown;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::protocol::Refused;
use crate::protocol::framing::Line;
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::{next_line, send_document};
use crate::running::threads::{builder, no_thread};

/// The lines of a client. They end when it closes its sending side, or when the stream has ended.
pub type Lines<'a> = &'a mut dyn Iterator<Item = Line>;

/// Calls `read` on another thread and `send` on this one. Closes the connection when `send` returns.
pub fn run(
    reader: &mut BufReader<&Stream>,
    read: impl FnOnce(Lines<'_>) + Send,
    send: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let (mut stream, is_over) = (*reader.get_ref(), AtomicBool::new(false));
    thread::scope(|scope| {
        let read = || read(&mut std::iter::from_fn(|| next_line(reader, || is_over.load(Ordering::Relaxed))));
        if let Err(error) = builder("control").spawn_scoped(scope, read) {
            return send_document(&mut stream, &Refused::from(&no_thread(error)));
        }
        let sent = send();
        is_over.store(true, Ordering::Relaxed);
        // This wakes the other thread. Ignore an error: the client has gone.
        let _ = stream.shutdown(Shutdown::Both);
        sent
    })
}

/// Like [`run`], for a stream that takes no requests. Calls `at_end` when the client has closed its sending side.
pub fn send_only(
    reader: &mut BufReader<&Stream>,
    at_end: impl FnOnce() + Send,
    send: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let read = |lines: Lines<'_>| {
        lines.take_while(|line| matches!(line, Line::Text(_))).for_each(drop);
        at_end();
    };
    run(reader, read, send)
}
