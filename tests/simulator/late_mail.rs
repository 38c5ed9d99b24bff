//! Tests nodes that restart while old datagrams are still in flight. A datagram for or from an earlier instance of a
//! node must never affect a later instance (R3). The test starts 100,000 instances.
//!
//! Two nodes stay up. A third node repeatedly leaves or crashes, and starts again. Each step is random: deliver or lose
//! any datagram in flight, run a timer, or deliver a copy of an earlier datagram again. The test calls the nodes
//! directly and keeps the datagrams in two lists. This is ten times faster than the simulated network that other tests
//! use.

use std::net::SocketAddr;

use bruit::internals::Rng;
use bruit::wire::State;
use bruit::{BootId, Config, Counters, DropReason, Input, Instant, Limits, Node, NodeId, Params, Phase, Profile, Span};

use crate::common::bare::{BareNetwork, Driver, Letter, addr};
use crate::common::params::{identity, params_with, smallest_limits};

/// The number of runs, each with its own seed. Debug builds are ten times slower, so they do only a quarter of the
/// runs.
const RUNS: u64 = if cfg!(debug_assertions) { 25 } else { 200 };
/// How often the third node starts in each run.
const GENERATIONS: u64 = 500;
/// The maximum number of datagrams that are kept to be delivered a second time. If there are more, a random one is
/// dropped.
const COPIES: usize = 24;
/// The maximum number of random steps until all nodes see each other. In practice they need far fewer.
const STEPS_MAX: u32 = 4_000;

const NAMES: [&str; 3] = ["stays", "stays too", "returns"];
/// The index of the node that restarts again and again.
const RETURNS: usize = 2;

/// Small limits keep the test fast, because each start of a node allocates all of its memory.
fn limits() -> Limits {
    Limits {
        members: 4,
        text_bytes: 64,
        suspects: 4,
        relays: 2,
        seeds: 2,
        book: 2,
        origins: 3,
        rumor_payload: 64,
        topics: 2,
        state_owners: 5,
        state_value: 64,
        ..smallest_limits()
    }
}

/// Counts how often the third node has started and left, and how many datagrams were lost, refused or repeated. The
/// test checks at the end that each of these happened often enough.
#[derive(Debug, Default)]
struct Tally {
    generations: u64,
    leaves: u64,
    lost: u64,
    refused: u64,
    again: u64,
    of_other_generations: u64,
}

struct Trio {
    seed: u64,
    net: BareNetwork,
    dice: Rng,
    params: Params,
    copies: Vec<Letter>,
    /// The last generation of the third node that the test told to leave.
    left: u32,
    /// The highest generation of the third node that each of the other two has seen.
    held: [u32; RETURNS],
    tally: Tally,
}

fn of_other_generations(counters: &Counters) -> u64 {
    counters.dropped(DropReason::SenderOtherLife) + counters.dropped(DropReason::OtherLife)
}

impl Driver for Trio {
    fn net(&mut self) -> &mut BareNetwork {
        &mut self.net
    }

    fn carries(&mut self, _: usize, letter: &Letter) -> bool {
        assert!((0..NAMES.len()).any(|host| addr(host) == letter.to), "nobody else was ever named");
        if self.dice.below(4) == 0 {
            self.copies.push(letter.clone());
        }
        true
    }

    fn read(&mut self, host: usize) {
        self.net.read(host);
        while self.copies.len() > COPIES {
            self.copies.swap_remove(self.dice.below(COPIES as u32) as usize);
        }
        self.check(host);
    }
}

impl Trio {
    /// Starts the two nodes that stay up, and waits until they know each other.
    fn new(seed: u64) -> Self {
        let params = params_with(&Config::new(Profile::Local), &limits());
        let mut trio = Self {
            seed,
            net: BareNetwork::new(Instant::ZERO),
            dice: Rng::from_seed(seed),
            params,
            copies: Vec::new(),
            left: 0,
            held: [0; RETURNS],
            tally: Tally::default(),
        };
        trio.start(0, &[]);
        trio.start(1, &[addr(0)]);
        trio.until_together();
        trio
    }

    fn start(&mut self, at: usize, seeds: &[SocketAddr]) {
        let identity = identity(NAMES[at], "late mail", addr(at), BootId::from_u64(self.dice.next_u64()));
        let node = Node::new(self.params.clone(), &identity, self.dice.next_u64(), self.net.now).expect("an identity");
        self.net.nodes.insert(at, node);
        self.give(at, Input::Join(seeds));
    }

    /// Gives a node one input, if it runs.
    fn give(&mut self, at: usize, input: Input<'_>) {
        if self.net.nodes.get(at).is_some() {
            self.command(at, "handle_input", |node, now| node.handle_input(now, input))
                .expect("nothing here can be refused");
        }
    }

    /// Checks one of the two nodes that stay up. It must never return to an earlier generation of the third node. It
    /// must never believe that the third node has left unless the test has told the third node to leave.
    fn check(&mut self, at: usize) {
        let Some(held) = self.held.get_mut(at) else { return };
        if let Some(member) = self.net.nodes[at].member(NodeId::from_name(NAMES[RETURNS])) {
            let (seed, state, generation) = (self.seed, member.state, member.incarnation.generation());
            assert!(generation >= *held, "seed {seed}: {} is back at life {generation}, after {held}", NAMES[at]);
            assert!(
                state != State::Left || generation <= self.left,
                "seed {seed}: {} believes that {generation} left",
                NAMES[at]
            );
            *held = generation;
        }
    }

    /// Does one random step: delivers, repeats or loses a datagram, or runs the next timer.
    fn random_step(&mut self) {
        self.net.now += Span::micros(u64::from(self.dice.below(300)));
        match self.dice.below(32) {
            0..4 if !self.copies.is_empty() => {
                let which = self.dice.below(self.copies.len() as u32) as usize;
                let letter = self.copies[which].clone();
                self.tally.again += 1;
                self.arrive(&letter);
            }
            4 => self.run_timer(),
            _ if self.net.flying.is_empty() => self.run_timer(),
            which => {
                let any = self.dice.below(self.net.flying.len() as u32) as usize;
                let letter = self.net.flying.swap_remove_back(any).expect("it is there");
                if which == 5 {
                    self.tally.lost += 1;
                } else {
                    self.arrive(&letter);
                }
            }
        }
    }

    /// Delivers a datagram. If its receiver is down, the sender may learn that.
    fn arrive(&mut self, letter: &Letter) {
        if !self.deliver(letter) && self.dice.below(2) == 0 {
            self.tally.refused += 1;
            if let Some(sender) = self.net.nodes.host_at(letter.from) {
                self.give(sender, Input::Unreachable { to: letter.to });
            }
        }
    }

    /// Runs the next timer that is due on any node.
    fn run_timer(&mut self) {
        if let Some((due, at)) = self.net.nodes.next_timer() {
            self.net.now = self.net.now.max(due);
            self.give(at, Input::Tick);
        }
    }

    fn some_steps(&mut self, below: u32) {
        (0..self.dice.below(below)).for_each(|_| self.random_step());
    }

    /// Whether all running nodes have joined the cluster, and all see each other as up. A node that restarted must be
    /// seen in its present instance.
    fn together(&self) -> bool {
        let running = || self.net.nodes.iter();
        let sees = |one: &Node, other: &Node| {
            let me = other.me();
            one.member(me.id).is_some_and(|m| m.boot == me.boot && m.state.is_up())
        };
        running().all(|one| one.phase() == Phase::Joined && running().all(|other| sees(one, other)))
    }

    fn until_together(&mut self) {
        let steps = (0..STEPS_MAX).take_while(|_| {
            let apart = !self.together();
            if apart {
                self.random_step();
            }
            apart
        });
        assert!(steps.count() < STEPS_MAX as usize, "seed {}: a living node is kept out", self.seed);
    }

    /// Starts the third node, waits until all nodes see it, and stops it. Some of its datagrams may still be in flight
    /// then.
    fn live(&mut self) {
        self.start(RETURNS, &[addr(0), addr(1)]);
        self.until_together();
        self.some_steps(8);
        if self.dice.below(3) > 0 {
            self.left = self.net.nodes[RETURNS].me().incarnation.generation();
            self.tally.leaves += 1;
            self.give(RETURNS, Input::LeaveAtOnce);
            self.some_steps(12);
        }
        let gone = self.net.nodes.remove(RETURNS);
        self.tally.of_other_generations += gone.map_or(0, |node| of_other_generations(node.counters()));
        self.tally.generations += 1;
        self.some_steps(8);
    }
}

#[test]
fn late_datagrams_never_block_a_restart() {
    let mut all = Tally::default();
    for seed in 0..RUNS {
        let mut trio = Trio::new(seed);
        (0..GENERATIONS).for_each(|_| trio.live());
        let stayed: u64 = trio.net.nodes.iter().map(|node| of_other_generations(node.counters())).sum();
        let run = trio.tally;
        all.generations += run.generations;
        all.leaves += run.leaves;
        all.lost += run.lost;
        all.refused += run.refused;
        all.again += run.again;
        all.of_other_generations += run.of_other_generations + stayed;
    }
    let generations = RUNS * GENERATIONS;
    assert!(
        all.generations == generations
            && all.leaves > generations / 2
            && all.refused > generations / 4
            && all.lost > generations / 4,
        "{all:?}"
    );
    assert!(all.again > 2 * generations && all.of_other_generations > 2 * generations, "{all:?}");
}
