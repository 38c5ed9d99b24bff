//! Tests that a changed bit in memory stops the node, and reaches no other one (R20 in `CONTRIBUTING.md`). Two nodes run without a network
//! between them, and one bit is flipped at a time.

use bruit::internals::extensions::state_fetch::{StateFetch, StateRange};
use bruit::internals::wire::{Datagram, MIN_MAX_DATAGRAM, Section, State};
use bruit::{Class, Config, Input, Instant, Limits, Node, NodeId, Notice, Phase, Span, Write};
use bruit_sim::Envelope;

use crate::common::bare::{BareNetwork, Driver, addr};
use crate::common::pair::joined_pair;
use crate::common::params::params_with;

const KEY: &[u8] = b"load";
const VALUE: &[u8] = b"0.75";
/// The number of bits that are flipped in turn: those of an entry, its key and its value.
const BITS: usize = Node::STATE_ENTRY_BITS + (KEY.len() + VALUE.len()) * 8;

/// Returns the slot in which a node holds the entry of an owner for [`KEY`].
fn slot_of(node: &Node, owner: NodeId) -> u32 {
    let mut from = 0;
    loop {
        let (slot, view) = node.next_state_from(Instant::ZERO, from).expect("held");
        if (view.owner, view.key) == (owner, KEY) {
            return slot;
        }
        from = slot + 1;
    }
}

fn run(pair: &mut BareNetwork, span: Span) {
    let until = pair.now + span;
    pair.exchange(|_, _| ());
    while pair.now < until {
        pair.step(|_, _| ());
    }
}

/// Two members that hold each other's keys.
struct Replicas(BareNetwork);

impl Replicas {
    /// Returns two nodes with the same state. Each has written three keys.
    fn in_step() -> Self {
        let limits = Limits { members: 4, state_keys: 16, events: 64, ..Limits::for_members(4) };
        let params = params_with(&Config::default(), &limits);
        let mut pair = joined_pair(&params, 0, Instant::ZERO, |_| ());
        run(&mut pair, Span::secs(3));
        for node in pair.nodes.iter_mut() {
            for key in [b"addr", KEY, b"zone"] {
                let write = Write { key, value: Some(VALUE), class: Class::Normal, durable: false, ttl: None };
                node.handle_input(pair.now, Input::Write(write)).expect("room");
            }
        }
        run(&mut pair, Span::secs(20));
        let replicas = Self(pair);
        assert!(replicas.agrees());
        replicas
    }

    fn id(&self, node: usize) -> NodeId {
        self.0.nodes[node].me().id
    }

    /// Whether both nodes hold all six keys, and their fingerprints are correct and equal.
    fn agrees(&self) -> bool {
        let BareNetwork { nodes, now, .. } = &self.0;
        let holds = |node: &Node| {
            let owners = [self.id(0), self.id(1)];
            let value = |owner, key| node.state(*now, owner, key).map(|view| view.value);
            owners.iter().all(|owner| [&b"addr"[..], KEY, b"zone"].iter().all(|key| value(*owner, key) == Some(VALUE)))
        };
        let roots = [0, 1].map(|host| (nodes[host].state_root(), nodes[host].state_root_anew()));
        nodes.iter().all(holds) && roots[0] == roots[1] && roots[0].0 == roots[0].1
    }

    /// Flips a bit in the first node's copy of an entry. `owner` is the node that has written the entry.
    fn flip(&mut self, owner: usize, bit: usize) {
        let owner = self.id(owner);
        let node = &mut self.0.nodes[0];
        node.flip_state_bit(slot_of(node, owner), bit);
    }

    /// Checks that the first node stops and says why, and that the other one takes that for no farewell.
    fn assert_stops_within(&mut self, span: Span) {
        let (until, id) = (self.0.now + span, self.id(0));
        while let Some(due) = self.0.nodes[0].poll_timeout().filter(|due| *due <= until) {
            self.0.now = self.0.now.max(due);
            self.0.call(0, "tick", Node::tick);
            while let Some(letter) = self.0.transmit(0) {
                self.0.deliver(&letter);
            }
        }
        let node = &mut self.0.nodes[0];
        assert_eq!((node.phase(), node.poll_timeout()), (Phase::Left, None));
        assert!(core::iter::from_fn(|| node.poll_notice()).any(|notice| notice == Notice::MemoryDamaged));
        assert!(self.0.nodes[1].members().any(|member| member.id == id && member.state != State::Left));
    }

    /// Returns the entries that the first node sends when the second one asks for one datagram of an owner's log: the
    /// version of each, and whether all entries of its page are undamaged. The answer does not arrive. Each request
    /// needs another `nonce`.
    fn told(&mut self, owner: usize, nonce: u32) -> Vec<(u64, bool)> {
        let (owner, asked, asker) = (self.id(owner), &self.0.nodes[0], &self.0.nodes[1]);
        let (request, binding) = (Envelope::between(asker, asked), Envelope::between(asked, asker).binding());
        let request = Envelope { counter: request.counter + u64::from(nonce), ..request.with_fingerprints_of(asker) };
        let all = StateRange { owner, life: 1, after: 0, upto: asker.watermark(owner, 1) };
        let bytes = request.write(MIN_MAX_DATAGRAM, |writer| {
            assert_eq!(StateFetch::write(writer, (nonce, 1), [all].into_iter()), 1);
        });
        self.0.nodes[0].receive(self.0.now, addr(1), &bytes);
        let mut told = Vec::new();
        while let Some(letter) = self.0.transmit(0) {
            let datagram = Datagram::parse(&letter.bytes).expect("a header");
            for section in datagram.open(&binding).expect("well-formed") {
                let Section::StatePage(page) = section else { continue };
                told.extend(page.entries().map(|entry| (entry.draft.version, page.is_whole())));
            }
        }
        told
    }
}

#[test]
fn damaged_entries_are_never_sent() {
    for (owner, bit) in (0..2).flat_map(|owner| (0..BITS).map(move |bit| (owner, bit))) {
        let mut replicas = Replicas::in_step();
        replicas.flip(owner, bit);
        let told = replicas.told(owner, 1);
        // The entry before the damaged one may be sent, unless the damage makes the order of the two uncertain.
        assert!(told.is_empty() || told == [(1, true)], "owner {owner}, bit {bit}: {told:?}");
        replicas.assert_stops_within(Span::millis(1));
    }
}

#[test]
fn the_scrub_stops_a_damaged_node() {
    for (owner, bit) in (0..2).flat_map(|owner| (0..BITS).map(move |bit| (owner, bit))) {
        let mut replicas = Replicas::in_step();
        replicas.flip(owner, bit);
        replicas.assert_stops_within(Span::secs(20));
    }
}

#[test]
fn no_snapshot_ends_after_damage() {
    let mut replicas = Replicas::in_step();
    // Only what belongs on the disk is checked on its way there.
    let write = Write { key: KEY, value: Some(VALUE), class: Class::Normal, durable: true, ttl: None };
    replicas.0.nodes[0].handle_input(replicas.0.now, Input::Write(write)).expect("room");
    replicas.flip(0, Node::STATE_ENTRY_BITS);
    let (node, now) = (&mut replicas.0.nodes[0], replicas.0.now);
    node.keep_snapshots();
    node.request_snapshot();
    let parts: Vec<_> = core::iter::from_fn(|| node.poll_snapshot(now, 1, &mut [0; 64])).take(1_000).collect();
    assert!(!parts.is_empty() && parts.iter().all(|part| !part.is_last));
    node.request_last_snapshot();
    assert_eq!(node.snapshot_due(), None);
    replicas.assert_stops_within(Span::millis(1));
}
