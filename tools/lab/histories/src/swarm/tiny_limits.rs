//! Gives some histories limits so low that tables and queues are full when the faults come, and steps that fill them.

use bruit::internals::Rng;
use bruit::{Class, Span};

use super::deed::Deed;
use super::history::History;
use super::one_of;
use super::step::Step;

/// Gives the limits random numbers of their own.
const SALT: u64 = 0x7469_6e79 << 32;
/// One in this many histories has tiny limits.
const ONE_IN: u32 = 5;

impl History {
    /// Sometimes lowers limits to about the least that is permitted. Each limit is drawn by itself, so that one full table does
    /// not always hide another.
    pub(super) fn draw_tiny_limits(&mut self) {
        let rng = &mut Rng::from_seed(self.plan.seed ^ SALT);
        if rng.below(ONE_IN) > 0 {
            return;
        }
        self.features.has_tiny_limits = true;
        if rng.below(2) == 0 {
            // A node refuses a declaration of more voters than it has room for.
            let added = self.plan.steps.iter().filter(|(_, step)| matches!(step, Step::AddVoter(_))).count() as u32;
            let voters = self.features.fence.map_or(0, |(count, _)| count + added);
            self.plan.limits.members = (self.plan.nodes + 1 - rng.below(4)).max(voters).max(3);
            // A lost zone keeps its slots for this long, and the history ends only when all have joined.
            if !self.plan.buried.is_empty() {
                self.features.down_after.get_or_insert(Span::secs(40));
            }
        }
        if rng.below(2) == 0 {
            self.plan.limits.suspects = 1;
        }
        if rng.below(2) == 0 {
            self.plan.limits.origins = one_of(rng, &[1, 2, 3]);
            self.add_bursts(rng, 4, 3);
        }
        if rng.below(2) == 0 {
            self.plan.limits.events = 16;
            self.add_bursts(rng, 1, 100);
        }
        if rng.below(2) == 0 {
            self.plan.limits.outbox = 64;
            self.add_blocked_socket(rng);
        }
        if rng.below(4) == 0 {
            self.plan.limits.state_keys = 16;
            self.add_concurrent_writes(rng);
        }
        if rng.below(4) == 0 {
            // The paths are then the narrow part.
            self.plan.config.max_datagram = 1_400;
            self.plan.steps.push((self.random_time(rng), Step::Mtu(Some(1_228))));
        }
        if let Some(seeds) = self.features.seeds {
            self.plan.limits.seeds = one_of(rng, &[seeds, self.plan.limits.seeds]);
        }
    }

    /// Lets `bursts` random nodes publish `rumors` rumors each, at random times.
    fn add_bursts(&mut self, rng: &mut Rng, bursts: u32, rumors: u8) {
        for _ in 0..bursts {
            let publish = Step::Publish(rng.below(self.plan.nodes), one_of(rng, Class::ALL), rumors);
            self.plan.steps.push((self.random_time(rng), publish));
        }
    }

    /// Lets all nodes write keys of their own at the same moment, so that they exceed the limit together.
    fn add_concurrent_writes(&mut self, rng: &mut Rng) {
        let at = self.random_time(rng);
        for host in 0..self.plan.nodes {
            self.plan.steps.push((at, Step::Write(host, Class::Normal, Deed::Ephemeral(host as u16), 0, 8)));
        }
    }

    /// Blocks the socket of a random node for a while, so that its messages pile up.
    fn add_blocked_socket(&mut self, rng: &mut Rng) {
        let (host, at) = (rng.below(self.plan.nodes), self.random_time(rng));
        let lasts = Span::from(self.plan.config.probe_interval) * one_of(rng, &[5, 20, 60]);
        self.plan.steps.extend([(at, Step::Block(host)), (at + lasts, Step::Resume(host))]);
    }
}
