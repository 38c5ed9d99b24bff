//! Tests that each check detects a faulty node. Each test reports the events of such a node to the checks, and exactly
//! one check must find an error. In a simulation without a faulty node, no check may find any.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bruit::wire::{Kind, State};
use bruit::{BootId, Class, Event, Incarnation, Order, Publication, Span, Topic};
use bruit_histories::check::{Check, Checks, Quiet, disquiet};
use bruit_sim::numbered_keys;
use bruit_sim::{Bounds, Death, Fate, HostId, Observer, Passing, Spec, World};

use super::two::{Two, params};

thread_local! {
    /// The number of allocations that the checks read. The tests set it themselves, in place of a counting allocator.
    static BOUGHT: Cell<u64> = const { Cell::new(0) };
}

fn two() -> Two {
    Two::new(Checks::counting(|| BOUGHT.get()))
}

/// Lets `show` report events to the checks of a cluster with two members. Returns the checks that found an error, each
/// once.
fn fired(show: impl FnOnce(&mut Checks, &Two)) -> Vec<Check> {
    let mut two = two();
    let mut checks = std::mem::take(&mut two.world.observer);
    show(&mut checks, &two);
    let mut fired: Vec<Check> = checks.found().iter().map(|violation| violation.check).collect();
    fired.dedup();
    fired
}

#[test]
fn changed_own_record_is_detected() {
    let other_node = |checks: &mut Checks, two: &Two| checks.stepped(two.world.now(), two.a, two.node(two.b));
    assert_eq!(fired(other_node), [Check::OwnRecord]);
}

#[test]
fn invented_incarnations_are_detected() {
    let raised = |checks: &mut Checks, two: &Two| {
        let mut member = two.node(two.a).member(two.world.id(two.b)).expect("a member");
        member.incarnation = Incarnation::new(1, 1);
        checks.changed(two.world.now(), two.a, 1, Some(&member));
    };
    assert_eq!(fired(raised), [Check::Raised]);
    let invented = |checks: &mut Checks, two: &Two| {
        let mut member = two.node(two.a).member(two.world.id(two.b)).expect("a member");
        member.boot = BootId::from_u64(9);
        checks.changed(two.world.now(), two.a, 1, Some(&member));
    };
    assert_eq!(fired(invented), [Check::Raised]);
}

#[test]
fn precedence_violation_is_detected() {
    let back = |checks: &mut Checks, two: &Two| {
        let mut member = two.node(two.a).member(two.world.id(two.b)).expect("a member");
        for state in [State::Suspect, State::Dead, State::Suspect] {
            member.state = state;
            checks.changed(two.world.now(), two.a, 1, Some(&member));
        }
    };
    assert_eq!(fired(back), [Check::Precedence]);
}

/// Returns a datagram that the first member sends to the second.
fn passing<'a>(two: &Two, bytes: &'a [u8]) -> Passing<'a> {
    let (world, from, to) = (&two.world, two.a, two.b);
    Passing { at: world.now(), from, to: Some(to), from_addr: world.addr(from), to_addr: world.addr(to), bytes }
}

#[test]
fn oversized_datagram_is_detected() {
    let long = |checks: &mut Checks, two: &Two| checks.sent(&passing(two, &[0; 1_201]));
    assert_eq!(fired(long), [Check::DatagramSize]);
}

#[test]
fn exceeded_send_budget_is_detected() {
    let send = |section: &'static [u8], n: u32| {
        fired(move |checks, two| {
            let mut bytes = [0; 60];
            bytes[36..36 + section.len()].copy_from_slice(section);
            (0..n).for_each(|_| checks.sent(&passing(two, &bytes)));
        })
    };
    // The `local` profile allows 20,000 datagrams per second, plus a burst of a fifth of that. Pings have another limit.
    let (claims, ping): (&[u8], &[u8]) = (&[5, 0, 0, 0], &[1, 1, 4, 0]);
    assert_eq!(send(claims, 24_000), []);
    assert_eq!(send(claims, 24_001), [Check::Budget]);
    assert_eq!([send(ping, 2_900), send(ping, 3_000)], [vec![], vec![Check::Budget]]);
    let (seating, vote): (&[u8], &[u8]) = (&[58, 1, 0, 0], &[48, 1, 0, 0]);
    assert_eq!([send(seating, 30_000), send(vote, 30_000)], [[], []], "fences do not wait for the budget");
}

/// Lets a node join a member with encryption, and replaces their key. Then calls `repeat` with the checks and with all
/// datagrams that the member has sent. Returns the checks that found an error, each once.
fn fired_sealed(repeat: impl FnOnce(&mut Checks, &[Passing<'_>])) -> Vec<Check> {
    let keys = |number| numbered_keys(&[number]).expect("one key");
    let params = params().with_sealing(keys(1)).expect("rumors are short enough");
    let mut world = World::watched(1, Bounds::default(), Checks::default());
    let a = world.start(&Spec::new("a", params.clone()), &[]).expect("a good spec");
    let sent = Rc::new(RefCell::new(Vec::new()));
    let copies = Rc::clone(&sent);
    world.meddle(Some(Box::new(move |passing| {
        copies.borrow_mut().extend((passing.from == a).then(|| passing.bytes.to_vec()));
        Fate::Pass
    })));
    let b = world.start(&Spec::new("b", params), &[world.addr(a)]).expect("a good spec");
    world.run_for(Span::secs(2));
    [a, b].into_iter().for_each(|host| world.set_sealing(host, keys(2)));
    world.run_for(Span::secs(5));
    let (mut checks, sent) = (std::mem::take(&mut world.observer), sent.borrow());
    let (at, from_addr, to_addr) = (world.now(), world.addr(a), world.addr(b));
    let all: Vec<_> =
        sent.iter().map(|bytes| Passing { at, from: a, to: Some(b), from_addr, to_addr, bytes }).collect();
    repeat(&mut checks, &all);
    let mut fired: Vec<Check> = checks.found().iter().map(|violation| violation.check).collect();
    fired.dedup();
    fired
}

#[test]
fn sealed_datagrams_are_checked_by_their_sections() {
    let flood = |checks: &mut Checks, passing: &Passing<'_>| (0..24_001).for_each(|_| checks.sent(passing));
    assert_eq!(fired_sealed(|checks, all| flood(checks, &all[0])), [Check::Budget], "the answer to a hello");
    let is_exempt = |from_end: usize| fired_sealed(|checks, all| flood(checks, &all[all.len() - from_end])).is_empty();
    assert!((1..=3).any(is_exempt), "an ack, with the new key");
    let send_to = |port: u16| {
        fired_sealed(|checks, all| {
            for mut passing in all.iter().copied() {
                passing.to_addr.set_port(passing.to_addr.port() + port);
                checks.sent(&passing);
            }
        })
    };
    assert_eq!(send_to(0), []);
    assert_eq!(send_to(1), [Check::Stranger], "a page to an address without a cookie");
}

/// Returns the checks that find an error if a node answers a request with `len` bytes. The request comes from the
/// address of the second member if `port` is 0, and otherwise from an unknown port of the same host.
fn answered(question: &[u8], port: u16, len: usize) -> Vec<Check> {
    fired(move |checks, two| {
        let mut from = two.world.addr(two.b);
        from.set_port(from.port() + port);
        checks.received(two.world.now(), two.a, from, question);
        let bytes = vec![0; len];
        checks.sent(&Passing { to_addr: from, ..passing(two, &bytes) });
        checks.stepped(two.world.now(), two.a, two.node(two.a));
    })
}

#[test]
fn amplification_for_strangers_is_detected() {
    assert_eq!(answered(&[0; 60], 1, 60), []);
    assert_eq!(answered(&[0; 60], 1, 61), [Check::Stranger]);
    assert_eq!(answered(&[0; 60], 0, 61), [], "the address belongs to a member");
    // A member's datagram proves by its checksum that the sender knows the receiver's boot id. So the sender is no
    // stranger, even if its address is unknown.
    let mut two = two();
    let heard = Rc::new(RefCell::new(Vec::new()));
    let (copy, sender) = (Rc::clone(&heard), two.b);
    let listen = move |passing: &Passing<'_>| {
        if passing.from == sender {
            *copy.borrow_mut() = passing.bytes.to_vec();
        }
        Fate::Pass
    };
    two.world.meddle(Some(Box::new(listen)));
    two.world.run_for(Span::secs(2));
    let question = heard.borrow();
    assert!(!question.is_empty());
    assert_eq!(answered(&question, 1, 1_000), []);
    assert_eq!(answered(&question[..question.len() - 1], 1, 1_000), [Check::Stranger], "invalid checksum");
}

#[test]
fn page_without_cookie_is_detected() {
    let page = |checks: &mut Checks, two: &Two| {
        let mut bytes = [0; 80];
        (bytes[36], bytes[38]) = (Kind::Page.code(), 24);
        checks.sent(&passing(two, &bytes));
    };
    assert_eq!(fired(page), [Check::Stranger]);
}

#[test]
fn allocation_in_a_call_is_detected() {
    let in_call = |checks: &mut Checks, two: &Two| {
        BOUGHT.set(BOUGHT.get() + 1);
        checks.calling();
        BOUGHT.set(BOUGHT.get() + 2);
        checks.called(two.world.now(), two.a);
    };
    assert_eq!(fired(in_call), [Check::Allocation]);
    let between = |checks: &mut Checks, two: &Two| {
        BOUGHT.set(BOUGHT.get() + 1);
        checks.calling();
        checks.called(two.world.now(), two.a);
    };
    assert_eq!(fired(between), []);
}

#[test]
fn real_crash_is_learned_in_time() {
    let Two { mut world, b, .. } = two();
    assert_eq!(disquiet(&world), []);
    world.crash(b, Death::Silent);
    let found: Vec<Check> = disquiet(&world).into_iter().map(|violation| violation.check).collect();
    assert_eq!(found, [Check::MissedDeath]);
    let within = Quiet::of(&params(), 2, 0).total();
    assert!(world.run_until(within, |w| disquiet(w).is_empty()).is_some());
    assert_eq!(world.observer.found(), []);
}

/// Returns a simulated cluster of two members. The first one has published five rumors with this payload.
fn five(payload: &[u8]) -> Two {
    let mut two = two();
    two.world.subscribe(two.b, None, Order::Origin).expect("room");
    for _ in 0..5 {
        let publication = Publication { topic: Topic::new("t"), class: Class::Urgent, payload };
        two.world.publish(two.a, publication).expect("a member may publish");
    }
    two.world.run_for(Span::secs(1));
    two
}

/// Lets the checks look at the node of a host after a step. Returns the first error that they have found so far in the
/// rumors that a node has reported.
fn look(checks: &mut Checks, two: &Two, host: HostId) -> Option<String> {
    checks.stepped(two.world.now(), host, two.node(host));
    let mut wrong = checks.found().iter().filter(|violation| violation.check == Check::ExactlyOnce);
    wrong.next().map(|violation| violation.what.clone())
}

/// Reports to the checks that the second member has received five rumors. `change` can alter these reports before.
/// Returns the error that the checks find, and the number of members that still miss a rumor.
fn told_of_five(change: impl FnOnce(&mut Vec<Event>)) -> (Option<String>, usize) {
    let two = five(b"as it is");
    let events = two.world.events(two.b).map(|(_, event)| event);
    let mut events: Vec<Event> = events.filter(|event| matches!(event, Event::Rumor(_))).collect();
    assert_eq!(events.len(), 5);
    change(&mut events);
    let (mut checks, now) = (Checks::default(), two.world.now());
    [two.a, two.b].into_iter().for_each(|host| checks.started(now, host, two.node(host)));
    // Report the second member before the publisher, so that it is ready to receive rumors before the first rumor is
    // published.
    assert_eq!(look(&mut checks, &two, two.b), None);
    assert_eq!(look(&mut checks, &two, two.a), None);
    events.iter().for_each(|event| checks.event(now, two.b, event));
    let wrong = look(&mut checks, &two, two.b);
    let missing = checks.missing(&two.world);
    (wrong, missing.iter().filter(|violation| violation.check == Check::MissingRumor).count())
}

fn lost(like: &Event, from: u64, to: u64) -> Event {
    let Event::Rumor(rumor) = like else { panic!("a rumor") };
    Event::RumorsLost { origin: rumor.id.origin, boot: rumor.id.boot, from, to }
}

#[test]
fn exactly_once_violations_are_detected() {
    assert_eq!(told_of_five(|_| ()), (None, 0));
    let (wrong, missing) = told_of_five(|events| {
        events.remove(3);
    });
    assert_eq!((wrong, missing), (None, 1), "a rumor is missing and was not reported as lost");
    type Planted = fn(&mut Vec<Event>);
    let planted: [(&str, Planted); 6] = [
        ("twice", |events| events.push(events[4])),
        ("behind", |events| events.swap(1, 2)),
        ("nobody has published", |events| {
            let Event::Rumor(rumor) = &mut events[4] else { panic!("a rumor") };
            rumor.id.sequence = 6;
        }),
        ("which it has received", |events| events.push(lost(&events[0], 5, 5))),
        ("of 5 that were published", |events| events.push(lost(&events[0], 6, 7))),
        ("which its origin retains", |events| events[4] = lost(&events[0], 5, 5)),
    ];
    for (what, change) in planted {
        let (wrong, _) = told_of_five(change);
        assert!(wrong.as_ref().is_some_and(|wrong| wrong.contains(what)), "{what}: {wrong:?}");
    }
}

#[test]
fn changed_rumor_payload_is_detected() {
    // The publisher comes from one simulation and the receiver from another. The two differ only in the payload, so the
    // rumor seems to have changed on the way.
    let [said, heard] = [five(b"as it is"), five(b"as it isn't")];
    let mut checks = Checks::default();
    checks.started(heard.world.now(), heard.b, heard.node(heard.b));
    assert_eq!(look(&mut checks, &said, said.a), None);
    heard.world.events(heard.b).for_each(|(at, event)| checks.event(at, heard.b, &event));
    let wrong = look(&mut checks, &heard, heard.b).expect("it says so");
    assert!(wrong.contains("another payload"), "{wrong}");
}
