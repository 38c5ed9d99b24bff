//! Runs a node in the event loop of an application: `cargo run --example own_loop -- NAME BIND [SEED]...`.
//!
//! An application that has a mio loop needs no second one. This example prints what the node reports, publishes each line
//! that you type, and leaves the cluster when you type `leave`.

use std::io::ErrorKind::Interrupted;
use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{Builder, Handle};
use bruit::{Class, Order, Phase, Topic};
use mio::{Events, Interest, Poll, Token};

/// Another thread uses the node through a handle.
fn publish_lines(node: &Handle) {
    for line in std::io::stdin().lines().map_while(Result::ok) {
        if line.trim() == "leave" {
            return println!("{}", node.shutdown(Duration::from_secs(5)));
        }
        if let Err(error) = node.publish(Topic::new("lines"), Class::Urgent, line.as_bytes()) {
            eprintln!("{error}");
        }
    }
}

fn main() -> Result<(), Box<dyn core::error::Error>> {
    let mut args = std::env::args().skip(1);
    let name = args.next().ok_or("usage: own_loop NAME BIND [SEED]...")?;
    let bind = args.next().unwrap_or_else(|| "127.0.0.1:4100".into()).parse()?;
    let seeds = args.map(|seed| seed.parse()).collect::<Result<Vec<SocketAddr>, _>>()?;

    let mut node = Builder::new(&name)?.cluster("embed").bind(bind).seeds(seeds).driver()?;
    node.subscribe(None, Order::Arrival)?;
    let handle = node.handle();
    let typist = std::thread::spawn(move || publish_lines(&handle));

    // The application registers its own sockets here too.
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(16));
    poll.registry().register(&mut node, Token(0), Interest::READABLE)?;
    while let Some(timeout) = node.timeout() {
        poll.poll(&mut events, Some(timeout))
            .or_else(|error| if error.kind() == Interrupted { Ok(()) } else { Err(error) })?;
        node.step()?;
        while let Some(incoming) = node.try_next() {
            println!("{incoming}");
        }
    }
    if node.phase() == Phase::Left {
        typist.join().expect("the thread has not panicked");
    }
    Ok(())
}
