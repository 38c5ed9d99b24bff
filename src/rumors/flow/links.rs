//! The links to the peers that get rumors from this node, and what waits on each.
//!
//! Each link goes at its own pace, so a slow peer delays no other. It needs no queue of its own for that. All batches that
//! are forwarded stand in a *lane*, in the order of their arrival, and a link has a cursor in it. Bulk rumors have a lane
//! of their own, which is served last.

use arrayvec::ArrayVec;

use super::congestion::Congestion;
use super::meter::{LinkStats, Meter};
use super::peer_loops::PeerLoops;
use crate::bounded::{MemberSlot, NONE, OriginSlot, SetQueue};
use crate::context::Context;
use crate::members::Members;
use crate::rumors::messages::polls::RawAck;
use crate::types::{BootId, Class, Instant, LOOPS_MAX, Name, NodeId, Part, Span};

/// The most links at a time. One that has nothing to send makes room for a new one.
pub(crate) const LINKS_MAX: usize = 192;
/// A link is in use for this long after a poll.
const IN_USE_FOR: Span = Span::millis(600);
/// The most requests that wait or are remembered. One link can have half of them.
const WANTS_MAX: usize = 256;
const LANES: usize = 2;

const _: () = assert!(LINKS_MAX <= u8::MAX as usize, "a place counts its cursors");

/// Returns the room for links or requests. A node with a small store needs no more of them than it has batches.
const fn fitting(most: usize, batches: usize) -> usize {
    if batches < most { batches } else { most }
}

/// The position of a link in the table.
pub(crate) type LinkId = u32;

/// One event loop of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    pub slot: MemberSlot,
    pub event_loop: u8,
}

impl Peer {
    const fn key(self) -> u32 {
        self.slot.number() * LOOPS_MAX as u32 + self.event_loop as u32
    }
}

/// Rumors that the peer of a link has requested.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Want {
    link: LinkId,
    pub origin: OriginSlot,
    first: u64,
    /// The first rumor that has not been handled yet.
    pub next: u64,
    pub last: u64,
    /// Whether this node lacks one of those before `next`.
    pub is_lacking: bool,
    /// The time at which the answer was complete.
    served_at: Option<Instant>,
}

/// The batches of a lane that a link has yet to look at.
#[derive(Clone, Copy, Debug)]
struct Cursor {
    /// The index of the first one in the store, or [`NONE`].
    next: u32,
    /// The [turn](Place::turn) of the last one.
    end: u32,
}

/// The way to one peer and back.
#[derive(Debug)]
pub(crate) struct Link {
    pub peer: Peer,
    pub boot: BootId,
    cursors: [Cursor; LANES],
    /// The number of its requests that are not answered completely.
    open_wants: usize,
    pub congestion: Congestion,
    pub meter: Meter,
    /// The number of batches and polls that have come from the peer. It wraps around.
    pub received: u32,
    /// The answer to the peer's last poll, until it is sent.
    pub ack: RawAck,
    /// Whether a stream wants to know how far the peer has come.
    pub wants_poll: bool,
    pub is_poll_queued: bool,
    pub is_report_queued: bool,
    /// The length of the last datagram before its padding, and a score of how much the lengths vary.
    pub last_len: usize,
    pub unevenness: u8,
    used_at: Instant,
}

impl Link {
    fn new(peer: Peer, boot: BootId, now: Instant) -> Self {
        Self {
            peer,
            boot,
            cursors: [Cursor { next: NONE, end: 0 }; LANES],
            open_wants: 0,
            congestion: Congestion::default(),
            meter: Meter::new(),
            received: 0,
            ack: RawAck::default(),
            wants_poll: false,
            is_poll_queued: false,
            is_report_queued: false,
            last_len: 0,
            unevenness: 0,
            used_at: now,
        }
    }

    /// Returns the recent figures of the link.
    pub fn stats(&self, now: Instant, members: &Members) -> Option<LinkStats> {
        Some(LinkStats {
            round_trip: self.congestion.round_trip(),
            congested_ago: self.congestion.shrunk_at().map(|at| now.since(at)),
            ..self.meter.read(now, Name::new(members.table.name(self.peer.slot))?)
        })
    }

    /// Whether batches wait in a lane.
    pub fn has_backlog(&self) -> bool {
        self.cursors.iter().any(|cursor| cursor.next != NONE)
    }

    /// Whether bulk rumors wait.
    #[cfg(feature = "net")]
    pub const fn has_bulk(&self) -> bool {
        self.cursors[LANES - 1].next != NONE
    }

    /// Whether batches or requests wait.
    pub fn is_busy(&self) -> bool {
        self.has_backlog() || self.open_wants > 0
    }

    /// Returns the index of the next batch of the lanes.
    pub fn next(&self) -> Option<u32> {
        self.cursors.iter().map(|cursor| cursor.next).find(|next| *next != NONE)
    }
}

/// The place of a batch in its lane.
#[derive(Clone, Copy, Debug)]
struct Place {
    before: u32,
    after: u32,
    /// Rises along a lane, and wraps around.
    turn: u32,
    /// The lane, or `None` if the batch is in none.
    lane: Option<u8>,
    /// The number of links whose next batch this is.
    cursors: u8,
    /// Whether only other zones get the batch from here, since near members get it in gossip rounds.
    is_only_far: bool,
}

const NOWHERE: Place = Place { before: NONE, after: NONE, turn: 0, lane: None, cursors: 0, is_only_far: false };

const fn is_later(turn: u32, than: u32) -> bool {
    turn.wrapping_sub(than).cast_signed() > 0
}

/// The table of links, and the lanes.
#[derive(Debug)]
pub(crate) struct Links {
    table: Vec<Link>,
    /// The key of each link's peer. A search reads only these.
    keys: Vec<u32>,
    /// The number of event loops of each peer that has several.
    pub peer_loops: PeerLoops,
    /// The links that may have something to send, in the order in which they are served.
    pub active: SetQueue,
    /// The number of datagrams that the first of these has sent in this turn.
    pub train: u32,
    /// Whether the outbox is served before the next datagram of a link.
    pub yields: bool,
    /// The requests of all peers, the oldest first.
    wants: Vec<Want>,
    /// The places by the index in the store.
    places: Vec<Place>,
    /// The last batch of each lane.
    ends: [u32; LANES],
    turn: u32,
}

impl Links {
    /// Creates the links of a node whose store has room for `batches` batches.
    pub fn new(batches: usize) -> Self {
        Self {
            table: Vec::with_capacity(fitting(LINKS_MAX, batches)),
            keys: Vec::with_capacity(fitting(LINKS_MAX, batches)),
            peer_loops: PeerLoops::new(),
            active: SetQueue::new(fitting(LINKS_MAX, batches)),
            train: 0,
            yields: false,
            wants: Vec::with_capacity(fitting(WANTS_MAX, batches)),
            places: Vec::with_capacity(batches),
            ends: [NONE; LANES],
            turn: 0,
        }
    }

    pub const fn memory_bytes(batches: usize) -> usize {
        fitting(LINKS_MAX, batches) * (size_of::<Link>() + size_of::<u32>())
            + SetQueue::<u32>::memory_bytes(fitting(LINKS_MAX, batches))
            + fitting(WANTS_MAX, batches) * size_of::<Want>()
            + batches * size_of::<Place>()
    }

    pub fn get(&self, id: LinkId) -> &Link {
        &self.table[id as usize]
    }

    pub fn get_mut(&mut self, id: LinkId) -> &mut Link {
        &mut self.table[id as usize]
    }

    pub fn ids(&self) -> core::ops::Range<LinkId> {
        0..self.table.len() as LinkId
    }

    pub fn iter(&self) -> impl Iterator<Item = &Link> {
        self.table.iter()
    }

    /// Returns the median queueing delay of the links in use, or the third longest if that is shorter. It is long only if all
    /// members are busy. A member that holds up the others leaves their links idle, and so shortens it.
    pub fn common_queue(&self, now: Instant, members: &Members) -> Span {
        let of_pings = |link: &Link| members.table.travel_time(link.peer.slot).map(|time| time * 2);
        let queues = self
            .table
            .iter()
            .filter(|link| members.table.is_other_up(link.peer.slot))
            .filter_map(|link| link.congestion.queue(now - IN_USE_FOR, of_pings(link)));
        let mut queues: ArrayVec<u64, LINKS_MAX> = queues.map(Span::as_nanos).collect();
        queues.sort_unstable();
        queues.iter().rev().nth((queues.len() / 2).max(2)).map_or(Span::ZERO, |nanos| Span::nanos(*nanos))
    }

    /// Returns the link to a peer. It may lead to an earlier instance.
    pub fn find(&self, peer: Peer) -> Option<LinkId> {
        self.keys.iter().position(|key| *key == peer.key()).map(|id| id as LinkId)
    }

    /// Returns the link to an instance of a peer, and makes it if there is none. Returns `None` if all links are busy.
    pub fn open(&mut self, now: Instant, peer: Peer, boot: BootId) -> Option<LinkId> {
        let id = match self.find(peer) {
            Some(id) => id,
            None if self.table.len() < self.table.capacity() => {
                self.table.push(Link::new(peer, boot, now));
                self.keys.push(peer.key());
                self.ids().end - 1
            }
            None => self.ids().filter(|id| !self.get(*id).is_busy()).min_by_key(|id| self.get(*id).used_at)?,
        };
        if (self.get(id).peer, self.get(id).boot) != (peer, boot) {
            self.drop_backlog(id);
            self.table[id as usize] = Link::new(peer, boot, now);
            self.keys[id as usize] = peer.key();
        }
        self.get_mut(id).used_at = now;
        Some(id)
    }

    /// Returns the event loop of a member that handles the rumors of an origin.
    pub(crate) fn peer_for(&self, members: &Members, slot: MemberSlot, origin: NodeId) -> Peer {
        let member = members.table.get(slot);
        let event_loop = match self.peer_loops.get(member.boot) {
            1 => 0,
            loops => Part::new(member.id, 0, loops).index_of(origin),
        };
        Peer { slot, event_loop }
    }

    /// Returns the link on which a member that is up gets the rumors of an origin.
    pub(crate) fn link_for(
        &mut self,
        cx: &Context,
        members: &Members,
        slot: MemberSlot,
        origin: NodeId,
    ) -> Option<LinkId> {
        let peer = self.peer_for(members, slot, origin);
        self.open(cx.now(), peer, members.table.get(slot).boot)
    }

    /// Whether the instance at the other end of a link is up.
    pub(crate) fn is_up(&self, members: &Members, id: LinkId) -> bool {
        let link = self.get(id);
        members.table.is_other_up(link.peer.slot) && members.table.get(link.peer.slot).boot == link.boot
    }

    /// Gives up all that waits on a link.
    pub fn drop_backlog(&mut self, id: LinkId) {
        (0..LANES).for_each(|lane| self.move_cursor(id, lane, NONE));
        self.get_mut(id).open_wants = 0;
        self.wants.retain(|want| want.link != id);
    }

    /// Queues a request for the rumors `first..=last` on a link. Returns `false` if there is no room.
    ///
    /// A repeated request is ignored while its answer waits or is under way. The peer does not know the queue on the link.
    pub fn add_want(&mut self, now: Instant, link: LinkId, origin: OriginSlot, first: u64, last: u64) -> bool {
        let round_trip = |want: &Want| self.table[want.link as usize].congestion.round_trip().unwrap_or(Span::ZERO);
        self.wants.retain(|want| want.served_at.is_none_or(|at| now.since(at) < round_trip(want) && !want.is_lacking));
        if self.wants.iter().any(|it| (it.link, it.origin) == (link, origin) && it.first <= first && last <= it.last) {
            return true;
        }
        if self.wants.len() == self.wants.capacity() {
            self.wants.retain(|want| want.served_at.is_none());
        }
        if self.wants.len() == self.wants.capacity() || self.get(link).open_wants == self.wants.capacity() / 2 {
            return false;
        }
        self.wants.push(Want { link, origin, first, next: first, last, is_lacking: false, served_at: None });
        self.get_mut(link).open_wants += 1;
        self.active.push(link);
        true
    }

    /// Returns the oldest request on a link that is not answered completely.
    pub fn open_want(&mut self, id: LinkId) -> Option<&mut Want> {
        if self.get(id).open_wants == 0 {
            return None;
        }
        self.wants.iter_mut().find(|want| want.link == id && want.served_at.is_none())
    }

    /// Notes that the [open request](Self::open_want) of a link is answered.
    pub fn finish_want(&mut self, now: Instant, id: LinkId) {
        if let Some(want) = self.open_want(id) {
            want.served_at = Some(now);
            self.get_mut(id).open_wants -= 1;
        }
    }

    /// Queues the batch at `index` on a link. All its links must get it before any gets the next batch.
    pub fn queue(&mut self, id: LinkId, index: u32, class: Class, is_only_far: bool) {
        let lane = usize::from(class == Class::Bulk);
        if self.ends[lane] != index {
            self.append(lane, index, is_only_far);
        }
        if self.get(id).cursors[lane].next == NONE {
            self.move_cursor(id, lane, index);
        }
        self.get_mut(id).cursors[lane].end = self.turn;
        self.active.push(id);
    }

    fn append(&mut self, lane: usize, index: u32, is_only_far: bool) {
        if self.places.len() <= index as usize {
            self.places.resize(index as usize + 1, NOWHERE);
        }
        let before = core::mem::replace(&mut self.ends[lane], index);
        if let Some(place) = self.places.get_mut(before as usize) {
            place.after = index;
        }
        self.turn = self.turn.wrapping_add(1);
        self.places[index as usize] = Place { before, turn: self.turn, lane: Some(lane as u8), is_only_far, ..NOWHERE };
    }

    fn move_cursor(&mut self, id: LinkId, lane: usize, to: u32) {
        let from = core::mem::replace(&mut self.get_mut(id).cursors[lane].next, to);
        if let Some(place) = self.places.get_mut(from as usize) {
            place.cursors -= 1;
        }
        if let Some(place) = self.places.get_mut(to as usize) {
            place.cursors += 1;
        }
    }

    /// Moves a link past the batch at `index`, which is its next one in that lane.
    pub fn pass(&mut self, id: LinkId, index: u32) {
        let Place { after, lane: Some(lane), .. } = self.places[index as usize] else { return };
        let end = self.get(id).cursors[usize::from(lane)].end;
        let is_more = self.places.get(after as usize).is_some_and(|next| !is_later(next.turn, end));
        self.move_cursor(id, lane.into(), if is_more { after } else { NONE });
    }

    /// Whether a link has yet to look at the batch at `index`.
    pub fn is_ahead(&self, id: LinkId, index: u32) -> bool {
        let Some(&Place { turn, lane: Some(lane), .. }) = self.places.get(index as usize) else { return false };
        let Cursor { next, end } = self.get(id).cursors[usize::from(lane)];
        self.places.get(next as usize).is_some_and(|next| !is_later(next.turn, turn) && !is_later(turn, end))
    }

    /// Whether only other zones get the batch at `index`, which must be in a lane.
    pub fn is_only_far(&self, index: u32) -> bool {
        self.places[index as usize].is_only_far
    }

    /// Takes the batch at `index` out of its lane, because it is evicted. Returns whether it was the next of any link.
    pub fn forget(&mut self, index: u32) -> bool {
        let Some(&Place { before, after, lane: Some(lane), cursors, .. }) = self.places.get(index as usize) else {
            return false;
        };
        let lane = usize::from(lane);
        if cursors > 0 {
            for id in self.ids() {
                if self.get(id).cursors[lane].next == index {
                    self.pass(id, index);
                }
            }
        }
        if let Some(place) = self.places.get_mut(before as usize) {
            place.after = after;
        }
        match self.places.get_mut(after as usize) {
            Some(place) => place.before = before,
            None => self.ends[lane] = before,
        }
        self.places[index as usize] = NOWHERE;
        cursors > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(links: &mut Links, slot: u32) -> Option<LinkId> {
        links.open(Instant::ZERO, Peer { slot: MemberSlot::new(slot), event_loop: 0 }, BootId::from_u64(1))
    }

    fn drain(links: &mut Links, id: LinkId) -> Vec<u32> {
        core::iter::from_fn(|| links.get(id).next().inspect(|index| links.pass(id, *index))).collect()
    }

    #[test]
    fn each_link_goes_at_its_own_pace_and_bulk_comes_last() {
        let mut links = Links::new(8);
        let [fast, slow] = [1, 2].map(|slot| open(&mut links, slot).expect("room"));
        for (index, class) in [(3, Class::Bulk), (0, Class::Urgent), (5, Class::Normal), (1, Class::Urgent)] {
            [fast, slow].into_iter().for_each(|id| links.queue(id, index, class, false));
        }
        assert_eq!(drain(&mut links, fast), [0, 5, 1, 3]);
        assert!(links.is_ahead(slow, 5) && !links.is_ahead(fast, 5));
        assert!(links.forget(0) && !links.forget(1), "only the first is the next one of a link");
        links.queue(fast, 0, Class::Urgent, false);
        assert_eq!(drain(&mut links, slow), [5, 3]);
        assert_eq!(drain(&mut links, fast), [0]);
    }

    #[test]
    fn only_an_idle_link_makes_room() {
        let mut links = Links::new(WANTS_MAX);
        for slot in 0..LINKS_MAX as u32 {
            let id = open(&mut links, slot).expect("room");
            links.queue(id, 0, Class::Urgent, false);
        }
        assert_eq!(open(&mut links, 999), None);
        drain(&mut links, 7);
        assert_eq!(open(&mut links, 999), Some(7));
    }

    #[test]
    fn a_repeated_request_is_answered_once() {
        let mut links = Links::new(WANTS_MAX);
        let id = open(&mut links, 1).expect("room");
        for (first, last) in [(5, 9), (6, 9), (6, 10)] {
            assert!(links.add_want(Instant::ZERO, id, OriginSlot::FIRST, first, last));
        }
        assert!(links.wants.iter().map(|want| (want.first, want.last)).eq([(5, 9), (6, 10)]));
    }
}
