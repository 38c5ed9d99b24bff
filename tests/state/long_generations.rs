//! The former generations of an owner leave nothing behind, and no call grows with them.

use core::time::Duration;

use bruit::{Config, Instant, Limits, Mode, Node, Profile, Span};

use super::support::own;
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

    /// Begins generations that each have an attribute of their own.
    fn add_generations(&mut self, count: u32) {
        for _ in 0..count {
            self.generations += 1;
            let number = self.generations.to_string();
            self.call(0, |node, now| node.set_tags(now, [("version", number.as_str())])).expect("a short tag");
            self.call(0, |node, now| node.write(now, own("version", &number))).expect("there is room");
            self.run(Span::millis(20));
        }
    }
}

#[test]
fn an_owner_of_many_generations_has_one_log() {
    for mode in Mode::ALL {
        let mut nodes = Counted::new(mode);
        for (is_cut, generations) in [(false, 600), (true, 400), (false, 20)] {
            nodes.is_cut = is_cut;
            nodes.add_generations(generations);
        }
        let generation = nodes.pair.nodes[0].me().incarnation.generation();
        nodes.agree();
        nodes.run(Span::secs(5));
        assert_eq!(nodes.pair.nodes.each_ref().map(|node| node.state_used().1), [1, 1], "{mode:?}");
        assert_eq!(nodes.pair.nodes[0].me().incarnation.generation(), generation, "{mode:?}");
        assert!(nodes.longest <= 2 * STEP, "{mode:?}: a call touches {} entries", nodes.longest);
    }
}
