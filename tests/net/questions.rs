//! Tests questions and messages between nodes with real sockets.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use bruit::net::{Answers, Handle, Loops};
use bruit::{Profile, QUESTION_PAYLOAD_MAX, Question, QuestionError, Unanswered};

use crate::common::real::{join_all, keyed_builder};
use crate::common::waiting::{PATIENCE, until};

/// Starts the nodes `n0`, `n1` and so on. The odd ones have the tag `odd`, and `n1` has two event loops.
fn odd_and_even(count: usize) -> Vec<Handle> {
    let nodes = join_all(count, |i, seeds| {
        let builder = keyed_builder(&format!("n{i}")).profile(Profile::Lan).bind(crate::address_of(78));
        let builder = builder.tag("odd", &(i % 2).to_string()).loops(Loops::new(1 + usize::from(i == 1)).expect("few"));
        builder.seeds(seeds.iter().copied()).start().expect("a free port")
    });
    assert!(nodes.iter().all(|node| node.wait_joined(PATIENCE)));
    nodes
}

/// Answers the topic with the payload of each question, until the node ends.
fn echo(node: &Handle, topic: &str) {
    let questions = node.answer(topic).expect("a new topic");
    thread::spawn(move || {
        for asked in questions {
            let payload = asked.payload().to_vec();
            let _node_may_have_ended = asked.reply(payload);
        }
    });
}

fn by_name(answers: Answers) -> BTreeMap<String, Result<Vec<u8>, Unanswered>> {
    answers.map(|answer| (answer.from.to_string(), answer.result)).collect()
}

#[test]
fn each_member_answers_or_is_named() {
    let nodes = odd_and_even(4);
    nodes[..2].iter().for_each(|node| echo(node, "echo"));
    let dropping = nodes[2].answer("echo").expect("a new topic");
    thread::spawn(move || dropping.for_each(drop));
    let question = Question::new("echo", "hello").timeout(PATIENCE * 10);

    let answers = nodes[0].ask(question).expect("room");
    assert_eq!(answers.remaining(), 4);
    let hello = || Ok(b"hello".to_vec());
    let expected = [hello(), hello(), Err(Unanswered::Silent), Err(Unanswered::NoHandler)];
    assert_eq!(by_name(answers).into_values().collect::<Vec<_>>(), expected);
    assert!(by_name(nodes[1].ask(question.with_tag("odd", "1")).expect("room")).keys().eq(["n1", "n3"]));

    let long = vec![0; QUESTION_PAYLOAD_MAX + 1];
    let refused = [
        (question.to("nobody"), QuestionError::UnknownMember),
        (question.to("n1").with_tag("odd", "0"), QuestionError::NoMatch),
        (question.in_zone("moon"), QuestionError::NoMatch),
        ((0..9).fold(question, |question, _| question.with_tag("odd", "1")), QuestionError::TooManyTags),
        (Question::new("echo", &long), QuestionError::TooLong { got: long.len() }),
    ];
    for (question, error) in refused {
        assert_eq!(nodes[0].ask(question).err(), Some(error));
    }
}

#[test]
fn a_question_passes_over_a_large_table_in_steps() {
    let builder = |name: &str| keyed_builder(name).bind(crate::address_of(78));
    let first = builder("first").start().expect("a free port");
    let join = |name: &str| {
        let node = builder(name).seeds([first.local_addr()]).start().expect("a free port");
        assert!(node.wait_joined(PATIENCE));
        until("the seed knows it", || first.members().iter().any(|member| member.name == name));
        node
    };
    // Members that have left keep their slots. A step visits 256.
    (0..260).for_each(|nth| drop(join(&format!("gone{nth}"))));
    let last = join("last");
    [&first, &last].into_iter().for_each(|node| echo(node, "echo"));
    let question = Question::new("echo", "hello").timeout(PATIENCE);
    let answered = first.ask(question).expect("room").filter(|answer| answer.result.is_ok());
    assert_eq!(answered.count(), 2);
    assert_eq!(first.ask(question.in_zone("moon")).err(), Some(QuestionError::NoMatch));
}

#[test]
fn a_message_has_its_receipt_when_it_is_taken() {
    let nodes = odd_and_even(2);
    assert_eq!(nodes[0].send("n1", "mail", "early"), Err(QuestionError::Unanswered(Unanswered::NoHandler)));
    let mail = nodes[1].answer("mail").expect("a new topic");
    assert_eq!(nodes[1].answer("mail").err(), Some(QuestionError::TopicTaken));
    let mut receipt = nodes[0].ask(Question::message("mail", "hi").to("n1").timeout(PATIENCE)).expect("room");
    assert_eq!(receipt.next_within(Duration::from_millis(100)), None);
    let message = mail.next_within(PATIENCE).expect("a message");
    assert_eq!((message.from().as_str(), message.payload(), message.is_message()), ("n0", &b"hi"[..], true));
    assert_eq!(receipt.next().map(|answer| answer.result), Some(Ok(Vec::new())));
    drop(mail);
    echo(&nodes[1], "mail");
    assert_eq!(nodes[0].send("n1", "mail", "again"), Ok(()));
}

#[test]
fn many_threads_wait_for_room() {
    let nodes = odd_and_even(3);
    nodes.iter().for_each(|node| echo(node, "echo"));
    thread::scope(|scope| {
        for i in 0..200 {
            let node = &nodes[i % 2];
            scope.spawn(move || {
                let len = if i % 10 < 2 { QUESTION_PAYLOAD_MAX } else { i * 10 };
                let payload: Vec<u8> = (0..len).map(|at| (at / 7 + i) as u8).collect();
                let answers = node.ask(Question::new("echo", &payload).timeout(PATIENCE)).expect("room in time");
                assert_eq!(answers.filter(|answer| answer.result.as_ref() == Ok(&payload)).count(), 3, "thread {i}");
            });
        }
    });
}

#[test]
fn a_slow_handler_holds_up_no_other_topic() {
    let nodes = odd_and_even(2);
    let slow = nodes[1].answer("slow").expect("a new topic");
    ["echo", "bruit.echo"].iter().for_each(|topic| echo(&nodes[1], topic));
    let question = |topic| Question::new(topic, "x").to("n1").timeout(PATIENCE);
    let waiting: Vec<Answers> = (0..128).map(|_| nodes[0].ask(question("slow")).expect("room")).collect();
    let taken: Vec<_> = (0..64).map(|_| slow.next_within(PATIENCE).expect("half of the table")).collect();

    assert_eq!(nodes[0].ask(question("echo").timeout(Duration::from_millis(50))).err(), Some(QuestionError::NoRoom));
    assert_eq!(by_name(nodes[0].ask(question("bruit.echo")).expect("its own room"))["n1"], Ok(b"x".to_vec()));
    assert_eq!(by_name(nodes[1].ask(question("echo")).expect("room"))["n1"], Ok(b"x".to_vec()));

    taken.into_iter().chain(slow.take(64)).for_each(|asked| asked.reply("done").expect("the node runs"));
    assert_eq!(waiting.into_iter().flatten().filter(|answer| answer.result.is_ok()).count(), 128);
}

#[test]
fn readers_end_with_their_node() {
    let node = odd_and_even(1).remove(0);
    let mut questions = node.answer("never").expect("a new topic");
    let mut answers = node.ask(Question::new("never", "").timeout(PATIENCE * 10)).expect("room");
    let asked = questions.next().expect("its own question");
    drop(node);
    assert!(questions.next().is_none());
    assert_eq!(asked.reply(""), Err(QuestionError::Stopped));
    assert!(answers.by_ref().all(|answer| answer.result == Err(Unanswered::Silent)));
}

/// Prints how long a question to 32 nodes takes.
#[test]
fn a_question_reaches_32_nodes() {
    let nodes = odd_and_even(32);
    nodes.iter().for_each(|node| echo(node, "echo"));
    let time = |_| {
        let began = Instant::now();
        let answers = nodes[0].ask(Question::new("echo", "x").timeout(PATIENCE)).expect("room");
        assert_eq!(answers.filter(|answer| answer.result.is_ok()).count(), 32);
        began.elapsed()
    };
    let mut times: Vec<Duration> = (0..9).map(time).collect();
    times.sort();
    println!("32 nodes have answered after {:?}; the median of {times:?}", times[4]);
}

#[test]
fn answers_arrive_although_their_node_shuts_down() {
    for len in [0, 3_000, QUESTION_PAYLOAD_MAX] {
        let network = bruit::testing::Network::new();
        let [a, b] = ["a", "b"].map(|name| network.builder(name).start().expect("a new name"));
        assert!(a.wait_ready(PATIENCE) && b.wait_ready(PATIENCE));
        assert!(a.views().any(|view| view.member("b").is_some()));
        network.delay(Duration::from_millis(10));
        let mut questions = b.answer("last").expect("a new topic");
        let asks = [(); 3].map(|()| a.ask(Question::new("last", "").to("b").timeout(PATIENCE)).expect("b is known"));
        for asked in questions.by_ref().take(asks.len()) {
            asked.reply(vec![1; len]).expect("short enough");
        }
        b.shutdown(PATIENCE);
        for answers in asks {
            assert_eq!(by_name(answers)["b"].as_ref().map(Vec::len), Ok(len));
        }
    }
}
