//! Delivers the rumors that were held back behind a gap, in steps if they are many.
//!
//! Until the last one is out, newer rumors of the origin are held too. Each of these releases two older ones, so the
//! backlog shrinks however fast they come.

use arrayvec::ArrayVec;

use super::rumor_ref;
use super::subscriptions::Subscriptions;
use crate::bounded::{OriginSlot, SlotSet, Tree};
use crate::context::{Context, Timer};
use crate::rumors::Rumors;
use crate::rumors::origins::Origins;
use crate::rumors::store::RumorStore;

/// The most rumors in one step.
const STEP_MAX: u32 = 256;
/// The number of rumors that are released for each one that arrives meanwhile.
const PER_ARRIVAL: u32 = 2;

/// The rumors that are held back.
#[derive(Debug)]
pub(in crate::rumors) struct Releases {
    /// Their indexes in the store, ordered by [`place`].
    held: Tree,
    count: u32,
    /// The origins whose release is not complete.
    pending: SlotSet<OriginSlot>,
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

    /// Delivers at most `count` held rumors of an origin up to a sequence number, and notes if others are left.
    fn release(
        &mut self,
        cx: &mut Context,
        (origins, store, subscriptions): (&mut Origins, &mut RumorStore, &Subscriptions),
        (origin, to): (OriginSlot, u64),
        count: u32,
    ) {
        let from_first = self.held.iter_from(|index| store.get(index).origin < origin);
        let mut due = from_first.take_while(|index| place(store, *index) <= (origin, to));
        let released: ArrayVec<u32, { STEP_MAX as usize }> = due.by_ref().take(count as usize).collect();
        let is_complete = { due }.next().is_none();
        if is_complete {
            self.pending.remove(origin);
        } else {
            self.pending.insert(origin);
            cx.arm_earlier(Timer::HeldRumors, cx.now());
        }
        for index in released {
            self.end_hold(origins, store, index);
            // The program may have unsubscribed meanwhile.
            if subscriptions.order(store.get(index).topic).is_some() {
                cx.counters.rumors_delivered += 1;
                let rumor = rumor_ref(origins, store, cx.now(), index);
                cx.events.release(rumor, &mut cx.counters);
            }
        }
    }
}

/// Returns the length of a step. It follows a small window, so that simulations with such limits meet releases halfway.
fn step(cx: &Context) -> u32 {
    (cx.params.limits.rumor_window / 16).min(STEP_MAX)
}

impl Rumors {
    /// Begins to deliver the rumors of an origin up to a sequence number that were held back for in-order delivery.
    pub(in crate::rumors) fn deliver_held(&mut self, cx: &mut Context, origin: OriginSlot, to: u64) {
        let count = if self.releases.has(origin) { PER_ARRIVAL } else { step(cx) };
        self.releases.release(cx, (&mut self.origins, &mut self.store, &self.subscriptions), (origin, to), count);
    }

    /// Takes a step of one release.
    pub(crate) fn continue_releases(&mut self, cx: &mut Context) {
        if let Some(origin) = self.releases.pending.pop() {
            let (to, count) = (self.origins.get(origin).window.complete(), step(cx));
            self.releases.release(cx, (&mut self.origins, &mut self.store, &self.subscriptions), (origin, to), count);
            if self.releases.is_pending() {
                cx.arm_earlier(Timer::HeldRumors, cx.now());
            }
        }
    }
}
