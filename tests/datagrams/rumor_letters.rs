//! Tests how one node handles rumors that arrive in the wrong order, several times, or in too large numbers. The other
//! members do not run: the tests write their datagrams.

use bruit::internals::Rng;
use bruit::internals::wire::{Claim, Datagram, Digest, Header, RumorIds, State};
use bruit::{
    BootId, Class, Config, Event, Incarnation, Input, Instant, Limits, Node, Order, Profile, Publication, RumorId,
    Span, Topic,
};

use super::anna::node_with;
use crate::common::cast::{Actor, CAST};
use crate::common::open::open_at;
use crate::common::params::params_with;
use crate::common::record::{Heard, Member, Record};

/// Runs the node under test. The other members do not run: the tests write their datagrams.
struct Desk {
    node: Node,
    now: Instant,
    counter: u64,
}

/// An event about rumors: the sequence number of a delivered rumor, or the first and the last number of lost ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    Came(u64),
    Lost(u64, u64),
}
use Told::{Came, Lost};

impl Desk {
    fn new(limits: Limits) -> Self {
        let params = params_with(&Config::new(Profile::Local), &limits);
        let [_, berta, carla, ..] = CAST;
        let node = node_with(params, "z");
        let mut desk = Self { node, now: Instant::from_nanos(1), counter: 0 };
        desk.node.handle_input(desk.now, Input::Join(&[])).expect("a fresh node may join");
        desk.node
            .handle_input(desk.now, Input::Subscribe { topic: None, order: Order::Origin })
            .expect("all are subscribed to");
        for actor in [berta, carla] {
            desk.hand(actor, &[Record::Profile(profile(actor))]);
        }
        // The other two members tell the node that they have no older rumors.
        desk.pass(20);
        desk.told();
        desk
    }

    /// Lets some seconds pass, during which both other members answer probes.
    fn pass(&mut self, seconds: u32) {
        self.pass_with(seconds, &[CAST[1], CAST[2]]);
    }

    /// Lets some seconds pass, during which only the given members send a sign of life, four times a second.
    fn pass_with(&mut self, seconds: u32, living: &[Actor]) {
        for _ in 0..4 * seconds {
            let end = self.now + Span::millis(250);
            // Run each timer exactly when it is due. If timers were late, the node would conclude that its process had
            // been paused, and would treat received datagrams as old.
            while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
                self.now = self.now.max(due);
                self.node.handle_input(self.now, Input::Tick).expect("a tick");
                self.drain();
            }
            self.now = end;
            living.iter().for_each(|actor| self.hand(*actor, &[]));
        }
    }

    /// Returns the node's rumor fingerprint. Also checks that the header of a datagram contains 16 bits of it.
    fn root(&mut self) -> u64 {
        self.drain();
        self.hand(CAST[1], &[Record::Ping { nonce: 7 }]);
        let mut buf = [0; 1_200];
        let transmit = self.node.poll_transmit(self.now, &mut buf).expect("an ack");
        let header = Datagram::parse(&buf[..transmit.len]).expect("a datagram").header;
        let root = self.node.rumor_root();
        assert_eq!(header.rumors, Header::part(root, header.counter));
        root
    }

    /// Gives the node a datagram, and leaves its answers in the outbox.
    fn hand(&mut self, from: Actor, records: &[Record]) {
        self.counter += 1;
        let envelope = from.envelope(self.counter);
        let (bytes, fitting) = envelope.seal(records, self.node.params().max_datagram());
        assert_eq!(fitting, records.len());
        self.node.handle_input(self.now, Input::Datagram { from: from.addr, bytes: &bytes }).expect("never an error");
    }

    /// Returns everything that the node wants to send now, with the receivers.
    fn drain(&mut self) -> Vec<(Actor, Vec<Record>)> {
        let mut buf = [0; 1_200];
        let mut sent = Vec::new();
        while let Some(transmit) = self.node.poll_transmit(self.now, &mut buf) {
            let to = CAST.into_iter().find(|actor| actor.addr == transmit.to).expect("one of the cast");
            sent.push((to, opened(to.boot, &buf[..transmit.len])));
            assert!(sent.len() < 100, "draining does not end");
        }
        sent
    }

    /// Returns which rumors the node has delivered or reported as lost. Also checks that the payload of each delivered
    /// rumor is available.
    fn told(&mut self) -> Vec<Told> {
        let mut told = Vec::new();
        while let Some(event) = self.node.poll_event() {
            match event {
                Event::Rumor(rumor) => {
                    assert!(self.node.rumor(&rumor).is_some(), "{} has no payload", rumor.id);
                    told.push(Came(rumor.id.sequence));
                }
                Event::RumorsLost { from, to, .. } => told.push(Lost(from, to)),
                _ => {}
            }
        }
        told
    }

    /// Returns the sequence number, the topic and the payload of each rumor that the node has delivered.
    fn delivered(&mut self) -> Vec<(u64, Topic, Vec<u8>)> {
        let mut delivered = Vec::new();
        while let Some(event) = self.node.poll_event() {
            if let Event::Rumor(rumor) = event {
                delivered.push((rumor.id.sequence, rumor.topic, self.node.rumor(&rumor).expect("retained").to_vec()));
            }
        }
        delivered
    }

    /// Gives the node some rumors in one datagram from `CAST[1]`. Their publisher is `CAST[2]`. Returns which rumors
    /// the node then delivers or reports as lost.
    fn come(&mut self, sequences: &[u64], len: usize) -> Vec<Told> {
        let records: Vec<Record> = sequences.iter().map(|n| rumor(*n, len)).collect();
        self.hand(CAST[1], &records);
        self.told()
    }
}

pub fn opened(by: BootId, bytes: &[u8]) -> Vec<Record> {
    Datagram::parse(bytes).expect("a datagram");
    // If the datagram is for an earlier instance of the receiver, it cannot be read, and has no records.
    open_at(by, bytes).unwrap_or_default()
}

fn profile(actor: Actor) -> Member {
    Member {
        claim: Claim {
            subject: actor.id(),
            incarnation: Incarnation::FIRST,
            state: State::Alive,
            accuser: 0,
            boot: actor.boot.short(),
        },
        boot: actor.boot,
        addr: actor.addr,
        protocol: bruit::internals::wire::PROTOCOL,
        name: actor.name.into(),
        zone: String::new(),
        tags: vec![],
    }
}

fn id(sequence: u64) -> RumorId {
    RumorId { origin: CAST[2].id(), boot: CAST[2].boot.tag(), sequence }
}

fn rumor(sequence: u64, len: usize) -> Record {
    Record::Rumor(Heard {
        id: id(sequence),
        topic: Topic::new("letters"),
        class: Class::Urgent,
        age_us: 10,
        hops: 0,
        asks: true,
        payload: vec![sequence as u8; len],
        more: vec![],
    })
}

const fn is_feedback(record: &Record) -> bool {
    matches!(record, Record::Feedback(_))
}

fn limits() -> Limits {
    Limits { rumor_window: 64, rumors: 64, rumor_bytes: 2_400, rumor_payload: 1_100, ..Limits::for_members(8) }
}

#[test]
fn gaps_delay_later_rumors() {
    let mut desk = Desk::new(limits());
    assert_eq!(desk.come(&[1, 3, 4, 6], 8), [Came(1)]);
    assert_eq!(desk.come(&[2], 8), [Came(2), Came(3), Came(4)]);
    assert_eq!(desk.come(&[7, 5, 5, 3], 8), [Came(5), Came(6), Came(7)]);
}

#[test]
fn waiting_rumors_are_never_evicted() {
    let mut desk = Desk::new(limits());
    assert_eq!(desk.come(&[1], 500), [Came(1)]);
    assert_eq!(desk.come(&[4], 1_000), []);
    // Waiting rumors may take half of the store. The node leaves these for a later request.
    assert_eq!(desk.come(&[5], 500), []);
    assert_eq!(desk.come(&[6], 1_000), []);
    assert_eq!(desk.come(&[2], 1_000), [Came(2)]);
    assert_eq!(desk.come(&[3], 1_000), [Came(3), Came(4)]);
    assert_eq!(desk.come(&[6, 5, 4], 8), [Came(5), Came(6)]);
}

#[test]
fn a_moving_window_releases_waiting_rumors() {
    let mut desk = Desk::new(limits());
    assert_eq!(desk.come(&[1, 3, 5], 8), [Came(1)]);
    assert_eq!(desk.come(&[10_000], 8), [Lost(2, 2), Lost(4, 4), Lost(6, 9_936), Came(3), Came(5)]);
    assert_eq!(desk.come(&[10_001, 3], 8), [Lost(9_937, 9_937)]);
}

#[test]
fn feedback_names_only_the_senders_copies() {
    let mut desk = Desk::new(limits());
    desk.come(&[1, 2], 8);
    desk.drain();
    let [_, berta, carla, ..] = CAST;
    // Both datagrams arrive before the node sends anything, as when several wait in the socket.
    desk.hand(berta, &[rumor(1, 8)]);
    desk.hand(carla, &[rumor(2, 8)]);
    let known = |to: Actor, base: u64| {
        let ids = RumorIds { origin: id(1).origin, boot: id(1).boot, base, count: 1, grafts: false };
        (to, Record::Feedback(ids))
    };
    let sent = desk.drain();
    let feedback: Vec<_> = sent
        .into_iter()
        .flat_map(|(to, records)| records.into_iter().map(move |record| (to, record)))
        .filter(|(_, record)| is_feedback(record))
        .collect();
    // The node tells `berta` that it already had rumor 1, and `carla` that it already had rumor 2. In a steady stream
    // of rumors, it would tell only `carla`, because `berta` was the first to deliver both.
    assert_eq!(feedback, [known(berta, 0), known(carla, 1)]);
}

#[test]
fn crossing_copies_get_no_feedback() {
    let mut desk = Desk::new(limits());
    let [_, berta, carla, ..] = CAST;
    let Record::Rumor(heard) = rumor(1, 8) else { unreachable!("it is one") };
    let told = [Record::Rumor(Heard { class: Class::Normal, ..heard })];
    desk.drain();
    // Both copies of the rumor arrive at the same moment. Neither sender can have known that the node already had the
    // rumor, so the node does not report it.
    desk.hand(berta, &told);
    desk.hand(carla, &told);
    assert!(!desk.drain().iter().any(|(_, records)| records.iter().any(is_feedback)));
    desk.now += Span::millis(1);
    desk.hand(berta, &told);
    let complaints: Vec<Actor> =
        desk.drain().into_iter().filter(|(_, records)| records.iter().any(is_feedback)).map(|(to, _)| to).collect();
    assert_eq!(complaints, [berta], "it was there when it was told again");
}

#[test]
fn feedback_carries_no_rumors() {
    let mut desk = Desk::new(limits());
    let [_, berta, ..] = CAST;
    desk.come(&[1], 8);
    desk.drain();
    let publication = Publication { topic: Topic::new("letters"), class: Class::Normal, payload: b"waits" };
    desk.node.handle_input(desk.now, Input::Publish(publication)).expect("a member may publish");
    desk.come(&[1], 8);
    let sent = desk.drain();
    let [(to, records)] = &sent[..] else { panic!("one datagram: {sent:?}") };
    assert!(*to == berta && records.iter().any(is_feedback), "{sent:?}");
    assert!(!records.iter().any(|record| matches!(record, Record::Rumor(_) | Record::Digest(_))), "{sent:?}");
}

#[test]
fn returning_origins_cause_no_loss_reports() {
    let mut desk = Desk::new(limits());
    let [_, berta, carla, ..] = CAST;
    assert_eq!(desk.come(&[1, 2], 8), [Came(1), Came(2)]);
    let claim = profile(carla).claim;
    desk.hand(berta, &[Record::Claim(Claim { state: State::Dead, accuser: berta.id().tag(), ..claim })]);
    // `carla` stays dead for more than twice the time for which members keep rumors (30 seconds in the profile
    // `local`). So no member can supply her earlier rumors any more.
    desk.pass_with(70, &[berta]);
    assert_eq!(desk.node.members_up(), 2);
    let mut back = profile(carla);
    back.claim.incarnation = Incarnation::new(1, 1);
    desk.hand(carla, &[Record::Profile(back)]);
    assert_eq!(desk.node.members_up(), 3);
    assert_eq!(desk.come(&[3], 8), [Came(3)], "no rumor is reported as lost");
    desk.pass(40);
    assert_eq!(desk.told(), []);
}

#[test]
fn wants_get_rumors_and_a_digest() {
    let mut desk = Desk::new(limits());
    desk.come(&[1], 1_100);
    desk.come(&[2], 1_100);
    desk.drain();
    let [_, berta, ..] = CAST;
    let ids = RumorIds { origin: id(1).origin, boot: id(1).boot, base: 0, count: 3, grafts: false };
    desk.hand(berta, &[Record::RumorWant(ids)]);
    let sent = desk.drain();
    let records: Vec<_> = sent.into_iter().flat_map(|(_, records)| records).collect();
    let rumors = records.iter().filter_map(|record| match record {
        Record::Rumor(heard) => Some(heard.id.sequence),
        _ => None,
    });
    assert_eq!(rumors.collect::<Vec<_>>(), [1, 2]);
    assert!(records.iter().any(|record| matches!(record, Record::Digest(digest) if digest.complete == 2)));
}

#[test]
fn rumors_that_are_not_missing_are_not_requested() {
    let mut desk = Desk::new(limits());
    let publish = |desk: &mut Desk| {
        let publication = Publication { topic: Topic::from_u64(1), class: Class::Normal, payload: b"own" };
        desk.node.handle_input(desk.now, Input::Publish(publication)).expect("room");
        desk.node.published().expect("it has just been published")
    };
    desk.come(&[1], 8);
    for RumorId { origin, boot, .. } in [id(1), publish(&mut desk)] {
        // The digest names no rumor after the first, and yet claims to have the third.
        let digest = Digest { origin, boot, complete: 1, ahead: 0, kept: 1, seen: 0b10 };
        desk.hand(CAST[1], &[Record::Digest(digest)]);
        let mut records = desk.drain().into_iter().flat_map(|(_, records)| records);
        assert_eq!(desk.node.counters().rumors_asked, 0, "{origin}");
        assert!(!records.any(|record| matches!(record, Record::RumorWant(_))), "{origin}");
    }
    assert_eq!(publish(&mut desk).sequence, 2);
}

#[test]
fn each_gap_times_out_separately() {
    let mut desk = Desk::new(limits());
    assert_eq!(desk.come(&[1, 3], 8), [Came(1)]);
    desk.pass(20);
    assert_eq!(desk.come(&[2, 5], 8), [Came(2), Came(3)]);
    // The fourth rumor has now been missing for 25 seconds. The node gives up a rumor after 30 seconds, so it must
    // still wait, although one rumor or another has been missing for 45 seconds.
    desk.pass(25);
    assert_eq!(desk.come(&[7], 8), []);
    desk.pass(10);
    assert_eq!(desk.told(), [Lost(4, 4), Came(5)], "the sixth may still come");
    assert_eq!(desk.come(&[6], 8), [Came(6), Came(7)]);
}

#[test]
fn departed_origins_leave_the_root_late() {
    let mut desk = Desk::new(limits());
    assert_eq!(desk.root(), 0);
    desk.come(&[1, 2], 8);
    assert_eq!(desk.root(), 0, "not settled yet");
    desk.pass(10);
    let root = desk.root();
    assert_ne!(root, 0);
    let known = Digest { origin: id(1).origin, boot: id(1).boot, complete: 2, ahead: 0, kept: 2, seen: 0 };
    desk.hand(CAST[1], &[Record::Digest(known)]);
    assert_eq!(desk.root(), root);
    let left = Record::Leave { incarnation: Incarnation::FIRST, nonce: 9 };
    desk.hand(CAST[2], &[left]);
    assert_eq!(desk.root(), root, "its last rumors can still be had");
    desk.pass(25);
    assert_eq!(desk.root(), 0);
    assert_eq!(desk.told(), []);
}

#[test]
fn an_unknown_origin_may_still_supply_its_rumors() {
    let stranger = CAST[3];
    for (origin, expected, reason) in [
        (stranger, vec![], "it may be on the other side of a partition that is healing"),
        (CAST[2], vec![Lost(2, 2), Came(3)], "it has said that it lacks the rumor, too"),
    ] {
        let mut desk = Desk::new(limits());
        let id = |sequence| RumorId { origin: origin.id(), boot: origin.boot.tag(), sequence };
        let Record::Rumor(heard) = rumor(1, 8) else { unreachable!("it is one") };
        desk.hand(CAST[1], &[1, 3].map(|sequence| Record::Rumor(Heard { id: id(sequence), ..heard.clone() })));
        assert_eq!(desk.told(), [Came(1)]);
        desk.pass(2);
        let only_the_last = Digest { origin: origin.id(), boot: id(1).boot, complete: 3, ahead: 0, kept: 1, seen: 0 };
        for member in [CAST[1], CAST[2]] {
            desk.hand(member, &[Record::Digest(only_the_last)]);
        }
        assert_eq!(desk.told(), expected, "{reason}");
    }
}

#[test]
fn rumors_of_unknown_age_are_reported() {
    for (origin, boot, reason) in [
        (CAST[3], CAST[3].boot.tag(), "it may have come and gone unnoticed"),
        (CAST[2], CAST[2].boot.tag(), "it has been a member together with this node"),
        (CAST[2], 66, "another instance of a member may have run in between"),
        (CAST[0], 66, "another instance of this node may have run beside it"),
    ] {
        let mut desk = Desk::new(limits());
        // The sender has only heard that the rumors exist. No further digest comes, and nobody answers the questions
        // about their age, until the node stops asking.
        let heard_of = Digest { origin: origin.id(), boot, complete: 0, ahead: 5, kept: 0, seen: 0 };
        desk.hand(CAST[1], &[Record::Digest(heard_of)]);
        desk.pass(400);
        assert_eq!(desk.told(), [Lost(1, 5)], "{reason}");
    }
}

#[test]
fn an_origin_may_be_met_after_a_year_of_rumors() {
    let (mut desk, late) = (Desk::new(limits()), 100_000 * 86_400 * 365);
    desk.pass(40);
    desk.come(&[late, late + 1, 1 << 47], 8);
    desk.pass(40);
    assert_eq!(desk.node.counters().rumors_implausible, 1);
    // No member has answered the requests for the earlier ones, so they were given up when they expired.
    desk.pass(40);
    let delivered = desk.node.counters().rumors_delivered;
    desk.come(&[late + 2], 8);
    assert_eq!(desk.node.counters().rumors_delivered, delivered + 1);
}

#[test]
fn claims_about_own_rumors_are_ignored() {
    let mut desk = Desk::new(limits());
    let [anna, berta, ..] = CAST;
    let own = |sequence| RumorId { origin: anna.id(), boot: anna.boot.tag(), sequence };
    let Record::Rumor(heard) = rumor(1, 8) else { unreachable!("it is one") };
    let invented = |sequence| Record::Rumor(Heard { id: own(sequence), ..heard.clone() });
    let digest = |complete| {
        let RumorId { origin, boot, .. } = own(1);
        Record::Digest(Digest { origin, boot, complete, ahead: 0, kept: complete as u16, seen: 0 })
    };
    desk.hand(berta, &[digest(9), invented(3)]);
    for sequence in 1..=3 {
        let publication = Publication { topic: Topic::new("letters"), class: Class::Bulk, payload: &[] };
        desk.node.handle_input(desk.now, Input::Publish(publication)).expect("a member may publish");
        assert_eq!(desk.node.published(), Some(own(sequence)));
    }
    desk.hand(berta, &[digest(9), invented(4), invented(1)]);
    // In this time the node requests the missing rumors, and gives them up when no member supplies them.
    desk.pass(40);
    assert_eq!(desk.told(), []);
    assert_eq!(desk.node.counters().rumors_implausible, 2, "the digest and the fourth");
}

#[test]
fn replaced_starts_leave_the_root() {
    let mut desk = Desk::new(limits());
    desk.come(&[1], 8);
    desk.pass(40);
    assert_ne!(desk.root(), 0, "it lives");
    let again = Actor { boot: BootId::from_u64(77), ..CAST[2] };
    let mut profile = profile(again);
    profile.claim.incarnation = Incarnation::new(2, 0);
    desk.hand(again, &[Record::Profile(profile)]);
    desk.pass(1);
    assert_eq!(desk.root(), 0);
}

/// Members cut the same rumors into different batches: a request is answered with parts, and these overlap the others.
#[test]
fn overlapping_batches_deliver_each_rumor_once() {
    const COUNT: u64 = 300;
    let content = |sequence: u64| (Topic::from_u64(sequence / 3 % 2), vec![sequence as u8; sequence as usize % 7]);
    for (seed, order) in (0..40).zip([Order::Origin, Order::Arrival].into_iter().cycle()) {
        let (mut rng, mut desk) = (Rng::from_seed(seed), Desk::new(Limits::for_members(8)));
        for input in [Input::Unsubscribe { topic: None }, Input::Subscribe { topic: Some(Topic::from_u64(1)), order }] {
            desk.node.handle_input(desk.now, input).expect("there is room for a topic");
        }
        let drawn: Vec<_> =
            (0..40).map(|_| (1 + u64::from(rng.below(COUNT as u32)), u64::from(rng.below(64)))).collect();
        let mut delivered = Vec::new();
        for (first, further) in drawn.into_iter().chain((1..=COUNT).step_by(64).map(|first| (first, 63))) {
            let (Record::Rumor(heard), (topic, payload)) = (rumor(first, 0), content(first)) else { unreachable!() };
            let more = (first + 1..=COUNT.min(first + further)).map(content).collect();
            desk.hand(CAST[1 + rng.below(2) as usize], &[Record::Rumor(Heard { topic, payload, more, ..heard })]);
            delivered.extend(desk.delivered());
            desk.drain();
        }
        if order == Order::Arrival {
            delivered.sort_unstable();
        }
        let all = (1..=COUNT).map(|sequence| (sequence, content(sequence).0, content(sequence).1));
        assert_eq!(delivered, all.filter(|(_, topic, _)| topic.as_u64() == 1).collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(desk.node.counters().rumors_new, COUNT, "seed {seed}");
    }
}

/// The first node sends each of its rumors at once. The second one sends two at a time, so they travel as one batch.
#[test]
fn peers_get_the_same_rumors_alone_as_in_batches() {
    let copies = [1, 2].map(|together| {
        let (mut desk, mut copies) = (Desk::new(Limits::for_members(8)), [Vec::new(), Vec::new()]);
        for round in 1..=30_u8 {
            let publication = Publication { topic: Topic::new("letters"), class: Class::Urgent, payload: &[round; 9] };
            desk.node.handle_input(desk.now, Input::Publish(publication)).expect("a member may publish");
            if round % together > 0 {
                continue;
            }
            for (to, record) in desk.drain().into_iter().flat_map(|(to, all)| all.into_iter().map(move |it| (to, it))) {
                if let Record::Rumor(Heard { id, payload, more, .. }) = record {
                    let payloads = [payload].into_iter().chain(more.into_iter().map(|(_, payload)| payload));
                    copies[usize::from(to.addr == CAST[2].addr)].extend((id.sequence..).zip(payloads));
                }
            }
            if round == 20 {
                let RumorId { origin, boot, sequence } = desk.node.published().expect("it has published");
                let known = RumorIds { origin, boot, base: sequence - 1, count: 1, grafts: false };
                desk.hand(CAST[2], &[Record::Feedback(known)]);
            }
        }
        copies
    });
    assert_eq!(copies[0].each_ref().map(Vec::len), [30, 20], "the second peer has pruned its link");
    assert_eq!(copies[0], copies[1]);
}
