//! The program of `docs/guide.md`, which explains each part: `cargo run --example guide --features testing`. All
//! nodes run in this process, while an application usually has only one.

use std::time::Duration;

use bruit::net::{Builder, CommandError, Delivery, Handle, Incoming, Shutdown, Subscription, View, Worker};
use bruit::owners::Shards;
use bruit::seal::Key;
use bruit::testing::Network;
use bruit::{Class, Event, Limits, Notice, Order, Profile, Question, Topic, Unanswered};

/// The limit of every wait. A call returns as soon as it has its result.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the first view of a node that meets a condition.
fn view_with(node: &Handle, condition: impl Fn(&View) -> bool) -> View {
    let mut views = node.views();
    std::iter::from_fn(|| views.next_within(TIMEOUT)).find(condition).expect("the condition is met in time")
}

/// Counts a request, and returns whether to serve it. Never waits.
fn admit(worker: &mut Worker) -> Result<bool, CommandError> {
    worker.add_with_ttl("requests", 1, Duration::from_secs(60))?;
    Ok(worker.view().get("config/shed").is_none_or(|flag| flag != "on"))
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Start and join.
    let any_port = "127.0.0.1:0".parse()?;
    let a = Builder::new("a")?.bind(any_port).start()?;
    let b = Builder::new("b")?.bind(any_port).seed(a.addr()).tag("role", "web").attribute("port", "8080").start()?;
    assert!(a.wait_ready(TIMEOUT) && b.wait_ready(TIMEOUT));

    // The view.
    let view = view_with(&a, |view| view.member("b").is_some_and(|b| b.attribute("port").is_some()));
    let member = view.member("b").ok_or("b is not up")?;
    assert_eq!((member.addr(), member.tag("role")), (b.addr(), Some("web")));
    assert!(!member.is_leaving());
    assert_eq!(a.view().members().len(), 2);

    // Attributes.
    b.set_attribute("ready", "true")?;
    b.set_attributes([("load", Some("0.75")), ("port", None)])?;

    view_with(&a, |view| view.member("b").is_some_and(|b| b.attribute("load").is_some()));
    assert_eq!(a.attribute("b", "load").and_then(|load| load.parse()), Some(0.75));
    assert_eq!(a.attribute("b", "port"), None);

    // Shared keys.
    a.set("config/color", "red")?;
    a.add("hits", 2)?;
    b.add("hits", 3)?;
    b.insert("blocked", "10.0.0.9")?;
    assert!(admit(&mut a.worker()?)?);

    assert_eq!(b.wait_held(1.0, TIMEOUT)?.coverage.held, 2);
    let view = view_with(&a, |view| view.get("blocked").is_some() && view.get("hits").is_some_and(|hits| hits == "5"));
    assert!(view.get("blocked").is_some_and(|blocked| blocked.contains("10.0.0.9")));
    assert_eq!(a.get("config/color").ok_or("no color")?, "red");

    let mut config = b.follow("config/");
    assert_eq!(config.next_within(TIMEOUT).and_then(|change| change.value).ok_or("no color")?, "red");
    a.unset("config/color")?;
    assert_eq!(config.next_within(TIMEOUT).ok_or("no change")?.value, None);

    // The owner of a key.
    let view = a.view();
    assert_eq!(view.owners("user:42", 2).len(), 2);
    let ready = view.select().with_tag("role", "web").with_attribute("ready", "true");
    assert_eq!(ready.owners("user:42", 1)[0].name(), "b");

    let mut shards = Shards::new(64);
    assert_eq!(shards.update(&view.select()).gained.len(), 32);

    // Questions and direct messages.
    let questions = b.answer("greet")?;
    std::thread::spawn(move || {
        for asked in questions {
            let greeting = format!("hello, {}", asked.from());
            asked.reply(greeting).expect("the answer is short enough");
        }
    });

    for answer in a.ask(Question::new("greet", "").timeout(TIMEOUT))? {
        match answer.from.as_str() {
            "b" => assert_eq!(answer.result, Ok(b"hello, a".to_vec())),
            _ => assert_eq!(answer.result, Err(Unanswered::NoHandler)),
        }
    }

    // Messages to all.
    let prices = Topic::new("prices");
    b.subscribe(Some(prices), Order::Arrival)?;
    a.publish(prices, Class::Urgent, b"EURUSD 1.0842")?;

    let payload = b.incoming_within(TIMEOUT).find_map(|incoming| match incoming {
        Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor.payload),
        _ => None,
    });
    assert_eq!(payload.ok_or("no rumor")?, b"EURUSD 1.0842");

    // Subscribers.
    let orders = Topic::new("orders");
    let mut subscriber = a.subscriber(Subscription::to([orders]).order(Order::Origin).with_own_rumors())?;
    a.publish(orders, Class::Urgent, b"buy 10")?;

    let Some(Delivery::Rumor(rumor)) = subscriber.next(TIMEOUT) else { return Err("no rumor".into()) };
    assert_eq!(rumor.payload, b"buy 10");

    // Events and notices.
    let is_b_up = |incoming| matches!(incoming, Incoming::Event(Event::Up(member)) if member.id == b.id());
    assert!(a.incoming_within(TIMEOUT).any(is_b_up));

    // Encryption.
    let key: Key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d".parse()?;
    let c = Builder::new("c")?.bind(any_port).key(key.clone()).start()?;
    let d = Builder::new("d")?.bind(any_port).key(key).seed(c.addr()).start()?;
    assert!(d.wait_ready(TIMEOUT));

    let stranger = Builder::new("stranger")?.bind(any_port).seed(c.addr()).start()?;
    let lacks_key = |incoming| matches!(incoming, Incoming::Notice(Notice::UnknownKey { .. }));
    assert!(stranger.incoming_within(TIMEOUT).any(lacks_key));
    assert_eq!(c.members().len(), 2);

    // A data folder.
    let folder = std::env::temp_dir().join(format!("bruit-guide-{}", std::process::id()));
    let builder = Builder::new("e")?.bind(any_port).data_dir(&folder);
    let e = builder.start()?;
    assert!(e.wait_ready(TIMEOUT));
    e.add("hits", 7)?;
    assert_eq!(e.wait_stored(1.0, TIMEOUT)?.coverage.held, 1);
    drop(e);

    let e = builder.start()?;
    assert!(e.wait_ready(TIMEOUT));
    view_with(&e, |view| view.get("hits").is_some_and(|hits| hits == "7"));
    drop(e);
    std::fs::remove_dir_all(folder)?;

    // Settings that matter.
    let limits = Limits { members: 4096, ..Limits::default() };
    let f = Builder::new("f")?.bind(any_port).profile(Profile::Lan).limits(limits).seed(a.addr()).start()?;
    assert!(f.wait_ready(TIMEOUT));
    assert_eq!(f.get("hits").ok_or("no value")?, "5");

    // Drain and shut down.
    b.announce_departure()?;
    view_with(&a, |view| view.member("b").is_some_and(|b| b.is_leaving()));

    assert!(matches!(b.shutdown(TIMEOUT), Shutdown::Left { .. }));
    view_with(&a, |view| view.member("b").is_none());

    // Test your program.
    let network = Network::new();
    let x = network.builder("x").start()?;
    let y = network.builder("y").start()?;
    let z = network.builder("z").start()?;
    view_with(&x, |view| view.members().len() == 3);

    network.crash("z");
    network.isolate("y");
    view_with(&x, |view| view.members().len() == 1);
    network.heal();
    view_with(&x, |view| view.member("y").is_some());
    drop((y, z));

    println!("all parts of the guide have worked");
    Ok(())
}

/// Runs the program in a process whose default key is in a temporary folder.
#[test]
fn the_guide_runs() -> Result<(), Box<dyn std::error::Error>> {
    const IS_CHILD: &str = "GUIDE_HAS_ITS_OWN_KEY";
    if std::env::var_os(IS_CHILD).is_some() {
        return main();
    }
    let folder = std::env::temp_dir().join(format!("bruit-guide-key-{}", std::process::id()));
    let mut child = std::process::Command::new(std::env::current_exe()?);
    assert!(child.env(IS_CHILD, "yes").env("XDG_CONFIG_HOME", &folder).status()?.success());
    Ok(std::fs::remove_dir_all(folder)?)
}
