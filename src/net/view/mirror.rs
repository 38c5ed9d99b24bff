//! Keeps a copy of a node's members and keys from the batches of its event loop, and makes views of it.
//! [`Attributes`] decides which attributes these show.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::map::{Key, Map};
use super::member::{ShownAttributes, ViewMember};
use super::merge::Merge;
use super::value::ViewValue;
use super::{Contents, DEPARTURE_KEY, Roster, View, is_control, is_reserved};
use crate::bounded::EntrySlot;
use crate::net::channels::shared::Shared;
use crate::net::channels::view_feed::{Batch, MemberRecord, Moment, Record};
use crate::state::shared::merge::Share;
use crate::state::store::Time;
use crate::state::{AttributeEntry, COMMIT_KEY, MARKER_KEY};
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::State;

/// The key that a slot of the store holds.
enum SlotKey {
    Attribute(NodeId, Key),
    Durable(NodeId, Key, Time),
    /// With its elements or its value.
    Share(Key, Box<(Share, Box<[Key]>)>),
}

/// A member, or a former member of which the node still holds attributes.
#[derive(Default)]
struct Owner {
    /// The slot in the member table, and the member without its attributes.
    member: Option<(u32, ViewMember)>,
    attributes: Attributes,
    /// The name under which [`Mirror::usable`] has the member, and its part of the id.
    listed: Option<(Key, u64)>,
    /// The time at which the attributes must be updated even without a change.
    due: Option<Instant>,
}

/// The copy of a node's members and keys.
pub(super) struct Mirror {
    member_slots: HashMap<u32, NodeId>,
    entry_slots: HashMap<u32, SlotKey>,
    owners: HashMap<NodeId, Owner>,
    /// The shared keys that have shares, and those that have changed since the last view.
    merges: HashMap<Key, Box<Merge>>,
    touched_keys: HashSet<Key>,
    /// The owners that have changed since the last view.
    touched: BTreeSet<NodeId>,
    deadlines: BTreeSet<(Instant, NodeId)>,
    /// The attributes of the node that wait for its join.
    early: Vec<(Key, ViewValue)>,
    me: ViewMember,
    usable: Map<ViewMember>,
    id: u64,
    shared: Map<ViewValue>,
    control: Map<ViewValue>,
    last: Option<View>,
}

impl Mirror {
    pub(super) fn new(shared: &Shared) -> Self {
        let fixed = &shared.fixed;
        let (addr, texts) = (shared.advertised.get(), [fixed.name.as_str().as_bytes(), fixed.zone.as_bytes(), &[]]);
        Self::of(MemberRecord { id: fixed.id, boot: fixed.boot, generation: 0, state: State::Alive, addr, texts })
    }

    /// Makes a copy that has only the node itself.
    pub(super) fn of(me: MemberRecord<&[u8]>) -> Self {
        let mut mirror = Self {
            member_slots: HashMap::new(),
            entry_slots: HashMap::new(),
            owners: HashMap::new(),
            merges: HashMap::new(),
            touched_keys: HashSet::new(),
            touched: BTreeSet::new(),
            deadlines: BTreeSet::new(),
            early: Vec::new(),
            me: ViewMember::new(&me, true),
            usable: Map::default(),
            id: 0,
            shared: Map::default(),
            control: Map::default(),
            last: None,
        };
        mirror.put_member(0, Some(me));
        mirror
    }

    /// Makes a view without keys from the snapshot of the members. It needs no answer of the event loop.
    pub(super) fn members_only(shared: &Shared) -> View {
        let (mut mirror, mut slots) = (Self::new(shared), 1..);
        shared.snapshot.visit(|member| mirror.put_member(slots.next().unwrap_or(0), Some(MemberRecord::of(member))));
        mirror.view(&Moment::START).0
    }

    /// Applies the records of a batch.
    pub(super) fn apply(&mut self, batch: &Batch) {
        let mut texts = Vec::new();
        for record in &batch.records {
            match *record {
                Record::Member(slot, member) => {
                    self.put_member(slot.number(), member.map(|member| member.map(|text| batch.text(text))));
                }
                Record::Vacant(slot) => self.vacate(slot),
                Record::Attribute(slot, entry, key, value) => {
                    self.vacate(slot);
                    let (owner, key) = (entry.stamp.owner, Key::from(batch.text(key)));
                    self.touch(owner).attributes.insert(&key, slot, entry, batch.text(value));
                    self.entry_slots.insert(slot.number(), SlotKey::Attribute(owner, key));
                }
                Record::Durable(slot, owner, key, time, value) => {
                    self.vacate(slot);
                    let (key, value) =
                        (Key::from(batch.text(key)), value.map(|value| ViewValue::new(batch.text(value))));
                    self.touch(owner).attributes.insert_durable(&key, (time, slot), value);
                    self.entry_slots.insert(slot.number(), SlotKey::Durable(owner, key, time));
                }
                Record::Bytes(bytes) => texts.push(batch.text(bytes).into()),
                Record::Share(slot, key, share) => {
                    self.put_share(slot, batch.text(key), share, texts.drain(..).collect())
                }
            }
        }
    }

    /// Sets the attributes of the node that wait for its join.
    pub(super) fn set_early<'a>(&mut self, early: impl Iterator<Item = (&'a [u8], &'a [u8])>) {
        self.early = early.map(|(key, value)| (key.into(), ViewValue::new(value))).collect();
        self.touch(self.me.id());
    }

    /// Returns the time at which the next view may differ even if the node does not change.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the present view, and whether it differs from the last one. The last batch must have left no changes.
    pub(super) fn view(&mut self, moment: &Moment) -> (View, bool) {
        self.touched.extend(self.deadlines.iter().take_while(|(at, _)| *at <= moment.now).map(|(_, id)| *id));
        while let Some(id) = self.touched.pop_first() {
            self.update_owner(id, moment);
        }
        core::mem::take(&mut self.touched_keys).iter().for_each(|key| self.update_shared(key));
        let roster = match self.last.as_ref().filter(|last| last.contents.roster.by_name == self.usable) {
            Some(last @ View { contents, .. }) => {
                if contents.shared == self.shared
                    && contents.control == self.control
                    && last.is_ready == moment.is_ready
                {
                    return (last.clone(), false);
                }
                Arc::clone(&contents.roster)
            }
            None => Roster::new(self.id, self.me.clone(), self.usable.clone()),
        };
        let contents =
            Contents { roster, shared: self.shared.clone(), control: self.control.clone(), is_ready: moment.is_ready };
        (self.last.insert(View::of(Arc::new(contents))).clone(), true)
    }

    fn touch(&mut self, id: NodeId) -> &mut Owner {
        self.touched.insert(id);
        self.owners.entry(id).or_default()
    }

    fn put_member(&mut self, slot: u32, record: Option<MemberRecord<&[u8]>>) {
        if let Some(former) = self.member_slots.remove(&slot) {
            // The former member may be in another slot already.
            self.touch(former).member.take_if(|(its_slot, _)| *its_slot == slot);
        }
        let Some(record) = record else { return };
        self.member_slots.insert(slot, record.id);
        let member = ViewMember::new(&record, record.id == self.me.id());
        let owner = self.touch(record.id);
        owner.member = Some((slot, member));
        owner.attributes.set_instance(Some((record.boot, record.generation)));
    }

    /// Updates the value of a shared key.
    fn update_shared(&mut self, key: &Key) {
        let value = self.merges.get(key).and_then(|merge| merge.shown());
        if is_control(key) {
            self.control.put(key, value);
        } else if !is_reserved(key) {
            self.shared.put(key, value);
        }
    }

    fn put_share(&mut self, slot: EntrySlot, key: &[u8], share: Share, texts: Box<[Key]>) {
        let entry = self.merges.entry(key.into());
        let key = Key::clone(entry.key());
        // Add before removing, so that the elements that stay are not touched.
        entry.or_default().add(&share, &texts);
        self.vacate(slot);
        self.touched_keys.insert(Key::clone(&key));
        self.entry_slots.insert(slot.number(), SlotKey::Share(key, Box::new((share, texts))));
    }

    fn vacate(&mut self, slot: EntrySlot) {
        match self.entry_slots.remove(&slot.number()) {
            None => {}
            Some(SlotKey::Attribute(owner, key)) => self.touch(owner).attributes.vacate(&key, slot),
            Some(SlotKey::Durable(owner, key, time)) => self.touch(owner).attributes.vacate_durable(&key, (time, slot)),
            Some(SlotKey::Share(key, share)) => {
                let merge = self.merges.get_mut(&key).expect("the key of each share has a merge");
                merge.remove(&share.0, &share.1);
                if merge.tally.is_empty() {
                    self.merges.remove(&key);
                }
                self.touched_keys.insert(key);
            }
        }
    }

    /// Updates the attributes of an owner, and its entry among the usable members.
    fn update_owner(&mut self, id: NodeId, moment: &Moment) {
        let Some(owner) = self.owners.get_mut(&id) else { return };
        let is_self = id == self.me.id();
        if owner.member.is_none() {
            owner.attributes.set_instance(None);
        }
        if let Some(due) = core::mem::replace(&mut owner.due, owner.attributes.update(moment, is_self)) {
            self.deadlines.remove(&(due, id));
        }
        self.deadlines.extend(owner.due.map(|due| (due, id)));
        let former = owner.listed.take();
        self.id = self.id.wrapping_sub(former.as_ref().map_or(0, |(_, digest)| *digest));
        if let Some(mut member) = owner.member.as_ref().map(|(_, member)| member.clone()).filter(ViewMember::is_usable)
        {
            member.shown = owner.attributes.shown.clone();
            if is_self {
                self.early.iter().for_each(|(key, value)| member.shown.put(key, Some(value.clone())));
                self.me = member.clone();
            }
            let (name, digest) = owner.listed.insert((member.name().as_bytes().into(), member.digest()));
            self.id = self.id.wrapping_add(*digest);
            self.usable.put(name, Some(member));
        } else if let Some((name, _)) = former {
            self.usable.put(&name, None);
        }
        if owner.member.is_none() && owner.attributes.holds_nothing() {
            self.owners.remove(&id);
        }
    }
}

/// A successor is part of the fingerprint at all members that have it after this many settle times.
const SETTLE_TIMES: u32 = 2;
/// The longest time for which a value without an entry is shown. A node with a full store never agrees with others.
const KEPT_MAX: Span = Span::secs(60);

/// Whether an attribute shows without the earlier ones. A node that is not ready may have no room for these, and must still see
/// that their member leaves.
fn skips_order(key: &[u8], moment: &Moment) -> bool {
    !moment.is_ready && key == DEPARTURE_KEY.as_bytes()
}

/// An entry that the node holds.
struct Held {
    slot: EntrySlot,
    entry: AttributeEntry,
    value: ViewValue,
}

/// The origin of a value that is shown.
struct Source {
    entry: AttributeEntry,
    value: ViewValue,
    /// The time since which the node has neither this entry nor a successor.
    missing_since: Option<Instant>,
    /// The time at which a missing entry is given up. Unlike the other, it does not begin anew with a generation.
    kept_until: Option<Instant>,
}

/// Decides which attributes of one member views show. The entries that the node holds are not always fit to be shown:
///
/// | the node | views |
/// |---|---|
/// | lacks an earlier write of the member | wait for it |
/// | holds a part of a group of attributes | wait for the rest |
/// | has dropped an entry without a tombstone, as for each new generation | keep the value until its successor arrives |
///
/// A successor never arrives if the node has missed the removal of the key. So a value without an entry ends when the
/// node has agreed with another member long after the loss.
///
/// All this is about ephemeral values. A key without one shows its latest durable write.
#[derive(Default)]
struct Attributes {
    /// The boot id and the generation of the member, if the node knows it.
    instance: Option<(BootId, u32)>,
    held: BTreeMap<Key, Held>,
    /// For each generation, the sum of the hashes of the plain entries in `held`.
    sums: BTreeMap<u32, u64>,
    /// Whether the member's process has written a group.
    has_groups: bool,
    /// The keys for which `shown` may differ from `held`.
    open: BTreeSet<Key>,
    sources: BTreeMap<Key, Source>,
    /// The durable writes of each key that count, by their times and slots. An unset has no value.
    durable: BTreeMap<Key, BTreeMap<(Time, EntrySlot), Option<ViewValue>>>,
    shown: ShownAttributes,
}

impl Attributes {
    fn holds_nothing(&self) -> bool {
        self.held.is_empty() && self.durable.is_empty()
    }

    /// Sets the boot id and the generation of the member; `None` if the node has forgotten it.
    fn set_instance(&mut self, instance: Option<(BootId, u32)>) {
        let former = core::mem::replace(&mut self.instance, instance);
        if former == instance {
            return;
        }
        if former.map(|(boot, _)| boot) != instance.map(|(boot, _)| boot) {
            (self.shown, self.sources, self.has_groups) = Default::default();
            self.durable.keys().cloned().collect::<Vec<_>>().iter().for_each(|key| self.refresh(key));
        }
        self.sources.values_mut().for_each(|source| source.missing_since = None);
        self.open = self.held.keys().chain(self.sources.keys()).cloned().collect();
    }

    /// Notes the entry that the node holds for a key.
    fn insert(&mut self, key: &Key, slot: EntrySlot, entry: AttributeEntry, value: &[u8]) {
        if let Some(former) = self.held.insert(Key::clone(key), Held { slot, entry, value: ViewValue::new(value) }) {
            self.update_sum(&former.entry, u64::wrapping_sub);
        }
        self.update_sum(&entry, u64::wrapping_add);
        self.open.insert(Key::clone(key));
    }

    /// Notes that a slot no longer holds a key. The key may be in another slot already.
    fn vacate(&mut self, key: &Key, slot: EntrySlot) {
        let Some(entry) = self.held.get(key).filter(|held| held.slot == slot).map(|held| held.entry) else { return };
        self.held.remove(key);
        self.update_sum(&entry, u64::wrapping_sub);
        if self.sources.contains_key(key) {
            self.open.insert(Key::clone(key));
        } else {
            self.open.remove(key);
        }
    }

    /// Notes a durable write that counts.
    fn insert_durable(&mut self, key: &Key, write: (Time, EntrySlot), value: Option<ViewValue>) {
        self.durable.entry(Key::clone(key)).or_default().insert(write, value);
        self.refresh(key);
    }

    /// Notes that a durable write counts no more.
    fn vacate_durable(&mut self, key: &Key, write: (Time, EntrySlot)) {
        if self.durable.get_mut(key).is_some_and(|writes| writes.remove(&write).is_some() && writes.is_empty()) {
            self.durable.remove(key);
        }
        self.refresh(key);
    }

    fn update_sum(&mut self, entry: &AttributeEntry, apply: fn(u64, u64) -> u64) {
        let generation = entry.stamp.life;
        let sum = apply(self.sums.remove(&generation).unwrap_or(0), entry.plain_hash.unwrap_or(0));
        self.sums.extend((sum != 0).then_some((generation, sum)));
    }

    /// Brings `shown` as far up to date as it may be. Returns the time at which to call this again, if time alone can
    /// change the result.
    fn update(&mut self, moment: &Moment, is_self: bool) -> Option<Instant> {
        let (_, generation) = self.instance?;
        self.has_groups |= self.held.get(MARKER_KEY).is_some_and(|held| held.entry.stamp.life == generation);
        let upto = if self.has_groups && !is_self { self.committed(generation) } else { Some(u64::MAX) };
        let mut next = None;
        for key in core::mem::take(&mut self.open) {
            let shown = self.sources.get(&key).map(|source| source.entry);
            if shown.and_then(|entry| entry.expires).is_some_and(|at| at <= moment.now) {
                self.show(&key, None);
            }
            let upto = if skips_order(&key, moment) { Some(u64::MAX) } else { upto };
            let is_final = is_self || self.has_groups && shown.is_some_and(|entry| entry.plain_hash.is_some());
            if !upto.is_some_and(|upto| self.update_key(&key, generation, upto, is_final, moment)) {
                let source = self.sources.get(&key);
                let check = if upto.is_some() { source.and_then(|source| source.missing_since) } else { None };
                let expiry = source.and_then(|source| source.entry.expires);
                next = [next, expiry, check.map(|_| moment.now + moment.settle_time)].into_iter().flatten().min();
                self.open.insert(key);
            }
        }
        next
    }

    /// Returns the version of the commit, if the node holds all plain entries that it covers, and no others.
    fn committed(&self, generation: u32) -> Option<u64> {
        let Held { entry, value, .. } = self.held.get(COMMIT_KEY)?;
        let sum = self.sums.get(&generation).copied().unwrap_or(0);
        let is_whole = entry.stamp.life == generation && !entry.is_after_gap && value.as_bytes() == sum.to_le_bytes();
        is_whole.then_some(entry.stamp.version)
    }

    /// Shows the entry of a key, unless it follows the version `upto` of the member's present `generation`. With
    /// `is_final`, no successor of a missing entry can be on its way. Returns whether the key is up to date.
    fn update_key(&mut self, key: &Key, generation: u32, upto: u64, is_final: bool, moment: &Moment) -> bool {
        let shown = self.sources.get(key).map(|source| source.entry.stamp);
        let valid = self.held.get(key).filter(|Held { entry, .. }| {
            entry.stamp.life == generation && shown.is_none_or(|shown| shown <= entry.stamp)
        });
        if let Some(Held { entry, value, .. }) = valid {
            let waits = entry.is_after_gap && !skips_order(key, moment) || entry.stamp.version > upto;
            if !waits {
                self.show(key, (!entry.is_tombstone).then(|| (*entry, value.clone())));
            } else if let Some(source) = self.sources.get_mut(key) {
                (source.missing_since, source.kept_until) = (None, None);
            }
            return !waits;
        }
        let Some(source) = self.sources.get_mut(key) else { return true };
        let since = *source.missing_since.get_or_insert(moment.now);
        let has_agreed = moment.agreed_at >= since + moment.settle_time * SETTLE_TIMES;
        let may_have_successor = !is_final && !has_agreed;
        if may_have_successor && moment.now < *source.kept_until.get_or_insert(since + KEPT_MAX) {
            return false;
        }
        self.show(key, None);
        // The node may hold an older entry of the key, which counts from now on.
        self.update_key(key, generation, upto, is_final, moment)
    }

    fn show(&mut self, key: &Key, value: Option<(AttributeEntry, ViewValue)>) {
        match value {
            Some((entry, value)) => {
                self.sources.insert(Key::clone(key), Source { entry, value, missing_since: None, kept_until: None })
            }
            None => self.sources.remove(key),
        };
        self.refresh(key);
    }

    /// Shows the ephemeral value of a key, or else the durable one.
    fn refresh(&mut self, key: &Key) {
        let durable = || self.durable.get(key)?.last_key_value()?.1.as_ref();
        self.shown.put(key, self.sources.get(key).map(|source| &source.value).or_else(durable).cloned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Stamp;

    #[test]
    fn new_generations_keep_no_missing_value_for_ever() {
        let (mut attributes, key) = (Attributes::default(), Key::from(&b"k"[..]));
        let stamp = Stamp { owner: NodeId::from_u64(1), life: 1, version: 1 };
        let entry = AttributeEntry { stamp, plain_hash: None, is_tombstone: false, is_after_gap: false, expires: None };
        attributes.insert(&key, EntrySlot::new(0), entry, b"v");
        let shown = (1..100).take_while(|second| {
            attributes.set_instance(Some((BootId::from_u64(1), *second)));
            attributes.update(&Moment { now: Instant::ZERO + Span::secs((*second).into()), ..Moment::START }, false);
            attributes.vacate(&key, EntrySlot::new(0));
            attributes.sources.contains_key(&key)
        });
        assert_eq!(shown.count(), 61);
    }
}
