//! The former generations of an owner leave nothing behind, and no call grows with them.

use core::time::Duration;

use bruit::{Config, Instant, Limits, Mode, Node, Profile, Span};

use super::support::own;
use crate::common::bare::{BareNetwork, Driver, Letter};
use crate::common::pair::joined_pair;
use crate::common::params::params_with;

/// The entries that one step of a job may touch.
const STEP: u64 = 512;

/// Two nodes whose calls are counted. The first one writes.
struct Counted {
    pair: BareNetwork,
    is_cut: bool,
    longest: u64,
    generations: u32,
}

impl Driver for Counted {
    fn net(&mut self) -> &mut BareNetwork {
        &mut self.pair
    }

    fn call<T>(&mut self, host: usize, method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let before = self.pair.nodes[host].entries_touched();
        let result = self.pair.call(host, method, call);
        self.longest = self.longest.max(self.pair.nodes[host].entries_touched() - before);
        self.read(host);
        result
    }

    fn carries(&mut self, _: usize, _: &Letter) -> bool {
        !self.is_cut
    }
}

impl Counted {
    fn new(state_mode: Mode) -> Self {
        let [down_retention, tombstone_retention] = [120, 86_400].map(Duration::from_secs);
        let config = Config { state_mode, down_retention, tombstone_retention, ..Config::new(Profile::Local) };
        let pair = joined_pair(&params_with(&config, &Limits::default()), 0, Instant::ZERO, |_| ());
        let mut counted = Self { pair, is_cut: false, longest: 0, generations: 0 };
        counted.run(Span::secs(3));
        counted
    }

    fn run(&mut self, span: Span) {
        let until = self.pair.now + span;
        self.exchange(|_, _| ());
        while self.pair.now < until {
            self.step(|_, _| ());
        }
    }

    fn run_until(&mut self, is_done: impl Fn(&Node, &Node) -> bool) {
        let until = self.pair.now + Span::secs(3_600);
        while !is_done(&self.pair.nodes[0], &self.pair.nodes[1]) {
            assert!(
                self.pair.now < until,
                "the nodes hold {:?}",
                [0, 1].map(|host| self.pair.nodes[host].state_used())
            );
            self.step(|_, _| ());
        }
    }

    fn agree(&mut self) {
        self.run(Span::secs(5));
        self.run_until(|a, b| a.state_root() == b.state_root() && a.state_used().0 == b.state_used().0);
    }

    /// Begins generations that each have an attribute of their own.
    fn add_generations(&mut self, count: u32) {
        for _ in 0..count {
            self.generations += 1;
            let number = self.generations.to_string();
            self.call(0, "set_tags", |node, now| node.set_tags(now, [("version", number.as_str())]))
                .expect("a short tag");
            self.call(0, "write", |node, now| node.write(now, own("version", &number))).expect("there is room");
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
        assert_eq!([0, 1].map(|host| nodes.pair.nodes[host].state_used().1), [1, 1], "{mode:?}");
        assert_eq!(nodes.pair.nodes[0].me().incarnation.generation(), generation, "{mode:?}");
        assert!(nodes.longest <= 2 * STEP, "{mode:?}: a call touches {} entries", nodes.longest);
    }
}
