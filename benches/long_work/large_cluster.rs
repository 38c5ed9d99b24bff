//! A history of three voters among thousands of [puppets](super::puppets) in four zones.

use std::time::Duration;

use bruit::internals::wire::{State, Writer};
use bruit::{
    Class, Config, Incarnation, Limits, Node, Params, Phase, Publication, Question, QuestionLimits, SharedOp, Topic,
    Voters, ZoneLinks,
};

use super::network::{Meter, Network};
use super::puppets::{Puppet, ZONES};
use crate::common::bare::Driver;

/// The real nodes. The number after theirs is kept for a namesake.
const VOTERS: usize = 3;
const FIRST_PUPPET: usize = VOTERS + 1;
/// The room in the store, which unset counters fill.
const KEYS: u32 = 64;

/// Changes the puppets in some zones. The first puppet, which stays as it is, tells the nodes in full datagrams.
fn spread(
    network: &mut Network<'_>,
    zones: &[&str],
    change: fn(&mut Puppet),
    write: fn(&Puppet, &mut Writer<'_>) -> bool,
) {
    let chosen = network.puppets[1..].iter_mut().filter(|puppet| zones.contains(&puppet.zone()));
    let changed: Vec<Puppet> = chosen
        .map(|puppet| {
            change(puppet);
            puppet.clone()
        })
        .collect();
    let mut rest = &changed[..];
    while !rest.is_empty() {
        let mut written = 0;
        for to in 0..VOTERS {
            network.send_as_puppet(FIRST_PUPPET, to, |writer| {
                written = rest.iter().take_while(|puppet| write(puppet, writer)).count();
            });
        }
        rest = &rest[written..];
        network.run(1);
    }
}

fn silence(network: &mut Network<'_>, zone: &str, is_silent: bool) {
    network.puppets.iter_mut().filter(|puppet| puppet.zone() == zone).for_each(|puppet| puppet.is_silent = is_silent);
}

fn count(network: &Network<'_>, state: State) -> u32 {
    network.node(0).members().filter(|member| member.state == state).count() as u32
}

/// Asks a question that nobody answers, and returns the number of outcomes.
fn ask(network: &mut Network<'_>, question: Question<'_>) -> u32 {
    let question = question.timeout(Duration::from_secs(1));
    network.command(0, "ask", |node, now| node.ask(now, &question)).expect("members match");
    network.run(2_000);
    let mut poll = || network.command(0, "poll_question", |node, now| node.poll_question(now).map(drop));
    std::iter::from_fn(&mut poll).count() as u32
}

/// The size is the number of puppets, a multiple of four.
pub fn zones(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let voters = Voters::new(VOTERS as u32).expect("not 0").with_tag("role", "voter");
    let config = Config { down_retention: Duration::from_secs(300), ..Config::default() };
    let params = Params::new(&config, &Limits { state_keys: KEYS, ..Limits::for_members(size + 24) })
        .and_then(|params| params.with_fence(voters, Duration::from_secs(10)))
        .and_then(|params| params.with_questions(QuestionLimits::default()))
        .and_then(|params| params.with_zone_links(ZoneLinks::default().with_down_after(Duration::from_secs(30))));
    let mut network = Network::with_params(meter, VOTERS, params.expect("valid"), (ZONES[0], &[("role", "voter")]));
    network.add_puppets(FIRST_PUPPET..FIRST_PUPPET + size as usize);
    let (all, zone) = (size + VOTERS as u32, size / 4);

    spread(&mut network, &ZONES, |_| {}, Puppet::write_profile);
    network.run(30_000);
    network.phase = "a newcomer copies all members";
    network.start(1);
    network.run(60_000);
    assert_eq!(network.node(1).members_up(), all);

    network.phase = "all change a tag, beside rumors and writes";
    for zone in ZONES {
        spread(&mut network, &[zone], |puppet| puppet.incarnation = Incarnation::new(2, 0), Puppet::write_profile);
        let rumor = Publication { topic: Topic::new("news"), payload: b"x", class: Class::Urgent };
        network.command(0, "publish", |node, now| node.publish(now, rumor)).expect("there is room");
        network.share(0, "hits", SharedOp::Add(1));
    }
    network.run(10_000);

    network.phase = "a question to few";
    assert_eq!(ask(&mut network, Question::new("load", "").with_tag("role", "voter")), VOTERS as u32);
    network.phase = "a question to members that are far apart";
    assert_eq!(ask(&mut network, Question::new("load", "").with_tag("role", "sparse")), all.ilog2() - 1);
    network.phase = "a question to all";
    assert_eq!(ask(&mut network, Question::new("load", "")), all);

    network.phase = "a fold asks for votes";
    (1..KEYS).for_each(|nth| network.share(1, &format!("counter{nth}"), SharedOp::Add(1)));
    network.run(5_000);
    network.start(1);
    // The leader names a silent member after 32 rounds, and asks 1,280 members a second.
    network.run(100_000 + 30 * u64::from(size));
    assert!((0..VOTERS).any(|nth| network.node(nth).folding().waits_for.is_some()), "puppets do not vote");

    network.phase = "a zone is unreachable, and returns";
    silence(&mut network, "d", true);
    network.run(25_000);
    assert_eq!(count(&network, State::Dead), zone);
    silence(&mut network, "d", false);
    network.run(20_000);
    network.phase = "a zone is given up";
    silence(&mut network, "d", true);
    network.run(80_000);
    network.phase = "it is removed";
    assert_eq!(network.command(0, "remove_zone", |node, now| node.remove_zone(now, "d")), Ok(zone));
    network.phase = "its removal spreads";
    network.run(10_000);
    assert_eq!(count(&network, State::Left), zone);

    network.phase = "two zones are suspected, and die";
    spread(&mut network, &["a", "b"], |it| (it.state, it.is_silent) = (State::Suspect, true), Puppet::write_claim);
    network.run(40_000);
    spread(&mut network, &["a", "b"], |puppet| puppet.state = State::Dead, Puppet::write_claim);
    network.run(10_000);
    network.phase = "a newcomer copies the dead";
    network.start(1);
    network.run(30_000);
    network.phase = "the dead are removed";
    network.command(0, "remove_missing", Node::remove_missing).expect("it is a member");
    network.phase = "their removal spreads";
    network.run(10_000);
    assert_eq!(count(&network, State::Dead), 0);

    network.phase = "a node loses its name";
    network.replace_by_namesake(2, VOTERS);
    assert_eq!(network.node(2).phase(), Phase::Joining);
    assert!(network.node(2).members().all(|member| member.state.is_up()), "it has emptied its table");
    network.phase = "the removed are forgotten";
    network.run(310_000);
    assert_eq!(count(&network, State::Left), 0);
    network.phase = "a node leaves";
    network.command(0, "leave", Node::leave).expect("it is a member");
    network.run(5_000);
    network
}
