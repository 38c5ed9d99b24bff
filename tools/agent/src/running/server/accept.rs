//! Accepts clients on the control sockets, up to a limit. Each client gets one small thread, which cannot block the
//! node's loop.

use std::fs::File;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::connection;
use super::gate::Gate;
use super::socket::Sockets;
use crate::protocol::event::Level;
use crate::protocol::sockets::{self, Listener, Stream};
use crate::running::clients::quotas;
use crate::running::clients::stream::{ASKS_WITHIN, has_hung_up, refuse};
use crate::running::log::Log;
use crate::running::threads::{no_thread, thread};
use crate::terminal::failure::{Code, Failure};

/// How often to check that the sockets' files still exist.
const LOOK_AFTER: Duration = Duration::from_secs(5);
/// How long a client may take to authenticate.
const ADMITTED_WITHIN: Duration = Duration::from_secs(1);

/// A file descriptor held in reserve for when the process has run out of them. Without it the agent could not even
/// accept a client to refuse it, and the client would wait.
struct Spare(Option<File>);

impl Spare {
    fn new() -> Self {
        Self(File::open("/dev/null").ok())
    }
}

/// Accepts clients until the gate is closed, and then closes their connections.
pub fn serve(sockets: &Sockets, gate: &Arc<Gate>, log: &Log) {
    let mut listeners = sockets.listeners();
    let mut spare = Spare::new();
    let mut looked_after = Instant::now();
    while !gate.is_closed() {
        wait(&listeners, LOOK_AFTER);
        for listener in &listeners {
            accept_all(listener, gate, &mut spare, log);
        }
        if looked_after.elapsed() >= LOOK_AFTER {
            if sockets.restore(log) {
                listeners = sockets.listeners();
            }
            looked_after = Instant::now();
        }
    }
    gate.connections.slots.close_all();
}

/// Waits until a client can be accepted, but not longer than `patience`.
fn wait(listeners: &[Arc<Listener>], patience: Duration) {
    let mut ready: Vec<PollFd<'_>> = listeners.iter().map(|socket| PollFd::new(&**socket, PollFlags::IN)).collect();
    let patience = Timespec::try_from(patience).ok();
    if poll(&mut ready, patience.as_ref()).is_err_and(|error| error != Errno::INTR) {
        // The system is short of memory. There is nothing to do but wait.
        std::thread::sleep(LOOK_AFTER);
    }
}

fn accept_all(listener: &Arc<Listener>, gate: &Arc<Gate>, spare: &mut Spare, log: &Log) {
    loop {
        let error = match listener.accept() {
            Ok((stream, _)) => {
                begin(stream, listener, gate, log);
                continue;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => return,
            Err(error) => error,
        };
        if is_out_of_descriptors(&error) && spare.0.take().is_some() {
            if let Ok((stream, _)) = listener.accept() {
                let no = Failure::new(Code::Failed, format_args!("the agent cannot open another file: {error}"));
                quotas::log_refusal(log, &no);
                refuse(
                    &stream,
                    &no.advise("raise the limit on open files (`ulimit -n`) where the agent is started"),
                    ASKS_WITHIN,
                );
            }
            *spare = Spare::new();
        } else {
            // The client stays in the queue, so `accept` would fail again at once. Pause to save processor time.
            std::thread::sleep(Duration::from_millis(500));
            if spare.0.is_none() {
                *spare = Spare::new();
            }
            return;
        }
    }
}

/// Whether the process or the system can open no further file.
fn is_out_of_descriptors(error: &std::io::Error) -> bool {
    let error = Errno::from_io_error(error);
    #[cfg(unix)]
    let is_system_out = error == Some(Errno::NFILE);
    #[cfg(windows)]
    let is_system_out = false;
    error == Some(Errno::MFILE) || is_system_out
}

/// Answers a client on a separate thread, or tells it why this is not possible.
fn begin(stream: Stream, listener: &Arc<Listener>, gate: &Arc<Gate>, log: &Log) {
    let stream = Arc::new(stream);
    let (answered, shut) = (Arc::clone(&stream), Arc::clone(&stream));
    // Ignore an error of `shutdown`: the client has gone.
    let started = match gate.connections.slots.take(move |how| drop(shut.shutdown(how))) {
        Some(slot) => {
            if slot.has_displaced {
                log.say(Level::Warn, &quotas::displaced().cause);
            }
            let polled = Arc::clone(&stream);
            slot.set_has_gone(move || has_hung_up(&polled));
            let (listener, gate) = (Arc::clone(listener), Arc::clone(gate));
            let answer = move || {
                // On some systems, a connection inherits the mode of its listener, which does not block.
                let blocks = answered.set_nonblocking(false);
                if blocks.and_then(|()| sockets::admit(&listener, &answered, ADMITTED_WITHIN)).is_ok() {
                    connection::answer(&answered, &gate, &slot);
                }
            };
            thread("control", answer).map_err(no_thread)
        }
        None => Err(Failure::new(Code::Failed, "the agent cannot close connections as fast as new ones come")
            .advise("try again, and check whether its host is overloaded")),
    };
    if let Err(no) = started {
        quotas::log_refusal(log, &no);
        if sockets::admit(listener, &stream, ASKS_WITHIN).is_ok() {
            refuse(&stream, &no, ASKS_WITHIN);
        }
    }
}
