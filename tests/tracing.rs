//! Tests what the event loop reports to a subscriber of the crate `tracing`. The subscriber of a process is global, so
//! these tests have a program of their own.
#![cfg(all(feature = "net", feature = "tracing"))]

mod common;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Mutex;
use std::time::Duration;

use bruit::net::{Builder, Handle};
use bruit::{Profile, Voters};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use common::waiting::until;

use crate::common::params::params;

/// The fields of an event as text, and its level under the name `level`.
#[derive(Default)]
struct Fields(BTreeMap<&'static str, String>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0.insert(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name(), value.to_owned());
    }
}

/// All events so far.
static EVENTS: Mutex<Vec<Fields>> = Mutex::new(Vec::new());

/// A subscriber that keeps all events of the library.
struct Keeper;

impl Subscriber for Keeper {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "bruit"
    }
    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        fields.0.insert("level", event.metadata().level().to_string());
        EVENTS.lock().expect("no panic").push(fields);
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// Returns how many events have all of these fields.
fn count(fields: &[(&str, &str)]) -> usize {
    let events = EVENTS.lock().expect("no panic");
    events.iter().filter(|event| fields.iter().all(|(k, v)| event.0.get(k).is_some_and(|value| value == v))).count()
}

fn start(name: &str, seeds: &[SocketAddr]) -> Handle {
    let params = params(Profile::Local, 8);
    let voters = Voters::new(2).expect("not 0");
    let params = params.with_fence(voters, Duration::from_secs(2)).expect("longer than a probe interval");
    let bind = "127.0.0.1:0".parse().expect("an address");
    let builder = Builder::new(name).expect("a name").params(params).bind(bind).seeds(seeds.iter().copied());
    builder.leave_on_drop(false).start().expect("a free port")
}

#[test]
fn subscribers_learn_what_happens_to_a_node() {
    tracing::subscriber::set_global_default(Keeper).expect("the only one");
    let a = start("a", &[]);
    let b = start("b", &[a.addr()]);
    let addr = b.addr().to_string();
    until("a sees b", || count(&[("node", "a"), ("event", "up"), ("member", "b"), ("addr", &addr)]) > 0);
    until("b joins", || count(&[("node", "b"), ("message", "joined a cluster of 2 members"), ("level", "INFO")]) > 0);
    until("both vote", || count(&[("node", "a"), ("event", "standing"), ("standing", "majority")]) > 0);

    let flood = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let dropped = |a: &Handle| a.stats().drops.iter().map(|(_, n)| n).sum::<u64>();
    while dropped(&a) < 5_000 {
        flood.send_to(b"no", a.addr()).expect("room");
    }
    let reports = count(&[("node", "a"), ("event", "dropped"), ("reason", "short")]);
    assert!((1..100).contains(&reports), "{reports} reports about 5,000 datagrams");

    a.set_tags([("role", "db")]).expect("it is short");
    until("the notice comes", || count(&[("node", "a"), ("event", "tags_changed")]) > 0);
    b.stop();
    let message = format!("b at {addr} has failed");
    until("a sees the failure", || count(&[("node", "a"), ("message", &message), ("level", "WARN")]) > 0);
}
