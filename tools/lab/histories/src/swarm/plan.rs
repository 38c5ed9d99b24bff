//! Draws a random test plan from a seed: parameters, a topology, and a list of actions with their times.

use core::time::Duration;
use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::internals::wire::Mode;
use bruit::{Class, Config, ConfigError, DropReason, Limits, MergeRule, Params, Profile, Span};
use bruit_sim::{Death, Latency, Link};

use super::deed::{Deed, SharedDeed};
use super::step::Step;
use super::{LEASE_MAX_S, one_of};

/// The number of seed nodes, through which all other nodes join. Seed nodes never change their address, no other
/// process takes their names, and all of them run at the end of each plan. Otherwise two groups of nodes might know no
/// valid address of each other, and no protocol could bring them together.
pub(super) const SEEDS: u32 = 2;

/// The longest pause between two actions, in milliseconds. In most plans, nodes forget dead members and removed keys
/// within this time.
const LONG_MS: u64 = 90_000;

/// The largest size of a random test plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// The most nodes that a plan may have at the beginning, 3 to 48. Other values are replaced by the nearest of
    /// these.
    pub nodes: u32,
    /// The most actions that a plan may have, 3 to 200. Other values are replaced by the nearest of these. Actions that
    /// accompany another one at the same time do not count.
    pub acts: u32,
}

impl Default for Size {
    /// Returns a size of 12 nodes and 25 actions.
    fn default() -> Self {
        Self { nodes: 12, acts: 25 }
    }
}

/// A test plan: the parameters of the nodes, their network, and the actions to perform.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The random seed from which the plan was drawn. It is also the seed of the simulation.
    pub seed: u64,
    /// The kind of network whose default configuration this plan changes.
    pub profile: Profile,
    /// The configuration of all nodes, except for `state_mode`, which follows from [`Plan::modes`].
    pub config: Config,
    /// The capacities of all nodes.
    pub limits: Limits,
    /// The number of nodes at the beginning.
    pub nodes: u32,
    /// The number of zones. Nodes are assigned to them in turn.
    pub zones: u32,
    /// Whether all nodes join through the seed nodes although no cluster exists yet. Otherwise the first node founds a
    /// cluster, and the others join it.
    pub cold: bool,
    /// The links within a zone.
    pub within: Link,
    /// The latency between zones.
    pub between: Latency,
    /// The steps with their times, earliest first. If a step waits for something, all later ones are delayed as much.
    pub steps: Vec<(Span, Step)>,
    /// The numbers of the nodes that may stay down: if they are down after the last action, they are not started again.
    pub buried: BTreeSet<u32>,
    /// The modes in which nodes spread state (push, pull or both), assigned to the nodes in turn. There is at least
    /// one.
    pub modes: Vec<Mode>,
}

/// One in this many plans [tests only rumors](Plan::of_publishers).
const PUBLISHER_PLANS_ONE_IN: u64 = 4;
/// Among the later seeds, one in this many plans [replaces all processes](Plan::of_replacements).
const REPLACEMENT_PLANS_ONE_IN: u64 = 8;
/// Seeds above this one have further kinds of plans.
const LATER_SEEDS_ABOVE: u64 = 1_000;

impl Plan {
    /// Draws the plan of a seed. Every fourth plan [tests only rumors](Self::of_publishers). Above seed 1,000, every
    /// eighth plan [replaces all processes](Self::of_replacements), and in the plans of odd seeds many values are too
    /// long for a datagram.
    #[must_use]
    pub fn draw(seed: u64, size: Size) -> Self {
        if seed.is_multiple_of(PUBLISHER_PLANS_ONE_IN) {
            return Self::of_publishers(seed, size);
        }
        if seed > LATER_SEEDS_ABOVE && seed % REPLACEMENT_PLANS_ONE_IN == 2 {
            return Self::of_replacements(seed, size);
        }
        let (down, hindered, namesakes) = (Vec::new(), Vec::new(), Vec::new());
        PlanDraft {
            rng: Rng::from_seed(seed),
            new_addresses: 0,
            joins: 0,
            many_writes: false,
            many_separations: false,
            down,
            hindered,
            namesakes,
            last_writer: None,
        }
        .draw_plan(seed, size)
    }

    /// Returns the parameters of the node with this number.
    ///
    /// # Errors
    /// If settings contradict each other. This can happen only in plans that were not drawn from a seed.
    pub fn params(&self, number: u32) -> Result<Params, ConfigError> {
        Params::new(&Config { state_mode: self.mode_of(number), ..self.config.clone() }, &self.limits)
    }

    /// Returns the mode in which the node with this number spreads state: push, pull or both.
    #[must_use]
    pub fn mode_of(&self, number: u32) -> Mode {
        self.modes.get(number as usize % self.modes.len().max(1)).copied().unwrap_or(self.config.state_mode)
    }

    /// Returns the number of hosts at the end of the plan, if no action is skipped.
    #[must_use]
    pub fn hosts(&self) -> u32 {
        let joins = self.steps.iter().filter(|(_, step)| matches!(step, Step::Join(_) | Step::Namesake(..)));
        self.nodes + joins.count() as u32
    }
}

/// Draws the parts of a plan one after the other, and remembers the effects of the actions drawn so far.
struct PlanDraft {
    rng: Rng,
    /// The number of restarts at a new address so far.
    new_addresses: u8,
    /// The number of nodes that have joined so far.
    joins: u32,
    /// Whether about half of the actions are writes.
    many_writes: bool,
    /// Whether one in four actions comes from [`PlanDraft::draw_separation`], for a plan with many partitions and name
    /// conflicts.
    many_separations: bool,
    /// The nodes that have crashed or left so far and have not been restarted.
    down: Vec<u32>,
    /// The nodes that were paused or starved so far and have not been resumed.
    hindered: Vec<u32>,
    /// Pairs of nodes with the same name: the new one and the original.
    namesakes: Vec<(u32, u32)>,
    /// The node that wrote its own keys last. `None` if a crash or departure was drawn after that.
    last_writer: Option<u32>,
}

impl PlanDraft {
    /// Draws the whole plan.
    fn draw_plan(mut self, seed: u64, size: Size) -> Plan {
        let size = Size { nodes: size.nodes.clamp(3, 48), acts: size.acts.clamp(3, 200) };
        let nodes = 3 + self.below(size.nodes - 2);
        let profile = self.one_of(&[Profile::Local, Profile::Local, Profile::Lan, Profile::Lan, Profile::Wan]);
        let config = self.draw_config(profile);
        let ceiling = Span::from(config.ack_ceiling);
        let within = self.draw_link(ceiling);
        let mut limits = self.draw_limits(nodes + size.acts);
        if seed > LATER_SEEDS_ABOVE && seed % 2 == 1 {
            (limits.state_value, limits.state_bytes) = (8 * limits.state_value, 8 * limits.state_bytes);
        }
        let (zones, cold) = (self.one_of(&[1, 1, 2, 3]), self.below(4) == 0);
        let count = 3 + self.below(size.acts - 2);
        self.many_writes = self.below(3) == 0;
        self.many_separations = self.below(4) == 0;
        let steps = self.draw_acts(nodes, count);
        let mut buried: BTreeSet<u32> = (SEEDS..nodes + self.joins).filter(|_| self.rng.below(4) == 0).collect();
        // If a node with the name of another one stays down at the end, the other one stays down too.
        buried.extend(
            self.namesakes.iter().filter(|(new, _)| buried.contains(new)).map(|(_, of)| *of).collect::<Vec<_>>(),
        );
        let between = Latency::Uniform(ceiling / 20, ceiling / 8);
        let modes = self.draw_modes();
        Plan { seed, profile, config, limits, nodes, zones, cold, within, between, steps, buried, modes }
    }

    /// Returns the modes in which the nodes spread state. In half of the plans all nodes have the same mode, usually
    /// the default one.
    fn draw_modes(&mut self) -> Vec<Mode> {
        let kinds = self.one_of(&[1, 1, 2, 5]);
        let default = kinds == 1 && self.below(2) == 0;
        (0..kinds).map(|_| if default { Mode::PushPull } else { self.one_of(&Mode::ALL) }).collect()
    }

    /// Returns a random number below `n`.
    fn below(&mut self, n: u32) -> u32 {
        self.rng.below(n)
    }

    /// Returns a random element of a list. An element that is in the list twice is drawn more often.
    fn one_of<T: Clone>(&mut self, list: &[T]) -> T {
        one_of(&mut self.rng, list)
    }

    /// Returns a configuration that differs in some settings from the defaults of `profile`.
    fn draw_config(&mut self, profile: Profile) -> Config {
        let mut config = Config::new(profile);
        let pause = config.pause_to_forgive;
        // A day is longer than nearly any plan. With this value, members do not forget dead ones, so the checks at the
        // end also find wrong data about these.
        let day = Duration::from_secs(86_400);
        config.down_retention = self.one_of(&[pause * 5, Duration::from_secs(30), config.down_retention, day]);
        config.fanout = self.one_of(&[2, 3, 4]);
        config.helpers = self.one_of(&[1, 3, 4]);
        config.confirmations = self.one_of(&[0, 3]);
        config.kernel_evidence = self.below(4) > 0;
        config.rumor_retention =
            self.one_of(&[Duration::from_secs(5), Duration::from_secs(20), config.rumor_retention]);
        config.tombstone_retention =
            self.one_of(&[Duration::from_secs(10), Duration::from_secs(60), config.tombstone_retention]);
        if self.below(3) == 0 {
            config.datagrams_per_second = 100;
            config.bytes_per_second = 100_000;
            config.eager_per_second = self.one_of(&[0, 40]);
            config.strangers_per_second = 40;
            config.repair_per_second = 40;
        }
        config
    }

    /// Returns limits with room for all members. Other capacities are sometimes small.
    fn draw_limits(&mut self, hosts: u32) -> Limits {
        Limits {
            probes: self.one_of(&[2, 16]),
            relays: self.one_of(&[1, 64]),
            book: self.one_of(&[1, 4, 64]),
            rumors: self.one_of(&[64, 4_096]),
            rumor_window: self.one_of(&[64, 4_096]),
            rumor_bytes: self.one_of(&[1 << 13, 1 << 20]),
            state_keys: if self.below(8) == 0 { 24 } else { 4_096 },
            ..Limits::for_members(hosts.max(64))
        }
    }

    /// Returns a link whose latency is far below `ceiling`, the longest ack time-out. In a slower network acks would
    /// come too late, and members would be suspected although the protocol has no fault.
    fn draw_link(&mut self, ceiling: Span) -> Link {
        let latency = self.one_of(&[
            Latency::Constant(Span::micros(250)),
            Latency::Uniform(Span::micros(50), Span::millis(2)),
            Latency::Uniform(Span::micros(100), ceiling / 20),
            Latency::LogNormal { median: ceiling / 200, sigma_permille: 500 },
        ]);
        Link {
            latency,
            loss_permille: self.one_of(&[0, 0, 20, 100]),
            duplicate_permille: self.one_of(&[0, 10, 100]),
            reorder_permille: self.one_of(&[0, 50]),
            reorder_by: ceiling / 10,
        }
    }

    /// Returns `count` actions with their times, and further actions that happen at the same time as one of these.
    fn draw_acts(&mut self, nodes: u32, count: u32) -> Vec<(Span, Step)> {
        let mut at = Span::millis(u64::from(self.below(5_000)));
        let mut acts = Vec::new();
        for _ in 0..count {
            let act = self.draw_act(nodes);
            acts.push((at, act));
            acts.extend(self.simultaneous_acts(nodes, act).into_iter().map(|act| (at, act)));
            // Some pauses between actions are so long that the other members forget an absent member, and also which
            // keys were removed during its absence.
            let long = act.can_hide_nodes() && self.below(4) == 0;
            let gap = if long { LONG_MS } else { self.one_of(&[0, 5, 50, 500, 3_000, 20_000]) };
            at = at + Span::millis(gap);
        }
        acts
    }

    /// Returns further actions that happen at the same time as `act`.
    fn simultaneous_acts(&mut self, nodes: u32, act: Step) -> Vec<Step> {
        match act {
            Step::WriteShared(_, class, rule, key, _) if self.below(2) == 0 => {
                let (other, deed) = (self.draw_host(nodes), SharedDeed::draw(&mut self.rng, rule));
                vec![Step::WriteShared(other, class, rule, key, deed)]
            }
            // Also restart the node that had the name first, so that two processes with one name join at the same time.
            // They get the same generation if neither of them meets a member that knows the other.
            Step::Namesake(new, of) if self.many_separations => {
                self.namesakes.push((new, of));
                vec![Step::Crash(of, Death::Refusing), Step::Restart(of, None)]
            }
            Step::Write(host, class, deed, first, count) => {
                let action = self
                    .namesake_of(host)
                    .map(|other| Step::Write(other, class, deed.with_other_value(), first, count));
                action.into_iter().collect()
            }
            Step::Crash(host, death) => {
                self.namesake_of(host).map(|other| Step::Crash(other, death)).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns another node that has the same name as the node `host`.
    fn namesake_of(&self, host: u32) -> Option<u32> {
        let pair = |(new, of): &(u32, u32)| [(*new, *of), (*of, *new)].into_iter().find(|(one, _)| *one == host);
        self.namesakes.iter().find_map(pair).map(|(_, other)| other)
    }

    /// Returns a random node that exists at this point of the plan. Nodes that have the name of another node are drawn
    /// more often.
    fn draw_writer(&mut self, nodes: u32) -> u32 {
        match self.namesakes.len() as u32 {
            0 => self.draw_host(nodes),
            count if self.below(2) == 0 => self.namesakes[self.rng.below(count) as usize].0,
            _ => self.draw_host(nodes),
        }
    }

    /// Returns a random node that exists at this point of the plan.
    fn draw_host(&mut self, nodes: u32) -> u32 {
        let hosts = nodes + self.joins;
        self.below(hosts)
    }

    /// Returns the number of a new node.
    fn add_host(&mut self, nodes: u32) -> u32 {
        self.joins += 1;
        nodes + self.joins - 1
    }

    /// Removes a random node from the list that the function `list` returns, and returns this node. If the list is
    /// empty, returns any node.
    fn take_from(&mut self, list: fn(&mut Self) -> &mut Vec<u32>, nodes: u32) -> u32 {
        let count = list(self).len() as u32;
        let nth = self.below(count) as usize;
        if count == 0 { self.draw_host(nodes) } else { list(self).swap_remove(nth) }
    }

    /// Picks the node that is to crash or leave. This is often the node that wrote last.
    fn draw_leaver(&mut self, nodes: u32) -> u32 {
        let host = match self.last_writer.take() {
            Some(host) if self.below(2) == 0 => host,
            Some(_) | None => self.draw_host(nodes),
        };
        self.down.push(host);
        host
    }

    /// Picks a random node that is to be paused, or to get too little processor time.
    fn draw_hindered(&mut self, nodes: u32) -> u32 {
        let host = self.draw_host(nodes);
        self.hindered.push(host);
        host
    }

    /// Returns a random action.
    fn draw_act(&mut self, nodes: u32) -> Step {
        if self.many_separations && self.below(4) == 0 {
            return self.draw_separation(nodes);
        }
        if self.many_writes && self.below(2) == 0 {
            return if self.below(2) == 0 { self.draw_write(nodes) } else { self.draw_shared_write(nodes) };
        }
        match self.below(48) {
            0..4 => Step::Crash(self.draw_leaver(nodes), self.one_of(&[Death::Silent, Death::Refusing])),
            4..8 => {
                let host = self.take_from(|draft| &mut draft.down, nodes);
                Step::Restart(host, self.draw_new_address(host))
            }
            8 | 9 => Step::Pause(self.draw_hindered(nodes)),
            11 => Step::Throttle(self.draw_hindered(nodes), Span::millis(self.one_of(&[10, 20, 50]))),
            10 => Step::Starve(self.draw_hindered(nodes), Span::millis(self.one_of(&[50, 300, 2_000]))),
            12 | 13 => Step::Resume(self.take_from(|draft| &mut draft.hindered, nodes)),
            14 | 15 => Step::Cut(self.draw_host(nodes), self.draw_host(nodes)),
            16 => Step::Partition(self.rng.next_u64()),
            17 | 18 => Step::Heal,
            19 => Step::Loss(self.one_of(&[0, 50, 300, 900])),
            20 => Step::Mtu(self.one_of(&[None, Some(600), Some(1_228)])),
            21 => Step::Cable(self.draw_host(nodes), self.one_of(&[None, Some(500), Some(20_000)])),
            22 | 23 => Step::Leave(self.draw_leaver(nodes)),
            24 | 25 | 46.. => Step::Remove(self.draw_host(nodes), self.draw_absent(nodes)),
            26 => Step::Join(self.add_host(nodes)),
            27 | 28 => self.draw_namesake(nodes),
            29 => Step::WallClock(self.draw_host(nodes), self.one_of(&[-315_360_000, -3_600, 3_600, 315_360_000])),
            38..42 => self.draw_write(nodes),
            42..46 => self.draw_shared_write(nodes),
            32..38 => Step::Publish(self.draw_host(nodes), self.one_of(Class::ALL), self.one_of(&[1, 1, 3, 20, 100])),
            30 | 31 => Step::Junk(self.draw_host(nodes), self.one_of(DropReason::ALL)),
        }
    }

    /// Returns an action that separates nodes, reunites them, or starts a node with the name of another one. While the
    /// cluster is partitioned, two members can have the same name.
    fn draw_separation(&mut self, nodes: u32) -> Step {
        match self.below(6) {
            0 | 1 => Step::Partition(self.rng.next_u64()),
            2 => Step::Heal,
            3 => self.draw_namesake(nodes),
            4 => Step::Pause(self.draw_hindered(nodes)),
            _ => Step::Resume(self.take_from(|draft| &mut draft.hindered, nodes)),
        }
    }

    /// Returns an action in which a node writes some of its own keys. There are few keys, so each is written
    /// repeatedly.
    fn draw_write(&mut self, nodes: u32) -> Step {
        let number = self.rng.next_u64() as u16;
        let lease = Span::secs(self.one_of(&[1, 10, LEASE_MAX_S]));
        let deed = self.one_of(&[
            Deed::Ephemeral(number),
            Deed::Ephemeral(number),
            Deed::Durable(number),
            Deed::Durable(number),
            Deed::Lease(number, lease),
            Deed::Remove,
        ]);
        let (first, count) = (self.below(6) as u8, self.one_of(&[1, 1, 3, 20]));
        let host = self.draw_writer(nodes);
        self.last_writer = Some(host);
        Step::Write(host, self.one_of(Class::ALL), deed, first, count)
    }

    /// Returns an action in which a node writes a shared key.
    fn draw_shared_write(&mut self, nodes: u32) -> Step {
        let rule = self.one_of(MergeRule::ALL);
        let deed = SharedDeed::draw(&mut self.rng, rule);
        Step::WriteShared(self.draw_host(nodes), self.one_of(Class::ALL), rule, self.below(2) as u8, deed)
    }

    /// Returns a node that other members may consider dead: the last one that has crashed or left, if there is one.
    fn draw_absent(&mut self, nodes: u32) -> u32 {
        let last = self.down.last().copied();
        last.unwrap_or_else(|| self.draw_host(nodes))
    }

    /// Returns an action by which a new node joins with the name of an existing one.
    fn draw_namesake(&mut self, nodes: u32) -> Step {
        let of = SEEDS + self.below(nodes - SEEDS);
        Step::Namesake(self.add_host(nodes), of)
    }

    /// Returns the number of a new address for a node that restarts; `None` if it keeps its address.
    fn draw_new_address(&mut self, host: u32) -> Option<u8> {
        let changes = host >= SEEDS && self.below(3) == 0 && self.new_addresses < u8::MAX;
        self.new_addresses += u8::from(changes);
        changes.then_some(self.new_addresses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_are_valid_and_varied() {
        let mut kinds = BTreeSet::new();
        for seed in 0..300 {
            let plan = Plan::draw(seed, Size::default());
            assert!(plan.params(0).is_ok(), "seed {seed}: {:?}", plan.params(0).err());
            assert!((3..=12).contains(&plan.nodes) && (3..=75).contains(&plan.steps.len()));
            assert!(plan.steps.is_sorted_by_key(|(at, _)| *at), "seed {seed}");
            assert_eq!(plan, Plan::draw(seed, Size::default()));
            kinds.extend(plan.steps.iter().map(|(_, step)| step.name()));
        }
        assert_eq!(kinds, Step::NAMES.iter().copied().take_while(|name| *name != "traffic").collect());
    }
}
