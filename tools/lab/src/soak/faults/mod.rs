//! The faults and the operator's procedures of a soak test. Each kind has a schedule of its own, so that they overlap.

mod cuts;
mod http;
mod lost_site;
mod pages;
mod rekeying;
mod resizing;
mod rolling;
mod stops;

use std::time::Duration;

use bruit::internals::Rng;
use bruit_agent::terminal::failure::Failure;

use super::Plan;
use super::features::Feature;
use super::fleet::Fleet;
use super::record::Record;

/// The pause between two steps of a fault that is under way.
const STEP: Duration = Duration::from_millis(200);

/// The parts of a soak test that a fault uses.
pub struct Scene<'a, 'plan> {
    pub fleet: &'a mut Fleet<'plan>,
    pub record: &'a mut Record,
    pub rng: &'a mut Rng,
    /// Whether the time of the test is over. A fault that only waits then ends at once.
    pub is_healing: bool,
}

impl Scene<'_, '_> {
    /// Returns the time after a random span between two numbers of milliseconds.
    fn after(&mut self, least: u32, most: u32) -> Duration {
        self.record.now() + Duration::from_millis(u64::from(least + self.rng.below(most - least)))
    }

    /// Returns a random one of `items`.
    fn pick<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.rng.next_u32() as usize % items.len().max(1)).copied()
    }

    /// Returns the seats of all agents that fit.
    fn seats(&self, fits: impl Fn(usize) -> bool) -> Vec<usize> {
        self.fleet.agents.keys().copied().filter(|seat| fits(*seat)).collect()
    }
}

/// A fault or a procedure that is under way.
pub trait Fault: std::fmt::Debug {
    /// Does what is due, without waiting. Returns whether the fault is over.
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure>;
}

/// Begins a fault. Returns `None` if there are no further steps.
type Begin = fn(&mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure>;

/// Causes the faults of one kind, one after the other.
#[derive(Debug)]
pub struct Schedule {
    begin: Begin,
    /// The average pause between two faults, in milliseconds.
    pause: u32,
    rng: Rng,
    due: Duration,
    has_begun: bool,
    under_way: Option<Box<dyn Fault>>,
}

impl Schedule {
    /// Returns the schedules of all faults that a plan has. The first stop of an agent is due at `now`.
    pub fn all(plan: &Plan, now: Duration) -> Vec<Self> {
        // The pauses are multiples of the time between two stops.
        let kinds: [(Option<Feature>, &str, Begin, u32); 7] = [
            (None, "stops", stops::begin, 1),
            (Some(Feature::Cuts), "cuts", cuts::begin, 12),
            (Some(Feature::LostSite), "lost site", lost_site::begin, 30),
            (Some(Feature::Rolling), "rolling", rolling::begin, 30),
            (Some(Feature::Encryption), "rekeying", rekeying::begin, 12),
            (Some(Feature::Resizing), "resizing", resizing::begin, 8),
            (Some(Feature::Pages), "pages", pages::begin, 4),
        ];
        let on = kinds.into_iter().filter(|(feature, ..)| feature.is_none_or(|feature| plan.features.has(feature)));
        on.map(|(feature, name, begin, factor)| {
            let (pause, mut rng) = (1_000 * plan.fault_every * factor, plan.rng(name));
            // Even a short test has each kind of fault.
            let first_within = u128::from(pause).min(plan.time.as_millis() / 2) as u32;
            let first = feature.map_or(0, |_| rng.below(first_within.max(1)));
            Self {
                begin,
                pause,
                rng,
                due: now + Duration::from_millis(first.into()),
                has_begun: false,
                under_way: None,
            }
        })
        .collect()
    }

    /// Goes on with the fault that is under way, or begins the next one if it is due and the test is not healing.
    pub fn step(&mut self, fleet: &mut Fleet<'_>, record: &mut Record, is_healing: bool) -> Result<(), Failure> {
        if record.now() < self.due {
            return Ok(());
        }
        let mut scene = Scene { fleet, record, rng: &mut self.rng, is_healing };
        self.under_way = match self.under_way.take() {
            Some(mut fault) => (!fault.step(&mut scene)?).then_some(fault),
            None if is_healing => None,
            None => (self.begin)(&mut scene)?,
        };
        self.has_begun = true;
        self.due = if self.under_way.is_some() { scene.record.now() + STEP } else { scene.after(0, 2 * self.pause) };
        Ok(())
    }

    /// Returns whether the first fault of this kind has begun.
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Describes the fault that is under way, if there is one.
    pub fn unfinished(&self) -> Option<String> {
        self.under_way.as_ref().map(|fault| format!("not finished: {fault:?}"))
    }
}
