//! Runs the gossip rounds, which send updates, rumors and state to a few random peers.

use crate::bounded::MemberSlot;
use crate::config::FANOUT_MAX;
use crate::context::{Message, Timer};
use crate::members::updates::queue::{DATAGRAMS_IN_A_BURST, Form};
use crate::node::Node;
use crate::wire::{RawClaim, RawProfile, State};

/// The maximum number of gossip rounds in one gossip interval. There is more than one if more rumors wait than fit into
/// one round.
const ROUNDS_IN_INTERVAL_MAX: u32 = 64;

impl Node {
    /// Runs a gossip round: sends everything that waits to a few random peers, and schedules the next round. A node
    /// that is configured to pull replicated state also asks the peers for changes. If there is nothing to send or to
    /// ask for, the rounds end.
    pub(crate) fn on_gossip_timer(&mut self) {
        if self.members.gossip.note_claims() {
            self.members.repeat_latest_deaths(&mut self.cx);
        }
        self.rumors.begin_round(&mut self.cx, &self.members);
        if self.members.push.take_held_for_zones() && self.cx.is_member() {
            for slot in self.members.bridges(&self.cx) {
                self.cx.push(self.members.table.outgoing(slot, Message::Gossip { continues: false }));
            }
        }
        let is_alone = self.members.roster.up_len() + self.members.roster.dead_len() == 0;
        let has_data = self.rumors.has_rumors_to_send() || self.states.gossip.has_any(&self.cx);
        let (idle, asks) = (!self.members.gossip.has_round_updates() && !has_data, self.states.gossip.pulls(&self.cx));
        let has_work = !idle || asks;
        if !has_work || is_alone || !self.cx.is_member() {
            return;
        }
        self.cx.counters.rounds += 1;
        self.rumors.round = self.rumors.round.wrapping_add(1);
        self.schedule_next_round();
        let mut peers = [MemberSlot::NONE; FANOUT_MAX];
        let wanted = self.cx.params.fanout;
        let found = self.members.roster.sample(&mut self.cx.rng, &mut peers[..wanted], |_| true);
        if asks {
            self.states.gossip.pull_from(&mut self.cx, &self.members, &peers[..found]);
        }
        let extra = self.states.gossip.take_extra_datagrams();
        for slot in &peers[..found] {
            let datagrams = if idle { 0 } else { (self.datagrams_needed(*slot) + extra).min(DATAGRAMS_IN_A_BURST) };
            for nth in 0..datagrams {
                if has_data || self.members.spend_on_updates(&mut self.cx) {
                    self.cx.push(self.members.table.outgoing(*slot, Message::Gossip { continues: nth > 0 }));
                }
            }
        }
        // Now and then, a dead member gets a datagram too. If it is in fact alive, it learns from the datagram that it
        // was declared dead, and can refute that.
        let (up, down) = (self.members.roster.up_len(), self.members.roster.down_len());
        if down > 0 && self.cx.rng.below(up + down) < down {
            let next_down = self.members.roster.next_down();
            if let Some(dead) = next_down.filter(|slot| self.members.table.get(*slot).state == State::Dead) {
                self.cx.push(self.members.table.outgoing(dead, Message::Gossip { continues: false }));
            }
        }
    }

    /// Schedules the next gossip round. If the queued rumors would fill n rounds, the interval is divided by n. So the
    /// rate limits bound the throughput of rumors, and the size of a round does not.
    ///
    /// Each round stays small, since a large burst would overflow the receivers' buffers. An additional round is paid
    /// from the budget for rumors, so that it takes nothing from the budgets for membership updates.
    fn schedule_next_round(&mut self) {
        let now = self.cx.now();
        let mut next = self.cx.next_round();
        let burst = DATAGRAMS_IN_A_BURST * (self.cx.params.max_datagram - self.members.overhead());
        let bursts = self.rumors.waiting_rumor_bytes().div_ceil(burst).min(ROUNDS_IN_INTERVAL_MAX as usize) as u32;
        let datagrams = (DATAGRAMS_IN_A_BURST * self.cx.params.fanout) as u32;
        let bytes = datagrams.saturating_mul(self.cx.params.max_datagram as u32);
        let wants_more = bursts > 1 && self.cx.params.gossip_phase.is_none();
        if wants_more
            && self.rumors.budgets.bytes.covers(now, bytes)
            && self.rumors.budgets.datagrams.spend(now, datagrams)
        {
            next = now + self.cx.params.gossip_interval / bursts;
        }
        self.cx.arm(Timer::Gossip, next);
    }

    /// Estimates how many datagrams a peer needs for all queued gossip, at most [`DATAGRAMS_IN_A_BURST`]. They are sent
    /// back to back, without repeating content, so that many updates spread as fast as few.
    fn datagrams_needed(&self, receiver: MemberSlot) -> usize {
        let mean_texts = self.members.table.text_bytes().0.div_ceil(self.members.table.len()) as usize;
        let profile = size_of::<RawProfile>() + mean_texts;
        let profiles = self.members.gossip.waiting(Form::Profile) as usize * profile;
        let claims = self.members.gossip.waiting(Form::Claim) as usize * size_of::<RawClaim>();
        // A member's full record (profile) is never split. So at the end of each datagram, up to the length of one
        // profile may stay empty.
        let waste = if profiles > 0 { profile } else { 0 };
        let room =
            (self.members.datagram_max(&self.cx, receiver) - self.members.overhead()).saturating_sub(waste).max(1);
        (profiles + claims + self.rumors.rumor_bytes_to_send() + self.states.state_bytes_to_send(&self.cx))
            .div_ceil(room)
            .clamp(1, DATAGRAMS_IN_A_BURST)
    }
}
