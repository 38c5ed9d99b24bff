//! Reads keys and surveys, and writes shared keys with further options.

use crate::bounded::EntrySlot;
use crate::events::StateRef;
use crate::node::Node;
use crate::state::{Coverage, Folding, Inability, SharedContribution, SharedValue, SharedWrite, StateView};
use crate::types::{Instant, MergeRule, NodeId, Refusal, Span};
use crate::wire::Progress;

impl Node {
    /// Returns the fingerprint of the replicated state. It covers the entries that are old enough to have reached every
    /// member, except for ephemeral entries of owners that are down. It is equal at two nodes that hold the same such
    /// entries, and agree on which members are up.
    #[doc(hidden)]
    #[must_use]
    pub const fn state_root(&self) -> u64 {
        self.states.root()
    }

    /// Returns [`Node::state_root`], computed anew from all entries. Tests use it to check the fingerprint that the
    /// node maintains.
    #[doc(hidden)]
    #[cfg(any(test, feature = "sim-hooks"))]
    #[must_use]
    pub fn state_root_anew(&self) -> u64 {
        self.states.store.recomputed_root()
    }

    /// Returns the value of an owner's key, if the owner is up or the value is one that outlives its owner.
    #[must_use]
    pub fn state(&self, now: Instant, owner: NodeId, key: &[u8]) -> Option<StateView<'_>> {
        let keys = self.states.reader();
        let view = |slot| keys.view_of(&self.states.chores, &self.cx, &self.members, now, slot);
        self.states.store.find(owner, key).and_then(view).or_else(|| view(keys.durable_value(owner, key)?))
    }

    /// Returns the writes of a durable attribute that this node holds, each with the process that has made it.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn durable_writes(&self, owner: NodeId, key: &[u8]) -> Vec<(crate::Stamp, Option<crate::BootId>)> {
        let (store, stored) = (&self.states.store, crate::state::encoding::DurableKey { owner, key }.stored());
        let slots = stored.iter().flat_map(|key| store.contributions(key)).filter(|slot| {
            !store.get(*slot).is_tombstone()
                && !store.is_held_back(*slot)
                && store.stamp_of(*slot).log().kind() == crate::state::store::LogKind::Values
        });
        slots
            .map(|slot| store.stamp_of(slot))
            .map(|stamp| (stamp, store.writer_of(stamp.log()).map(|it| it.boot)))
            .collect()
    }

    /// Returns the process that has written the entry in a slot of [`Node::next_state_from`], if that is in a writer's log.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn writer_at(&self, slot: u32) -> Option<crate::BootId> {
        let store = &self.states.store;
        store.writer_of(store.stamp_of(EntrySlot::new(slot)).log()).map(|writer| writer.boot)
    }

    #[cfg(feature = "sim-hooks")]
    pub(crate) fn watches_all_keys(&self) -> bool {
        self.states.listeners.watches.matches(&[])
    }

    /// Returns the value that this node has written to a key.
    #[doc(hidden)]
    #[must_use]
    pub fn own_state(&self, now: Instant, key: &[u8]) -> Option<StateView<'_>> {
        self.state(now, self.cx.me.id, key)
    }

    /// Returns the value that an event has reported, if it still is the latest.
    #[must_use]
    pub fn state_at(&self, now: Instant, changed: &StateRef) -> Option<StateView<'_>> {
        let view = self.states.reader().view_of(&self.states.chores, &self.cx, &self.members, now, changed.slot)?;
        let is_latest = (view.owner, view.life, view.version) == (changed.owner, changed.life, changed.version);
        (is_latest && view.key == changed.key.as_bytes()).then_some(view)
    }

    /// Returns the first key whose slot is `slot` or a later one, and its slot. To go through all keys, begin at 0, and
    /// continue with the slot after the returned one. Keys that are written meanwhile may be included or not.
    #[must_use]
    pub fn next_state_from(&self, now: Instant, slot: u32) -> Option<(u32, StateView<'_>)> {
        let mut slot = EntrySlot::new(slot);
        loop {
            slot = self.states.store.first_held_from(slot)?;
            if let Some(view) = self.states.reader().view_of(&self.states.chores, &self.cx, &self.members, now, slot) {
                return Some((slot.number(), view));
            }
            slot = slot.next();
        }
    }

    /// Returns the identity of this node's last write: owner, generation and version. With these, [`Node::survey`]
    /// finds out which members hold the write.
    ///
    /// For a shared key or a durable attribute, owner and generation identify a separate log of this process, and differ from the node's own.
    #[must_use]
    pub fn last_write(&self) -> (NodeId, u32, u64) {
        self.states.last_write(&self.cx, &self.members)
    }

    /// Returns the version up to which this node misses no write of an owner's generation. Writes that were
    /// overwritten, removed or have expired do not count as missing.
    #[doc(hidden)]
    #[must_use]
    pub fn watermark(&self, owner: NodeId, generation: u32) -> u64 {
        self.states.reader().watermark(owner, generation)
    }

    /// Returns the number of entries that are held (keys and tombstones), the number of their logs (one for each
    /// generation of an owner), and the number of bytes of all keys and values.
    #[doc(hidden)]
    #[must_use]
    pub const fn state_used(&self) -> (u32, u32, usize) {
        let store = &self.states.store;
        (store.len(), store.log_count(), store.bytes_used())
    }

    /// Writes a shared key that expires. All members remove the value `ttl` after the write, even if the writer has
    /// gone. A later write of a member that has seen this one replaces both the value and its time to live.
    ///
    /// An [addition](crate::SharedOp::Add) expires together with the earlier ones of this process that had a time to live: all
    /// of them count until `ttl` after the last. Those of other processes, and those without a time to live, stay.
    ///
    /// The time to live has whole milliseconds: at least one, and at most 2^32 - 1 (49 days).
    ///
    /// # Errors
    /// Returns a [`Refusal`] if the write cannot be carried out now. It is [`Refusal::OtherRule`] unless the write adds to a
    /// counter, or sets a key with the rule [`MergeRule::Conflict`] or [`MergeRule::Latest`].
    pub fn write_shared_with_ttl(&mut self, now: Instant, write: &SharedWrite<'_>, ttl: Span) -> Result<(), Refusal> {
        write.check_not_reserved()?;
        self.write_any_shared(now, write, Some(ttl), false)
    }

    /// Adds a value to a key with the rule [`MergeRule::Conflict`] without replacing its present values, as a
    /// concurrent writer would. This restores a conflict from a backup. Other operations are carried out as usual.
    ///
    /// # Errors
    /// Returns a [`Refusal`] if the write cannot be carried out now.
    #[doc(hidden)]
    pub fn write_shared_beside(
        &mut self,
        now: Instant,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        write.check_not_reserved()?;
        self.write_any_shared(now, write, ttl, true)
    }

    /// Writes a shared key, even a reserved one, which an export may have.
    pub(crate) fn write_any_shared(
        &mut self,
        now: Instant,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
        is_beside: bool,
    ) -> Result<(), Refusal> {
        self.set_now(now);
        let done = if is_beside {
            self.states.on_write_beside(&mut self.cx, &self.members, write, ttl)
        } else {
            write.apply(&mut self.states, &mut self.cx, &self.members, ttl)
        };
        self.report_changes();
        done
    }

    /// Tells the node the wall clock, in milliseconds since 1970. It dates the next durable attributes, and the writes of
    /// shared keys that come without [a time](SharedWrite::wall_ms), which says why that matters.
    pub fn set_wall_clock(&mut self, wall_ms: u64) {
        self.states.writers.set_wall_clock(wall_ms);
    }

    /// Returns the stamp under which the program sees the last write of this node.
    #[cfg(feature = "net")]
    pub(crate) fn last_shown_write(&self) -> crate::Stamp {
        let (owner, life, version) = self.last_write();
        self.states.store.shown(crate::Stamp { owner, life, version })
    }

    /// Returns the contributions of all writers to a shared key, in no particular order. Contributions that do not
    /// count any more are included until they are removed.
    pub fn shared_contributions<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.states.reader().shown_contributions(key)
    }

    /// Returns the value of a shared key and its merge rule, or `None` if nothing is held of the key. A key in conflict reads
    /// as in a view: as the value that was written last.
    #[must_use]
    pub fn shared<'a>(&'a self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        let (rule, value) = self.merged(key)?;
        Some((rule, if value == SharedValue::Conflict { self.states.reader().value_of_conflict(key) } else { value }))
    }

    /// Like [`Node::shared`], but returns [`SharedValue::Conflict`] for a key in conflict.
    #[must_use]
    pub fn merged<'a>(&'a self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        self.states.reader().shared(key)
    }

    /// Returns the elements of a set, in no particular order. An element that several members have added may occur
    /// repeatedly.
    pub fn shared_elements<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a [u8]> + 'a {
        self.states.reader().elements(key).map(|found| found.element)
    }

    /// Returns the status of *folding*, the compaction of shared keys.
    ///
    /// Each process that writes shared keys leaves entries in the store. When the store runs short of room, all members
    /// agree to merge them into one entry for each key. They wait for members that have been absent for less than
    /// [`down_retention`](crate::Config::down_retention), and writes are refused if the store fills up meanwhile.
    #[doc(hidden)]
    #[must_use]
    pub const fn folding(&self) -> Folding {
        self.states.folds.status()
    }

    /// Returns the members that cannot write the data of the last [`Node::survey_stored`] to disk. This node may be one
    /// of them.
    #[doc(hidden)]
    pub fn unable_to_store(&self) -> impl Iterator<Item = (NodeId, Inability)> + '_ {
        self.states.unable_to_store(&self.cx, &self.members, self.members.table.slot_numbers())
    }

    /// Returns the progress of the last survey, or `None` if there was none. This takes a look at each member.
    #[must_use]
    pub fn coverage(&self) -> Option<Coverage> {
        self.coverage_among(self.members.table.slot_numbers())
    }

    /// Like [`Node::coverage`], but only the members in these slots count as holders.
    pub(super) fn coverage_among(&self, slots: core::ops::Range<u32>) -> Option<Coverage> {
        // The few members that a stranded node reaches are not its cluster.
        let size = self.stranded().filter(|stranded| !stranded.counts_voters).map_or(0, |stranded| stranded.of);
        self.states.coverage(&self.cx, &self.members, slots, size)
    }

    /// Returns each member that is up, with its answer to the last survey, or `None` if it has not answered. This node
    /// comes first. The watermark in an answer reaches the version of the survey only if the member has confirmed all
    /// that the survey asks for.
    ///
    /// The node stores 64 distinct answers, plus one for each 16 members. Beyond that, members that hold the writes are
    /// shown with fingerprints of 0, and the rest as not having answered. This happens only in a large cluster whose
    /// data changes during the survey.
    #[doc(hidden)]
    pub fn surveyed(&self) -> impl Iterator<Item = (NodeId, Option<Progress>)> + '_ {
        let others = self.states.survey_answers(&self.members, self.members.table.slot_numbers());
        core::iter::once((self.cx.me.id, Some(self.states.own_progress(&self.members, self.rumors.root()))))
            .chain(others)
    }
}
