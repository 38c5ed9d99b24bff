//! A queue that a thread can block on, and a task can poll. The event loop never touches it.

use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use crate::questions::QuestionError;

/// The items for one reader, and the result of the call that has created the reader.
#[derive(Debug)]
pub(super) struct Inbox<T> {
    content: Mutex<Content<T>>,
    changed: Condvar,
}

#[derive(Debug)]
pub(super) struct Content<T> {
    /// The number of answers that are still to come, 0 for a topic, or the error. `None` until the node has got the call.
    pub start: Option<Result<u32, QuestionError>>,
    pub items: VecDeque<T>,
    /// Whether no further item will come, or the reader is gone.
    pub is_closed: bool,
    waker: Option<Waker>,
}

impl<T> Content<T> {
    pub(super) fn start(&mut self) -> Poll<Result<u32, QuestionError>> {
        self.start.or(self.is_closed.then_some(Err(QuestionError::Stopped))).map_or(Poll::Pending, Poll::Ready)
    }

    pub(super) fn pop(&mut self) -> Poll<Option<T>> {
        if self.items.is_empty() && !self.is_closed { Poll::Pending } else { Poll::Ready(self.items.pop_front()) }
    }
}

impl<T> Inbox<T> {
    pub(super) fn new() -> Self {
        let content = Content { start: None, items: VecDeque::new(), is_closed: false, waker: None };
        Self { content: Mutex::new(content), changed: Condvar::new() }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Content<T>> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_ended(&self) -> bool {
        let content = self.lock();
        content.is_closed && content.items.is_empty()
    }

    /// Changes the content, and wakes the threads that wait. The task that waits is added to `wakers`, so that the caller
    /// can wake it when it holds no lock.
    pub(super) fn change(&self, wakers: &mut Vec<Waker>, change: impl FnOnce(&mut Content<T>)) {
        let mut content = self.lock();
        change(&mut content);
        wakers.extend(content.waker.take());
        drop(content);
        self.changed.notify_all();
    }

    /// Waits until `read` is ready, but not longer than `timeout`.
    pub(super) fn wait<R>(&self, timeout: Duration, mut read: impl FnMut(&mut Content<T>) -> Poll<R>) -> Poll<R> {
        let mut result = Poll::Pending;
        drop(self.changed.wait_timeout_while(self.lock(), timeout, |content| {
            result = read(content);
            result.is_pending()
        }));
        result
    }

    /// Calls `read`. Unless it is ready, the task is woken by the next change.
    pub(super) fn poll<R>(&self, cx: &Context<'_>, read: impl FnOnce(&mut Content<T>) -> Poll<R>) -> Poll<R> {
        let mut waker = Some(cx.waker().clone());
        let mut content = self.lock();
        let result = read(&mut content);
        if result.is_pending() {
            // The former waker is dropped after the lock.
            core::mem::swap(&mut content.waker, &mut waker);
        }
        result
    }
}
