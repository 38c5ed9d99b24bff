//! A publisher or subscriber of Zenoh in peer mode, for `bruit-lab race`, which starts it and sends it commands.
//!
//! ```text
//! zenoh-client publisher ADDR    listens at ADDR     "probe" → an empty message;  a burst → the time of its beginning
//! zenoh-client subscriber ADDR   connects to ADDR    a burst → "listening", and at its end "over";  "counts" → its counts
//! ```
//! Both print `started`, and end with their input. A subscriber prints `ready` for the first probe that it receives.

// Each side of the pipe uses one half of this file.
#[allow(dead_code)]
#[path = "../../../tools/lab/src/burst/schedule.rs"]
mod schedule;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use schedule::{Burst, Tally};
use zenoh::qos::CongestionControl;
use zenoh::sample::Sample;
use zenoh::{Config, Result, Session, Wait};

const KEY: &str = "race";

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--version"] => {
            println!("{}", zenoh::GIT_VERSION);
            Ok(())
        }
        ["publisher", addr] => publish(&open("listen", addr.parse()?)?),
        ["subscriber", addr] => subscribe(&open("connect", addr.parse()?)?),
        _ => Err("usage: zenoh-client publisher|subscriber ADDR. This program is for `bruit-lab race`".into()),
    }
}

/// Opens a session with the default settings, but without discovery, and with this one endpoint.
fn open(action: &str, addr: SocketAddr) -> Result<Session> {
    let mut config = Config::default();
    config.insert_json5("mode", r#""peer""#)?;
    config.insert_json5("scouting/multicast/enabled", "false")?;
    config.insert_json5("scouting/gossip/enabled", "false")?;
    config.insert_json5("listen/endpoints", "[]")?;
    config.insert_json5(&format!("{action}/endpoints"), &format!(r#"["tcp/{addr}"]"#))?;
    zenoh::open(config).wait()
}

fn burst(line: &str) -> Result<Burst> {
    Burst::parse(line).ok_or_else(|| format!("{line:?} describes no burst").into())
}

fn publish(session: &Session) -> Result<()> {
    // By default, a publisher drops the messages for which its queue has no room.
    let publisher = session.declare_publisher(KEY).congestion_control(CongestionControl::Block).wait()?;
    println!("started");
    for line in std::io::stdin().lines() {
        match line?.as_str() {
            "probe" => publisher.put("").wait()?,
            line => {
                let burst = burst(line)?;
                let send = |all: &[u8]| all.chunks(burst.size).try_for_each(|payload| publisher.put(payload).wait());
                println!("{}", burst.publish(send)?);
            }
        }
    }
    Ok(())
}

fn subscribe(session: &Session) -> Result<()> {
    let tally = Arc::new(Mutex::new(Tally::new(Burst::at_once(0, 0, 0))));
    let (shared, ready) = (Arc::clone(&tally), Once::new());
    let on_sample = move |sample: Sample| match &*sample.payload().to_bytes() {
        [] => ready.call_once(|| println!("ready")),
        payload => shared.lock().expect("no panic").count(payload),
    };
    let _subscriber = session.declare_subscriber(KEY).callback(on_sample).wait()?;
    let tally = || tally.lock().expect("no panic");
    println!("started");
    for line in std::io::stdin().lines() {
        match line?.as_str() {
            // The counts are printed only on request, since that takes processor time from subscribers that still wait.
            "counts" => println!("{}", tally().heard.line()),
            line => {
                *tally() = Tally::new(burst(line)?);
                println!("listening");
                while !tally().is_over() {
                    std::thread::sleep(Duration::from_millis(100));
                }
                println!("over");
            }
        }
    }
    Ok(())
}
