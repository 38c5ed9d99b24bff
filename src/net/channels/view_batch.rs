//! The buffer into which the event loop copies changed members and keys. The loop never makes it larger.

use core::net::SocketAddr;

use crate::bounded::{EntrySlot, MemberSlot};
use crate::members::MemberView;
use crate::node::Node;
use crate::state::shared::values::Share;
use crate::state::store::Time;
use crate::state::{AttributeEntry, SlotContent};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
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

/// One item of a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Record {
    /// The content of a slot of the member table.
    Member(MemberSlot, Option<MemberRecord<Text>>),
    /// A slot of the store that holds nothing for views.
    Vacant(EntrySlot),
    /// A slot that holds an attribute, with its key and its value.
    Attribute(EntrySlot, AttributeEntry, Text, Text),
    /// A slot that holds a write of a durable attribute, with its owner, its key, its time, and its value unless it is an unset.
    Durable(EntrySlot, NodeId, Text, Time, Option<Text>),
    /// A slot that holds a share of the shared key with this name. Its [elements or its value](Record::Bytes) precede it.
    Share(EntrySlot, Text, Share),
    /// An element or the value of the next share.
    Bytes(Text),
}

/// The times at which a [`Batch`] was filled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub now: Instant,
    /// The last time at which a member had the same fingerprint of the state as the node.
    pub agreed_at: Instant,
    pub settle_time: Span,
    pub is_ready: bool,
}

impl Moment {
    pub(crate) const START: Self =
        Self { now: Instant::ZERO, agreed_at: Instant::ZERO, settle_time: Span::ZERO, is_ready: false };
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
        self.moment = Moment {
            now,
            agreed_at: node.state_agreed_at(),
            settle_time: node.settle_time(),
            is_ready: node.is_ready(),
        };
    }

    /// Adds the content of a slot of the member table. Returns `false` if it does not fit.
    pub(super) fn put_member(&mut self, slot: MemberSlot, member: Option<&MemberView<'_>>) -> bool {
        self.whole(|batch| {
            let member = member.map(|member| MemberRecord::of(member).map(|text| batch.push_text(text)));
            batch.push(Record::Member(slot, member));
        })
    }

    /// Adds the content of a slot of the store. Returns `false` if it does not fit.
    pub(super) fn put_slot(&mut self, node: &Node, slot: EntrySlot) -> bool {
        self.whole(|batch| match node.slot_content(slot) {
            SlotContent::Vacant => batch.push(Record::Vacant(slot)),
            SlotContent::Attribute(entry, key, value) => {
                let (key, value) = (batch.push_text(key), batch.push_text(value));
                batch.push(Record::Attribute(slot, entry, key, value));
            }
            SlotContent::Durable(attribute, time, value) => {
                let (key, value) = (batch.push_text(attribute.key), value.map(|value| batch.push_text(value)));
                batch.push(Record::Durable(slot, attribute.owner, key, time, value));
            }
            SlotContent::Contribution(key) => batch.push_share(node, slot, key),
        })
    }

    /// Adds that a slot of the store holds nothing for views. Returns `false` if that does not fit.
    pub(super) fn put_vacant(&mut self, slot: EntrySlot) -> bool {
        self.whole(|batch| batch.push(Record::Vacant(slot)))
    }

    fn push_share(&mut self, node: &Node, slot: EntrySlot, key: &[u8]) {
        let Some((share, texts)) = node.share_in(slot) else { return self.push(Record::Vacant(slot)) };
        for text in texts {
            let text = self.push_text(text);
            self.push(Record::Bytes(text));
        }
        let key = self.push_text(key);
        self.push(Record::Share(slot, key, share));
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
}
