//! Backpressure: who waits for whom.
//!
//! | | waits for | so that |
//! |---|---|---|
//! | a link ([`congestion`]) | the acks of its peer | it sends no more than the network carries |
//! | a publisher ([`own`]) | the members that keep up, with their subscribers | they lose nothing |
//! | a forwarder ([`streams`]) | nobody: it only reports how far its children are | waits cannot form a circle |
//!
//! One pair of messages serves all three. A *poll* asks for an ack, and names a target for each fast stream. A *report*
//! answers it, and is sent again when a stream reaches its target. This file writes and processes the two.

pub(super) mod congestion;
pub(super) mod findings;
pub(super) mod links;
pub(super) mod meter;
pub(super) mod own;
mod peer_loops;
pub(super) mod streams;

use arrayvec::ArrayVec;

use self::findings::Findings;
use self::links::{LinkId, Links, Peer};
use self::own::{Amount, OwnWindow};
use self::streams::{Progress, STREAMS_MAX, Streams, is_fast};
use super::messages::polls::{POLL_CODE, Poll, REPORT_CODE, RawAck, RawEnds, RawProgress, RawStamp, RawTarget, Report};
use super::origin_slots;
use super::origins::{Origins, is_own};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::Limits;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::{BODY_ON_EVERY_PATH, RawSequence, Writer};

/// The [quiet time](quiet_time) is a gossip interval divided by this number.
const QUIET_PART: u32 = 64;
/// A poll that has been answered is repeated after a gossip interval divided by this number, in case a later report is lost.
const REPEAT_PART: u32 = 16;
/// One timer counts at most a gossip interval divided by this number against a child. More is a pause of this node.
const TICK_PART: u32 = 4;

/// If all members are busy, a parent may lag by this many times the common queue more. Requests would only add to the load.
const TRUST_PER_QUEUE: u32 = 8;
/// The most streams in one report.
const REPORTED_MAX: usize = 28;

const _: () = {
    assert!(size_of::<RawEnds>() + size_of::<RawStamp>() + STREAMS_MAX * size_of::<RawTarget>() <= BODY_ON_EVERY_PATH);
    assert!(size_of::<RawEnds>() + size_of::<RawAck>() + REPORTED_MAX * size_of::<RawProgress>() <= BODY_ON_EVERY_PATH);
};

fn ends(cx: &Context, peer: Peer) -> RawEnds {
    RawEnds { from_loop: cx.division.part.index(), loops: cx.division.part.count(), to_loop: peer.event_loop }
}

/// Returns the pause in a stream after which its end is shown. No timeout of a request is shorter.
pub(crate) fn quiet_time(cx: &Context) -> Span {
    cx.params.gossip_interval / QUIET_PART
}

/// The links of one event loop, and the streams that wait for them.
#[derive(Debug)]
pub(crate) struct Flow {
    pub links: Links,
    pub streams: Streams,
    pub own: OwnWindow,
    pub findings: Findings,
    /// The [common queue](Links::common_queue) of the links, when the children were last judged.
    queue: Span,
}

impl Flow {
    pub fn new(limits: &Limits) -> Self {
        Self {
            links: Links::new(limits.rumors as usize),
            streams: Streams::new(origin_slots(limits)),
            own: OwnWindow::new(limits),
            findings: Findings::default(),
            queue: Span::ZERO,
        }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Links::memory_bytes(limits.rumors as usize)
            + Streams::memory_bytes(origin_slots(limits))
            + OwnWindow::memory_bytes(limits)
    }

    /// Returns the time by which queues now delay each answer, because all members are busy.
    pub(crate) fn common_queue(&self, cx: &Context) -> Span {
        if cx.now().since(self.streams.judged_at) < streams::patience(&cx.params) { self.queue } else { Span::ZERO }
    }

    /// Returns the time by which the parent of a fast stream may lag behind other members before they are asked instead.
    pub(crate) fn trust_in_parent(&self, cx: &Context) -> Span {
        cx.params.gossip_interval + self.common_queue(cx) * TRUST_PER_QUEUE
    }

    /// Returns the sequence number up to which this node can send the rumors of an origin.
    fn arrived(&self, origins: &Origins, cx: &Context, origin: OriginSlot) -> u64 {
        let record = origins.get(origin);
        if is_own(cx, record.id, record.boot) { self.own.released() } else { record.window.complete() }
    }

    /// Requests the confirmation of a stream's rumors up to a sequence number from the children.
    pub(super) fn ask_children(
        &mut self,
        origins: &mut Origins,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sequence: u64,
    ) {
        self.update_children(origins, cx, members, origin);
        let Some(stream) = self.streams.get_mut(origin) else { return };
        let is_new = sequence > stream.asked;
        stream.ask(cx.now(), sequence);
        if !is_new {
            return;
        }
        for child in stream.children.clone() {
            let Some(link) = self.links.link_for(cx, members, child.slot, origins.get(origin).id) else { continue };
            // A child that is left behind gets only the polls that its link needs anyway.
            if !child.is_left_behind() || !self.links.get(link).is_busy() {
                self.links.get_mut(link).wants_poll = true;
                self.links.active.push(link);
            }
            self.watch(cx, link);
        }
    }

    fn update_children(&mut self, origins: &mut Origins, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let record = origins.get(origin);
        let (is_own, parent) = (is_own(cx, record.id, record.boot), record.links.parent());
        let children = origins.targets(cx, members, origin, parent, false);
        let Some(stream) = self.streams.get_mut(origin) else { return };
        stream.set_children(cx, members, &children, self.own.first_room());
        if is_own {
            stream.await_the_best();
        }
        for child in stream.children.iter().filter(|child| child.is_left_behind() && child.lacks(stream.done)) {
            let id = members.table.get(child.slot).id;
            stream.straggler = Some((id, cx.now()));
            self.findings.note_left_behind(cx, members, id);
        }
    }

    /// Makes sure that the timer repeats the poll on a link, and counts the wait for its peer.
    pub(super) fn watch(&mut self, cx: &mut Context, link: LinkId) {
        if !cx.is_armed(Timer::Streams) {
            self.streams.judged_at = cx.now();
        }
        let interval = cx.params.gossip_interval;
        let due = self.poll_again_at(cx, link).clamp(cx.now() + quiet_time(cx), cx.now() + interval / TICK_PART);
        cx.arm_earlier(Timer::Streams, due);
    }

    fn poll_again_at(&self, cx: &Context, link: LinkId) -> Instant {
        self.links.get(link).congestion.poll_again_at(quiet_time(cx), cx.params.gossip_interval / REPEAT_PART)
    }

    /// Queues a poll on a link whose peer is up.
    pub(super) fn queue_poll(&mut self, cx: &mut Context, members: &Members, id: LinkId) {
        let link = self.links.get_mut(id);
        let poll = members.table.outgoing(link.peer.slot, Message::Poll { event_loop: link.peer.event_loop });
        link.is_poll_queued = link.is_poll_queued || cx.push_answer(poll);
        link.wants_poll = false;
        self.links.yields = true;
    }

    /// Polls a member although no stream needs that, to measure the link.
    #[cfg(feature = "net")]
    pub(crate) fn sound(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot) {
        if cx.is_member()
            && members.table.is_other_up(slot)
            && let Some(id) = self.links.open(cx.now(), Peer { slot, event_loop: 0 }, members.table.get(slot).boot)
        {
            self.queue_poll(cx, members, id);
        }
    }

    fn queue_report(&mut self, cx: &mut Context, members: &Members, peer: Peer) {
        let Some(id) = self.links.find(peer).filter(|_| members.table.is_other_up(peer.slot)) else { return };
        let link = self.links.get_mut(id);
        let report = members.table.outgoing(peer.slot, Message::Report { event_loop: peer.event_loop });
        link.is_report_queued = link.is_report_queued || cx.push_answer(report);
        self.links.yields = true;
    }

    /// Writes a poll, with a target for each stream that the peer has yet to confirm.
    pub(crate) fn write_poll(
        &mut self,
        origins: &Origins,
        cx: &mut Context,
        members: &Members,
        peer: Peer,
        writer: &mut Writer<'_>,
    ) {
        let Some(id) = self.links.find(peer) else { return };
        let mut targets = ArrayVec::<RawTarget, STREAMS_MAX>::new();
        for origin in self.streams.origins() {
            let (Some(stream), record) = (self.streams.get(origin), origins.get(origin)) else { continue };
            let child = stream.children.iter().find(|child| child.slot == peer.slot && child.lacks(stream.asked));
            let Some(child) = child.filter(|_| self.links.peer_for(members, peer.slot, record.id) == peer) else {
                continue;
            };
            let is_all_sent = !self.links.get(id).has_backlog() && self.arrived(origins, cx, origin) >= stream.asked;
            targets.push(RawTarget {
                origin: record.id.as_u64().into(),
                boot: record.boot.into(),
                sequence: RawSequence::new(stream.asked),
                flags: u8::from(is_all_sent) * RawTarget::ALL_SENT
                    + u8::from(child.is_left_behind()) * RawTarget::LEFT_BEHIND,
            });
        }
        let link = self.links.get_mut(id);
        link.is_poll_queued = false;
        let poll = Poll { ends: ends(cx, peer), head: link.congestion.poll(cx.now()), streams: &targets };
        let fits = poll.write(POLL_CODE, writer);
        debug_assert!(fits, "the datagram is empty");
    }

    /// Returns the link on which a poll or a report has come, if it is for this event loop and from a member.
    fn link_of(&mut self, cx: &Context, members: &Members, sender: Sender, ends: RawEnds) -> Option<LinkId> {
        let slot = sender.slot.filter(|slot| members.table.is_other_up(*slot))?;
        if ends.to_loop != cx.division.part.index() || !cx.is_member() {
            return None;
        }
        self.links.peer_loops.note(sender.boot, ends.loops);
        self.links.open(cx.now(), Peer { slot, event_loop: ends.from_loop }, sender.boot)
    }

    /// Answers a poll. Returns the origins for which the peer has sent all rumors up to a target, each with that target.
    pub(super) fn on_poll(
        &mut self,
        origins: &mut Origins,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        poll: &Poll<'_>,
    ) -> ArrayVec<(OriginSlot, u64), STREAMS_MAX> {
        let mut all_sent = ArrayVec::new_const();
        let Some(id) = self.link_of(cx, members, sender, poll.ends) else { return all_sent };
        let link = self.links.get_mut(id);
        link.received = link.received.wrapping_add(1);
        link.ack = RawAck { stamp: poll.head, received: link.received.into(), is_answer: 1, ..RawAck::default() };
        let peer = link.peer;
        for target in poll.streams.iter().take(STREAMS_MAX) {
            let (id, boot, sequence) =
                (NodeId::from_u64(target.origin.get()), target.boot.get(), target.sequence.get());
            let Some(origin) = origins.find(id, boot).filter(|_| !is_own(cx, id, boot)) else { continue };
            if sequence > origins.get(origin).highest_plausible(cx) {
                cx.note_implausible_rumor(false);
                continue;
            }
            all_sent.extend((target.flags & RawTarget::ALL_SENT != 0).then_some((origin, sequence)));
            self.on_target(origins, cx, members, peer, origin, target);
        }
        self.queue_report(cx, members, peer);
        all_sent
    }

    fn on_target(
        &mut self,
        origins: &mut Origins,
        cx: &mut Context,
        members: &Members,
        peer: Peer,
        origin: OriginSlot,
        target: &RawTarget,
    ) {
        let sequence = target.sequence.get();
        // The children may lack what has arrived here before the first poll.
        let done = origins.get(origin).supplied_after.min(self.arrived(origins, cx, origin));
        let Some(stream) = self.streams.open(cx, origin, false, done) else { return };
        let is_left_behind = target.flags & RawTarget::LEFT_BEHIND != 0;
        stream.note_asker(cx.now(), peer, sequence, is_left_behind);
        if is_left_behind && sequence > origins.get(origin).window.complete() {
            self.findings.note_left_behind(cx, members, cx.me.id);
        }
        if is_left_behind && origins.get(origin).links.parent().is_some_and(|parent| parent != peer.slot) {
            // Two parents would send different parts of their backlogs, so no duplicate would prune one of them.
            cx.push(members.table.outgoing(peer.slot, Message::RumorFeedback { origin, base: sequence, count: 1 }));
        }
        self.ask_children(origins, cx, members, origin, sequence);
        self.review(origins, cx, members, origin);
    }

    /// Writes a report: the answer to the last poll unless it was sent, and the streams that have news for the peer.
    /// Another report follows if they do not all fit.
    pub(crate) fn write_report(
        &mut self,
        origins: &Origins,
        cx: &mut Context,
        members: &Members,
        peer: Peer,
        writer: &mut Writer<'_>,
    ) {
        let Some(id) = self.links.find(peer) else { return };
        let share = Amount::share(&cx.params.limits, self.streams.fast(cx));
        let (mut streams, mut straggler) = (ArrayVec::<RawProgress, REPORTED_MAX>::new(), None);
        let mut has_more = false;
        for origin in self.streams.origins() {
            let (Some(stream), record) = (self.streams.get_mut(origin), origins.get(origin)) else { continue };
            let Some(asker) = stream.askers.iter_mut().find(|asker| asker.peer == peer && asker.is_due) else {
                continue;
            };
            has_more = streams.is_full();
            if has_more {
                break;
            }
            asker.is_due = false;
            let room = stream.room(share);
            let has_straggler = stream.straggler(cx).is_some_and(|id| id == *straggler.get_or_insert(id));
            streams.push(RawProgress {
                origin: record.id.as_u64().into(),
                boot: record.boot.into(),
                arrived: RawSequence::new(record.window.complete()),
                done: RawSequence::new(stream.done),
                room: [room.bytes, room.batches, room.rumors].map(|room| (room as u32).into()),
                hops: record.links.hops(),
                flags: u8::from(stream.is_left_behind(cx)) * RawProgress::LEFT_BEHIND
                    + u8::from(has_straggler) * RawProgress::HAS_STRAGGLER,
            });
        }
        let link = self.links.get_mut(id);
        link.is_report_queued = false;
        let head = RawAck { straggler: straggler.map_or(0, NodeId::as_u64).into(), ..core::mem::take(&mut link.ack) };
        let report = Report { ends: ends(cx, peer), head, streams: &streams };
        let fits = report.write(REPORT_CODE, writer);
        debug_assert!(fits, "the datagram is empty");
        if has_more {
            self.queue_report(cx, members, peer);
        }
    }

    pub(crate) fn on_report(
        &mut self,
        origins: &Origins,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        report: &Report<'_>,
    ) {
        let Some(id) = self.link_of(cx, members, sender, report.ends) else { return };
        let link = self.links.get_mut(id);
        if report.head.is_answer != 0 {
            let (sent, arrived) = link.congestion.on_ack(cx.now(), &report.head);
            link.meter.note_ack(cx.now(), sent, arrived);
            if arrived < sent
                && let Some(stats) = link.stats(cx.now(), members)
            {
                self.findings.check_loss(cx, &stats);
            }
        }
        let (slot, round_trip) = (link.peer.slot, link.congestion.round_trip().unwrap_or_default());
        let carries = link.congestion.carries_in(cx.params.gossip_interval);
        if link.is_busy() {
            self.links.active.push(id);
        }
        for raw in report.streams.iter().take(REPORTED_MAX) {
            let Some(origin) = origins.find(NodeId::from_u64(raw.origin.get()), raw.boot.get()) else { continue };
            // Only a member that is further from the origin speaks for others. So no two members wait for each other.
            let is_below = raw.hops > origins.get(origin).links.hops();
            let arrived = raw.arrived.get();
            let [bytes, batches, rumors] = raw.room.map(|room| u64::from(room.get()));
            let (done, room) = if is_below {
                (raw.done.get(), Amount { bytes, batches, rumors })
            } else {
                (arrived, Amount::share(&cx.params.limits, 1))
            };
            let is_left_behind = raw.flags & RawProgress::LEFT_BEHIND != 0;
            let progress =
                Progress { arrived, done, room, is_left_behind, has_parent: raw.hops > 0, carries, round_trip };
            let Some(stream) = self.streams.get_mut(origin) else { continue };
            if is_below && raw.flags & RawProgress::HAS_STRAGGLER != 0 {
                let id = NodeId::from_u64(report.head.straggler.get());
                stream.straggler = Some((id, cx.now()));
                self.findings.note_left_behind(cx, members, id);
            }
            stream.note_progress(cx, slot, progress);
            self.review(origins, cx, members, origin);
        }
        // A member that has missed all rumors of this node so far cannot report them, and no later one would reach it.
        if report.head.is_answer != 0
            && !report.streams.iter().any(|raw| is_own(cx, NodeId::from_u64(raw.origin.get()), raw.boot.get()))
            && self.links.get(id).peer == self.links.peer_for(members, slot, cx.me.id)
            && let Some(origin) = origins.find(cx.me.id, cx.me.boot.tag())
            && self.streams.get_mut(origin).is_some_and(|stream| stream.note_omission(cx, slot))
        {
            cx.push(members.table.outgoing(slot, Message::OwnDigest));
            self.review(origins, cx, members, origin);
        }
    }

    /// Passes the progress of a stream on: to the peers that have asked for it, or to this node's own window.
    pub(super) fn review(&mut self, origins: &Origins, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let (arrived, fast) = (self.arrived(origins, cx, origin), self.streams.fast(cx));
        let (Some(stream), record) = (self.streams.get_mut(origin), origins.get(origin)) else { return };
        stream.review(arrived);
        if is_own(cx, record.id, record.boot) {
            let room = stream.room(Amount::share(&cx.params.limits, fast));
            return self.own.confirm(stream.done, room, stream.fastest_link());
        }
        for asker in stream.askers.clone().iter().filter(|asker| asker.is_due) {
            self.queue_report(cx, members, asker.peer);
        }
    }

    /// Reports if new rumors of an origin have brought its stream to a target.
    pub(super) fn note_arrival(&mut self, origins: &Origins, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let arrived = origins.get(origin).window.complete();
        if self.streams.get(origin).is_some_and(|stream| stream.is_awaited(arrived)) {
            self.review(origins, cx, members, origin);
        }
    }

    /// Leaves slow children behind, and repeats the polls on the links and for the streams that still wait.
    pub(crate) fn on_streams_timer(&mut self, origins: &mut Origins, cx: &mut Context, members: &Members) {
        if !cx.is_member() {
            return self.keep_waiting(cx);
        }
        let passed = cx.now().since(self.streams.judged_at).min(cx.params.gossip_interval / TICK_PART);
        self.streams.judged_at = cx.now();
        self.queue = self.links.common_queue(cx.now(), members);
        for origin in self.streams.origins() {
            self.judge_children(origins, cx, members, origin, passed);
        }
        for id in self.links.ids() {
            let link = self.links.get(id);
            if !link.is_busy() || link.congestion.is_open() {
                continue;
            }
            if self.links.is_up(members, id) {
                self.repeat_poll(cx, members, id);
            } else {
                self.links.drop_backlog(id);
            }
        }
        self.keep_waiting(cx);
    }

    /// Keeps the timer running while this node awaits a confirmation, also if no poll is under way, as while it joins again.
    pub(super) fn keep_waiting(&self, cx: &mut Context) {
        if self.own.awaits_confirmation() && cx.phase() != Phase::Left && !cx.is_armed(Timer::Streams) {
            cx.arm(Timer::Streams, cx.now() + cx.params.gossip_interval);
        }
    }

    fn judge_children(
        &mut self,
        origins: &mut Origins,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        passed: Span,
    ) {
        let record = origins.get(origin);
        let is_own = is_own(cx, record.id, record.boot);
        // The publisher repeats its polls for as long as it waits. When they end, nobody needs the answer.
        if !self.streams.get(origin).is_some_and(|it| it.lagging().next().is_some() && (is_own || is_fast(cx, it))) {
            return;
        }
        self.update_children(origins, cx, members, origin);
        let Some(stream) = self.streams.get_mut(origin) else { return };
        let travel_time = |slot: MemberSlot| members.table.travel_time(slot).unwrap_or_default();
        cx.counters.members_left_behind += stream.judge(cx, self.queue, is_own, passed, travel_time);
        let lagging: ArrayVec<MemberSlot, { u8::MAX as usize }> = stream.lagging().collect();
        self.review(origins, cx, members, origin);
        for slot in lagging {
            if let Some(link) = self.links.link_for(cx, members, slot, origins.get(origin).id) {
                self.repeat_poll(cx, members, link);
            }
        }
    }

    fn repeat_poll(&mut self, cx: &mut Context, members: &Members, id: LinkId) {
        if self.poll_again_at(cx, id) <= cx.now() && !self.links.get(id).is_poll_queued {
            self.links.get_mut(id).congestion.note_timeout(cx.now());
            self.queue_poll(cx, members, id);
        }
        self.watch(cx, id);
    }

    /// Keeps the publisher of a stream from going on, or those of all, because a subscriber of this node needs a pause.
    #[cfg(feature = "net")]
    pub(crate) fn hold_streams(&mut self, origins: &Origins, only: Option<(NodeId, u32)>) {
        for origin in self.streams.origins() {
            let record = origins.get(origin);
            if let Some(stream) = self.streams.get_mut(origin) {
                stream.is_held |= only.is_none_or(|only| only == (record.id, record.boot));
            }
        }
    }

    /// Ends the pause of all streams.
    #[cfg(feature = "net")]
    pub(crate) fn release_streams(&mut self, origins: &Origins, cx: &mut Context, members: &Members) {
        for origin in self.streams.origins() {
            let was_held = self.streams.get_mut(origin).is_some_and(|stream| core::mem::take(&mut stream.is_held));
            if was_held && cx.is_member() {
                self.review(origins, cx, members, origin);
            }
        }
    }
}
