//! Tests questions in simulated clusters: loss, delayed duplicates, full tables, long payloads and budgets.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bruit::{
    Config, Limits, Params, Profile, QUESTION_PAYLOAD_MAX, Question, QuestionError, QuestionEvent, QuestionId,
    QuestionLimits, Span, Unanswered,
};
use bruit_sim::{Bounds, Build, Death, Fate, HostId, Link, Spec, World};

use crate::common::clusters::{form, numbered};
use crate::common::large_cluster;
use crate::common::params::{params, params_with};

const MINUTE: Duration = Duration::from_secs(60);

type Outcomes = BTreeMap<String, Result<Vec<u8>, Unanswered>>;

/// A cluster whose programs look at their nodes every millisecond.
struct Cluster {
    world: World,
    hosts: Vec<HostId>,
    /// The answer of all programs. With `None`, they keep their questions.
    answer: Option<Vec<u8>>,
    /// The questions that wait for a reply.
    kept: Vec<(HostId, QuestionId)>,
    /// The payloads of all questions that programs have taken.
    handled: Vec<Vec<u8>>,
    outcomes: BTreeMap<(HostId, QuestionId), (Outcomes, u32)>,
}

fn room_for(members: u32) -> Params {
    params(Profile::Lan, members.max(16))
}

impl Cluster {
    fn new(count: u32, params: &Params) -> Self {
        let mut world = World::with_bounds(78, Bounds { events: 0, ..Bounds::default() });
        form(&mut world, numbered(count, params.clone()), Span::secs(3));
        let hosts: Vec<HostId> = world.hosts().collect();
        hosts.iter().for_each(|host| assert_eq!(world.call(*host, |node, _| node.answer("t")), Some(Ok(()))));
        Self { world, hosts, answer: Some(b"yes".to_vec()), kept: vec![], handled: vec![], outcomes: BTreeMap::new() }
    }

    fn set_loss(&mut self, loss_permille: u32) {
        self.world.network.set_all(Link { loss_permille, ..Link::default() });
    }

    fn ask(&mut self, by: usize, question: Question<'_>) -> (HostId, QuestionId) {
        let asked = self.world.call(self.hosts[by], |node, now| node.ask(now, &question));
        (self.hosts[by], asked.expect("it runs").expect("room"))
    }

    fn run_for(&mut self, millis: u32) {
        for _ in 0..millis {
            self.world.run_for(Span::millis(1));
            for &host in &self.hosts {
                self.world.call(host, |node, now| {
                    while let Some(event) = node.poll_question(now) {
                        if let QuestionEvent::Asked { id, payload, .. } = event {
                            self.handled.push(payload.to_vec());
                            self.kept.push((host, id));
                        } else if let QuestionEvent::Answered { id, from, answer, remaining, .. } = event {
                            let (outcomes, left) = self.outcomes.entry((host, id)).or_default();
                            assert!(outcomes.insert(from.to_string(), answer.map(<[u8]>::to_vec)).is_none(), "{from}");
                            *left = remaining;
                        }
                    }
                });
            }
            let Some(answer) = &self.answer else { continue };
            self.kept.retain(|(host, id)| {
                self.world.call(*host, |node, now| node.reply(now, *id, answer)) == Some(Err(QuestionError::NoRoom))
            });
        }
    }

    /// Runs until a question has ended. Returns its outcomes, and the milliseconds that have passed.
    fn finish(&mut self, question: (HostId, QuestionId)) -> (Outcomes, u32) {
        for millis in 0..61_000 {
            if self.outcomes.get(&question).is_some_and(|(_, remaining)| *remaining == 0) {
                return (self.outcomes.remove(&question).expect("it is there").0, millis);
            }
            self.run_for(1);
        }
        panic!("the question outlasts its timeout");
    }

    fn suspicions(&self) -> u64 {
        self.world.running().map(|(_, node)| node.counters().suspicions).sum()
    }
}

fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|at| (at % 251) as u8).collect()
}

#[test]
fn a_large_cluster_answers_within_a_second_despite_loss() {
    let _turn = large_cluster::wait_for_turn();
    let count = if cfg!(debug_assertions) { 300 } else { 1_000 };
    let mut cluster = Cluster::new(count, &room_for(count));
    cluster.set_loss(100);
    for by in 0..5 {
        let question = cluster.ask(by, Question::new("t", "?"));
        let (outcomes, millis) = cluster.finish(question);
        println!("{count} members at 10 % loss have answered after {millis} ms");
        assert_eq!(outcomes.values().filter(|outcome| outcome.is_ok()).count(), count as usize);
        assert!(millis <= 1_000, "{millis} ms");
    }
    assert_eq!(cluster.handled.len(), 5 * count as usize);
}

#[test]
fn the_longest_payloads_travel_to_and_from_hundreds() {
    let mut cluster = Cluster::new(200, &room_for(200));
    let payload = pattern(QUESTION_PAYLOAD_MAX);
    cluster.answer = Some(payload.clone());
    for loss_permille in [0, 50] {
        cluster.set_loss(loss_permille);
        let question = cluster.ask(0, Question::new("t", &payload).timeout(MINUTE));
        let (outcomes, millis) = cluster.finish(question);
        println!("64 KiB to and from 200 members at a loss of {loss_permille} permille: {millis} ms");
        assert_eq!(outcomes.values().filter(|outcome| outcome.as_ref() == Ok(&payload)).count(), 200);
        assert!(loss_permille > 0 || cluster.suspicions() == 0);
    }
    assert!(cluster.handled.len() == 400 && cluster.handled.iter().all(|handled| *handled == payload));
}

#[test]
fn replayed_datagrams_handle_no_question_again() {
    let mut cluster = Cluster::new(2, &room_for(16));
    let (recorded, asker) = (Rc::new(RefCell::new(Vec::new())), cluster.hosts[0]);
    let record = Rc::clone(&recorded);
    cluster.world.meddle(Some(Box::new(move |passing| {
        record.borrow_mut().extend((passing.from == asker).then(|| passing.bytes.to_vec()));
        Fate::Pass
    })));
    // The table of the answerer has 128 records, and uses each many times.
    for i in 0..300_u32 {
        let question = cluster.ask(0, Question::new("t", &i.to_le_bytes()).to("n1"));
        assert_eq!(cluster.finish(question).0["n1"], Ok(b"yes".to_vec()));
    }
    cluster.world.meddle(None);
    for bytes in recorded.borrow().iter() {
        cluster.world.inject(cluster.world.addr(asker), cluster.hosts[1], bytes);
        cluster.run_for(1);
    }
    assert_eq!(cluster.handled.len(), 300);
    assert!(cluster.world.node(cluster.hosts[1]).expect("it runs").refused().question_sections_late >= 300);
}

#[test]
fn each_missing_member_has_its_reason() {
    let mut cluster = Cluster::new(5, &room_for(16));
    let seeds = [cluster.world.addr(cluster.hosts[0])];
    cluster.world.start(&Spec::new("without", room_for(16).without_questions()), &seeds).expect("a name");
    cluster.world.leave(cluster.hosts[4]).expect("a member");
    cluster.run_for(3_000);
    cluster.answer = None;
    let question = cluster.ask(0, Question::new("t", "").timeout(Duration::from_secs(30)));
    cluster.run_for(100);
    cluster.world.crash(cluster.hosts[1], Death::Silent);
    cluster.world.restart(cluster.hosts[2], None, &seeds).expect("a name");
    cluster.run_for(20_000);
    assert_eq!(cluster.outcomes[&question].1, 2, "only the slow handlers are still awaited");
    cluster.kept.retain(|(host, _)| *host == cluster.hosts[0]);
    cluster.answer = Some(Vec::new());

    let name =
        |(name, outcome): (String, Result<_, _>)| format!("{name} {}", outcome.map_or_else(Unanswered::name, |_| "ok"));
    let expected = ["n0 ok", "n1 dead", "n2 dead", "n3 silent", "without no_handler"];
    assert_eq!(cluster.finish(question).0.into_iter().map(name).collect::<Vec<_>>(), expected);
    let question = cluster.ask(0, Question::new("t", "").to("n4"));
    assert_eq!(cluster.finish(question).0["n4"], Err(Unanswered::Dead));
}

#[test]
fn small_tables_delay_questions_and_lose_none() {
    let mut limits = QuestionLimits::default();
    (limits.handled, limits.awaited) = (2, 16);
    let mut cluster = Cluster::new(40, &room_for(40).with_questions(limits).expect("in range"));
    cluster.answer = None;
    let first = cluster.ask(0, Question::new("t", "first").to("n1").timeout(MINUTE));
    cluster.run_for(10);
    let second = cluster.ask(0, Question::new("t", "second").to("n1"));
    assert_eq!(cluster.finish(second).0["n1"], Err(Unanswered::Busy));
    let unanswered = cluster.ask(2, Question::new("t", "").timeout(Duration::from_secs(1)));
    assert_eq!(cluster.finish(unanswered).0.values().filter(|outcome| outcome.is_err()).count(), 40);

    cluster.answer = Some(Vec::new());
    let to_all: Vec<_> = (0..10).map(|by| cluster.ask(by, Question::new("t", "all").timeout(MINUTE))).collect();
    assert!(cluster.finish(first).0["n1"].is_ok());
    for question in to_all {
        assert_eq!(cluster.finish(question).0.values().filter(|outcome| outcome.is_ok()).count(), 40);
    }
    assert!(!cluster.handled.contains(&b"second".to_vec()));
}

#[test]
fn a_stalled_answer_gives_up_its_room() {
    let mut cluster = Cluster::new(3, &room_for(16));
    cluster.answer = Some(pattern(QUESTION_PAYLOAD_MAX));
    let stalled = cluster.hosts[1];
    cluster.world.meddle(Some(Box::new(move |passing| {
        if passing.from == stalled && passing.bytes.len() > 1_000 { Fate::Drop } else { Fate::Pass }
    })));
    cluster.ask(0, Question::new("t", "").to("n1").timeout(MINUTE));
    cluster.run_for(10);
    let question = cluster.ask(0, Question::new("t", "").to("n2").timeout(Duration::from_secs(10)));
    assert!(cluster.finish(question).0["n2"].is_ok());
}

#[test]
fn questions_stay_within_the_budgets() {
    let config = Config { bytes_per_second: 100_000, ..Config::default() };
    let mut cluster = Cluster::new(9, &params_with(&config, &Limits::for_members(16)));
    let question = cluster.ask(0, Question::new("t", &pattern(QUESTION_PAYLOAD_MAX)).timeout(MINUTE));
    let (outcomes, millis) = cluster.finish(question);
    assert!(outcomes.values().all(Result::is_ok));
    assert!((5_000..8_000).contains(&millis), "{millis} ms for 8 times 64 KiB at 100 kB/s");
    assert_eq!(cluster.suspicions(), 0);
}

#[test]
fn many_questions_end_in_steps() {
    for leaves in [false, true] {
        let mut cluster = Cluster::new(8, &room_for(64));
        cluster.answer = None;
        let question = || Question::new("t", "?").timeout(Duration::from_secs(1));
        let asked: Vec<_> = (0..100).map(|_| cluster.ask(0, question())).collect();
        cluster.run_for(999);
        let (host, mut remaining) = (cluster.hosts[0], Vec::new());
        let mut take_outcomes = |node: &mut bruit::Node, now| {
            while let Some(event) = node.poll_question(now) {
                if let QuestionEvent::Answered { remaining: left, .. } = event {
                    remaining.push(left);
                }
            }
            remaining.len()
        };
        if leaves {
            cluster.world.leave(host).expect("it runs");
        } else {
            let tick = |node: &mut bruit::Node, now| {
                node.tick(now + Span::millis(1));
                take_outcomes(node, now + Span::millis(1))
            };
            let ended = cluster.world.call(host, tick).expect("it runs");
            assert!((1..256 + 8).contains(&ended), "{ended} exchanges in one step");
        }
        cluster.world.run_for(Span::millis(if leaves { 500 } else { 10 }));
        assert_eq!(cluster.world.call(host, take_outcomes), Some(8 * asked.len()));
        assert_eq!(remaining.iter().filter(|left| **left == 0).count(), asked.len());
    }
}

#[test]
fn a_question_ends_whatever_happens_between_two_steps_of_its_walk() {
    for incident in ["none", "cancel", "retag", "leave"] {
        let mut cluster = Cluster::new(40, &room_for(48));
        let (asker, seed) = (cluster.hosts[0], cluster.world.addr(cluster.hosts[1]));
        cluster.world.install(asker, Build::default().with_step(Some(1)));
        cluster.world.crash(asker, Death::Silent);
        cluster.world.restart(asker, None, &[seed]).expect("it ran before");
        cluster.world.run_for(Span::secs(10));
        let ids: Vec<_> = cluster.world.node(asker).expect("it runs").members().map(|member| member.id).collect();
        let host_of = |id| cluster.world.hosts().find(|host| cluster.world.id(*host) == id).expect("a host");
        let [first, last] = [ids[1], ids[39]].map(host_of);
        for host in [first, last] {
            cluster.world.set_tags(host, &[("role", "web")]).expect("a short tag");
        }
        cluster.world.run_for(Span::secs(5));

        let question = cluster.ask(0, Question::new("t", "").with_tag("role", "web"));
        cluster.run_for(6);
        assert_eq!((cluster.handled.len(), cluster.outcomes[&question].1), (1, 1), "the walk goes on");
        match incident {
            "cancel" => cluster.world.call(asker, |node, now| node.cancel_question(now, question.1)).expect("it runs"),
            "retag" => cluster.world.set_tags(last, &[("role", "db")]).expect("a short tag"),
            "leave" => cluster.world.call(last, bruit::Node::leave).expect("it runs").expect("a member"),
            _ => {}
        }
        cluster.run_for(100);
        assert_eq!(cluster.handled.len(), 1 + usize::from(incident == "none"), "{incident}");
        assert_eq!(cluster.outcomes[&question].1, u32::from(incident == "cancel"), "{incident}");
        cluster.world.node(asker).expect("it runs").check_invariants();
    }
}

#[test]
fn an_asker_that_seemed_dead_meanwhile_gets_its_answer() {
    let mut cluster = Cluster::new(3, &room_for(3));
    let answer = cluster.answer.take();
    let question = cluster.ask(0, Question::new("t", "?").timeout(MINUTE));
    cluster.run_for(100);
    cluster.world.pause(cluster.hosts[0]);
    cluster.world.run_for(Span::secs(19));
    let answerer = cluster.world.node(cluster.hosts[1]).expect("it runs");
    assert_eq!(answerer.members().filter(|member| member.state.is_up()).count(), 2);
    cluster.world.resume(cluster.hosts[0]);
    cluster.world.run_for(Span::secs(10));
    cluster.answer = answer;
    let (outcomes, millis) = cluster.finish(question);
    assert!(outcomes.values().all(Result::is_ok) && millis < 100, "{outcomes:?} after {millis} ms");
}
