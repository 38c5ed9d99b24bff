//! Tests that the everyday calls of a handle allocate nothing in the calling thread, once they are warm.

use bruit::net::{Builder, Delivery, Handle, Incoming};
use bruit::{Class, Order, Topic};

use crate::common::allocations::{Tally, counted};
use crate::common::real::loopback;
use crate::net::PATIENCE;

fn start(name: &str, seed: Option<&Handle>) -> Handle {
    let builder = Builder::new(name).expect("a good name").unsealed().bind(loopback());
    let node = builder.seeds(seed.map(Handle::addr)).start().expect("a free port");
    assert!(node.wait_ready(PATIENCE));
    node
}

#[test]
fn everyday_calls_allocate_nothing() {
    let a = start("a", None);
    let (b, topic) = (start("b", Some(&a)), Topic::new("t"));
    b.subscribe(Some(topic), Order::Arrival).expect("room");
    let mut spare = Vec::with_capacity(1_024);
    let mut round = |nth: usize| {
        a.add("hits", 1).expect("it is a counter");
        a.set("color", &b"red and blue"[nth % 8..]).expect("there is room");
        // The second write of a series is left to the reader.
        assert_eq!(a.get("hits").and_then(|hits| hits.parse()), Some(nth + 1));
        let id = a.publish(topic, Class::Urgent, &[7; 1_000][nth..]).expect("a member publishes");
        let rumor = loop {
            if let Incoming::Delivery(Delivery::Rumor(rumor)) = b.next_reusing(PATIENCE, &mut spare).expect("it comes")
            {
                break rumor;
            }
        };
        assert_eq!(rumor.id, id);
        spare = rumor.payload;
    };
    (0..8).for_each(&mut round);
    assert_eq!(counted(|| (8..500).for_each(round)).0, Tally::default());
}
