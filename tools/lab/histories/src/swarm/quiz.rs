//! Plays the programs that ask and answer questions in a random history, and has each outcome judged.

use std::collections::BTreeMap;

use bruit::internals::{NodeHooks, ParamsFields, Rng, audience_of};
use bruit::wire::State;
use bruit::{
    BootId, Event, Instant, Name, Node, QUESTION_PAYLOAD_MAX, Question, QuestionError, QuestionEvent, QuestionId, Span,
    Unanswered,
};
use bruit_sim::HostId;

use crate::check::questions::{Facts, Inquiry, Target};
use crate::check::{CheckedWorld, Excuse, Promise, disquiet};

/// One topic of each lane.
const TOPICS: [&str; 2] = ["quiz", "bruit.quiz"];
/// The timeout within which all members of a calm cluster must answer.
pub(super) const PATIENCE: Span = Span::secs(30);
/// With a lower budget, a few long questions to all members need more datagrams than [`PATIENCE`] permits.
const AMPLE_DATAGRAMS_PER_SECOND: u32 = 1_000;
/// The times between two looks of the programs at their nodes: while a question is open, and otherwise.
const PAUSES: (Span, Span) = (Span::millis(20), Span::millis(500));
/// Every host with this index modulo 5 has no handler.
const WITHOUT_HANDLER: usize = 3;
/// Hosts whose index leaves this remainder of 3 handle only one question on the first topic at a time.
const WITH_FEW_HANDLERS: usize = 1;

/// A question whose asker waits.
#[derive(Debug)]
struct Open {
    /// The index of its [`Inquiry`], with which its payload begins.
    number: usize,
    host: HostId,
    asked_at: Instant,
    /// The deadline by the asker's clock.
    deadline: Instant,
    /// The time at which the asker loses interest.
    cancel_at: Option<Instant>,
    /// The processes at the start, as long as the cluster has been calm since.
    calm_with: Option<Vec<BootId>>,
    /// The reason why members may be silent nevertheless.
    excuse: Option<Excuse>,
}

/// A reply that a handler still has to give.
#[derive(Debug)]
struct Reply {
    at: Instant,
    process: (HostId, BootId),
    id: QuestionId,
    answer: Option<Vec<u8>>,
}

/// An owned [`QuestionEvent`].
enum Taken {
    Asked { id: QuestionId, payload: Vec<u8>, is_message: bool },
    Answered { id: QuestionId, from: Name, answer: Result<Vec<u8>, Unanswered>, remaining: u32 },
}

/// The programs of all hosts.
#[derive(Debug)]
pub(super) struct Quiz {
    rng: Rng,
    /// The time at which the programs next look at their nodes.
    pub next_at: Instant,
    inquiries: Vec<Inquiry>,
    open: BTreeMap<(BootId, QuestionId), Open>,
    /// The numbers of the questions that were cancelled.
    cancelled: BTreeMap<(BootId, QuestionId), usize>,
    replies: Vec<Reply>,
    /// The time from which each process has answered the topics.
    answering_since: BTreeMap<BootId, Instant>,
}

/// Returns the running processes, unless the world has a fault.
fn calm_processes(world: &CheckedWorld) -> Option<Vec<BootId>> {
    let is_faulty = world.is_hindered() || world.network.is_cut() || world.network.worst_loss_permille() > 0;
    (!is_faulty).then(|| world.running().map(|(_, node)| node.me().boot).collect())
}

/// Whether the history has given a process a key file without the key that another one encrypts with.
fn lacks_key(world: &CheckedWorld) -> bool {
    let has = |host: HostId, key| world.spec(host).params.sealing().is_some_and(|file| file.keys().get(key).is_some());
    let mut senders = world.running().filter_map(|(host, node)| Some((host, node.sealing()?.keys().first().id())));
    senders.any(|(sender, key)| has(sender, key) && world.running().any(|(receiver, _)| !has(receiver, key)))
}

fn take_events(node: &mut Node, now: Instant) -> Vec<Taken> {
    let owned = |event: QuestionEvent<'_>| match event {
        QuestionEvent::Asked { id, payload, is_message, .. } => {
            Taken::Asked { id, payload: payload.to_vec(), is_message }
        }
        QuestionEvent::Answered { id, from, answer, remaining, .. } => {
            Taken::Answered { id, from, answer: answer.map(<[u8]>::to_vec), remaining }
        }
        other => panic!("the quiz does not know the event {other:?}"),
    };
    core::iter::from_fn(|| node.poll_question(now).map(owned)).collect()
}

impl Quiz {
    pub(super) fn new(world: &CheckedWorld) -> Self {
        let (open, cancelled, answering_since) = Default::default();
        let rng = Rng::from_seed(world.seed().rotate_left(32));
        Self { rng, next_at: world.now(), inquiries: Vec::new(), open, cancelled, replies: Vec::new(), answering_since }
    }

    /// Whether an asker waits.
    pub(super) fn is_busy(&self) -> bool {
        !self.open.is_empty()
    }

    /// Returns random bytes, usually few, behind `prefix`.
    fn draw_payload(&mut self, prefix: &[u8]) -> Vec<u8> {
        let len = match self.rng.below(16) {
            0 => QUESTION_PAYLOAD_MAX,
            1..4 => self.rng.below(5_000) as usize,
            4..6 => 1_023 + self.rng.below(3) as usize,
            _ => self.rng.below(20) as usize,
        };
        let salt = self.rng.next_u32() as usize;
        prefix.iter().copied().chain((prefix.len()..len).map(|at| ((at + salt) % 251) as u8)).collect()
    }

    /// Lets a running host ask a random question.
    pub(super) fn ask(&mut self, world: &mut CheckedWorld, host: HostId) {
        self.look(world);
        let (number, now) = (self.inquiries.len(), world.now());
        let payload = self.draw_payload(&(number as u32).to_le_bytes());
        let Some(node) = world.node(host) else { return };
        let members: Vec<_> = node.members().collect();
        let (some, boot) = (members[self.rng.below(members.len() as u32) as usize], node.me().boot);
        let (topic, zone) = (TOPICS[self.rng.below(2) as usize], some.zone.to_owned());
        let timeout = [Span::millis(50), Span::secs(2), PATIENCE, PATIENCE][self.rng.below(4) as usize];
        let question = match self.rng.below(5) {
            0 => Question::new(topic, &payload).to(some.name),
            1 => Question::message(topic, &payload).to(some.name),
            2 => Question::new(topic, &payload).in_zone(&zone),
            _ => Question::new(topic, &payload),
        };
        let question = question.timeout(timeout.into());
        let (only_member, only_zone) = audience_of(&question);
        let selected = members.iter().filter(|member| {
            only_member.map_or(member.state != State::Left, |id| id == member.id)
                && only_zone.is_none_or(|zone| zone == member.zone)
        });
        let target = |member: &bruit::MemberView<'_>| {
            Some((Name::new(member.name)?, Target { boot: member.boot, is_up: member.state.is_up() }))
        };
        let awaited = selected.filter_map(target).collect();
        let has_time = timeout == PATIENCE && node.params().datagrams_per_second() >= AMPLE_DATAGRAMS_PER_SECOND;
        let Some((Ok(id), local)) = world.call(host, |node, local| (node.ask(local, &question), local)) else { return };
        let is_cancelled = self.rng.below(8) == 0;
        let cancel_at = is_cancelled.then(|| now + Span::millis(self.rng.below(60).into()));
        let calm_with = calm_processes(world).filter(|_| has_time && disquiet(world).is_empty());
        self.open.insert(
            (boot, id),
            Open { number, host, asked_at: now, deadline: local + timeout, cancel_at, calm_with, excuse: None },
        );
        self.inquiries.push(Inquiry::new(payload.clone(), awaited));
        self.next_at = now + PAUSES.0;
    }

    /// Lets each program take its events and give the replies that are due.
    pub(super) fn look(&mut self, world: &mut CheckedWorld) {
        let (now, processes) = (world.now(), calm_processes(world));
        self.open.retain(|(boot, _), open| world.node(open.host).is_some_and(|node| node.me().boot == *boot));
        self.open.values_mut().filter(|open| open.calm_with != processes).for_each(|open| open.calm_with = None);
        if self.is_busy() && lacks_key(world) {
            self.open.values_mut().for_each(|open| open.excuse = Some(Excuse::QUESTION_WITHOUT_KEY));
        }
        self.cancel_due(world);
        for host in world.hosts() {
            let Some((boot, is_answering, events, local)) = world.call(host, |node, local| {
                let has_handler = host.index() % 5 != WITHOUT_HANDLER;
                let is_answering = has_handler && TOPICS.iter().all(|topic| node.answer(topic).is_ok());
                if is_answering && host.index() % 3 == WITH_FEW_HANDLERS {
                    node.set_questions_at_once(local, TOPICS[0], 1);
                }
                (node.me().boot, is_answering, take_events(node, local), local)
            }) else {
                continue;
            };
            self.ask_about_fence(world, host);
            self.answering_since.extend(is_answering.then_some((boot, now)));
            events.into_iter().for_each(|event| self.on_event(world, (host, boot), event));
            // A timer that is due now may not have run yet, so allow one pause more.
            let is_late = |open: &Open| open.host == host && open.deadline + PAUSES.0 <= local;
            for open in self.open.values().filter(|open| is_late(open)) {
                report(world, host, open.number, self.inquiries[open.number].end());
            }
            self.open.retain(|_, open| !is_late(open));
        }
        self.replies.retain(|reply| reply.at > now || !reply.give(world));
        self.next_at = now + if self.is_busy() { PAUSES.0 } else { PAUSES.1 };
    }

    /// Cancels the questions in which their askers have lost interest.
    fn cancel_due(&mut self, world: &mut CheckedWorld) {
        self.open.retain(|&(boot, id), open| {
            let is_due = open.cancel_at.is_some_and(|at| at <= world.now());
            if !is_due || world.call(open.host, |node, local| node.cancel_question(local, id)).is_none() {
                return true;
            }
            world.observer.1.count("question", "cancelled");
            self.cancelled.insert((boot, id), open.number);
            false
        });
    }

    /// Lets a program ask whether another host may hold a fence. The host changes with each question.
    fn ask_about_fence(&self, world: &mut CheckedWorld, host: HostId) {
        let nth = (host.index() + self.inquiries.len()) % world.hosts().count();
        let Some(member) = world.hosts().nth(nth).filter(|other| world.id(*other) != world.id(host)) else { return };
        let member = world.id(member);
        if world.call(host, |node, local| node.may_hold_fence(local, member)) == Some(false) {
            world.observer.1.count("question", "holds_no_fence");
            world.observer.0.note_release(host, member);
        }
    }

    fn on_event(&mut self, world: &mut CheckedWorld, (host, boot): (HostId, BootId), event: Taken) {
        match event {
            Taken::Asked { id, payload, is_message } => {
                let drawn = (self.rng.below(10) > 0).then(|| self.draw_payload(&[]));
                let answer = if is_message { Some(Vec::new()) } else { drawn };
                let at =
                    world.now() + Span::millis(if self.rng.below(5) == 0 { self.rng.below(3_000).into() } else { 0 });
                self.replies.push(Reply { at, process: (host, boot), id, answer: answer.clone() });
                let number = payload.first_chunk().map_or(usize::MAX, |bytes| u32::from_le_bytes(*bytes) as usize);
                let inquiry = self.inquiries.get_mut(number).ok_or_else(|| "was never asked".to_owned());
                report(world, host, number, inquiry.and_then(|inquiry| inquiry.handle(boot, &payload, answer)));
            }
            Taken::Answered { id, from, answer, remaining } => {
                if let Some(&number) = self.cancelled.get(&(boot, id)) {
                    return report(world, host, number, Err("has an outcome after it was cancelled".to_owned()));
                }
                let Some(open) = self.open.get(&(boot, id)) else { return };
                let (number, inquiry) = (open.number, &self.inquiries[open.number]);
                // The node names a member by its id if it has forgotten it.
                let is_meant = |name: &&Name| **name == from || name.id().to_string() == from.as_str();
                let from = inquiry.awaited.keys().find(is_meant).copied().unwrap_or(from);
                let facts = inquiry.awaited.get(&from).map(|target| self.facts(world, open, (from, target.boot)));
                let (inquiry, facts) = (&mut self.inquiries[number], facts.unwrap_or_default());
                let outcome = answer.as_deref().map_err(|reason| *reason);
                world.observer.1.count("question", outcome.map_or_else(Unanswered::name, |_| "answered"));
                world.observer.1.count("question", if facts.is_calm { "calm" } else { "disturbed" });
                let excuse =
                    open.excuse.filter(|_| outcome == Err(Unanswered::Silent) && inquiry.awaited.contains_key(&from));
                let wrong = world.observer.0.judgements.unless(inquiry.judge(from, outcome, facts).err(), excuse);
                report(world, host, number, wrong.map_or(Ok(()), Err));
                if remaining == 0 {
                    report(world, host, number, inquiry.end());
                    self.open.remove(&(boot, id));
                }
            }
        }
    }

    /// Returns what is known about a member that an open question is for.
    fn facts(&self, world: &CheckedWorld, open: &Open, (name, boot): (Name, BootId)) -> Facts {
        let process = world.hosts().filter_map(|host| world.node(host)).find(|node| node.me().boot == boot);
        let listed = world.node(open.host).and_then(|asker| asker.member(name.id()));
        let has_failed = |(at, event): (Instant, Event)| {
            at >= open.asked_at && matches!(event, Event::Failed(m) | Event::Left(m) | Event::Up(m) if m.name == name)
        };
        Facts {
            was_gone: listed.is_none_or(|member| member.boot != boot || !member.state.is_up())
                || world.events(open.host).any(has_failed),
            has_handler: self.answering_since.get(&boot).is_some_and(|since| *since <= open.asked_at),
            was_never_busy: process.is_some_and(|node| node.refused().questions_busy == 0),
            is_calm: open.calm_with.is_some(),
        }
    }
}

impl Reply {
    /// Passes the reply to its node. Returns whether it is done with.
    fn give(&self, world: &mut CheckedWorld) -> bool {
        let (host, boot) = self.process;
        if world.node(host).is_none_or(|node| node.me().boot != boot) {
            return true;
        }
        let given = world.call(host, |node, now| match &self.answer {
            Some(answer) => node.reply(now, self.id, answer) != Err(QuestionError::NoRoom),
            None => {
                node.decline(now, self.id);
                true
            }
        });
        given == Some(true)
    }
}

/// Counts a verdict about a question, and records it if it is a violation.
fn report(world: &mut CheckedWorld, host: HostId, number: usize, verdict: Result<(), String>) {
    let now = world.now();
    let (checks, coverage) = &mut world.observer;
    coverage.count("promise", Promise::Questions.name());
    if let Err(what) = verdict {
        checks.add(Promise::Questions.broken(now, host, format!("question {number} {what}")));
    }
}
