//! Tests that a changed bit in memory does no lasting harm (R20 in `docs/rules.md`). Two nodes run without a network
//! between them, and one bit is flipped at a time.

use bruit::extensions::state_fetch::{StateFetch, StateRange};
use bruit::wire::{Binding, Datagram, Header, MIN_MAX_DATAGRAM, STATE_BUCKETS, Section, Writer};
use bruit::{Class, Config, Input, Instant, Limits, Node, NodeId, Span, Write};

use crate::common::pair::{Pair, addr};
use crate::common::params::params_with;

const KEY: &[u8] = b"load";
const VALUE: &[u8] = b"0.75";
/// The number of bits that are flipped in turn: those of an entry, its key and its value.
const BITS: usize = Node::STATE_ENTRY_BITS + (KEY.len() + VALUE.len()) * 8;

/// The bit that says whether the entry outlives its owner.
const DURABLE: usize = 64 + 8 + 2;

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

fn run(pair: &mut Pair, span: Span) {
    let until = pair.now + span;
    pair.deliver(|_, _| ());
    while pair.now < until {
        pair.step(|_, _| ());
    }
}

/// Two members that hold each other's keys.
struct Replicas(Pair);

impl Replicas {
    /// Returns two nodes with the same state. Each has written three keys.
    fn in_step() -> Self {
        let limits = Limits { members: 4, state_keys: 16, events: 64, ..Limits::for_members(4) };
        let params = params_with(&Config::default(), &limits);
        let mut pair = Pair::joined(&params, 0, Instant::ZERO, |_| ());
        run(&mut pair, Span::secs(3));
        for node in &mut pair.nodes {
            for key in [b"addr", KEY, b"zone"] {
                let write = Write { key, value: Some(VALUE), class: Class::Normal, durable: true, ttl: None };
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
        let Pair { nodes, now } = &self.0;
        let holds = |node: &Node| {
            let owners = [self.id(0), self.id(1)];
            let value = |owner, key| node.state(*now, owner, key).map(|view| view.value);
            owners.iter().all(|owner| [&b"addr"[..], KEY, b"zone"].iter().all(|key| value(*owner, key) == Some(VALUE)))
        };
        let roots = nodes.each_ref().map(|node| (node.state_root(), node.state_root_anew()));
        nodes.iter().all(holds) && roots[0] == roots[1] && roots[0].0 == roots[0].1
    }

    fn corrupt(&self, node: usize) -> u64 {
        self.0.nodes[node].counters().state_corrupt
    }

    fn step(&mut self) {
        self.0.step(|_, _| ());
    }

    /// Runs until both nodes agree again. Returns `false` if that takes too long.
    fn heals(&mut self) -> bool {
        let until = self.0.now + Span::secs(120);
        while self.0.now < until {
            self.step();
            if self.agrees() {
                return true;
            }
        }
        false
    }

    /// Checks that the periodic check of the memory (the scrub) corrects exactly one of the sums that make up the
    /// fingerprint, and that both nodes agree from then on.
    fn mends_sums(&mut self, bit: usize) {
        let until = self.0.now + Span::secs(2 * STATE_BUCKETS as u64);
        while self.0.nodes[0].counters().state_sums_mended == 0 {
            self.step();
            assert!(self.0.now < until, "bit {bit}");
        }
        assert!(self.heals(), "bit {bit}");
        run(&mut self.0, Span::secs(2 * STATE_BUCKETS as u64));
        let mended = self.0.nodes.each_ref().map(|node| node.counters().state_sums_mended);
        assert!(self.agrees() && mended == [1, 0], "bit {bit}: {mended:?}");
        assert_eq!((self.corrupt(0), self.corrupt(1)), (0, 0), "bit {bit}");
    }

    /// Flips a bit in the copy that `node` holds of an entry. `owner` is the node that has written the entry.
    fn flip(&mut self, node: usize, owner: usize, bit: usize) {
        let owner = self.id(owner);
        let node = &mut self.0.nodes[node];
        node.flip_state_bit(slot_of(node, owner), bit);
    }

    /// Returns the entries that the first node sends when the second one asks for one datagram of an owner's log: the
    /// version of each, and whether all entries of its page are undamaged. The answer does not arrive. Each request
    /// needs another `nonce`.
    fn told(&mut self, owner: usize, nonce: u32) -> Vec<(u64, bool)> {
        let Pair { nodes: [asked, asker], now } = &mut self.0;
        let owner = [asked.me().id, asker.me().id][owner];
        let (cluster, sender, receiver) = (asker.cluster(), asker.me().boot, asked.me().boot);
        let counter = asker.counters().datagrams_sent as u32 + nonce;
        let header = Header {
            cluster: cluster.tag(),
            sender: asker.me().id,
            boot_tag: sender.tag(),
            intro: None,
            receiver: Some(receiver.short()),
            counter,
            membership: asker.membership_fingerprint() as u32,
            rumors: Header::part(asker.rumor_root(), counter),
            state: Header::part(asker.state_root(), counter),
        };
        let mut buf = [0; MIN_MAX_DATAGRAM];
        let mut writer = Writer::new(&mut buf, MIN_MAX_DATAGRAM, &header).expect("room");
        let all = StateRange { owner, life: 1, after: 0, upto: asker.watermark(owner, 1) };
        assert_eq!(StateFetch::write(&mut writer, (nonce, 1), [all].into_iter()), 1);
        let len = writer.finish(&Binding { cluster, sender, receiver: Some(receiver), counter_high: 0 });
        let input = Input::Datagram { from: addr(1), bytes: &buf[..len] };
        asked.handle_input(*now, input).expect("a datagram is never refused");
        let binding = Binding { cluster, sender: receiver, receiver: Some(sender), counter_high: 0 };
        let mut told = Vec::new();
        while let Some(sent) = asked.poll_transmit(*now, &mut buf) {
            let datagram = Datagram::parse(&buf[..sent.len]).expect("a header");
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
    for owner in 0..2 {
        for bit in 0..BITS {
            let mut replicas = Replicas::in_step();
            replicas.flip(0, owner, bit);
            let told = replicas.told(owner, 1);
            // The entry before the damaged one may be sent, unless the damage makes the order of the two uncertain.
            assert!(told.is_empty() || told == [(1, true)], "owner {owner}, bit {bit}: {told:?}");
            assert_eq!(replicas.corrupt(0), 1, "owner {owner}, bit {bit}");
            // The entries after the damaged one are not sent until that one is restored. Otherwise receivers would take
            // it for superseded.
            let again = replicas.told(owner, 2);
            assert!(owner == 0 || again.is_empty(), "owner {owner}, bit {bit}: {again:?}");
            assert!(replicas.heals(), "owner {owner}, bit {bit}");
            assert_eq!((replicas.corrupt(0), replicas.corrupt(1)), (1, 0), "owner {owner}, bit {bit}");
        }
    }
}

#[test]
fn the_scrub_repairs_damaged_entries() {
    for owner in 0..2 {
        for bit in 0..BITS {
            let mut replicas = Replicas::in_step();
            replicas.flip(0, owner, bit);
            while replicas.corrupt(0) == 0 {
                replicas.step();
            }
            assert!(replicas.heals(), "owner {owner}, bit {bit}");
            assert_eq!((replicas.corrupt(0), replicas.corrupt(1)), (1, 0), "owner {owner}, bit {bit}");
        }
    }
}

#[test]
fn the_scrub_repairs_damaged_sums() {
    // The fingerprint of the state (the root), the sum of a bucket and the two sums of a log have 64 bits each. Flip
    // every ninth of these bits, one at a time.
    for bit in (0..4 * 64).step_by(9) {
        let mut replicas = Replicas::in_step();
        let owner = replicas.id(1);
        replicas.0.nodes[0].flip_state_sum(owner, 1, bit);
        // Only a damaged root makes the fingerprints differ at once. A damaged sum of a bucket or a log has no effect
        // until it is compared, or subtracted from the root.
        assert_eq!(replicas.agrees(), bit >= 64);
        replicas.mends_sums(bit);
    }
}

#[test]
fn damaged_ghosts_leave_no_wrong_sums() {
    // Flip the bits that decide what the entry adds to the fingerprint: those of its checksum, and the one that says
    // whether it outlives its owner.
    for bit in (0..64).step_by(7).chain([DURABLE]) {
        let mut replicas = Replicas::in_step();
        let owner = replicas.id(1);
        let pair = &mut replicas.0;
        let ghost = slot_of(&pair.nodes[0], owner);
        let write = Write { key: KEY, value: Some(VALUE), class: Class::Urgent, durable: true, ttl: None };
        pair.nodes[1].handle_input(pair.now, Input::Write(write)).expect("room");
        pair.deliver(|_, _| ());
        assert_ne!(slot_of(&pair.nodes[0], owner), ghost, "the old entry is superseded");
        pair.nodes[0].flip_state_bit(ghost, bit);
        run(pair, Span::secs(5));
        replicas.mends_sums(bit);
    }
}

/// Writes many keys at the node `owner`, damages one of them at node 0, and checks that both nodes hold all of them again
/// after a while. `value_len` is the length of each value in bytes.
fn repairs_one_of_many(owner: usize, forgets_tombstone: bool, value_len: usize) {
    let limits = Limits { members: 4, state_keys: 512, state_value: 4_000, events: 64, ..Limits::for_members(4) };
    let config = Config { tombstone_retention: core::time::Duration::from_secs(5), ..Config::default() };
    let params = params_with(&config, &limits);
    let mut pair = Pair::joined(&params, 0, Instant::ZERO, |_| ());
    run(&mut pair, Span::secs(3));
    let (value, keys) = (vec![b'v'; value_len], 30_000 / value_len);
    let key = |nth: usize| if nth == keys * 5 / 6 { KEY.to_vec() } else { format!("key {nth}").into_bytes() };
    let write = |pair: &mut Pair, key: &[u8], value: Option<&[u8]>| {
        let write = Write { key, value, class: Class::Normal, durable: true, ttl: None };
        pair.nodes[owner].handle_input(pair.now, Input::Write(write)).expect("room");
    };
    (0..keys).for_each(|nth| write(&mut pair, &key(nth), Some(&value)));
    if forgets_tombstone {
        write(&mut pair, b"short-lived", Some(b""));
        write(&mut pair, b"short-lived", None);
    }
    run(&mut pair, Span::secs(20));
    let id = pair.nodes[owner].me().id;
    let agrees = |pair: &Pair| {
        let holds = |node: &Node, nth| node.state(pair.now, id, &key(nth)).map(|view| view.value) == Some(&value[..]);
        let holds_all = pair.nodes.iter().all(|node| (0..keys).all(|nth| holds(node, nth)));
        holds_all && pair.nodes[0].state_root() == pair.nodes[1].state_root()
    };
    let case = format!("owner {owner}, forgets a tombstone: {forgets_tombstone}, {value_len} bytes");
    assert!(agrees(&pair), "{case}");
    let slot = slot_of(&pair.nodes[0], id);
    pair.nodes[0].flip_state_bit(slot, BITS);
    while pair.nodes[0].counters().state_corrupt == 0 {
        pair.step(|_, _| ());
    }
    run(&mut pair, Span::secs(120));
    assert!(agrees(&pair), "{case}");
    assert_eq!(pair.nodes[0].counters().state_corrupt, 1, "{case}");
}

#[test]
fn damage_in_long_logs_is_repaired() {
    repairs_one_of_many(1, false, 100);
    repairs_one_of_many(0, false, 100);
}

#[test]
fn damage_before_a_forgotten_tombstone_is_repaired() {
    repairs_one_of_many(1, true, 100);
    repairs_one_of_many(0, true, 100);
}

#[test]
fn damaged_long_entries_are_repaired() {
    repairs_one_of_many(1, false, 3_000);
    repairs_one_of_many(0, false, 3_000);
}
