//! Fetches the list of all members page by page, from one member after another (a walk).
//!
//! A joining node does this to learn all members of the cluster. A node that is a member already does it to find the
//! other half of a partitioned cluster.

use crate::membership::{MemberListWalk, PAGES_AT_ONCE, TargetKind, WalkProgress};
use crate::node::context::Context;
use crate::node::members::updates::UpdateSource;
use crate::node::members::{JoinStep, Members};
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::node::receive::Sender;
use crate::node::timers::Timer;
use crate::node::{Node, Phase};
use crate::wire::{Cookie, RawPage, SeedStatus};

/// The members that are down may be the other half of a partitioned cluster. This node considers that possible if the
/// number of members that are down is at least the number of members that are up, divided by this number.
const HALF_FROM_ONE_IN: u32 = 8;
/// A node whose table had no room for any member tries to join again after this many hello intervals.
const NO_ROOM_WAIT: u32 = 600;
/// The protocol version from which on the header of a page has 0 as its state only if the sender holds no entries.
pub(in crate::node) const SHOWS_STATE_VERSION: u8 = 4;

impl Members {
    /// Whether so many members are down that they may be the other half of a partitioned cluster.
    fn may_be_half_of_a_cluster(&self) -> bool {
        self.roster.down_len() * HALF_FROM_ONE_IN >= self.up_count()
    }

    /// Requests the next pages of the member list, and waits for them.
    fn request_pages(&mut self, cx: &mut Context, walk: MemberListWalk) {
        let now = cx.now;
        let message =
            Message::PageRequest { nonce: walk.nonce, cookie: walk.cookie, cursor: walk.cursor(), pages: walk.pages };
        let receiver = Receiver::Stranger(Some(walk.peer.1));
        cx.push(Outgoing { to: walk.peer.2, receiver, message });
        self.join.step = JoinStep::Walk(walk);
        cx.arm(Timer::Join, now + cx.params.ack_prior);
    }

    /// Continues to fetch the member list after no page has arrived for a while: asks the same member again, or another
    /// one.
    pub(in crate::node) fn retry_walk(&mut self, cx: &mut Context, mut walk: MemberListWalk) {
        let now = cx.now;
        if !walk.note_request() {
            // The member does not answer any more. So this node stops fetching the member list, and sends hellos to all
            // join targets again. This node no longer assumes that other nodes are joining too, because these may be
            // members by now.
            self.join
                .targets
                .iter_mut()
                .filter(|target| target.addr == walk.peer.2)
                .for_each(|target| target.answer = None);
            cx.arm(Timer::Join, now);
        } else if walk.is_stuck() == walk.next_nonce.is_none() {
            // Either the member that has sent pages so far has stopped, and it is time to try another one. Or another
            // one was tried already and has not answered, so try a third one.
            self.ask_other_member(cx, walk);
        } else {
            self.continue_walk_here(cx, walk);
        }
    }

    /// Sends a hello to another member. If that member answers, this node fetches the remaining pages of the member
    /// list from there.
    ///
    /// A node that is a member already continues at the same member instead. It fetches the list of the other half of a
    /// partitioned cluster, and this member is the only one that it knows there.
    fn ask_other_member(&mut self, cx: &mut Context, mut walk: MemberListWalk) {
        let now = cx.now;
        let mut other = [0];
        let table = &self.table;
        let is_other = |slot| table.addr(slot) != walk.peer.2;
        let found = cx.phase == Phase::Joining && self.roster.sample(&mut cx.rng, &mut other, is_other) == 1;
        if !found {
            self.continue_walk_here(cx, walk);
            return;
        }
        let nonce = cx.rng.next_u64().max(1);
        walk.next_nonce = Some(nonce);
        self.join.step = JoinStep::Walk(walk);
        let to = self.table.addr(other[0]);
        cx.push(Outgoing { to, receiver: Receiver::Stranger(None), message: Message::Hello { nonce } });
        cx.arm(Timer::Join, now + cx.params.ack_prior);
    }

    /// Requests the next pages of the member list from the same member as before, because no other member can send them
    /// now. When all nodes restart at once, for instance, most nodes on the list are still joining.
    fn continue_walk_here(&mut self, cx: &mut Context, mut walk: MemberListWalk) {
        walk.next_nonce = None;
        walk.pages = PAGES_AT_ONCE;
        self.request_pages(cx, walk);
    }

    /// Handles the answer to the hello that `ask_other_member` has sent. If the sender is a member, this node fetches
    /// the remaining pages of the member list from it. An instance that is not on the list so far may belong to another
    /// cluster.
    pub(in crate::node) fn continue_walk_at(&mut self, cx: &mut Context, sender: Sender, cookie: &Cookie) {
        let Some(mut walk) = self.join.take_walk() else { return };
        match cookie.status {
            SeedStatus::Joined | SeedStatus::Full if sender.slot.is_some() => {
                walk.continue_at((sender.id, sender.boot, sender.addr), cookie.nonce, cookie.cookie);
                walk.note_request();
                self.request_pages(cx, walk);
            }
            SeedStatus::Joined | SeedStatus::Full | SeedStatus::Joining | SeedStatus::Taken => {
                self.continue_walk_here(cx, walk)
            }
        }
    }

    /// Handles the head of a page of the member list. The profiles on the page follow in the same datagram. Returns the
    /// [`UpdateSource`] with which they must be applied. Returns `None` if this node has not requested the page.
    pub(in crate::node) fn on_page(&mut self, cx: &mut Context, sender: Sender, raw: &RawPage) -> Option<UpdateSource> {
        let walk = match &mut self.join.step {
            JoinStep::Walk(walk) if walk.nonce == raw.nonce.get() && walk.peer.1 == sender.boot => walk,
            JoinStep::Hellos { .. } | JoinStep::Walk(_) | JoinStep::CheckNamesake { .. } => {
                cx.counters.late_answers += 1;
                return None;
            }
        };
        cx.counters.pages_received += 1;
        match walk.note_page(raw.cursor.get(), raw.next.get()) {
            WalkProgress::Done | WalkProgress::Wait => {}
            WalkProgress::RequestMore => {
                let mut walk = *walk;
                walk.note_request();
                self.ask_other_member(cx, walk);
            }
        }
        Some(UpdateSource::TableCopy { holder: sender.id, spread: cx.phase == Phase::Joined })
    }
}

impl Node {
    /// Begins to fetch the member list from a member: to join the cluster, or to find the other half of a partitioned
    /// one.
    pub(in crate::node) fn begin_walk(&mut self, sender: Sender, cookie: &Cookie) {
        // A node that is a member already needs the list only from the other half of a partitioned cluster. A sender
        // that is up in this node's table is in the same half. If the sender is down there, but only few others are, it
        // has come back alone, and announces its return itself.
        let is_known = sender
            .slot
            .is_some_and(|slot| self.members.table.get(slot).state.is_up() || !self.members.may_be_half_of_a_cluster());
        let is_wanted = match self.cx.phase {
            Phase::Joining => matches!(self.members.join.step, JoinStep::Hellos { .. }) && !self.states.walks_state(),
            // The member list is useless if the table has no room for any further member.
            Phase::Joined => {
                !is_known && (self.members.table.missing_capacity(0).is_none() || self.members.roster.down_len() > 0)
            }
            Phase::Idle | Phase::Leaving | Phase::Left => false,
        };
        if !is_wanted || self.members.join.walk().is_some() {
            return;
        }
        let peer = (sender.id, sender.boot, sender.addr);
        let mut walk = MemberListWalk::new(peer, cookie.nonce, cookie.cookie);
        if self.cx.phase == Phase::Joined {
            walk.pages = PAGES_AT_ONCE;
        } else {
            self.note_uptime_of_seed(cookie.uptime_ms);
        }
        walk.note_request();
        self.members.request_pages(&mut self.cx, walk);
    }

    /// Takes the last step of joining, after this node has copied the member list and the replicated state of the
    /// others. This node becomes a member at once, unless another instance with its name is up according to other
    /// members. Then this node first sends a hello to that instance.
    pub(in crate::node) fn finish_joining(&mut self) {
        debug_assert_eq!(self.cx.phase, Phase::Joining);
        let now = self.cx.now;
        if self.members.roster.up_len() == 0 {
            // The table had no room for any member, so this node could not announce itself to any. The usual reason is
            // that its own limits are too low. Wait for long before the next attempt, because the member list may be
            // long.
            self.members.send_hellos_rarely(&mut self.cx);
            self.cx.arm(Timer::Join, now + self.cx.params.hello_interval * NO_ROOM_WAIT);
            return;
        }
        match self.members.join.namesake {
            Some((addr, _)) if self.members.join.targets.add(addr, TargetKind::Namesake).is_some() => {
                self.members.join.step = JoinStep::CheckNamesake { until: now + self.cx.params.conflict_wait };
                self.cx.arm(Timer::Join, now);
            }
            Some(_) | None => self.become_member(),
        }
    }

    /// Ends the walk if the last page of the member list was applied. A joining node then copies the replicated state
    /// of the others, or becomes a member. A node that was a member already has merged the other half of the cluster by
    /// then.
    pub(in crate::node) fn finish_walk(&mut self) {
        if let Some(walk) = self.members.join.walk().filter(|walk| walk.is_done()) {
            self.end_walk(*walk);
        }
    }

    fn end_walk(&mut self, walk: MemberListWalk) {
        let now = self.cx.now;
        self.members.join.step = JoinStep::HELLOS;
        if self.cx.phase == Phase::Joining {
            self.readiness.witness = Some(walk.peer.0);
        }
        match self.cx.phase {
            Phase::Joining if self.states.is_restored => self.finish_joining(),
            Phase::Joining if self.members.join.cluster_has_state && self.members.roster.up_len() > 0 => {
                self.cx.disarm(Timer::Join);
                self.states.begin_state_walk(&mut self.cx, (walk.peer.1, walk.peer.2), walk.cookie);
            }
            Phase::Joining => {
                let supplier = self.members.table.find(walk.peer.0).map(|slot| self.members.table.get(slot));
                self.states.is_copy_complete = supplier.is_some_and(|member| member.protocol.1 >= SHOWS_STATE_VERSION);
                self.finish_joining();
            }
            Phase::Joined => {
                self.note_witness(walk.peer.0);
                // The member that sent the pages may not know this node. A ping introduces this node to it.
                let slot = self.members.table.find(walk.peer.0);
                slot.into_iter().for_each(|slot| self.members.probe(&mut self.cx, slot));
                if slot.is_none_or(|slot| self.members.table.get(slot).boot != walk.peer.1) {
                    self.members.want_again(walk.peer.2);
                }
                // After this interval, the other wanted seeds get their next hellos.
                self.cx.arm(Timer::Join, now + self.cx.params.hello_interval);
            }
            Phase::Idle | Phase::Leaving | Phase::Left => {}
        }
    }
}
