//! No call passes over the voters, or over the members that a survey has to ask. The work is counted in the members that a
//! call reads. There is one node, and the test plays ten thousand other members.

use std::ops::Range;

use bruit::internals::extensions::seating::{Seat, Seating, SeatingSection, VoterId};
use bruit::internals::extensions::vote::RawVote;
use bruit::internals::extensions::vote_request::RawVoteRequest;
use bruit::wire::State;
use bruit::{Config, Incarnation, Instant, Limits, Node, NodeId, Params, Span, Stamp, Voters};

use crate::common::bare::Driver;
use crate::long_work::{Network, Reads};

const MEMBERS: usize = 10_000;
/// The most reads for a full datagram or a step, in a cluster of any size.
const BOUND: u64 = 4_000;
const TTL: Span = Span::secs(10);
/// The number of the puppet that tells the node about the others. The node has the number 0.
const MESSENGER: usize = 1;

fn id(number: usize) -> NodeId {
    NodeId::from_name(&format!("n{number}"))
}

fn tagged(role: &str) -> Voters {
    Voters::new(1).expect("not 0").with_tag("role", role)
}

/// Returns a node with the role `voter` that knows all puppets, and may vote. Nearly all puppets have the role `worker`.
fn cluster(meter: &mut Reads, voters: Voters) -> Network<'_> {
    let config = Config { down_retention: Span::secs(30).into(), ..Config::default() };
    let params = Params::new(&config, &Limits::for_members(MEMBERS as u32 + 24))
        .and_then(|params| params.with_fence(voters, TTL.into()));
    let mut network = Network::with_params(meter, 1, params.expect("valid"), ("a", &[("role", "voter")]));
    network.add_puppets(1..MEMBERS);
    set_state(&mut network, 1..MEMBERS, State::Alive, 1);
    network.run(20_000);
    assert_eq!(network.node(0).members_up() as usize, MEMBERS);
    network
}

/// Tells the node that these puppets have this state in this generation.
fn set_state(network: &mut Network<'_>, numbers: Range<usize>, state: State, generation: u32) {
    for number in numbers {
        let puppet = &mut network.puppets[number - 1];
        (puppet.state, puppet.is_silent) = (state, !state.is_up());
        puppet.incarnation = Incarnation::new(generation, 0);
        let puppet = puppet.clone();
        network.send_as_puppet(MESSENGER, 0, |writer| assert!(puppet.write_profile(writer)));
    }
    network.run(1);
}

fn now(network: &mut Network<'_>) -> Instant {
    network.command(0, "nothing", |_, now| now)
}

fn voter(number: usize) -> VoterId {
    VoterId(2 * number as u64)
}

/// Returns the seats of the puppets 2 to 33.
fn seating() -> Seating {
    let mut seating = Seating { epoch: 1, ..Seating::default() };
    seating.seats.extend((2..34).map(|number| Seat { member: id(number), voter: voter(number) }));
    seating.seats.sort_unstable();
    seating
}

/// Returns a node to which all members are voters, and that knows [`seating`].
fn seated(meter: &mut Reads) -> Network<'_> {
    let mut network = cluster(meter, Voters::new(MEMBERS as u32 / 2).expect("not 0"));
    network
        .send_as_puppet(MESSENGER, 0, |writer| assert!(SeatingSection::write(writer, &seating(), voter(MESSENGER), 0)));
    network.run(1);
    network
}

/// Lets these puppets vote for the fence of the node. Returns whether the fence is valid then.
fn vote(network: &mut Network<'_>, numbers: Range<usize>) -> bool {
    let (request, digest) = (RawVoteRequest::new(id(0), now(network)), seating().digest());
    let vote = |number| RawVote::new(request, TTL, voter(number), digest);
    numbers.for_each(|number| network.send_as_puppet(number, 0, |writer| assert!(vote(number).write(writer))));
    network.run(1);
    has_fence(network)
}

fn has_fence(network: &mut Network<'_>) -> bool {
    now(network) < network.node(0).fence_deadline()
}

/// Lets these puppets ask for their fences. Returns how many votes the node has given.
fn ask(network: &mut Network<'_>, numbers: Range<usize>) -> usize {
    let (sent, before) = (now(network), network.node(0).counters().votes_given);
    for number in numbers {
        network.send_as_puppet(number, 0, |writer| assert!(RawVoteRequest::new(id(number), sent).write(writer)));
    }
    network.run(1);
    (network.node(0).counters().votes_given - before) as usize
}

/// Returns how many voters the node sees up, and how many it counts.
fn seen(network: &Network<'_>) -> (usize, usize) {
    let seen = network.node(0).seen_voters().expect("voters are declared");
    (seen.up as usize, seen.known as usize)
}

fn assert_bounded(network: &Network<'_>) {
    network.node(0).check_invariants();
    let phases = network.calls.chunk_by(|a, b| a.phase == b.phase);
    let longest: Vec<_> = phases.filter_map(|calls| calls.iter().max_by_key(|call| call.cost)).collect();
    longest.iter().for_each(|call| println!("{call:?}"));
    assert!(longest.iter().all(|call| call.cost <= BOUND));
}

#[test]
fn all_members_vote() {
    let mut meter = Reads;
    let network = &mut seated(&mut meter);
    network.phase = "votes";
    assert!(!vote(network, 18..MEMBERS), "only half of the seats are among them");
    assert!(vote(network, 17..18));

    network.phase = "voters leave";
    set_state(network, 30..2_002, State::Left, 1);
    network.run(11_000);
    assert_eq!(seen(network), (28, 28));

    network.phase = "voters die, and are forgotten";
    set_state(network, 18..30, State::Dead, 1);
    set_state(network, 2_002..7_002, State::Dead, 1);
    network.run(40_000);
    assert_eq!(seen(network), (16, 28));
    assert!(!vote(network, 2..18) && !vote(network, 7_002..MEMBERS));
    assert_bounded(network);

    network.command(0, "remove_missing", Node::remove_missing).expect("it is a member");
    assert_eq!(network.node(0).seated_voters().len(), 32);
}

#[test]
fn another_tag_is_read_in_steps() {
    let mut meter = Reads;
    let network = &mut cluster(&mut meter, tagged("voter"));
    assert_eq!(network.node(0).seated_voters(), [id(0)]);
    for (phase, role) in [("thousands of silent voters", "worker"), ("one voter again", "voter")] {
        network.phase = phase;
        network.command(0, "set_voters", |node, now| node.set_voters(now, &tagged(role))).expect("there is room");
        network.run(4_000);
        assert!(has_fence(network), "{phase}");
    }
    assert_bounded(network);
}

#[test]
fn many_holders_die_and_return() {
    let mut meter = Reads;
    let network = &mut cluster(&mut meter, tagged("voter"));
    network.phase = "members get fences";
    assert_eq!(ask(network, 10..MEMBERS), MEMBERS - 10);
    network.run(10_000);

    network.phase = "a first vote after their deaths";
    set_state(network, 10..MEMBERS, State::Dead, 1);
    assert_eq!(ask(network, 2..3), 1, "this member has seen them die");
    set_state(network, 3..4, State::Alive, 2);
    assert_eq!(ask(network, 3..4), 0, "this one may not have");
    network.run(3_000);
    ask(network, 3..4);
    network.run(100);
    assert_eq!(ask(network, 3..4), 1, "their fences have expired");

    network.phase = "they return before their release";
    set_state(network, 10..MEMBERS, State::Dead, 2);
    set_state(network, 10..MEMBERS, State::Alive, 3);
    network.run(4_000);
    assert_bounded(network);
}

#[test]
fn a_survey_skips_members_in_steps() {
    let mut meter = Reads;
    let network = &mut cluster(&mut meter, tagged("voter"));
    set_state(network, 2..MEMBERS - 1, State::Left, 1);
    network.run(10_000);
    network.calls.clear();
    network.phase = "a survey";
    let write = Stamp { owner: id(MESSENGER), life: 1, version: 1 };
    network.command(0, "survey", |node, now| node.survey(now, write)).expect("it is a member");
    network.run(950);
    let asked = network.node(0).coverage().expect("it has begun").asked;
    assert_eq!(asked, 2 * 10, "the first and the last member are asked in each gossip interval");
    assert_bounded(network);
}
