//! Delivers rumors to the program: those of the topics to which it has subscribed, and in order if it has asked for that.

use arrayvec::ArrayVec;

use super::Rumors;
use super::origins::Origins;
use super::store::{NewRumor, RumorStore};
use crate::bounded::{Index, OriginSlot, SlotSet, Tree, scatter};
use crate::config::RumorStart;
use crate::context::{Context, Timer};
use crate::events::{Event, RumorRef};
use crate::members::Members;
use crate::types::{Instant, NodeId, RumorId, Span, Topic};

/// The most rumors in one step.
const STEP_MAX: u32 = 256;
/// The number of rumors that are released for each one that arrives meanwhile.
const PER_ARRIVAL: u32 = 2;

/// Emits the event that delivers a rumor.
pub(super) fn emit_rumor(cx: &mut Context, rumor: RumorRef) {
    cx.counters.rumors_delivered += 1;
    cx.emit(Event::Rumor(rumor));
}

impl Rumors {
    /// Delivers a new rumor if the program has subscribed to its topic. With [`Order::Origin`], the rumor is held back
    /// while an earlier one is missing. A rumor from before this node joined is delivered only with
    /// [`RumorStart::Retained`].
    pub(super) fn deliver_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        entry: &NewRumor<'_>,
        age: Span,
    ) {
        let (origin, sequence) = (entry.origin, entry.sequence);
        let complete = self.origins.get(origin).window.complete();
        let is_too_early =
            cx.params.rumor_start == RumorStart::Now && self.before_join.is_before_join(cx, entry.published_at);
        let order = if is_too_early { None } else { self.subscriptions.order(entry.topic) };
        let is_releasing = self.releases.has(origin);
        match order {
            Some(Order::Origin) if sequence > complete || is_releasing => {
                self.releases.hold(&mut self.origins, &mut self.store, index)
            }
            Some(Order::Arrival | Order::Origin) => emit_rumor(cx, self.new_rumor_ref(index, entry, age)),
            None => {}
        }
        if is_too_early {
            // All earlier rumors of this origin were published before this node joined, too.
            self.skip_earlier_rumors(cx, origin, sequence);
            self.note_origin_change(cx, members, origin);
        }
        // Held rumors can be delivered if this one has closed the gap before them, or has just queued behind a release.
        let frees_held = sequence < complete || is_releasing && sequence == complete;
        if frees_held && self.origins.get(origin).held > 0 {
            self.deliver_held(cx, origin, complete);
        }
        let record = self.origins.get(origin);
        debug_assert!(
            record.held == 0 || record.window.has_gap() || self.releases.has(origin),
            "a held rumor waits for a missing one"
        );
    }

    /// Returns the [`RumorRef`] for a rumor that has just been stored at `index`.
    fn new_rumor_ref(&self, index: u32, rumor: &NewRumor<'_>, age: Span) -> RumorRef {
        let (&NewRumor { sequence, topic, class, hops, .. }, origin) = (rumor, self.origins.get(rumor.origin));
        let id = RumorId { origin: origin.id, boot: origin.boot, sequence };
        RumorRef { id, topic, class, age, hops, len: rumor.payload.len() as u16, index }
    }

    /// Returns the next of the deliveries that wait in the store.
    pub(crate) fn next_waiting(&self, cx: &mut Context) -> Option<Event> {
        let now = cx.now();
        cx.events
            .pop_waiting(|index| self.store.holds(index).then(|| rumor_ref(&self.origins, &self.store, now, index)))
    }

    /// Begins to deliver the rumors of an origin up to a sequence number that were held back for in-order delivery.
    pub(super) fn deliver_held(&mut self, cx: &mut Context, origin: OriginSlot, to: u64) {
        let count = if self.releases.has(origin) { PER_ARRIVAL } else { step(cx) };
        release(cx, self, origin, to, count);
    }

    /// Takes a step of one release.
    pub(crate) fn continue_releases(&mut self, cx: &mut Context) {
        if let Some(origin) = self.releases.pending.pop() {
            let (to, count) = (self.origins.get(origin).window.complete(), step(cx));
            release(cx, self, origin, to, count);
            if self.releases.is_pending() {
                cx.arm_earlier(Timer::HeldRumors, cx.now());
            }
        }
    }
}

/// Returns a reference to a retained rumor, with its present age.
pub(crate) fn rumor_ref(origins: &Origins, store: &RumorStore, now: Instant, index: u32) -> RumorRef {
    let entry = store.get(index);
    let origin = origins.get(entry.origin);
    RumorRef {
        id: RumorId { origin: origin.id, boot: origin.boot, sequence: entry.sequence },
        topic: entry.topic,
        class: entry.class,
        age: entry.age(now),
        hops: entry.hops,
        len: entry.len(),
        index,
    }
}

/// The order in which a node delivers rumors to the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Order {
    /// Rumors are delivered in the order of their arrival.
    Arrival,
    /// The rumors of each origin are delivered in the order of their publication. A missing rumor delays the later ones
    /// until it has arrived or is given up as lost.
    Origin,
}

impl Order {
    /// The name under which the order is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Arrival => "arrival",
            Self::Origin => "origin",
        }
    }
}

/// The subscriptions of this node.
#[derive(Debug)]
pub struct Subscriptions {
    /// The subscriptions to named topics, in no order. Its capacity is the limit.
    list: Vec<(Topic, Order)>,
    /// Finds the position of a topic in `list`.
    index: Index,
    /// The wildcard subscription, if any. It applies to all topics that are not in `list`.
    all: Option<Order>,
}

impl Subscriptions {
    /// Creates an empty list of subscriptions, with room for `topics` topics.
    #[must_use]
    pub fn new(topics: usize) -> Self {
        Self { list: Vec::with_capacity(topics), index: Index::new(topics), all: None }
    }

    /// Returns the number of bytes that [`Subscriptions::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(topics: usize) -> usize {
        topics * size_of::<(Topic, Order)>() + Index::memory_bytes(topics)
    }

    /// Returns the number of subscriptions to named topics.
    #[must_use]
    pub fn len(&self) -> u32 {
        self.list.len() as u32
    }

    /// Returns the order in which the rumors of a topic are delivered, or `None` if the program has not subscribed to
    /// the topic.
    #[must_use]
    pub fn order(&self, topic: Topic) -> Option<Order> {
        match self.list[..] {
            [] => self.all,
            [(only, order)] if only == topic => Some(order),
            _ => self.find(topic).map_or(self.all, |at| Some(self.list[at].1)),
        }
    }

    /// Whether the program has subscribed to all topics.
    #[must_use]
    pub const fn has_all(&self) -> bool {
        self.all.is_some()
    }

    fn find(&self, topic: Topic) -> Option<usize> {
        self.index.find(key(topic), |at| self.list[at as usize].0 == topic).map(|at| at as usize)
    }

    /// Subscribes to a topic, or to all topics if `topic` is `None`. If the subscription exists already, only its order
    /// of delivery changes. Returns `false` if the list is full.
    #[must_use]
    pub fn add(&mut self, topic: Option<Topic>, order: Order) -> bool {
        let Some(topic) = topic else {
            self.all = Some(order);
            return true;
        };
        match self.find(topic) {
            Some(at) => self.list[at].1 = order,
            None if self.list.len() == self.list.capacity() => return false,
            None => {
                self.index.insert(key(topic), self.list.len() as u32);
                self.list.push((topic, order));
            }
        }
        true
    }

    /// Ends the subscription to a topic. If `topic` is `None`, ends the subscription to all topics, but keeps those to
    /// named topics. Returns whether there was such a subscription.
    pub fn remove(&mut self, topic: Option<Topic>) -> bool {
        let Some(topic) = topic else { return self.all.take().is_some() };
        let Some(at) = self.find(topic) else { return false };
        self.index.remove_slot(key(topic), at as u32, |other| key(self.list[other as usize].0));
        self.list.swap_remove(at);
        if let Some((moved, _)) = self.list.get(at) {
            self.index.replace_slot(key(*moved), self.list.len() as u32, at as u32);
        }
        true
    }
}

/// Returns the key of a topic in the index, which reads its upper half. A program may number its topics from 0 on.
const fn key(topic: Topic) -> NodeId {
    let (high, low) = ((topic.as_u64() >> 32) as u32, topic.as_u64() as u32);
    NodeId::from_u64((scatter(high ^ scatter(low)) as u64) << 32)
}

/// The rumors that are held back behind a gap. If they are many, they are delivered in steps.
///
/// Until the last one is out, newer rumors of the origin are held too. Each of these releases two older ones, so the
/// backlog shrinks however fast they come.
#[derive(Debug)]
pub(crate) struct Releases {
    /// Their indexes in the store, ordered by [`place`].
    held: Tree,
    count: u32,
    /// The origins whose release is not complete.
    pending: SlotSet<OriginSlot>,
}

/// Delivers at most `count` held rumors of an origin up to a sequence number, and notes if others are left.
fn release(cx: &mut Context, rumors: &mut Rumors, origin: OriginSlot, to: u64, count: u32) {
    let Rumors { releases, origins, store, subscriptions, .. } = rumors;
    let from_first = releases.held.iter_from(|index| store.get(index).origin < origin);
    let mut due = from_first.take_while(|index| place(store, *index) <= (origin, to));
    let released: ArrayVec<u32, { STEP_MAX as usize }> = due.by_ref().take(count as usize).collect();
    let is_complete = { due }.next().is_none();
    if is_complete {
        releases.pending.remove(origin);
    } else {
        releases.pending.insert(origin);
        cx.arm_earlier(Timer::HeldRumors, cx.now());
    }
    for index in released {
        releases.end_hold(origins, store, index);
        // The program may have unsubscribed meanwhile.
        if subscriptions.order(store.get(index).topic).is_some() {
            cx.counters.rumors_delivered += 1;
            let rumor = rumor_ref(origins, store, cx.now(), index);
            cx.events.release(rumor, &mut cx.counters);
        }
    }
}

fn place(store: &RumorStore, index: u32) -> (OriginSlot, u64) {
    (store.get(index).origin, store.get(index).sequence)
}

impl Releases {
    pub fn new(rumors: usize, origins: usize) -> Self {
        Self { held: Tree::new(rumors), count: 0, pending: SlotSet::new(origins) }
    }

    pub const fn memory_bytes(rumors: usize, origins: usize) -> usize {
        Tree::memory_bytes(rumors) + SlotSet::memory_bytes(origins)
    }

    pub fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub fn has(&self, origin: OriginSlot) -> bool {
        self.pending.contains(origin)
    }

    /// Returns the number of rumors that are held back.
    pub const fn held(&self) -> u32 {
        self.count
    }

    /// Like [`RumorStore::renew_oldest`], for a rumor that is held back at `index`.
    pub fn renew_oldest(&mut self, store: &mut RumorStore, index: u32) -> u32 {
        self.held.remove(index);
        let index = store.renew_oldest();
        self.held.insert(index, |other| place(store, other) < place(store, index));
        index
    }

    /// Holds back the rumor at an index of the store.
    pub fn hold(&mut self, origins: &mut Origins, store: &mut RumorStore, index: u32) {
        store.get_mut(index).held = true;
        self.held.insert(index, |other| place(store, other) < place(store, index));
        let record = origins.get_mut(store.get(index).origin);
        record.held += 1;
        self.count += 1;
        debug_assert!(record.held <= record.retained, "the payloads of held rumors are retained");
    }

    /// Ends the holding of a rumor, because it is delivered or lost.
    pub fn end_hold(&mut self, origins: &mut Origins, store: &mut RumorStore, index: u32) {
        let entry = store.get_mut(index);
        entry.held = false;
        self.held.remove(index);
        let record = origins.get_mut(entry.origin);
        record.held -= 1;
        self.count -= 1;
        if record.held == 0 {
            self.pending.remove(entry.origin);
        }
    }
}

/// Returns the length of a step. It follows a small window, so that simulations with such limits meet releases halfway.
fn step(cx: &Context) -> u32 {
    (cx.params.limits.rumor_window / 16).min(STEP_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_topics_override_the_wildcard() {
        let mut topics = Subscriptions::new(2);
        let [a, b, c] = ["a", "b", "c"].map(Topic::new);
        assert_eq!(topics.order(a), None);
        assert!(topics.add(Some(a), Order::Arrival) && topics.add(Some(b), Order::Origin));
        assert!(!topics.add(Some(c), Order::Arrival), "a third of two");
        assert!(topics.add(Some(a), Order::Origin), "one that is there changes");
        assert_eq!([a, b, c].map(|t| topics.order(t)), [Some(Order::Origin), Some(Order::Origin), None]);
        assert!(topics.add(None, Order::Arrival));
        assert_eq!([a, c].map(|t| topics.order(t)), [Some(Order::Origin), Some(Order::Arrival)]);
        assert!(topics.remove(Some(a)) && !topics.remove(Some(a)) && topics.remove(None));
        assert_eq!(([a, b, c].map(|t| topics.order(t)), topics.len()), ([None, Some(Order::Origin), None], 1));
    }

    #[test]
    fn it_matches_a_set() {
        let (mut rng, mut topics) = (crate::types::Rng::from_seed(1), Subscriptions::new(20));
        let mut model = std::collections::BTreeSet::new();
        for _ in 0..5_000 {
            let topic = Topic::from_u64(rng.below(40).into());
            if rng.below(3) == 0 {
                assert_eq!(topics.remove(Some(topic)), model.remove(&topic));
            } else if topics.add(Some(topic), Order::Arrival) {
                model.insert(topic);
            } else {
                assert!(model.len() == 20 && !model.contains(&topic));
            }
            assert!(
                (0..40).map(Topic::from_u64).filter(|topic| topics.order(*topic).is_some()).eq(model.iter().copied())
            );
        }
    }
}
