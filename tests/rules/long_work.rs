//! No call grows with the member table or with the limits of questions. The tests count the members that a call reads.
#![cfg(debug_assertions)]

use std::time::Duration;

use bruit::wire::State;
use bruit::{Config, Limits, Node, Params, Phase, Question, QuestionEvent, QuestionLimits, Span};

use crate::common::bare::Driver;
use crate::long_work::{self as histories, Network, Reads};

/// The members besides the node. They have the numbers from 1 on, and the slots with these numbers.
const PUPPETS: usize = 6_000;
/// The most reads for a step.
const STEP: u64 = 2_000;

/// Lets the first puppet send the profiles of all others.
fn tell(network: &mut Network<'_>, state: State) {
    network.puppets[1..].iter_mut().for_each(|puppet| puppet.state = state);
    for puppets in network.puppets[1..].to_vec().chunks(10) {
        network.send_as_puppet(1, 0, |writer| assert!(puppets.iter().all(|puppet| puppet.write_profile(writer))));
        network.run(1);
    }
}

/// Returns a node that knows all puppets, and can await the answers of so many.
fn cluster(meter: &mut Reads, awaited: u32) -> Network<'_> {
    let config = Config { down_retention: Duration::from_secs(60), ..Config::default() };
    let mut questions = QuestionLimits::default();
    questions.awaited = awaited;
    let params =
        Params::new(&config, &Limits::for_members(PUPPETS as u32 + 1)).and_then(|it| it.with_questions(questions));
    let mut network = Network::with_params(meter, 1, params.expect("valid"), ("", &[]));
    network.add_puppets(1..PUPPETS + 1);
    tell(&mut network, State::Alive);
    network.run(1_000);
    assert_eq!(network.node(0).members_up() as usize, PUPPETS + 1);
    network.calls.clear();
    network
}

fn longest(network: &Network<'_>, method: &str) -> u64 {
    network.calls.iter().filter(|call| call.method == method).map(|call| call.cost).max().expect("there was a call")
}

/// Takes an outcome. Returns the number of those that remain.
fn poll(network: &mut Network<'_>) -> Option<u32> {
    network.command(0, "poll_question", |node, now| match node.poll_question(now)? {
        QuestionEvent::Answered { remaining, .. } => Some(remaining),
        event => panic!("{event:?}"),
    })
}

#[test]
fn a_snapshot_passes_free_slots_in_steps() {
    let mut meter = Reads;
    let mut network = cluster(&mut meter, 16);
    tell(&mut network, State::Left);
    network.run(180_000);
    assert_eq!(network.node(0).members().count(), 2);
    let reads = longest(&network, "poll_snapshot");
    assert!(reads <= STEP, "{reads}");
}

#[test]
fn a_node_leaves_amid_a_question_without_a_pass() {
    let mut meter = Reads;
    let mut network = cluster(&mut meter, 16);
    let question = Question::new("load", "").with_tag("role", "sparse");
    let [_, other] = [(); 2].map(|()| network.command(0, "ask", |node, now| node.ask(now, &question)).expect("room"));
    network.command(0, "leave", Node::leave).expect("it is a member");
    // Few ticks end the farewell, and take few steps of the walks.
    for nth in 1..10 {
        network.command(0, "tick", |node, now| node.tick(now + Span::millis(200 * nth)));
    }
    assert_eq!((network.node(0).phase(), network.node(0).poll_timeout()), (Phase::Left, None));
    network.command(0, "cancel_question", |node, now| node.cancel_question(now, other));
    poll(&mut network).expect("the first outcome");
    let reads = ["tick", "poll_transmit", "cancel_question", "poll_question"].map(|method| longest(&network, method));
    assert!(reads.iter().all(|reads| *reads <= STEP), "{reads:?}");
    let rest: Vec<u32> = std::iter::from_fn(|| poll(&mut network)).collect();
    assert!(rest.iter().copied().eq((0..PUPPETS.ilog2()).rev()), "each member gets its outcome: {rest:?}");
}

#[test]
fn many_awaited_answers_make_no_long_call() {
    let [few, many] = [600, 6_000].map(|awaited| {
        let mut meter = Reads;
        let mut network = cluster(&mut meter, awaited);
        let question = Question::new("load", "").timeout(Duration::from_secs(20));
        network.command(0, "ask", |node, now| node.ask(now, &question)).expect("there is room");
        network.run(19_000);
        let mut last = network.puppets[PUPPETS - 1].clone();
        last.state = State::Left;
        network.send_as_puppet(1, 0, |writer| assert!(last.write_claim(writer)));
        network.run(500);
        let after_change = longest(&network, "tick").max(longest(&network, "poll_transmit"));
        network.run(1_000);
        let outcomes: Vec<u32> = std::iter::from_fn(|| poll(&mut network)).collect();
        assert!(outcomes.len() >= PUPPETS && outcomes.last() == Some(&0), "{} outcomes", outcomes.len());
        // The count of the members, which `ask` begins with, reads each once.
        [longest(&network, "ask") - PUPPETS as u64, after_change, longest(&network, "tick")]
    });
    assert!(few.iter().zip(many).all(|(few, many)| many <= 2 * few), "{many:?}, and {few:?} with a low limit");
}

#[test]
fn a_question_to_many_is_cancelled_in_steps() {
    let mut meter = Reads;
    let mut network = cluster(&mut meter, 6_000);
    let ask = |network: &mut Network<'_>, question| network.command(0, "ask", |node, now| node.ask(now, &question));
    let to_all = Question::new("load", "").timeout(Duration::from_secs(1));
    // The first is cancelled while its offers are open, and the second while its outcomes wait.
    for waited_ms in [500, 2_000] {
        let id = ask(&mut network, to_all).expect("the former one has freed its room");
        network.run(waited_ms);
        ask(&mut network, Question::new("load", "").to("n0")).expect("there is room");
        network.run(1);
        network.command(0, "cancel_question", |node, now| node.cancel_question(now, id));
        let mut outcomes = Vec::new();
        for _ in 0..10 {
            outcomes.extend(std::iter::from_fn(|| poll(&mut network)));
            network.run(1);
        }
        assert_eq!(outcomes, [0], "only the other question has an outcome");
    }
    let reads = ["cancel_question", "poll_question", "tick"].map(|method| longest(&network, method));
    assert!(reads.iter().all(|reads| *reads <= STEP), "{reads:?}");
}

#[test]
fn offers_to_members_that_have_left_end_in_steps() {
    let mut meter = Reads;
    let mut network = cluster(&mut meter, 6_000);
    network.command(0, "ask", |node, now| node.ask(now, &Question::new("load", ""))).expect("there is room");
    network.run(5);
    network.puppets[1..].iter_mut().for_each(|puppet| puppet.state = State::Left);
    for puppets in network.puppets[1..].to_vec().chunks(40) {
        network.send_as_puppet(1, 0, |writer| assert!(puppets.iter().all(|puppet| puppet.write_claim(writer))));
    }
    network.run(100);
    assert_eq!(std::iter::from_fn(|| poll(&mut network)).count(), PUPPETS, "all but the first puppet");
    let reads = ["poll_transmit", "poll_question", "tick"].map(|method| longest(&network, method));
    assert!(reads.iter().all(|reads| *reads <= 2 * STEP), "{reads:?}");
}

#[test]
fn a_call_releases_only_the_batches_that_may_be_held() {
    let mut meter = histories::Rumors;
    let most = histories::tables(&mut meter, 16_384).calls.iter().map(|call| call.cost).max();
    assert!(most.is_some_and(|most| (2_048..=4_096).contains(&most)), "{most:?}");
}
