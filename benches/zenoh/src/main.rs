//! A publisher or subscriber of Zenoh in peer mode, for `bruit-lab race`, which starts it and sends it commands.

#[path = "../../../tools/lab/src/bin/bruit-client/harness.rs"]
mod harness;

use std::sync::Arc;

use harness::{Result, Setup, Subscriber};
use zenoh::qos::CongestionControl;
use zenoh::sample::Sample;
use zenoh::{Config, Session, Wait};

const KEY: &str = "race";

fn main() -> Result<()> {
    harness::main(zenoh::GIT_VERSION, |setup| {
        let session = zenoh::open(config(setup)?).wait()?;
        if setup.own == setup.publisher { publish(&session) } else { subscribe(&session) }
    })
}

/// Returns settings without discovery. The only endpoint is that of the publisher.
fn config(setup: &Setup) -> Result<Config> {
    let mut config = Config::default();
    config.insert_json5("mode", r#""peer""#)?;
    config.insert_json5("scouting/multicast/enabled", "false")?;
    config.insert_json5("scouting/gossip/enabled", "false")?;
    config.insert_json5("listen/endpoints", "[]")?;
    let action = if setup.own == setup.publisher { "listen" } else { "connect" };
    let protocol = if setup.secrets.is_some() { "tls" } else { "tcp" };
    config.insert_json5(&format!("{action}/endpoints"), &format!(r#"["{protocol}/{}"]"#, setup.publisher))?;
    if let Some(folder) = &setup.secrets {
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
