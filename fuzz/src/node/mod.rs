//! Feeds a node arbitrary sequences of inputs. The node must not panic, and its invariants must hold after each of
//! them.
//!
//! The bytes of the fuzzer are a script. They decide which datagrams reach the node, how time passes, what the operator
//! does, and whether peers answer the datagrams of the node. [`Stage::check`] checks the invariants after each step.

pub mod folds;
mod questions;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::internals::wire::{
    Claim, Cookie, Datagram, Kind, MAX_MAX_DATAGRAM, NackReason, Progress, RumorIds, Sections, SeedStatus, State,
    StatePoint, StateWant,
};
use bruit::seal::{Key, Keyring, SealDrops, Sealing};
use bruit::{
    BootId, Class, ClusterKey, Config, Counters, Event, FastSuspicion, Identity, Incarnation, Input, Instant, Limits,
    Node, NodeId, Order, Params, Phase, Profile, Publication, RumorId, Span, Topic, Write,
};
use bruit_sim::Envelope;

use crate::common::cast::{Actor, CAST, LABEL};
use crate::common::generate;
use crate::common::generate::extensions::RumorBound;
use crate::common::params::{identity, smallest_limits};
use crate::common::record::{Member, Record, Tone};
use crate::common::seal_bytes::{self, seal};

/// The maximum number of steps in a script. It is high enough to fill every small capacity, and low enough for a fast
/// run.
const STEPS_MAX: usize = 200;
/// The maximum number of datagrams that one input may cause. More would mean that draining never ends.
const DRAIN_MAX: usize = 4_096;
/// The number of datagrams from the node that are kept, so that a later step can answer them.
const HEARD_MAX: usize = 8;

/// The secrets of three keys. A sealed node has the first two of them.
const SECRETS: [[u8; 32]; 3] = [*b"0123456789abcdef0123456789abcdef", *b"fedcba9876543210fedcba9876543210", [7; 32]];

/// The counts that show how much an input has exercised.
pub struct Reached {
    /// The counters of the node, and the numbers of datagrams that it dropped because of their seals.
    pub counters: Counters,
    pub seal_drops: SealDrops,
    /// The counters of a node with fast suspicion.
    pub fast: Counters,
    /// The numbers of questions and of answers that have come from other members.
    pub questions: [u32; 2],
}

/// Runs `input` as each kind of script. If `sealed`, the node has keys, most datagrams to it are sealed, and some are forged.
pub fn run(input: &[u8], sealed: bool) -> Reached {
    let (fast, _) = play(input, sealed, Some(FastSuspicion::default()));
    let questions = questions::run(input, sealed);
    if !sealed {
        let _ended = voters::script(&mut Unstructured::new(input));
        folds::run(input);
    }
    let (counters, seal_drops) = play(input, sealed, None);
    Reached { counters, seal_drops, fast, questions }
}

fn play(input: &[u8], sealed: bool, fast: Option<FastSuspicion>) -> (Counters, SealDrops) {
    let mut u = Unstructured::new(input);
    let mut stage = Stage::new(u.arbitrary().unwrap_or_default(), sealed, fast);
    // A script that runs out of bytes has ended. This is not a failure.
    let _ended = script(&mut stage, &mut u);
    (stage.node.counters().clone(), stage.node.seal_drops())
}

fn script(stage: &mut Stage, u: &mut Unstructured<'_>) -> Result<()> {
    for _ in 0..STEPS_MAX {
        if u.is_empty() {
            break;
        }
        stage.step(u)?;
        stage.drain();
        // Leave the events unread sometimes, so that their queue can overflow.
        if u.ratio(7, 8)? {
            stage.read_events();
        } else {
            stage.rumors.unread = true;
        }
        stage.check();
    }
    Ok(())
}

/// Creates the node `CAST[0]`, without a zone or tags.
fn new_node(params: Params, boot: BootId, now: Instant) -> Node {
    Node::new(params, &identity(CAST[0].name, LABEL, CAST[0].addr, boot), 1, now).expect("a good identity")
}

/// The node under test, the datagrams that it has sent, and a copy of its member table.
struct Stage {
    node: Node,
    now: Instant,
    fed: u64,
    /// The packet counter of the last datagram to the node.
    counter: u64,
    heard: Vec<(Actor, Vec<u8>)>,
    /// All boot ids that the node has received: those of senders and those in profiles.
    starts: Vec<BootId>,
    /// The member table as [`Node::poll_changed`] reports it, by slot.
    copy: BTreeMap<u32, (NodeId, Incarnation)>,
    /// The node's incarnation at the last check, or the default if it was not a member then.
    number: Incarnation,
    rumors: Rumors,
    /// Whether the node may have a log of durable attributes, whose writes take no version of its named log.
    has_durable: bool,
    buf: Vec<u8>,
}

/// The rumors that the node has reported. They are cleared when the node forgets an origin, or when events were left
/// unread.
#[derive(Default)]
struct Rumors {
    /// The rumors that were received.
    came: BTreeSet<RumorId>,
    /// The ranges that were lost: the first rumor, and the last sequence number.
    lost: Vec<(RumorId, u64)>,
    /// The node's count of forgotten origins when this record began. The node may report rumors of these origins again.
    forgotten: u64,
    /// Whether the events of the last step were left unread.
    unread: bool,
}

impl Rumors {
    fn was_lost(&self, id: RumorId) -> bool {
        self.lost.iter().any(|(first, last)| {
            (first.origin, first.boot) == (id.origin, id.boot) && (first.sequence..=*last).contains(&id.sequence)
        })
    }

    /// Checks that each rumor is reported only once, as received or as lost.
    fn note(&mut self, event: &Event) {
        match event {
            Event::Rumor(rumor) => {
                assert!(!self.was_lost(rumor.id), "{} came and was lost", rumor.id);
                assert!(self.came.insert(rumor.id), "{} came twice", rumor.id);
            }
            Event::RumorsLost { origin, boot, from, to } => {
                let [first, last] = [*from, *to].map(|sequence| RumorId { origin: *origin, boot: *boot, sequence });
                assert!(first <= last && !self.was_lost(first) && !self.was_lost(last), "{first} to {to} lost twice");
                let came = self.came.range(first..=last).next();
                assert!(came.is_none(), "{came:?} is lost and came");
                self.lost.push((first, *to));
            }
            _ => {}
        }
    }
}

impl Stage {
    /// Makes a node with small capacities and budgets, so that a short script can exhaust each of them. With `alone`
    /// the node founds a cluster. Otherwise it has to join through another actor. With `sealed` it has keys.
    fn new(alone: bool, sealed: bool, fast: Option<FastSuspicion>) -> Self {
        let limits = Limits {
            members: 5,
            text_bytes: 24,
            relays: 2,
            seeds: 2,
            book: 2,
            origins: 3,
            rumor_payload: 64,
            topics: 2,
            state_owners: 4,
            state_value: 64,
            watches: 2,
            averages: 2,
            ..smallest_limits()
        };
        let config = Config {
            cold_start_wait: Duration::from_millis(100),
            strangers_per_second: 40,
            eager_per_second: 40,
            repair_per_second: 40,
            ..Config::new(Profile::Local)
        };
        let mut params = Params::new(&config, &limits).expect("small limits are good limits").unsealed();
        if sealed {
            let keys = Keyring::new(SECRETS[..2].iter().map(Key::from_bytes)).expect("two keys");
            params = params.with_sealing(Sealing::new(keys)).expect("short rumors");
        }
        if let Some(fast) = fast {
            params = params.with_fast_suspicion(fast).expect("the defaults fit every profile");
        }
        let [me, seed, ..] = CAST;
        let identity = Identity { zone: "z", tags: &[("role", "db")], ..identity(me.name, LABEL, me.addr, me.boot) };
        let node = Node::new(params, &identity, 1, Instant::ZERO).expect("a good identity");
        let mut stage = Self {
            node,
            now: Instant::ZERO,
            fed: 0,
            counter: 0,
            heard: Vec::new(),
            starts: Vec::new(),
            copy: BTreeMap::new(),
            number: Incarnation::default(),
            rumors: Rumors::default(),
            has_durable: false,
            buf: vec![0; MAX_MAX_DATAGRAM],
        };
        let seeds = [seed.addr];
        stage.node.note_new_address();
        let joined = stage.node.handle_input(stage.now, Input::Join(if alone { &[] } else { &seeds }));
        assert_eq!(joined, Ok(()), "a fresh node may join");
        stage.drain();
        if let Some(fast) = fast {
            stage.meet_neighbours(fast);
        }
        stage.check();
        stage
    }

    /// Introduces three members, which answer all pings for an interval. The node then watches two of them. A script
    /// would hardly get that far by itself.
    fn meet_neighbours(&mut self, fast: FastSuspicion) {
        // The datagrams with the next packet counters are sealed correctly.
        self.counter = 2;
        for actor in &CAST[1..4] {
            let (subject, boot) = (actor.id(), actor.boot);
            let claim =
                Claim { subject, incarnation: Incarnation::FIRST, state: State::Alive, accuser: 0, boot: boot.short() };
            let (name, zone) = (actor.name.to_owned(), "z".to_owned());
            let member = Member {
                claim,
                boot,
                addr: actor.addr,
                protocol: bruit::internals::wire::PROTOCOL,
                name,
                zone,
                tags: Vec::new(),
            };
            let envelope = self.envelope(*actor, Some(CAST[0].boot), true);
            self.say(&envelope, &[Record::Profile(member)]);
        }
        self.now += Span::from(fast.interval);
        self.input(Input::Tick);
        self.drain();
        for (actor, bytes) in core::mem::take(&mut self.heard) {
            for record in read_as(actor.boot, &bytes).unwrap_or_default() {
                if let Record::Ping { nonce } = record {
                    let envelope = self.envelope(actor, Some(CAST[0].boot), true);
                    self.say(&envelope, &[Record::Ack { nonce }]);
                }
            }
        }
        self.drain();
    }

    fn step(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        match u.int_in_range(0..=23)? {
            0..=4 => self.somebody_speaks(u)?,
            5..=7 => self.somebody_answers(u)?,
            8..=10 => self.time_passes(u)?,
            11 => self.something_is_damaged(u)?,
            12 => self.input(Input::Unreachable { to: u.choose(&CAST)?.addr }),
            13 => self.input(Input::Join(&[u.choose(&CAST)?.addr])),
            14 => self.input(Input::Remove(u.choose(&CAST)?.id())),
            15 => self.input(Input::Publish(Publication {
                topic: Topic::from_u64(u.int_in_range(0..=3)?),
                class: *u.choose(Class::ALL)?,
                payload: &[7; 70][..u.int_in_range(0..=70)?],
            })),
            16 => self.input(Input::Subscribe {
                topic: if u.arbitrary()? { None } else { Some(Topic::from_u64(u.int_in_range(0..=3)?)) },
                order: *u.choose(&[Order::Arrival, Order::Origin])?,
            }),
            17 => self.input(Input::Unsubscribe {
                topic: if u.arbitrary()? { None } else { Some(Topic::from_u64(u.int_in_range(0..=3)?)) },
            }),
            18..=19 => self.operator_writes(u)?,
            20 => self.operator_asks(u)?,
            21 => self.somebody_bounds_rumors(u)?,
            22 => {
                let page = self.page_of_somebody(u)?;
                let envelope = self.envelope(*u.choose(&CAST[1..])?, Some(CAST[0].boot), u.arbitrary()?);
                self.say(&envelope, &[page]);
            }
            _ => {
                // Leave rarely, because little happens afterwards.
                if u.ratio(1, 8)? {
                    self.input(Input::LeaveAtOnce);
                }
            }
        }
        Ok(())
    }

    /// Watches keys, surveys how far a write has spread, contributes to an average, or resets the replicated state.
    fn operator_asks(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        match u.int_in_range(0..=7)? {
            0 | 1 => self.input(Input::Watch(b"lo")),
            2 => self.input(Input::Unwatch(b"lo")),
            3 | 4 => {
                let (owner, version) = (u.choose(&CAST)?.id(), u.int_in_range(0..=4)?);
                // There is no version 0 to survey, so this ends the survey.
                self.input(if version == 0 { Input::EndSurvey } else { Input::Survey { owner, life: 1, version } });
            }
            5 => self.input(Input::ResetState),
            _ => {
                let value = if u.ratio(3, 4)? { Some(f64::from(u.arbitrary::<i8>()?)) } else { None };
                self.input(Input::Contribute { name: u.choose(&[&b"load"[..], b"users", b"", b"free"])?, value });
            }
        }
        Ok(())
    }

    /// Writes or removes one of the keys that the node owns.
    fn operator_writes(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let keys: [&[u8]; 5] = [b"load", b"zone", b"addr", b"", &[b'k'; 65]];
        let value = if u.ratio(3, 4)? { Some(&[7; 70][..u.int_in_range(0..=70)?]) } else { None };
        let ttl = if u.ratio(3, 4)? { None } else { Some(Span::millis(u.int_in_range(0..=9_000)?)) };
        let (class, durable) = (*u.choose(Class::ALL)?, u.arbitrary()?);
        self.has_durable |= durable;
        self.input(Input::Write(Write { key: u.choose(&keys)?, value, class, durable, ttl }));
        Ok(())
    }

    /// Returns a page of state whose owner is a random actor, in the generation that the node knows. The owner may also
    /// be the node under test.
    fn page_of_somebody(&self, u: &mut Unstructured<'_>) -> Result<Record> {
        let owner = u.choose(&CAST)?.id();
        let generation = self.node.member(owner).map_or(1, |member| member.incarnation.generation().max(1));
        generate::state_page(u, owner, generation)
    }

    /// Asks or tells the node where the rumors of an origin begin or end.
    fn somebody_bounds_rumors(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let (bound, mut written) = (RumorBound::generate(u, &CAST)?, Ok(false));
        let envelope = self.envelope(*u.choose(&CAST[1..])?, Some(CAST[0].boot), u.arbitrary()?);
        let bytes = envelope.write(self.node.params().max_datagram(), |writer| written = bound.write(u, writer));
        assert!(written?, "there is room");
        self.deliver(&envelope, &bytes);
        Ok(())
    }

    /// Sends the node a datagram with random records from a random actor.
    fn somebody_speaks(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let mut from = *u.choose(&CAST)?;
        if from == CAST[0] || u.ratio(1, 8)? {
            // Use another boot id for the same name. If the name is the node's own, this is a name conflict.
            from.boot = BootId::from_u64(u.arbitrary()?);
        }
        let to = if u.ratio(7, 8)? { Some(CAST[0].boot) } else { None };
        let introduces = u.arbitrary()?;
        let mut records = generate::records(u, &CAST, 6)?;
        if to.is_none() && u.arbitrary()? {
            records.retain(|record| matches!(record, Record::Hello(_) | Record::Whois { .. }));
        }
        let envelope = self.envelope(from, to, introduces);
        self.say(&envelope, &records);
        Ok(())
    }

    /// Returns the envelope of the next datagram from an actor. In every second envelope the membership fingerprint
    /// equals the node's, as if the actor had the same member table.
    fn envelope(&mut self, from: Actor, to: Option<BootId>, introduces: bool) -> Envelope {
        self.counter += 1;
        let in_step = self.counter & 1 == 0;
        let membership = if in_step { self.node.membership_fingerprint() as u32 } else { 0xdead_beef };
        // In every third envelope the state fingerprint equals the node's.
        let state = if matches!(self.counter % 3, 0) { self.node.state_root() } else { u64::MAX };
        Envelope { to, introduces, membership, state, ..from.envelope(self.counter) }
    }

    fn say(&mut self, envelope: &Envelope, records: &[Record]) {
        let (bytes, _) = envelope.seal(records, self.node.params().max_datagram());
        self.deliver(envelope, &bytes);
    }

    /// Hands a datagram to the node, and notes the boot ids that it contains.
    fn deliver(&mut self, envelope: &Envelope, bytes: &[u8]) {
        self.starts.push(envelope.from.boot);
        let is_sealed = self.node.sealing().is_some();
        let sections = if is_sealed {
            Sections::check(seal_bytes::sections(bytes))
        } else {
            Datagram::parse(bytes).and_then(|datagram| datagram.open(&envelope.binding()))
        };
        for record in sections.into_iter().flat_map(Record::all) {
            if let Record::Profile(member) = record {
                self.starts.push(member.boot);
            }
        }
        if is_sealed {
            return self.deliver_sealed(envelope, bytes);
        }
        self.fed += 1;
        self.input(Input::Datagram { from: envelope.from.addr, bytes });
    }

    /// Seals a datagram and hands it to the node. The packet counter decides whether it is sealed with a key of the node,
    /// and whether it arrives twice. The node must not process any section of a forged, repeated or unsealed datagram.
    fn deliver_sealed(&mut self, envelope: &Envelope, bytes: &[u8]) {
        let from = envelope.from.addr;
        let (mut sealed, is_authentic) = match envelope.counter % 16 {
            0 => (bytes.to_vec(), false),
            1 => (seal(bytes, envelope, &SECRETS[2]), false),
            2 => (seal(bytes, envelope, &SECRETS[0]), false),
            3..=6 => (seal(bytes, envelope, &SECRETS[1]), true),
            _ => (seal(bytes, envelope, &SECRETS[0]), true),
        };
        if envelope.counter % 16 == 2 {
            let at = sealed.len() / 2;
            sealed[at] ^= 1;
        }
        if is_authentic {
            self.fed += 1;
            self.input(Input::Datagram { from, bytes: &sealed });
            self.drain();
        }
        if !is_authentic || envelope.counter % 16 == 7 {
            let processed = |node: &Node| Kind::ALL.iter().map(|kind| node.counters().received(*kind)).sum::<u64>();
            let before = processed(&self.node);
            self.fed += 1;
            self.input(Input::Datagram { from, bytes: &sealed });
            assert_eq!(processed(&self.node), before, "a section that is not authentic was processed");
        }
    }

    /// Sends a datagram that was truncated, extended or changed in one byte. Its checksum may be corrected afterwards.
    fn something_is_damaged(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let envelope = self.envelope(*u.choose(&CAST[1..])?, Some(CAST[0].boot), u.arbitrary()?);
        let max = self.node.params().max_datagram();
        let (mut bytes, _) = envelope.seal(&generate::records(u, &CAST, 2)?, max);
        generate::damage(u, &envelope, &mut bytes, max)?;
        self.deliver(&envelope, &bytes);
        Ok(())
    }

    /// Lets the receiver of one of the datagrams of the node answer it.
    fn somebody_answers(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        if self.heard.is_empty() {
            return Ok(());
        }
        let at = u.choose_index(self.heard.len())?;
        let (actor, bytes) = self.heard.remove(at);
        let Some(questions) = read_as(actor.boot, &bytes) else { return Ok(()) };
        let mut answers = Vec::new();
        for question in &questions {
            self.answer(u, actor, question, &mut answers)?;
        }
        if !answers.is_empty() {
            let envelope = self.envelope(actor, Some(CAST[0].boot), true);
            self.say(&envelope, &answers);
        }
        Ok(())
    }

    /// Adds the answer of a peer to one record. The script chooses the kind of answer and its values where a peer has a
    /// choice.
    fn answer(
        &self,
        u: &mut Unstructured<'_>,
        actor: Actor,
        question: &Record,
        answers: &mut Vec<Record>,
    ) -> Result<()> {
        match question {
            Record::Ping { nonce } | Record::Leave { nonce, .. } => answers.push(Record::Ack { nonce: *nonce }),
            Record::PingRequest { nonce, .. } if u.arbitrary()? => answers.push(Record::Ack { nonce: *nonce }),
            Record::PingRequest { nonce, .. } => {
                let reason = *u.choose(&[NackReason::Silent, NackReason::Refused, NackReason::Unknown])?;
                answers.push(Record::Nack { nonce: *nonce, reason });
            }
            Record::Hello(hello) => answers.push(Record::Cookie(Cookie {
                nonce: hello.nonce,
                cookie: 7,
                uptime_ms: u.arbitrary()?,
                is_ready: true,
                is_founder: false,
                status: *u.choose(SeedStatus::ALL)?,
                held: generate::held(u, &CAST)?,
                members: 1,
                end: 2,
                observed: CAST[0].addr,
            })),
            Record::PageRequest { nonce, cursor, .. } => {
                // Every second page claims to contain all remaining members, so that the node's walk through the member
                // list can end.
                let whole = self.counter & 1 == 0;
                let next = if whole { u32::MAX } else { cursor.saturating_add(1) };
                answers.push(Record::Page { nonce: *nonce, cursor: *cursor, next, end: u32::MAX });
                answers.push(generate::record(u, &CAST, Kind::Profiles)?);
            }
            Record::Cookie(cookie) => answers.push(Record::PageRequest {
                nonce: cookie.nonce,
                cookie: cookie.cookie,
                cursor: u.int_in_range(0..=cookie.end)?,
                pages: u.int_in_range(1..=9)?,
            }),
            Record::Sums(_) => answers.push(generate::record(u, &CAST, Kind::Listing)?),
            Record::StateSums { .. } => answers.push(generate::record(u, &CAST, Kind::StateListing)?),
            Record::StateWant(want) => answers.push(generate::state_page(u, want.owner, want.life.max(1))?),
            Record::StateListing { logs, .. } => answers.extend(
                logs.iter()
                    .map(|log| Record::StateWant(StateWant { owner: log.owner, life: log.life.into(), after: 0 })),
            ),
            Record::Averages { tone: Tone::Question { picked }, numbers } => {
                answers.push(Record::Averages { tone: Tone::Answer { picked: *picked }, numbers: numbers.clone() })
            }
            Record::Survey { nonce, .. } => {
                let progress = Progress { complete: u.int_in_range(0..=9)?, ..Progress::default() };
                answers.push(Record::Surveyed {
                    nonce: *nonce,
                    progress,
                    readiness: bruit::internals::wire::ReadyStatus::Ready,
                });
            }
            Record::StateWalk { nonce, from, .. } => {
                let to = if u.arbitrary()? { StatePoint::END } else { StatePoint { after: from.after + 1, ..*from } };
                answers.push(Record::StateSpan { nonce: *nonce, from: *from, to, part: 1, parts: 1 });
                answers.push(self.page_of_somebody(u)?);
            }
            Record::Want(id) if *id == actor.id() => {
                answers.push(generate::record(u, &CAST, Kind::Profiles)?);
            }
            Record::RumorSync { nonce, from } => {
                let mut page = generate::record(u, &CAST, Kind::RumorPage)?;
                if let Record::RumorPage { nonce: n, first, last, digests } = &mut page {
                    (*n, *first) = (*nonce, *from);
                    digests.retain(|digest| (*first..=*last).contains(&digest.origin));
                    *last = (*last).max(*first);
                }
                answers.push(page);
            }
            Record::RumorWant(ids) => {
                for sequence in (ids.base + 1..=ids.last()).take(u.int_in_range(0..=4)?) {
                    let mut rumor = generate::record(u, &CAST, Kind::Rumors)?;
                    if let Record::Rumor(heard) = &mut rumor {
                        heard.id = RumorId { origin: ids.origin, boot: ids.boot, sequence };
                    }
                    answers.push(rumor);
                }
            }
            Record::Rumor(heard) if heard.asks => answers.push(Record::Feedback(RumorIds {
                origin: heard.id.origin,
                boot: heard.id.boot,
                base: heard.id.sequence - 1,
                count: 1 + heard.more.len() as u32,
                grafts: false,
            })),
            Record::Want(_)
            | Record::Rumor(_)
            | Record::Digest(_)
            | Record::Feedback(_)
            | Record::RumorPage { .. }
            | Record::Ack { .. }
            | Record::Nack { .. }
            | Record::Claim(_)
            | Record::Profile(_)
            | Record::Page { .. }
            | Record::Whois { .. }
            | Record::Listing { .. }
            | Record::StatePage { .. }
            | Record::StateSpan { .. }
            | Record::Surveyed { .. }
            | Record::Averages { tone: Tone::Answer { .. } | Tone::Notice | Tone::End, .. }
            | Record::Unknown(_) => {}
        }
        Ok(())
    }

    /// Advances time to the next deadline of the node, or by up to 18 minutes (2^40 ns). Then hands in a tick.
    fn time_passes(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let deadline = self.node.poll_timeout().filter(|at| *at > self.now);
        self.now = match deadline {
            Some(at) if u.ratio(3, 4)? => at,
            Some(_) | None => self.now + Span::nanos(1 << u.int_in_range(0..=40)?),
        };
        // Long work takes a tick for each step.
        let is_done = (0..64).any(|_| {
            self.input(Input::Tick);
            self.node.poll_timeout().is_none_or(|at| at > self.now)
        });
        assert!(is_done, "the ticks at {:?} do not end", self.now);
        Ok(())
    }

    /// Hands an input to the node, which may refuse it.
    fn input(&mut self, input: Input<'_>) {
        let (generation, before) = self.own_watermark();
        let written = self.node.counters().state_written;
        let _refused = self.node.handle_input(self.now, input);
        let written = self.node.counters().state_written - written;
        let (now_in, complete) = self.own_watermark();
        if now_in == generation {
            // Each write of the node takes one version, and nothing else does. Only the first write may skip versions,
            // to exceed those that other nodes have of this owner.
            assert!(
                complete >= before + if self.has_durable { 0 } else { written } && (written > 0 || complete == before),
                "{before} and {written}: {complete}"
            );
        }
    }

    /// Returns the node's generation, and the version of its last write in this generation.
    fn own_watermark(&self) -> (u32, u64) {
        let me = self.node.me();
        (me.incarnation.generation(), self.node.watermark(me.id, me.incarnation.generation()))
    }

    /// Takes out all datagrams and all changes of the member table, as the contract of [`Node`] requires.
    fn drain(&mut self) {
        let max = self.node.params().max_datagram();
        for sent in 0.. {
            let Some(transmit) = self.node.poll_transmit(self.now, &mut self.buf) else { break };
            assert!(sent < DRAIN_MAX, "draining does not end");
            assert!(transmit.len <= max, "{} bytes left for {}", transmit.len, transmit.to);
            self.hear(transmit.to, self.buf[..transmit.len].to_vec());
        }
        while let Some((place, member)) = self.node.poll_changed() {
            match member.map(|m| (m.id, m.incarnation)) {
                Some(entry) => self.copy.insert(place, entry),
                None => self.copy.remove(&place),
            };
        }
    }

    fn read_events(&mut self) {
        let events: Vec<Event> = core::iter::from_fn(|| self.node.poll_event()).collect();
        // Each of the two queues may add a marker.
        let limits = self.node.params().limits();
        assert!(events.len() <= (limits.events + limits.rumors) as usize + 2, "{} events", events.len());
        let forgotten = self.node.counters().origins_forgotten;
        if forgotten != self.rumors.forgotten || self.rumors.unread {
            self.rumors = Rumors { forgotten, ..Rumors::default() };
        } else {
            events.iter().for_each(|event| self.rumors.note(event));
            events.iter().for_each(|event| self.can_be_read(event));
        }
    }

    /// Checks that the payload of a rumor can be read when its event is read. It may be missing only if one input
    /// brought so many rumors that the store is full.
    fn can_be_read(&self, event: &Event) {
        let Event::Rumor(rumor) = event else { return };
        let payload = self.node.rumor(rumor);
        let used = |what| self.node.usage().into_iter().find(|(name, ..)| *name == what).map_or(0, |(_, used, _)| used);
        let limits = self.node.params().limits();
        let full =
            used("rumors") == limits.rumors || used("rumor_bytes") + 2 * limits.rumor_payload > limits.rumor_bytes;
        assert!(payload.map_or(full, |payload| payload.len() == usize::from(rumor.len)), "{}: {payload:?}", rumor.id);
        let retained = self.node.retained(self.now, rumor.id).map(|(_, payload)| payload);
        assert_eq!(payload, retained, "{}", rumor.id);
    }

    /// Checks that the receiver can read a datagram of the node, and keeps the datagram to be answered.
    fn hear(&mut self, to: core::net::SocketAddr, bytes: Vec<u8>) {
        let header = Datagram::parse(&bytes).expect("a header of the node's").header;
        assert_eq!(header.sender, CAST[0].id(), "a node speaks in its own name");
        assert_eq!(header.cluster, ClusterKey::from_label(LABEL).tag());
        let readable = header.receiver.is_none() || self.starts.iter().any(|boot| read_as(*boot, &bytes).is_some());
        assert!(readable, "bound to a start that nobody has ever spoken of");
        let Some(actor) = CAST.into_iter().find(|a| a.addr == to) else { return };
        if self.heard.len() == HEARD_MAX {
            self.heard.remove(0);
        }
        self.heard.push((actor, bytes));
    }

    /// Checks the invariants that hold after each step.
    fn check(&mut self) {
        self.node.check_invariants();
        let me = self.node.me();
        let [anna, ..] = CAST;
        // Only the node itself changes its own record.
        assert_eq!((me.id, me.boot, me.addr, me.name), (anna.id(), anna.boot, anna.addr, anna.name));
        assert_eq!((me.zone, me.tags().collect::<Vec<_>>()), ("z", vec![("role", "db")]));
        let is_member = matches!(self.node.phase(), Phase::Joined | Phase::Leaving);
        if is_member {
            assert!(me.incarnation > Incarnation::default() && me.incarnation >= self.number, "{:?}", me.incarnation);
            assert_eq!(me.state.is_up(), self.node.phase() == Phase::Joined);
        }
        // A node that gives up its name starts again without an incarnation.
        self.number = if is_member { me.incarnation } else { Incarnation::default() };
        for (name, used, max) in self.node.usage() {
            assert!(used <= max, "{name}: {used} of {max}");
        }
        let members: Vec<_> = self.node.members().map(|m| (m.id, m.incarnation)).collect();
        assert!(members.len() <= self.node.params().limits().members as usize);
        assert_eq!(members[0].0, anna.id(), "the node itself comes first");
        for member in self.node.members() {
            assert_eq!(NodeId::from_name(member.name), member.id);
            assert_eq!(self.node.member(member.id).map(|m| m.boot), Some(member.boot), "found by its id, and once");
        }
        let mut copied: Vec<_> = self.copy.values().copied().collect();
        let mut listed = members;
        copied.sort_unstable();
        listed.sort_unstable();
        assert_eq!(copied, listed, "following the changes gives the table");
        assert_eq!(self.node.counters().datagrams_received, self.fed);
        self.check_state();
    }

    fn check_state(&self) {
        let limits = self.node.params().limits();
        let (keys, owners, bytes) = self.node.state_used();
        // The store has room for twice as many keys and bytes as one node may write. It may have one owner for each of
        // these keys, in addition to the configured number of owners.
        assert!(keys <= 2 * limits.state_keys && bytes <= 2 * limits.state_bytes as usize);
        assert!(owners <= limits.state_owners + 2 * limits.state_keys);
        assert_eq!(self.node.state_root(), self.node.state_root_anew(), "the root is the sum over what counts");
        let mut place = 0;
        while let Some((at, view)) = self.node.next_state_from(self.now, place) {
            place = at + 1;
            if !view.shared {
                let found = self.node.state(self.now, view.owner, view.key);
                assert_eq!(found, Some(view), "found by its key, and once");
            }
        }
    }
}

/// Returns the records of a datagram of the node, as the process with this boot id reads them. Returns `None` if the
/// datagram is bound to another process, or broken.
fn read_as(start: BootId, bytes: &[u8]) -> Option<Vec<Record>> {
    let datagram = Datagram::parse(bytes).ok()?;
    let binding = Envelope { to: datagram.header.receiver.map(|_| start), ..CAST[0].envelope(0) }.binding();
    let Some(id) = datagram.sealed_by() else { return Some(Record::all(datagram.open(&binding).ok()?)) };
    let key = SECRETS.iter().map(Key::from_bytes).find(|key| key.id() == id)?;
    let mut room = vec![0; bytes.len()];
    let sections = datagram.unseal(&binding, &key, &mut room)?;
    Some(Record::all(Sections::check(sections).ok()?))
}
