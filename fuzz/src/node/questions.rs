//! Feeds a node arbitrary sections of questions while its program asks, replies and cancels. The node must not panic,
//! must hand out no question twice, and must end each of its own.

use std::collections::BTreeSet;
use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{MIN_MAX_DATAGRAM, Sections};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{
    Config, Instant, Limits, Node, Params, Profile, QUESTION_PAYLOAD_MAX, Question, QuestionEvent, QuestionId,
    QuestionLimits, Span,
};

use super::{DRAIN_MAX, SECRETS, STEPS_MAX, new_node};
use crate::common::cast::{Actor, CAST};
use crate::common::generate::extensions::{QUESTION_TOPICS as TOPICS, profile, question};
use crate::common::seal_bytes::{self, seal};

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
            let (from, envelope) = (about.peer, about.peer.envelope(counter));
            let (section, profile) = (question(u, counter, about.numbers, payload.len())?, profile(u, from)?);
            let mut plain = envelope.write(MIN_MAX_DATAGRAM, |writer| assert!(profile.write(writer), "there is room"));
            envelope.append(&mut plain, &section);
            for (program, bytes) in all.iter_mut().zip([plain.clone(), seal(&plain, &envelope, &SECRETS[0])]) {
                program.node.receive(*now, from.addr, &bytes);
            }
        }
    }
    Ok(())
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
        let mut node = new_node(params, CAST[0].boot, Instant::ZERO);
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
