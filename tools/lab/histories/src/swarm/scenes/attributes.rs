//! Draws scenes about attributes, which views must follow.

use bruit::{Class, Span};
use bruit_sim::Death;

use super::Scenes;
use crate::swarm::deed::Deed;
use crate::swarm::step::Step;

impl Scenes<'_> {
    /// Lets a member miss a write of an attribute, and get later writes while it is paused or its requests are lost. The
    /// scene begins after `end`, so that no other write repairs anything.
    pub fn missed_write(mut self, end: Span) -> Vec<(Span, Step)> {
        let (owner, reader) = (self.member(), self.member());
        self.at = end;
        self.wait(2);
        self.write_attribute(owner, 0, Deed::Ephemeral(7));
        self.wait(2);
        self.add(Step::Partition(1 << (reader % 64)));
        let missed = self.one_of(&[Deed::Remove, Deed::Remove, Deed::Ephemeral(14), Deed::Lease(14, Span::secs(2))]);
        self.write_attribute(owner, 0, missed);
        self.wait(2);
        self.add(Step::Heal);
        if self.rng.below(4) == 0 {
            self.add(Step::Pause(reader));
        } else {
            (0..self.plan.nodes).filter(|to| *to != reader).for_each(|to| self.add(Step::Cut(reader, to)));
        }
        self.write_attribute(owner, 1, Deed::Ephemeral(21));
        self.wait(1);
        self.write_attribute(owner, 0, Deed::Ephemeral(28));
        let intervals = self.one_of(&[2, 5, 12]);
        self.wait(intervals);
        self.add(Step::Resume(reader));
        self.add(Step::Heal);
        self.steps
    }

    /// Lets an owner remove a durable attribute and change a tag many times, while a member is cut off and after it is back.
    pub fn many_generations(mut self, end: Span) -> Vec<(Span, Step)> {
        let (owner, reader) = (self.member(), self.member());
        self.at = end;
        self.wait(2);
        self.write_attribute(owner, 0, Deed::Durable(7));
        let kept = self.one_of(&[Deed::Ephemeral(14), Deed::Durable(14)]);
        self.write_attribute(owner, 1, kept);
        self.wait(2);
        self.add(Step::Partition(1 << (reader % 64)));
        let (removed_at, healed_at) = (self.one_of(&[0, 1, 5]), self.one_of(&[10, 16, 19]));
        for nth in 0..20 {
            if nth == removed_at {
                self.write_attribute(owner, 0, Deed::Remove);
                self.wait(1);
            }
            self.add(Step::Retag(owner, nth));
            self.wait((nth % 2).into());
            if nth == healed_at {
                self.add(Step::Heal);
            }
        }
        self.steps
    }

    /// Lets an owner crash while it overwrites durable attributes under loss, sometimes after a change of its tags.
    pub fn crash_amid_overwrites(mut self, end: Span) -> Vec<(Span, Step)> {
        let (owner, count, loss) = (self.member(), self.one_of(&[4, 12, 30]), self.one_of(&[100, 300]));
        self.at = end;
        self.wait(2);
        self.add(Step::Write(owner, Class::Normal, Deed::Durable(7), 0, count));
        self.wait(6);
        self.add(Step::Loss(loss));
        if self.rng.below(4) == 0 {
            self.add(Step::Retag(owner, 0));
        }
        for _ in 0..=self.rng.below(4) {
            let (class, value) = (self.one_of(&[Class::Urgent, Class::Normal]), self.rng.below(1_000) as u16);
            self.add(Step::Write(owner, class, Deed::Durable(value), 0, count));
            self.at = self.at + self.part_of(self.plan.config.gossip_interval.into());
        }
        self.add(Step::Crash(owner, Death::Silent));
        self.add(Step::Loss(self.plan.within.loss_permille));
        self.wait(16);
        self.add(Step::Restart(owner, None));
        self.steps
    }

    fn write_attribute(&mut self, owner: u32, key: u8, deed: Deed) {
        let class = self.one_of(&[Class::Urgent, Class::Urgent, Class::Normal]);
        self.add(Step::Write(owner, class, deed, key, 1));
    }
}
