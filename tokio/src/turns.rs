//! Keeps a busy stream from starving the other tasks of its thread.

use std::task::{Context, Poll, ready};

use tokio::task::coop;

/// Calls `poll`, but lets other tasks run from time to time, even if it always has an item.
#[inline]
pub(crate) fn in_turn<T>(cx: &mut Context<'_>, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
    let budget = ready!(coop::poll_proceed(cx));
    let item = ready!(poll(cx));
    budget.made_progress();
    Poll::Ready(item)
}
