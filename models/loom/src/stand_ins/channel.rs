//! Replaces a channel of `crossbeam-channel` with room for one token. It promises no more than acquire and release.

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering::{AcqRel, Acquire};

use loom::sync::atomic::AtomicBool;
use loom::sync::{Condvar, Mutex};

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TryRecvError {
    Empty,
    Disconnected,
}

#[derive(Debug, Default)]
struct Channel {
    is_full: AtomicBool,
    sleepers: Mutex<()>,
    filled: Condvar,
}

/// Either end of the channel.
#[derive(Clone, Debug)]
pub(crate) struct End<T>(Arc<Channel>, PhantomData<T>);

pub(crate) type Sender<T> = End<T>;
pub(crate) type Receiver<T> = End<T>;

pub(crate) fn bounded(capacity: usize) -> (Sender<()>, Receiver<()>) {
    assert_eq!(capacity, 1);
    let end = End(Arc::default(), PhantomData);
    (end.clone(), end)
}

impl End<()> {
    pub(crate) fn is_empty(&self) -> bool {
        !self.0.is_full.load(Acquire)
    }

    pub(crate) fn try_send(&self, (): ()) -> Result<(), bool> {
        self.0.is_full.compare_exchange(false, true, AcqRel, Acquire)?;
        let _sleepers = self.0.sleepers.lock().unwrap();
        self.0.filled.notify_all();
        Ok(())
    }

    pub(crate) fn try_recv(&self) -> Result<bool, bool> {
        self.0.is_full.compare_exchange(true, false, AcqRel, Acquire)
    }

    pub(crate) fn recv(&self) {
        while self.try_recv().is_err() {
            self.ready();
        }
    }

    /// Blocks until the token is there, and leaves it, like `Select::ready`.
    pub(crate) fn ready(&self) {
        let mut sleepers = self.0.sleepers.lock().unwrap();
        while self.is_empty() {
            sleepers = self.0.filled.wait(sleepers).unwrap();
        }
    }
}
