//! The benchmarks for replicated state. Two nodes hold ten keys of each of N members. They find out whether they hold
//! the same, and repair the differences.
//!
//! In chitchat, both nodes send a digest of all members in each exchange, and then the entries that the other node
//! lacks. In bruit, the ordinary datagrams carry 16 bits of a fingerprint, which is a hash of the whole state. The
//! nodes exchange more only if these bits differ.

use std::hint::black_box;

use bruit::internals::Rng;

use crate::bruit_state::BruitStates;
use crate::calls::{self, Calls};
use crate::chitchat_state::ChitchatStates;
use crate::report::{Row, Table};
use crate::series::Series;
use crate::side::Cost;

/// The numbers of members in the clusters.
pub const SIZES: [usize; 2] = [100, 1_000];
/// The number of keys of each member.
pub const KEYS: usize = 10;
/// The length of a value in bytes.
pub const VALUE: usize = 8;

/// Two nodes of one library that know the same members.
pub trait States {
    /// Makes two nodes that hold the same keys and values.
    fn in_step(members: usize) -> Self;

    /// Makes one node compare its state with that of the other, and repair the differences.
    fn exchange(&mut self, calls: &mut Calls) -> Cost;

    /// Writes a new value to the last key of some owners, at only one of the two nodes: at the first for half of the
    /// owners, at the second for the others.
    fn differ(&mut self, owners: usize);

    /// Returns whether both nodes hold the same keys and values.
    fn agree(&self) -> bool;
}

/// Returns the value that an owner writes to a key in a round. Values are random letters and digits, since chitchat
/// compresses them.
pub fn value_of(owner: usize, key: usize, round: u64) -> String {
    const SIGNS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut dice = Rng::from_seed(round << 32 | (owner * KEYS + key) as u64);
    (0..VALUE).map(|_| char::from(SIGNS[dice.below(SIGNS.len() as u32) as usize])).collect()
}

/// Returns the longest call in an exchange that repairs 1 % of the keys.
fn longest_call<S: States>(members: usize) -> f64 {
    calls::longest(|calls| {
        let mut states = S::in_step(members);
        states.differ(members * KEYS / 100);
        states.exchange(calls);
        assert!(states.agree(), "they do not differ any more");
    })
}

struct Exchanges<S: States> {
    states: S,
    in_step: Series,
    different: Series,
}

impl<S: States> Exchanges<S> {
    fn new(members: usize) -> Self {
        Self { states: S::in_step(members), in_step: Series::default(), different: Series::default() }
    }

    fn repetition(&mut self, members: usize) {
        // Run once without measuring, to fill the caches after the other engine has used them.
        let untimed = &mut Calls::default();
        black_box(self.states.exchange(untimed));
        self.in_step.add(self.states.exchange(untimed), 1);
        self.states.differ(members * KEYS / 100);
        assert!(!self.states.agree(), "they differ");
        self.different.add(self.states.exchange(untimed), 1);
        assert!(self.states.agree(), "they do not differ any more");
    }
}

/// Runs the same exchanges with both libraries and returns their results.
pub fn compare(members: usize, repetitions: usize) -> Table {
    let mut bruit = Exchanges::<BruitStates>::new(members);
    let mut chitchat = Exchanges::<ChitchatStates>::new(members);
    for _ in 0..repetitions {
        bruit.repetition(members);
        chitchat.repetition(members);
    }
    let mut rows = Vec::new();
    let both =
        [("in step", &bruit.in_step, &chitchat.in_step), ("1 % different", &bruit.different, &chitchat.different)];
    for (task, bruit, chitchat) in both {
        rows.push(Row::cost(task, "us", bruit.median() / 1_000.0, chitchat.median() / 1_000.0));
        rows.push(Row::cost(task, "bytes", bruit.sent_bytes(), chitchat.sent_bytes()));
        rows.push(Row::cost(task, "datagrams", bruit.datagrams(), chitchat.datagrams()));
        rows.push(Row::cost(task, "longest, bytes", bruit.longest(), chitchat.longest()));
        rows.push(Row::cost(task, "allocations", bruit.allocations(), chitchat.allocations()));
    }
    let longest = [longest_call::<BruitStates>(members), longest_call::<ChitchatStates>(members)];
    rows.push(Row::cost("the longest call", "us", longest[0], longest[1]));
    Table { peer: "chitchat", members, rows }
}
