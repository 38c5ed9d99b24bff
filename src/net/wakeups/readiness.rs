//! Makes a file descriptor readable while something waits for the program. So the program can wait for its node with an
//! `epoll` of its own, or with an async runtime.
//!
//! The descriptor is the reading end of a pipe. The event loop writes into the pipe only if the reader has found
//! nothing to read, and so may sleep. While the reader is awake, it costs the loop no system call. In the other
//! direction, handles wake the loop in the same way: see `loop_waker.rs`.
//!
//! The loop never calls the `Waker` of a task, because that runs code of the runtime, which may lock or allocate.
//! `bruit-tokio` uses this pipe on Unix, and elsewhere a helper thread that blocks in `Waiter::wait`.

use core::fmt;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::sync::{Arc, OnceLock};

use mio::unix::pipe::{self, Receiver, Sender};

use crate::net::lock_free::atomic::{AtomicBool, AtomicUsize, fence};

/// The number of bytes that are taken out of the pipe at once. The pipe has one byte, or a few more if several threads
/// read.
const BYTES: usize = 64;

/// The signal of an event loop to a reader that sleeps on a file descriptor.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    /// The pipe. It exists only if the program has asked for the descriptor.
    pipe: OnceLock<(Sender, Receiver)>,
    /// Whether a reader has found nothing, and so may sleep.
    asleep: AtomicBool,
    /// The number of bytes that are in the pipe or about to be written.
    /// A byte can arrive after a reader has set `asleep`. The next reader must take it out, or the descriptor
    /// would stay readable although nothing waits.
    unread: AtomicUsize,
}

impl Signal {
    /// Makes the pipe, unless there is one already. It is readable at first, so that the reader looks for things that
    /// were queued earlier.
    pub(crate) fn open(&self) -> io::Result<()> {
        if self.pipe.get().is_none() {
            let (sender, receiver) = pipe::new()?;
            (&sender).write_all(&[0])?;
            // If another thread was faster, its pipe stays, and this one is closed.
            self.pipe.get_or_init(|| {
                self.unread.store(1, SeqCst);
                (sender, receiver)
            });
        }
        Ok(())
    }

    /// Makes the descriptor readable if the reader may sleep. Call this after something was queued for the reader.
    pub(crate) fn raise(&self) {
        // The event loop queues something before it reads `asleep`, and the reader sets `asleep` before it looks at the
        // queues again. The two fences put these accesses into one order. So the loop sees that the reader may sleep,
        // or the reader finds what was queued.
        fence(SeqCst);
        if self.asleep.load(Relaxed) && self.asleep.swap(false, SeqCst) {
            let pipe = self.pipe.get();
            debug_assert!(pipe.is_some(), "only a reader of the pipe sets `asleep`");
            if let Some((sender, _)) = pipe {
                self.unread.fetch_add(1, SeqCst);
                // This fails only if the pipe is full, and then it is readable.
                if (&*sender).write(&[0]).is_err() {
                    self.unread.fetch_sub(1, SeqCst);
                }
            }
        }
    }

    /// Takes an item by calling `take`. If there is none, makes the descriptor unreadable until the next item is
    /// queued.
    pub(crate) fn take_or_lower<T>(
        &self,
        mut take: impl FnMut() -> Option<T>,
        has_ended: impl Fn() -> bool,
    ) -> Option<T> {
        let item = take();
        if item.is_some() || !self.lower() {
            return item;
        }
        // Check again: the event loop gives no signal for an item that it queued just before `lower`. More items may
        // follow that one, so make the descriptor readable again. It also stays readable when the node has ended.
        let late = take();
        if late.is_some() || has_ended() {
            self.raise();
        }
        late
    }

    /// Makes the descriptor unreadable, because the reader has found nothing. Returns `true` if the reader must look
    /// once more, since something may have come in the meantime. Returns `false` if nobody has asked for the
    /// descriptor, or it was unreadable already.
    pub(crate) fn lower(&self) -> bool {
        let Some((_, receiver)) = self.pipe.get() else { return false };
        if self.asleep.load(SeqCst) && self.unread.load(SeqCst) == 0 {
            return false;
        }
        // This fails only if the pipe is empty already.
        let read = (&*receiver).read(&mut [0; BYTES]).unwrap_or(0);
        self.unread.fetch_sub(read, SeqCst);
        self.asleep.store(true, SeqCst);
        fence(SeqCst);
        true
    }
}

/// A file descriptor that is readable while something waits for the program, for `epoll` and for async runtimes. See
/// [`Handle::readiness`](crate::net::Handle::readiness).
///
/// Do not read from the descriptor: [`Handle::try_next`](crate::net::Handle::try_next) does that. The descriptor stays
/// valid after the node has ended, and does not keep the node from ending.
pub struct Readiness(Arc<Signal>);

impl Readiness {
    pub(crate) fn new(signal: &Arc<Signal>) -> io::Result<Self> {
        signal.open()?;
        Ok(Self(Arc::clone(signal)))
    }
}

impl AsFd for Readiness {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let (_, receiver) = self.0.pipe.get().expect("the pipe was made before this value, and stays");
        receiver.as_fd()
    }
}

impl AsRawFd for Readiness {
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}

impl fmt::Debug for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Readiness").field(&self.as_raw_fd()).finish()
    }
}

#[cfg(test)]
mod tests {
    use core::sync::atomic::AtomicU64;
    use core::time::Duration;

    use mio::unix::SourceFd;
    use mio::{Events, Interest, Poll, Token};

    use super::*;

    /// Returns a selector that watches the descriptor of an open signal, as a program does.
    fn watching(signal: &Signal) -> Poll {
        let poll = Poll::new().expect("a selector");
        let (_, receiver) = signal.pipe.get().expect("it is open");
        let fd = receiver.as_raw_fd();
        poll.registry().register(&mut SourceFd(&fd), Token(1), Interest::READABLE).expect("a pipe can be watched");
        poll
    }

    fn is_readable(signal: &Signal) -> bool {
        // A new selector reports the present state of the descriptor, and not only changes.
        let mut events = Events::with_capacity(1);
        watching(signal).poll(&mut events, Some(Duration::ZERO)).expect("the selector works");
        !events.is_empty()
    }

    #[test]
    fn only_a_sleeping_reader_is_signalled() {
        let signal = Signal::default();
        signal.raise();
        assert!(!signal.lower(), "nobody has asked for a descriptor");
        signal.open().expect("a pipe");
        assert!(is_readable(&signal), "something may have waited before");
        signal.raise();
        assert!(
            signal.lower() && !is_readable(&signal),
            "one byte, since nothing is written while the reader is awake"
        );
        assert!(!signal.lower(), "it is unreadable already");
        signal.raise();
        signal.raise();
        assert!(is_readable(&signal));
        assert!(signal.lower() && !is_readable(&signal));
    }

    #[test]
    fn a_late_byte_does_not_keep_the_descriptor_readable() {
        let signal = Signal::default();
        signal.open().expect("a pipe");
        assert!(signal.lower());
        signal.raise();
        // A reader has emptied the pipe just before the byte came, and takes its next step only now.
        signal.asleep.store(true, SeqCst);
        assert!(is_readable(&signal));
        assert!(signal.lower() && !is_readable(&signal));
    }

    #[test]
    fn no_signal_is_missed_by_a_reader_that_falls_asleep() {
        const ITEMS: u64 = if cfg!(miri) { 20 } else { 5_000 };
        let signal = Signal::default();
        signal.open().expect("a pipe");
        let (queued, read) = (AtomicU64::new(0), AtomicU64::new(0));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for item in 1..=ITEMS {
                    queued.store(item, Relaxed);
                    signal.raise();
                    while read.load(Relaxed) < item {
                        std::thread::yield_now();
                    }
                }
            });
            let (mut poll, mut events) = (watching(&signal), Events::with_capacity(1));
            let is_new = || queued.load(Relaxed) > read.load(Relaxed);
            while read.load(Relaxed) < ITEMS {
                let found = is_new() || signal.lower() && is_new();
                if !found {
                    // A missed signal would make the reader sleep for the whole minute.
                    poll.poll(&mut events, Some(Duration::from_secs(60))).expect("the selector works");
                    assert!(!events.is_empty(), "item {} was missed", queued.load(Relaxed));
                }
                read.store(queued.load(Relaxed), Relaxed);
            }
        });
    }
}
