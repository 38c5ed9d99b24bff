//! Keeps a copy of a node's members and keys from the batches of its event loop, and makes views of it.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::attributes::Attributes;
use super::map::{Key, Map};
use super::member::ViewMember;
use super::merge::Merge;
use super::snapshot::{Roster, View};
use super::value::ViewValue;
use super::{is_control, is_reserved};
use crate::bounded::EntrySlot;
use crate::net::channels::shared::Shared;
use crate::net::channels::view_batch::{Batch, MemberRecord, Moment, Record};
use crate::state::shared::values::Share;
use crate::state::store::Time;
use crate::types::{Instant, NodeId};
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
        let same = self.last.take().filter(|last| last.roster.by_name == self.usable);
        let is_new = same.as_ref().is_none_or(|last| {
            last.shared != self.shared || last.control != self.control || last.is_ready != moment.is_ready
        });
        let roster =
            same.map_or_else(|| Roster::new(self.id, self.me.clone(), self.usable.clone()), |last| last.roster);
        let view =
            View { roster, shared: self.shared.clone(), control: self.control.clone(), is_ready: moment.is_ready };
        (self.last.insert(view).clone(), is_new)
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
                if merge.is_empty() {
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
