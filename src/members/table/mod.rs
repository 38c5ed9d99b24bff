//! The table of members. It is allocated once. Members are addressed by slot and found by id.
//!
//! The *texts* of a member are its name, zone and tags. Most are short, so the texts of all members share one
//! [`Arena`].

mod changes;
mod fingerprint;
mod member;
pub(super) mod ring;
mod room;
mod roster;
mod tags;
mod view;

pub(crate) use changes::{Changes, MembershipChange};
pub(crate) use fingerprint::Fingerprint;
pub(crate) use member::{Introduction, Member, Rtt};
pub(crate) use ring::{Direction, Group, Groups, MemberRing, SITES};
pub(crate) use roster::Roster;
pub use tags::{TagKey, Tags, TagsError};
pub(crate) use tags::{encode_tags, raw_tags};
#[cfg(feature = "net")]
pub use view::MemberEntry;
pub use view::MemberView;

use core::net::SocketAddr;
#[cfg(all(feature = "sim-hooks", debug_assertions))]
use core::sync::atomic::AtomicU64;
#[cfg(all(feature = "sim-hooks", debug_assertions))]
use core::sync::atomic::Ordering::Relaxed;

use crate::bounded::{Arena, Index, MemberSlot, NONE, boxed_slice};
use crate::config::Limits;
use crate::context::{Message, Outgoing, Receiver, Sender};
use crate::events::Capacity;
use crate::types::{BootId, Incarnation, Instant, NodeId, Span};
use crate::wire::{BUCKETS, Claim, PROTOCOL, Profile, RawClaim, State, bucket_of};
use fingerprint::Inclusion;
use member::{Address, Contact};

/// The slot of this node itself in the member table.
pub const LOCAL_SLOT: MemberSlot = MemberSlot::new(0);

/// One in this many bytes for names, zones and tags is reserved for existing members, which may restart with longer
/// texts. This node does not admit a joiner into the reserve, but members that have joined through other nodes may use
/// it.
const RESERVED_ONE_IN: usize = 8;
/// The maximum length in bytes of a member's name, zone and tags together. [`Limits::profile_bytes`] limits only those
/// of this node itself.
const TEXT_MAX: usize = crate::config::PROFILE_BYTES_MAX as usize;
/// The size of the header before the texts of a member: the lengths of its name and its zone.
const TEXT_HEADER: usize = 2;
/// The compaction rate of the [`Arena`]: it moves at most this many bytes for each byte written. A higher value saves
/// memory and slows writes, which are rare. With 64, the arena takes about 3 % more memory than the texts.
const TEXT_PACE: usize = 64;

/// The table of members. Slot 0 is this node. When a member is removed, another one can get its slot. The id and the
/// boot id show which member is in a slot now.
#[derive(Debug)]
pub struct Table {
    members: Box<[Member]>,
    contacts: Box<[Contact]>,
    index: Index<MemberSlot>,
    /// The other members, by the hash of their address.
    by_addr: Index<MemberSlot>,
    /// The last times at which a member with an IPv6 address was heard, and one with an IPv4 address.
    pub(super) family_heard_at: [Instant; 2],
    /// The address of this node itself. It includes the IPv6 scope, which other hosts cannot use.
    own_addr: Option<SocketAddr>,
    /// The first free slot. Each free slot holds the index of the next free one.
    free: u32,
    len: u32,
    /// The number of members in each bucket of ids.
    bucket_lens: Box<[u32]>,
    /// Slots at and above this one have never been used.
    end: u32,
    /// The maximum number of bytes for the names, zones and tags of all members together.
    text_capacity: usize,
    /// [`Limits::profile_bytes`]: the maximum number of bytes for the name, zone and tags of this node itself.
    own_text_max: usize,
    /// Names, zones and tags share one arena, since most are far shorter than their limit.
    texts: Arena<TEXT_PACE>,
    /// Counts the reads of members, for the tests of long calls.
    #[cfg(all(feature = "sim-hooks", debug_assertions))]
    pub reads: AtomicU64,
}

const BLANK: Member = Member {
    id: NodeId::from_u64(0),
    incarnation: Incarnation::from_u64(0),
    boot: BootId::from_u64(0),
    counter: 0,
    heard_at: Instant::ZERO,
    settles_or_down_at: Instant::ZERO,
    texts_or_next_free: NONE,
    suspicion: None,
    taken: false,
    inclusion: Inclusion::No,
    state: State::Left,
    has_acked: false,
    introduction: Introduction::NotNeeded,
    newcomer: false,
    probe: None,
};

const NO_CONTACT: Contact = Contact { addr: Address::NONE, rtt: Rtt::UNKNOWN };

/// Converts stored bytes to a string. The table only stores valid UTF-8, so the empty default is never returned.
fn text(bytes: &[u8]) -> &str {
    core::str::from_utf8(bytes).unwrap_or_default()
}

/// Returns the capacity for the texts of all members in bytes. It is enough for at least one profile of maximum length.
const fn text_capacity(limits: &Limits) -> usize {
    let (all, one) = (limits.members as usize * limits.text_bytes as usize, limits.profile_bytes as usize);
    if all > one { all } else { one }
}

impl Table {
    /// Creates a table with room for [`Limits::members`].
    #[must_use]
    pub fn new(limits: &Limits) -> Self {
        let slots = limits.members as usize;
        let mut members = boxed_slice(slots, BLANK);
        // The lowest slots are given out first, so that iterations over the table stay short.
        for (next, member) in (1..limits.members).zip(&mut members) {
            member.texts_or_next_free = next;
        }
        let (text_capacity, own_text_max) = (text_capacity(limits), limits.profile_bytes as usize);
        Self {
            members,
            contacts: boxed_slice(slots, NO_CONTACT),
            texts: Arena::new(slots, text_capacity + slots * TEXT_HEADER, TEXT_MAX + TEXT_HEADER),
            text_capacity,
            own_text_max,
            free: 0,
            len: 0,
            bucket_lens: boxed_slice(BUCKETS, 0),
            index: Index::new(slots).for_ranges(),
            by_addr: Index::dense(slots),
            family_heard_at: [Instant::ZERO; 2],
            end: 0,
            own_addr: None,
            #[cfg(all(feature = "sim-hooks", debug_assertions))]
            reads: AtomicU64::new(0),
        }
    }

    /// Returns the number of bytes that [`Table::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(limits: &Limits) -> usize {
        let members = limits.members as usize;
        members * (size_of::<Member>() + size_of::<Contact>())
            + Arena::<TEXT_PACE>::memory_bytes(
                members,
                text_capacity(limits) + members * TEXT_HEADER,
                TEXT_MAX + TEXT_HEADER,
            )
            + Index::memory_bytes_for_ranges(Index::memory_bytes(members))
            + Index::dense_memory_bytes(members)
            + BUCKETS * size_of::<u32>()
    }

    /// Returns the number of bytes that the names, zones and tags of all members take, and the maximum.
    #[must_use]
    pub const fn text_bytes(&self) -> (u32, u32) {
        (self.text_used() as u32, self.text_capacity as u32)
    }

    const fn text_used(&self) -> usize {
        self.texts.used() - self.len as usize * TEXT_HEADER
    }

    /// Returns the number of slots taken.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len
    }

    /// Returns the number of members in the buckets from that of `first` to that of `last`.
    #[must_use]
    pub fn len_of_buckets(&self, first: NodeId, last: NodeId) -> u32 {
        self.bucket_lens[bucket_of(first)..=bucket_of(last)].iter().sum()
    }

    /// Returns the number of slots.
    #[must_use]
    pub fn capacity(&self) -> u32 {
        self.members.len() as u32
    }

    /// Returns the lowest slot that has never been used.
    #[must_use]
    pub const fn end(&self) -> u32 {
        self.end
    }

    /// Returns the slot of the member with this id.
    #[must_use]
    pub fn find(&self, id: NodeId) -> Option<MemberSlot> {
        self.index.find(id, |slot| self.members[slot.index()].id == id)
    }

    /// Returns the member at a slot that is taken.
    #[must_use]
    pub fn get(&self, slot: MemberSlot) -> &Member {
        #[cfg(all(feature = "sim-hooks", debug_assertions))]
        self.reads.store(self.reads.load(Relaxed) + 1, Relaxed);
        &self.members[slot.index()]
    }

    /// Returns a mutable reference to the member at a slot. The caller must not change the id of the member.
    pub fn get_mut(&mut self, slot: MemberSlot) -> &mut Member {
        &mut self.members[slot.index()]
    }

    /// Returns the address at which the member at a taken slot listens.
    #[must_use]
    pub fn addr(&self, slot: MemberSlot) -> SocketAddr {
        if slot == LOCAL_SLOT
            && let Some(addr) = self.own_addr
        {
            return addr;
        }
        self.contacts[slot.index()].addr.into()
    }

    /// Returns the address and the round-trip time of the member at a taken slot.
    #[must_use]
    pub fn contact(&self, slot: MemberSlot) -> &Contact {
        &self.contacts[slot.index()]
    }

    /// Returns a mutable reference to the address and the round-trip time of the member at a taken slot.
    pub fn contact_mut(&mut self, slot: MemberSlot) -> &mut Contact {
        &mut self.contacts[slot.index()]
    }

    /// Returns the member at a slot, if the slot is taken.
    #[must_use]
    pub fn at(&self, slot: MemberSlot) -> Option<&Member> {
        (slot.index() < self.members.len()).then(|| self.get(slot)).filter(|member| member.taken)
    }

    /// Returns the slots that are taken.
    pub fn slots(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.used_slots(MemberSlot::FIRST).filter(|slot| self.get(*slot).taken)
    }

    /// Returns the numbers of the slots that have ever held a member.
    pub const fn slot_numbers(&self) -> core::ops::Range<u32> {
        0..self.end
    }

    /// Returns the slots from `first` on that have ever held a member. The table may change during the walk.
    pub fn used_slots(&self, first: MemberSlot) -> impl Iterator<Item = MemberSlot> + Clone + use<> {
        (first.number()..self.end).map(MemberSlot::new)
    }

    /// Returns the slots of the members with ids in `first..=last`, in no particular order.
    pub fn range(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = MemberSlot> + '_ {
        self.index.near(first, last).filter(move |slot| (first..=last).contains(&self.get(*slot).id))
    }

    /// Returns the slot of a member whose id has the upper half `tag`. Claims name an accuser by this half of its id.
    #[must_use]
    pub fn by_tag(&self, tag: u32) -> Option<MemberSlot> {
        let first = NodeId::from_u64(u64::from(tag) << 32);
        let last = NodeId::from_u64(u64::from(tag) << 32 | u64::from(u32::MAX));
        self.range(first, last).next()
    }

    /// Whether the name, zone and tags of a profile have at most [`TEXT_MAX`] bytes together.
    #[must_use]
    pub const fn fits(profile: &Profile<'_>) -> bool {
        profile.text_len() <= TEXT_MAX
    }

    /// Returns the capacity that is too small for a joiner with `text_len` bytes of name, zone and tags, or `None` if
    /// there is room. The reserve for existing members ([`RESERVED_ONE_IN`]) counts as used.
    #[must_use]
    pub fn missing_capacity(&self, text_len: usize) -> Option<Capacity> {
        let may_grow = (self.len as usize * self.own_text_max).saturating_sub(self.text_used());
        self.missing_capacity_with(may_grow.min(self.text_capacity / RESERVED_ONE_IN), text_len)
    }

    /// Returns the resource that is missing for a new member, if `reserved` of the bytes for texts must stay free.
    fn missing_capacity_with(&self, reserved: usize, text_len: usize) -> Option<Capacity> {
        if self.free == NONE {
            return Some(Capacity::Members);
        }
        let left = self.text_capacity - self.text_used();
        (text_len + reserved > left).then_some(Capacity::TextBytes)
    }

    /// Returns how many bytes the name, zone and tags of a member may take if it restarts with other ones.
    #[must_use]
    pub fn room_for_next_profile(&self, slot: MemberSlot) -> usize {
        let mine = self.texts.get(self.members[slot.index()].texts_or_next_free).len() - TEXT_HEADER;
        self.text_capacity - self.text_used() + mine
    }

    /// Adds a member that is not in the table. The caller must have checked [`Table::fits`].
    ///
    /// # Errors
    /// When there is no room for the member. The error names the resource that is missing.
    pub fn insert(&mut self, profile: &Profile<'_>) -> Result<MemberSlot, Capacity> {
        if let Some(capacity) = self.missing_capacity_with(0, profile.text_len()) {
            return Err(capacity);
        }
        debug_assert_eq!(self.find(profile.claim.subject), None, "a member has one slot");
        let slot = MemberSlot::new(self.free);
        debug_assert!(!self.members[slot.index()].taken, "a free slot holds no member");
        self.free = self.members[slot.index()].texts_or_next_free;
        self.len += 1;
        self.bucket_lens[bucket_of(profile.claim.subject)] += 1;
        self.end = self.end.max(slot.number() + 1);
        self.members[slot.index()] = BLANK;
        self.index.insert(profile.claim.subject, slot);
        self.write(slot, profile);
        debug_assert_eq!(self.find(profile.claim.subject), Some(slot));
        debug_assert_eq!(self.free == NONE, self.len == self.capacity(), "a slot is free or holds a member");
        Ok(slot)
    }

    /// Replaces the profile of a member by that of a later generation, for example after a restart. Everything else
    /// that was known about the member is reset. The caller must have checked [`Table::room_for_next_profile`].
    pub fn set_profile(&mut self, slot: MemberSlot, profile: &Profile<'_>) {
        let before = &self.members[slot.index()];
        debug_assert!(before.taken && before.id == profile.claim.subject, "a slot changes its member only when free");
        debug_assert!(
            before.incarnation.generation() < profile.claim.incarnation.generation(),
            "generations never decrease"
        );
        self.texts.remove(before.texts_or_next_free);
        self.unindex_addr(slot);
        self.write(slot, profile);
    }

    fn write(&mut self, slot: MemberSlot, profile: &Profile<'_>) {
        debug_assert!(Self::fits(profile), "the caller has checked the length");
        let member = &mut self.members[slot.index()];
        debug_assert_eq!(
            member.inclusion,
            Inclusion::No,
            "the caller has removed the former incarnation from the fingerprint"
        );
        *member = Member {
            id: profile.claim.subject,
            incarnation: profile.claim.incarnation,
            boot: profile.boot,
            state: profile.claim.state,
            taken: true,
            probe: member.probe,
            ..BLANK
        };
        self.contacts[slot.index()] = Contact { addr: profile.addr.into(), ..NO_CONTACT };
        if slot != LOCAL_SLOT {
            self.by_addr.insert(self.contacts[slot.index()].addr.hash(), slot);
        }
        debug_assert!(profile.name.len().max(profile.zone.len()) <= usize::from(u8::MAX), "a length has one byte");
        let lengths = [profile.name.len() as u8, profile.zone.len() as u8];
        self.write_texts(slot, &[&lengths, profile.name.as_bytes(), profile.zone.as_bytes(), profile.tags]);
    }

    fn unindex_addr(&mut self, slot: MemberSlot) {
        let hash_of = |slot: MemberSlot| self.contacts[slot.index()].addr.hash();
        self.by_addr.remove_slot(hash_of(slot), slot, hash_of);
    }

    /// Replaces the tags of this node. `tags` contains the new tags in the wire format. The caller must have checked
    /// [`Table::room_for_next_profile`].
    pub fn set_own_tags(&mut self, tags: &[u8]) {
        let before = self.members[LOCAL_SLOT.index()].texts_or_next_free;
        let (name, zone, _) = self.text_parts(LOCAL_SLOT);
        // Copy the name and the zone, since the arena reuses the memory of a removed value.
        let kept = TEXT_HEADER + name.len() + zone.len();
        let mut buf = [0; TEXT_HEADER + TEXT_MAX];
        buf[..kept].copy_from_slice(&self.texts.get(before)[..kept]);
        self.texts.remove(before);
        self.write_texts(LOCAL_SLOT, &[&buf[..kept], tags]);
    }

    /// Stores the texts of a member: the lengths of its name and its zone, and then the name, the zone and the tags.
    fn write_texts(&mut self, slot: MemberSlot, texts: &[&[u8]]) {
        let members = &mut self.members;
        let offset =
            self.texts.insert(slot.number(), texts, |moved, to| members[moved as usize].texts_or_next_free = to);
        self.members[slot.index()].texts_or_next_free = offset.expect("the caller has asked whether there is room");
    }

    /// Sets the address at which this node itself listens. Unlike the address in a profile, it includes the IPv6 scope.
    pub fn set_own_addr(&mut self, addr: SocketAddr) {
        self.own_addr = Some(addr);
    }

    /// Removes the member at a slot.
    pub fn remove(&mut self, slot: MemberSlot) {
        let Member { id, texts_or_next_free, taken, .. } = self.members[slot.index()];
        debug_assert!(taken && slot != LOCAL_SLOT, "only other members are removed, and each once");
        self.index.remove(id, |s| self.members[s.index()].id);
        self.unindex_addr(slot);
        self.texts.remove(texts_or_next_free);
        let member = &mut self.members[slot.index()];
        member.taken = false;
        member.texts_or_next_free = self.free;
        self.free = slot.number();
        self.len -= 1;
        self.bucket_lens[bucket_of(id)] -= 1;
        debug_assert_eq!(self.find(id), None, "a member has one slot");
    }

    /// Returns the profile of a member in the form in which it is sent to others, with the given claim.
    #[must_use]
    pub fn profile(&self, slot: MemberSlot, claim: Claim) -> Profile<'_> {
        let member = self.get(slot);
        let (name, zone, tags) = self.texts(slot);
        Profile { claim, boot: member.boot, addr: self.addr(slot), protocol: PROTOCOL, name, zone, tags }
    }

    /// Returns the name of a member.
    #[must_use]
    pub fn name(&self, slot: MemberSlot) -> &str {
        text(self.text_parts(slot).0)
    }

    /// Returns the name, zone and tags of a member.
    #[must_use]
    pub fn texts(&self, slot: MemberSlot) -> (&str, &str, &[u8]) {
        let (name, zone, tags) = self.text_parts(slot);
        (text(name), text(zone), tags)
    }

    /// Returns the length of the name, zone and tags of a member.
    pub fn text_len(&self, slot: MemberSlot) -> u32 {
        (self.texts.get(self.get(slot).texts_or_next_free).len() - TEXT_HEADER) as u32
    }

    /// Like [`Table::texts`], but does not check the encoding again.
    pub fn text_parts(&self, slot: MemberSlot) -> (&[u8], &[u8], &[u8]) {
        debug_assert!(self.at(slot).is_some(), "a free slot has no texts");
        let bytes = self.texts.get(self.get(slot).texts_or_next_free);
        let ([name_len, zone_len], rest) = bytes.split_first_chunk().expect("lengths stand before the texts");
        let (name, rest) = rest.split_at(usize::from(*name_len));
        let (zone, tags) = rest.split_at(usize::from(*zone_len));
        (name, zone, tags)
    }

    /// Checks that each slot is either free or holds a member that can be found, and that the texts of all members are
    /// counted.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        let next = |slot: &u32| Some(self.members[*slot as usize].texts_or_next_free).filter(|next| *next != NONE);
        let free = core::iter::successors(Some(self.free).filter(|first| *first != NONE), next);
        assert_eq!(free.take(self.members.len() + 1).count(), self.members.len() - self.slots().count());
        assert_eq!(self.slots().count(), self.len as usize);
        for slot in self.slots() {
            assert!(self.range(self.get(slot).id, self.get(slot).id).eq([slot]));
            assert_eq!(self.find(self.get(slot).id), Some(slot));
            assert!(slot == LOCAL_SLOT || self.others_at(self.addr(slot)).any(|other| other == slot));
        }
        let texts = self.slots().map(|slot| self.texts(slot)).map(|(a, b, c)| a.len() + b.len() + c.len());
        assert_eq!(texts.sum::<usize>(), self.text_used());
    }
}

/// Addresses a message to a node whose boot id is not known.
pub(super) const fn to_stranger(to: SocketAddr, message: Message) -> Outgoing {
    Outgoing { to, receiver: Receiver::Stranger(None), message }
}

/// Finds the senders and receivers of messages in the member table, and compares claims with its entries.
impl Table {
    /// Returns the slot of the member with this id, unless that is this node.
    pub(crate) fn find_other(&self, id: NodeId) -> Option<MemberSlot> {
        self.find(id).filter(|slot| *slot != LOCAL_SLOT)
    }

    /// Returns the profile of this node.
    pub(super) fn own_profile(&self) -> Profile<'_> {
        self.profile(LOCAL_SLOT, self.get(LOCAL_SLOT).claim())
    }

    /// Whether any member has this address.
    pub(crate) fn has_addr(&self, addr: SocketAddr) -> bool {
        self.addr(LOCAL_SLOT) == addr || self.others_at(addr).next().is_some()
    }

    /// Returns the other members that have this address.
    pub(super) fn others_at(&self, addr: SocketAddr) -> impl Iterator<Item = MemberSlot> + '_ {
        self.by_addr.alike(Address::from(addr).hash(), u32::BITS).filter(move |slot| self.addr(*slot) == addr)
    }

    /// Addresses a message to the member at a slot.
    pub(crate) fn outgoing(&self, slot: MemberSlot, message: Message) -> Outgoing {
        debug_assert_ne!(slot, LOCAL_SLOT, "no node sends to itself");
        Outgoing { to: self.addr(slot), receiver: Receiver::Member(slot, self.get(slot).boot), message }
    }

    /// Returns the receiver's slot in the member table, and its boot id. The slot is `None` if the receiver is no
    /// member, has restarted or is no longer in the table. The boot id is `None` if it is not known.
    pub(crate) fn resolve(&self, receiver: Receiver) -> (Option<MemberSlot>, Option<BootId>) {
        match receiver {
            Receiver::Member(slot, boot) => {
                (Some(slot).filter(|slot| self.at(*slot).is_some_and(|m| m.boot == boot)), Some(boot))
            }
            Receiver::Stranger(boot) => (None, boot),
        }
    }

    /// Returns the receiver's slot in the member table, as [`Table::resolve`] does.
    pub(crate) fn slot_of(&self, receiver: Receiver) -> Option<MemberSlot> {
        self.resolve(receiver).0
    }

    /// Returns the slot of a member and its boot id, which shows later whether the slot still holds the same instance.
    pub(crate) fn peer_at(&self, slot: MemberSlot) -> (MemberSlot, BootId) {
        (slot, self.get(slot).boot)
    }

    /// Returns the slot of a sender, or `None` if the member table does not hold it any more. While its datagram is
    /// processed, the sender may be evicted from a full table to make room for another member.
    pub(crate) fn present_slot(&self, sender: &Sender) -> Option<MemberSlot> {
        let is_sender = |slot: &MemberSlot| {
            self.at(*slot).is_some_and(|member| member.id == sender.id && member.boot == sender.boot)
        };
        sender.slot.filter(is_sender)
    }

    /// Whether the sender of a datagram is a member now. It may have introduced itself in the same datagram, and then
    /// has no `slot` yet.
    pub(crate) fn is_member(&self, sender: &Sender) -> bool {
        sender.slot.is_some() || self.holds_instance(sender.id, sender.boot)
    }

    /// Whether the table holds this instance of a member.
    pub(super) fn holds_instance(&self, id: NodeId, boot: BootId) -> bool {
        self.find(id).is_some_and(|slot| self.get(slot).boot == boot)
    }

    /// Whether a slot holds a member that is up, and is not this node. The slot may be free.
    pub(crate) fn is_other_up(&self, slot: MemberSlot) -> bool {
        slot != LOCAL_SLOT && self.at(slot).is_some_and(|member| member.state.is_up())
    }

    /// Estimates the one-way delay from a member as half the round-trip time, if that is known. The ages of the rumors
    /// in a datagram do not include this delay.
    pub(crate) fn travel_time(&self, slot: MemberSlot) -> Option<Span> {
        self.contact(slot).rtt.smoothed().map(|round_trip| round_trip / 2)
    }

    /// Whether a claim says that an instance other than the one in `slot` is up, in the same generation. This happens
    /// if a member restarts when no running node remembers it, and this node is paused or disconnected at that time.
    pub(super) fn is_namesake_in_generation(&self, slot: MemberSlot, claim: &Claim) -> bool {
        let held = self.get(slot);
        claim.state.is_up()
            && claim.incarnation.generation() == held.incarnation.generation()
            && claim.boot != held.boot.short()
    }

    /// Whether a claim about another member matches its table entry. Always `false` for a suspicion, whose accuser may
    /// be new.
    pub(crate) fn equals_entry(&self, raw: &RawClaim) -> bool {
        let Some(slot) = self.find(raw.subject()) else { return false };
        let member = self.get(slot);
        raw.says(member.incarnation, member.state) && member.state != State::Suspect && slot != LOCAL_SLOT
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::table_of;

    #[test]
    fn a_range_has_the_same_members_at_any_limit() {
        for limit in [64, 1_024, 16_384] {
            let table = table_of(&Limits::for_members(limit), 50);
            for (first, last) in [(0, u64::MAX), (1 << 62, 3 << 62), (1 << 63, 33 << 58)] {
                let (first, last) = (NodeId::from_u64(first), NodeId::from_u64(last));
                let mut found: Vec<_> = table.range(first, last).collect();
                found.sort_unstable();
                let expected = table.slots().filter(|slot| (first..=last).contains(&table.get(*slot).id));
                assert!(expected.eq(found), "a limit of {limit}");
            }
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_range_passes_no_free_slots() {
        let mut table = table_of(&Limits::for_members(5_000), 5_000);
        (10..5_000).for_each(|slot| table.remove(MemberSlot::new(slot)));
        table.reads.store(0, Relaxed);
        assert_eq!(table.range(NodeId::from_u64(0), NodeId::from_u64(u64::MAX)).count(), 10);
        assert_eq!(table.reads.load(Relaxed), 10);
    }
}
