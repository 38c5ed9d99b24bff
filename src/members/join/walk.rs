//! Fetches the list of all members page by page, from one member after another (a walk).
//!
//! A joining node does this to learn all members of the cluster. A node that is a member already does it to find the
//! other half of a partitioned cluster.

use super::progress::{JoinStep, Joining};
use super::walk_progress::{MemberListWalk, PAGES_AT_ONCE, Supplier, WalkProgress};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::table::{Roster, Table, to_stranger};
use crate::members::updates::apply::UpdateSource;
use crate::types::Phase;
use crate::wire::{Cookie, RawPage, SeedStatus};

impl Joining {
    /// Requests the next pages of the member list, and waits for them.
    pub(crate) fn request_pages(&mut self, cx: &mut Context, walk: MemberListWalk) {
        let now = cx.now();
        let message =
            Message::PageRequest { nonce: walk.nonce, cookie: walk.cookie, cursor: walk.cursor(), pages: walk.pages };
        let receiver = Receiver::Stranger(Some(walk.peer.boot));
        cx.push(Outgoing { to: walk.peer.addr, receiver, message });
        self.step = JoinStep::Walk(walk);
        cx.arm(Timer::Join, now + cx.params.ack_prior);
    }

    /// Handles a timeout in the fetch of the member list: asks the same member again, or another one.
    pub(crate) fn retry_walk(&mut self, cx: &mut Context, table: &Table, roster: &Roster, mut walk: MemberListWalk) {
        let now = cx.now();
        if !walk.note_request() {
            // The member has stopped answering. Stop fetching the member list, and send hellos to all join targets
            // again. Other joiners are forgotten, because they may be members by now.
            self.targets
                .iter_mut()
                .filter(|target| target.addr == walk.peer.addr)
                .for_each(|target| target.answer = None);
            cx.arm(Timer::Join, now);
        } else if walk.is_stuck() == walk.next_nonce.is_none() {
            // The member that sends the member list is stuck, or its replacement has not answered. Try another member.
            self.ask_other_member(cx, table, roster, walk);
        } else {
            self.continue_walk_here(cx, walk);
        }
    }

    /// Sends a hello to another member. If that member answers, this node fetches the remaining pages of the member
    /// list from there.
    ///
    /// A node that is a member already continues at the same member instead. It fetches the list of the other half of a
    /// partitioned cluster, and this member is the only one that it knows there.
    fn ask_other_member(&mut self, cx: &mut Context, table: &Table, roster: &Roster, mut walk: MemberListWalk) {
        let now = cx.now();
        let mut other = [MemberSlot::NONE];
        let is_other = |slot| table.addr(slot) != walk.peer.addr;
        let found = cx.phase() == Phase::Joining && roster.sample(&mut cx.rng, &mut other, is_other) == 1;
        if !found {
            self.continue_walk_here(cx, walk);
            return;
        }
        let nonce = cx.rng.next_u64().max(1);
        walk.next_nonce = Some(nonce);
        self.step = JoinStep::Walk(walk);
        let to = table.addr(other[0]);
        cx.push(to_stranger(to, Message::Hello { nonce }));
        cx.arm(Timer::Join, now + cx.params.ack_prior);
    }

    /// Requests the next pages of the member list from the same member as before, because no other member can send them
    /// now. When all nodes restart at once, for instance, most nodes on the list are still joining.
    fn continue_walk_here(&mut self, cx: &mut Context, mut walk: MemberListWalk) {
        walk.next_nonce = None;
        walk.pages = PAGES_AT_ONCE;
        self.request_pages(cx, walk);
    }

    /// Returns whether a cookie answers the hello that `ask_other_member` has sent. If its sender is a member, this
    /// node fetches the remaining pages of the member list from it. An instance that is not on the list so far may
    /// belong to another cluster.
    pub(super) fn on_cookie_of_walk(
        &mut self,
        cx: &mut Context,
        table: &Table,
        sender: Sender,
        cookie: &Cookie,
    ) -> bool {
        let Some(mut walk) = self.walk().copied().filter(|walk| walk.next_nonce == Some(cookie.nonce)) else {
            return false;
        };
        if sender.slot.is_some() {
            self.names.note_held_by(cx, table, cookie);
        }
        match cookie.status {
            SeedStatus::Joined | SeedStatus::Full if sender.slot.is_some() => {
                walk.continue_at(
                    Supplier { id: sender.id, boot: sender.boot, addr: sender.addr },
                    cookie.nonce,
                    cookie.cookie,
                );
                walk.note_request();
                self.request_pages(cx, walk);
            }
            SeedStatus::Joined | SeedStatus::Full | SeedStatus::Joining | SeedStatus::Taken => {
                self.continue_walk_here(cx, walk)
            }
        }
        true
    }

    /// Handles the head of a page of the member list. The profiles on the page follow in the same datagram. Returns the
    /// [`UpdateSource`] with which they must be applied. Returns `None` if this node has not requested the page.
    pub(crate) fn on_page(
        &mut self,
        cx: &mut Context,
        table: &Table,
        roster: &Roster,
        sender: Sender,
        raw: &RawPage,
    ) -> Option<UpdateSource> {
        let walk = match &mut self.step {
            JoinStep::Walk(walk) if walk.nonce == raw.nonce.get() && walk.peer.boot == sender.boot => walk,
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
                self.ask_other_member(cx, table, roster, walk);
            }
        }
        Some(UpdateSource::TableCopy { holder: sender.id, spread: cx.phase() == Phase::Joined })
    }
}
