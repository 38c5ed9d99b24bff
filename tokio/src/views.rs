//! The streams of views and of their differences. The thread that builds the views wakes their tasks.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bruit::net::{self, KeyChange, View};
use futures_core::Stream;

use crate::turns::in_turn;

/// The present view of a node, and then each next one; see [`net::Views`]. A slow reader skips some.
#[derive(Debug)]
pub struct Views(pub(crate) net::Views);

impl Views {
    /// Waits for the next view. Returns `None` when the node has ended.
    pub async fn next(&mut self) -> Option<View> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Views {
    type Item = View;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<View>> {
        in_turn(cx, |cx| self.0.poll_next(cx))
    }
}

/// The present attributes and shared keys with a prefix, and then their changes; see [`net::Watch`].
#[derive(Debug)]
pub struct Watch(pub(crate) net::Watch);

impl Watch {
    /// Waits for the next change. Returns `None` when the node has ended.
    pub async fn next(&mut self) -> Option<KeyChange> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Whether the changes that were returned so far add up to a view; see [`net::Watch::is_at_view`].
    #[must_use]
    pub fn is_at_view(&self) -> bool {
        self.0.is_at_view()
    }
}

impl Stream for Watch {
    type Item = KeyChange;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<KeyChange>> {
        in_turn(cx, |cx| self.0.poll_next(cx))
    }
}
