//! Builds the views of a simulated node: with the feed and the mirror of a real one, but without a thread.

use core::fmt;

use super::View;
use super::mirror::Mirror;
use crate::members::table::MemberEntry;
use crate::net::channels::view_feed::{Batch, FeedReader, FeedWriter, MemberRecord, Moment, feed};
use crate::node::Node;
use crate::types::Instant;

/// The number of records for which the first batch has room. It is low, so that changes take several batches.
const FIRST_BATCH: usize = 4;

/// Both ends of the way from a node to its views.
pub struct Follower {
    reader: FeedReader,
    writer: FeedWriter,
    mirror: Mirror,
    view: View,
}

impl fmt::Debug for Follower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follower").finish_non_exhaustive()
    }
}

impl Follower {
    /// Starts with a view that has only the node itself.
    pub fn new(node: &Node) -> Self {
        let (reader, writer) = feed(node.params().limits(), std::sync::Arc::default());
        reader.requests.want_all();
        reader.ask_directly();
        reader.lend_directly(Batch::new(FIRST_BATCH));
        let mut mirror = Mirror::of(MemberRecord::of(&node.me()));
        let (view, _) = mirror.view(&Moment::START);
        Self { reader, writer, mirror, view }
    }

    /// Notes a change of the member table.
    pub fn note_member(&mut self, slot: u32, entry: Option<&MemberEntry<'_>>) {
        self.writer.note_member(slot, entry);
    }

    /// Brings the view up to date, after the node has handled an input.
    pub fn follow(&mut self, now: Instant, node: &mut Node) {
        if self.mirror.deadline().is_some_and(|at| at <= now) {
            self.reader.ask_directly();
        }
        loop {
            while self.writer.send(|| now, node) {}
            let Some(batch) = self.reader.take_filled() else { return };
            self.mirror.apply(&batch);
            if batch.is_last {
                (self.view, _) = self.mirror.view(&batch.moment);
            }
            let is_too_small = !batch.is_last && batch.records.is_empty();
            self.reader.lend_directly(if is_too_small { Batch::new(2 * batch.records.capacity()) } else { batch });
        }
    }

    /// Returns the last view.
    pub const fn view(&self) -> &View {
        &self.view
    }
}
