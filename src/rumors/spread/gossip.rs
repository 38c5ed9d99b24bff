//! Sends rumors and their digests in gossip rounds.
//!
//! The rounds carry only the digests of rumors that are pushed, and members request the few that the push has missed.

use crate::bounded::{MemberSlot, TransmitQueue};
use crate::config::Sends;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::updates::queue::ENDLESS;
use crate::rumors::{RUMORS_PER_STEP, Rumors, STEP_PAUSE};
use crate::types::Class;
use crate::wire::{Kind, RawBatch, RawDigest, SECTION_HEADER, Writer};

/// Leaves a rumor that was sent `times` times out of the present burst. If no member can use it, it leaves the queue,
/// where it would block new publications once it is the oldest in a full store.
fn pass_over(queue: &mut TransmitQueue<{ Class::ALL.len() }>, index: u32, class: Class, times: u32, is_useless: bool) {
    queue.add_to_burst(index);
    if is_useless { queue.remove(index) } else { queue.put(index, class as usize, times) }
}

impl Rumors {
    /// Whether the batch at `index` was sent in gossip rounds too rarely to be evicted for a publication: with too few
    /// copies, it could be lost with one member.
    pub(crate) fn awaits_gossip(&self, cx: &Context, members: &Members, index: u32) -> bool {
        let peers = (cx.params.fanout as u32).min(members.roster.up_len());
        let enough = || peers.min(self.rumor_sends(cx, members)).max(1);
        self.gossip_queue.status(index).is_some_and(|(_, sends)| sends < enough())
    }

    /// Prepares a gossip round.
    ///
    /// If no other member is up, empties the gossip queue in steps. Queued rumors would block new publications once a member
    /// joins, and that member learns from digests which of them it needs.
    pub(crate) fn begin_round(&mut self, cx: &mut Context, members: &Members) {
        self.push_collected();
        self.schedule_fresh_origins(cx, members);
        self.note_own_history();
        if members.roster.up_len() == 0 && cx.params.rumor_digests {
            self.gossip_queue.begin_burst();
            for class in Class::ALL {
                for _ in 0..RUMORS_PER_STEP {
                    let Some((index, _)) = self.gossip_queue.least_sent(*class as usize) else { break };
                    self.gossip_queue.remove(index);
                }
            }
            if !self.gossip_queue.is_empty() && cx.is_member() {
                cx.arm_earlier(Timer::Gossip, cx.now() + STEP_PAUSE);
            }
        }
    }

    /// Whether rumors or digests wait for gossip rounds.
    pub(crate) fn has_rumors_to_send(&self) -> bool {
        !self.gossip_queue.is_empty() || !self.digest_queue.is_empty() || !self.fresh_origins.is_empty()
    }

    /// Whether any queued rumor or digest has not been written into the present series of datagrams to one peer yet.
    pub(crate) fn has_more_rumors(&self) -> bool {
        let classes = Class::ALL.iter().any(|class| self.gossip_queue.least_sent(*class as usize).is_some());
        classes || self.digest_queue.least_sent(0).is_some() || !self.fresh_origins.is_empty()
    }

    /// Begins a burst: one datagram, or several in succession to the same peer. No rumor or digest is in a burst twice.
    pub(crate) fn begin_rumor_burst(&mut self) {
        self.gossip_queue.begin_burst();
        self.digest_queue.begin_burst();
    }

    /// Returns the approximate size in bytes of the rumors and digests that wait for gossip rounds.
    pub(crate) fn rumor_bytes_to_send(&self) -> usize {
        self.waiting_rumor_bytes() + self.digest_queue.waiting(0) as usize * size_of::<RawDigest>()
    }

    /// Returns the approximate size in bytes of the rumors that wait for gossip rounds.
    pub(crate) fn waiting_rumor_bytes(&self) -> usize {
        let payload = self.store.bytes_used().div_ceil(self.store.len().max(1)) as usize;
        let waiting: u32 = Class::ALL.iter().map(|class| self.gossip_queue.waiting(*class as usize)).sum();
        waiting as usize * (size_of::<RawBatch>() + payload)
    }

    /// Adds rumors and digests to a datagram until at most `reserved` bytes of it remain free. Digests come
    /// first, because they show the receiver which rumors it misses.
    pub(crate) fn fill_rumors(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        receiver: MemberSlot,
        reserved: usize,
    ) {
        self.schedule_fresh_origins(cx, members);
        self.write_digests(cx, members, writer, reserved);
        for class in [Class::Normal, Class::Bulk] {
            if self.gossip_queue.waiting(class as usize) > 0 {
                self.write_class(cx, members, writer, receiver, class, reserved);
            }
        }
    }

    /// Adds the rumors of one class, those that were sent least often first.
    fn write_class(
        &mut self,
        cx: &mut Context,
        members: &Members,
        writer: &mut Writer<'_>,
        receiver: MemberSlot,
        class: Class,
        reserved: usize,
    ) {
        let now = cx.now();
        let asks = cx.params.rumor_rule.feedback;
        // Most rumors of a long queue may be of no use to this receiver. Those move to the back.
        let mut skipped = 0;
        while writer.remaining() > reserved && skipped < RUMORS_PER_STEP {
            let Some((index, times)) = self.gossip_queue.least_sent(class as usize) else { return };
            let entry = self.store.get(index);
            let origin = self.origins.get(entry.origin).id;
            let has_it = |slot: &MemberSlot| entry.is_from(*slot) || members.table.get(*slot).id == origin;
            if has_it(&receiver) {
                // In a cluster or zone of two or three, all others may have it.
                let may_be_missed = !cx.params.rumor_digests && members.roster.dead_len() > 0;
                let is_useless = !may_be_missed && members.roster.near().iter().all(has_it);
                pass_over(&mut self.gossip_queue, index, class, times, is_useless);
                skipped += 1;
                continue;
            }
            let size = (size_of::<RawBatch>() + entry.len()) as u32;
            if !self.budgets.bytes.covers(now, size) {
                return;
            }
            if !self.wire_batch(now, index, asks).write(writer) {
                if !writer.note_left_out(SECTION_HEADER + size as usize) {
                    return;
                }
                // The rumor is too long for any datagram that reaches this receiver. It may fit into a datagram to
                // another receiver, until it expires.
                pass_over(
                    &mut self.gossip_queue,
                    index,
                    class,
                    times,
                    now.since(entry.published_at) > cx.params.rumor_retention,
                );
                skipped += 1;
                continue;
            }
            let paid = self.budgets.bytes.spend(now, size);
            debug_assert!(paid, "it was covered");
            cx.counters.sent_one(Kind::Rumors);
            cx.counters.rumors_told += u64::from(entry.count);
            self.note_sent(cx, members, index, class, times + 1);
        }
    }

    /// Notes that a rumor was sent in a gossip round. `times` is the number of its transmissions so far, this one
    /// included.
    fn note_sent(&mut self, cx: &mut Context, members: &Members, index: u32, class: Class, times: u32) {
        let limit = self.rumor_sends(cx, members);
        let record = &mut self.store.get_mut(index).send_record;
        let rng = &mut cx.rng;
        let rule = cx.params.rumor_rule;
        let stops = rule.told(record, self.round, |n| rng.below(n));
        self.gossip_queue.add_to_burst(index);
        if stops || times >= limit {
            self.gossip_queue.remove(index);
        } else {
            self.gossip_queue.put(index, class as usize, times);
        }
    }

    /// Returns the maximum number of times that a rumor or a digest is sent in gossip rounds.
    pub(crate) fn rumor_sends(&self, cx: &Context, members: &Members) -> u32 {
        let derived = members.timing.sends;
        let sends = match cx.params.sends {
            Sends::Derived => derived,
            Sends::Times(n) => n,
            Sends::Endless => ENDLESS,
        };
        sends.min(crate::bounded::TRANSMISSIONS_MAX)
    }

    /// Notes feedback that the batch at `index` was a duplicate. The stopping rule may then remove it from the queue.
    pub(crate) fn note_redundant_send(&mut self, cx: &mut Context, index: u32) {
        if self.gossip_queue.status(index).is_none() {
            return;
        }
        let (rule, rng) = (cx.params.rumor_rule, &mut cx.rng);
        if rule.was_useless(&mut self.store.get_mut(index).send_record, |n| rng.below(n)) {
            self.gossip_queue.remove(index);
        }
    }
}
