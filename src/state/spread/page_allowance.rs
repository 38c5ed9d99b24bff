//! Bounds the work that the pages of one datagram cause, besides that for their own entries. The rest of a page is fetched again.

use crate::bounded::LogSlot;
use crate::context::Context;
use crate::state::store::{Budget, Store};
use crate::wire::{StateHead, WholePage};

/// The work that the pages of the present datagram may still cause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PageAllowance {
    /// The entries that they may remove, besides one for each page and each of its entries.
    omitted: usize,
    /// The work with which a crowded store may free room for them.
    pub room: Budget,
}

impl PageAllowance {
    /// The allowance of each datagram, and of each page of a snapshot.
    pub const FULL: Self = Self { omitted: 64, room: Budget::new(384) };

    /// Whether no more room may be freed. A node that still copies its first state has no such bound.
    pub fn has_searched_enough(&self, cx: &Context) -> bool {
        self.room.left() == 0 && cx.is_member()
    }

    /// Returns the beginning of a page that omits no more of the entries held here than is allowed. Any beginning of a page
    /// is a page.
    pub(super) fn part_to_apply<'a>(&mut self, store: &Store, log: LogSlot, page: &WholePage<'a>) -> WholePage<'a> {
        let (StateHead { base, upto, .. }, free) = (page.head(), page.len() + 1);
        let versions = store.entries_after(log, base).map(|slot| store.get(slot).version());
        let mut held = versions.take_while(|version| *version <= upto);
        self.omitted -= held.by_ref().take(free + self.omitted).count().saturating_sub(free);
        held.next().map_or(*page, |too_many| page.up_to(too_many - 1))
    }
}
