//! Replaces the selector of `mio`, as far as a `Waker` wakes it.

use std::io;
use std::sync::Arc;

use loom::sync::{Condvar, Mutex};

pub(crate) struct Token;

#[derive(Clone, Debug, Default)]
pub(crate) struct Registry(Arc<(Mutex<bool>, Condvar)>);

impl Registry {
    /// Blocks until the waker was called, and consumes that call.
    pub(crate) fn poll(&self) {
        let mut is_woken = self.0.0.lock().unwrap();
        while !std::mem::take(&mut *is_woken) {
            is_woken = self.0.1.wait(is_woken).unwrap();
        }
    }
}

#[derive(Debug)]
pub(crate) struct Waker(Registry);

impl Waker {
    pub(crate) fn new(registry: &Registry, _: Token) -> io::Result<Self> {
        Ok(Self(registry.clone()))
    }

    pub(crate) fn wake(&self) -> io::Result<()> {
        let (is_woken, changed) = &*self.0.0;
        *is_woken.lock().unwrap() = true;
        changed.notify_one();
        Ok(())
    }
}
