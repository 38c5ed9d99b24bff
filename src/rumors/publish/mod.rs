//! Accepts the rumors that the program publishes, and releases them to the links as the [window](super::flow::own) permits.

pub(crate) mod handover;
pub(super) mod history;

use super::Rumors;
use super::origins::SequenceWindow;
use super::spread::has_fixed_links;
use super::store::NewBatch;
use super::store::evict::is_within;
use crate::bounded::OriginSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::types::{Class, Instant, Phase, Refusal, RumorId, Span, Topic, debug_with_excerpt};
use crate::wire::{BATCH_MAX, BODY_ON_EVERY_PATH, Contents, RawBatch, RawSequence, rumor_len, write_rumor};

/// The unconfirmed rumors of this node and the held ones of others may take this many eighths of the store.
const KEPT_EIGHTHS: u32 = 7;
/// A batch has one time of publication, so a rumor joins only one that has begun this recently.
const JOINS_WITHIN: Span = Span::micros(50);
/// The rumors of a stream that are not urgent wait for the next gossip round, or until they are this many or this long.
const COLLECTED_RUMORS: u64 = 256;
const COLLECTED_BYTES: u64 = 32 << 10;
/// The most batches that are released in one call.
const RELEASED_MAX: usize = 256;

/// A rumor to be published.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    /// The topic of the rumor.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The content: at most [`Limits::rumor_payload`] bytes.
    pub payload: &'a [u8],
}

debug_with_excerpt! { Publication<'_>, "Publication" { topic, class; payload } }

/// Returns the maximum length of a payload in bytes. A payload of this length fits into the store if the store is
/// empty.
pub(crate) const fn payload_max(limits: &Limits) -> usize {
    (if limits.rumor_payload < limits.rumor_bytes { limits.rumor_payload } else { limits.rumor_bytes }) as usize
}

/// Returns the most rumors and bytes of a batch with more than one rumor. It fits every path, and is a small part of the store.
pub(crate) fn batch_max(limits: &Limits) -> (u8, usize) {
    let rumors = (limits.rumor_window / 8).min(BATCH_MAX.into()) as u8;
    (rumors, (BODY_ON_EVERY_PATH - size_of::<RawBatch>()).min(limits.rumor_bytes as usize / 16))
}

/// Returns why a node cannot publish in a phase other than [`Phase::Joined`].
pub(crate) const fn refusal_in(phase: Phase) -> Refusal {
    if matches!(phase, Phase::Idle | Phase::Joining) { Refusal::NotJoined } else { Refusal::NotRunning }
}

/// The memory in which a single publication takes the form of the wire.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    bytes: Box<[u8]>,
}

impl Draft {
    pub fn new(limits: &Limits) -> Self {
        Self { bytes: vec![0; Self::memory_bytes(limits)].into() }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        rumor_len(true, payload_max(limits))
    }

    /// Returns the publication as the rumor after one with the topic `before`.
    fn write(&mut self, before: Topic, publication: &Publication<'_>) -> Contents<'_> {
        let topic = Some(publication.topic).filter(|topic| *topic != before);
        let len = write_rumor(&mut self.bytes, topic, publication.payload);
        Contents { topic: before, count: 1, is_mixed: topic.is_some(), bytes: &self.bytes[..len] }
    }
}

impl Rumors {
    /// Publishes one rumor. Refuses it if the payload is too long, or if there is no room for it.
    pub(crate) fn on_publish(
        &mut self,
        cx: &mut Context,
        members: &Members,
        publication: &Publication<'_>,
    ) -> Result<(), Refusal> {
        if cx.phase() != Phase::Joined {
            return Err(refusal_in(cx.phase()));
        }
        let (got, max, class) = (publication.payload.len(), payload_max(&cx.params.limits), publication.class);
        if got > max {
            return Err(Refusal::PayloadTooLong { got, max });
        }
        if class == Class::Bulk && self.flow.own.is_full_of_bulk() && !self.confirm_unasked(cx, members) {
            return Err(self.refusal(class));
        }
        let mut draft = core::mem::take(&mut self.draft);
        let published = if self.append(cx, class, draft.write(self.last_topic, publication)) {
            Ok(())
        } else {
            self.on_publish_batch(cx, members, class, draft.write(publication.topic, publication))
        };
        self.draft = draft;
        published
    }

    /// Publishes rumors within [`batch_max`] and [`payload_max`], at a node that has joined. Refuses all if there is no room.
    pub(crate) fn on_publish_batch(
        &mut self,
        cx: &mut Context,
        members: &Members,
        class: Class,
        contents: Contents<'_>,
    ) -> Result<(), Refusal> {
        let (now, first, len) = (cx.now(), self.last_own() + 1, contents.bytes.len());
        let last = self.last_own() + u64::from(contents.count);
        // Sequence numbers have 48 bits. Once they are used up, this instance of the node cannot publish any more.
        if last > RawSequence::MAX {
            return Err(Refusal::NotRunning);
        }
        let known = self.origins.find(cx.me.id, cx.me.boot.tag());
        let may_keep = self.may_keep(cx, len) || self.confirm_unasked(cx, members) && self.may_keep(cx, len);
        let must_wait = |rumors: &Self, cx: &Context, index| {
            let is_queued = class == Class::Bulk && rumors.gossip_queue.status(index).is_some();
            (is_queued || rumors.awaits_gossip(cx, members, index)) && members.reachable_count() > 1
        };
        if !may_keep || !self.make_room(cx, known, len, must_wait) {
            return Err(self.refusal(class));
        }
        let origin = known.or_else(|| self.origins.add(cx.me.id, cx.me.boot.tag(), SequenceWindow::default(), now));
        let origin = origin.expect("the table has a slot for this node");
        let (record, bits) = self.origins.with_bits(origin);
        record.window.mark(bits, first, last);
        let new =
            NewBatch { first, origin, published_at: now, arrived_at: now, sender: None, class, hops: 0, contents };
        let index = self.store.push(&new);
        self.note_batch(cx, members, &new, None);
        self.note_published(cx, origin, Some(index), class, contents);
        if !has_fixed_links(cx, class, true) || !self.origins.get(origin).links.is_stream() {
            self.release_own(cx, members);
        }
        // Members of other zones get all rumors at once.
        self.flow.own.is_due |= members.zones.uses_bridges();
        Ok(())
    }

    fn refusal(&mut self, class: Class) -> Refusal {
        self.push_collected();
        Refusal::RumorsWait { class, retained: self.flow.own.unconfirmed().rumors.try_into().unwrap_or(u32::MAX) }
    }

    /// Whether the store may keep a further batch of `len` bytes until it is confirmed.
    fn may_keep(&self, cx: &Context, len: usize) -> bool {
        let own = self.flow.own.unconfirmed();
        let (batches, bytes) = (own.batches + self.held.batches + 1, own.bytes + self.held.bytes + len as u64);
        // The origin counts the rumors that wait, and this batch may still grow to its full length.
        let can_count = self.flow.own.waiting().rumors + u64::from(BATCH_MAX) <= u16::MAX.into();
        own.batches == 0 || can_count && is_within(&cx.params.limits, KEPT_EIGHTHS, batches, bytes)
    }

    /// Confirms all of this node's rumors if there is nobody to wait for. Returns whether it has.
    fn confirm_unasked(&mut self, cx: &mut Context, members: &Members) -> bool {
        let is_alone = members.reachable_count() <= 1;
        while is_alone && self.flow.own.first().is_some() {
            self.flow.own.confirm_all();
            self.release_own(cx, members);
        }
        if is_alone {
            self.flow.own.confirm_all();
        }
        is_alone
    }

    /// Adds a rumor to the last batch, if that has not been released and has room.
    fn append(&mut self, cx: &mut Context, class: Class, rumor: Contents<'_>) -> bool {
        let Some(index) = self.flow.own.open_batch() else { return false };
        let (open, (count_max, len_max)) = (*self.store.get(index), batch_max(&cx.params.limits));
        let fits =
            open.count < count_max && open.len() + rumor.bytes.len() <= len_max && open.last() < RawSequence::MAX;
        let is_alike = open.class == class && open.age(cx.now()) <= JOINS_WITHIN;
        // A snapshot or the fingerprint may have taken the origin as it was.
        let is_fresh = self.origins.get(open.origin).is_fresh;
        if !fits || !is_alike || !is_fresh || !self.store.append(index, rumor) {
            return false;
        }
        let (record, bits) = self.origins.with_bits(open.origin);
        record.window.mark(bits, open.last() + 1, open.last() + 1);
        record.note_rumors(cx.now(), cx.now(), Instant::EARLIEST, open.count + 1, None);
        self.note_published(cx, open.origin, None, class, rumor);
        true
    }

    /// Notes rumors that are in the store now. `index` is their batch, if it is a new one.
    fn note_published(
        &mut self,
        cx: &mut Context,
        origin: OriginSlot,
        index: Option<u32>,
        class: Class,
        new: Contents<'_>,
    ) {
        let sequence = self.last_own() + u64::from(new.count);
        self.published = Some(RumorId { origin: cx.me.id, boot: cx.me.boot.tag(), sequence });
        self.last_topic = new.last_topic();
        cx.counters.rumors_published += u64::from(new.count);
        self.flow.own.accept(index, class, new.bytes.len(), new.count);
        let waiting = self.flow.own.waiting();
        self.origins.get_mut(origin).withheld = waiting.rumors as u16;
        self.flow.own.is_due |=
            class == Class::Urgent || waiting.rumors >= COLLECTED_RUMORS || waiting.bytes >= COLLECTED_BYTES;
        if class != Class::Urgent {
            cx.arm_gossip_round();
        }
    }

    /// Releases the rumors that were collected for the next gossip round.
    pub(crate) fn push_collected(&mut self) {
        self.flow.own.is_due |= self.flow.own.first().is_some();
    }

    /// Hands the waiting batches to the links or to the gossip rounds, as far as the window permits. Requests their
    /// confirmation if that is due.
    pub(super) fn release_own(&mut self, cx: &mut Context, members: &Members) {
        self.flow.own.is_due = false;
        let Some(origin) = self.origins.find(cx.me.id, cx.me.boot.tag()) else { return };
        let mut is_late = cx.now().since(self.flow.own.marked_at()) >= cx.params.gossip_interval;
        if is_late && !self.flow.links.iter().any(|link| link.has_backlog()) && self.flow.own.confirm_if_slow(cx.now())
        {
            is_late = false;
        }
        let (before, mut left) = (self.flow.own.released(), RELEASED_MAX);
        while let Some(index) = self.flow.own.first() {
            if left == 0 {
                self.flow.own.is_due = true;
                break;
            }
            if !self.flow.own.release(self.store.get(index)) {
                break;
            }
            left -= 1;
            self.spread(cx, members, index, None);
            self.ask_if_due(cx, members, origin, false);
        }
        self.ask_if_due(cx, members, origin, is_late);
        if self.flow.own.released() > before {
            // The digests that were sent so far have not shown these rumors.
            let record = self.origins.get_mut(origin);
            record.withheld = self.flow.own.waiting().rumors as u16;
            record.last_arrival = cx.now();
            let amount = self.fresh_origins.add(origin, record);
            self.subtract_from_fingerprint(cx.now(), amount);
            cx.arm_gossip_round();
        }
    }

    fn ask_if_due(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, is_late: bool) {
        if self.flow.own.mark(cx.now(), is_late) {
            self.flow.streams.open(cx, origin, true, self.flow.own.confirmed());
            self.flow.ask_children(&mut self.origins, cx, members, origin, self.flow.own.released());
            self.flow.review(&self.origins, cx, members, origin);
            self.flow.keep_waiting(cx);
        }
    }

    /// Returns the sequence number of this node's last rumor, or 0.
    pub(crate) fn last_own(&self) -> u64 {
        self.published.map_or(0, |last| last.sequence)
    }

    /// Records when this node published its last rumor, unless that is recorded already. Called in each gossip round.
    pub(super) fn note_own_history(&mut self) {
        let Some(last) = self.published.filter(|last| !self.history.ends_with(last.sequence)) else { return };
        if let Some(origin) = self.origins.find(last.origin, last.boot) {
            self.history.note(self.origins.get(origin).last_published, last.sequence);
        }
    }
}
