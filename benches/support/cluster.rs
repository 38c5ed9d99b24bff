//! A cluster of N members, of which one is a real [`Node`]. The N - 1 peers exist only as the datagrams that they send.
//! No socket is opened.
//!
//! The peers answer the node's pings, send their profiles on request, and have the same fingerprints as the node. So
//! the node has nothing to repair or to announce, unless a benchmark hands it new datagrams. The datagrams for a
//! measurement are written beforehand ([`Batch`]), so that only the node is measured.

use std::hint::black_box;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bruit::internals::Rng;
use bruit::internals::wire::{
    Binding, Claim, Datagram, Header, Kind, MIN_MAX_DATAGRAM, OVERHEAD, OVERHEAD_SEALED, Profile, RUMOR_HEAD, RawAck,
    RawBatch, RawClaim, RawPing, RawPingRequest, SECTION_HEADER, Section, State, Writer, contents_of,
};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{
    BootId, Class, ClusterKey, Config, Identity, Incarnation, Input, Instant, Limits, Name, Node, NodeId, Params,
    RumorId, Span, Topic,
};

/// The size of a datagram: the default of every profile.
pub const DATAGRAM: usize = MIN_MAX_DATAGRAM;
/// The number of claims about known members that fill one datagram.
pub const CLAIMS_IN_FULL: usize = (DATAGRAM - OVERHEAD - SECTION_HEADER) / size_of::<RawClaim>();
/// The number of claims that fill the rest of a datagram beside a ping or an ack.
pub const CLAIMS_BESIDE_ACK: usize =
    (DATAGRAM - OVERHEAD - (SECTION_HEADER + size_of::<RawAck>()) - SECTION_HEADER) / size_of::<RawClaim>();

/// The length of a rumor's payload in bytes.
pub const RUMOR_BYTES: usize = 64;
/// The number of rumors with payloads of [`RUMOR_BYTES`] that fill one datagram, if each is a batch of its own.
pub const RUMORS_IN_FULL: usize =
    (DATAGRAM - OVERHEAD - SECTION_HEADER) / (size_of::<RawBatch>() + RUMOR_HEAD + RUMOR_BYTES);

const LABEL: &str = "bench";
const PORT: u16 = 4_100;

/// A member that exists only as the datagrams that it sends.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The number of this peer among all members, the real node included.
    number: usize,
    name: String,
    pub(super) id: NodeId,
    boot: BootId,
    pub(super) incarnation: Incarnation,
    state: State,
    counter: u32,
}

impl Peer {
    fn renew(&mut self) {
        self.incarnation = self.incarnation.above().expect("numbers enough");
    }
}

/// A real node and its peers.
pub struct Cluster {
    /// The node.
    pub node: Node,
    /// The time of the node's last input.
    pub now: Instant,
    pub(super) peers: Vec<Peer>,
    /// The number of the node among all members. The peers have the other numbers, in order.
    own: usize,
    boot: BootId,
    /// The buffer into which the peers write.
    pub(super) reply: [u8; DATAGRAM],
    /// The key with which the peers seal their datagrams.
    key: Option<Key>,
}

/// Datagrams that will be handed to a node. They are adjacent in memory, so that they take little room in the caches.
#[derive(Default)]
pub struct Batch {
    bytes: Vec<u8>,
    /// For each datagram, the number of the member that sends it, and the offset of its end in `bytes`.
    ends: Vec<(u32, u32)>,
}

impl Batch {
    /// Returns the number of datagrams.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns the length of all datagrams together, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn push(&mut self, from: usize, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.ends.push((index(from), index(self.bytes.len())));
    }

    /// Returns each datagram as an input.
    pub fn inputs(&self) -> impl Iterator<Item = Input<'_>> {
        let mut start = 0;
        self.ends.iter().map(move |&(from, end)| {
            let bytes = &self.bytes[start as usize..end as usize];
            start = end;
            Input::Datagram { from: addr_of(from as usize), bytes }
        })
    }
}

fn index(n: usize) -> u32 {
    u32::try_from(n).expect("fewer than 2^32")
}

/// Returns the parameters of the `lan` profile, with room for `members`.
pub fn params(members: usize) -> Params {
    let limits = Limits::for_members(u32::try_from(members).expect("a size that fits"));
    Params::new(&Config::default(), &limits).expect("the profile agrees with itself").unsealed()
}

/// Returns the address of the member with this number.
pub fn addr_of(member: usize) -> SocketAddr {
    let [_, a, b, c] = u32::try_from(member).expect("fewer than 2^24 members").to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(10, a, b, c), PORT))
}

fn member_at(addr: SocketAddr) -> Option<usize> {
    match addr {
        SocketAddr::V4(v4) => {
            let [ten, a, b, c] = v4.ip().octets();
            (ten == 10).then(|| u32::from_be_bytes([0, a, b, c]) as usize)
        }
        SocketAddr::V6(_) => None,
    }
}

impl Cluster {
    /// Makes a node that knows `members` members, itself included, and has no updates left to gossip.
    pub fn quiet(members: usize) -> Self {
        let mut cluster = Self::new(members);
        cluster.teach();
        cluster.settle();
        cluster
    }

    /// Like [`Cluster::quiet`], but from now on the node and its peers seal their datagrams.
    pub fn sealed(members: usize, key: &Key) -> Self {
        let sealing = Sealing::new(Keyring::new([key.clone()]).expect("one key"));
        let at_first = sealing.clone().accept_unsealed(true).send_unsealed(true);
        let params = params(members + 8).with_sealing(at_first).expect("short rumors");
        let mut cluster = Self::of(members, members - 1, params);
        cluster.teach();
        cluster.settle();
        assert!(cluster.node.set_sealing(cluster.now, sealing), "it was created with keys");
        cluster.key = Some(key.clone());
        cluster
    }

    /// Makes two nodes that know the same `members` members, themselves included. Each of them is a peer of the other.
    pub fn pair(members: usize, params: &Params) -> [Self; 2] {
        [members - 1, members - 2].map(|own| {
            let mut cluster = Self::of(members, own, params.clone());
            cluster.teach();
            cluster.settle();
            cluster
        })
    }

    fn new(members: usize) -> Self {
        Self::of(members, members - 1, params(members + 8))
    }

    /// Makes a cluster whose node is the member with the number `own`.
    fn of(members: usize, own: usize, params: Params) -> Self {
        let mut dice = Rng::from_seed(7);
        let mut peers: Vec<Peer> = (0..members)
            .map(|number| {
                let name = format!("node-{number:05}");
                let id = NodeId::from_name(&name);
                let boot = BootId::from_u64(dice.next_u64());
                Peer { number, name, id, boot, incarnation: Incarnation::FIRST, state: State::Alive, counter: 0 }
            })
            .collect();
        let me = peers.remove(own);
        let identity = Identity {
            name: Name::new(&me.name).expect("a name"),
            cluster: LABEL,
            addr: addr_of(own),
            boot: me.boot,
            zone: "a",
            tags: &[],
        };
        let now = Instant::from_nanos(1_000_000_000);
        let node = Node::new(params, &identity, 42, now).expect("a usable identity");
        Self { node, now, peers, own, boot: me.boot, reply: [0; DATAGRAM], key: None }
    }

    /// Returns the address of the node.
    pub fn own_addr(&self) -> SocketAddr {
        addr_of(self.own)
    }

    /// Returns the number of a peer among all members.
    pub(super) fn number(&self, peer: usize) -> usize {
        self.peers[peer].number
    }

    /// Returns the peer at an address.
    fn peer_at(&self, addr: SocketAddr) -> Option<usize> {
        let number = member_at(addr).filter(|number| *number != self.own && *number <= self.peers.len())?;
        Some(if number < self.own { number } else { number - 1 })
    }

    /// Founds a cluster. Then the first peer introduces itself and sends the profiles of all others.
    fn teach(&mut self) {
        self.node.note_new_address();
        self.input(Input::Join(&[]));
        self.step(Span::millis(1));
        let mut next = 0;
        while next < self.peers.len() {
            let first = next;
            let from = 0;
            let len = self.write_introduction(from, |peers, writer| {
                // The sender's own profile comes first. The profiles of other peers follow as long as the datagram has
                // room.
                while next < peers.len() && write_profile(&peers[next], writer) {
                    next += 1;
                }
            });
            assert!(next > first, "a datagram holds at least one profile");
            self.deliver(from, len);
            self.step(Span::millis(1));
        }
        let known = self.node.members().count();
        assert_eq!(known, self.peers.len() + 1, "every peer has been taken into the table");
    }

    /// Lets time pass until the node has no updates left to gossip, and every peer has answered one of its pings.
    /// Before a peer's first answer, the node introduces itself in each datagram to that peer.
    fn settle(&mut self) {
        // In quiet, a node probes a random member in one of eight seconds. This is enough time to probe each member twice,
        // and for twenty seconds in which the node gossips nothing.
        let seconds_max = 4 * 8 * self.members() + 600;
        let told = |node: &Node| node.counters().sent(Kind::Claims) + node.counters().sent(Kind::Profiles);
        let (mut silent, mut last) = (0, told(&self.node));
        for _ in 0..seconds_max {
            self.step(Span::secs(1));
            let now = told(&self.node);
            silent = if now == last { silent + 1 } else { 0 };
            last = now;
            if silent >= 20 && self.node.members().all(|m| m.is_self || m.verified) {
                return;
            }
        }
        panic!("the node has not come to rest in {seconds_max} s");
    }

    /// Returns the number of members, the node included.
    pub fn members(&self) -> usize {
        self.peers.len() + 1
    }

    /// Hands the node one input at the present time.
    pub fn input(&mut self, input: Input<'_>) {
        self.node.handle_input(self.now, input).expect("an input that the node takes now");
    }

    /// Hands the node the datagrams of a batch one by one, and returns the time for that. Draining the output is not
    /// measured.
    pub fn time_each(&mut self, batch: &Batch) -> Duration {
        let mut spent = Duration::ZERO;
        for input in batch.inputs() {
            let start = std::time::Instant::now();
            self.node.handle_input(self.now, black_box(input)).expect("a datagram is never an error");
            spent += start.elapsed();
            self.drain();
        }
        spent
    }

    /// Hands the node `count` datagrams, going through a batch again and again, and returns the time for that.
    pub fn time_repeated(&mut self, batch: &Batch, count: u64) -> Duration {
        let (node, now) = (&mut self.node, self.now);
        let start = std::time::Instant::now();
        for input in (0..).flat_map(|_| batch.inputs()).take(usize::try_from(count).expect("fits")) {
            node.handle_input(now, black_box(input)).expect("a datagram is never an error");
        }
        start.elapsed()
    }

    /// Takes out every datagram that the node sends, and answers it as its peer would, until nothing is left.
    pub fn drain(&mut self) {
        let mut buf = [0; DATAGRAM];
        // An answer may cause another answer. The bound is far above the number of datagrams that any input causes.
        for _ in 0..100_000 {
            let Some(transmit) = self.node.poll_transmit(self.now, &mut buf) else {
                while self.node.poll_event().is_some() {}
                return;
            };
            self.answer(transmit.to, &buf[..transmit.len]);
        }
        panic!("the node has something to send for ever");
    }

    /// Lets `span` pass. Every tick is on time, and every ping is answered.
    pub fn step(&mut self, span: Span) {
        let until = self.now + span;
        self.drain();
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= until) {
            self.now = self.now.max(due);
            self.input(Input::Tick);
            self.drain();
        }
        self.now = until;
    }

    /// Writes `count` pings. In each round every peer sends one, in a random order.
    pub fn pings(&mut self, count: usize, dice: &mut Rng) -> Batch {
        let mut batch = Batch::default();
        let order = self.shuffled(dice);
        for from in order.into_iter().cycle().take(count) {
            let nonce = dice.next_u32();
            let len = self.write(from, false, |_, writer| {
                assert!(writer.push(Kind::Ping, &RawPing { nonce: nonce.into() }), "a ping fits");
            });
            batch.push(self.number(from), &self.reply[..len]);
        }
        batch
    }

    /// Writes `count` full datagrams of claims that the node knows already. The subjects are peers in a random order,
    /// and no datagram has two claims about the same peer.
    pub fn redundant_claims(&mut self, count: usize, dice: &mut Rng) -> Batch {
        self.claims(count, dice, |_| {})
    }

    /// Writes `count` full datagrams of claims that are all new: each subject has raised its incarnation.
    pub fn news(&mut self, count: usize, dice: &mut Rng) -> Batch {
        self.claims(count, dice, Peer::renew)
    }

    /// Writes `count` full datagrams of suspicions about living members, and as many of refutations.
    pub fn suspicions(&mut self, count: usize, dice: &mut Rng) -> (Batch, Batch) {
        let seed = dice.next_u64();
        let accuse = self.claims(count, &mut Rng::from_seed(seed), |peer| peer.state = State::Suspect);
        let clear = self.claims(count, &mut Rng::from_seed(seed), |peer| {
            peer.state = State::Alive;
            peer.renew();
        });
        (accuse, clear)
    }

    /// Writes a datagram in which a peer asks the node to ping another member.
    pub fn ping_request(&mut self, target: SocketAddr, dice: &mut Rng) -> Batch {
        let target = self.peer_at(target).expect("a peer");
        let from = (target + 1) % self.peers.len();
        let len = self.write(from, false, |peers, writer| {
            let Peer { id, boot, .. } = &peers[target];
            let request = RawPingRequest::new(*id, boot.tag(), dice.next_u32(), Span::millis(500));
            assert!(writer.push(Kind::PingRequest, &request), "a request fits");
        });
        let mut batch = Batch::default();
        batch.push(self.number(from), &self.reply[..len]);
        batch
    }

    /// Writes datagrams that raise the incarnations of the first `count` peers. The node then has `count` claims to
    /// gossip.
    pub fn news_of_first(&mut self, count: usize, dice: &mut Rng) -> Batch {
        let subjects: Vec<usize> = (0..count.min(self.peers.len())).collect();
        let mut batch = Batch::default();
        for part in subjects.chunks(CLAIMS_IN_FULL) {
            part.iter().for_each(|s| self.peers[*s].renew());
            let from = self.any(dice);
            let len = self.write_claims(from, part);
            batch.push(self.number(from), &self.reply[..len]);
        }
        batch
    }

    /// Writes `count` full datagrams of urgent rumors of 64 bytes. `origins` peers take turns, and each publishes `row`
    /// rumors in succession. `next` is the number of rumors written so far, and this call increases it.
    pub fn rumors(&mut self, count: usize, origins: usize, row: u64, next: &mut u64) -> Batch {
        self.rumors_in_groups(count, RUMORS_IN_FULL, (origins, row), next)
    }

    /// Does the same as [`Self::rumors`] with `together` rumors in each datagram.
    pub fn rumors_in_groups(
        &mut self,
        count: usize,
        together: usize,
        (origins, row): (usize, u64),
        next: &mut u64,
    ) -> Batch {
        let mut batch = Batch::default();
        for _ in 0..count {
            let numbers = *next..*next + together as u64;
            let from = (*next as usize / RUMORS_IN_FULL + 7) % self.peers.len();
            *next = numbers.end;
            let len = self.write(from, false, |peers, writer| {
                let (mut number, mut room) = (numbers.start, [0; DATAGRAM]);
                while number < numbers.end {
                    let (turn, nth) = (number / row, number % row);
                    let origin = &peers[turn as usize % origins];
                    let sequence = turn / origins as u64 * row + nth + 1;
                    let in_a_row = (row - nth).min(numbers.end - number);
                    number += in_a_row;
                    let rumors = (0..in_a_row).map(|_| (Topic::from_u64(1), &[0x5a; RUMOR_BYTES][..]));
                    let rumor = bruit::internals::wire::Batch {
                        id: RumorId { origin: origin.id, boot: origin.boot.tag(), sequence },
                        class: Class::Urgent,
                        age_us: 90,
                        hops: 1,
                        asks: false,
                        contents: contents_of(&mut room, rumors),
                    };
                    assert!(rumor.write(writer), "they fit");
                }
            });
            batch.push(self.number(from), &self.reply[..len]);
        }
        batch
    }

    /// Returns the binding of a datagram from this address to the node: the values that its checksum covers in addition
    /// to its bytes.
    pub fn binding_from(&self, from: SocketAddr) -> Binding {
        let peer = self.peer_at(from).expect("an address of a peer");
        binding(self.peers[peer].boot, self.boot)
    }

    fn any(&self, dice: &mut Rng) -> usize {
        dice.below(index(self.peers.len())) as usize
    }

    /// Returns all peers in a random order.
    fn shuffled(&self, dice: &mut Rng) -> Vec<usize> {
        let mut all: Vec<usize> = (0..self.peers.len()).collect();
        for at in 0..all.len() {
            let other = at + dice.below(index(all.len() - at)) as usize;
            all.swap(at, other);
        }
        all
    }

    /// Writes `count` full datagrams of claims about peers, after `change` was applied to each subject.
    fn claims(&mut self, count: usize, dice: &mut Rng, change: impl Fn(&mut Peer)) -> Batch {
        let mut batch = Batch::default();
        let order = self.shuffled(dice);
        let per = self.claims_in_full();
        // Leave out the last peers of a round if they do not fill a datagram. Otherwise one datagram could have two
        // claims about the same peer.
        let parts = order.chunks_exact(per).cycle().take(count);
        for part in parts {
            part.iter().for_each(|s| change(&mut self.peers[*s]));
            let from = self.any(dice);
            let len = self.write_claims(from, part);
            batch.push(self.number(from), &self.reply[..len]);
        }
        batch
    }

    /// Returns the number of claims in a full datagram of this cluster.
    pub fn claims_in_full(&self) -> usize {
        let longer = if self.key.is_some() { OVERHEAD_SEALED } else { 0 };
        (CLAIMS_IN_FULL - longer.div_ceil(size_of::<RawClaim>())).min(self.peers.len())
    }

    /// Returns the number of full datagrams that can be written before a peer is the subject of a second claim.
    pub fn datagrams_in_round(&self) -> usize {
        self.peers.len() / self.claims_in_full()
    }

    fn write_claims(&mut self, from: usize, subjects: &[usize]) -> usize {
        self.write(from, false, |peers, writer| {
            for &subject in subjects {
                let claim = RawClaim::new(&claim_of(&peers[subject], peers[from].id));
                assert!(writer.push(Kind::Claims, &claim), "{} claims fit", subjects.len());
            }
        })
    }

    fn write_introduction(&mut self, from: usize, fill: impl FnOnce(&[Peer], &mut Writer<'_>)) -> usize {
        self.write(from, true, fill)
    }

    /// Writes a datagram of a peer to the node into `self.reply`. Returns its length.
    pub(super) fn write(&mut self, from: usize, intro: bool, fill: impl FnOnce(&[Peer], &mut Writer<'_>)) -> usize {
        let membership = self.node.membership_fingerprint() as u32;
        let (rumors, state) = (self.node.rumor_root(), self.node.state_root());
        let peer = &mut self.peers[from];
        peer.counter += 1;
        let (boot, counter) = (peer.boot, peer.counter);
        let header = Header {
            cluster: ClusterKey::from_label(LABEL).tag(),
            sender: peer.id,
            boot_tag: boot.tag(),
            intro: intro.then(|| (boot.high(), 0)),
            receiver: Some(self.boot.short()),
            counter,
            membership,
            rumors: Header::part(rumors, counter),
            state: Header::part(state, counter),
        };
        let key = self.key.as_ref();
        let mut writer =
            Writer::sealed_by(key.map(Key::id), &mut self.reply, DATAGRAM, &header).expect("a whole datagram");
        fill(&self.peers, &mut writer);
        let binding = binding(boot, self.boot);
        if let Some(key) = key {
            writer.seal(&binding, key, bruit::seal::Salt::default())
        } else {
            writer.finish(&binding)
        }
    }

    fn deliver(&mut self, from: usize, len: usize) {
        let input = Input::Datagram { from: addr_of(self.number(from)), bytes: &self.reply[..len] };
        self.node.handle_input(self.now, input).expect("a datagram is never an error");
    }

    /// Lets the peer at `to` answer a datagram of the node, and hands the answer to the node.
    pub fn answer(&mut self, to: SocketAddr, bytes: &[u8]) {
        if let Some((from, len)) = self.write_answer(to, bytes) {
            self.deliver(from, len);
        }
    }

    /// Makes the peer at `to` write its answer to a datagram of the node. Adds the answer to `batch`, so that the
    /// caller can hand it to the node later.
    pub fn answer_later(&mut self, to: SocketAddr, bytes: &[u8], batch: &mut Batch) {
        if let Some((from, len)) = self.write_answer(to, bytes) {
            batch.push(self.number(from), &self.reply[..len]);
        }
    }

    /// Writes the answer to a datagram of the node. Returns the peer that answers and the length in bytes.
    fn write_answer(&mut self, to: SocketAddr, bytes: &[u8]) -> Option<(usize, usize)> {
        let to = self.peer_at(to)?;
        let (acks, introduce) = asked_for(bytes, self.boot, self.peers[to].boot);
        if acks == [None; 2] && !introduce {
            return None;
        }
        let len = self.write(to, introduce, |peers, writer| {
            for nonce in acks.into_iter().flatten() {
                assert!(writer.push(Kind::Ack, &RawAck { nonce: nonce.into() }), "an ack fits");
            }
            if introduce {
                assert!(write_profile(&peers[to], writer), "a profile fits beside an ack");
            }
        });
        Some((to, len))
    }
}

/// Returns the nonces for which a datagram of the node expects acks, and whether the node asks the receiver to
/// introduce itself.
fn asked_for(bytes: &[u8], node: BootId, receiver: BootId) -> ([Option<u32>; 2], bool) {
    let mut acks = [None; 2];
    let mut introduce = false;
    let datagram = Datagram::parse(bytes).expect("the node writes whole headers");
    let receiver = datagram.header.receiver.map(|_| receiver);
    let bound = Binding { cluster: ClusterKey::from_label(LABEL), sender: node, receiver, counter_high: 0 };
    for section in datagram.open(&bound).expect("the node writes whole datagrams") {
        match section {
            Section::Ping(ping) => acks[0] = Some(ping.nonce.get()),
            Section::PingRequest(request) => acks[1] = Some(request.nonce.get()),
            Section::Whois(_) | Section::Want(_) => introduce = true,
            Section::Ack(_)
            | Section::Nack(_)
            | Section::Claims(_)
            | Section::Profiles(_)
            | Section::Leave(_)
            | Section::Hello(_)
            | Section::Cookie(_)
            | Section::PageRequest(_)
            | Section::Page(_)
            | Section::Sums(_)
            | Section::Listing(_)
            | Section::Rumors(_)
            | Section::RumorDigests(_)
            | Section::RumorFeedback(_)
            | Section::RumorWants(_)
            | Section::RumorSync(_)
            | Section::RumorPage(_)
            | Section::StateSums(_)
            | Section::StateListing(_)
            | Section::StateWants(_)
            | Section::StatePage(_)
            | Section::StateWalk(_)
            | Section::StateSpan(_)
            | Section::Survey(_)
            | Section::Surveyed(_)
            | Section::Averages(_)
            | Section::Unknown(_) => {}
        }
    }
    (acks, introduce)
}

fn binding(sender: BootId, receiver: BootId) -> Binding {
    Binding { cluster: ClusterKey::from_label(LABEL), sender, receiver: Some(receiver), counter_high: 0 }
}

fn claim_of(peer: &Peer, by: NodeId) -> Claim {
    let accuser = match peer.state {
        State::Suspect | State::Dead => by.tag(),
        State::Alive | State::Left => 0,
    };
    Claim { subject: peer.id, incarnation: peer.incarnation, state: peer.state, accuser, boot: peer.boot.short() }
}

fn write_profile(peer: &Peer, writer: &mut Writer<'_>) -> bool {
    let profile = Profile {
        claim: claim_of(peer, peer.id),
        boot: peer.boot,
        addr: addr_of(peer.number),
        protocol: bruit::internals::wire::PROTOCOL,
        name: &peer.name,
        zone: "",
        tags: &[],
    };
    profile.write(writer)
}
