//! Makes room in the member table: forgets members that are down, after a time or when newcomers need their slots, and
//! refuses newcomers if there is no room.

use super::changes::MembershipChange;
use super::tags::{TagsError, encode_tags};
use super::{LOCAL_SLOT, Roster, Table};
use crate::bounded::MemberSlot;
use crate::config::Identity;
use crate::context::{Context, Sender, Timer};
use crate::events::{Capacity, Event};
use crate::members::Members;
use crate::types::{ConfigError, Incarnation, NodeId, Phase, Span};
use crate::wire::{Claim, PROTOCOL, Profile, State};

/// The maximum number of members that are probed at once because they have been silent for long.
const PROBED_MAX: usize = 4;
/// The maximum number of members among which they are chosen.
const CANDIDATES_MAX: usize = 256;
/// The maximum number of recently changed members that [`Members::replace_newcomer`] considers for eviction.
const NEWCOMERS_MAX: usize = 64;

/// The number of members that are forgotten in one call, and the pause before the next ones.
const FORGOTTEN_AT_ONCE: usize = 16;
const FORGOTTEN_APART: Span = Span::millis(1);

/// The room that the members that are up take in the table. The others give way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoomTaken {
    pub members: u32,
    /// The length of their names, zones and tags.
    pub text_bytes: u32,
}

impl Table {
    pub(crate) fn room_taken(&self, roster: &Roster) -> RoomTaken {
        RoomTaken { members: roster.up_len() + 1, text_bytes: roster.texts_up() + self.text_len(LOCAL_SLOT) }
    }

    /// Warns if the table or the memory for texts has become nearly full. `before` is [`Self::room_taken`] before the last
    /// change.
    pub(crate) fn warn_when_filling(&self, cx: &mut Context, roster: &Roster, before: RoomTaken) {
        let after = self.room_taken(roster);
        cx.warn_once(Capacity::Members, before.members, after.members, self.capacity());
        cx.warn_once(Capacity::TextBytes, before.text_bytes, after.text_bytes, self.text_bytes().1);
    }
}

impl Members {
    /// Adds a newcomer to the table. If there is no room, evicts members that are down, in the order in which they went
    /// down.
    pub(crate) fn insert(&mut self, cx: &mut Context, profile: &Profile<'_>) -> Result<MemberSlot, Capacity> {
        loop {
            let inserted = self.table.insert(profile);
            let may_evict = inserted.is_err() && self.changes.has_room();
            let evicted = may_evict.then(|| self.roster.first_down()).flatten();
            let Some(slot) = evicted else { return inserted };
            self.evict(cx, slot);
        }
    }

    /// Makes room for the name, zone and tags of a member's next generation, which take `text_len` bytes. If necessary,
    /// evicts other members that are down, in the order in which they went down. Returns whether there is room.
    pub(crate) fn make_room_for_next_profile(&mut self, cx: &mut Context, slot: MemberSlot, text_len: usize) -> bool {
        loop {
            let enough = text_len <= self.table.room_for_next_profile(slot);
            if enough || !self.changes.has_room() {
                return enough;
            }
            let others = self.roster.earliest_down().filter(|other| *other != slot);
            let Some(first) = others.min_by_key(|other| (self.table.get(*other).settles_or_down_at, *other)) else {
                return false;
            };
            self.evict(cx, first);
        }
    }

    /// Arms the timer that forgets members after they have been down for `down_retention`. It is set for the member
    /// that went down first, so one timer is enough for all members.
    pub(crate) fn arm_forget(&mut self, cx: &mut Context) {
        match self.roster.first_down() {
            Some(slot) => {
                // Members that wait for their batch must not look like a lack of processor time.
                let due = self.table.get(slot).settles_or_down_at + cx.params.down_retention;
                cx.arm(Timer::Forget, due.max(cx.now()));
            }
            None => cx.disarm(Timer::Forget),
        }
    }

    /// Forgets the next batch of members that have been down for long enough.
    pub(crate) fn on_forget_timer(&mut self, cx: &mut Context) {
        let (now, retention) = (cx.now(), cx.params.down_retention);
        for _ in 0..FORGOTTEN_AT_ONCE {
            let first = self.roster.first_down();
            let Some(slot) = first.filter(|slot| self.table.get(*slot).settles_or_down_at + retention <= now) else {
                return self.arm_forget(cx);
            };
            self.forget(cx, slot);
        }
        if self.roster.down_len() > 0 {
            cx.arm(Timer::Forget, now + FORGOTTEN_APART);
        }
    }

    /// Counts and reports a node that was refused as a member, because the table is full and no member that is down
    /// could be evicted (rule R28 in `CONTRIBUTING.md`).
    pub(crate) fn refuse_member(&mut self, cx: &mut Context, refused: NodeId, capacity: Capacity) {
        cx.counters.members_refused += 1;
        let table = &self.table;
        // `limits.text_bytes` is an average per member, so report the average use.
        let (used, max) = match capacity {
            Capacity::TextBytes => (table.text_bytes().0 / table.len(), table.text_bytes().1),
            Capacity::Members | Capacity::Origins => (table.len(), table.capacity()),
        };
        let was_reported = cx.report_full(self.table.named(refused), capacity, used, max);
        if was_reported && capacity == Capacity::Members {
            self.probe_longest_silent(cx);
        }
    }

    /// Forgets a member that is down, earlier than usual, to make room for a live member.
    fn evict(&mut self, cx: &mut Context, slot: MemberSlot) {
        cx.counters.down_evicted += 1;
        self.absences.note_displaced(cx, &self.table, slot);
        self.forget(cx, slot);
    }

    /// Removes a member that is down from the table. It becomes a [former member](crate::members::away::former).
    pub(crate) fn forget(&mut self, cx: &mut Context, slot: MemberSlot) {
        debug_assert!(!self.table.get(slot).state.is_up(), "only members that are down are forgotten");
        let forgotten = self.table.member_ref(cx, slot);
        self.note_forgetting(slot);
        self.former.forget_slot(&self.table, slot);
        self.free_slot(cx, slot);
        cx.emit(Event::Forgotten(forgotten));
    }

    /// Removes the member at a slot from the table, with its probe, its suspicion and all other state about it.
    pub(crate) fn free_slot(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        self.end_probe_of(cx, slot);
        self.end_suspicion(cx, slot);
        self.gossip.forget(slot);
        self.remove_from_fingerprint(now, slot);
        let was_up = self.roster.is_up(slot);
        let table = &self.table;
        self.roster.count_texts(table, slot, was_up, false);
        self.roster.remove(slot, |other| table.get(other).settles_or_down_at);
        self.update_cluster_timing(cx);
        let id = self.table.get(slot).id;
        self.graph.note_change(id, was_up, false);
        self.update_zone(cx, slot, false);
        self.zones.forget_member(slot);
        self.changes.note(MembershipChange::Forgotten(id, slot));
        self.arm_forget(cx);
        if let Some(sealer) = &mut self.sealer {
            sealer.note_departure(slot, self.table.get(slot).boot);
        }
        self.table.remove(slot);
        self.note_changed(slot);
        debug_assert_eq!(self.roster.listed_count() + 1, self.table.len());
    }

    /// Returns the capacity that is too small to admit the sender of a hello, or `None` if there is room or a down
    /// member can be evicted. The sender's name, zone and tags are assumed to be as long as this node's.
    pub(crate) fn missing_capacity_for(&self, sender: Sender) -> Option<Capacity> {
        let own = self.table.own_profile().text_len();
        let has_room = self.table.find(sender.id).is_some() || self.roster.down_len() > 0;
        if has_room { None } else { self.table.missing_capacity(own) }
    }

    /// Probes the longest-silent members after a joiner was refused, because one of them may have left unnoticed.
    ///
    /// A node that fails its admission check sends leave messages only to the members in its own table. If this node is
    /// not among them, it keeps a slot for the node that has left.
    fn probe_longest_silent(&mut self, cx: &mut Context) {
        let now = cx.now();
        if cx.phase() != Phase::Joined || !self.admission.is_recent(now, self.settle_time()) {
            return;
        }
        // In a large cluster, each refusal looks at another part of the members.
        let parts = self.roster.up().len().div_ceil(CANDIDATES_MAX);
        let nth = if parts > 1 { cx.rng.below(parts as u32) as usize } else { 0 };
        for _ in 0..PROBED_MAX {
            let part = self.roster.up().chunks(CANDIDATES_MAX).nth(nth).unwrap_or_default();
            let candidates = part.iter().copied().filter(|slot| self.table.get(*slot).probe.is_none());
            if let Some(slot) = candidates.min_by_key(|slot| self.table.get(*slot).heard_at) {
                self.probe(cx, slot);
            }
        }
    }

    /// Makes room for `newcomer` in a full table by evicting a member that has only just joined and has a higher id.
    /// All tables thus keep the same members, in whatever order they hear of them. Returns whether there is room now.
    pub(crate) fn replace_newcomer(&mut self, cx: &mut Context, newcomer: NodeId, capacity: Capacity) -> bool {
        let now = cx.now();
        if capacity != Capacity::Members {
            return false;
        }
        let others = (0..NEWCOMERS_MAX).map_while(|nth| self.fingerprint.settling_slot(nth));
        let others = others.filter(|slot| self.table.at(*slot).is_some_and(|member| member.is_newcomer()));
        let Some(last) = others.max_by_key(|slot| self.table.get(*slot).id) else { return false };
        let member = self.table.get(last);
        if member.id < newcomer {
            return false;
        }
        let claim = Claim { state: State::Left, ..member.claim() };
        self.apply_member_state(cx, last, &claim, now);
        // `forget` would reject later claims about this generation, in which the evicted member may come back.
        let forgotten = self.table.member_ref(cx, last);
        self.greetings.end(forgotten.id, forgotten.addr);
        self.free_slot(cx, last);
        debug_assert_ne!(self.table.missing_capacity(0), Some(Capacity::Members), "the newcomer gets the slot");
        cx.emit(Event::Forgotten(forgotten));
        self.refuse_member(cx, forgotten.id, capacity);
        true
    }
}

/// Adds this node to its own member table.
impl Members {
    /// Adds this node to the member table, after checking its address and texts.
    pub(crate) fn add_self(&mut self, cx: &mut Context, identity: &Identity<'_>) -> Result<(), ConfigError> {
        let addr = crate::wire::usable(identity.addr).ok_or(ConfigError::UnusableAddress(identity.addr))?;
        if identity.cluster.contains(char::is_control) {
            return Err(ConfigError::BadText("the label of the cluster"));
        }
        if identity.zone.len() > usize::from(u8::MAX) || identity.zone.chars().any(char::is_control) {
            return Err(ConfigError::BadText("the zone"));
        }
        let others = cx.me.name.as_str().len() + identity.zone.len();
        let max = cx.params.limits.profile_bytes as usize;
        let tags = encode_tags(identity.tags.iter().copied(), others, max).map_err(|error| match error {
            TagsError::ProfileTooLong { got, max, .. } => ConfigError::ProfileTooLong { got, max },
            TagsError::TextTooLong { .. } | TagsError::ControlCharacter { .. } | TagsError::TableFull { .. } => {
                ConfigError::BadText("a tag")
            }
        })?;
        let profile = Profile {
            claim: Claim {
                subject: cx.me.id,
                incarnation: Incarnation::default(),
                state: State::Alive,
                accuser: 0,
                boot: cx.me.boot.short(),
            },
            boot: cx.me.boot,
            addr,
            protocol: PROTOCOL,
            name: cx.me.name.as_str(),
            zone: identity.zone,
            tags: &tags,
        };
        if profile.text_len() > max {
            return Err(ConfigError::ProfileTooLong { got: profile.text_len(), max });
        }
        // The table is empty, so its first slot is free. That slot is `LOCAL_SLOT`.
        let slot = self.table.insert(&profile);
        debug_assert_eq!(slot, Ok(LOCAL_SLOT));
        self.update_cluster_timing(cx);
        self.graph.note_change(cx.me.id, false, true);
        self.update_zone(cx, LOCAL_SLOT, true);
        self.table.set_own_addr(addr);
        self.table.get_mut(LOCAL_SLOT).has_acked = true;
        // This node counts as changed, so that `Node::poll_changed` reports it too.
        self.note_changed(LOCAL_SLOT);
        Ok(())
    }
}
