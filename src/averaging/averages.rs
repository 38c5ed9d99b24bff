//! The state of gossip averaging: the averaged numbers, the neighbours, and a [`Flow`] for each number and neighbour.
//!
//! A node picks [`PICKS`] random members as neighbours, and accepts the members that pick it. So each node has about
//! eight neighbours, however large the cluster is. Two nodes stay neighbours as long as one of them picks the other,
//! because both have to remember the flow between them.
//!
//! A huge contribution leaves huge flows behind, whose rounding errors would drown the other contributions. So a node that
//! has lost such a value begins a new *epoch* of that average, in which all nodes start again from flows of zero. The epoch
//! is the upper part of the version of each flow.

use crate::bounded::{MemberSlot, boxed_slice};
use crate::types::{BootId, Flow, FlowReport, Instant, Mass};

/// The number of random members that a node picks as its neighbours. Chosen by simulation: with 3, averaging takes a
/// quarter more rounds. With 6 it takes a tenth fewer, but a node that leaves or dies disturbs more neighbours.
pub const PICKS: usize = 4;
/// The maximum number of neighbours: [`PICKS`] that a node picks, and 12 that pick it. On average, four nodes pick it,
/// and only one node in 3,700 is picked by more than 12.
pub const LINKS: usize = 16;
/// After this many rounds without a contributor, an average *rests*: this node only answers requests about it.
const IDLE_ROUNDS: u32 = 64;
/// An average is forgotten after this many rounds without a contributor. By then, it [rests](IDLE_ROUNDS) at all nodes.
/// If a node forgot it earlier, the nodes that still average it would get a wrong result.
const RESTING_ROUNDS: u32 = 192;
/// If this node estimates that fewer members than this contribute to an averaged number, it assumes that none does. The
/// threshold is below 1, because the estimate is inexact until enough gossip rounds have passed.
const CONTRIBUTORS_MIN: f64 = 0.25;

/// The number of bits in the version of a flow that lie below the epoch.
const EPOCH_SHIFT: u32 = 40;
/// A new epoch begins if a lost value is this many times the share. Below that, 20 of the 52 bits of a share are right.
const DROWNING_RATIO: f64 = (1_u64 << 32) as f64;

const _: () = {
    assert!(PICKS < LINKS, "there is room for nodes that pick this one");
    assert!(IDLE_ROUNDS < RESTING_ROUNDS, "a number rests before it is forgotten");
};

/// A named number that is averaged over all members.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Number {
    /// The hash of the name under which the number is averaged.
    id: u64,
    /// The value that this node contributes to the average, if it contributes one.
    own: Option<f64>,
    /// The number of rounds for which this node has averaged the number.
    rounds: u32,
    /// The number of successive rounds in which no node has seemed to contribute.
    idle: u32,
    epoch: u64,
    /// The largest magnitude in this epoch of an own contribution that was replaced, or of a flow to a lost neighbour.
    largest_lost: f64,
}

impl Number {
    /// Whether the average has had no contributor for more than [`IDLE_ROUNDS`].
    const fn rests(&self) -> bool {
        self.own.is_none() && self.idle > IDLE_ROUNDS
    }
}

impl Flow {
    /// Returns a flow that has transferred nothing in this epoch.
    fn none_in(epoch: u64) -> Self {
        Self { given: Mass::default(), version: epoch << EPOCH_SHIFT }
    }
}

/// The link to a neighbour: another member with which this node averages numbers by gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AveragingLink {
    /// The slot of the neighbour in the member table.
    pub slot: MemberSlot,
    /// The boot id of the neighbour, which differs for each instance.
    pub boot: BootId,
    /// Whether this node has picked the neighbour.
    pub picked: bool,
    /// Whether the neighbour has picked this node, according to its last message.
    pub wanted: bool,
    /// The number of successive averaging requests to which the neighbour has not replied.
    pub missed: u8,
    /// When the last request was sent.
    pub asked_at: Instant,
}

/// Says how to apply a neighbour's report about an averaged number.
#[derive(Clone, Copy, Debug)]
pub struct Exchange {
    /// Whether the report is a request. If so, this node evens out its own value and the neighbour's, and answers.
    pub is_request: bool,
    /// Whether the neighbour's [`Flow`] wins if both nodes have changed it concurrently.
    pub neighbour_decides: bool,
}

/// The state of gossip averaging. It is allocated once.
#[derive(Debug)]
pub struct Averages {
    numbers: Box<[Option<Number>]>,
    links: [Option<AveragingLink>; LINKS],
    /// The amount given to each neighbour for each averaged number, at the index `number * LINKS + link`.
    flows: Box<[Flow]>,
    /// The number of all rounds. It wraps around.
    rounds: u32,
}

impl Averages {
    /// Creates the state of a node that averages nothing yet. It has room for `numbers` averaged numbers.
    #[must_use]
    pub fn new(numbers: usize) -> Self {
        Self {
            numbers: boxed_slice(numbers, None),
            links: [None; LINKS],
            flows: boxed_slice(numbers * LINKS, Flow::default()),
            rounds: 0,
        }
    }

    /// Returns the number of bytes that [`Averages::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(numbers: usize) -> usize {
        numbers * (size_of::<Option<Number>>() + LINKS * size_of::<Flow>())
    }

    /// Returns how many numbers this node averages, including those without contributors.
    #[must_use]
    pub fn len(&self) -> u32 {
        self.numbers.iter().flatten().count() as u32
    }

    /// Returns whether this node averages no number.
    #[must_use]
    pub fn is_off(&self) -> bool {
        self.numbers.iter().all(Option::is_none)
    }

    /// Whether all averages have had no contributor for more than [`IDLE_ROUNDS`], so that no requests are needed.
    #[must_use]
    pub fn rests(&self) -> bool {
        self.numbers.iter().flatten().all(Number::rests)
    }

    /// Returns the index of the averaged number with this id.
    #[must_use]
    pub fn find(&self, id: u64) -> Option<usize> {
        self.numbers.iter().position(|number| number.is_some_and(|number| number.id == id))
    }

    /// Makes this node take part in averaging the number with this id, if it does not do so yet. Returns the index of
    /// the number, or `None` if there is no room.
    #[must_use]
    pub fn join(&mut self, id: u64) -> Option<usize> {
        let free = || self.numbers.iter().position(Option::is_none);
        let at = self.find(id).or_else(free)?;
        self.numbers[at].get_or_insert(Number { id, own: None, rounds: 0, idle: 0, epoch: 0, largest_lost: 0.0 });
        Some(at)
    }

    /// Sets the value that this node contributes to the averaged number at an index. `None` withdraws it.
    pub fn contribute(&mut self, at: usize, own: Option<f64>) {
        debug_assert!(own.is_none_or(f64::is_finite), "one infinite number would spoil the mean of all");
        if let Some(number) = &mut self.numbers[at] {
            number.largest_lost = number.largest_lost.max(number.own.map_or(0.0, f64::abs));
            (number.own, number.idle) = (own, 0);
        }
    }

    /// Returns the indexes and ids of the numbers that this node averages. With `resting`, this includes those to which
    /// no node contributes any more.
    pub fn numbers(&self, resting: bool) -> impl Iterator<Item = (usize, u64)> + '_ {
        let all = self.numbers.iter().enumerate().filter_map(|(at, number)| Some((at, number.as_ref()?)));
        all.filter(move |(_, number)| resting || !number.rests()).map(|(at, number)| (at, number.id))
    }

    /// Returns this node's *share* of an average: its own contribution minus its [`Flow`]s to all neighbours.
    #[must_use]
    pub fn share(&self, at: usize) -> Mass {
        let own = self.numbers[at].and_then(|number| number.own);
        let own = own.map_or(Mass::default(), |own| Mass { sum: own, count: 1.0 });
        let given = self.flows[at * LINKS..(at + 1) * LINKS].iter().map(|flow| flow.given);
        given.fold(own, Mass::minus)
    }

    /// Returns the number of rounds for which this node has averaged a number.
    #[must_use]
    pub fn rounds(&self, at: usize) -> u32 {
        self.numbers[at].map_or(0, |number| number.rounds)
    }

    /// Whether any member seems to contribute to an average. `share.count` approaches the fraction of the members that
    /// contribute, and `members` is the size of the cluster.
    #[must_use]
    pub fn has_contributors(share: Mass, members: u32) -> bool {
        share.count * f64::from(members) >= CONTRIBUTORS_MIN
    }

    /// Counts a gossip round, and forgets the numbers to which no node has contributed for long.
    ///
    /// Only one round in `slowdown` counts as idle. Contributions trickle through a slow link, and a node that forgot a
    /// number meanwhile would lose the part that it has received.
    pub fn count_round(&mut self, members: u32, slowdown: u32) {
        self.rounds = self.rounds.wrapping_add(1);
        for at in 0..self.numbers.len() {
            let share = self.share(at);
            let Some(number) = &mut self.numbers[at] else { continue };
            number.rounds = number.rounds.saturating_add(1);
            let has_contributors = Self::has_contributors(share, members);
            let is_used = number.own.is_some() || has_contributors;
            number.idle = if is_used { 0 } else { number.idle + u32::from(self.rounds.is_multiple_of(slowdown)) };
            if number.idle > RESTING_ROUNDS {
                self.numbers[at] = None;
                self.flows[at * LINKS..(at + 1) * LINKS].fill(Flow::default());
            } else if number.largest_lost > DROWNING_RATIO * share.sum.abs().max(number.own.map_or(0.0, f64::abs))
                && has_contributors
            {
                let next = number.epoch + 1;
                self.begin_epoch(at, next.min(u64::MAX >> EPOCH_SHIFT));
            }
        }
    }

    /// Undoes all transfers of an average.
    fn begin_epoch(&mut self, at: usize, epoch: u64) {
        if let Some(number) = &mut self.numbers[at] {
            (number.epoch, number.largest_lost, number.rounds) = (epoch, 0.0, 0);
        }
        self.flows[at * LINKS..(at + 1) * LINKS].fill(Flow::none_in(epoch));
    }

    /// Returns the link to the neighbour at an index.
    #[must_use]
    pub const fn link(&self, at: usize) -> Option<&AveragingLink> {
        self.links[at].as_ref()
    }

    /// Returns a mutable reference to the link to the neighbour at an index.
    pub const fn link_mut(&mut self, at: usize) -> Option<&mut AveragingLink> {
        self.links[at].as_mut()
    }

    /// Returns the links to all neighbours, with their indexes.
    pub fn links(&self) -> impl Iterator<Item = (usize, &AveragingLink)> {
        self.links.iter().enumerate().filter_map(|(at, link)| Some((at, link.as_ref()?)))
    }

    /// Returns the index of the link to the member with this slot and boot id, or `None` if it is no neighbour.
    #[must_use]
    pub fn link_to(&self, slot: MemberSlot, boot: BootId) -> Option<usize> {
        self.links().find(|(_, link)| (link.slot, link.boot) == (slot, boot)).map(|(at, _)| at)
    }

    /// Returns how many neighbours this node has picked itself. The others have picked this node.
    #[must_use]
    pub fn picks(&self) -> usize {
        self.links().filter(|(_, link)| link.picked).count()
    }

    /// Makes a member a neighbour of this node. The member must not be a neighbour yet. Returns the index of the link,
    /// or `None` if there is no room.
    pub fn add_link(&mut self, slot: MemberSlot, boot: BootId) -> Option<usize> {
        debug_assert!(self.link_to(slot, boot).is_none(), "two nodes have one flow for each number");
        let at = self.links.iter().position(Option::is_none)?;
        self.links[at] =
            Some(AveragingLink { slot, boot, picked: false, wanted: false, missed: 0, asked_at: Instant::ZERO });
        Some(at)
    }

    /// Removes a neighbour, and undoes all transfers between it and this node.
    pub fn drop_link(&mut self, at: usize) {
        self.links[at] = None;
        for (number, flow) in self.numbers.iter_mut().zip(self.flows.iter_mut().skip(at).step_by(LINKS)) {
            if let Some(number) = number {
                number.largest_lost = number.largest_lost.max(flow.given.sum.abs());
                *flow = Flow::none_in(number.epoch);
            }
        }
    }

    /// Returns how much of an averaged number this node has given to a neighbour so far.
    #[must_use]
    pub fn flow(&self, number: usize, link: usize) -> Flow {
        self.flows[number * LINKS + link]
    }

    /// Applies a neighbour's report about an average. If it is a request, also transfers so much that both nodes hold
    /// the same [value](Self::share).
    pub fn apply_report(&mut self, number: usize, link: usize, report: &FlowReport, exchange: Exchange) {
        debug_assert!(self.numbers[number].is_some() && self.links[link].is_some());
        let (epoch, theirs) =
            (self.numbers[number].map_or(0, |number| number.epoch), report.flow.version >> EPOCH_SHIFT);
        if theirs < epoch {
            // The neighbour learns of the epoch from this node's next message.
            return;
        } else if theirs > epoch {
            self.begin_epoch(number, theirs);
        }
        let at = number * LINKS + link;
        let theirs = self.flows[at].reconcile(report, exchange.neighbour_decides);
        if exchange.is_request {
            let ours = self.share(number);
            self.flows[at].even_out(ours, theirs, report.flow.version);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_link_delays_the_end_of_a_number() {
        let mut averages = Averages::new(1);
        assert_eq!(averages.join(7), Some(0));
        (0..RESTING_ROUNDS * 50).for_each(|_| averages.count_round(10, 50));
        assert!(!averages.is_off());
        (0..50).for_each(|_| averages.count_round(10, 50));
        assert!(averages.is_off());
    }

    #[test]
    fn dropping_a_link_restores_the_share() {
        let mut averages = Averages::new(2);
        let at = averages.join(7).expect("room");
        averages.contribute(at, Some(8.0));
        let link = averages.add_link(MemberSlot::new(1), BootId::from_u64(1)).expect("room");
        let report = FlowReport { flow: Flow::default(), share: Mass { sum: 2.0, count: 1.0 } };
        averages.apply_report(at, link, &report, Exchange { is_request: true, neighbour_decides: false });
        assert_eq!(averages.share(at), Mass { sum: 5.0, count: 1.0 });
        averages.drop_link(link);
        assert_eq!(averages.share(at), Mass { sum: 8.0, count: 1.0 });
    }

    #[test]
    fn only_unused_averages_are_forgotten() {
        let mut averages = Averages::new(1);
        let at = averages.join(7).expect("room");
        averages.contribute(at, Some(1.0));
        assert_eq!((averages.join(7), averages.join(8)), (Some(at), None));
        (0..1_000).for_each(|_| averages.count_round(10, 1));
        assert_eq!(averages.find(7), Some(at), "this node contributes");
        averages.contribute(at, None);
        (0..=IDLE_ROUNDS).for_each(|_| averages.count_round(10, 1));
        assert!(averages.rests() && !averages.is_off());
        (IDLE_ROUNDS..RESTING_ROUNDS).for_each(|_| averages.count_round(10, 1));
        assert!(averages.is_off());
    }
}
