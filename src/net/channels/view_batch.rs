//! The buffer into which the event loop copies changed members and keys. The loop never makes it larger.

use core::net::SocketAddr;

use crate::bounded::{EntrySlot, MemberSlot};
use crate::members::MemberView;
use crate::node::Node;
use crate::state::shared::values::{Outline, Part};
use crate::state::{AttributeEntry, SharedValue, SlotContent};
use crate::types::{BootId, Instant, MergeRule, NodeId, Phase, Span};
use crate::wire::State;

/// A batch has this many bytes for the texts of each record.
const BYTES_PER_RECORD: usize = 128;

/// The position of a name, a key or a value in a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Text(usize, usize);

/// A member, with its texts in the form `T`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberRecord<T> {
    pub id: NodeId,
    pub boot: BootId,
    pub generation: u32,
    pub state: State,
    pub addr: SocketAddr,
    /// The name, the zone and the encoded tags.
    pub texts: [T; 3],
}

impl<'a> MemberRecord<&'a [u8]> {
    pub(crate) const fn of(member: &MemberView<'a>) -> Self {
        let MemberView { id, boot, state, addr, .. } = *member;
        let texts = [member.name.as_bytes(), member.zone.as_bytes(), member.raw_tags];
        Self { id, boot, generation: member.incarnation.generation(), state, addr, texts }
    }
}

impl<T> MemberRecord<T> {
    pub(crate) fn map<U>(self, convert: impl FnMut(T) -> U) -> MemberRecord<U> {
        let Self { id, boot, generation, state, addr, texts } = self;
        MemberRecord { id, boot, generation, state, addr, texts: texts.map(convert) }
    }
}

/// The merged value of a shared key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SharedRecord {
    Absent,
    Bytes(Text),
    /// The merge of the parts with this rule. Absent if there are none.
    Parts(MergeRule),
    /// The [values](Record::Bytes) precede it.
    Conflict,
}

/// One item of a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Record {
    /// The content of a slot of the member table.
    Member(MemberSlot, Option<MemberRecord<Text>>),
    /// A slot of the store that holds nothing for views.
    Vacant(EntrySlot),
    /// A slot that holds an attribute, with its key and its value.
    Attribute(EntrySlot, AttributeEntry, Text, Text),
    /// A slot that holds a contribution to the shared key with this name.
    Contribution(EntrySlot, Text),
    /// Like [`Record::Contribution`], for a part with its rule, and with its amount if it is one of a counter. Otherwise
    /// its [elements or its value](Record::Bytes) precede it.
    Part(EntrySlot, Text, MergeRule, i128),
    /// An element or the value of the next part, or a value of the next conflict.
    Bytes(Text),
    /// A shared key. The records of its changed contributions precede it.
    Shared(Text, SharedRecord),
}

/// The times at which a [`Batch`] was filled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub now: Instant,
    /// The last time at which a member had the same fingerprint of the state as the node.
    pub agreed_at: Instant,
    pub settle_time: Span,
}

impl Moment {
    pub(crate) const START: Self = Self { now: Instant::ZERO, agreed_at: Instant::ZERO, settle_time: Span::ZERO };
}

/// Changes of members and keys.
#[derive(Debug)]
pub(crate) struct Batch {
    pub records: Vec<Record>,
    bytes: Vec<u8>,
    /// Whether everything has fit since the last call of [`Batch::whole`].
    fits: bool,
    /// Whether the node had no further changes.
    pub is_last: bool,
    /// The number of the last request before the batch was filled.
    pub request: u64,
    pub is_joined: bool,
    pub moment: Moment,
}

impl Batch {
    /// Allocates a batch for this many records.
    pub(crate) fn new(records: usize) -> Self {
        Self {
            records: Vec::with_capacity(records),
            bytes: Vec::with_capacity(records * BYTES_PER_RECORD),
            fits: true,
            is_last: false,
            request: 0,
            is_joined: false,
            moment: Moment::START,
        }
    }

    pub(crate) fn text(&self, Text(start, end): Text) -> &[u8] {
        &self.bytes[start..end]
    }

    /// Returns a measure of the work that filling the batch has taken: its records, of which long ones count more.
    pub(super) fn weight(&self) -> usize {
        self.records.len() + self.bytes.len() / BYTES_PER_RECORD
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.bytes.clear();
    }

    /// Notes the state of the node, before further records are added.
    pub(super) fn note_moment(&mut self, now: Instant, node: &Node, request: u64) {
        (self.request, self.is_joined) = (request, node.phase() == Phase::Joined);
        self.moment = Moment { now, agreed_at: node.state_agreed_at(), settle_time: node.settle_time() };
    }

    /// Adds the content of a slot of the member table. Returns `false` if it does not fit.
    pub(super) fn put_member(&mut self, slot: MemberSlot, member: Option<&MemberView<'_>>) -> bool {
        self.whole(|batch| {
            let member = member.map(|member| MemberRecord::of(member).map(|text| batch.push_text(text)));
            batch.push(Record::Member(slot, member));
        })
    }

    /// Adds the content of a slot of the store, and for a contribution the value of its key. Returns `false` if that does
    /// not fit.
    pub(super) fn put_slot(&mut self, node: &Node, slot: EntrySlot) -> bool {
        self.whole(|batch| match node.slot_content(slot) {
            SlotContent::Vacant => batch.push(Record::Vacant(slot)),
            SlotContent::Attribute(entry, key, value) => {
                let (key, value) = (batch.push_text(key), batch.push_text(value));
                batch.push(Record::Attribute(slot, entry, key, value));
            }
            SlotContent::Contribution(key) => batch.push_shared(node, slot, key),
        })
    }

    /// Adds that a slot of the store holds nothing for views. Returns `false` if that does not fit.
    pub(super) fn put_vacant(&mut self, slot: EntrySlot) -> bool {
        self.whole(|batch| batch.push(Record::Vacant(slot)))
    }

    fn push_contribution(&mut self, node: &Node, slot: EntrySlot, name: Text) {
        let (rule, amount) = match node.part_in(slot) {
            None => return self.push(Record::Contribution(slot, name)),
            Some(Part::Amount(amount)) => (MergeRule::Counter, amount),
            Some(Part::Elements(elements)) => {
                elements.for_each(|element| self.push_bytes(element));
                (MergeRule::Set, 0)
            }
            Some(Part::Extreme(rule, value)) => {
                self.push_bytes(value);
                (rule, 0)
            }
        };
        self.push(Record::Part(slot, name, rule, amount));
    }

    fn push_shared(&mut self, node: &Node, slot: EntrySlot, key: &[u8]) {
        let name = self.push_text(key);
        node.plain_values_with(slot).chain([slot]).for_each(|slot| self.push_contribution(node, slot, name));
        let value = match node.outline(key) {
            Some(Outline::Parts(rule)) => SharedRecord::Parts(rule),
            Some(Outline::Value(_, SharedValue::Bytes(bytes))) => SharedRecord::Bytes(self.push_text(bytes)),
            Some(Outline::Value(_, SharedValue::Conflict)) => {
                node.conflict_values(key).for_each(|value| self.push_bytes(value));
                SharedRecord::Conflict
            }
            Some(Outline::Value(..)) | None => SharedRecord::Absent,
        };
        self.push(Record::Shared(name, value));
    }

    /// Calls `push`, and takes back all that it has added unless everything fits.
    fn whole(&mut self, push: impl FnOnce(&mut Self)) -> bool {
        let (records, bytes) = (self.records.len(), self.bytes.len());
        self.fits = true;
        push(self);
        if !self.fits {
            self.records.truncate(records);
            self.bytes.truncate(bytes);
        }
        self.fits
    }

    fn push(&mut self, record: Record) {
        self.fits &= self.records.len() < self.records.capacity();
        if self.fits {
            self.records.push(record);
        }
    }

    fn push_text(&mut self, text: &[u8]) -> Text {
        let start = self.bytes.len();
        self.fits &= text.len() <= self.bytes.capacity() - start;
        if self.fits {
            self.bytes.extend_from_slice(text);
        }
        Text(start, self.bytes.len())
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        let text = self.push_text(bytes);
        self.push(Record::Bytes(text));
    }
}
