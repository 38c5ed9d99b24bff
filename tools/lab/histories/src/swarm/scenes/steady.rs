//! Draws a scene amid steady writes, in which the stores of two members are hardly ever equal.

use bruit::{Class, Span};
use bruit_sim::Death;

use super::Scenes;
use crate::swarm::deed::Deed;
use crate::swarm::stage::Load;
use crate::swarm::step::Step;

/// The time between two writes, and between two rumors.
const EVERY: Span = Span::millis(20);
/// The number of writes, and of rumors.
const COUNT: u32 = 400;

impl Scenes<'_> {
    /// Lets members write and publish without a pause, while one restarts, crashes or is cut off. The scene begins after `end`.
    pub fn amid_steady_writes(mut self, end: Span) -> Vec<(Span, Step)> {
        self.at = end;
        self.wait(4);
        for load in [Load::Rumors, Load::ManyWrites, Load::ManyWrites] {
            let (sender, class) = (self.member(), self.one_of(Class::ALL));
            self.add(Step::Traffic(sender, load(class), EVERY, COUNT));
        }
        self.at = self.at + EVERY * (COUNT / 4);
        let (host, value) = (self.member(), self.rng.next_u64() as u16);
        self.add(Step::Fill(host, 3));
        self.add(Step::Write(host, Class::Normal, Deed::Durable(value), 0, 3));
        let (begin, end) = self.one_of(&[
            (Step::Roll(host), Step::Heal),
            (Step::Retag(host, 0), Step::Heal),
            (Step::Crash(host, Death::Refusing), Step::Restart(host, None)),
            (Step::Partition(1 << (host % 64)), Step::Heal),
        ]);
        self.add(begin);
        self.at = self.at + self.part_of(EVERY * (COUNT / 2));
        self.add(end);
        self.steps
    }
}
