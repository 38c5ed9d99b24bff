//! Feeds a node arbitrary sections of questions while its program asks, replies and cancels. The node must not panic,
//! must hand out no question twice, and must end each of its own.

use std::collections::BTreeSet;
use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{MIN_MAX_DATAGRAM, Sections, Writer};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{
    Config, Identity, Instant, Limits, Name, Node, Params, Profile, QUESTION_PAYLOAD_MAX, Question, QuestionEvent,
    QuestionId, QuestionLimits, Span, Topic,
};

use super::voters::profile;
use super::{DRAIN_MAX, SECRETS, STEPS_MAX};
use crate::cast::{Actor, CAST, LABEL};
use crate::envelope::Envelope;
use crate::reseal::{CHECK, reseal};
use crate::seal_bytes::{self, seal};

const TOPICS: [&str; 3] = ["a", "bruit.b", "without handler"];
const LENGTHS: [usize; 8] = [0, 1, 1, 9, 1_024, 1_025, 2_048, QUESTION_PAYLOAD_MAX];
static PAYLOAD: [u8; QUESTION_PAYLOAD_MAX] = [7; QUESTION_PAYLOAD_MAX];

/// A node and its program.
struct Program {
    node: Node,
    open: BTreeSet<QuestionId>,
    taken: Vec<QuestionId>,
    /// The numbers of questions and of answers that have come from other members.
    reached: [u32; 2],
}

/// An exchange of which the node has sent a section.
#[derive(Clone, Copy)]
struct Heard {
    peer: Actor,
    /// The node's number and the peer's.
    numbers: [u64; 2],
}

/// Runs the script in `input`. With `sealed`, a second node gets the same sections sealed: the script learns the numbers
/// of exchanges only from the first. Returns how many questions and answers of other members the last node has handed out.
pub fn run(input: &[u8], sealed: bool) -> [u32; 2] {
    let mut programs: Vec<Program> = (0..=u8::from(sealed)).map(|nth| Program::new(nth == 1)).collect();
    let (mut u, mut now, mut heard) = (Unstructured::new(input), Instant::ZERO, Vec::new());
    for counter in 1..STEPS_MAX as u64 {
        if u.is_empty() || step(&mut u, &mut programs, (&mut now, counter), &heard).is_err() {
            break;
        }
        programs.iter_mut().for_each(|program| program.drain(now, &mut heard));
    }
    for program in &mut programs {
        program.drain(now + Span::secs(10), &mut heard);
        assert!(program.open.is_empty(), "each question ends by its deadline");
    }
    programs.last().map_or([0; 2], |program| program.reached)
}

fn step(
    u: &mut Unstructured<'_>,
    all: &mut [Program],
    (now, counter): (&mut Instant, u64),
    heard: &[Heard],
) -> Result<()> {
    let (payload, nth) = (&PAYLOAD[..*u.choose(&LENGTHS)?], usize::from(u.arbitrary::<u8>()?));
    match u.int_in_range(0..=15)? {
        0 => *now += Span::millis(1 << (nth % 12)),
        1 | 2 => {
            let new = if nth % 4 == 0 { Question::message } else { Question::new };
            let question = new(TOPICS[nth % 3], payload).timeout(Duration::from_millis(20 * nth as u64));
            all.iter_mut().for_each(|program| program.open.extend(program.node.ask(*now, &question)));
        }
        3 | 4 => all.iter_mut().for_each(|program| program.reply(*now, nth, payload)),
        5 => {
            for program in all {
                program.open.pop_first().into_iter().for_each(|id| program.node.cancel_question(*now, id));
            }
        }
        _ => {
            let invented = Heard { peer: *u.choose(&CAST[1..])?, numbers: [u.arbitrary::<u8>()?.into(), counter] };
            let about = heard.iter().rev().nth(nth % 5).copied().unwrap_or(invented);
            let (from, to) = (about.peer, Some(CAST[0].boot));
            let envelope = Envelope { from, to, introduces: true, counter, membership: 0, state: 0 };
            let plain = datagram(u, &envelope, about, payload.len())?;
            for (program, bytes) in all.iter_mut().zip([plain.clone(), seal(&plain, &envelope, &SECRETS[0])]) {
                program.node.receive(*now, from.addr, &bytes);
            }
        }
    }
    Ok(())
}

/// Returns a datagram with the profile of its sender and a section about an exchange. Some have a changed byte.
fn datagram(u: &mut Unstructured<'_>, envelope: &Envelope, about: Heard, len: usize) -> Result<Vec<u8>> {
    let ([to, from], whole) = (about.numbers.map(u64::to_le_bytes), (len as u32).to_le_bytes());
    let (kind, mut body) = match u.int_in_range(0..=3)? {
        0 => {
            let topic = Topic::new(u.choose(&TOPICS)?).as_u64().to_le_bytes();
            let rest = [0, u.arbitrary()?, 0, 0, u.int_in_range(1..=255)?, 0, u.int_in_range(0..=1)?, 0];
            (ExtensionKind::QuestionOffer, [&envelope.counter.to_le_bytes()[..], &topic, &whole, &rest].concat())
        }
        1 => {
            let status: u8 = u.int_in_range(0..=9_u8)?.saturating_sub(4);
            let wanted: u64 = if status == 0 { u.arbitrary()? } else { 0 };
            (ExtensionKind::QuestionStatus, [&to[..], &from, &wanted.to_le_bytes(), &[status, 0, 0, 0]].concat())
        }
        _ => {
            let index = u.int_in_range(0..=len.saturating_sub(1) / 1_024)?;
            let bytes = &PAYLOAD[..(len - index * 1_024).min(1_024)];
            (ExtensionKind::QuestionPiece, [&to[..], &from, &whole, &[index as u8, 0, 0, 0], bytes].concat())
        }
    };
    if u.int_in_range(0..=15)? == 15 {
        let at = u.choose_index(body.len().min(28))?;
        body[at] ^= u.arbitrary::<u8>()?;
    }
    let mut bytes = vec![0; MIN_MAX_DATAGRAM];
    let mut writer = Writer::new(&mut bytes, MIN_MAX_DATAGRAM, &envelope.header()).expect("room");
    assert!(profile(u, envelope.from)?.write(&mut writer), "there is room");
    let end = writer.finish(&envelope.binding()) - CHECK;
    let mut bytes = [&bytes[..end], &[kind.code(), 1], &(body.len() as u16).to_le_bytes(), &body, &[0; CHECK]].concat();
    reseal(&mut bytes, envelope);
    Ok(bytes)
}

impl Program {
    fn new(sealed: bool) -> Self {
        let mut limits = QuestionLimits::default();
        (limits.asked, limits.handled) = (3, 4);
        let params =
            Params::new(&Config::new(Profile::Local), &Limits::for_members(5)).expect("good limits").unsealed();
        let mut params = params.with_questions(limits).expect("in range");
        if sealed {
            let keys = Keyring::new([Key::from_bytes(&SECRETS[0])]).expect("a key");
            params = params.with_sealing(Sealing::new(keys)).expect("short rumors");
        }
        let (name, Actor { addr, boot, .. }) = (Name::new(CAST[0].name).expect("a good name"), CAST[0]);
        let identity = Identity { name, cluster: LABEL, addr, boot, zone: "", tags: &[] };
        let mut node = Node::new(params, &identity, 1, Instant::ZERO).expect("a good identity");
        node.join(Instant::ZERO, &[]).expect("a fresh node may join");
        TOPICS[..2].iter().for_each(|topic| node.answer(topic).expect("room"));
        Self { node, open: BTreeSet::new(), taken: Vec::new(), reached: [0; 2] }
    }

    /// Answers or declines one of the last questions, which may have a reply already.
    fn reply(&mut self, now: Instant, nth: usize, answer: &[u8]) {
        let Some(&id) = self.taken.iter().rev().nth(nth % 3) else { return };
        if nth & 7 == 0 || self.node.reply(now, id, answer).is_err() {
            self.node.decline(now, id);
        }
    }

    /// Runs the timers, and takes all datagrams and events.
    fn drain(&mut self, now: Instant, heard: &mut Vec<Heard>) {
        self.node.tick(now);
        let mut buf = [0; MIN_MAX_DATAGRAM];
        for sent in 0.. {
            let Some(transmit) = self.node.poll_transmit(now, &mut buf) else { break };
            assert!(sent < DRAIN_MAX, "the node never stops sending");
            let Some(peer) = CAST.into_iter().find(|actor| actor.addr == transmit.to) else { continue };
            if self.node.sealing().is_none() {
                heard.extend(numbers(&buf[..transmit.len]).map(|numbers| Heard { peer, numbers }));
            }
        }
        while let Some(event) = self.node.poll_question(now) {
            if let QuestionEvent::Asked { id, from, .. } = event {
                assert!(!self.taken.contains(&id), "{id:?} is handed out twice");
                self.taken.push(id);
                self.reached[0] += u32::from(from.as_str() != CAST[0].name);
            } else if let QuestionEvent::Answered { id, from, answer, remaining, .. } = event {
                assert!(
                    if remaining == 0 { self.open.remove(&id) } else { self.open.contains(&id) },
                    "{id:?} has ended"
                );
                self.reached[1] += u32::from(answer.is_ok() && from.as_str() != CAST[0].name);
            }
        }
        self.node.check_invariants();
    }
}

/// Returns the node's number and its peer's, if a datagram of the node is about a question.
fn numbers(datagram: &[u8]) -> Option<[u64; 2]> {
    let sections = Sections::check(seal_bytes::sections(datagram)).expect("the node writes valid sections");
    bruit::internals::extensions::check(sections).expect("and valid values");
    let section = sections.extensions().next()?;
    let word = |at: usize| section.body[at..].first_chunk().copied().map(u64::from_le_bytes);
    match ExtensionKind::from_code(section.code)? {
        ExtensionKind::QuestionOffer => Some([word(0)?, 1]),
        ExtensionKind::QuestionPiece | ExtensionKind::QuestionStatus => Some([word(8)?, word(0)?]),
        _ => None,
    }
}
