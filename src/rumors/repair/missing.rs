//! Detects missing rumors from digests, requests them with backoff, and finally gives them up.

use core::num::NonZeroU64;

use super::before_join::{ask_for_start, awaits_start};
use super::{REQUESTED_BATCHES, batch_len, waits_for};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::RumorStart;
use crate::context::{Context, Message, Outgoing, Sender, Timer};
use crate::members::zones::link_budget::RepairKind;
use crate::members::{LOCAL_SLOT, Members};
use crate::rumors::origins::{
    Cause, Gap, LossReports, Mark, Origin, RumorRequests, Standing, Start, Step, is_instance_up, is_own, settled_sum,
};
use crate::rumors::{Rumors, STEP_PAUSE};
use crate::types::{Instant, NodeId, Phase, RumorId};
use crate::wire::{Digest, RawDigest};

/// Delays giving up the rumors of an origin that has died or left. Another member that also misses them counts as
/// evidence of their loss only after they were missing for the retention time divided by this number.
const PATIENCE_PART: u32 = 4;
/// The checks for missing rumors are coalesced: they run about this many times in a gossip interval at most.
const CHECKS_IN_AN_INTERVAL: u32 = 16;
/// The maximum number of origins that are checked for missing rumors in one call. If more are due, the timer fires
/// again at once.
const CHECKS_AT_ONCE: usize = 64;
/// When a node that has just joined learns of an origin, it also looks for this many earlier rumors. Some of them may
/// have been published after it joined.
pub(crate) const START_LOOKS_BACK: u64 = 64;

impl Rumors {
    /// Processes the digests in a received datagram. Each shows which rumors of an origin the sender has.
    pub(crate) fn on_rumor_digests(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        digests: &[RawDigest],
    ) {
        self.compare_digests(cx, members, sender, digests);
    }

    /// Like [`Self::on_rumor_digests`]. Returns whether it has requested rumors.
    pub(super) fn compare_digests(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        digests: &[RawDigest],
    ) -> bool {
        if !cx.is_member() {
            return false;
        }
        let mut has_requested = false;
        for digest in digests.iter().map(RawDigest::get) {
            if cx.handles(digest.origin) {
                has_requested |= self.on_digest(cx, members, sender, &digest);
            }
        }
        has_requested
    }

    /// Compares a digest with the rumors that have arrived. If the sender has rumors that this node misses, requests
    /// them, unless another request is still open. Returns whether it has.
    pub(super) fn on_digest(&mut self, cx: &mut Context, members: &Members, sender: Sender, digest: &Digest) -> bool {
        let Some(origin) = self.origin_of_digest(cx, members, digest) else { return false };
        let record = self.origins.get(origin);
        let highest = highest_of(digest);
        if highest > record.highest_plausible(cx) {
            cx.note_implausible_rumor(is_own(cx, digest.origin, digest.boot));
            return false;
        }
        let comparison = Comparison { sender, origin, digest };
        if highest > record.window.highest() {
            comparison.note_hole(cx, members, self);
        }
        self.note_confirmation(cx, digest);
        self.origins.note_shown(origin, highest, cx.now());
        comparison.skip_rumors_before_join(cx, self);
        let record = self.origins.get_mut(origin);
        let has_first_missing = (supplied_after(digest)..digest.complete).contains(&record.window.complete());
        if has_first_missing {
            record.loss_reports = LossReports::default();
        } else {
            comparison.weigh_as_loss_report(cx, members, self);
        }
        self.note_origin_change(cx, members, origin);
        if self.origins.get(origin).requests.expects_answer(cx.now(), sender.slot) {
            // The digest may be part of an answer that lacked requested rumors. Its bitmap `seen` may then show rumors
            // that the sender has evicted, so it must not cause another request to the same member.
            if !has_first_missing {
                self.note_refusal(cx, members, origin, sender.slot);
            }
            return false;
        }
        comparison.offers_missing_rumors(self) && comparison.request(cx, members, self)
    }

    /// Returns the slot of a digest's origin. Adds the origin if it is new and this node misses rumors of it. If this
    /// node has just joined, `Config::rumor_start` decides which rumor of the origin is the first that it receives.
    fn origin_of_digest(&mut self, cx: &mut Context, members: &Members, digest: &Digest) -> Option<OriginSlot> {
        let known = self.origins.find(digest.origin, digest.boot);
        if known.is_some() || is_own(cx, digest.origin, digest.boot) {
            return known;
        }
        let highest = highest_of(digest);
        if highest == 0 || mark_covers(self, cx, members, digest) {
            return None;
        }
        let begin_after = match (self.starting, cx.params.rumor_start) {
            (true, RumorStart::Now) => highest.saturating_sub(START_LOOKS_BACK).max(supplied_after(digest)),
            (true, RumorStart::Retained) => supplied_after(digest),
            (false, _) => 0,
        };
        let added = self.add_origin(cx, members, (digest.origin, digest.boot), begin_after);
        let skips_earlier = self.starting && cx.params.rumor_start == RumorStart::Now;
        if added.is_none() && skips_earlier {
            // Without the mark, these rumors would later seem to be missing.
            let is_up = is_instance_up(cx, members, digest.origin, digest.boot);
            let last = RumorId { origin: digest.origin, boot: digest.boot, sequence: highest };
            let standing = if is_up { Standing::Up } else { Standing::Ended };
            let _is_kept = self.marks.keep(cx, Mark::new(last, standing, cx.now(), cx.now()));
        }
        added
    }

    /// Notes that a request for the missing rumors of an origin was sent to the member at `slot`. Returns the time at
    /// which the next request is due.
    fn note_request(
        &mut self,
        cx: &Context,
        members: &Members,
        origin: OriginSlot,
        slot: Option<MemberSlot>,
        cause: Cause,
    ) -> Instant {
        let record = self.origins.get_mut(origin);
        let up_to = record.window.complete() + REQUESTED_BATCHES * batch_len(cx, record);
        record.requests.note_request(
            cx.now(),
            slot,
            up_to,
            cause,
            waits_for(cx, members, slot, self.flow.common_queue(cx)),
        );
        record.requests.due()
    }

    /// Notes that the member at `slot`, which got the last request, lacks the first missing rumor of an origin.
    fn note_refusal(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, slot: Option<MemberSlot>) {
        let requests = &mut self.origins.get_mut(origin).requests;
        requests.note_refusal(cx.now(), waits_for(cx, members, slot, self.flow.common_queue(cx)));
        let due = requests.due();
        self.check_origin_by(cx, origin, due);
    }

    /// Notes that a member cannot supply any rumor of an origin up to a sequence number. Once enough members have
    /// reported this, and enough requests were refused, the missing rumors are given up.
    ///
    /// Members that joined after the publication report the same. So the gap must also have lasted for
    /// [`Members::settle_time`], and the origin must have reported the loss itself, died or left. Otherwise the missing
    /// rumors are given up after the retention time.
    fn note_loss_report(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        origin: OriginSlot,
        up_to: u64,
    ) {
        let now = cx.now();
        let settle = members.settle_time();
        let record = self.origins.get(origin);
        let missing_for_long = record.gap.is_some_and(|gap| now.since(gap.since) >= settle);
        // If the origin is not in the member table, do not conclude that it has died or left. It may be a member from
        // the other side of a partition that has just healed.
        let has_gone = members.table.find(record.id).is_some() && !record.is_up(cx, members);
        let origin_lacks_them = (sender.id, sender.boot.tag()) == (record.id, record.boot) || has_gone;
        let slot = sender.slot.unwrap_or(MemberSlot::NONE);
        // A node that is leaving waits for the rumors until it has left.
        if cx.phase() != Phase::Joined || !missing_for_long {
            return;
        }
        let record = self.origins.get_mut(origin);
        record.loss_reports.add(slot, up_to, origin_lacks_them);
        let Some(up_to) = record.loss_reports.verdict(members.roster.up_len(), record.requests.refusals()) else {
            return;
        };
        if !awaits_start(cx, members, record) {
            record.end_wait_for_start();
            self.give_up(cx, members, Step::towards(cx, &self.origins, origin, up_to));
        }
    }

    /// Takes a step of giving up the missing rumors of an origin, and reports them as lost. The rest of the gap counts as
    /// expired, so the next check of the origin goes on.
    pub(crate) fn give_up(&mut self, cx: &mut Context, members: &Members, step: Step) {
        let Step { origin, end, to } = step;
        self.before_join.lose_missing(cx, &mut self.origins, origin, end);
        let record = self.origins.get_mut(origin);
        record.window.note_used(to);
        record.loss_reports = LossReports::default();
        let (after, held) = (record.window.complete(), record.held);
        if held > 0 {
            self.deliver_held(cx, origin, after);
        }
        self.note_origin_change(cx, members, origin);
        if after < to
            && let Some(highest) = NonZeroU64::new(to)
        {
            let since = cx.now() - cx.params.rumor_retention;
            self.origins.get_mut(origin).gap = Some(Gap { since, after, highest });
            self.check_origin_by(cx, origin, cx.now() + STEP_PAUSE);
        }
    }

    /// Skips the missing rumors of an origin up to a sequence number. They were published before this node became a
    /// member, so they are not reported as lost.
    pub(crate) fn skip_earlier_rumors(&mut self, cx: &mut Context, origin: OriginSlot, to: u64) {
        let (record, bits) = self.origins.with_bits(origin);
        if to <= record.window.complete() {
            return;
        }
        record.window.give_up(bits, to, |_, _| ());
        record.supplied_after = record.supplied_after.max(to);
        let (after, held) = (record.window.complete(), record.held);
        if held > 0 {
            self.deliver_held(cx, origin, after);
        }
    }

    /// Must be called whenever the set of received or missing rumors of an origin changes. Updates the origin's share
    /// of the fingerprint, its first gap, and the time of its next check for missing rumors.
    pub(crate) fn note_origin_change(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let now = cx.now();
        let settle = members.settle_time();
        let interval = cx.params.gossip_interval;
        let record = self.origins.get(origin);
        debug_assert!(record.gap.is_some() || record.loss_reports.is_empty());
        if has_stale_share(record) {
            self.set_in_fingerprint(now, origin, 0);
        }
        let record = self.origins.get_mut(origin);
        let due = if record.window.has_gap() {
            let (after, mut due) = (record.window.complete(), now + interval);
            if record.gap.is_none_or(|gap| gap.after != after) {
                record.gap = NonZeroU64::new(record.window.highest()).map(|highest| Gap { since: now, after, highest });
                if record.requests.note_new_gap(now, after, due) {
                    due = now;
                }
            }
            due
        } else {
            (record.gap, record.requests, record.loss_reports) =
                (None, RumorRequests::default(), LossReports::default());
            now + settle
        };
        self.check_origin_by(cx, origin, due);
    }

    /// Makes sure that an origin is checked for missing rumors by the given time. An earlier check stays scheduled.
    fn check_origin_by(&mut self, cx: &mut Context, origin: OriginSlot, due: Instant) {
        if self.next_checks.get(origin).is_none_or(|at| due < at) {
            self.next_checks.set(origin, due);
            cx.arm_earlier(Timer::Rumors, due);
        }
    }

    /// Looks for missing rumors of the origins whose next check is due.
    pub(crate) fn on_rumors_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        self.schedule_fresh_origins(cx, members);
        self.check_settling(cx, members, CHECKS_AT_ONCE);
        let mut drawn = None;
        for _ in 0..CHECKS_AT_ONCE {
            let Some((_, origin)) = self.next_checks.pop_due(now) else { break };
            self.check_origin(cx, members, origin, &mut drawn);
        }
        self.marks.check_recent(cx, members, &self.origins);
        if self.marks.take_news() {
            self.end_rounds.hasten(now, members.settle_time());
        }
        self.end_rounds.send_due(cx, members, &self.marks);
        self.before_join.send_due_inquiries(cx, members, &self.origins);
        let next_check = self.next_checks.first().map(|(due, _)| due);
        let next_check = if self.fresh_origins.is_empty() { next_check } else { Some(now) };
        let dues = [
            next_check,
            self.next_settling(members),
            self.marks.due(),
            self.end_rounds.due(),
            self.before_join.next_inquiries(),
        ];
        if let Some(due) = dues.into_iter().flatten().min() {
            // Origins that are due shortly after each other are checked together, so that their requests share
            // datagrams.
            let together = now + cx.params.gossip_interval / CHECKS_IN_AN_INTERVAL;
            cx.arm(Timer::Rumors, if due <= now { due } else { due.max(together) });
        }
    }

    /// Requests the missing rumors of an origin, or gives them up after the retention time. If none is missing, decides
    /// whether the origin counts in the fingerprint, and whether it can be forgotten.
    fn check_origin(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        drawn: &mut Option<MemberSlot>,
    ) {
        let now = cx.now();
        let Some(record) = self.origins.at(origin) else { return };
        debug_assert_eq!(record.gap.is_some(), record.window.has_gap(), "`note_origin_change` follows each change");
        let next = match record.gap {
            Some(gap) if now.since(gap.since) >= cx.params.rumor_retention => {
                // Only rumors that were known to exist when the gap was noticed are given up. Later ones may still
                // arrive.
                let step = Step::towards(cx, &self.origins, origin, gap.highest.get());
                return self.give_up(cx, members, step);
            }
            Some(_) => Some(self.request_missing(cx, members, origin, drawn)),
            None => self.check_complete_origin(cx, members, origin),
        };
        if let Some(at) = next {
            debug_assert!(now <= at);
            self.next_checks.set(origin, at);
        }
    }

    /// Requests the missing rumors of an origin from a member, unless an earlier request is still open. Returns the
    /// time of the next check.
    ///
    /// Every fourth request goes to the origin itself, if it is up. If the origin is in another zone or has gone, every
    /// second request goes to the origin or to [another zone](far_holder), as far as a slow link permits. All other
    /// requests go to a random near member. `drawn` keeps that member for all origins that are due now, so that their
    /// requests share a datagram.
    fn request_missing(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        drawn: &mut Option<MemberSlot>,
    ) -> Instant {
        let now = cx.now();
        let record = self.origins.get(origin);
        let (id, requests) = (record.id, record.requests);
        if now < requests.due() {
            return requests.due();
        }
        // If a rate limit or a full outbox prevents the request, retry soon without increasing the backoff. Do the same
        // while the first missing rumor is requested as a hole.
        let try_again_at = now + cx.params.gossip_interval / CHECKS_IN_AN_INTERVAL;
        if !cx.has_budget() || self.holes.covers(origin, record.window.complete() + 1) {
            return try_again_at;
        }
        let is_its_turn = requests.turn() % 4 == 3;
        let origin_slot = members
            .table
            .find(id)
            .filter(|slot| is_its_turn && *slot != LOCAL_SLOT && members.table.get(*slot).state.is_up());
        // If the origin is or was in another zone, all members of this node's zone may miss its rumors.
        let is_far_turn = requests.turn() % 2 == 1 && members.zones.uses_bridges();
        let is_up = record.is_up(cx, members);
        let selected = origin_slot.or_else(|| is_far_turn.then(|| far_holder(cx, members, id, is_up)).flatten());
        let request = RepairKind::RumorRequest(record.window.highest() - record.window.complete());
        let selected =
            selected.filter(|slot| self.request_lottery.draw(cx.now(), &mut cx.rng, &members.zones, *slot, request));
        if selected.is_none() && drawn.is_none() {
            let mut sampled = [MemberSlot::NONE; 1];
            let found = members.roster.sample(&mut cx.rng, &mut sampled, |_| true);
            *drawn = sampled[..found].first().copied();
        }
        let slot = selected.or(*drawn);
        if let Some(slot) = slot {
            if !cx.try_push(members.table.outgoing(slot, Message::RumorWants { origin })) {
                return try_again_at;
            }
            cx.counters.rumors_asked += 1;
        }
        let due = self.note_request(cx, members, origin, slot, Cause::Timer);
        // Keep gossiping the digest of a departed origin: nothing else would alert a member that has missed all its
        // rumors. The fingerprint omits an origin while rumors of it are missing, which may last until they expire.
        let would_fall_silent = !is_up && due.since(now) >= members.settle_time();
        if would_fall_silent && cx.params.rumor_digests {
            self.repeat_digest(cx, origin);
        }
        due
    }
}

/// A digest of another member, and the slot of its origin. The methods are the steps of [`Rumors::on_digest`].
struct Comparison<'a> {
    sender: Sender,
    origin: OriginSlot,
    digest: &'a Digest,
}

impl Comparison<'_> {
    /// Notes that the digest shows rumors beyond all that this node knows of. In a stream, they are a hole.
    fn note_hole(&self, cx: &mut Context, members: &Members, rumors: &mut Rumors) {
        rumors.before_join.note_if_start_is_past(&mut rumors.origins, self.origin);
        rumors.note_shown(cx, members, self.origin, self.sender.slot, highest_of(self.digest));
    }

    /// Skips the rumors that may be older than this node's join, as far as the sender cannot supply them.
    fn skip_rumors_before_join(&self, cx: &mut Context, rumors: &mut Rumors) {
        let record = rumors.origins.get_mut(self.origin);
        if rumors.starting {
            record.maybe_before_join = record.maybe_before_join.max(highest_of(self.digest));
        }
        let skipped_to = supplied_after(self.digest).min(record.maybe_before_join);
        rumors.skip_earlier_rumors(cx, self.origin, skipped_to);
    }

    /// Processes a digest whose sender cannot supply the first missing rumor of an origin.
    fn weigh_as_loss_report(&self, cx: &mut Context, members: &Members, rumors: &mut Rumors) {
        let Self { sender, origin, digest } = *self;
        let (now, record, lacking_to) = (cx.now(), rumors.origins.get(origin), supplied_after(digest));
        if lacking_to > record.window.complete() {
            // Ask which rumors predate this node's join only if the digest is from the origin, or answers a request. A
            // digest from a gossip round is no reason to ask.
            let is_chosen = record.requests.expects_answer(now, sender.slot) || sender.id == record.id;
            let asks = is_chosen && record.start == Start::Awaited && !rumors.starting;
            if asks && let Some(slot) = sender.slot {
                ask_for_start(cx, members, &rumors.origins, origin, slot, digest);
            }
            // The digest's count of stored rumors saturates. At `u16::MAX`, its sender may still have the missing
            // rumors.
            if digest.kept < u16::MAX {
                rumors.note_loss_report(cx, members, sender, origin, lacking_to);
            }
        } else if digest.seen == 0 && record.requests.expects_answer(now, sender.slot) {
            // The sender misses the same rumors as this node. If their origin was partitioned, every member misses
            // them. So once the origin has reported them as lost, count this digest as such a report too: a longer wait
            // would let the origin's later rumors expire as well. If the origin has died or left, first wait a while
            // for members that hold the rumors to become reachable.
            let patience = cx.params.rumor_retention / PATIENCE_PART;
            let counts = record.is_up(cx, members) || record.gap.is_some_and(|gap| now.since(gap.since) >= patience);
            if counts && let Some(up_to) = record.loss_reports.of_origin() {
                rumors.note_loss_report(cx, members, sender, origin, up_to);
            }
        }
    }

    /// Whether the sender can supply one of the first missing rumors, and the first is not requested as a hole.
    fn offers_missing_rumors(&self, rumors: &Rumors) -> bool {
        let window = &rumors.origins.get(self.origin).window;
        // An inconsistent digest may set bits beyond its highest sequence number. These rumors are not missing.
        if !window.has_gap() {
            return false;
        }
        let complete = window.complete();
        let has_arrived = window.arrived_after(rumors.origins.bits(self.origin), complete);
        suppliable_after(self.digest, complete) & !has_arrived != 0 && !rumors.holes.covers(self.origin, complete + 1)
    }

    /// Requests the missing rumors from the sender, if the backoff and the budget permit it. Returns whether it has.
    fn request(&self, cx: &mut Context, members: &Members, rumors: &mut Rumors) -> bool {
        let Self { sender, origin, .. } = *self;
        let is_due = rumors.origins.get(origin).requests.may_take_offer(cx.now());
        let can_ask = cx.has_budget() && members.table.is_member(&sender);
        if !is_due || !can_ask {
            return false;
        }
        let message = Message::RumorWants { origin };
        if !cx.try_push(Outgoing { to: sender.addr, receiver: sender.receiver(), message }) {
            // The next digest or the next check of the origin causes another request.
            return false;
        }
        cx.counters.rumors_asked += 1;
        let due = rumors.note_request(cx, members, origin, sender.slot, Cause::Offer);
        rumors.check_origin_by(cx, origin, due);
        true
    }
}

/// Whether the mark of a digest's origin accounts for all rumors that the digest shows, so that it needs no slot.
fn mark_covers(rumors: &Rumors, cx: &Context, members: &Members, digest: &Digest) -> bool {
    let Some(mark) = rumors.marks.get((digest.origin, digest.boot)) else { return false };
    if highest_of(digest) > mark.sequence {
        return false;
    }
    match mark.standing {
        // An origin that is up or has rumors counts in the fingerprint, and an inherited mark does not.
        Standing::Inherited => {
            let counts = digest.kept > 0 || is_instance_up(cx, members, digest.origin, digest.boot);
            !counts && !rumors.starting
        }
        Standing::Up | Standing::Recent | Standing::Ended => true,
    }
}

/// Whether an origin counts in the fingerprint, but has changed since it settled.
fn has_stale_share(record: &Origin) -> bool {
    record.in_fingerprint != 0 && (record.window.has_gap() || record.in_fingerprint != settled_sum(record.last()))
}

/// Returns a random member of another zone that may hold the rumors of the origin `id`. If the origin is up, the member
/// is from the origin's zone. Returns `None` if the origin is up and not [far](crate::members::zones::Zones::is_far).
fn far_holder(cx: &mut Context, members: &Members, id: NodeId, is_up: bool) -> Option<MemberSlot> {
    if is_up {
        let slot = members.table.find(id).filter(|slot| members.zones.is_far(*slot))?;
        return members.topology().random_in_zone_of(&mut cx.rng, slot);
    }
    let mut drawn = [MemberSlot::NONE; 1];
    let found = members
        .roster
        .sample_all(&mut cx.rng, &mut drawn, |slot| members.zones.is_far(slot) && members.is_reachable(slot));
    drawn[..found].first().copied()
}

/// Returns the highest sequence number that the sender of a digest knows of.
fn highest_of(digest: &Digest) -> u64 {
    digest.complete + u64::from(digest.ahead)
}

/// Returns the sequence number up to which the sender of a digest can supply no rumor.
fn supplied_after(digest: &Digest) -> u64 {
    digest.complete.saturating_sub(u64::from(digest.kept))
}

/// Returns which of the 64 rumors after `base` the sender of a digest can supply, as a bitmap. The lowest bit stands
/// for the sequence number `base + 1`.
fn suppliable_after(digest: &Digest, base: u64) -> u64 {
    let first_supplied = supplied_after(digest) + 1;
    (0..64).fold(0, |has, i| {
        let n = base + 1 + i;
        let can_supply = match n.checked_sub(digest.complete + 1) {
            None => n >= first_supplied,
            Some(bit) => bit < 64 && digest.seen >> bit & 1 == 1,
        };
        has | u64::from(can_supply) << i
    })
}
