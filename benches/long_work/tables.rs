//! A history that fills the tables of rumors, origins, topics, watches, relays and questions, and the outbox.

use std::time::Duration;

use bruit::internals::wire::{Batch, Kind, RUMOR_HEAD, RawPing, RawPingRequest, RawRumorSync, contents_of};
use bruit::{
    Class, Config, Limits, Node, NodeId, Order, Params, Question, QuestionEvent, QuestionId, QuestionLimits, RumorId,
    Span, Topic,
};

use super::network::{Meter, Network};
use super::puppets::addr_of;
use crate::common::bare::Driver;

/// The numbers of the two puppets. The first one sends, and the second one falls silent.
const SENDER: usize = 2;
const TARGET: usize = 3;
/// The size at which all limits have their defaults.
const USUAL: u32 = 4_096;

/// The size is `limits.rumors`, a multiple of 1,024. The other limits grow with it, as far as they may.
pub fn tables(meter: &mut dyn Meter, size: u32) -> Network<'_> {
    let (usual, mut questions) = (Limits::default(), QuestionLimits::default());
    let scaled = |limit: u32| limit * size / USUAL;
    let limits = Limits {
        rumors: size,
        rumor_window: size.min(1 << 16),
        rumor_bytes: 32 * size,
        origins: scaled(usual.origins),
        topics: scaled(usual.topics),
        watches: scaled(usual.watches),
        relays: scaled(usual.relays),
        outbox: scaled(usual.outbox),
        ..usual
    };
    (questions.asked, questions.handled) = (scaled(questions.asked), scaled(questions.handled));
    let params = Params::new(&Config::default(), &limits).and_then(|params| params.with_questions(questions.clone()));
    let mut network = Network::with_params(meter, SENDER, params.expect("valid"), ("", &[]));
    network.add_puppets(SENDER..TARGET + 1);
    for puppet in [SENDER, TARGET] {
        (0..SENDER).for_each(|to| network.send_as_puppet(puppet, to, |_| {}));
    }
    network.run(30_000);
    listen(&mut network, &limits);
    receive_rumors(&mut network, &limits);
    congest(&mut network, &limits);
    relay(&mut network, &limits);
    ask(&mut network, &questions);
    network
}

fn listen(network: &mut Network<'_>, limits: &Limits) {
    network.phase = "topics are subscribed, and watched keys change";
    for topic in (0..limits.topics).rev().map(|nth| Some(Topic::from_u64(nth.into()))) {
        network.command(0, "subscribe", |node, now| node.subscribe(now, topic, Order::Origin)).expect("there is room");
    }
    network.command(0, "unwatch_prefix", |node, now| node.unwatch_prefix(now, b""));
    for prefix in (0..limits.watches).rev().map(|nth| format!("service/{nth}/")) {
        network.command(0, "watch_prefix", |node, now| node.watch_prefix(now, prefix.as_bytes())).expect("room");
    }
    (0..1_000).for_each(|nth| network.write(1, &format!("service/{nth}/load"), Some(b"x"), None));
    network.agree();
}

/// Lets the first puppet pass on rumors, in datagrams that arrive together.
fn pass_on(network: &mut Network<'_>, ids: impl Iterator<Item = (u32, u64)>, payload: &[u8]) {
    let mut room = vec![0; RUMOR_HEAD + payload.len()];
    let contents = contents_of(&mut room, [(Topic::from_u64(1), payload)]);
    let rumor = |(origin, sequence): (u32, u64)| {
        let id = RumorId { origin: NodeId::from_name(&format!("origin{origin}")), boot: 1, sequence };
        Batch { id, class: Class::Normal, age_us: 90, hops: 1, asks: false, contents }
    };
    let mut rumors = ids.map(rumor).peekable();
    while rumors.peek().is_some() {
        network.send_as_puppet(SENDER, 0, |writer| while rumors.next_if(|rumor| rumor.write(writer)).is_some() {});
    }
    network.run(1);
}

fn receive_rumors(network: &mut Network<'_>, limits: &Limits) {
    let (window, count) = (u64::from(limits.rumor_window), u64::from(limits.rumors));
    // So many batches may wait for earlier ones.
    let held = count.min(8_192) / 2;
    let delivered = |network: &Network<'_>| network.node(0).counters().rumors_delivered;
    network.phase = "origins publish at once, and are forgotten";
    for first in [1_000_000, 2_000_000] {
        pass_on(network, (first..first + limits.origins).map(|origin| (origin, 1)), b"x");
        network.run(130_000);
    }
    let before = delivered(network);
    assert_eq!((before, network.node(0).counters().origins_forgotten), (2 * u64::from(limits.origins), before));

    network.phase = "a gap closes in front of many rumors";
    pass_on(network, (1..=held / 2).rev().map(|sequence| (0, sequence)), b"x");
    network.run(1_000);
    assert_eq!(delivered(network), before + held / 2);
    network.phase = "every second rumor is lost, and the window jumps or the gaps expire";
    for origin in [1, 2] {
        pass_on(network, (1..=held).step_by(2).map(|sequence| (origin, sequence)), b"x");
    }
    pass_on(network, [(1, 3 * window)].into_iter(), b"x");
    network.run(200_000);
    assert_eq!(delivered(network), before + 3 * held / 2);
    assert_eq!(network.node(0).counters().rumors_lost, 3 * window - 1, "all that have not arrived, and the last");

    network.phase = "long rumors evict empty ones";
    pass_on(network, (1..=count / 2).map(|sequence| (3, sequence)), b"");
    network.run(5_000);
    pass_on(network, (1..=count / 20).map(|sequence| (4, sequence)), &[0; 1_000]);
    network.run(5_000);
}

fn congest(network: &mut Network<'_>, limits: &Limits) {
    network.phase = "the outbox fills while the socket is congested";
    network.command(0, "set_congested", |node, _| node.set_congested(true));
    for nonce in 0..limits.outbox {
        network.send_as_puppet(SENDER, 0, |writer| {
            assert!(writer.push(Kind::RumorSync, &RawRumorSync { nonce: nonce.into(), from: 0.into() }));
        });
        network.send_as_puppet(SENDER, 0, |writer| assert!(writer.push(Kind::Ping, &RawPing { nonce: nonce.into() })));
    }
    network.run(1);
    let used = network.node(0).usage().into_iter().find(|(name, ..)| *name == "outbox").expect("a limit").1;
    assert!(used >= limits.outbox * 3 / 4, "{used} messages wait");
    network.command(0, "set_congested", |node, _| node.set_congested(false));
    network.run(5_000);
}

fn relay(network: &mut Network<'_>, limits: &Limits) {
    network.phase = "many indirect probes meet a closed port, or time out";
    let target = network.node(0).member(NodeId::from_name("n3")).map(|it| (it.id, it.boot.tag())).expect("a member");
    network.puppets[1].is_silent = true;
    for is_closed in [false, true] {
        for nonce in 0..limits.relays {
            let request = RawPingRequest::new(target.0, target.1, nonce, Span::millis(100));
            network.send_as_puppet(SENDER, 0, |writer| assert!(writer.push(Kind::PingRequest, &request)));
        }
        network.run(1);
        if is_closed {
            network.command(0, "unreachable", |node, now| {
                node.handle_input(now, bruit::Input::Unreachable { to: addr_of(TARGET) }).expect("it is never refused")
            });
        }
        network.run(150);
    }
    assert!(network.node(0).counters().relays >= u64::from(limits.relays));
    network.puppets[1].is_silent = false;
}

/// Takes the events of a node. Returns the ids of the questions for it, and the number of its outcomes.
fn poll(network: &mut Network<'_>, number: usize) -> (Vec<QuestionId>, u32) {
    let next = |node: &mut Node, now| {
        node.poll_question(now).map(|event| if let QuestionEvent::Asked { id, .. } = event { Some(id) } else { None })
    };
    let events: Vec<_> = std::iter::from_fn(|| network.command(number, "poll_question", next)).collect();
    (events.iter().flatten().copied().collect(), events.iter().filter(|event| event.is_none()).count() as u32)
}

fn ask(network: &mut Network<'_>, limits: &QuestionLimits) {
    const TOPICS: [&str; 2] = ["even", "odd"];
    let ask_all = |network: &mut Network<'_>| {
        for nth in 0..limits.asked as usize {
            let question = Question::new(TOPICS[nth % 2], "?").to("n1").timeout(Duration::from_secs(20));
            network.command(0, "ask", |node, now| node.ask(now, &question)).expect("there is room");
        }
        network.run(3_000);
    };
    network.phase = "questions fill the tables of both sides";
    TOPICS.into_iter().for_each(|topic| network.command(1, "answer", |node, _| node.answer(topic)).expect("room"));
    ask_all(network);
    for id in poll(network, 1).0 {
        network.command(1, "reply", |node, now| node.reply(now, id, b"!")).expect("there is room");
    }
    network.run(3_000);
    assert_eq!(poll(network, 0).1, limits.asked);
    network.phase = "both sides leave amid questions";
    ask_all(network);
    (0..2).for_each(|number| network.command(number, "leave", Node::leave).expect("it is a member"));
    network.run(5_000);
    assert_eq!((poll(network, 0).1, poll(network, 1).0.len()), (limits.asked, 0));
}
