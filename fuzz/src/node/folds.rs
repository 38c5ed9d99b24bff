//! Feeds a node with a small store arbitrary pages of writers' logs and checkpoints, and the sections of folds and
//! surveys. In between, the node writes shared keys, members come and go, and the node restarts from its snapshot. It
//! must not panic, must stop sending after each input, and must be able to restore each of its snapshots.

use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{Binding, Datagram, MIN_MAX_DATAGRAM, Writer};
use bruit::{
    BootId, Class, Config, Counters, Input, Instant, Limits, MergeRule, Node, Params, Profile, SharedOp, SharedWrite,
    Span, Stamp, Write,
};
use bruit_sim::{Envelope, Writable};

use super::{DRAIN_MAX, STEPS_MAX, new_node};
use crate::common::cast::{Actor, CAST};
use crate::common::generate::extensions::{profile, section};
use crate::common::generate::pages::{self, KEYS, Pages};
use crate::common::record::Record;

/// The maximum number of timers that one step runs.
const TICKS_MAX: usize = 100;

/// The events that a script has caused.
#[derive(Default)]
pub struct Reached {
    pub counters: Counters,
    pub checkpoints: u64,
    /// The numbers of requests and of votes that the node has sent.
    pub requests: u64,
    pub votes: u64,
    pub restores: u64,
}

/// How an actor answers the node.
#[derive(Clone, Copy, PartialEq)]
enum Manner {
    Silent,
    /// It answers pings, and confirms each fold.
    Confirms,
    /// It answers pings, and answers each request for a fold with one of its own.
    Competes,
}

struct Stage {
    node: Node,
    now: Instant,
    counter: u64,
    pages: Pages,
    manners: [Manner; CAST.len()],
    /// The last request of the node for a fold. Its digest lets an actor lead a fold that the node confirms.
    request: [u8; 32],
    /// The nonce of the node's last survey.
    nonce: [u8; 4],
    /// The snapshot that is being written, and the last one that was stored.
    written: Vec<u8>,
    stored: Vec<u8>,
    /// Whether snapshots are stored when they are due, and not only when the script says so.
    is_disk_quick: bool,
    reached: Reached,
}

/// Runs the script in `input`.
pub fn run(input: &[u8]) -> Reached {
    let mut u = Unstructured::new(input);
    let Ok(mut stage) = Stage::new(&mut u) else { return Reached::default() };
    for _ in 0..STEPS_MAX {
        if u.is_empty() || stage.step(&mut u).is_err() {
            break;
        }
        stage.drain();
        stage.check();
    }
    stage.count();
    stage.reached
}

impl Stage {
    fn new(u: &mut Unstructured<'_>) -> Result<Self> {
        let limits = Limits {
            state_owners: *u.choose(&[2, 4, 40])?,
            state_keys: *u.choose(&[16, 16, 40])?,
            state_bytes: *u.choose(&[2_400, 2_400, 24_000])?,
            state_value: *u.choose(&[8, 32, 50, 70, 200, 200])?,
            rumors: 64,
            rumor_bytes: 32 << 10,
            ..Limits::for_members(5)
        };
        let (down_retention, tombstone_retention) = (Duration::from_secs(10), Duration::from_secs(3));
        let config = Config { down_retention, tombstone_retention, ..Config::new(Profile::Local) };
        let mut node =
            new_node(Params::new(&config, &limits).expect("good limits").unsealed(), CAST[0].boot, Instant::ZERO);
        if u.ratio(3, 4)? {
            node.keep_snapshots();
        }
        node.note_new_address();
        node.handle_input(Instant::ZERO, Input::Join(&[])).expect("a fresh node may join");
        node.handle_input(Instant::ZERO, Input::Watch(b"")).expect("there is room");
        Ok(Self {
            node,
            now: Instant::ZERO,
            counter: 0,
            pages: Pages::new(&CAST, u.arbitrary()?),
            manners: [*u.choose(&[Manner::Confirms, Manner::Confirms, Manner::Competes])?; CAST.len()],
            request: [0; 32],
            nonce: [0; 4],
            written: Vec::new(),
            stored: Vec::new(),
            is_disk_quick: u.arbitrary()?,
            reached: Reached::default(),
        })
    }

    fn step(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let nth = u.int_in_range(1..=CAST.len() - 1)?;
        let from = CAST[nth];
        match u.int_in_range(0..=31)? {
            0..=10 => {
                let page = self.pages.page(u, &self.node)?;
                self.say(from, |writer| page.push(writer), &[]);
            }
            11..=17 => self.write_shared(u)?,
            18..=22 => self.pass(Span::millis(1 << u.int_in_range(0..=13)?)),
            23 | 24 => {
                let profile = profile(u, from)?;
                self.say(from, |writer| profile.write(writer), &[]);
            }
            25 => self.manners[nth] = *u.choose(&[Manner::Silent, Manner::Confirms, Manner::Competes])?,
            26 | 27 => {
                let section = self.pages.fold_section(u, self.request, self.nonce)?;
                self.say(from, |_| true, &section);
            }
            28 | 29 => self.store(u.int_in_range(1..=40)?, u.ratio(7, 8)?),
            30 if u.ratio(1, 3)? => self.restart(u)?,
            _ => self.command(u, from)?,
        }
        Ok(())
    }

    fn write_shared(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        let (key, rule) = pages::key_and_rule(u)?;
        let value = &[u.int_in_range(0..=3)?; 40][..*u.choose(&[0, 1, 1, 1, 8, 40])?];
        let op = match rule {
            _ if u.ratio(1, 4)? => SharedOp::Unset,
            MergeRule::Counter => SharedOp::Add(*u.choose(&[1, -1, i64::MAX, i64::MIN])?),
            MergeRule::Set if u.arbitrary()? => SharedOp::Remove(value),
            MergeRule::Set => SharedOp::Insert(value),
            MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => SharedOp::Set(value),
        };
        let wall_ms = if u.ratio(1, 64)? { u64::MAX } else { u.int_in_range(0..=6_000)? };
        let write = SharedWrite { key, op, rule: u.ratio(3, 4)?.then_some(rule), class: Class::Normal, wall_ms };
        let ttl = Span::millis(1 << u.int_in_range(0..=12)?);
        let _may_be_refused = match u.int_in_range(0..=7)? {
            0 | 1 if rule.replaces() => self.node.write_shared_with_ttl(self.now, &write, ttl),
            2 => self.node.write_shared_beside(self.now, &write, u.ratio(1, 4)?.then_some(ttl)),
            _ => self.node.handle_input(self.now, Input::WriteShared(write)),
        };
        let (owner, generation, version) = self.node.last_write();
        self.pages.note(Stamp { owner, life: generation, version });
        Ok(())
    }

    fn command(&mut self, u: &mut Unstructured<'_>, about: Actor) -> Result<()> {
        let (key, value) = (*u.choose(&KEYS)?, u.ratio(2, 3)?.then_some(&b"v"[..]));
        let own = Write { key, value, class: Class::Normal, durable: u.arbitrary()?, ttl: None };
        let _may_be_refused = match u.int_in_range(0..=31)? {
            0 => self.node.handle_input(self.now, Input::LeaveAtOnce),
            1 | 2 => self.node.handle_input(self.now, Input::ResetState),
            3..=8 => self.node.handle_input(self.now, Input::Remove(about.id())),
            9..=13 => self.node.survey(self.now, self.pages.stamp(u)?),
            14..=18 => self.node.survey_stored(self.now, self.pages.stamp(u)?),
            _ => self.node.handle_input(self.now, Input::Write(own)),
        };
        Ok(())
    }

    /// Hands the node a datagram with what `write` writes, and then the bytes of a further section.
    fn say(&mut self, from: Actor, write: impl FnOnce(&mut Writer<'_>) -> bool, section: &[u8]) {
        self.counter += 1;
        let (to, membership) = (Some(self.node.me().boot), self.node.membership_fingerprint() as u32);
        let state = self.node.state_root();
        let envelope = Envelope { to, membership, state, ..from.envelope(self.counter) };
        let mut bytes = envelope.write(MIN_MAX_DATAGRAM, |writer| {
            assert!(Record::Ack { nonce: 0 }.push(writer));
            let _may_be_too_long = write(writer);
        });
        envelope.append(&mut bytes, section);
        self.node.handle_input(self.now, Input::Datagram { from: from.addr, bytes: &bytes }).expect("no command");
    }

    /// Runs the timers of the node for a while.
    fn pass(&mut self, span: Span) {
        let end = self.now + span;
        for _ in 0..TICKS_MAX {
            let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) else {
                self.now = end;
                return;
            };
            self.now = self.now.max(due);
            self.node.handle_input(self.now, Input::Tick).expect("no command");
            if self.is_disk_quick && self.node.snapshot_due().is_some_and(|due| due <= self.now) {
                self.store(DRAIN_MAX, true);
            }
            self.drain();
        }
    }

    /// Takes the datagrams of the node, and lets the actors answer them.
    fn drain(&mut self) {
        let mut buf = vec![0; self.node.params().max_datagram()];
        for _ in 0..DRAIN_MAX {
            let Some(transmit) = self.node.poll_transmit(self.now, &mut buf) else { return };
            let receiver = (1..CAST.len()).find(|nth| CAST[*nth].addr == transmit.to);
            if let Some(nth) = receiver.filter(|nth| self.manners[*nth] != Manner::Silent) {
                self.answer(CAST[nth], self.manners[nth], &buf[..transmit.len]);
            }
        }
        panic!("the node never stops sending");
    }

    fn answer(&mut self, actor: Actor, manner: Manner, bytes: &[u8]) {
        let datagram = Datagram::parse(bytes).expect("a header of the node");
        let (cluster, receiver) = (self.node.cluster(), datagram.header.receiver.map(|_| actor.boot));
        let binding = Binding { cluster, sender: self.node.me().boot, receiver, counter_high: 0 };
        let sections = datagram.open(&binding).expect("a datagram of the node");
        for record in Record::all(sections) {
            if let Record::Ping { nonce } = record {
                self.say(actor, |writer| Record::Ack { nonce }.push(writer), &[]);
            }
        }
        for sent in sections.extensions() {
            match ExtensionKind::from_code(sent.code) {
                Some(ExtensionKind::FoldRequest) => {
                    self.reached.requests += 1;
                    self.request.copy_from_slice(sent.body);
                    let answer = if manner == Manner::Competes {
                        self.request[0] ^= 1;
                        section(ExtensionKind::FoldRequest, 1, &[&self.request])
                    } else {
                        section(ExtensionKind::FoldVote, 1, &[&sent.body[..4], &[0; 13]])
                    };
                    self.say(actor, |_| true, &answer);
                }
                Some(ExtensionKind::FoldVote) => self.reached.votes += 1,
                Some(ExtensionKind::SurveyOfLogs) => self.nonce.copy_from_slice(&sent.body[..4]),
                _ => {}
            }
        }
    }

    /// Takes up to this many parts of a snapshot.
    fn store(&mut self, parts: usize, succeeds: bool) {
        self.node.request_snapshot();
        let mut buf = [0; 200];
        for _ in 0..parts {
            let Some(part) = self.node.poll_snapshot(self.now, self.now.as_nanos() / 1_000_000, &mut buf) else {
                return;
            };
            if part.is_first {
                self.written.clear();
            }
            self.written.extend_from_slice(&buf[..part.len]);
            if !succeeds {
                return self.node.snapshot_failed(self.now, None);
            } else if part.is_last {
                self.stored.clone_from(&self.written);
                return self.node.snapshot_stored(self.now);
            }
        }
    }

    /// Starts another process from the last stored snapshot.
    fn restart(&mut self, u: &mut Unstructured<'_>) -> Result<()> {
        self.now += Span::millis(1 << u.int_in_range(0..=14)?);
        self.count();
        let boot = BootId::from_u64(self.node.me().boot.as_u64() + 0x0001_0001_0001_0001);
        self.node = new_node(self.node.params().clone(), boot, self.now);
        if !self.stored.is_empty() {
            self.reached.restores += 1;
            self.node.restore(self.now, self.now.as_nanos() / 1_000_000, &self.stored).expect("its own snapshot");
        }
        self.node.note_new_address();
        self.node.handle_input(self.now, Input::Join(&[])).expect("a fresh node may join");
        Ok(())
    }

    /// Reads everything that a program can read, and checks the invariants.
    fn check(&mut self) {
        assert!((0..DRAIN_MAX).any(|_| self.node.poll_event().is_none()), "the events never end");
        assert!((0..DRAIN_MAX).any(|_| self.node.poll_notice().is_none()), "the notices never end");
        self.node.check_invariants();
        assert_eq!(self.node.state_root(), self.node.state_root_anew());
        for key in KEYS {
            let is_counted = self.node.shared_contributions(key).any(|contribution| !contribution.dominated);
            assert_eq!(self.node.shared(key).is_some(), is_counted);
            assert!(is_counted || self.node.shared_elements(key).count() == 0);
        }
    }

    /// Adds the counts of the present process.
    fn count(&mut self) {
        self.reached.counters += self.node.counters();
        self.reached.checkpoints += self.node.folding().checkpoints;
    }
}
