//! Reads the members and the zones, and removes lost zones.

#[cfg(feature = "net")]
use crate::members::table::MemberEntry;
use crate::members::{LOCAL_SLOT, MemberView, ZoneView};
use crate::node::Node;
use crate::state::announcements::Announcement;
use crate::types::{Instant, NodeId, Refusal};
use crate::wire::State;

impl Node {
    /// Removes all members of a permanently lost zone, as [`Input::Remove`](crate::Input::Remove) removes one.
    /// Returns their number, not
    /// counting those that have left already. Takes time in proportion to the members.
    ///
    /// # Errors
    /// [`Refusal::StillAlive`] if a member of the zone is up, and then none is removed. [`Refusal::UnknownMember`] if
    /// no member is in this zone, or the name is empty. Also if this node is no member.
    pub fn remove_zone(&mut self, now: Instant, zone: &str) -> Result<u32, Refusal> {
        self.remove_at_once(now, Some(zone))
    }

    /// Returns this node's own entry in the member table. Its incarnation is 0 until it has joined.
    #[must_use]
    pub fn me(&self) -> MemberView<'_> {
        self.members.view(LOCAL_SLOT)
    }

    /// Returns every member in the table, this node first.
    pub fn members(&self) -> impl Iterator<Item = MemberView<'_>> {
        self.members.table.slots().map(|slot| self.members.view(slot))
    }

    /// Returns the member with this id, if the table holds it.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<MemberView<'_>> {
        self.members.table.find(id).map(|slot| self.members.view(slot))
    }

    /// Returns the time of the last proof that a member is alive: an authentic datagram of its present instance, or an
    /// ack to an indirect probe. Returns `None` if there was none yet, for this node itself, and for unknown members.
    #[doc(hidden)]
    #[must_use]
    pub fn last_heard(&self, id: NodeId) -> Option<Instant> {
        let slot = self.members.table.find(id).filter(|slot| *slot != LOCAL_SLOT)?;
        Some(self.members.table.get(slot).heard_at).filter(|at| *at != Instant::ZERO)
    }

    /// Returns the highest packet counter in an authentic datagram of a member's present instance, or 0 if there is none.
    #[cfg(feature = "net")]
    pub(crate) fn packet_counter_of(&self, id: NodeId) -> u64 {
        self.members.table.find(id).map_or(0, |slot| self.members.table.get(slot).counter)
    }

    /// Returns the members that accuse a suspected member, as far as the table holds them. Returns none if the member
    /// is not suspected.
    #[doc(hidden)]
    pub fn accusers(&self, id: NodeId) -> impl Iterator<Item = MemberView<'_>> {
        let slot = self.members.table.find(id).filter(|slot| self.members.shown_state(*slot) == State::Suspect);
        let tags = slot.map_or(&[][..], |slot| self.members.suspicion(slot).accusers());
        tags.iter().filter_map(|tag| self.members.table.by_tag(*tag)).map(|slot| self.members.view(slot))
    }

    /// Returns the next slot of the member table that has changed since it was last returned, with the member that is
    /// there now. The member is `None` if the slot is free now. Returns `None` when there are no more changes.
    ///
    /// A program can keep a copy of the table up to date with this method. The cost depends on the number of changes,
    /// not on the size of the table. Slots are below [`Limits::members`](crate::Limits::members).
    #[doc(hidden)]
    pub fn poll_changed(&mut self) -> Option<(u32, Option<MemberView<'_>>)> {
        self.poll_changed_record().map(|(slot, record)| (slot, record.map(|(member, _)| member)))
    }

    /// Like [`Node::poll_changed`], but also returns the highest packet counter of the member.
    pub(crate) fn poll_changed_record(&mut self) -> Option<(u32, Option<(MemberView<'_>, u64)>)> {
        let slot = self.members.changed.pop()?;
        let member = self.members.table.at(slot);
        Some((slot.number(), member.map(|member| (self.members.view(slot), member.counter))))
    }

    /// Like [`Node::poll_changed`], but returns the whole entry.
    #[cfg(feature = "net")]
    pub(crate) fn poll_changed_entry(&mut self) -> Option<(u32, Option<MemberEntry<'_>>)> {
        let slot = self.members.changed.pop()?;
        let members = &self.members;
        let entry = members.table.at(slot).map(|member| MemberEntry {
            member: members.table.entry(slot),
            counter: member.counter,
            is_unreachable: members.zones.is_unreachable(slot),
        });
        Some((slot.number(), entry))
    }

    /// Returns the fingerprint of the membership. It is equal at two nodes that have the same members up, in the same
    /// incarnations. It only includes changes that are old enough to have reached all members.
    #[doc(hidden)]
    #[must_use]
    pub const fn membership_fingerprint(&self) -> u64 {
        self.members.fingerprint.root()
    }

    /// Returns the local health score of Lifeguard. A healthy node has 0; the maximum is
    /// [`Config::health_max`](crate::Config::health_max).
    #[doc(hidden)]
    #[must_use]
    pub const fn health(&self) -> u32 {
        self.members.health.score()
    }

    /// Returns the number of members that this node knows to be up, itself included. Members of an unreachable zone
    /// are not up.
    #[doc(hidden)]
    #[must_use]
    pub fn members_up(&self) -> u32 {
        self.members.reachable_count()
    }

    /// Returns all zones, and at the end the members that are in no zone, if there are any. Each takes a look at all
    /// members.
    #[doc(hidden)]
    pub fn zones(&self) -> impl Iterator<Item = ZoneView<'_>> {
        self.members.zone_views(&self.cx, self.members.table.slot_numbers())
    }

    /// Whether a member is shown as dead only because its zone cannot be reached at present. Such a member may be
    /// alive.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unreachable(&self, id: NodeId) -> bool {
        let slot = self.members.table.find(id);
        slot.is_some_and(|slot| self.members.zones.is_unreachable(slot))
    }

    /// Removes a dead member on the operator's command. This works even if the member table has forgotten it, as long
    /// as it is still a [listed voter](Node::seated_voters), is [missing](Node::stranded), or blocks the
    /// [compaction of shared keys](Node::folding).
    pub(crate) fn on_remove_command(&mut self, id: NodeId) -> Result<(), Refusal> {
        let is_awaited = self.states.store.has_shared_keys()
            && self.members.absences.since(&self.cx, &self.members.table, id, None).is_some();
        let mut result = self.members.on_remove_command(&mut self.cx, id);
        let is_forgotten = matches!(result, Err(Refusal::UnknownMember));
        // Even if the member is up, another instance with its name may block the compaction of shared keys.
        let is_namesake = result == Err(Refusal::StillAlive) && self.folding().waits_for == Some(id);
        let is_missing = is_forgotten && self.members.missing.is_missing(id);
        let ends_absence = is_awaited && (result.is_ok() || is_forgotten || is_namesake);
        if is_missing || ends_absence {
            self.members.give_up_absent(&self.cx, id);
            result = result.or(self.states.announce(&mut self.cx, &self.members, Announcement::Removed(id)));
        }
        let Self { cx, members, fences, .. } = self;
        if is_forgotten
            && fences.as_mut().is_some_and(|fences| fences.remove_forgotten_voters(cx, members, |voter| voter == id))
        {
            return Ok(());
        }
        result
    }
}
