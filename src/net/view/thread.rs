//! The thread that builds the views of a node. It sleeps until the event loop sends changes, and ends with the node.

use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::early::Early;
use super::mirror::Mirror;
use super::published::Published;
use crate::net::channels::calls::Caller;
use crate::net::channels::shared::Shared;
use crate::net::channels::view_batch::Batch;
use crate::net::channels::view_feed::FeedReader;
use crate::net::error::CommandError;
use crate::net::wakeups::mailbox::NoItem;
use crate::net::wall_clock::wall_ms;
use crate::state::{AttributeChange, WriteAll};
use crate::types::{Instant, Phase, Span};

/// The number of records for which the first batch has room.
const FIRST_BATCH: usize = 256;
/// After this many full batches in a row, the batch gets twice the room. So one batch comes to hold all that changes
/// while the thread has it, however fast the node changes.
const FULL_BATCHES: u32 = 8;
/// The highest number of attributes from before the join that one call writes, unless some were set together.
const EARLY_PER_CALL: usize = 256;
/// The time between two attempts to write the attributes from before the join, while the store has no room for them.
const RETRY: Span = Span::secs(1);

/// The parts of a node's views that the thread shares with the handles. They do not keep the node alive.
#[derive(Debug)]
pub(super) struct Common {
    pub shared: Arc<Shared>,
    pub state: Caller,
    pub feed: FeedReader,
    pub published: Arc<Published>,
    pub early: Mutex<Early>,
}

impl Common {
    pub(super) fn early(&self) -> MutexGuard<'_, Early> {
        self.early.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes ephemeral attributes: all of them, or none.
    pub(super) fn write_all<'a>(
        &self,
        changes: impl Iterator<Item = AttributeChange<'a>>,
        is_group: bool,
    ) -> Result<(), CommandError> {
        let changes: Vec<_> = changes.map(|(key, value)| (key.to_vec(), value.map(<[u8]>::to_vec))).collect();
        let (mut write, wall_ms) = (WriteAll::new(is_group), wall_ms());
        let written = self.state.call_in_steps(move |turn| {
            let change = |nth: usize| changes.get(nth).map(|(key, value)| (&key[..], value.as_deref()));
            turn.node.set_wall_clock(wall_ms);
            turn.node.write_some(turn.now, &mut write, change)
        });
        written?.map_err(CommandError::Refused)
    }

    /// Writes the attributes that have waited for the join.
    pub(super) fn write_early(&self, early: &mut Early) -> Result<(), CommandError> {
        if early.is_empty() {
            return Ok(());
        }
        let values = early.in_order().map(|(key, value)| (key.to_vec(), Some(value.to_vec())));
        let all: Vec<_> = early.removals.iter().map(|key| (key.clone(), None)).chain(values).collect();
        for some in all.chunks(if early.is_group { all.len() } else { EARLY_PER_CALL }) {
            self.write_all(some.iter().map(|(key, value)| (&key[..], value.as_deref())), early.is_group)?;
            some.iter().for_each(|(key, _)| early.forget(key));
        }
        early.clear();
        Ok(())
    }
}

/// The state of the thread.
pub(super) struct ViewThread {
    common: Arc<Common>,
    mirror: Mirror,
    /// The [revision](Early::revision) of the early attributes that the mirror has.
    revision: u64,
    /// The time of the next attempt to write the early attributes, if the last one has failed.
    retry_at: Option<Instant>,
    /// The number of full batches in a row.
    full_batches: u32,
    /// Whether the node has been a member since it last began to join.
    was_member: bool,
}

impl ViewThread {
    /// Builds views until the node ends.
    pub(super) fn run(common: Arc<Common>) {
        let mirror = Mirror::new(&common.shared);
        let mut thread = Self { common, mirror, revision: 0, retry_at: None, full_batches: 0, was_member: false };
        thread.take_early();
        let mut next = Some(Batch::new(FIRST_BATCH));
        while let Some(batch) = next {
            next = thread.exchange(batch).map(|batch| thread.take(batch));
        }
    }

    /// Lends the event loop a batch, and waits until it is filled. Returns `None` if the node has ended.
    fn exchange(&self, batch: Batch) -> Option<Batch> {
        let Common { shared, feed, .. } = &*self.common;
        feed.lend(shared, batch);
        let mut deadline = self.mirror.deadline().into_iter().chain(self.retry_at).min();
        loop {
            match feed.wait(deadline.map_or(Duration::MAX, |at| at.since(shared.now()).into())) {
                Ok(batch) => return Some(batch),
                Err(NoItem::Ended) => return None,
                Err(NoItem::Empty) => {
                    feed.requests.ask(shared);
                    deadline = None;
                }
            }
        }
    }

    /// Applies a batch, and publishes a view if it was the last. Returns the batch to fill next.
    fn take(&mut self, batch: Batch) -> Batch {
        self.mirror.apply(&batch);
        if !batch.is_last {
            self.full_batches += 1;
            let grows = batch.records.is_empty() || self.full_batches.is_multiple_of(FULL_BATCHES);
            return if grows { Batch::new(2 * batch.records.capacity()) } else { batch };
        }
        self.full_batches = 0;
        let now = batch.moment.now;
        self.was_member |= batch.is_joined;
        if !batch.is_joined {
            self.retry_at = None;
            if self.common.shared.vitals.phase() == Phase::Joining && core::mem::take(&mut self.was_member) {
                self.common.early().renew_given();
            }
        } else if self.retry_at.is_none_or(|at| at <= now) {
            self.retry_at = self.common.write_early(&mut self.common.early()).err().map(|_| now + RETRY);
        }
        if self.take_early() {
            // The attributes may have moved into the store after this batch was filled. A view would then lack them.
            self.common.feed.requests.ask(&self.common.shared);
        } else {
            let (view, is_new) = self.mirror.view(&batch.moment);
            self.common.published.publish(is_new.then_some(view), batch.request);
        }
        batch
    }

    /// Copies the early attributes into the mirror. Returns whether they have changed.
    fn take_early(&mut self) -> bool {
        let early = self.common.early();
        let has_changed = core::mem::replace(&mut self.revision, early.revision) != early.revision;
        if has_changed {
            self.mirror.set_early(early.in_order());
        }
        has_changed
    }
}

impl Drop for ViewThread {
    fn drop(&mut self) {
        self.common.published.end();
    }
}
