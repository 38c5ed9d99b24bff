//! Tracks a walk through the member list: a node, usually a joining one, fetches the list of all members page by page,
//! from the lowest to the highest id. Each page is applied when it arrives, and lost pages are requested again. The
//! members that send the pages keep no state about the walk.
//!
//! Each page begins at a cursor, which is the upper half of an id. A cursor means the same at every member. So after
//! the first pages, the walk can continue at another member. If a thousand joining nodes know only one seed, they do
//! not all fetch the whole list from it.

use core::net::SocketAddr;

use super::{JoinStep, Joining};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::table::{Roster, Table, to_stranger};
use crate::members::updates::apply::UpdateSource;
use crate::types::{BootId, NodeId, Phase};
use crate::wire::{Cookie, RawPage, SeedStatus};

/// The number of pages of the member list that are requested from one member at once.
pub const PAGES_AT_ONCE: u8 = 8;
/// The number of pages of the member list that are requested at once from the first member. It is low because many
/// nodes may start together and all ask the same member first.
pub const PAGES_AT_FIRST: u8 = 2;
/// The position after the last page of the member list. A position in the list is the upper half of a member's id.
pub const MEMBER_LIST_END: u32 = u32::MAX;
/// The maximum number of out-of-order pages of the member list that are tracked. Further ones are applied, but
/// requested again later.
const AHEAD_MAX: usize = 16;
/// Fetching the member list is abandoned after this many consecutive requests without progress.
const FRUITLESS_REQUESTS_MAX: u8 = 20;

const _: () = assert!(PAGES_AT_FIRST <= PAGES_AT_ONCE && PAGES_AT_ONCE as usize <= AHEAD_MAX);

/// The member that sends the list.
#[derive(Clone, Copy, Debug)]
pub struct Supplier {
    pub id: NodeId,
    pub boot: BootId,
    pub addr: SocketAddr,
}

/// The progress of a node that fetches the list of all members page by page.
#[derive(Clone, Copy, Debug)]
pub struct MemberListWalk {
    /// The member that sends the pages of the member list.
    pub peer: Supplier,
    /// The nonce in each request to `peer`. Each page repeats it.
    pub nonce: u64,
    /// The nonce of an unanswered hello to the member that is to send the remaining pages.
    pub next_nonce: Option<u64>,
    /// The number of pages to request at once.
    pub pages: u8,
    /// The cookie that `peer` has sent. Each request has to contain it.
    pub cookie: u64,
    /// All members whose id has an upper half below this value have been received.
    frontier: u32,
    /// The pages that have arrived although an earlier one is missing. Each is a range of the upper halves of ids.
    ahead: [(u32, u32); AHEAD_MAX],
    ahead_len: u8,
    /// The number of pages that have arrived since the last request.
    arrived: u8,
    /// The number of requests since a page arrived that moved `frontier`.
    fruitless_requests: u8,
}

/// The progress of fetching the member list, after a page of it has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalkProgress {
    /// All pages of the member list have arrived.
    Done,
    /// All requested pages have arrived: request more.
    RequestMore,
    /// More pages are on their way.
    Wait,
}

impl MemberListWalk {
    /// Starts to fetch the member list from `peer`, which has answered a hello.
    #[must_use]
    pub const fn new(peer: Supplier, nonce: u64, cookie: u64) -> Self {
        Self {
            peer,
            nonce,
            next_nonce: None,
            pages: PAGES_AT_FIRST,
            cookie,
            frontier: 0,
            ahead: [(0, 0); AHEAD_MAX],
            ahead_len: 0,
            arrived: 0,
            fruitless_requests: 0,
        }
    }

    /// Returns the cursor for the next request: the upper half of the first id that is not covered yet.
    #[must_use]
    pub const fn cursor(&self) -> u32 {
        self.frontier
    }

    /// Whether all pages of the member list have arrived.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.frontier == MEMBER_LIST_END
    }

    /// Counts a request. Returns `false` if too many have made no progress, so that the walk must be abandoned.
    pub fn note_request(&mut self) -> bool {
        self.arrived = 0;
        self.fruitless_requests = self.fruitless_requests.saturating_add(1);
        self.fruitless_requests <= FRUITLESS_REQUESTS_MAX
    }

    /// Continues to fetch the member list from another member: `peer` has answered a hello and will send the rest.
    pub const fn continue_at(&mut self, peer: Supplier, nonce: u64, cookie: u64) {
        self.peer = peer;
        self.nonce = nonce;
        self.cookie = cookie;
        self.next_nonce = None;
        self.pages = PAGES_AT_ONCE;
    }

    /// Whether the peer may be gone: at least two consecutive requests before the latest have made no progress.
    #[must_use]
    pub const fn is_stuck(&self) -> bool {
        self.fruitless_requests > 2
    }

    /// Notes that a page has arrived. It contains the members whose ids have an upper half in `cursor..next`.
    pub fn note_page(&mut self, cursor: u32, next: u32) -> WalkProgress {
        self.arrived = self.arrived.saturating_add(1);
        if cursor <= self.frontier {
            if next > self.frontier {
                self.frontier = next;
                self.fruitless_requests = 0;
                self.advance_frontier();
            }
        } else if usize::from(self.ahead_len) < AHEAD_MAX && next > cursor {
            self.ahead[usize::from(self.ahead_len)] = (cursor, next);
            self.ahead_len += 1;
        }
        let ahead = &self.ahead[..usize::from(self.ahead_len)];
        debug_assert!(ahead.iter().all(|(cursor, _)| *cursor > self.frontier), "pages join as soon as they are next");
        if self.is_done() {
            WalkProgress::Done
        } else if self.arrived >= self.pages {
            WalkProgress::RequestMore
        } else {
            WalkProgress::Wait
        }
    }

    /// Moves `frontier` to the end of those pages in `ahead` that follow it without a gap.
    fn advance_frontier(&mut self) {
        let mut i = 0;
        while i < usize::from(self.ahead_len) {
            let (cursor, next) = self.ahead[i];
            if cursor > self.frontier {
                i += 1;
                continue;
            }
            self.ahead_len -= 1;
            self.ahead[i] = self.ahead[usize::from(self.ahead_len)];
            if next > self.frontier {
                self.frontier = next;
                i = 0;
            }
        }
    }
}

/// Fetches the list of all members page by page, from one member after another (a walk).
///
/// A joining node does this to learn all members of the cluster. A node that is a member already does it to find the
/// other half of a partitioned cluster.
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{addr, boot, id};
    use crate::types::Rng;

    fn walk() -> MemberListWalk {
        let peer = Supplier { id: id(1), boot: boot(1), addr: addr(1) };
        MemberListWalk { pages: PAGES_AT_ONCE, ..MemberListWalk::new(peer, 1, 1) }
    }

    #[test]
    fn pages_may_arrive_out_of_order() {
        let mut w = walk();
        assert_eq!(w.note_page(20, 40), WalkProgress::Wait);
        assert_eq!((w.note_page(0, 20), w.cursor()), (WalkProgress::Wait, 40));
        assert_eq!(w.note_page(60, MEMBER_LIST_END), WalkProgress::Wait);
        assert_eq!(w.note_page(40, 60), WalkProgress::Done);
    }

    #[test]
    fn another_member_continues_the_walk() {
        let peer = Supplier { id: id(2), boot: boot(2), addr: addr(2) };
        let mut w = MemberListWalk::new(peer, 1, 1);
        assert_eq!([w.note_page(0, 10), w.note_page(10, 20)], [WalkProgress::Wait, WalkProgress::RequestMore]);
        w.continue_at(peer, 2, 2);
        assert!(w.note_request());
        assert_eq!((w.cursor(), w.note_page(20, 30)), (20, WalkProgress::Wait), "now eight at once");
    }

    #[test]
    fn lost_pages_only_prolong_the_walk() {
        const STEP: u32 = MEMBER_LIST_END / 10 + 1;
        let mut rng = Rng::from_seed(4);
        for _ in 0..200 {
            let mut w = walk();
            let mut requests = 0;
            'walk: loop {
                requests += 1;
                assert!(w.note_request() && requests < 50, "stuck at {}", w.cursor());
                let from = w.cursor();
                for page in 0..u32::from(PAGES_AT_ONCE) {
                    let cursor = from.saturating_add(page * STEP);
                    if rng.below(3) > 0
                        && cursor < MEMBER_LIST_END
                        && w.note_page(cursor, cursor.saturating_add(STEP)) == WalkProgress::Done
                    {
                        break 'walk;
                    }
                }
            }
        }
    }

    #[test]
    fn unanswered_requests_end_the_walk() {
        let mut w = walk();
        assert_eq!((0..100).take_while(|_| w.note_request()).count(), usize::from(FRUITLESS_REQUESTS_MAX));
        assert!(w.is_stuck());
        // The count of fruitless requests does not overflow, so a walk that was given up stays given up.
        assert!((0..1_000).all(|_| !w.note_request()));
    }
}
