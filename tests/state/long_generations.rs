//! No call grows with the former generations of an owner, as counted in the entries and logs that the calls touch.

use core::time::Duration;

use bruit::{Config, Instant, Limits, Mode, Node, Profile, Span};

use super::support::{durable, removed};
use crate::common::pair::{Pair, addr};
use crate::common::params::params_with;

/// The entries that one step of a job may touch.
const STEP: u64 = 512;

/// Two nodes whose calls are counted. The first one writes.
struct Counted {
    pair: Pair,
    is_cut: bool,
    longest: u64,
    generations: u32,
}

impl Counted {
    fn new(state_mode: Mode) -> Self {
        let [down_retention, tombstone_retention] = [120, 86_400].map(Duration::from_secs);
        let config = Config { state_mode, down_retention, tombstone_retention, ..Config::new(Profile::Local) };
        let pair = Pair::joined(&params_with(&config, &Limits::default()), 0, Instant::ZERO, |_| ());
        let mut counted = Self { pair, is_cut: false, longest: 0, generations: 0 };
        counted.run(Span::secs(3));
        counted
    }

    fn call<T>(&mut self, nth: usize, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let node = &mut self.pair.nodes[nth];
        let before = node.entries_touched();
        let result = call(node, self.pair.now);
        self.longest = self.longest.max(node.entries_touched() - before);
        while node.poll_event().is_some() {}
        result
    }

    /// Passes on all datagrams, and then runs the next timers.
    fn step(&mut self) {
        let mut buf = [0; 1_500];
        while let Some((from, sent)) =
            (0..2).find_map(|from| Some((from, self.call(from, |node, now| node.poll_transmit(now, &mut buf))?)))
        {
            if !self.is_cut {
                self.call(1 - from, |node, now| node.receive(now, addr(from), &buf[..sent.len]));
            }
        }
        let due = self.pair.nodes.iter().filter_map(Node::poll_timeout).min().expect("members probe");
        self.pair.now = self.pair.now.max(due);
        (0..2).for_each(|nth| self.call(nth, Node::tick));
    }

    fn run(&mut self, span: Span) {
        let until = self.pair.now + span;
        while self.pair.now < until {
            self.step();
        }
    }

    fn run_until(&mut self, is_done: impl Fn(&[Node; 2]) -> bool) {
        let until = self.pair.now + Span::secs(3_600);
        while !is_done(&self.pair.nodes) {
            assert!(self.pair.now < until, "the nodes hold {:?}", self.pair.nodes.each_ref().map(Node::state_used));
            self.step();
        }
    }

    fn agree(&mut self) {
        self.run(Span::secs(5));
        self.run_until(|[a, b]| a.state_root() == b.state_root() && a.state_used().0 == b.state_used().0);
    }

    fn comparisons(&self) -> u64 {
        self.pair.nodes.iter().map(|node| node.counters().state_repairs).sum()
    }

    fn write(&mut self, key: &str) {
        self.call(0, |node, now| node.write(now, durable(key, "x"))).expect("there is room");
    }

    /// Begins generations that each leave the tombstone of a durable attribute. A value would move on to the next one.
    fn add_generations(&mut self, count: u32) {
        for _ in 0..count {
            self.generations += 1;
            let number = self.generations.to_string();
            self.call(0, |node, now| node.set_tags(now, [("version", number.as_str())])).expect("a short tag");
            self.write(&number);
            self.call(0, |node, now| node.write(now, removed(&number))).expect("it was written");
            self.run(Span::millis(20));
        }
    }

    /// Returns the longest call since the last phase.
    fn end_phase(&mut self, name: &'static str) -> (&'static str, u64) {
        (name, core::mem::take(&mut self.longest))
    }
}

fn assert_bounded<const N: usize>([small, large]: [[(&str, u64); N]; 2]) {
    println!("{small:?}\n{large:?}");
    for ((phase, small), (_, large)) in small.into_iter().zip(large) {
        assert!(large <= 2 * small.max(STEP), "{phase}: a call touches {large} entries, and {small} in a small store");
    }
}

#[test]
fn an_owner_of_many_generations_comes_is_compared_and_goes() {
    assert_bounded([300, 3_000].map(|generations| {
        let mut nodes = Counted::new(Mode::PushPull);
        nodes.add_generations(generations);
        nodes.agree();
        assert!(nodes.pair.nodes[1].state_used().0 >= generations);
        let comes = nodes.end_phase("it takes new generations");
        nodes.is_cut = true;
        nodes.add_generations(40);
        nodes.run(Span::secs(30));
        nodes.is_cut = false;
        nodes.agree();
        assert!(nodes.comparisons() > 0);
        let is_compared = nodes.end_phase("a member returns that has missed some");
        nodes.is_cut = true;
        nodes.run_until(|[_, other]| other.members_up() == 1);
        let fails = nodes.end_phase("it fails");
        nodes.run_until(|[_, other]| other.members().count() == 1);
        let is_forgotten = nodes.end_phase("it is forgotten");
        nodes.run(Span::secs(600));
        [comes, is_compared, fails, is_forgotten, nodes.end_phase("the store is scrubbed")]
    }));
}

#[test]
fn no_old_generation_starves() {
    for mode in Mode::ALL {
        let mut nodes = Counted::new(mode);
        // The first time, the peer holds none of the logs. Then it lacks some that are not the latest.
        for (missed, later) in [(400, 0), (20, 20)] {
            nodes.is_cut = true;
            nodes.add_generations(missed);
            nodes.run(Span::secs(30));
            nodes.is_cut = false;
            nodes.add_generations(later);
            let generation = nodes.pair.nodes[0].me().incarnation.generation();
            nodes.agree();
            assert_eq!(nodes.pair.nodes[0].me().incarnation.generation(), generation, "{mode:?}");
        }
    }
}
