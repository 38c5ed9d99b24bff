//! The progress of fast streams below this node in their trees, and the decision whom to leave behind.
//!
//! The publisher's request for a confirmation travels down the tree, and the reports travel up. Each member reports the
//! least progress and the least room of itself and of the *children* for which it waits.

use arrayvec::ArrayVec;

use super::links::Peer;
use super::own::Amount;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::Params;
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, NodeId, Span};

/// The most streams whose progress is followed at a time. The targets for all fit into one poll.
pub(crate) const STREAMS_MAX: usize = 56;
/// The most children for which a node waits.
const CHILDREN_MAX: usize = 32;
/// The most peers that are told of the progress. In a tree there is one.
const ASKERS_MAX: usize = 4;
/// The least [patience]. A busy machine can keep a healthy process from running for half of this.
const PATIENCE_MIN: Span = Span::millis(200);
/// If all members are busy, none gains by leaving another behind. So the patience grows by this many times the
/// [common queue](super::links::Links::common_queue).
const PATIENCE_PER_QUEUE: u32 = 128;
/// A child that has the rumors may wait this many times as long for its own children and subscribers. It leaves them behind
/// sooner, so this limit only ends a circle of waits.
const STUCK_FACTOR: u32 = 6;
/// A child that omits the stream from this many answers has no record of it, or no room for one. It is not waited for.
const OMISSIONS_MAX: u8 = 64;
/// A stream is no longer fast after this many gossip intervals without a poll. A child that has kept up by itself for as
/// long is waited for again.
const MEMORY_INTERVALS: u32 = 10;

/// Returns the time for which a subscriber may keep others waiting before it is left behind. A child has two round trips more.
pub(crate) fn patience(params: &Params) -> Span {
    PATIENCE_MIN.max(params.gossip_interval * 2)
}

fn memory(cx: &Context) -> Span {
    cx.params.gossip_interval * MEMORY_INTERVALS
}

/// The report of a child about a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub arrived: u64,
    pub done: u64,
    pub room: Amount,
    pub is_left_behind: bool,
    pub has_parent: bool,
    /// The bytes that the link to it carries in a gossip interval, and the round trip of that link.
    pub carries: u64,
    pub round_trip: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It has not reported yet, and is waited for.
    New,
    Awaited,
    /// It gets what its link carries. `needed` is how far the others were at its last report.
    LeftBehind {
        needed: u64,
        keeps_up_since: Option<Instant>,
    },
}

/// A member to which this node pushes a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Child {
    pub slot: MemberSlot,
    standing: Standing,
    progress: Progress,
    /// The rumors up to this one have been here for the time `waited`, but have not arrived there.
    target: u64,
    waited: Span,
    /// The time for which `progress.done` has not moved, although it should.
    stuck: Span,
    /// The number of its answers in succession that have omitted the stream.
    omissions: u8,
    /// The time since which it no longer gets the stream from this node.
    pruned_at: Option<Instant>,
    /// It is waited for up to this rumor even if it is pruned. That shows that it gets new ones from elsewhere.
    owed: u64,
}

impl Child {
    pub const fn is_left_behind(&self) -> bool {
        matches!(self.standing, Standing::LeftBehind { .. })
    }

    /// Whether it has yet to confirm the rumors up to a sequence number.
    pub const fn lacks(&self, sequence: u64) -> bool {
        self.progress.done < sequence
    }

    fn await_again(&mut self) {
        self.standing = Standing::Awaited;
        self.waited = Span::ZERO;
        self.stuck = Span::ZERO;
    }
}

/// A peer that has polled this node about a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asker {
    pub peer: Peer,
    /// The sequence number at which it gets a report, or 0.
    awaits: u64,
    knows_of_arrival: bool,
    /// Whether the next report to it has this stream.
    pub is_due: bool,
}

/// One fast stream.
#[derive(Debug)]
pub(crate) struct Stream {
    /// The highest sequence number whose confirmation is requested.
    pub asked: u64,
    /// The sequence number up to which this node and all awaited members below it have taken the rumors.
    pub done: u64,
    /// Whether a subscriber of this node needs a pause.
    pub is_held: bool,
    pub children: ArrayVec<Child, CHILDREN_MAX>,
    pub askers: ArrayVec<Asker, ASKERS_MAX>,
    polled_at: Instant,
    /// The time at which a parent has last said that it does not wait for this node.
    left_behind_at: Option<Instant>,
    /// The time from which this node may look for another parent, although it is left behind.
    grafts_from: Instant,
    /// A member below this node that is left behind, and the time of the last news of that.
    pub straggler: Option<(NodeId, Instant)>,
}

impl Stream {
    /// Notes a request to confirm the rumors up to a sequence number.
    pub fn ask(&mut self, now: Instant, sequence: u64) {
        self.asked = self.asked.max(sequence);
        self.polled_at = now;
    }

    /// Notes that a peer waits for a sequence number. Its poll is answered at once.
    pub fn note_asker(&mut self, now: Instant, peer: Peer, sequence: u64, is_left_behind: bool) {
        let at = self.askers.iter().position(|asker| asker.peer == peer).unwrap_or_else(|| {
            if self.askers.is_full() {
                self.askers.remove(0);
            }
            self.askers.push(Asker { peer, awaits: 0, knows_of_arrival: false, is_due: false });
            self.askers.len() - 1
        });
        let asker = &mut self.askers[at];
        if asker.awaits == 0 {
            asker.awaits = sequence;
            asker.knows_of_arrival = false;
        }
        asker.is_due = true;
        if is_left_behind {
            self.left_behind_at = Some(now);
        }
    }

    /// Whether the members above this node have recently stopped waiting for it.
    pub fn is_left_behind(&self, cx: &Context) -> bool {
        self.left_behind_at.is_some_and(|at| cx.now().since(at) < memory(cx))
    }

    /// Returns a member below this node that is left behind now.
    pub fn straggler(&self, cx: &Context) -> Option<NodeId> {
        self.straggler.filter(|(_, at)| cx.now().since(*at) < patience(&cx.params)).map(|(id, _)| id)
    }

    /// Decides whether a request may graft a link. A node that is left behind tries another parent only now and then: its
    /// own link is probably the cause, and more parents would fill that with duplicates.
    pub fn take_graft(&mut self, cx: &Context) -> bool {
        if !self.is_left_behind(cx) {
            return true;
        }
        let may_graft = self.grafts_from <= cx.now();
        if may_graft {
            self.grafts_from = cx.now() + memory(cx);
        }
        may_graft
    }

    /// Makes these members the children. A new one counts with `room` until it reports.
    ///
    /// A former child is still polled and waited for, until it has another parent. Prunes and grafts can cross, and leave it without a parent.
    /// A fast stream would leave all stores before a digest showed that.
    pub fn set_children(&mut self, cx: &Context, members: &Members, slots: &[MemberSlot], room: Amount) {
        self.children.retain(|child| {
            child.pruned_at = (!slots.contains(&child.slot)).then(|| child.pruned_at.unwrap_or(cx.now()));
            if child.pruned_at.is_none_or(|at| cx.now().since(at) < patience(&cx.params)) {
                child.owed = self.asked + 1;
            } else if !child.lacks(child.owed) && child.progress.has_parent {
                return false;
            }
            child.pruned_at.is_none() || !child.is_left_behind() && members.table.is_other_up(child.slot)
        });
        let (done, round_trip) = (self.done, Span::ZERO);
        let progress = Progress {
            arrived: done,
            done,
            room,
            is_left_behind: false,
            has_parent: false,
            carries: u64::MAX,
            round_trip,
        };
        for &slot in slots {
            if self.children.iter().all(|child| child.slot != slot) {
                let (standing, waited, stuck) = (Standing::New, Span::ZERO, Span::ZERO);
                let child = Child {
                    slot,
                    standing,
                    progress,
                    target: done,
                    waited,
                    stuck,
                    omissions: 0,
                    pruned_at: None,
                    owed: done,
                };
                // Further ones have the protection of their links only.
                let _fits = self.children.try_push(child);
            }
        }
    }

    /// Notes the report of a child.
    pub fn note_progress(&mut self, cx: &Context, slot: MemberSlot, progress: Progress) {
        let (now, done) = (cx.now(), self.done);
        let Some(child) = self.children.iter_mut().find(|child| child.slot == slot) else { return };
        if progress.done > child.progress.done {
            child.stuck = Span::ZERO;
        }
        child.omissions = 0;
        let was = core::mem::replace(&mut child.progress, progress);
        match child.standing {
            Standing::New if progress.is_left_behind => {
                child.standing = Standing::LeftBehind { needed: done, keeps_up_since: None }
            }
            Standing::New => child.standing = Standing::Awaited,
            // Reports can overtake each other.
            Standing::Awaited => {
                child.progress.arrived = progress.arrived.max(was.arrived);
                child.progress.done = progress.done.max(was.done);
            }
            Standing::LeftBehind { needed, keeps_up_since } => {
                let keeps_up_since = (progress.arrived >= needed).then(|| keeps_up_since.unwrap_or(now));
                child.standing = Standing::LeftBehind { needed: done, keeps_up_since };
                if keeps_up_since.is_some_and(|since| now.since(since) >= memory(cx)) {
                    child.target = 0;
                    child.await_again();
                }
            }
        }
    }

    /// Notes that a child has answered a poll without a word about the stream. Returns whether that keeps the publisher waiting.
    pub fn note_omission(&mut self, cx: &Context, slot: MemberSlot) -> bool {
        let (asked, has_waited) = (self.asked, cx.now().since(self.polled_at) >= cx.params.gossip_interval);
        let is_awaited = |child: &&mut Child| child.slot == slot && !child.is_left_behind() && child.lacks(asked);
        let Some(child) = self.children.iter_mut().find(is_awaited).filter(|_| has_waited) else { return false };
        child.omissions += 1;
        if child.omissions == OMISSIONS_MAX {
            (child.omissions, child.progress.arrived, child.progress.done) = (0, asked, asked);
        }
        true
    }

    fn awaited(&self) -> impl Iterator<Item = &Child> {
        self.children.iter().filter(|child| !child.is_left_behind())
    }

    /// Returns the children for which this node waits now.
    pub fn lagging(&self) -> impl Iterator<Item = MemberSlot> {
        self.awaited().filter(|child| child.lacks(self.asked)).map(|child| child.slot)
    }

    /// Returns the least room of the awaited children, and of this node, which has `own`.
    pub fn room(&self, own: Amount) -> Amount {
        self.awaited().fold(own, |room, child| room.min(child.progress.room))
    }

    /// Returns what the fastest link to an awaited child carries in a gossip interval.
    pub fn fastest_link(&self) -> u64 {
        self.awaited().map(|child| child.progress.carries).max().unwrap_or(u64::MAX)
    }

    /// Updates `done`, now that the rumors up to `arrived` are at this node. Marks the askers that have news.
    pub fn review(&mut self, arrived: u64) {
        if !self.is_held {
            self.done = self.done.max(self.awaited().fold(arrived, |done, child| done.min(child.progress.done)));
        }
        for child in self.children.iter_mut().filter(|child| child.progress.arrived >= child.target) {
            child.target = self.asked.min(arrived);
            child.waited = Span::ZERO;
        }
        for asker in self.askers.iter_mut().filter(|asker| asker.awaits != 0) {
            if self.done >= asker.awaits {
                asker.awaits = if self.done < self.asked { self.asked } else { 0 };
                asker.knows_of_arrival = arrived >= self.asked;
                asker.is_due = true;
            } else if arrived >= asker.awaits && !asker.knows_of_arrival {
                asker.knows_of_arrival = true;
                asker.is_due = true;
            }
        }
    }

    /// Whether the arrival of the rumors up to a sequence number is news for an asker.
    pub fn is_awaited(&self, arrived: u64) -> bool {
        self.askers.iter().any(|asker| asker.awaits != 0 && arrived >= asker.awaits && !asker.knows_of_arrival)
    }

    /// Counts the time `passed` against the children that keep others waiting, and leaves behind those that have done so for
    /// too long. Returns their number. `travel_time` returns that to a member without queues.
    ///
    /// A forwarder is itself a member that waits. The publisher is none: if all its children lag, its own link is the cause.
    pub fn judge(
        &mut self,
        cx: &Context,
        queue: Span,
        is_own: bool,
        passed: Span,
        travel_time: impl Fn(MemberSlot) -> Span,
    ) -> u64 {
        let (asked, done) = (self.asked, self.done);
        let has_all = |child: &Child| child.progress.arrived >= asked;
        let do_others_wait = !is_own || self.children.iter().any(has_all);
        let round_trips = self.children.iter().filter(|child| has_all(child)).map(|child| child.progress.round_trip);
        let common_round_trip = round_trips.min().unwrap_or(Span::ZERO);
        let mut left = 0;
        for child in self.children.iter_mut().filter(|child| !child.is_left_behind() && child.lacks(asked)) {
            if child.progress.arrived >= child.target {
                child.stuck = child.stuck + passed;
            } else if do_others_wait {
                child.waited = child.waited + passed;
            }
            let round_trip = common_round_trip.max(travel_time(child.slot) * 2);
            let patience = patience(&cx.params) + round_trip * 2 + queue * PATIENCE_PER_QUEUE;
            if child.waited > patience {
                child.standing = Standing::LeftBehind { needed: done, keeps_up_since: None };
                left += 1;
            } else if child.stuck > patience * STUCK_FACTOR {
                child.progress.done = child.progress.arrived;
                child.stuck = Span::ZERO;
            }
        }
        if is_own {
            self.await_the_best();
        }
        left
    }

    /// If the publisher waits for no child, makes it wait for those that have come furthest.
    pub fn await_the_best(&mut self) {
        if self.awaited().next().is_none() {
            let furthest = self.children.iter().map(|child| child.progress.arrived).max();
            self.children
                .iter_mut()
                .filter(|child| Some(child.progress.arrived) == furthest)
                .for_each(Child::await_again);
        }
    }
}

/// The fast streams that pass this node.
#[derive(Debug)]
pub(crate) struct Streams {
    origins: ArrayVec<OriginSlot, STREAMS_MAX>,
    list: Vec<Stream>,
    /// The time up to which the waits of the children are counted.
    pub judged_at: Instant,
}

impl Streams {
    /// Creates the list for a node with this many slots for origins.
    pub fn new(origins: usize) -> Self {
        let list = Vec::with_capacity(origins.min(STREAMS_MAX));
        Self { origins: ArrayVec::new_const(), list, judged_at: Instant::ZERO }
    }

    pub const fn memory_bytes(origins: usize) -> usize {
        (if origins < STREAMS_MAX { origins } else { STREAMS_MAX }) * size_of::<Stream>()
    }

    pub fn origins(&self) -> ArrayVec<OriginSlot, STREAMS_MAX> {
        self.origins.clone()
    }

    fn position(&self, origin: OriginSlot) -> Option<usize> {
        self.origins.iter().position(|slot| *slot == origin)
    }

    pub fn get(&self, origin: OriginSlot) -> Option<&Stream> {
        self.position(origin).map(|at| &self.list[at])
    }

    pub fn get_mut(&mut self, origin: OriginSlot) -> Option<&mut Stream> {
        self.position(origin).map(|at| &mut self.list[at])
    }

    /// Returns the stream of an origin, and adds it if necessary, with the rumors up to `done` confirmed. The last place
    /// is kept for this node's own.
    pub fn open(&mut self, cx: &Context, origin: OriginSlot, is_own: bool, done: u64) -> Option<&mut Stream> {
        // The last reports of the children are too old to count.
        if self.get(origin).is_some_and(|stream| !is_fast(cx, stream) && stream.done < done) {
            self.remove(origin);
        }
        if self.position(origin).is_none() {
            if let Some(idle) = self.list.iter().position(|stream| !stream.askers.is_empty() && !is_fast(cx, stream)) {
                self.remove(self.origins[idle]);
            }
            let others = self.list.iter().filter(|stream| !stream.askers.is_empty()).count();
            if !is_own && others == STREAMS_MAX - 1 {
                return None;
            }
            self.origins.try_push(origin).ok()?;
            self.list.push(Stream {
                asked: done,
                done,
                is_held: false,
                children: ArrayVec::new_const(),
                askers: ArrayVec::new_const(),
                polled_at: cx.now(),
                left_behind_at: None,
                grafts_from: cx.now(),
                straggler: None,
            });
        }
        self.get_mut(origin)
    }

    pub fn remove(&mut self, origin: OriginSlot) {
        if let Some(at) = self.position(origin) {
            self.origins.swap_remove(at);
            self.list.swap_remove(at);
        }
    }

    /// Returns the number of streams that share the room of this node.
    pub fn fast(&self, cx: &Context) -> u64 {
        self.list.iter().filter(|stream| is_fast(cx, stream)).count() as u64
    }

    /// Whether an origin has a stream that has recently been polled.
    pub fn is_fast(&self, cx: &Context, origin: OriginSlot) -> bool {
        self.get(origin).is_some_and(|stream| is_fast(cx, stream))
    }

    /// Whether a stream has a child at `slot` for which it does not wait.
    pub fn is_left_behind(&self, origin: OriginSlot, slot: MemberSlot) -> bool {
        self.get(origin).is_some_and(|it| it.children.iter().any(|child| child.slot == slot && child.is_left_behind()))
    }

    /// Whether a member for which this node waits may still request a rumor.
    pub fn is_under_way(&self, cx: &Context, origin: OriginSlot, sequence: u64) -> bool {
        // A new child can be behind what was confirmed without it.
        let is_lacked = |stream: &Stream| sequence > stream.done || stream.awaited().any(|child| child.lacks(sequence));
        self.get(origin).is_some_and(|stream| is_lacked(stream) && is_fast(cx, stream))
    }
}

/// Whether a stream has recently been polled.
pub(crate) fn is_fast(cx: &Context, stream: &Stream) -> bool {
    cx.now().since(stream.polled_at) < memory(cx)
}
