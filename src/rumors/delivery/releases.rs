//! Delivers the rumors that were held back behind a gap, in steps if they are many.
//!
//! Until the last one is out, newer rumors of the origin are held too. Each of these releases two older ones, so the
//! backlog shrinks however fast they come.

use arrayvec::ArrayVec;

use super::rumor_ref;
use super::subscriptions::Subscriptions;
use crate::bounded::OriginSlot;
use crate::context::{Context, Timer};
use crate::rumors::Rumors;
use crate::rumors::origins::Origins;
use crate::rumors::store::RumorStore;
use crate::types::Phase;

/// The number of origins whose rumors can be released in steps at the same time. Those of a further one go at once.
const ORIGINS_MAX: usize = 32;
/// The most sequence numbers in one step.
const STEP_MAX: u32 = 256;
/// The number of rumors that are released for each one that arrives meanwhile.
const PER_ARRIVAL: u64 = 2;

/// The origins whose release is not complete, each with the last sequence number that was looked at.
#[derive(Debug, Default)]
pub(in crate::rumors) struct Releases(ArrayVec<(OriginSlot, u64), ORIGINS_MAX>);

impl Releases {
    pub fn is_pending(&self) -> bool {
        !self.0.is_empty()
    }

    pub fn has(&self, origin: OriginSlot) -> bool {
        self.0.iter().any(|(other, _)| *other == origin)
    }

    /// Removes an origin, and returns its position.
    pub fn take(&mut self, origin: OriginSlot) -> Option<u64> {
        self.0.iter().position(|(other, _)| *other == origin).map(|index| self.0.remove(index).1)
    }

    /// Delivers the held rumors among the next `count` numbers in `after + 1..=to`, and notes if others are left.
    fn release(
        &mut self,
        cx: &mut Context,
        (origins, store, subscriptions): (&mut Origins, &mut RumorStore, &Subscriptions),
        origin: OriginSlot,
        (after, to): (u64, u64),
        count: u64,
    ) {
        let (now, last) = (cx.now(), to.min(after.saturating_add(count)));
        for sequence in after + 1..=last {
            if origins.get(origin).held == 0 {
                return;
            }
            let held = store.find(origin, sequence);
            if let Some(index) = held.filter(|index| store.get(*index).held) {
                let entry = store.get_mut(index);
                entry.held = false;
                let topic = entry.topic;
                origins.get_mut(origin).held -= 1;
                // The program may have unsubscribed meanwhile.
                if subscriptions.order(topic).is_some() {
                    cx.counters.rumors_delivered += 1;
                    cx.events.release(rumor_ref(origins, store, now, index), &mut cx.counters);
                }
            }
        }
        if last < to && origins.get(origin).held > 0 {
            self.0.push((origin, last));
            cx.arm_earlier(Timer::HeldRumors, now);
        }
    }
}

/// Returns the length of a step. It follows a small window, so that simulations with such limits meet releases halfway.
fn step(cx: &Context) -> u64 {
    (cx.params.limits.rumor_window / 16).min(STEP_MAX).into()
}

impl Rumors {
    /// Begins to deliver the rumors of an origin in `after + 1..=to` that were held back for in-order delivery.
    pub(in crate::rumors) fn deliver_held(&mut self, cx: &mut Context, origin: OriginSlot, after: u64, to: u64) {
        // Held rumors all lie within the receive window. If it has jumped, a later step would search the whole distance.
        let (last, earlier) = (to.min(after + u64::from(cx.params.limits.rumor_window)), self.releases.take(origin));
        let count = match earlier {
            _ if last < to || self.releases.0.is_full() => u64::MAX,
            Some(_) => PER_ARRIVAL,
            None => step(cx),
        };
        let tables = (&mut self.origins, &mut self.store, &self.subscriptions);
        self.releases.release(cx, tables, origin, (earlier.unwrap_or(after), last), count);
    }

    /// Takes a step of one release. A node that has left runs no more timers, so it completes them all.
    pub(crate) fn continue_releases(&mut self, cx: &mut Context) {
        let has_left = cx.phase() == Phase::Left;
        while let Some((origin, after)) = self.releases.0.pop_at(0) {
            let (to, count) = (self.origins.get(origin).window.complete(), if has_left { u64::MAX } else { step(cx) });
            let tables = (&mut self.origins, &mut self.store, &self.subscriptions);
            self.releases.release(cx, tables, origin, (after, to), count);
            if !has_left && self.releases.is_pending() {
                return cx.arm_earlier(Timer::HeldRumors, cx.now());
            }
        }
    }
}
