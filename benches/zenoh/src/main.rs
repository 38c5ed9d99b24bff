//! A publisher or subscriber of Zenoh in peer mode, for `bruit-lab race`, which starts it and sends it commands.

#[path = "../../../tools/lab/src/bin/bruit-client/flood.rs"]
mod flood;
#[path = "../../../tools/lab/src/bin/bruit-client/harness.rs"]
mod harness;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use harness::{Result, Subscriber};
use zenoh::qos::CongestionControl;
use zenoh::sample::{Locality, Sample};
use zenoh::{Config, Session, Wait};

const KEY: &str = "race";

fn main() -> Result<()> {
    if let Some(setup) = flood::Setup::of_process()? {
        return take_part_in_floods(&setup);
    }
    harness::main(zenoh::GIT_VERSION, |setup| {
        let (publisher, secrets) = ([setup.publisher], setup.secrets.as_deref());
        if setup.own == setup.publisher {
            publish(&zenoh::open(config(&publisher, &[], secrets)?).wait()?)
        } else {
            subscribe(&zenoh::open(config(&[], &publisher, secrets)?).wait()?)
        }
    })
}

/// Each publisher listens, and each process connects to the publishers before it.
fn take_part_in_floods(setup: &flood::Setup) -> Result<()> {
    let listen = Vec::from_iter(setup.publishes().then(|| setup.own()));
    let connect = &setup.addrs[..setup.index.min(setup.publishers)];
    let session = zenoh::open(config(&listen, connect, setup.secrets.as_deref())?).wait()?;
    let counter = Arc::new(flood::Counter::new(setup));
    if setup.receives() {
        let counter = Arc::clone(&counter);
        let on_sample = move |sample: Sample| counter.count(&sample.payload().to_bytes());
        session.declare_subscriber(KEY).allowed_origin(Locality::Remote).callback(on_sample).background().wait()?;
    }
    let publisher = session.declare_publisher(KEY).congestion_control(CongestionControl::Block);
    let publisher = publisher.allowed_destination(Locality::Remote).wait()?;
    flood::serve(setup, &counter, |payload: &[u8]| publisher.put(payload).wait())
}

/// Returns settings without discovery, and with only these endpoints.
fn config(listen: &[SocketAddr], connect: &[SocketAddr], secrets: Option<&Path>) -> Result<Config> {
    let mut config = Config::default();
    config.insert_json5("mode", r#""peer""#)?;
    config.insert_json5("scouting/multicast/enabled", "false")?;
    config.insert_json5("scouting/gossip/enabled", "false")?;
    let protocol = if secrets.is_some() { "tls" } else { "tcp" };
    for (action, addrs) in [("listen", listen), ("connect", connect)] {
        let endpoints: Vec<String> = addrs.iter().map(|addr| format!("{protocol}/{addr}")).collect();
        config.insert_json5(&format!("{action}/endpoints"), &format!("{endpoints:?}"))?;
    }
    if let Some(folder) = secrets {
        let files =
            [("root_ca_certificate", "tls.crt"), ("listen_certificate", "tls.crt"), ("listen_private_key", "tls.key")];
        for (key, file) in files {
            config.insert_json5(&format!("transport/link/tls/{key}"), &format!("{:?}", folder.join(file)))?;
        }
    }
    Ok(config)
}

fn publish(session: &Session) -> Result<()> {
    // By default, a publisher drops the messages for which its queue has no room.
    let publisher = session.declare_publisher(KEY).congestion_control(CongestionControl::Block).wait()?;
    harness::publish(|payloads| payloads.iter().try_for_each(|payload| publisher.put(*payload).wait()))
}

fn subscribe(session: &Session) -> Result<()> {
    let subscriber = Arc::new(Subscriber::new());
    let shared = Arc::clone(&subscriber);
    let on_sample = move |sample: Sample| shared.count(&sample.payload().to_bytes());
    let _subscription = session.declare_subscriber(KEY).callback(on_sample).wait()?;
    subscriber.serve()
}
