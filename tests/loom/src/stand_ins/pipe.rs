//! Replaces a pipe of `mio`, and tokio's `Receiver` for its reading end.
//!
//! The reactor is edge-triggered: it learns only that an empty pipe got a byte, and only if a byte is still there.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, Read, Stdin, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::task::{Poll, Waker};

use loom::sync::Mutex;

#[derive(Debug, Default)]
struct State {
    bytes: usize,
    /// Whether the pipe has become readable since the reactor last ran.
    has_edge: bool,
    /// The readiness that the reactor has cached, and the number of events that have set it.
    is_ready: bool,
    events: u64,
    tasks: Vec<Waker>,
}

impl State {
    fn run_reactor(&mut self) {
        if std::mem::take(&mut self.has_edge) && self.bytes > 0 {
            (self.is_ready, self.events) = (true, self.events + 1);
        }
    }
}

thread_local! {
    /// The pipe that was made last. A real descriptor cannot refer to it, so [`Watched`] takes it from here.
    static LAST: RefCell<Option<Arc<Mutex<State>>>> = const { RefCell::new(None) };
}

#[derive(Debug)]
pub(crate) struct Sender(Arc<Mutex<State>>);

/// The standard input only supplies a descriptor. It is never read.
#[derive(Debug)]
pub(crate) struct Receiver(Arc<Mutex<State>>, Stdin);

pub(crate) fn new() -> io::Result<(Sender, Receiver)> {
    let state = Arc::new(Mutex::new(State::default()));
    LAST.set(Some(Arc::clone(&state)));
    Ok((Sender(Arc::clone(&state)), Receiver(state, io::stdin())))
}

impl Write for &Sender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.0.lock().unwrap();
        state.has_edge |= state.bytes == 0;
        state.bytes += bytes.len();
        state.tasks.drain(..).for_each(Waker::wake);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for &Receiver {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.0.lock().unwrap();
        let read = state.bytes.min(buffer.len());
        state.bytes -= read;
        if read == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(read) }
    }
}

impl AsFd for Receiver {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.1.as_fd()
    }
}

/// The reading end as the reactor of tokio watches it.
#[derive(Debug)]
pub(crate) struct Watched(Arc<Mutex<State>>);

impl Watched {
    pub(crate) fn from_owned_fd(_: OwnedFd) -> io::Result<Self> {
        Ok(Self(LAST.take().expect("a pipe was made")))
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        poll_fn(|cx| {
            let mut state = self.0.lock().unwrap();
            state.run_reactor();
            if state.is_ready {
                return Poll::Ready(Ok(()));
            }
            state.tasks.push(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Calls `read` if the pipe is ready. If `read` fails, clears the readiness, unless an event has come meanwhile.
    pub(crate) fn try_io<T>(&self, read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let events_before = {
            let state = self.0.lock().unwrap();
            state.is_ready.then_some(state.events).ok_or(io::ErrorKind::WouldBlock)?
        };
        read().inspect_err(|_| {
            let mut state = self.0.lock().unwrap();
            state.run_reactor();
            state.is_ready &= state.events != events_before;
        })
    }
}
