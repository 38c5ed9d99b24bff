//! The program of `docs/guide.md`, which explains each part: `cargo run --example guide --features seal`. All nodes run
//! in this process, while an application usually has only one.

use std::time::Duration;

use bruit::net::{Builder, Change, Delivery, Incoming, Merged, Shutdown};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{Class, Config, Event, Limits, Notice, Order, Params, Profile, SharedOp, SharedWrite, Topic, Write};

/// The limit of every wait. A call returns as soon as it has its result.
const TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Start and join.
    let any_port = "127.0.0.1:0".parse()?;
    let a = Builder::new("a")?.bind(any_port).start()?;
    let b = Builder::new("b")?.bind(any_port).seed(a.addr()).tag("role", "web").start()?;
    assert!(a.wait_ready(TIMEOUT) && b.wait_ready(TIMEOUT));

    // Members and events.
    let is_b_up = |incoming| matches!(incoming, Incoming::Event(Event::Up(member)) if member.id == b.id());
    assert!(a.incoming_within(TIMEOUT).any(is_b_up));

    let others: Vec<_> = a.members().into_iter().filter(|member| member.state.is_up() && !member.is_self).collect();
    assert_eq!(others[0].addr, b.addr());
    assert_eq!(others[0].tags, [("role".to_owned(), "web".to_owned())]);

    // A message.
    let prices = Topic::new("prices");
    b.subscribe(Some(prices), Order::Arrival)?;
    a.publish(prices, Class::Urgent, b"EURUSD 1.0842")?;

    let payload = b.incoming_within(TIMEOUT).find_map(|incoming| match incoming {
        Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor.payload),
        _ => None,
    });
    assert_eq!(payload.ok_or("no rumor")?, b"EURUSD 1.0842");

    // An attribute.
    a.watch_key(b"load")?;
    b.write(&Write { key: b"load", value: Some(b"0.75"), class: Class::Normal, durable: false, ttl: None })?;

    assert!(a.incoming_within(TIMEOUT).any(|incoming| matches!(incoming, Incoming::Change(Change::Changed(_)))));
    assert_eq!(a.value(b.id(), b"load")?.ok_or("no value")?.value, b"0.75");

    // A shared key.
    let add = |n| SharedWrite { key: b"hits", op: SharedOp::Add(n), rule: None, class: Class::Normal, wall_ms: 0 };
    a.write_shared(&add(2))?;
    b.write_shared(&add(3))?;

    assert_eq!(b.wait_held(1.0, TIMEOUT)?.coverage.held, 2);
    assert_eq!(a.shared(b"hits")?.ok_or("no value")?.value, Merged::Number(5));

    // Encryption.
    let key: Key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d".parse()?;
    let sealed = Params::try_from(Config::default())?.with_sealing(Sealing::new(Keyring::new([key])?))?;
    let c = Builder::new("c")?.bind(any_port).params(sealed.clone()).start()?;
    let d = Builder::new("d")?.bind(any_port).params(sealed).seed(c.addr()).start()?;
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
    e.write_shared(&add(7))?;
    assert_eq!(e.wait_stored(1.0, TIMEOUT)?.coverage.held, 1);
    drop(e);

    let e = builder.start()?;
    assert!(e.wait_ready(TIMEOUT));
    assert_eq!(e.shared(b"hits")?.ok_or("no value")?.value, Merged::Number(7));
    drop(e);
    std::fs::remove_dir_all(folder)?;

    // Settings that matter.
    let config = Config { pause_to_forgive: Duration::from_secs(5), ..Config::new(Profile::Lan) };
    let limits = Limits { members: 4096, ..Limits::default() };
    let f = Builder::new("f")?.bind(any_port).params(Params::new(&config, &limits)?).seed(a.addr()).start()?;
    assert!(f.wait_ready(TIMEOUT));
    assert_eq!(f.shared(b"hits")?.ok_or("no value")?.value, Merged::Number(5));

    // Shutdown.
    assert!(matches!(b.shutdown(TIMEOUT), Shutdown::Left { .. }));
    let has_b_left = |incoming| matches!(incoming, Incoming::Event(Event::Left(member)) if member.id == b.id());
    assert!(a.incoming_within(TIMEOUT).any(has_b_left));

    println!("all parts of the guide have worked");
    Ok(())
}

#[test]
fn the_guide_runs() -> Result<(), Box<dyn std::error::Error>> {
    main()
}
